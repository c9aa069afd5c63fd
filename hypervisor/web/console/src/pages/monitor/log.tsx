// SPDX-License-Identifier: Apache-2.0
// The end of a VM's log, or of a host's journal.
import { useState } from "preact/hooks";

import { path } from "../../api/client";
import { useQuery } from "../../api/query";
import type { Log, LogLine, Vm } from "../../api/types";
import { Button, Filter, Search } from "../../ui/controls";
import { matches, time } from "../../ui/format";
import { Empty, Loaded } from "../../ui/layout";
import { routeOf } from "../vms/state";

const LINES_FIRST = 200;
const LINES_MAX = 2000;
const SOURCES = [
    ["all", "All sources"],
    ["lunfs", "lunfs"],
    ["lunvm", "lunvm"],
    ["web", "Web service"],
    ["corosync", "Corosync"],
    ["pacemaker", "Pacemaker"],
    ["storage", "Multipath and iSCSI"],
    ["kernel", "Kernel"],
] as const;

function Lines({ lines }: { lines: LogLine[] }) {
    return (
        <ol class="log code" aria-label="Log">
            {lines.map(({ time_ms, source, level, text }, index) => (
                <li key={lines.length - index}>
                    <span class="log-time">{time_ms !== null && time(time_ms)}</span>
                    <span class={`log-${level ?? "info"}`}>
                        {(level === "warning" || level === "error") && <span class="unseen">{level}: </span>}
                        {source && <strong>{source}: </strong>}
                        {text}
                    </span>
                </li>
            ))}
        </ol>
    );
}

function LogView({ route, hasSources }: { route: string; hasSources?: boolean }) {
    const [search, setSearch] = useState("");
    const [source, setSource] = useState("all");
    const [last, setLast] = useState(LINES_FIRST);
    const options = hasSources ? path`last=${last}&source=${source}` : path`last=${last}`;
    const query = useQuery<Log>(`${route}?${options}`, { everyMs: 5000, follows: "nothing" });
    const { host, lines = [] } = query.data ?? {};
    const found = lines.filter((line) => matches(search, line.source, line.text)).reverse();
    const empty = !host ? "This VM has not run yet." : lines.length ? "No line matches." : "The log is empty.";
    return (
        <>
            <div class="toolbar">
                <Search label="Search the log" value={search} onChange={setSearch} />
                {hasSources && <Filter label="Source" value={source} onChange={setSource} options={SOURCES} />}
                <small>{host && (hasSources ? "Newest first" : `Of its last run on ${host}, newest first`)}</small>
            </div>
            <div class="card">
                <Loaded query={query}>{() => (found.length ? <Lines lines={found} /> : <Empty>{empty}</Empty>)}</Loaded>
            </div>
            <div class="buttons">
                {lines.length === LINES_FIRST && last === LINES_FIRST && (
                    <Button label="Show older lines" run={() => setLast(LINES_MAX)} />
                )}
            </div>
        </>
    );
}

export function VmLogTab({ vm }: { vm: Vm }) {
    return <LogView route={routeOf(vm, "/log")} />;
}

export function HostLog({ name }: { name: string }) {
    return <LogView route={path`/hosts/${name}/log`} hasSources />;
}
