// SPDX-License-Identifier: Apache-2.0
// The result lines of tests/lib/tap.sh, and the waiting of tests/lib/wait.sh, for tests in TypeScript.
import { setTimeout as pause } from "node:timers/promises";
import { inspect } from "node:util";

/** Prints text as part of the test's log. */
export function log(text: string): void {
    console.log(text.replace(/^/gm, "# "));
}

/**
 * Runs `body` and prints "ok NAME", or the exception and "not ok NAME". Returns whether it has passed.
 * If $ONLY is set, cases whose names do not match that regular expression are left out.
 */
export async function testCase(name: string, body: () => unknown): Promise<boolean> {
    if (process.env.ONLY && !new RegExp(process.env.ONLY).test(name)) return true;
    const begin = Date.now();
    let hasPassed = true;
    try {
        await body();
    } catch (error) {
        log(`FAILED: ${inspect(error)}`);
        hasPassed = false;
        process.exitCode = 1;
    }
    console.log(`${hasPassed ? "ok" : "not ok"} ${name}`);
    log(`${name}: ${Date.now() - begin} ms`);
    return hasPassed;
}

/** Returns the first true value of `probe`. An exception counts as false, and is the cause of a timeout. */
export async function waitFor<T>(what: string, probe: () => T | Promise<T>, seconds = 60): Promise<NonNullable<T>> {
    const deadline = Date.now() + seconds * 1000;
    for (;;) {
        let cause: unknown;
        try {
            const value = await probe();
            if (value) return value;
        } catch (error) {
            cause = error;
        }
        if (Date.now() > deadline) throw new Error(`waited ${seconds} s in vain for ${what}`, { cause });
        await pause(100);
    }
}
