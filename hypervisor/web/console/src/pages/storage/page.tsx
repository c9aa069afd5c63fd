// SPDX-License-Identifier: Apache-2.0
// A volume: its tabs, and the two that are only tables.
import { useMemo, useState } from "preact/hooks";

import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { Devices, Holder, Nodes } from "../../api/types";
import { Filter, Search } from "../../ui/controls";
import { matches, NONE, size } from "../../ui/format";
import { Card, Empty, Facts, Loaded, PageHead, Tabs } from "../../ui/layout";
import { go, link } from "../../ui/route";
import { type Column, LongTable, Table } from "../../ui/table";
import { NodeBadges } from "../overview";
import { FilesTab } from "./files";
import { MaintenanceTab } from "./maintenance";
import { SpaceMap } from "./map";
import { PerformanceTab } from "./performance";
import { QuotasTab } from "./quotas";
import { SpaceTab } from "./space";

function SummaryTab({ mount }: { mount: string }) {
    const devices = useQuery<Devices>(path`/volumes/${mount}/devices`, { everyMs: 30000, needs: mount });
    const nodes = useQuery<Nodes>(path`/volumes/${mount}/nodes`, { everyMs: 3000 });
    const columns: Column<Devices["devices"][number]>[] = [
        { title: "Device", cell: ({ device }) => device },
        { title: "Size", class: "number", cell: (lun) => size(lun.size_bytes) },
    ];
    return (
        <>
            <SpaceMap mount={mount} />
            <div class="columns">
                <Card title="LUNs">
                    <Loaded query={devices}>
                        {(data) => (
                            <Table
                                label="LUNs"
                                columns={columns}
                                rows={data.devices}
                                keyOf={({ id = "first" }) => id}
                                empty="No LUNs."
                            />
                        )}
                    </Loaded>
                </Card>
                <Card title="Cluster">
                    <Loaded query={nodes}>
                        {(data) => (
                            <Facts
                                rows={[
                                    ["Hosts", <NodeBadges {...data} />],
                                    ["Fencing", data.fenced_by && `By ${data.fenced_by}`],
                                    ["Waiting", data.why.join("; ")],
                                ]}
                            />
                        )}
                    </Loaded>
                </Card>
            </div>
        </>
    );
}

function HoldersTab({ mount }: { mount: string }) {
    const [search, setSearch] = useState("");
    const holders = useQuery<Holder[]>(path`/volumes/${mount}/holders`, { needs: mount });
    const rows = useMemo(
        () => (holders.data ?? []).filter(({ file, node, vm }) => matches(search, file, node, vm)),
        [holders.data, search],
    );
    const fileOf = ({ file, inode }: Holder) => file?.replace(`${mount}/`, "") ?? `inode ${inode}`;
    const columns: Column<Holder>[] = [
        { title: "File", sortBy: fileOf, cell: (holder) => <span title={holder.file ?? ""}>{fileOf(holder)}</span> },
        { title: "Host", width: "20%", sortBy: ({ node }) => node, cell: ({ node }) => node },
        { title: "Held as", width: "100px", sortBy: ({ how }) => how, cell: ({ how }) => how },
        {
            title: "VM",
            class: "wide",
            width: "25%",
            sortBy: ({ vm }) => vm ?? "",
            cell: ({ vm }) => (vm ? <a href={link("vms", vm)}>{vm}</a> : NONE),
        },
    ];
    const keyOf = ({ inode, node, how }: Holder) => `${inode} ${node} ${how}`;
    return (
        <>
            <div class="toolbar">
                <Search label="Search files, hosts and VMs" value={search} onChange={setSearch} />
            </div>
            <Loaded query={holders}>
                {() => (
                    <LongTable
                        label="Files in use"
                        columns={columns}
                        rows={rows}
                        keyOf={keyOf}
                        empty="No such file is in use."
                    />
                )}
            </Loaded>
        </>
    );
}

const TABS = [
    { name: "summary", label: "Summary", Tab: SummaryTab },
    { name: "files", label: "Files", Tab: FilesTab },
    { name: "space", label: "Space", Tab: SpaceTab },
    { name: "holders", label: "Files in use", Tab: HoldersTab },
    { name: "performance", label: "Performance", Tab: PerformanceTab },
    { name: "quotas", label: "Quotas", Tab: QuotasTab },
    { name: "maintenance", label: "Maintenance", Tab: MaintenanceTab },
] as const;

export function StoragePage({ mount: wanted, tab, directory }: { mount?: string; tab?: string; directory?: string }) {
    const { volumes } = useStore();
    const mounts = volumes?.map((volume) => volume.mount) ?? [];
    const mount = wanted ?? mounts[0];
    const { name: current, Tab } = TABS.find(({ name }) => name === tab) ?? TABS[0];
    if (mount === undefined) {
        return (
            <>
                <PageHead title="Storage" />
                <Empty>{volumes ? "No lunfs volume is mounted on this host." : "Loading…"}</Empty>
            </>
        );
    }
    return (
        <>
            <PageHead title="Storage" detail={<small>{mount}</small>}>
                {mounts.length > 1 && (
                    <Filter
                        label="Volume"
                        value={mount}
                        options={mounts}
                        onChange={(other) => go("storage", other, current)}
                    />
                )}
            </PageHead>
            <Tabs
                tabs={TABS.map(({ name, label }) => [label, link("storage", mount, name)])}
                current={link("storage", mount, current)}
            />
            <Tab mount={mount} directory={directory ?? mount} />
        </>
    );
}
