// SPDX-License-Identifier: Apache-2.0
// The routes of VMs, each with a look at its effect.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { testCase, waitFor } from "../lib/tap.ts";
import { Client, withPath } from "./lib/client.ts";
import { fileOn, mount, on, OPERATOR, rom, shell } from "./lib/cluster.ts";
import type { Json } from "./lib/document.ts";
import { PING, PONG, WebSocketClient, handshake } from "./lib/streams.ts";

const MIB = 1 << 20;

async function testStopped(operator: Client, admin: Client): Promise<void> {
    const show = (name: string) => operator.get(`/vms/${name}`);
    const image = `${mount}/source.raw`;

    await testCase("a VM is created, changed, given devices, defined and renamed", async () => {
        await operator.expect(201, "PUT", withPath("/files/content", `${mount}/cd.iso`), Buffer.alloc(64 * 1024, 1));
        await operator.createVm("draft", { cdrom: "empty", vcpus: 2, hyperv: true, net: ["bridge=br0,vlan=7,model=e1000,mtu=1400"] });
        const settings = { memory: "128M", memory_max: "1G", reserve: "64M", shares: 500, clock: "local", boot: "cdrom,disk", disk_shares: "high" };
        await operator.run("PATCH", "/vms/draft", { ...settings, hyperv: false, on_host_shutdown: "save", physical_sector: 512, pages: "4k" });
        await operator.run("POST", "/vms/draft/attach", { disk: ["8M"] });
        await operator.run("POST", "/vms/draft/resize", { disk: "disk1.raw", size: "+8M" });
        await operator.run("POST", "/vms/draft/cdrom", { file: `${mount}/cd.iso` });
        await operator.run("POST", "/vms/draft/link", { nic: (await show("draft")).cards[0].mac, state: "down" });
        await operator.run("PATCH", "/vms/draft", { cpu_limit: "150%", disk_iops_limit: 300, disk_rate_limit: "50M", nic_rate_limit: "1Gbit" });
        const vm = await show(encodeURIComponent(`${mount}/vms/draft`));
        assert.deepEqual([vm.cpu_limit, vm.disk_iops_limit, vm.disk_rate_limit, vm.nic_rate_limit], ["1.5", 300, "50 MiB/s", "1000 Mbit/s"]);
        assert.deepEqual([vm.memory_bytes, vm.vcpus, vm.hyperv, vm.clock], [128 * MIB, 2, undefined, "local"]);
        assert.deepEqual([vm.disk_capacity_bytes, vm.cdrom, vm.cards[0].link], [[16 * MIB, 16 * MIB], `${mount}/cd.iso`, "down"]);

        await operator.run("POST", "/vms/draft/detach", { disk: ["disk1.raw"], net: [vm.cards[0].mac] });
        const description = JSON.parse(readFileSync(await fileOn("n1", `${vm.directory}/vm.json`), "utf8"));
        await admin.run("PUT", "/vms/draft/definition", { definition: JSON.stringify({ ...description, vcpus: 3 }) });
        await operator.run("POST", "/vms/draft/rename", { name: "final" });
        const renamed = await show("final");
        assert.deepEqual([renamed.vcpus, renamed.disks, renamed.cards], [3, ["disk0.raw"], []]);
        await operator.refuses(404, /no VM 'draft'/, "GET", "/vms/draft");
    });

    await testCase("a VM is imported, snapshotted, backed up, unpacked, cloned, moved and deleted", async () => {
        const content = Buffer.alloc(MIB, "disk");
        const diskOf = async (name: string) => {
            const vm = await show(name);
            const path = vm.disks[0].startsWith("/") ? vm.disks[0] : `${vm.directory}/${vm.disks[0]}`;
            return (await admin.expect(200, "GET", withPath("/files/content", path))).bytes;
        };
        await operator.expect(201, "PUT", withPath("/files/content", image), content);
        await operator.run("POST", "/vms/import", { name: "old", disk: [image], from: "raw", firmware: rom, memory: "64M" });
        await operator.run("POST", "/vms/old/snapshots", { name: "first" });
        assert.deepEqual((await operator.get("/vms/old/snapshots")).map((s: Json) => s.name), ["first"]);
        await operator.run("POST", "/vms/old/snapshots/first/backup", { output: `${mount}/old.backup` });
        await on("n1", "dd", "if=/dev/zero", `of=${mount}/vms/old/disk0.raw`, "count=8", "conv=notrunc");
        await operator.run("POST", "/vms/old/snapshots/first/revert");
        await operator.run("DELETE", "/vms/old/snapshots/first");
        assert.deepEqual(await operator.get("/vms/old/snapshots"), []);
        await admin.run("POST", "/vms/unpack", { name: "unpacked", input: `${mount}/old.backup` });
        await operator.run("POST", "/vms/old/clone", { name: "twin" });
        await operator.expect(201, "POST", "/files/directories", { path: `${mount}/elsewhere` });
        await operator.run("POST", "/vms/twin/move-storage", { target: `${mount}/elsewhere` });
        assert.ok((await show("twin")).disks[0].startsWith(`${mount}/elsewhere/`));
        for (const name of ["old", "unpacked", "twin"]) {
            assert.ok(content.equals(await diskOf(name)), `the disk of ${name}`);
            await admin.run("DELETE", `/vms/${name}`);
        }
        assert.deepEqual((await operator.get("/vms")).map((vm: Json) => vm.name), ["final"]);
    });

    await testCase("cloud-init gets its text, and a failing command gives its cause", async () => {
        await operator.createVm("seeded", { cloud_init: true, user: "alice", user_data: "#cloud-config\nruncmd: [marker]\n" });
        await on("n1", "grep", "-rq", "runcmd: .marker", `${mount}/vms/seeded`);
        await operator.fails(/memory.*lots|lots.*memory/, "PATCH", "/vms/seeded", { memory: "lots" });
        await operator.fails(/exists/, "POST", "/vms", { name: "seeded", firmware: rom, disk: ["8M"] });
        await operator.refuses(409, /not running|is off/, "GET", "/vms/seeded/serial", undefined, handshake());
        await operator.refuses(409, /not running|is off/, "GET", "/vms/seeded/screen", undefined, handshake());
    });
}

