// SPDX-License-Identifier: Apache-2.0
// One action for several VMs. Each VM gets a task of its own, which the server checks and records like any other.
import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { type Method, messageOf } from "../../api/client";
import { inventoryRoute, keyOf, type VmFilter } from "../../api/inventory";
import { type Store, useStore } from "../../api/store";
import type { Inventory, Role, VmRow } from "../../api/types";
import { type Action, Button, Menu } from "../../ui/controls";
import { filled, FormDialog, type Submission, type Values } from "../../ui/dialog";
import { TextField } from "../../ui/fields";
import { count } from "../../ui/format";
import { Badge, type Tone } from "../../ui/layout";
import type { Column } from "../../ui/table";
import { HostField } from "./actions";
import { FolderField, splitTags } from "./labels";
import { snapshotName } from "./snapshots";
import { routeOf, unlessDeletable, unlessMovable, unlessOff, unlessRunning } from "./state";

const PAGE_ROWS = 1000;
const ROWS_SHOWN = 200;

// --- the selection ---

async function fetchAll(store: Store, filter: VmFilter): Promise<VmRow[]> {
    const rows = new Map<string, VmRow>();
    for (let offset = 0; ; offset += PAGE_ROWS) {
        const page = await store.request<Inventory>("GET", inventoryRoute({ ...filter, offset, limit: PAGE_ROWS }));
        for (const vm of page.vms) rows.set(keyOf(vm), vm);
        if (offset + PAGE_ROWS >= page.matched) return [...rows.values()];
    }
}

export interface Selection {
    keys: ReadonlySet<string>;
    set: (keys: Iterable<string>) => void;
    filter: VmFilter;
}

/** Another filter clears it, so that no action reaches a VM that the list does not have. */
export function useSelection(filter: VmFilter): Selection {
    const [keys, setKeys] = useState<ReadonlySet<string>>(new Set());
    useLayoutEffect(() => setKeys(new Set()), [filter]);
    // The stream names directories, and the selection has IDs.
    const store = useStore();
    useEffect(() => {
        if (keys.size === 0 || !(store.vmChanges?.removed.length || store.vmChanges?.truncated)) return;
        void fetchAll(store, filter).then(
            (rows) => setKeys((before) => new Set(rows.map(keyOf).filter((key) => before.has(key)))),
            () => undefined, // the list shows the error, and an action asks again
        );
    }, [store.vmChanges]);
    return { keys, set: (next) => setKeys(new Set(next)), filter };
}

export function selectionColumn(store: Store, { keys, set, filter }: Selection, matched: number): Column<VmRow> {
    const selectAll = () =>
        void fetchAll(store, filter).then(
            (rows) => set(rows.map(keyOf)),
            (error: unknown) => store.notify(messageOf(error), true),
        );
    const toggle = (key: string) => set(keys.has(key) ? [...keys].filter((other) => other !== key) : [...keys, key]);
    return {
        title: "Selected",
        class: "choice",
        width: "40px",
        head: (
            <input
                type="checkbox"
                aria-label="Select all"
                checked={keys.size > 0 && keys.size >= matched}
                indeterminate={keys.size > 0 && keys.size < matched}
                onChange={() => (keys.size > 0 ? set([]) : selectAll())}
            />
        ),
        cell: (vm) => (
            <input
                type="checkbox"
                aria-label={`Select ${vm.name}`}
                checked={keys.has(keyOf(vm))}
                onChange={() => toggle(keyOf(vm))}
            />
        ),
    };
}

// --- running an action ---

interface BulkAction {
    verb: string;
    role?: Role;
    warning?: string;
    fields?: () => ComponentChildren;
    /** Why a VM is left out. */
    unless?: (vm: VmRow, values: Values) => string | false;
    request: (vm: VmRow, values: Values) => [Method, string, object?];
    atOnce?: number;
}

interface Outcome {
    state: "running" | "done" | "failed" | "left out";
    text?: string;
}

const TONES: Record<Outcome["state"], Tone | undefined> = {
    running: "note",
    done: "ok",
    failed: "error",
    "left out": undefined,
};

async function runOne(store: Store, [method, route, body]: ReturnType<BulkAction["request"]>): Promise<Outcome> {
    try {
        const task = await store.runTask(method, route, body);
        return task.state === "succeeded" ? { state: "done" } : { state: "failed", text: task.error ?? task.state };
    } catch (error) {
        return { state: "failed", text: messageOf(error) };
    }
}

/** Failures come first, so that they are in view however many VMs there are. */
function Outcomes({ vms, outcomeOf }: { vms: VmRow[]; outcomeOf: (vm: VmRow) => Outcome | undefined }) {
    const hasFailed = (vm: VmRow) => Number(outcomeOf(vm)?.state === "failed");
    const shown = [...vms].sort((a, b) => hasFailed(b) - hasFailed(a)).slice(0, ROWS_SHOWN);
    return (
        <ul class="outcomes full" aria-label="Selected VMs" tabIndex={0}>
            {shown.map((vm) => {
                const outcome = outcomeOf(vm);
                return (
                    <li key={keyOf(vm)}>
                        <span class="clipped">{vm.name}</span>
                        {outcome && <Badge tone={TONES[outcome.state]} text={outcome.state} />}
                        {outcome?.text && <small>{outcome.text}</small>}
                    </li>
                );
            })}
            {vms.length > ROWS_SHOWN && <li>and {count(vms.length - ROWS_SHOWN, "other")}</li>}
        </ul>
    );
}

