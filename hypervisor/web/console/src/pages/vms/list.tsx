// SPDX-License-Identifier: Apache-2.0
// All VMs, or those of one host.
import { useMemo, useState } from "preact/hooks";

import { useQuery } from "../../api/query";
import { type Store, useStore } from "../../api/store";
import type { VmRow } from "../../api/types";
import { Button, Filter, Menu, Search } from "../../ui/controls";
import { capitalized, compareNames, count, matches, NONE, size } from "../../ui/format";
import { Loaded, PageHead } from "../../ui/layout";
import { link } from "../../ui/route";
import { type Column, LongTable } from "../../ui/table";
import { actionsOf } from "./actions";
import { CreateDialog, ImportDialog, UnpackDialog } from "./create";
import { diskBytesOf, StatusBadge } from "./state";

function columnsOf(store: Store): Column<VmRow>[] {
    const number = (
        title: string,
        valueOf: (vm: VmRow) => number | undefined,
        show: (value: number) => string,
    ): Column<VmRow> => ({
        title,
        class: "number wide",
        width: "92px",
        sortBy: (vm) => valueOf(vm) ?? -1,
        cell: (vm) => {
            const value = valueOf(vm);
            return value === undefined ? NONE : show(value);
        },
    });
    return [
        {
            title: "Name",
            sortBy: (vm) => vm.name,
            cell: (vm) => (
                <>
                    <a href={link("vms", vm.directory)} title={vm.directory}>
                        {vm.name}
                    </a>
                    <small class="aside wide">{vm.problem ?? vm.reason ?? vm.summary}</small>
                </>
            ),
        },
        { title: "State", width: "108px", sortBy: (vm) => vm.status, cell: (vm) => <StatusBadge vm={vm} /> },
        { title: "Host", width: "16%", sortBy: (vm) => vm.node ?? "", cell: (vm) => vm.node ?? NONE },
        number(
            "CPU",
            (vm) => vm.cpu_percent,
            (percent) => `${percent}%`,
        ),
        number("vCPUs", (vm) => vm.vcpus, String),
        number("Memory", (vm) => vm.memory_bytes, size),
        number("Disks", diskBytesOf, size),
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

function distinct(values: (string | null | undefined)[]): string[] {
    return [...new Set(values)].filter((value) => value != null).sort(compareNames);
}

export function VmListPage({ host: firstHost = "" }: { host?: string }) {
    const store = useStore();
    const [search, setSearch] = useState("");
    const [status, setStatus] = useState("");
    const [host, setHost] = useState(firstHost);
    // Measuring rates takes a second, which only the column CPU waits for.
    const vms = useQuery<VmRow[]>("/vms", { everyMs: 5000 });
    const measured = useQuery<VmRow[]>(vms.data?.some(({ node }) => node) ? "/vm-usage" : null).data;
    const all = useMemo(() => {
        const percents = new Map(measured?.map((vm) => [vm.directory, vm.cpu_percent]));
        return (vms.data ?? []).map((vm) => ({ ...vm, cpu_percent: vm.node ? percents.get(vm.directory) : undefined }));
    }, [vms.data, measured]);
    const rows = useMemo(
        () =>
            all.filter(
                (vm) =>
                    (!status || vm.status === status) &&
                    (!host || vm.node === host) &&
                    matches(search, vm.name, vm.summary),
            ),
        [all, search, status, host],
    );
    const states = distinct(all.map((vm) => vm.status)).map((state) => [state, capitalized(state)] as const);
    const empty = all.length === 0 ? "There are no VMs yet. Create or import one." : "No VM matches.";
    return (
        <>
            <PageHead title="Virtual machines">
                <Button
                    label="Create"
                    kind="primary"
                    icon="plus"
                    role="operator"
                    run={() => store.show(<CreateDialog />)}
                />
                <Button label="Import" role="operator" run={() => store.show(<ImportDialog />)} />
                <Button label="Restore backup" role="administrator" run={() => store.show(<UnpackDialog />)} />
            </PageHead>
            <div class="toolbar">
                <Search label="Search names and notes" value={search} onChange={setSearch} />
                <Filter label="State" value={status} onChange={setStatus} options={[["", "All states"], ...states]} />
                <Filter
                    label="Host"
                    value={host}
                    onChange={setHost}
                    options={[["", "All hosts"], ...distinct(all.map((vm) => vm.node))]}
                />
                <small role="status">
                    {vms.data && `${rows.length < all.length ? `${rows.length} of ` : ""}${count(all.length, "VM")}`}
                </small>
            </div>
            <Loaded query={vms}>
                {() => (
                    <LongTable
                        label="VMs"
                        columns={columnsOf(store)}
                        rows={rows}
                        keyOf={(vm) => vm.directory}
                        empty={empty}
                    />
                )}
            </Loaded>
        </>
    );
}
