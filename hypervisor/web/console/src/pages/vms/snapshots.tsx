// SPDX-License-Identifier: Apache-2.0
// A VM's snapshots, and backups of them.
import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { Snapshot, Vm } from "../../api/types";
import { Button } from "../../ui/controls";
import { filled, FormDialog } from "../../ui/dialog";
import { CheckField, SelectField, TextArea, TextField } from "../../ui/fields";
import { time } from "../../ui/format";
import { Icon } from "../../ui/icon";
import { Badge, Card, Loaded } from "../../ui/layout";
import { Table } from "../../ui/table";
import { can, nameOf, routeOf, unlessVm } from "./state";

const INDENTS_MAX = 6;

export function snapshotName(): string {
    return time(Date.now()).replace(" ", "-").replaceAll(":", "");
}

type Branch = Snapshot & { depth: number };

/** Each snapshot before its children. */
function treeOf(rows: Snapshot[], parent: string | null = null, depth = 0): Branch[] {
    return rows
        .filter((row) => row.parent === parent)
        .sort((a, b) => a.made.localeCompare(b.made))
        .flatMap((row) => [{ ...row, depth }, ...treeOf(rows, row.name, depth + 1)]);
}

// A long chain is indented no further, so the parent is named too.
function SnapshotName({ name, description, parent, current, depth }: Branch) {
    return (
        <div class="branch" style={{ paddingLeft: `${18 * Math.max(0, Math.min(depth, INDENTS_MAX) - 1)}px` }}>
            {parent !== null && <Icon name="branch" />}
            <div>
                <span>{name}</span> {current && <Badge tone="note" text="current" />}
                {parent !== null && <small class={depth > INDENTS_MAX ? undefined : "unseen"}>Child of {parent}</small>}
                {description && <small>{description}</small>}
            </div>
        </div>
    );
}

function SnapshotButtons({
    vm,
    snapshot: { name, description, memory },
    earlier,
}: {
    vm: Vm;
    snapshot: Snapshot;
    earlier: Snapshot[];
}) {
    const store = useStore();
    const route = routeOf(vm, path`/snapshots/${name}`);
    const volume = store.volumes?.find(({ mount }) => vm.directory.startsWith(`${mount}/`))?.mount ?? "";
    const backingUp = (
        <FormDialog
            title={`Back up ${name}`}
            verb="Back up"
            submit={({ values, task }) => task("POST", `${route}/backup`, filled(values))}
        >
            <div class="full">
                <TextField
                    name="output"
                    label="Backup file"
                    value={`${volume}/${nameOf(vm)}-${name}.backup`}
                    hint="A new file on a volume, ending in .backup. Download it under Storage to keep a copy off the LUN."
                    isRequired
                />
            </div>
            <SelectField
                name="since"
                label="Contents"
                options={[
                    ["", "Everything"],
                    ...earlier.map((other) => [other.name, `Changes since ${other.name}`] as const),
                ]}
            />
        </FormDialog>
    );
    const describing = (
        <FormDialog title={`Describe ${name}`} verb="Save" submit={({ values, task }) => task("PATCH", route, values)}>
            <TextArea name="description" label="Description" value={description} />
        </FormDialog>
    );
    const reverting = (
        <FormDialog
            title={`Revert to ${name}`}
            verb="Revert"
            isDangerous
            submit={({ task }) => task("POST", `${route}/revert`, vm.node ? { force: true } : undefined)}
        >
            <p>Everything that {nameOf(vm)} has written since this snapshot is lost.</p>
            {vm.node && (
                <p>
                    The VM is powered off, and then {memory ? "continues from the snapshot" : "boots again"} on{" "}
                    {vm.node}.
                </p>
            )}
            {!vm.node && memory && <p>The snapshot includes the memory, so the VM starts, and continues from it.</p>}
        </FormDialog>
    );
    const deleting = (
        <FormDialog
            title={`Delete the snapshot ${name}`}
            verb="Delete"
            isDangerous
            submit={({ task }) => task("DELETE", route)}
        >
            <p>You can no longer revert to it. The VM and its other snapshots do not change.</p>
        </FormDialog>
    );
    return (
        <div class="buttons">
            <Button label="Describe" role="operator" run={() => store.show(describing)} />
            <Button label="Back up" role="operator" on="cluster" run={() => store.show(backingUp)} />
            <Button label="Revert" role="operator" unless={unlessVm(vm)} run={() => store.show(reverting)} />
            <Button label="Delete" role="operator" run={() => store.show(deleting)} />
        </div>
    );
}

export function SnapshotsTab({ vm }: { vm: Vm }) {
    const store = useStore();
    const route = routeOf(vm, "/snapshots");
    const snapshots = useQuery<Snapshot[]>(route, { needs: vm.directory });
    const taking = () => (
        <FormDialog
            title={`Take a snapshot of ${nameOf(vm)}`}
            verb="Take snapshot"
            submit={({ values, task }) => task("POST", route, filled(values))}
        >
            <TextField name="name" label="Name" value={snapshotName()} isRequired />
            <TextField name="description" label="Description" />
            {vm.node && can(vm, "migration") && (
                <CheckField
                    name="memory"
                    label="Include the memory"
                    hint="A revert then continues the guest instead of booting it."
                />
            )}
        </FormDialog>
    );
    return (
        <Card
            title="Snapshots"
            actions={<Button label="Take snapshot" icon="plus" role="operator" run={() => store.show(taking())} />}
        >
            <Loaded query={snapshots}>
                {(rows) => (
                    <Table
                        label="Snapshots"
                        rows={treeOf(rows)}
                        keyOf={({ name }) => name}
                        empty="No snapshots. A snapshot copies no data, and is what a backup is made from."
                        columns={[
                            { title: "Name", cell: (row) => <SnapshotName {...row} /> },
                            { title: "Taken", class: "time", cell: ({ made }) => time(Date.parse(made)) },
                            { title: "Contents", cell: ({ memory }) => (memory ? "Disks and memory" : "Disks") },
                            {
                                title: "",
                                cell: (row) => (
                                    <SnapshotButtons
                                        vm={vm}
                                        snapshot={row}
                                        earlier={rows.filter(
                                            (other) => other.name !== row.name && other.made <= row.made,
                                        )}
                                    />
                                ),
                            },
                        ]}
                    />
                )}
            </Loaded>
        </Card>
    );
}
