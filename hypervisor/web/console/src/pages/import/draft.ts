// SPDX-License-Identifier: Apache-2.0
// What the user has chosen in the import wizard. The browser keeps it, because the stages of a warm import are hours
// apart and need the same choices.
import { useState } from "preact/hooks";

import type { ImportOfSource, ImportPlan, ImportsResult, Task } from "../../api/types";
import { baseName } from "../../ui/format";

/** The limit of a list in the API. */
export const SOURCES_MAX = 32;

export interface Mapping {
    /** Empty: as the command decides. */
    to: "" | "bridge" | "user" | "none";
    bridge: string;
    vlan: string;
}

export interface Draft {
    /** Empty: files on a volume. */
    place: string;
    sources: string[];
    names: [source: string, name: string][];
    /** By the label of the plan. Empty: as the command decides. */
    bootDisks: [source: string, disk: string][];
    networks: [network: string, mapping: Mapping][];
    stage: "" | "warm" | "finish";
    volume: string;
    engine: string;
    diskBus: string;
    select: string;
    starts: boolean;
    allowsStale: boolean;
    /** Its VMs are imported, so the next visit begins anew. */
    isDone?: boolean;
    /** The last check or import, and its request. */
    last?: { taskId: Task["id"]; isCheck: boolean; request: string };
}

export const EMPTY: Draft = {
    ...{ place: "", sources: [], names: [], bootDisks: [], networks: [], stage: "", volume: "" },
    ...{ engine: "", diskBus: "", select: "", starts: false, allowsStale: false },
};

export type Change = (part: Partial<Draft>) => void;

function load(key: string): Draft {
    try {
        const stored = JSON.parse(localStorage.getItem(key) ?? "{}") as Partial<Draft>;
        return stored.isDone ? EMPTY : { ...EMPTY, ...stored };
    } catch {
        return EMPTY;
    }
}

export function useDraft(user: string): [Draft, Change] {
    const key = `lunvm-import ${user}`;
    const [draft, setDraft] = useState(() => load(key));
    const change: Change = (part) =>
        setDraft((before) => {
            const after = { ...before, isDone: false, ...part };
            localStorage.setItem(key, JSON.stringify(after));
            return after;
        });
    return [draft, change];
}

export function importsOf(task: Task | undefined): ImportOfSource[] {
    return (task?.result as ImportsResult | null | undefined)?.imports ?? [];
}

export function plansOf({ result }: ImportOfSource): ImportPlan[] {
    return result?.plans ?? (result?.plan ? [result.plan] : []);
}

/** Those that are mapped stay, because a NIC that is left out is in no plan. */
export function networksOf(draft: Draft, imports: ImportOfSource[]): Map<string, Mapping> {
    const networks = new Map<string, Mapping>();
    for (const nic of imports.flatMap(plansOf).flatMap(({ nics }) => nics)) {
        const name = nic.network || nic.label;
        if (name) networks.set(name, { to: "", bridge: "", vlan: "" });
    }
    for (const [name, mapping] of draft.networks) networks.set(name, mapping);
    return networks;
}

function targetOf({ to, bridge, vlan }: Mapping): string {
    if (to !== "bridge") return to;
    return `bridge=${bridge.trim()}${vlan.trim() && `,vlan=${vlan.trim()}`}`;
}

export function takesAll(draft: Draft): boolean {
    return draft.select.trim().toLowerCase() === "all";
}

/** The name that a VM gets unless the user types one. */
export function proposedName(source: string, imports: ImportOfSource[]): string {
    return imports.find((each) => each.source === source)?.name ?? baseName(source).replace(/\.\w+$/, "");
}

// The API takes a name for each VM or for none, and with several volumes a name has to be a path.
function namesOf(draft: Draft, imports: ImportOfSource[], volume: string | undefined): string[] | undefined {
    const typed = draft.sources.map((source) => new Map(draft.names).get(source)?.trim() ?? "");
    if (takesAll(draft)) return volume ? typed.map(() => `${volume}/vms`) : undefined;
    if (!volume && !typed.some(Boolean)) return undefined;
    return draft.sources.map(
        (source, index) => (volume ? `${volume}/vms/` : "") + (typed[index] || proposedName(source, imports)),
    );
}

/** The body of a check or an import. It has only what the user has chosen. */
export function requestOf(draft: Draft, imports: ImportOfSource[], mounts: string[]): object {
    const network = draft.networks.filter(([, { to }]) => to).map(([name, mapping]) => `${name}=${targetOf(mapping)}`);
    const bootDisks = draft.sources.map((source) => new Map(draft.bootDisks).get(source) ?? "");
    const members = {
        place: draft.place,
        sources: draft.sources,
        names: namesOf(draft, imports, mounts.length > 1 ? draft.volume || mounts[0] : undefined),
        boot_disks: bootDisks.some(Boolean) && !takesAll(draft) && bootDisks,
        network: network.length > 0 && network,
        select: draft.select.trim(),
        engine: draft.engine,
        disk_bus: draft.diskBus,
        warm: draft.stage === "warm",
        finish: draft.stage === "finish",
        start: draft.starts && draft.stage !== "warm",
        allow_stale: draft.allowsStale && draft.stage === "",
    };
    return Object.fromEntries(Object.entries(members).filter(([, value]) => value));
}
