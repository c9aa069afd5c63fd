// SPDX-License-Identifier: Apache-2.0
// All VMs, or those of one host. The server filters and sorts them, and sends only the part that is in view.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";

import { keyOf, useInventory, type VmFilter, type VmSortKey } from "../../api/inventory";
import { type Store, useStore } from "../../api/store";
import type { Inventory, VmCount, VmRow } from "../../api/types";
import { Button, Filter, Menu, Search } from "../../ui/controls";
import { capitalized, count, NONE, size } from "../../ui/format";
import { Alert, Loaded, PageHead } from "../../ui/layout";
import { go, link, usePageState } from "../../ui/route";
import { type Column, PagedTable, type Sort } from "../../ui/table";
import { actionsOf } from "./actions";
import { SelectionBar, selectionColumn, useSelection } from "./bulk";
import { CreateDialog, ImportDialog, UnpackDialog } from "./create";
import { LabelFilters, WithFolders } from "./folders";
import { Tags } from "./labels";
import { diskBytesOf, StatusBadge } from "./state";
import { ToleranceMark } from "./tolerance";

const STEP_ROWS = 50; // by which scrolling moves the page
const USAGE_MS = 30000; // the stream does not carry the CPU use

function columnsOf(store: Store, onTag: (tag: string) => void): Column<VmRow>[] {
    const number = (
        title: string,
        sortKey: VmSortKey,
        valueOf: (vm: VmRow) => number | undefined,
        show: (value: number) => string,
    ): Column<VmRow> => ({
        title,
        class: ["vcpus", "disks"].includes(sortKey) ? "number wide optional" : "number wide",
        width: "92px",
        sortKey,
        cell: (vm) => {
            const value = valueOf(vm);
            return value === undefined ? NONE : show(value);
        },
    });
    return [
        {
            title: "Name",
            sortKey: "name",
            cell: (vm) => (
                <>
                    <a href={link("vms", keyOf(vm))} title={vm.directory}>
                        {vm.name}
                    </a>
                    <ToleranceMark vm={vm} />
                    <span class="wide">
                        <Tags tags={vm.tags} onPick={onTag} />
                    </span>
                    <small class="aside wide">
                        {vm.problem ??
                            vm.reason ??
                            (vm.pending_settings
                                ? `Pending until the next boot: ${vm.pending_settings.join(", ")}`
                                : vm.summary)}
                    </small>
                </>
            ),
        },
        { title: "State", width: "116px", sortKey: "status", cell: (vm) => <StatusBadge vm={vm} /> },
        { title: "Host", width: "14%", sortKey: "host", cell: (vm) => vm.node ?? NONE },
        number(
            "CPU",
            "cpu",
            (vm) => vm.cpu_percent,
            (percent) => `${percent}%`,
        ),
        number("vCPUs", "vcpus", (vm) => vm.vcpus, String),
        number("Memory", "memory", (vm) => vm.memory_bytes, size),
        number("Disks", "disks", diskBytesOf, size),
        {
            title: "",
            width: "52px",
            cell: (vm) => {
                const { main, more } = actionsOf(store, vm);
                return <Menu label={`Actions for ${vm.name}`} isCompact actions={[...main, ...more]} />;
            },
        },
    ];
}

interface ToolbarProps {
    inventory: Inventory | undefined;
    filter: VmFilter;
    change: (part: VmFilter) => void;
}

function Toolbar({ inventory, filter, change }: ToolbarProps) {
    const { search = "", status = "", host = "" } = filter;
    const namesOf = (counts: VmCount[] = []) => counts.map(({ name }) => name);
    const states = namesOf(inventory?.counts.statuses).map((state) => [state, capitalized(state)] as const);
    const amount = ({ matched, counts, complete }: Inventory) =>
        `${matched < counts.vms ? `${matched.toLocaleString("en")} of ` : ""}${count(counts.vms, "VM")}${complete ? "" : " so far"}`;
    return (
        <div class="toolbar">
            <Search label="Search names and notes" value={search} onChange={(search) => change({ search })} />
            <Filter
                label="State"
                value={status}
                onChange={(status) => change({ status })}
                options={[["", "All states"], ...states]}
            />
            <Filter
                label="Host"
                value={host}
                onChange={(host) => change({ host })}
                options={[["", "All hosts"], ...namesOf(inventory?.counts.hosts)]}
            />
            <LabelFilters counts={inventory?.counts} filter={filter} change={change} />
            <small role="status">{inventory && amount(inventory)}</small>
        </div>
    );
}

function explainEmpty({ complete, problem, counts }: Inventory): string {
    if (counts.vms > 0) return "No VM matches.";
    if (problem) return "No VM is known.";
    return complete ? "There are no VMs yet. Create or import one." : "Reading the VMs…";
}

/** `head` replaces the title and its buttons. */
export function VmListPage({ host, head }: { host?: string; head?: ComponentChildren }) {
    const store = useStore();
    const [filter, setFilter] = usePageState<VmFilter>("filter", { host });
    const [sort, setSort] = usePageState<Sort>("sort", { key: "name", isDescending: false });
    const [range, setRange] = useState({ offset: 0, limit: 2 * STEP_ROWS });
    const query = useInventory(
        { ...filter, ...range, sort: sort.key as VmSortKey, descending: sort.isDescending },
        USAGE_MS,
    );
    const selection = useSelection(filter);
    const change = (part: VmFilter) => setFilter({ ...filter, ...part });
    function onView(first: number, rowCount: number) {
        const offset = first - (first % STEP_ROWS);
        const limit = (Math.ceil(rowCount / STEP_ROWS) + 1) * STEP_ROWS;
        if (offset !== range.offset || limit !== range.limit) setRange({ offset, limit });
    }
    return (
        <>
            {head ?? (
                <PageHead title="Virtual machines">
                    <Button
                        label="Create"
                        kind="primary"
                        icon="plus"
                        role="operator"
                        on="any"
                        run={() => store.show(<CreateDialog />)}
                    />
                    <Button label="Import" role="operator" run={() => store.show(<ImportDialog />)} />
                    <Button label="Restore backup" role="administrator" run={() => store.show(<UnpackDialog />)} />
                    <Button label="Trash" role="viewer" run={() => go("trash")} />
                </PageHead>
            )}
            {selection.keys.size > 0 ? (
                <SelectionBar selection={selection} />
            ) : (
                <Toolbar inventory={query.data} filter={filter} change={change} />
            )}
            {query.data?.problem && <Alert tone="warning">The list may be out of date: {query.data.problem}</Alert>}
            <Loaded query={query}>
                {(inventory) => (
                    <WithFolders counts={inventory.counts} filter={filter} change={change}>
                        <PagedTable
                            label="VMs"
                            columns={[
                                selectionColumn(store, selection, inventory.matched),
                                ...columnsOf(store, (tag) => change({ tag })),
                            ]}
                            rows={inventory.vms}
                            offset={inventory.offset}
                            total={inventory.matched}
                            keyOf={keyOf}
                            empty={explainEmpty(inventory)}
                            sort={sort}
                            onSort={setSort}
                            onView={onView}
                        />
                    </WithFolders>
                )}
            </Loaded>
        </>
    );
}
