// SPDX-License-Identifier: Apache-2.0
// The cluster at a glance, and what is wrong with it.
import type { ComponentChildren } from "preact";

import { path } from "../api/client";
import { type Inventory, keyOf, useInventory } from "../api/inventory";
import { type Query, useQuery } from "../api/query";
import { useStore } from "../api/store";
import type { Check, HaStatus, Health, Host, Space, VolumeNodes, VolumeStatus } from "../api/types";
import { capitalized, count, NONE, time } from "../ui/format";
import { Icon } from "../ui/icon";
import { Badge, Card, Empty, Facts, Loaded, Meter, PageHead, type Tone } from "../ui/layout";
import { link } from "../ui/route";
import { EventList } from "./events";
import { HostTable, useHosts } from "./hosts";

const RANKS = { error: 0, warning: 1, note: 2, ok: 3 };
const TROUBLED_VMS_SHOWN = 5;

interface Finding {
    tone: Tone;
    subject?: string;
    text: string;
    remedy?: string;
    href?: string;
}

function worstOf(checks: Check[]): Tone {
    return (["error", "warning"] as const).find((tone) => checks.some(({ status }) => status === tone)) ?? "ok";
}

function Tile({ label, tone, value, href }: { label: string; tone?: Tone; value: string; href?: string }) {
    const content = (
        <>
            <small>{label}</small>
            <strong>
                {tone && <Icon name={tone} />}
                {value}
            </strong>
        </>
    );
    return href ? (
        <a class="card tile" href={href}>
            {content}
        </a>
    ) : (
        <div class="card tile">{content}</div>
    );
}

/** Sums up the checks of `lunfs doctor` whose names match. */
function CheckTile({ label, health, names, good }: { label: string; health?: Health; names: RegExp; good: string }) {
    const checks = health?.checks.filter(({ name, status }) => names.test(name) && status !== "skipped") ?? [];
    if (checks.length === 0) return <Tile label={label} value={health ? "Not checked" : NONE} />;
    const tone = worstOf(checks);
    return <Tile label={label} tone={tone} value={tone === "ok" ? good : tone === "error" ? "Failed" : "Degraded"} />;
}

function Tiles({ health, hosts, vms }: { health?: Health; hosts?: Host[]; vms?: Inventory }) {
    const healthy = hosts?.filter((host) => host.online && !host.missing_volumes?.length).length;
    const running = vms?.counts.hosts.reduce((sum, host) => sum + host.vms, 0) ?? 0;
    const fencing = health?.checks.find(({ name }) => name === "fencing.method")?.finding ?? "";
    return (
        <div class="tiles">
            <Tile
                label="Hosts healthy"
                href={link("hosts")}
                tone={hosts && (healthy === hosts.length ? "ok" : "error")}
                value={hosts ? `${healthy ?? 0} of ${hosts.length}` : NONE}
            />
            <Tile
                label="VMs running"
                href={link("vms")}
                value={vms?.complete ? `${running} of ${vms.counts.vms - vms.counts.templates}` : NONE}
            />
            <CheckTile label="Quorum" health={health} names={/^quorum\.|^corosync\.running/} good="Quorate" />
            <CheckTile
                label="Fencing"
                health={health}
                names={/^fencing\./}
                good={capitalized(/by .*/.exec(fencing)?.[0] ?? "ready")}
            />
            <CheckTile label="Storage paths" health={health} names={/^paths\./} good="No faults" />
        </div>
    );
}

// To `lunfs doctor` a host that has been fenced and recovered is no problem any more.
function findingsOfHost({ name, online, problem, maintenance, missing_volumes: missing = [] }: Host): Finding[] {
    const about = { subject: `Host ${name}`, href: link("hosts") };
    if (missing.length > 0) {
        const remedy = "It may have been fenced, or has lost the LUN. Run lunfs doctor there, and mount the volume.";
        return [{ ...about, tone: maintenance ? "note" : "error", text: `cannot use ${missing.join(", ")}`, remedy }];
    }
    if (online) return problem ? [{ ...about, tone: "warning", text: problem }] : [];
    const remedy = "Check its power and network, then start corosync there and mount the volumes.";
    return [{ ...about, tone: "error", text: "offline", remedy }];
}

function findingsOfVms({ data, error }: Query<Inventory>): Finding[] {
    const ofAll = (text: string): Finding => ({ tone: "warning", subject: "VMs", text, href: link("vms") });
    const findings = (data?.vms ?? []).map(({ id, name, directory, status, problem, reason }): Finding => ({
        tone: "warning",
        subject: `VM ${name}`,
        text: `${status}: ${problem ?? reason ?? ""}`,
        href: link("vms", keyOf({ id, directory })),
    }));
    if (data && data.matched > findings.length)
        findings.push(ofAll(`${count(data.matched, "VM")} in all have a problem`));
    if (data?.problem) findings.unshift(ofAll(`their states may be out of date: ${data.problem}`));
    if (error) findings.unshift(ofAll(error));
    return findings;
}

