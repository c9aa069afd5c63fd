// SPDX-License-Identifier: Apache-2.0
// Replication and recovery plans between the sites of test-sites.
import assert from "node:assert/strict";
import { testCase } from "../lib/tap.ts";
import { Client, pool, vmPath } from "./lib/client.ts";
import { mount, on, shell } from "./lib/cluster.ts";
import { testCoverage } from "./lib/coverage.ts";
import type { Json } from "./lib/document.ts";

const [paris, lyon] = [await Client.login("n1", "admin"), await Client.login("n2", "admin")];
const directoryOf = (vm: string) => `${mount}/vms/${vm}`;
const show = async (node: string, vm: string) => JSON.parse(await on(node, "lunvm", "show", vm, "--json"));
const roleAt = async (node: string, vm: string) => JSON.parse(await on(node, "lunfs", "replicate", "status", directoryOf(vm), "--json")).role;

await testCase("a VM is replicated, handed over and promoted", async () => {
    const [route, directory] = [`${vmPath("mail")}/replication`, directoryOf("mail")];
    await shell("web_vm_create n1 mail");
    assert.equal((await paris.get(route)).role, "none");
    await paris.fails(/invalid name/, "PUT", route, { place: `n2:${mount}` });
    await paris.run("PUT", route, { place: "lyon", interval: "10min", keep: 2, bandwidth: "200Mbit" });
    await paris.run("POST", `${route}/run`);
    const job = await paris.get(route);
    assert.deepEqual([job.target, job.interval_seconds, job.age_seconds < 60], [`n2:${directory}`, 600, true]);
    assert.deepEqual((await lyon.get("/replication")).map((copy: Json) => [copy.directory, copy.role]), [[directory, "replica"]]);
    await paris.fails(/does not have the ID/, "POST", "/replication/handover", { directory, id: "another" });
    await paris.run("POST", "/replication/handover", { directory, id: job.id });
    assert.deepEqual([await roleAt("n1", "mail"), await roleAt("n2", "mail")], ["replica", "primary"]);
    await paris.run("POST", "/replication/promote", { directory });
    assert.equal(await roleAt("n1", "mail"), "primary");
    await paris.expect(200, "DELETE", `/replication?wait=60&directory=${directory}`);
    assert.equal(await roleAt("n1", "mail"), "none");
});

const plan = {
    protected: { hosts: ["n1"], volume: mount },
    recovery: { hosts: ["n2"], volume: mount },
    groups: [{ name: "data", vms: ["db"] }],
    networks: [{ protected: "bridge=lan-n1", recovery: "bridge=lan-n2" }],
};
await shell("web_vm_create n1 db --net bridge=lan-n1");

await testCase("a plan can name only registered sites", async () => {
    for (const change of [{ hosts: ["n1", "n2"] }, { volume: "/" }, { user: "viewer" }, { ssh_config: `${mount}/config` }]) {
        const definition = JSON.stringify({ ...plan, recovery: { ...plan.recovery, ...change } });
        await paris.fails(/not registered|host/, "PUT", "/plans/shop", { definition });
    }
    assert.deepEqual(await paris.get("/plans"), []);
});

await testCase("a plan is defined, tested, failed over and back, and deleted", async () => {
    await paris.run("PUT", "/plans/shop", { definition: JSON.stringify(plan) });
    assert.deepEqual((await lyon.get("/plans/shop")).groups[0].vms, ["db"]);
    await paris.run("POST", "/plans/shop/start");
    await paris.run("POST", "/plans/shop/sync");
    const status = await lyon.get("/plans/shop/status");
    assert.deepEqual([status.site, status.protected[0].node, status.recovery[0].role], ["recovery", "n1", "replica"]);
    await lyon.run("POST", "/plans/shop/test", { keep: true });
    assert.equal((await show("n2", `${(await lyon.get("/plans"))[0].test}/vms/db`)).status, "running");
    await lyon.run("POST", "/plans/shop/cleanup");
    await lyon.run("POST", "/plans/shop/failover", { dry_run: true });
    assert.equal((await show("n1", "db")).status, "running");

    await lyon.run("POST", "/plans/shop/failover");
    const moved = await show("n2", "db");
    assert.deepEqual([moved.status, moved.cards[0].bridge, await roleAt("n1", "db")], ["running", "lan-n2", "replica"]);
    await paris.run("POST", "/plans/shop/failback");
    assert.equal((await show("n1", "db")).status, "running");
    await paris.run("POST", "/plans/shop/stop", { force: true });
    assert.equal((await show("n1", "db")).status, "stopped");
    await paris.run("DELETE", "/plans/shop");
    assert.deepEqual(await lyon.get("/plans"), []);
});

await testCoverage("sites");
pool.destroy();
