// SPDX-License-Identifier: Apache-2.0
// Edits that meet each other, and the warnings of a task.
import assert from "node:assert/strict";
import { testCase, waitFor } from "../lib/tap.ts";
import { Client } from "./lib/client.ts";
import { mount, on } from "./lib/cluster.ts";
import type { Json } from "./lib/document.ts";

const STALE = 2124;

export async function testEdits(): Promise<void> {
    const [admin, other] = [await Client.login("n1", "admin"), await Client.login("n2", "admin")];
    const path = "/vms/contested";

    /** Sends the bodies at once through two nodes, and returns the one that has won. */
    async function race(method: string, tail: string, revision: string, bodies: Json[]): Promise<Json> {
        const if_revision = (await admin.get(path))[revision];
        const send = (body: Json, i: number) => [admin, other][i % 2].send(method, `${path}${tail}?wait=60`, { ...body, if_revision });
        const codes = (await Promise.all(bodies.map(send))).map(({ json }) => json.code ?? 0);
        assert.deepEqual([...codes].sort(), [0, ...bodies.slice(1).map(() => STALE)]);
        return bodies[codes.indexOf(0)];
    }

    await testCase("of several edits of one revision, exactly one is stored", async () => {
        await admin.createVm("contested");
        const { notes } = await race("PUT", "/notes", "notes_revision", ["a", "b", "c", "d"].map((notes) => ({ notes })));
        const { vcpus } = await race("PATCH", "", "revision", [2, 3, 4].map((vcpus) => ({ vcpus })));
        const vm = await admin.get(path);
        assert.deepEqual([vm.notes, vm.vcpus], [notes, vcpus]);

        const stored = JSON.parse(await on("n1", "cat", `${mount}/vms/contested/vm.json`));
        const definitions = [1, 5].map((vcpus) => ({ definition: JSON.stringify({ ...stored, vcpus }) }));
        const { definition } = await race("PUT", "/definition", "revision", definitions);
        assert.equal((await admin.get(path)).vcpus, JSON.parse(definition).vcpus);

        await admin.run("POST", `${path}/start`);
        const policies = ["save", "shutdown", "power-off"].map((on_host_shutdown) => ({ on_host_shutdown }));
        const { on_host_shutdown } = await race("PATCH", "", "revision", policies);
        assert.equal((await admin.get(path)).on_host_shutdown, on_host_shutdown);
        await admin.run("POST", `${path}/stop`, { force: true });
    });

    await testCase("a warning is kept in the task and in the events", async () => {
        await on("n1", "mkdir", `${mount}/outside`);
        const { id, warnings } = await admin.run("POST", `${path}/move-storage`, { target: `${mount}/outside` });
        assert.equal(warnings.length, 1);
        assert.match(warnings[0], /^contested now has a disk outside .* deleting the VM leaves it/);
        assert.deepEqual((await admin.get(`/tasks/${id}`)).warnings, warnings);
        const events = () => other.get("/events?kind=command.warning&vm=contested");
        const event = await waitFor("the event", async () => (await events()).find(({ message }: Json) => message.endsWith(warnings[0])));
        assert.deepEqual([event.level, event.user], ["warning", "admin"]);
        assert.deepEqual((await admin.run("POST", `${path}/move-storage`, { target: `${mount}/vms/contested` })).warnings, []);
        await admin.run("DELETE", path);
        await on("n1", "rm", "-r", `${mount}/outside`);
    });
}
