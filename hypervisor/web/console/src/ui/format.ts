// SPDX-License-Identifier: Apache-2.0
// Numbers and times as the command line shows them.

export const NONE = "–";

function threeDigits(value: number): string {
    return String(value >= 100 ? Math.round(value) : Number(value.toPrecision(3)));
}

export function size(bytes: number | null | undefined): string {
    if (bytes == null) return NONE;
    const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
    const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
    return `${threeDigits(bytes / 1024 ** power)} ${units[power] ?? ""}`;
}

/** Exact, for an input field. Memory is a multiple of 2 MiB. */
export function sizeInput(bytes: number): string {
    return bytes % 2 ** 30 === 0 ? `${bytes / 2 ** 30}G` : `${bytes / 2 ** 20}M`;
}

export function latency(microseconds: number): string {
    if (microseconds >= 1e6) return `${threeDigits(microseconds / 1e6)} s`;
    return microseconds >= 1000 ? `${threeDigits(microseconds / 1000)} ms` : `${threeDigits(microseconds)} µs`;
}

export function duration(ms: number): string {
    const seconds = Math.round(ms / 1000);
    if (seconds < 60) return `${(ms / 1000).toFixed(1)} s`;
    if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
    return `${Math.floor(seconds / 3600)} h ${Math.floor(seconds / 60) % 60} min`;
}

/** In the browser's time zone. */
export function time(ms: number): string {
    const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60000);
    return Number.isNaN(local.getTime()) ? NONE : local.toISOString().slice(0, 19).replace("T", " ");
}

export function count(number: number, noun: string): string {
    return `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;
}

export function capitalized(text: string): string {
    return text.charAt(0).toUpperCase() + text.slice(1);
}

export function baseName(file: string): string {
    return file.slice(file.lastIndexOf("/") + 1);
}

export function directoryName(file: string): string {
    return file.slice(0, file.lastIndexOf("/"));
}

const COLLATOR = new Intl.Collator("en", { numeric: true });

/** vm2 comes before vm10. */
export function compareNames(a: string, b: string): number {
    return COLLATOR.compare(a, b);
}

export function matches(search: string, ...texts: (string | null | undefined)[]): boolean {
    const all = texts.join("\n").toLowerCase();
    return search
        .toLowerCase()
        .split(/\s+/)
        .every((word) => all.includes(word));
}