function BulkDialog({ action, vms, onDone }: { action: BulkAction; vms: VmRow[]; onDone: () => void }) {
    const store = useStore();
    const { verb, role = "operator", atOnce = 8 } = action;
    const run = useRef({ outcomes: new Map<VmRow, Outcome>(), queue: [] as VmRow[] }).current;
    const [, setCount] = useState(0);
    const obstacleOf = (vm: VmRow, values: Values = {}) =>
        store.may(role, vm) ? action.unless?.(vm, values) : `Needs the ${role} role`;
    const note = (vm: VmRow, outcome: Outcome) => {
        run.outcomes.set(vm, outcome);
        setCount((count) => count + 1);
    };

    // A second attempt is for those that have not succeeded.
    async function submit({ values }: Submission) {
        const due = vms.filter((vm) => !obstacleOf(vm, values));
        const isDone = (vm: VmRow) => run.outcomes.get(vm)?.state === "done";
        if (due.length === 0) throw new Error("This applies to none of the selected VMs.");
        run.queue = due.filter((vm) => !isDone(vm));
        async function work() {
            for (let vm = run.queue.shift(); vm; vm = run.queue.shift()) {
                note(vm, { state: "running" });
                note(vm, await runOne(store, action.request(vm, values)));
            }
        }
        await Promise.all(Array.from({ length: atOnce }, work));
        const doneCount = due.filter(isDone).length;
        if (doneCount < due.length) throw new Error(`Done for only ${doneCount} of ${count(due.length, "VM")}.`);
        store.notify(
            `${verb}: done for ${count(doneCount, "VM")}${due.length < vms.length ? `, ${vms.length - due.length} left out` : ""}`,
        );
    }

    function outcomeOf(vm: VmRow): Outcome | undefined {
        const text = obstacleOf(vm);
        return run.outcomes.get(vm) ?? (text ? { state: "left out", text } : undefined);
    }
    return (
        <FormDialog
            title={`${verb}: ${count(vms.length, "VM")}`}
            verb={verb}
            isDangerous={!!action.warning}
            submit={submit}
            onDone={onDone}
        >
            {action.warning && <p>{action.warning}</p>}
            {action.fields?.()}
            <Outcomes vms={vms} outcomeOf={outcomeOf} />
            {run.queue.length > 0 && (
                <div class="full buttons">
                    <small>{run.queue.length} waiting. They begin only while this browser tab is open.</small>
                    <Button label="Skip the rest" run={() => void (run.queue = [])} />
                </div>
            )}
        </FormDialog>
    );
}

// --- the actions ---

const START: BulkAction = {
    verb: "Start",
    unless: (vm) => (vm.template ? "It is a template" : !!vm.node && "The VM is running"),
    request: (vm) => ["POST", routeOf(vm, vm.status === "saved" ? "/restore" : "/start"), { any: true }],
    atOnce: 1, // each start counts for the choice of the next host
};
const SHUT_DOWN: BulkAction = {
    verb: "Shut down",
    warning: "The guests are asked to shut down, as by their power buttons.",
    unless: unlessRunning,
    request: (vm) => ["POST", routeOf(vm, "/stop")],
};
const LABEL: BulkAction = {
    verb: "Set folder and tags",
    fields: () => (
        <>
            <FolderField placeholder="Unchanged; / is none" />
            <TextField name="tag" label="Add tags" hint="Separated by commas." />
            <TextField name="untag" label="Remove tags" />
        </>
    ),
    request: (vm, { folder, tag, untag }) => [
        "PATCH",
        routeOf(vm, "/labels"),
        { ...filled({ folder }), tag: splitTags(tag), untag: splitTags(untag) },
    ],
};
const MORE: BulkAction[] = [
    {
        verb: "Migrate",
        fields: () => <HostField />,
        unless: (vm, { host }) => unlessRunning(vm) || unlessMovable(vm) || (vm.node === host && "It is there already"),
        request: (vm, { host }) => ["POST", routeOf(vm, "/migrate"), { host }],
        atOnce: 2,
    },
    {
        verb: "Take snapshot",
        fields: () => (
            <>
                <TextField name="name" label="Name" value={snapshotName()} isRequired />
                <TextField name="description" label="Description" />
            </>
        ),
        request: (vm, values) => ["POST", routeOf(vm, "/snapshots"), filled(values)],
    },
    {
        verb: "Power off",
        warning: "The VMs stop at once. Data that the guests have not written to their disks is lost.",
        unless: unlessRunning,
        request: (vm) => ["POST", routeOf(vm, "/stop"), { force: true }],
    },
    {
        verb: "Delete",
        role: "administrator",
        warning: "The VMs are deleted with their disks and snapshots. Where possible, the trash keeps them for 7 days.",
        unless: (vm) => unlessDeletable(vm) || unlessOff(vm),
        request: (vm) => ["DELETE", routeOf(vm)],
    },
];

export function SelectionBar({ selection: { keys, set, filter } }: { selection: Selection }) {
    const store = useStore();
    // The VMs are read again, for most of them may be out of view, and their states have changed.
    const open = (action: BulkAction) =>
        fetchAll(store, filter).then(
            (rows) =>
                store.show(
                    <BulkDialog
                        action={action}
                        vms={rows.filter((vm) => keys.has(keyOf(vm)))}
                        onDone={() => set([])}
                    />,
                ),
            (error: unknown) => store.notify(messageOf(error), true),
        );
    const actionOf = (action: BulkAction): Action => ({
        label: action.verb,
        role: action.role ?? "operator",
        on: "any",
        kind: action.role && "danger",
        run: () => void open(action),
    });
    return (
        <div class="toolbar" role="group" aria-label="Selection">
            <strong role="status">{keys.size.toLocaleString("en")} selected</strong>
            <Button {...actionOf(START)} icon="play" />
            <Button {...actionOf(SHUT_DOWN)} icon="power" />
            <Button {...actionOf(LABEL)} />
            <Menu label="More" actions={MORE.map(actionOf)} />
            <Button label="Clear" run={() => set([])} />
        </div>
    );
}
