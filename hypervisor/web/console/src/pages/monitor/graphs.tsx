// SPDX-License-Identifier: Apache-2.0
// The past load of a VM or a host.
import { useMemo, useState } from "preact/hooks";

import { useQuery } from "../../api/query";
import type { LoadHistory, Series, Vm } from "../../api/types";
import { Filter } from "../../ui/controls";
import { capitalized, size } from "../../ui/format";
import { Alert, Card, Loaded } from "../../ui/layout";
import { Plot } from "../../ui/plot";
import { routeOf } from "../vms/state";

export const SAMPLE_MS = 20000;
const PERIODS = [
    ["hour", "Last hour"],
    ["day", "Last day"],
    ["week", "Last week"],
    ["year", "Last year"],
] as const;

export const percent = (value: number) => `${Number(value.toPrecision(3))}%`;
const rate = (value: number) => `${size(value)}/s`;

interface Graph {
    title: string;
    format: (value: number) => string;
    series: [Series, label: string][];
}

const GRAPHS: Graph[] = [
    { title: "CPU", format: percent, series: [["cpu_percent", "Used"]] },
    {
        title: "Memory",
        format: size,
        series: [
            ["memory_bytes", "Used"],
            ["memory_size_bytes", "Size"],
        ],
    },
    {
        title: "Disk",
        format: rate,
        series: [
            ["disk_read_bytes_per_s", "Read"],
            ["disk_write_bytes_per_s", "Written"],
        ],
    },
    {
        title: "Network",
        format: rate,
        series: [
            ["network_receive_bytes_per_s", "Received"],
            ["network_send_bytes_per_s", "Sent"],
        ],
    },
];

function GraphCard({ graph, history, empty }: { graph: Graph; history: LoadHistory; empty?: string }) {
    const lines = useMemo(
        () => graph.series.map(([name, label]) => ({ label, seconds: history.times, values: history[name] })),
        [graph, history],
    );
    const known = lines[0]?.values.filter((value) => value !== null) ?? [];
    const average = known.reduce((sum, value) => sum + value, 0) / known.length;
    // A canvas says nothing to a screen reader.
    const summary = known.length > 0 && (
        <small>
            {lines[0]?.label}: average {graph.format(average)}, peak {graph.format(Math.max(...known))}
        </small>
    );
    return (
        <Card title={graph.title} actions={summary}>
            <Plot lines={lines} format={graph.format} isBytes={graph.format !== percent} empty={empty} />
        </Card>
    );
}

function stepText(seconds: number): string {
    if (seconds < 60) return `${seconds} seconds`;
    return seconds < 3600 ? `${seconds / 60} minutes` : `${seconds / 3600} hours`;
}

/** `hints` replace the usual text of a graph that is empty, by its title. */
export function Graphs({ route, hints }: { route: string; hints?: Record<string, string | undefined> }) {
    const [period, setPeriod] = useState("hour");
    const query = useQuery<LoadHistory>(`${route}?period=${period}`, { everyMs: SAMPLE_MS, follows: "nothing" });
    return (
        <>
            <div class="toolbar">
                <Filter label="Period" value={period} onChange={setPeriod} options={PERIODS} />
                <small>{query.data && `Each point is the average of ${stepText(query.data.step_s)}`}</small>
            </div>
            {query.data?.problems.map((problem) => (
                <Alert key={problem} tone="warning">
                    {capitalized(problem)}
                </Alert>
            ))}
            <Loaded query={query}>
                {(history) => (
                    <div class="columns">
                        {GRAPHS.map((graph) => (
                            <GraphCard key={graph.title} graph={graph} history={history} empty={hints?.[graph.title]} />
                        ))}
                    </div>
                )}
            </Loaded>
        </>
    );
}

export function GraphsTab({ vm }: { vm: Vm }) {
    const isCounted = vm.cards.some(({ tap }) => tap !== "user");
    const Network = isCounted
        ? undefined
        : vm.cards.length
          ? "Traffic through NAT is not counted."
          : "The VM has no NIC.";
    return <Graphs route={routeOf(vm, "/history")} hints={{ Network }} />;
}