function findingsOf(checks: Check[], hosts: Host[], vms: Query<Inventory>, ha: HaStatus | undefined): Finding[] {
    const findings = hosts.flatMap(findingsOfHost);
    for (const { status, volume, finding, remedy } of checks)
        if (status !== "ok" && status !== "skipped") {
            const beginsWithHost = hosts.some(({ name }) => finding.startsWith(`${name} `));
            const text = volume || beginsWithHost ? finding : capitalized(finding);
            findings.push({ tone: status, subject: volume, text, remedy });
        }
    for (const text of ha?.problems ?? []) findings.push({ tone: "warning", subject: "High availability", text });
    return [...findings, ...findingsOfVms(vms)].sort((a, b) => RANKS[a.tone] - RANKS[b.tone]);
}

function FindingRow({ tone, subject, text, remedy, href }: Finding) {
    return (
        <li>
            <Icon name={tone} />
            <div>
                <span class="unseen">{tone}: </span>
                {href ? <a href={href}>{subject}</a> : subject}
                {subject ? `: ${text}` : text}
                {remedy && <small>{remedy}</small>}
            </div>
        </li>
    );
}

function Problems({ health, findings }: { health: Query<Health>; findings: Finding[] }) {
    const { session } = useStore();
    const rows = (tones: Tone[]): ComponentChildren[] =>
        findings
            .filter(({ tone }) => tones.includes(tone))
            .map((finding, index) => <FindingRow key={index} {...finding} />);
    const [problems, notes] = [rows(["error", "warning"]), rows(["note"])];
    return (
        <Card title="Health" actions={<small>as {session?.node} sees it</small>}>
            <Loaded query={health}>{() => null}</Loaded>
            <ul class="entries">
                {problems}
                {problems.length === 0 && health.data && !health.error && (
                    <FindingRow tone="ok" text="no problems found" />
                )}
            </ul>
            {notes.length > 0 && (
                <details>
                    <summary>{count(notes.length, "recommendation")}</summary>
                    <ul class="entries">{notes}</ul>
                </details>
            )}
        </Card>
    );
}

export function NodeBadges({ nodes, fenced = [] }: VolumeNodes) {
    return (
        <div class="badges">
            {nodes.map(({ name, state }) => (
                <span key={name} class={`badge ${state === "running" ? "ok" : "warning"}`}>
                    {name} {state}
                </span>
            ))}
            {fenced.map((host) => (
                <span key={host.name} class="badge error" title={`Since ${time(host.time * 1000)}, by ${host.method}`}>
                    {host.name} fenced
                </span>
            ))}
        </div>
    );
}

function Volume({ mount, state }: VolumeStatus) {
    const space = useQuery<Space>(path`/volumes/${mount}/space`, {
        everyMs: 30000,
        needs: mount,
        follows: "hosts",
    }).data;
    const nodes = useQuery<VolumeNodes>(path`/volumes/${mount}/nodes`, { everyMs: 30000, follows: "hosts" });
    const used = space && space.size_bytes - space.free_bytes;
    return (
        <Facts
            rows={[
                ["Volume", <a href={link("storage", mount)}>{mount}</a>],
                ["State", state !== "running" && <Badge tone="error" text={state} />],
                ["Used", space && <Meter label="Used space" used={used ?? 0} total={space.size_bytes} />],
                ["Hosts", nodes.error ?? (nodes.data && <NodeBadges {...nodes.data} />)],
                ["Waiting", nodes.data?.why.join("; ")],
            ]}
        />
    );
}

export function OverviewPage() {
    const { volumes } = useStore();
    const hosts = useHosts();
    const health = useQuery<Health>("/health/quick", { everyMs: 60000, follows: "hosts" });
    const fileHealth = useQuery<Health>(health.data ? "/health/files" : null, { everyMs: 120000, follows: "hosts" });
    const vms = useInventory({ troubled: true, limit: TROUBLED_VMS_SHOWN });
    const ha = useQuery<HaStatus>("/ha", { everyMs: 120000, follows: "hosts" });
    const checks = [health, fileHealth].flatMap(({ data }) => data?.checks ?? []);
    const findings = findingsOf(checks, hosts.data ?? [], vms, ha.error ? undefined : ha.data);
    return (
        <>
            <PageHead title="Overview" />
            <Tiles health={health.data} hosts={hosts.data} vms={vms.data} />
            <Problems health={health} findings={findings} />
            <Card title="Hosts">
                <Loaded query={hosts}>{(rows) => <HostTable hosts={rows} />}</Loaded>
            </Card>
            <div class="columns">
                <Card title="Storage">
                    {volumes?.map((volume) => (
                        <Volume key={volume.mount} {...volume} />
                    ))}
                    {volumes?.length === 0 && <Empty>No lunfs volume is mounted on this host.</Empty>}
                </Card>
                <Card title="Recent events" actions={<a href={link("events")}>All events</a>}>
                    <EventList last={4} />
                </Card>
            </div>
        </>
    );
}
