// SPDX-License-Identifier: Apache-2.0
// The cluster of tests/web/cluster.sh, for tests that check on the nodes what the console has done.
import { execFile } from "node:child_process";
import { promisify } from "node:util";

import { waitFor } from "../lib/tap";

export const RUN_DIR = process.env.RUN_DIR ?? "";
export const MOUNT = process.env.MOUNT ?? "";
export const OPERATOR = process.env.WEB_OPERATOR ?? "";

/** Runs a command or a function of cluster.sh, and returns its output. Throws if it fails. */
export async function shell(...command: string[]): Promise<string> {
    const words = ["-ec", '. "$0/functions"; "$@"', RUN_DIR, ...command];
    const { stdout } = await promisify(execFile)("bash", words, { maxBuffer: 64 << 20 });
    return stdout.trim();
}

/** A shell script on n2, which is not the node that the console talks to. $0 is the volume. */
export function script(text: string, ...parameters: string[]): Promise<string> {
    return shell("on", "n2", "sh", "-ec", text, MOUNT, ...parameters);
}

export async function lunvm(...words: string[]) {
    return JSON.parse(await shell("on", "n2", "lunvm", ...words, "--json"));
}

export async function vmNames(): Promise<string[]> {
    return (await lunvm("list", "--no-rates")).map(({ name }) => name);
}

export async function makeVm(name: string, host?: string, ...options: string[]): Promise<void> {
    await shell("web_vm_create", host ?? "n1", name, ...options);
    if (host) await shell("web_vm_start", host, name);
}

/** With the small Linux of tests/linux, which is still booting. */
export async function makeLinuxVm(name: string, host: string): Promise<void> {
    await shell("linux_create", host, name, "--disk", "4G", "--display", "vga");
    await shell("web_vm_start", host, name);
}

/** Waits until `lunvm show` has these members. */
export async function expectVm(name: string, wanted: Record<string, unknown>): Promise<void> {
    await waitFor(`${name} to have ${JSON.stringify(wanted)}`, async () => {
        const vm = await lunvm("show", name);
        const differs = ([member, value]) => JSON.stringify(vm[member]) !== JSON.stringify(value);
        if (Object.entries(wanted).some(differs)) throw new Error(`it has ${JSON.stringify(vm)}`);
        return true;
    }, 30);
}

/** Waits until the guest has written this to its serial port. `lunvm console` replays the recent output. */
export async function expectSerial(name: string, text: string): Promise<void> {
    const replay = () => script('timeout 1 lunvm console "$1" < /dev/null || true', name);
    await waitFor(`the guest to say ${JSON.stringify(text)}`, async () => (await replay()).includes(text), 120);
}