async function testRunning(operator: Client, admin: Client): Promise<void> {
    const where = (name: string) => operator.get(`/vms/${name}`).then((vm) => `${vm.status} ${vm.node}`);

    await testCase("a running VM takes any setting with allow_pending, and only then", async () => {
        await operator.createVm("busy");
        await operator.run("POST", "/vms/busy/start", {});
        await operator.fails(/is running/, "PATCH", "/vms/busy", { memory: "128M" });
        await operator.run("PATCH", "/vms/busy", { memory: "128M", clock: "local", on_disk_loss: "run", allow_pending: true });
        await operator.run("PATCH", "/vms/busy", { cancel_pending: ["clock"], disk_iops_limit: 300 });
        const vm = await operator.get("/vms/busy");
        assert.deepEqual([vm.pending, vm.on_disk_loss, vm.disk_iops_limit], [{ memory_bytes: 128 * MIB }, "run", 300]);
        const rows: Json[] = await operator.get("/vms");
        assert.deepEqual(rows.find(({ name }) => name === "busy").pending_settings, ["memory"]);
        await operator.run("POST", "/vms/busy/stop", { force: true });
        await admin.run("DELETE", "/vms/busy");
    });

    await testCase("a VM starts on another host, pauses, is saved and restored, and resets", async () => {
        await operator.createVm("small");
        const steps: [string, Json, string][] = [
            ["start", { host: "n2" }, "running n2"],
            ["pause", {}, "paused n2"],
            ["resume", {}, "running n2"],
            ["reset", {}, "running n2"],
            ["save", {}, "saved null"],
            ["restore", { eager: true }, "running n1"],
        ];
        for (const [action, body, expected] of steps) {
            await operator.run("POST", `/vms/small/${action}`, body);
            if (action === "reset") await waitFor("the next boot", async () => (await where("small")) !== "starting n2");
            assert.equal(await where("small"), expected, action);
        }
        assert.ok((await operator.get("/vm-usage")).find((vm: Json) => vm.name === "small").resident_bytes > 0);
        await operator.fails(/cannot compress/, "POST", "/vms/small/save", { compress: true });
        await operator.run("POST", "/vms/small/stop");
        await admin.run("DELETE", "/vms/small");
    });

    // From n2, while the VM runs on n1.
    const remote = await Client.login("n2", OPERATOR);

    await testCase("Linux boots, and its guest agent reports addresses, freezes and thaws", async () => {
        await shell("linux_create n1 web --disk 16M --display vga");
        await operator.run("POST", "/vms/web/start");
        const serial = await WebSocketClient.open(remote, "/vms/web/serial");
        await serial.expect("login: ", 120);
        serial.send("root\r");
        await serial.expect("# ");
        serial.send("mke2fs /dev/vda > /dev/null && mount -t ext4 /dev/vda /disk; echo mounted=$?\r");
        await serial.expect("mounted=0", 60);
        const interfaces = await waitFor("the agent", () => operator.get("/vms/web/addresses"), 60);
        assert.deepEqual([interfaces[0].name, interfaces[0]["ip-addresses"][0]["ip-address"]], ["lo", "127.0.0.1"]);
        for (const [action, count] of [["freeze", 1], ["thaw", 0]]) {
            await operator.run("POST", `/vms/web/${action}`);
            serial.send("echo frozen=$(ls /run | grep -c isfrozen)\r");
            await serial.expect(`frozen=${count}`);
        }
        await serial.close();
    });

    await testCase("the serial console and the screen are WebSockets, and keys reach the guest", async () => {
        const serial = await WebSocketClient.open(remote, "/vms/web/serial");
        const expectOnScreen = (text: string) => {
            serial.send(`until grep -q '${text}' /dev/vcs1; do sleep 1; done; echo séen '${text}'\r`);
            return serial.expect(`séen ${text}`);
        };
        await remote.run("POST", "/vms/web/keys", { keys: ["a"] });
        await expectOnScreen("login: a");
        serial.send("", PING);
        await waitFor("a pong", () => serial.opcodes.includes(PONG));

        const screen = await WebSocketClient.open(remote, "/vms/web/screen");
        screen.send(await screen.read(12));
        assert.deepEqual([...(await screen.read(2))], [1, 1], "no authentication");
        screen.send(Buffer.of(1));
        assert.equal((await screen.read(4)).readUInt32BE(), 0);
        screen.send(Buffer.of(1));
        const size = await screen.read(4);
        for (const isDown of [1, 0]) screen.send(Buffer.of(4, isDown, 0, 0, 0, 0, 0, "b".charCodeAt(0)));
        await expectOnScreen("login: ab");
        const png = (await remote.expect(200, "GET", "/vms/web/screenshot")).bytes;
        assert.deepEqual([png.toString("latin1", 1, 4), png.readUInt32BE(16)], ["PNG", size.readUInt16BE()]);
        await screen.close();
        await serial.close();
        await waitFor("the end of their commands", async () => !/lunvm(-vnc| view| console)/.test(await on("n2", "ps", "-eo", "args")), 15);
    });

    await testCase("a console closes at a message that is too large, and at a logout", async () => {
        const flooded = await WebSocketClient.open(remote, "/vms/web/serial");
        flooded.send(Buffer.alloc(128 * 1024 + 1));
        await flooded.ended();
        const serial = await WebSocketClient.open(remote, "/vms/web/serial");
        await remote.expect(204, "DELETE", "/session");
        await serial.ended();
    });

    await testCase("hosts are listed, drained, put in maintenance and balanced", async () => {
        const host = async (name: string) => (await admin.get("/hosts")).find((h: Json) => h.name === name);
        assert.equal((await host("n1")).vms, 1);
        await admin.run("POST", "/hosts/n1/maintenance");
        assert.deepEqual([(await host("n1")).maintenance, (await host("n1")).vms], [true, 0]);
        await admin.run("DELETE", "/hosts/n1/maintenance");
        assert.equal((await host("n1")).maintenance, false);
        const { node } = await admin.get("/vms/web");
        await admin.run("POST", `/hosts/${node}/drain`);
        assert.notEqual((await admin.get("/vms/web")).node, node);
        for (const [client, path] of [[operator, "/rebalance/proposal"], [admin, "/rebalance"]] as const)
            assert.ok((await client.run("POST", path, { measure: "1s" })).result, path);
        await operator.run("POST", "/vms/web/stop");
        assert.equal(await where("web"), "stopped null");
    });
}

export async function testVms(): Promise<void> {
    const [operator, admin] = [await Client.login("n1", OPERATOR), await Client.login("n1", "admin")];
    await testStopped(operator, admin);
    await testRunning(operator, admin);
}
