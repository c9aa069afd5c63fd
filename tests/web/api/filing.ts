// SPDX-License-Identifier: Apache-2.0
// The routes of snapshots' descriptions, of a NIC's network, and of pasting. tests/web/test-filing has their commands.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { testCase, waitFor } from "../lib/tap.ts";
import type { Client } from "./lib/client.ts";
import { mount, on, runDir } from "./lib/cluster.ts";
import type { Json } from "./lib/document.ts";

export async function testFiling(admin: Client): Promise<void> {
    await testCase("a snapshot is described, and a NIC moves to a bridge that the hosts report", async () => {
        await on("n1", "ip", "link", "add", "br0", "up", "type", "bridge");
        await admin.createVm("filed", { net: ["user"] });
        await admin.run("POST", "/vms/filed/snapshots", { name: "a", description: "first" });
        await admin.run("POST", "/vms/filed/snapshots", { name: "b" });
        await admin.run("PATCH", "/vms/filed/snapshots/b", { description: "--help" });
        const rows = (await admin.get("/vms/filed/snapshots")).map((each: Json) => [each.name, each.description, each.parent, each.current]);
        assert.deepEqual(rows, [["a", "first", null, false], ["b", "--help", "a", true]]);
        const [{ mac }] = (await admin.get("/vms/filed")).cards;
        assert.deepEqual((await admin.get("/hosts")).map((host: Json) => host.bridges), [[{ name: "br0", vlans: false }], []]);
        await admin.run("POST", "/vms/filed/nic", { nic: mac, network: "bridge=br0" });
        assert.deepEqual((await admin.get("/vms/filed")).cards.map((nic: Json) => [nic.mac, nic.bridge]), [[mac, "br0"]]);
    });

    await testCase("no route deletes a protected VM or its unused disk", async () => {
        const disk = `/files?path=${encodeURIComponent(`${mount}/vms/dear/disk0.raw`)}`;
        await admin.createVm("dear");
        await admin.run("PUT", "/vms/dear/delete-protection");
        await admin.run("POST", "/vms/dear/detach", { disk: ["disk0.raw"] });
        assert.equal((await admin.get("/vms/dear")).delete_protection, true);
        await admin.fails(/protected from deletion/, "DELETE", "/vms/dear");
        await admin.fails(/protected from deletion/, "DELETE", "/vms/dear/disks/disk0.raw");
        await admin.refuses(409, /protected from deletion/, "DELETE", disk);
        await admin.run("DELETE", "/vms/dear/delete-protection");
        await admin.expect(204, "DELETE", disk);
        await admin.run("DELETE", "/vms/dear");
    });

    await testCase("a deleted VM returns from the trash, or leaves it for good", async () => {
        const inTrash = async () => (await admin.get("/trash")).filter((vm: Json) => vm.name.startsWith("tidy"));
        await admin.createVm("tidy");
        const { id } = await admin.get("/vms/tidy");
        await admin.run("DELETE", "/vms/tidy");
        assert.deepEqual((await inTrash()).map((vm: Json) => [vm.id, vm.directory]), [[id, `${mount}/vms/tidy`]]);
        await admin.fails(/invalid name/, "POST", `/trash/${id}/restore`, { name: "../tidy" });
        await admin.run("POST", `/trash/${id}/restore`, { name: "tidy2" });
        assert.equal((await admin.get("/vms/tidy2")).id, id);
        await admin.run("DELETE", "/vms/tidy2");
        await admin.run("DELETE", `/trash/${id}`);
        await admin.createVm("tidy");
        await admin.expect(200, "DELETE", "/vms/tidy?wait=60&now=true");
        assert.deepEqual(await inTrash(), []);
    });

    await testCase("a VM is set to start at boot", async () => {
        await admin.run("PUT", "/vms/filed/autostart", { order: 7, delay: "1.5 s" });
        assert.deepEqual((await admin.get("/vms/filed")).autostart, { order: 7, delay_ms: 1500 });
        await admin.run("DELETE", "/vms/filed/autostart");
        assert.equal((await admin.get("/vms/filed")).autostart, undefined);
    });

    await testCase("a running VM is reverted and rebooted", async () => {
        await admin.run("POST", "/vms/filed/snapshots", { name: "bridged" });
        await admin.run("POST", "/vms/filed/start");
        await admin.run("POST", "/vms/filed/snapshots/bridged/revert", { force: true });
        await admin.run("POST", "/vms/filed/reboot", { timeout: "2 min" });
        assert.match(await on("n1", "lunvm", "log", "filed"), /was reset: guest-reset/);
    });

    await testCase("a pasted text is in no task, event, log or argument vector, and can be cancelled", async () => {
        await admin.run("POST", "/vms/filed/paste", { text: "hunter2\r\n" });
        await admin.fails(/character 8 of the text/, "POST", "/vms/filed/paste", { text: "hunter2ß" });
        await admin.fails(/16384 characters/, "POST", "/vms/filed/paste", { text: "hunter2".repeat(3000) });
        const { id } = (await admin.expect(202, "POST", "/vms/filed/paste", { text: "hunter2".repeat(1000) })).json;
        const command = await waitFor("the command", () => on("n1", "pgrep", "--list-full", "--exact", "lunvm sendkey"));
        await admin.expect(202, "POST", `/tasks/${id}/cancel`);
        assert.equal((await admin.get(`/tasks/${id}?wait=30`)).state, "cancelled");
        const traces = [command, await admin.get("/tasks"), await admin.get("/events"), readFileSync(`${runDir}/n1/log/web`, "utf8")];
        assert.doesNotMatch(JSON.stringify(traces), /hunter2/);
        await assert.rejects(on("n1", "grep", "-r", "hunter2", "/run/lunvm-web"), { code: 1 });
    });
}
