// SPDX-License-Identifier: Apache-2.0
// One host: its state and load, its VMs, and its journal.
import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import type { Host, LoadHistory, Series } from "../../api/types";
import { count, size } from "../../ui/format";
import { Card, Empty, Facts, Loaded, Meter, PageHead, Tabs } from "../../ui/layout";
import { link } from "../../ui/route";
import { HostState, MaintenanceButton, useHosts } from "../hosts";
import { VmListPage } from "../vms/list";
import { Graphs, percent, SAMPLE_MS } from "./graphs";
import { HostLog } from "./log";

const TABS = [
    ["summary", "Summary"],
    ["vms", "VMs"],
    ["log", "Log"],
] as const;

function Summary({ host }: { host: Host }) {
    const route = path`/hosts/${host.name}/history`;
    const history = useQuery<LoadHistory>(`${route}?period=hour`, { everyMs: SAMPLE_MS, follows: "nothing" }).data;
    // The newest step may not have its sample yet.
    const latest = (series: Series) => history?.[series].at(-1) ?? history?.[series].at(-2) ?? undefined;
    const [cpu, used, total] = [latest("cpu_percent"), latest("memory_bytes"), latest("memory_size_bytes")];
    const { name, address, cpus, vms, vm_vcpus: vcpus, vm_memory_bytes: given, memory_bytes: pool } = host;
    const running = vms != null && <a href={link("hosts", name, "vms")}>{count(vms, "VM")}</a>;
    return (
        <>
            <div class="columns">
                <Card title="Host">
                    <Facts
                        rows={[
                            ["Address", address],
                            ["CPU", cpus && `${cpu === undefined ? "" : `${percent(cpu)} of `}${count(cpus, "CPU")}`],
                            ["Memory", used && total && <Meter label="Memory in use" used={used} total={total} />],
                        ]}
                    />
                </Card>
                <Card title="Its VMs">
                    <Facts
                        rows={[
                            ["Running", running || "Unknown"],
                            ["vCPUs", vcpus],
                            [
                                "Memory",
                                given != null &&
                                    (pool ? <Meter label="Memory of VMs" used={given} total={pool} /> : size(given)),
                            ],
                        ]}
                    />
                </Card>
            </div>
            <Graphs route={route} />
        </>
    );
}

export function HostPage({ name, tab }: { name: string; tab?: string }) {
    const hosts = useHosts();
    const host = hosts.data?.find((each) => each.name === name);
    const [current] = TABS.find(([each]) => each === tab) ?? TABS[0];
    const head = (
        <>
            <PageHead title={name} detail={host && <HostState {...host} />}>
                {host && <MaintenanceButton {...host} />}
            </PageHead>
            <Tabs
                tabs={TABS.map(([each, label]) => [label, link("hosts", name, each)])}
                current={link("hosts", name, current)}
            />
        </>
    );
    if (current === "vms") return <VmListPage host={name} head={head} />;
    return (
        <>
            {head}
            {current === "log" ? (
                <HostLog name={name} />
            ) : (
                <Loaded query={hosts}>
                    {() => (host ? <Summary host={host} /> : <Empty>The cluster has no host of this name.</Empty>)}
                </Loaded>
            )}
        </>
    );
}
