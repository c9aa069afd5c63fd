// SPDX-License-Identifier: Apache-2.0
// The cluster of tests/web/cluster.sh, whose functions the script has saved in $RUN_DIR/functions.
import { execFile } from "node:child_process";
import { promisify } from "node:util";

export const runDir = process.env.RUN_DIR!;
export const OPERATOR = process.env.WEB_OPERATOR!;

/** Runs bash with those functions, and returns its output. The arguments are $1, $2 and so on. */
export async function shell(script: string, ...values: string[]): Promise<string> {
    const { stdout } = await promisify(execFile)("bash", ["-ec", `. "$0/functions"; ${script}`, runDir, ...values]);
    return stdout.replace(/\n$/, "");
}

export const on = (node: string, ...command: string[]) => shell('on "$@"', node, ...command);

export const mount = await shell('echo "$MOUNT"');
export const rom = `${mount}/guest.rom`;
export const volume = `/volumes/${encodeURIComponent(mount)}`;

/** The root directory of a node's processes. */
export const rootOf = async (node: string) => `/proc/${await shell('node_pid "$1"', node)}/root`;

/** A file of the volume as the node sees it. */
export const fileOn = async (node: string, path: string) => (await rootOf(node)) + path;
