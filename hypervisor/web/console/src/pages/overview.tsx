// SPDX-License-Identifier: Apache-2.0
// The cluster at a glance, and what is wrong with it.
import { path } from "../api/client";
import { useInventory } from "../api/inventory";
import { useQuery } from "../api/query";
import { useStore } from "../api/store";
import type { ClusterHealth, Host, Inventory, Nodes, Space, VolumeStatus } from "../api/types";
import { capitalized, NONE, time } from "../ui/format";
import { Icon } from "../ui/icon";
import { Badge, Card, Empty, Facts, Loaded, Meter, PageHead, type Tone } from "../ui/layout";
import { link } from "../ui/route";
import { EventList } from "./events";
import { HostTable, useHosts } from "./hosts";
import { HealthCard, useCurrentHealth, useHealth } from "./monitor/health";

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

interface Area {
    label: string;
    health?: ClusterHealth;
    names: RegExp;
    good: string;
}

/** Sums up the conditions whose kinds, or whose checks of `lunfs doctor`, match. */
function AreaTile({ label, health, names, good }: Area) {
    const found = health?.conditions.filter(({ kind, check }) => kind !== "unchecked" && names.test(check ?? kind));
    if (found?.some(({ level }) => level === "error")) return <Tile label={label} tone="error" value="Failed" />;
    if (found?.some(({ level }) => level === "warning")) return <Tile label={label} tone="warning" value="Degraded" />;
    if (Object.keys(health?.passed ?? {}).some((name) => names.test(name)))
        return <Tile label={label} tone="ok" value={good} />;
    return <Tile label={label} value={health ? "Not checked" : NONE} />;
}

function Tiles({ health, hosts, vms }: { health?: ClusterHealth; hosts?: Host[]; vms?: Inventory }) {
    const healthy = hosts?.filter((host) => host.online && !host.missing_volumes?.length).length;
    const running = vms?.counts.hosts.reduce((sum, host) => sum + host.vms, 0) ?? 0;
    const fencing = health?.passed?.["fencing.method"] ?? "";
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
            <AreaTile label="Quorum" health={health} names={/^quorum\.|^corosync\.running/} good="Quorate" />
            <AreaTile
                label="Fencing"
                health={health}
                names={/^fencing[.-]/}
                good={capitalized(/by .*/.exec(fencing)?.[0] ?? "ready")}
            />
            <AreaTile label="Storage paths" health={health} names={/^paths\.|^path-/} good="No faults" />
        </div>
    );
}

export function NodeBadges({ nodes, fenced = [] }: Nodes) {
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
    const nodes = useQuery<Nodes>(path`/volumes/${mount}/nodes`, { everyMs: 30000, follows: "hosts" });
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
    const health = useHealth();
    const current = useCurrentHealth(health);
    const vms = useInventory({ limit: 0 });
    return (
        <>
            <PageHead title="Overview" />
            <Tiles health={current} hosts={hosts.data} vms={vms.data} />
            <HealthCard health={health} />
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
