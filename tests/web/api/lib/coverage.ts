// SPDX-License-Identifier: Apache-2.0
import assert from "node:assert/strict";
import { testCase } from "../../lib/tap.ts";
import { operations, succeeded } from "./document.ts";

// These need Pacemaker or lose a node, and are left to slow.ts.
const SLOW = ["getHa", "enableHa", "disableHa", "setVmHa", "fenceNode"];

export async function testCoverage(part: "quick" | "slow"): Promise<void> {
    await testCase("every route of this part has succeeded", () => {
        const due = operations.map((operation) => operation.id).filter((id) => SLOW.includes(id) === (part === "slow"));
        assert.deepEqual(due.filter((id) => !succeeded.has(id)), []);
    });
}
