// SPDX-License-Identifier: Apache-2.0
// Tasks: progress, cancellation, a restart of the service, and what the stream and the events say of them.
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { testCase, waitFor } from "../lib/tap.ts";
import { Client, pool } from "./lib/client.ts";
import { on, OPERATOR, runDir, shell, volume } from "./lib/cluster.ts";
import { type Json, operations } from "./lib/document.ts";
import { EventStream } from "./lib/streams.ts";

async function startSlowMigration(client: Client, bandwidth: string): Promise<string> {
    const reply = await client.expect(202, "POST", "/vms/mover/migrate", { host: "n2", bandwidth });
    const path = `/tasks/${reply.json.id}`;
    assert.equal(reply.headers.location, `/api/v1${path}`);
    await waitFor("progress", async () => (await client.get(path)).progress?.done > 0, 30);
    return path;
}

export async function testTasks(): Promise<void> {
    const [operator, admin] = [await Client.login("n1", OPERATOR), await Client.login("n1", "admin")];
    const where = () => operator.get("/vms/mover").then((vm) => `${vm.status} ${vm.node}`);

    await testCase("a slow migration shows progress in the stream, and is cancelled", async () => {
        const [here, elsewhere] = [await EventStream.open(operator), await EventStream.open(await Client.login("n2", "viewer"))];
        await operator.createVm("mover");
        await operator.run("POST", "/vms/mover/start");
        const path = await startSlowMigration(operator, "1M");
        const { id, progress } = await operator.get(path);
        assert.ok(progress.unit === "bytes" && progress.done < progress.total, JSON.stringify(progress));
        await here.next("task", (task) => task.id === id && task.progress?.done > progress.done);
        await admin.expect(202, "POST", `${path}/cancel`);
        const task = await operator.get(`${path}?wait=30`);
        assert.deepEqual([task.state, task.cancellable, task.vm, task.user], ["cancelled", false, "mover", OPERATOR]);
        assert.equal(task.code, 2014);
        assert.equal(await where(), "running n1");
        assert.equal((await operator.expect(409, "POST", `${path}/cancel`)).json.code, 2504);
        await operator.refuses(409, /has ended/, "POST", `${path}/cancel`);
        assert.equal((await operator.get("/tasks"))[0].id, id);
        await here.next("task", (task) => task.id === id && task.state === "cancelled");
        await elsewhere.next("event", (event) => event.kind === "web.cancel" && event.user === "admin" && event.vm === "mover");
        here.close();
        elsewhere.close();
    });

    await testCase("a migration is cancelled through another node", async () => {
        const path = await startSlowMigration(operator, "1M");
        await (await Client.login("n2", OPERATOR)).run("POST", "/vms/mover/cancel");
        assert.match((await operator.get(`${path}?wait=30`)).error, /cancel/);
        assert.equal(await where(), "running n1");
    });

    await testCase("an operator cannot cancel an administrator's task", async () => {
        const path = `/tasks/${(await admin.expect(202, "POST", "/rebalance", { measure: "30s" })).json.id}`;
        await operator.refuses(403, /only an administrator/, "POST", `${path}/cancel`);
        await admin.expect(202, "POST", `${path}/cancel`);
        assert.equal((await admin.get(`${path}?wait=20`)).state, "cancelled");
        await admin.expect(404, "GET", "/tasks/..%2Flogins");
        await admin.refuses(400, /at most 60/, "POST", `${volume}/trim?wait=61`);
    });

    await testCase("a migration whose command is killed is still an event", async () => {
        await operator.createVm("orphan");
        await operator.run("POST", "/vms/orphan/start");
        const task = (await operator.expect(202, "POST", "/vms/orphan/migrate", { host: "n3", bandwidth: "4M" })).json;
        await waitFor("progress", async () => (await operator.get(`/tasks/${task.id}`)).progress?.done > 0, 30);
        await shell(`on n1 sh -c 'kill -KILL "$(pgrep --oldest --exact "lunvm migrate")"'`);
        await waitFor("the event", async () => /has migrated to n3/.test((await operator.get("/events?vm=orphan&kind=vm.migrate"))[0]?.message), 60);
        await operator.run("POST", "/vms/orphan/stop", { force: true });
        await admin.run("DELETE", "/vms/orphan");
    });

    await testCase("lunvm runs only for a supervisor, and after an upgrade", async () => {
        const folder = `${runDir}/installed`;
        const runs = () => readFileSync(`${folder}/runs`, "utf8").replace(/^watch\n/gm, "");
        const refusal = async (client: Client) => {
            const { error, code, result } = (await client.expect(409, "POST", "/vms/called/pause?wait=30")).json;
            return { error, code, status: result?.status };
        };
        mkdirSync(folder);
        writeFileSync(`${folder}/runs`, "");
        writeFileSync(`${folder}/lunvm`, `#!/bin/bash\necho "$1" >> "${folder}/runs"\nexec -a lunvm "${process.env.BUILD}/lunvm" "$@"\n`, { mode: 0o755 });
        await shell('cp "$BUILD/lunvm-web" "$1"; ln -s "$BUILD/lunfs" "$1"; web_stop n2; PATH=$1:$PATH api_start n2', folder);
        pool.destroy();
        try {
            const client = await Client.login("n2", "admin");
            await client.createVm("called");
            const refused = await refusal(client);
            assert.match(refused.error, /^[^[]*not running[^[]*$/);
            assert.equal(runs(), "");
            await client.run("POST", "/vms/called/start");
            const supervisor = await on("n2", "pgrep", "--oldest", "--full", "^lunvm start .*" + (await client.get("/vms/called")).id);
            assert.doesNotMatch(await on("n2", "ls", "-l", `/proc/${supervisor}/fd`), /memfd:child|lunvm-web/);
            await client.run("POST", "/vms/called/stop", { force: true });
            assert.equal(runs(), "start\n");
            rmSync(`${folder}/lunvm-web`);
            assert.deepEqual(await refusal(client), refused);
            assert.equal(runs(), "start\npause\n");
            await client.run("DELETE", "/vms/called");
        } finally {
            await shell("web_stop n2; api_start n2");
            pool.destroy();
        }
    });

    await testCase("a task and the session survive a kill and a restart of the service", async () => {
        const path = await startSlowMigration(operator, "4M");
        await shell("web_stop n1 KILL; api_start n1");
        pool.destroy(); // the relay has not closed them yet
        const restartedMs = Date.now();
        const task = await operator.get(`${path}?wait=60`);
        assert.equal(task.state, "succeeded", task.error);
        assert.ok(task.started_ms < restartedMs && task.result.data.status === "completed");
        assert.equal(await where(), "running n2");
    });
}

/** Every task that n1 remembers has an event of its user from its time, except those that change nothing. */
export async function testEventsOfTasks(): Promise<void> {
    await testCase("every change is an event with its user", async () => {
        const viewer = await Client.login("n1", "viewer");
        const tasks = (await viewer.get("/tasks")).filter((task: Json) => task.state === "succeeded" && !["proposeBalance", "findLargest"].includes(task.operation));
        const events = await (await Client.login("n3", "viewer")).get("/events?last=5000");
        const hasEvent = (task: Json) =>
            events.some(
                (event: Json) =>
                    event.user === task.user &&
                    event.origin === "web 127.0.0.1" &&
                    !event.kind.startsWith("web.") &&
                    event.time_ms >= task.started_ms &&
                    event.time_ms <= task.ended_ms,
            );
        assert.ok(tasks.length > 0 && tasks.every((task: Json) => operations.some((o) => o.id === task.operation)));
        assert.deepEqual(tasks.filter((task: Json) => !hasEvent(task)).map((task: Json) => task.title), []);
    });
}
