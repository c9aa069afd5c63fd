// SPDX-License-Identifier: Apache-2.0
// The cluster's list of conditions. The console shows it, and judges nothing itself.
import { type Query, useQuery } from "../../api/query";
import { useStore } from "../../api/store";
import type { ClusterHealth, Condition } from "../../api/types";
import { capitalized, count, duration } from "../../ui/format";
import { Icon } from "../../ui/icon";
import { Card, Loaded } from "../../ui/layout";
import { link } from "../../ui/route";

const STALE_MS = 180000;
const SHOWN_MAX = 8;

// The browser's clock may differ from the cluster's, so a list's age counts from its arrival.
const arrivals = new WeakMap<ClusterHealth, number>();

function ageOf(health: ClusterHealth): number {
    if (!arrivals.has(health)) arrivals.set(health, Date.now());
    return health.age_ms + Date.now() - (arrivals.get(health) ?? 0);
}

export function useHealth(): Query<ClusterHealth> {
    return useQuery<ClusterHealth>("/conditions", { everyMs: 5000 });
}

/** The list, unless it is too old to say that anything is well. */
export function useCurrentHealth({ data, error }: Query<ClusterHealth>): ClusterHealth | undefined {
    const { isConnected } = useStore();
    return data && ageOf(data) < STALE_MS && !error && isConnected ? data : undefined;
}

function targetOf({ kind, vm_id, hosts }: Condition): string | undefined {
    if (vm_id) return link("vms", vm_id);
    if (kind.startsWith("backup-")) return link("protection");
    return hosts?.length && kind !== "setup" ? link("hosts") : undefined;
}

function withCommands(text: string) {
    return text.split(/`([^`]*)`/).map((part, index) => (index % 2 ? <code key={index}>{part}</code> : part));
}

function Row(condition: Condition) {
    const { level, message, detail, remedy, check, hosts } = condition;
    const href = targetOf(condition);
    // A finding of `lunfs doctor` does not name its host. Nor may a host's name get a capital.
    const text = check
        ? `${hosts?.join(", ") ?? ""}: ${message}`
        : hosts?.some((name) => message.startsWith(`${name} `))
          ? message
          : capitalized(message);
    return (
        <li>
            <Icon name={level} />
            <div>
                <span class="unseen">{level}: </span>
                {href ? <a href={href}>{withCommands(text)}</a> : withCommands(text)}
                {(detail ?? remedy) && <small>{withCommands([detail, remedy].filter(Boolean).join(" · "))}</small>}
            </div>
        </li>
    );
}

function rows(conditions: Condition[]) {
    return conditions.map((condition) => <Row key={condition.message} {...condition} />);
}

function More({ summary, conditions }: { summary: string; conditions: Condition[] }) {
    if (conditions.length === 0) return null;
    return (
        <details>
            <summary>{summary}</summary>
            <ul class="entries">{rows(conditions)}</ul>
        </details>
    );
}

function Verdict({ level, text }: { level: "ok" | "warning"; text: string }) {
    return (
        <li>
            <Icon name={level} />
            <div>
                <span class="unseen">{level}: </span>
                {text}
            </div>
        </li>
    );
}

export function HealthCard({ health }: { health: Query<ClusterHealth> }) {
    const { data } = health;
    const current = useCurrentHealth(health);
    const problems = data?.conditions.filter(({ level }) => level !== "note") ?? [];
    const notes = data?.conditions.filter(({ level }) => level === "note") ?? [];
    const further = problems.slice(SHOWN_MAX);
    const age = data && (
        <small>
            checked by {data.host} {duration(Math.max(ageOf(data), 1000))} ago
        </small>
    );
    return (
        <Card title="Health" actions={age}>
            <Loaded query={health}>{() => null}</Loaded>
            <ul class="entries">
                {data && !current && <Verdict level="warning" text="This list is out of date" />}
                {rows(problems.slice(0, SHOWN_MAX))}
                {current?.state === "ok" && <Verdict level="ok" text="no problems found" />}
            </ul>
            <More summary={count(further.length, "more problem")} conditions={further} />
            <More summary={count(notes.length, "recommendation")} conditions={notes} />
        </Card>
    );
}
