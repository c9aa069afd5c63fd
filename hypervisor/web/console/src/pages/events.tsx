// SPDX-License-Identifier: Apache-2.0
// The cluster's event history, newest first.
import { useState } from "preact/hooks";

import { path } from "../api/client";
import { useQuery } from "../api/query";
import { useStore } from "../api/store";
import type { ClusterEvent } from "../api/types";
import { Button, Filter, Search } from "../ui/controls";
import { capitalized, matches, time } from "../ui/format";
import { Icon } from "../ui/icon";
import { Empty, Loaded, PageHead, Tabs } from "../ui/layout";
import { link } from "../ui/route";

const PAGE_EVENTS = 100;
const SEARCHED_EVENTS = 2000;

function Entries({ events }: { events: ClusterEvent[] }) {
    if (events.length === 0) return <Empty>No events.</Empty>;
    return (
        <ul class="entries" aria-label="Events">
            {events.map(({ id, level, message, time_ms, node, user, origin }) => (
                <li key={id}>
                    <Icon name={level === "info" ? "note" : level} />
                    <div>
                        <span class="unseen">{level}: </span>
                        {/* What a user did begins with a verb; other messages may begin with a name. */}
                        {user ? capitalized(message) : message}
                        <small>{[time(time_ms), node, user, origin].filter(Boolean).join(" · ")}</small>
                    </div>
                </li>
            ))}
        </ul>
    );
}

export function EventList({ last, vm, vmId }: { last: number; vm?: string; vmId?: string | null }) {
    const filter = (vm ? path`&vm=${vm}` : "") + (vmId ? path`&vm_id=${vmId}` : "");
    const events = useQuery<ClusterEvent[]>(path`/events?last=${last}` + filter, { everyMs: 120000 });
    return <Loaded query={events}>{(rows) => <Entries events={[...rows].reverse()} />}</Loaded>;
}

export function EventTabs({ current }: { current?: "alerts" }) {
    const tabs: [string, string][] = [
        ["History", link("events")],
        ["Alerts", link("events", "alerts")],
    ];
    return useStore().may("administrator") ? (
        <Tabs tabs={tabs} current={current ? link("events", current) : link("events")} />
    ) : null;
}

export function EventsPage() {
    const [search, setSearch] = useState("");
    const [level, setLevel] = useState("");
    const [shownCount, setShownCount] = useState(PAGE_EVENTS);
    const events = useQuery<ClusterEvent[]>(path`/events?last=${SEARCHED_EVENTS}`, { everyMs: 120000 });
    const found = (events.data ?? [])
        .filter((event) => level === "" || event.level === "error" || event.level === level)
        .filter((event) =>
            matches(
                search,
                event.message,
                event.kind,
                event.node,
                event.vm,
                event.user,
                event.origin,
                time(event.time_ms),
            ),
        )
        .reverse();
    return (
        <>
            <PageHead title="Events" />
            <EventTabs />
            <div class="toolbar">
                <Search label="Search events" value={search} onChange={setSearch} />
                <Filter
                    label="Level"
                    value={level}
                    onChange={setLevel}
                    options={[
                        ["", "All levels"],
                        ["warning", "Warnings and errors"],
                        ["error", "Errors"],
                    ]}
                />
                {events.data?.length === SEARCHED_EVENTS && (
                    <small>Of the last {SEARCHED_EVENTS}; lunfs events shows all</small>
                )}
            </div>
            <div class="card">
                <Loaded query={events}>{() => <Entries events={found.slice(0, shownCount)} />}</Loaded>
            </div>
            <div class="buttons">
                {found.length > shownCount && (
                    <Button label="Show older events" run={() => setShownCount(shownCount + PAGE_EVENTS)} />
                )}
            </div>
        </>
    );
}
