// SPDX-License-Identifier: Apache-2.0
// What the pages of backups, schedules, replication and plans share.
import type { ComponentChildren } from "preact";

import type { Method } from "../../api/client";
import { type Query, useQuery } from "../../api/query";
import { type Store, useStore } from "../../api/store";
import type { BackupExclusion, Place, Role } from "../../api/types";
import type { Action } from "../../ui/controls";
import { filled, FormDialog, type Values } from "../../ui/dialog";
import { baseName, directoryName, time } from "../../ui/format";
import { Badge, type Tone } from "../../ui/layout";

const UNITS = [
    [604800, "w"],
    [86400, "d"],
    [3600, "h"],
    [60, "min"],
    [1, "s"],
] as const;

const TONES: Partial<Record<string, Tone>> = { ok: "ok", running: "note", failed: "error", overdue: "warning" };

/** Exact, and as the commands read it. */
export function interval(seconds: number): string {
    const [length, unit] = UNITS.find(([length]) => seconds % length === 0) ?? UNITS[4];
    return `${seconds / length}${unit}`;
}

export function age(seconds: number): string {
    const [length, unit] = UNITS.slice(1).find(([length]) => seconds >= 2 * length) ?? UNITS[4];
    return `${Math.floor(seconds / length)} ${unit}`;
}

export function timeOrNever(seconds: number | null): string {
    return seconds ? time(seconds * 1000) : "Never";
}

/** Each line of a text area, or each item between the commas of a field. */
export function listOf(value: Values[string], separator: "\n" | "," = "\n"): string[] {
    return String(value ?? "")
        .split(separator)
        .map((item) => item.trim())
        .filter(Boolean);
}

/** Without empty fields, and with these as numbers. */
export function withNumbers(values: Values, ...names: string[]): object {
    const entries = Object.entries(filled(values));
    return Object.fromEntries(entries.map(([name, value]) => [name, names.includes(name) ? Number(value) : value]));
}

/** The name of a VM that is in the usual folder of the only volume, and otherwise its directory. */
export function shortName(store: Store, directory: string): string {
    const isUsual = store.volumes?.length === 1 && directoryName(directory) === `${store.volumes[0]?.mount}/vms`;
    return isUsual ? baseName(directory) : directory;
}

/** As the job's options take it. */
export function exclusionName(store: Store, { directory, file }: BackupExclusion): string {
    return shortName(store, directory) + (file ? `:${file}` : "");
}

export function StateCell({ state, detail }: { state: string; detail?: string | null | false }) {
    return (
        <>
            <Badge tone={TONES[state]} text={state === "ok" ? "OK" : state} />
            {detail && <small class="detail">{detail}</small>}
        </>
    );
}

export function usePlaces(...kinds: Place["kind"][]): Query<Place[]> {
    const query = useQuery<Place[]>(useStore().may("viewer") ? "/places" : null, { everyMs: 60000 });
    return { ...query, data: query.data?.filter((place) => kinds.includes(place.kind)) };
}

export function RegisterHint({ children, command }: { children: ComponentChildren; command: string }) {
    return (
        <p class="empty">
            {children} <code>lunvm place add {command}</code>
        </p>
    );
}

interface Confirmation {
    label: string;
    title: string;
    method: Method;
    route: string;
    /** The dialog's check boxes are added to it. */
    body?: object;
    role?: Role;
    isDangerous?: boolean;
    onDone?: () => void;
}

/** An action that asks first. */
export function confirmed(store: Store, what: Confirmation, content: ComponentChildren): Action {
    const { label, title, method, route, body, role = "administrator", isDangerous, onDone } = what;
    const dialog = (
        <FormDialog
            title={title}
            verb={label}
            isDangerous={isDangerous}
            submit={({ values, task }) => task(method, route, { ...body, ...filled(values) })}
            onDone={onDone}
        >
            {content}
        </FormDialog>
    );
    return { label, role, kind: isDangerous ? "danger" : undefined, run: () => store.show(dialog) };
}
