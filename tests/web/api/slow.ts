// SPDX-License-Identifier: Apache-2.0
// The API with Pacemaker, a full volume, a stalled LUN and a dead node.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { testCase, waitFor } from "../lib/tap.ts";
import { Client, withPath } from "./lib/client.ts";
import { mount, on, rom, shell, volume } from "./lib/cluster.ts";
import { testCoverage } from "./lib/coverage.ts";
import type { Json } from "./lib/document.ts";
import { EventStream } from "./lib/streams.ts";
import { testEventsOfTasks } from "./tasks.ts";

const MIB = 1 << 20;
const admin = await Client.login("n1", "admin");
const stateOf = async (client: Client) => (await client.get("/status")).volumes[0].state;

await testCase("high availability is enabled, set for a VM, and disabled", async () => {
    await admin.createVm("web");
    await admin.createVm("spare");
    await admin.run("POST", "/vms/web/start");
    await admin.refuses(409, /not enabled/, "GET", "/ha");
    await admin.run("POST", "/ha/enable", { tolerate: 1 });
    await admin.run("PUT", "/vms/web/ha", { priority: "high", hosts: ["n1", "n2"], at_boot: false, max_restarts: 2 });
    const ha = await admin.get("/ha");
    const vm = ha.vms.find((each: Json) => each.name === "web");
    assert.deepEqual([ha.tolerate, vm.protected, vm.priority, vm.hosts, vm.at_boot], [1, true, "high", ["n1", "n2"], false]);
    await admin.run("POST", "/vms/web/migrate", { host: "n2" });
    await admin.run("POST", "/ha/disable");
    await admin.refuses(409, /not enabled/, "GET", "/ha");
    assert.equal((await admin.get("/vms/web")).node, "n2");
});

await testCase("a volume that fills up fails an upload and an import, and nothing is half made", async () => {
    const folder = `${mount}/full`;
    await admin.expect(201, "POST", "/files/directories", { path: folder });
    await admin.expect(201, "PUT", withPath("/files/content", `${mount}/source.raw`), randomBytes(32 * MIB));
    await on("n1", "qemu-img", "convert", "-O", "vmdk", `${mount}/source.raw`, `${mount}/source.vmdk`); // a raw one would be cloned
    const upload = admin.open("PUT", withPath("/files/content", `${folder}/late.iso`), { "Content-Length": `${64 * MIB}` });
    upload.write(randomBytes(MIB));
    await waitFor("the partial file", async () => (await admin.names(folder)).length === 1);
    const { available_bytes } = await admin.get(`${volume}/space`);
    await on("n1", "fallocate", "--length", `${available_bytes - 12 * MIB}`, `${mount}/filler`);
    const reply = await admin.finish(upload.end(randomBytes(63 * MIB)));
    assert.equal(reply.status, 507, `${reply.bytes}`);
    assert.deepEqual(await admin.names(folder), []);

    await on("n2", "sh", "-c", 'cat /dev/urandom > "$0" || :', `${mount}/rest`);
    await admin.fails(/space/, "POST", "/vms", { name: "late", firmware: rom, image: `${mount}/source.vmdk` });
    assert.deepEqual(await admin.names(`${mount}/vms`), ["spare", "web"]);
    await (await Client.login("n2", "viewer")).get("/vms");
    for (const name of ["filler", "rest"]) await admin.expect(204, "DELETE", withPath("/files", `${mount}/${name}`));
    await waitFor("the space", async () => (await admin.get(`${volume}/space`)).available_bytes > 100 * MIB);
    await admin.expect(201, "PUT", withPath("/files/content", `${folder}/late.iso`), randomBytes(32 * MIB));
});

await testCase("with a stalled LUN the status says so, sessions and metrics work, and changes are refused", async () => {
    const token = Client.withToken("n3", await on("n1", "lunvm-web", "token", "create", "stall", "--role", "administrator"));
    const stream = await EventStream.open(token);
    const session = await Client.login("n3", "admin");
    const secret = await on("n1", "lunvm-web", "token", "create", "leaked", "--role", "viewer");
    const leaked = Client.withToken("n3", secret);
    await leaked.get("/session");
    await on("n1", "lunvm-web", "token", "revoke", secret.split("_")[1] ?? "");
    // As if its service had been out of reach.
    await on("n3", "sh", "-c", "rm /var/lib/lunvm-web/revoked-token-*");
    await shell("web_lun_stall n3");
    try {
        await stream.next("status", (status) => status.volumes[0].state === "stalled");
        const begin = Date.now();
        assert.notEqual(await stateOf(session), "running");
        await session.refuses(503, /cannot use/, "POST", "/vms/spare/start");
        await session.refuses(503, /cannot use/, "GET", withPath("/files", mount));
        assert.equal((await token.get("/session")).role, "viewer");
        await leaked.refuses(503, /cannot check the token/, "GET", "/session");
        await token.refuses(503, /cannot check the token/, "POST", "/vms/spare/start");
        assert.match((await token.expect(200, "GET", "^/metrics")).bytes.toString(), /^lunfs_/m);
        assert.ok(Date.now() - begin < 25_000, "a request has waited for the LUN");
        for (const path of ["/vms", "/hosts", "/health", "/events", volume, `${volume}/nodes`]) await session.send("GET", path);
        await admin.get(`${volume}/stats`);
    } finally {
        await shell("web_lun_resume n3");
    }
    await waitFor("n3 to run again", async () => (await stateOf(token)) === "running", 90);
    await token.run("PUT", "/vms/spare/notes", { notes: "back" });
    stream.close();
});

await testCase("a dead node is fenced, and the lists show it", async () => {
    await shell("node_kill n2");
    await admin.run("POST", `${volume}/nodes/n2/fence`);
    await waitFor("n2 among the fenced", async () => (await admin.get(`${volume}/nodes`)).fenced.some((node: Json) => node.name === "n2"));
    await waitFor("n2 to be offline", async () => !(await admin.get("/hosts"))[1].online);
    await waitFor("its VM to be down", async () => (await admin.get("/vms")).find((vm: Json) => vm.name === "web").status === "crashed");
    assert.ok((await admin.get(`${volume}/stats`)).nodes.find((node: Json) => node.node === "n2").problem);
    assert.ok((await admin.get("/health")).checks.some((check: Json) => check.status !== "ok" && check.finding.includes("n2")));
});

await testEventsOfTasks();
await testCoverage("slow");
process.exit(); // a failed case can leave a stream open
