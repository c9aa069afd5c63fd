// SPDX-License-Identifier: Apache-2.0
// Latency and load of a LUN over the last hour, with one line for each host.
import { useMemo, useState } from "preact/hooks";

import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import type { Rate, Stats } from "../../api/types";
import type { Line } from "../../ui/chart";
import { Filter } from "../../ui/controls";
import { latency, size } from "../../ui/format";
import { Alert, Card, Loaded } from "../../ui/layout";
import { Plot } from "../../ui/plot";

interface Measure {
    title: string;
    /** Null where there was no request to measure. */
    valueOf: (read: Rate, write: Rate) => number | null;
    format: (value: number) => string;
    isBytes?: boolean;
}

function measuresOf(statistic: "latency_us" | "latency_p99_us"): Measure[] {
    const latencyOf = (rate: Rate) => (rate.requests_per_s > 0 ? rate[statistic] : null);
    return [
        { title: "Read latency", valueOf: (read) => latencyOf(read), format: latency },
        { title: "Write latency", valueOf: (_, write) => latencyOf(write), format: latency },
        {
            title: "Requests",
            valueOf: (read, write) => read.requests_per_s + write.requests_per_s,
            format: (value) => `${Number(value.toFixed(1))}/s`,
        },
        {
            title: "Throughput",
            valueOf: (read, write) => read.bytes_per_s + write.bytes_per_s,
            format: (value) => `${size(value)}/s`,
            isBytes: true,
        },
    ];
}

function linesOf({ nodes }: Pick<Stats, "nodes">, lun: number, minutes: number, measure: Measure): Line[] {
    const lastMs = Math.max(...nodes.map(({ history }) => history?.at(-1)?.time_ms ?? 0));
    return nodes.map(({ node, history }) => {
        const samples = (history ?? []).filter((sample) => sample.time_ms >= lastMs - minutes * 60000);
        const rates = samples.map((sample) => sample.luns.find(({ index }) => index === lun));
        return {
            label: node,
            seconds: samples.map((sample) => sample.time_ms / 1000),
            values: rates.map((rate) => (rate ? measure.valueOf(rate.read, rate.write) : null)),
        };
    });
}

export function PerformanceTab({ mount }: { mount: string }) {
    const [lun, setLun] = useState("0");
    const [minutes, setMinutes] = useState("60");
    const [statistic, setStatistic] = useState("mean");
    const query = useQuery<Stats>(path`/volumes/${mount}/stats?history=true`);
    const nodes = query.data?.nodes ?? [];
    const luns = new Set(nodes.flatMap(({ history }) => history?.at(-1)?.luns.map(({ index }) => String(index)) ?? []));
    const charts = useMemo(() => {
        const measures = measuresOf(statistic === "mean" ? "latency_us" : "latency_p99_us");
        return measures.map((measure) => ({
            ...measure,
            lines: linesOf({ nodes }, Number(lun), Number(minutes), measure),
        }));
    }, [query.data, lun, minutes, statistic]);
    return (
        <>
            <div class="toolbar">
                {luns.size > 1 && (
                    <Filter
                        label="LUN"
                        value={lun}
                        onChange={setLun}
                        options={[...luns].map((index) => [index, `LUN ${index}`])}
                    />
                )}
                <Filter
                    label="Period"
                    value={minutes}
                    onChange={setMinutes}
                    options={[
                        ["60", "Last hour"],
                        ["10", "Last 10 minutes"],
                    ]}
                />
                <Filter
                    label="Latency"
                    value={statistic}
                    onChange={setStatistic}
                    options={[
                        ["mean", "Mean latency"],
                        ["p99", "99th percentile"],
                    ]}
                />
            </div>
            {nodes.map(
                ({ node, problem }) => problem && <Alert key={node} tone="warning">{`${node}: ${problem}`}</Alert>,
            )}
            <Loaded query={query}>
                {() => (
                    <div class="columns">
                        {charts.map((chart) => (
                            <Card key={chart.title} title={chart.title}>
                                <Plot {...chart} />
                            </Card>
                        ))}
                    </div>
                )}
            </Loaded>
        </>
    );
}
