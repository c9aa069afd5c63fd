// SPDX-License-Identifier: Apache-2.0
// Every button of the VM pages that core.ts and ha.ts do not press.
import assert from "node:assert/strict";

import { waitFor } from "../lib/tap";
import { browserCase, closeBrowser } from "./browser";
import { expectSerial, expectVm, lunvm, makeLinuxVm, makeVm, MOUNT, OPERATOR, script, shell, vmNames } from "./cluster";

const GIB = 2 ** 30;
await script(`mkdir "$0/media" "$0/moved"; cd "$0/media"; truncate -s 1M setup.iso; truncate -s 8M data.raw
    qemu-img create -q -f vmdk old.vmdk 16M; qemu-img create -q -f qcow2 cloud.qcow2 16M
    ssh-keygen -q -t ed25519 -N "" -f key`);

await browserCase("start, pause, resume, reset, save, restore, boot and power off", async (user) => {
    await makeVm("power");
    await user.open("vms");
    await user.choose("Start", "Actions for power");
    await expectVm("power", { status: "running" });
    await user.follow("power");
    await user.seeState("Running");
    await user.choose("Pause");
    await expectVm("power", { status: "paused" });
    await user.click("Resume");
    await user.seeState("Running");
    await expectVm("power", { status: "running" });
    await user.choose("Reset");
    await user.submit("Reset");
    await expectSerial("power", "guest ready\r\nguest ready");
    for (const wake of [() => user.click("Restore"), () => user.choose("Boot").then(() => user.submit("Boot"))]) {
        await user.choose("Save and stop");
        await expectVm("power", { status: "saved" });
        await user.seeState("Saved");
        await wake();
        await expectVm("power", { status: "running" });
        await user.seeState("Running");
    }
    await expectSerial("power", "guest ready");
    await user.click("More");
    await user.expectDisabled(user.page.getByRole("menuitem", { name: "Delete" }), "Stop the VM first");
    await user.page.keyboard.press("Escape");
    await user.choose("Power off");
    await user.submit("Power off");
    await expectVm("power", { status: "stopped" });
});

await browserCase("a failed start shows the command's message until it is dismissed", async (user) => {
    await makeVm("broken");
    await script('rm "$0/vms/broken/disk0.raw"');
    await user.open("vms", "broken");
    await user.click("Start");
    await user.see("disk0.raw", user.card("Activity"));
    await user.click("Dismiss", user.card("Activity"));
    await user.page.locator(".notice").waitFor({ state: "detached" });
    await user.follow("Tasks");
    await user.see("disk0.raw", user.row("Failed"));
}, { user: OPERATOR });

await browserCase("create with an ISO, and from a cloud image; import", async (user) => {
    await user.open("vms");
    await user.click("Create");
    await user.click("Browse", user.dialog);
    for (const entry of ["media", "..", "media", "setup.iso"]) await user.click(entry, user.dialog);
    const board = { Firmware: "secure", "Disk bus": "ahci", "TPM 2.0": true };
    await user.submit("Create", { Name: "win", "Guest system": "windows", Network: "bridge", Bridge: "br7", VLAN: "12", "NIC model": "e1000", ...board });
    await expectVm("win", { uefi: "secure", disk_bus: "ahci", tpm: true, hyperv: true, clock: "local", cdrom: `${MOUNT}/media/setup.iso` });
    const [{ bridge, vlan, model }] = (await lunvm("show", "win")).cards;
    assert.deepEqual([bridge, vlan, model], ["br7", 12, "e1000"]);

    await user.open("vms");
    await user.click("Create");
    const login = { User: "ann", "Public SSH key": await script('cat "$0/media/key.pub"') };
    const network = { Network: "user", "IP address and prefix": "192.0.2.5/24", Gateway: "192.0.2.1" };
    await user.submit("Create", { Name: "cloud", "Disk size": "1G", Image: `${MOUNT}/media/cloud.qcow2`, ...login, ...network });
    const shown = await shell("on", "n2", "lunvm", "show", "cloud");
    for (const text of ["1.00 GiB", "ann", "192.0.2.5/24", "192.0.2.1"]) assert.ok(shown.includes(text), `${text} in ${shown}`);

    await user.open("vms");
    await user.click("Import");
    await user.click("Add a disk", user.dialog);
    await user.submit("Import", { Name: "old", Network: "", "Disk 1": `${MOUNT}/media/old.vmdk`, "Disk 2": `${MOUNT}/media/data.raw` });
    await expectVm("old", { disk_capacity_bytes: [16 << 20, 8 << 20] });
    await user.see("24 MiB on 2 disks");
}, { user: OPERATOR });

await browserCase("the engine: what QEMU adds is offered, and what it lacks is not", async (user) => {
    await user.open("vms");
    await user.click("Create");
    const devices = { "Disk bus": "nvme", Network: "user", "NIC model": "vmxnet3" };
    await user.submit("Create", { Name: "fixed", Memory: "64M", "Disk size": "1M", Engine: "qemu", ...devices });
    await expectVm("fixed", { engine: "qemu", machine_type: "pc-q35-7.2", disk_bus: "nvme" });
    await user.open("vms", "fixed", "hardware");
    await user.click("Edit settings");
    await user.fill({ Engine: "compact" });
    await user.click("Save", user.dialog);
    await user.see("needs “Engine” qemu", user.dialog);
    await user.click("Close", user.dialog);
    await shell("on", "n1", "lunvm", "detach", "fixed", "--net", (await lunvm("show", "fixed")).cards[0].mac);
    await user.click("Start");
    await user.seeState("Running");
    await user.expectDisabled(user.button("Migrate"), "One of the VM's devices rules out migration and saving");
    if ((await lunvm("show", "fixed")).emulated) await user.see("Its vCPUs are emulated");
    await user.click("Remove", user.card("Disks"));
    await user.see("The guest loses the disk", user.dialog);
    assert.equal(await user.dialog.getByRole("checkbox").count(), 0);
    await shell("on", "n1", "lunvm", "stop", "fixed", "--force");
}, { user: OPERATOR });

await browserCase("settings, disks, NICs and the CD-ROM drive", async (user) => {
    await shell("linux_create", "n1", "parts", "--disk", "4G", "--display", "vga");
    await user.open("vms", "parts", "hardware");
    await user.click("Edit settings");
    await user.submit("Save", {
        ...{ vCPUs: "2", Memory: "192M", "CPU baseline": "x86-64-v2", "Boot order": "cdrom,disk", Display: "none" },
        ...{ Clock: "local", "If a disk is unavailable": "stop", "Disk shares": "2000", "Hyper-V interface, for Windows": true },
    });
    await expectVm("parts", { vcpus: 2, memory_bytes: 192 << 20, cpu: "x86-64-v2", boot: "cdrom,disk", display: undefined });
    await expectVm("parts", { clock: "local", on_disk_loss: "stop", disk_shares: "2000", hyperv: true });
    await user.see("Hyper-V interface", user.card("Settings"));
    await user.click("Edit settings");
    await user.submit("Save", { "Hyper-V interface, for Windows": false, "CPU baseline": "default" });
    await expectVm("parts", { hyperv: undefined, cpu: undefined, vcpus: 2 });

    await user.click("Add disk");
    await user.submit("Add", { Size: "1G", Bus: "ahci" });
    await user.click("Grow", user.row("disk1.raw"));
    await user.submit("Grow", { "New size": "+1G" });
    await expectVm("parts", { disk_capacity_bytes: [4 * GIB, 2 * GIB], disk_bus: "virtio,ahci" });
    await user.click("Remove", user.row("disk1.raw"));
    await user.submit("Remove");
    await expectVm("parts", { disks: ["disk0.raw"] });
    await user.expectDisabled(user.card("Unused disks").getByRole("button", { name: "Delete" }), "Needs the administrator role");
    await lunvm("disk", "delete", "parts", "disk1.raw");
    assert.equal((await lunvm("disk", "list", "parts")).length, 1);

    const nics = async () => (await lunvm("show", "parts")).cards;
    await user.click("Add NIC");
    await user.submit("Add", { Bridge: "br0" });
    await user.click("Disconnect");
    await user.submit("Disconnect");
    assert.deepEqual((await nics()).map(({ bridge, link }) => [bridge, link]), [["br0", "down"]]);
    await user.click("Connect");
    await waitFor("the link", async () => (await nics())[0].link === undefined);
    await user.click("Remove", user.card("NICs"));
    await user.submit("Remove");
    assert.deepEqual(await nics(), []);

    await user.click("Add drive");
    await expectVm("parts", { cdrom: "" });
    await user.click("Start");
    await user.seeState("Running");
    await expectSerial("parts", "login:");
    await user.click("Insert");
    await user.submit("Insert", { "ISO image": `${MOUNT}/media/setup.iso` });
    await expectVm("parts", { cdrom: `${MOUNT}/media/setup.iso` });
    await user.click("Eject");
    await expectVm("parts", { cdrom: "" });
    await user.click("Add disk");
    await user.submit("Add", { "Existing image": `${MOUNT}/media/data.raw` });
    await expectVm("parts", { disk_capacity_bytes: [4 * GIB, 8 << 20] });
    await user.click("Remove", user.row(`${MOUNT}/media/data.raw`));
    await user.submit("Remove");
    await user.click("Edit settings");
    await user.submit("Save", { "At host shutdown": "save", Memory: "256M", Clock: "utc" });
    await expectVm("parts", { on_host_shutdown: "save", disks: ["disk0.raw"], status: "running", memory_bytes: 192 << 20 });
    await user.see("waiting for the next boot");
    await user.see("256 MiB", user.card("Pending changes"));
    await user.click("Edit settings");
    assert.equal(await user.dialog.getByLabel("Clock").inputValue(), "utc");
    await user.submit("Save", { "Growth limit": "1G" });
    await user.click("Withdraw", user.row("Clock"));
    await expectVm("parts", { pending: { memory_bytes: 256 << 20, memory_max_bytes: GIB } });
    await lunvm("reset", "parts");
    await expectVm("parts", { pending: undefined, memory_bytes: 256 << 20, status: "running" });
    await user.see("256 MiB, can grow to", user.card("Settings"));
    await user.click("Edit settings");
    await user.submit("Save", { Memory: "384M" });
    await expectVm("parts", { pending: undefined, memory_added_bytes: 128 << 20 });
    await user.click("Edit settings");
    await user.submit("Save", { "RAM reservation": "64M", "RAM limit": "320M", "RAM shares": "2000" });
    await expectVm("parts", { memory_reserved_bytes: 64 << 20, memory_limit_bytes: 320 << 20, memory_shares: 2000 });
    await user.click("Edit limits");
    await user.submit("Save", { "Disk requests": "300", "Disk rate": "50m" });
    await user.see("50 MiB/s", user.card("Limits"));
    await user.click("Edit limits");
    await user.submit("Save", { "Disk rate": "" });
    await expectVm("parts", { disk_iops_limit: 300, disk_rate_limit: undefined, status: "running" });
    await lunvm("stop", "parts", "--force");
    await user.click("Remove drive");
    await expectVm("parts", { cdrom: undefined });
}, { user: OPERATOR });

await browserCase("snapshots, backups, clone, rename and moving disks", async (user) => {
    const write = (text: string) => script('printf "$1" | dd of="$0/vms/files/disk0.raw" conv=notrunc,fsync status=none', text);
    const read = (name: string) => script('head -c 3 "$0/vms/$1/disk0.raw"', name);
    const snapshots = async () => (await lunvm("snapshot", "list", "files")).map(({ name, memory }) => `${name} ${memory}`).sort();
    await makeVm("files");
    await user.open("vms", "files");
    await user.choose("Snapshots and backups");
    for (const name of ["mon", "tue"]) {
        await write(name);
        await user.click("Take snapshot");
        await user.submit("Take snapshot", { Name: name });
        await user.click("Back up", user.row(name));
        await user.submit("Back up", name === "tue" ? { Contents: "mon" } : {});
    }
    await user.click("Revert", user.row("mon"));
    await user.submit("Revert");
    assert.equal(await read("files"), "mon");
    await user.click("Delete", user.row("tue"));
    await user.submit("Delete");
    await user.click("Start");
    await user.seeState("Running");
    await user.click("Take snapshot");
    await user.submit("Take snapshot", { Name: "live", "Include the memory": true });
    assert.deepEqual(await snapshots(), ["live true", "mon false"]);
    await user.click("Revert", user.row("live"));
    await user.see(/powered off, and then continues from the snapshot/, user.dialog);
    await user.submit("Revert");
    await user.seeState("Running");

    await user.choose("Clone");
    await user.submit("Clone");
    assert.equal(await read("files-clone"), "mon");
    await user.seeState("Stopped");
    await user.choose("Rename");
    await user.submit("Rename", { "New name": "twin" });
    await user.page.getByRole("heading", { name: "twin" }).waitFor();
    assert.deepEqual((await vmNames()).filter((name) => /twin|clone/.test(name)), ["twin"]);
    await user.choose("Move disks");
    await user.submit("Move", { "Target directory": `${MOUNT}/moved`, Format: "vhdx" });
    await expectVm("twin", { disks: [`${MOUNT}/moved/disk0.vhdx`] });

    for (const name of ["mon", "tue"]) {
        await user.open("vms");
        await user.click("Restore backup");
        await user.submit("Restore", { Name: "restored", "Backup file": `${MOUNT}/files-${name}.backup` });
        assert.equal(await read("restored"), name);
    }
});

await browserCase("a migration continues in the background and is cancelled from the task list", async (user) => {
    await makeVm("slow", "n1");
    await user.open("vms", "slow");
    await user.click("Migrate");
    await user.fill({ Host: "n2", "Bandwidth limit": "1M" });
    await user.click("Migrate", user.dialog);
    await user.click("Run in background", user.dialog);
    await user.see(/\d MiB of \d/, user.card("Activity"));
    await user.page.reload();
    await user.see(/\d MiB of \d/, user.card("Activity"));
    await user.follow("Tasks");
    await user.click("Cancel", user.row("Running"));
    await user.row("Cancelled").first().waitFor();
    await expectVm("slow", { status: "running", node: "n1" });
});

await browserCase("the consoles follow a migration, reconnect on request, and fill the screen", async (user) => {
    await makeLinuxVm("roaming", "n1");
    await user.open("vms", "roaming", "serial");
    await user.see("login:", user.page.locator(".xterm-rows"));
    await script("timeout 1 lunvm console roaming < /dev/null || true"); // takes the console away
    await user.click("Reconnect");
    await user.see(/^Connected$/);
    await user.follow("Screen");
    await user.see(/^Connected$/);
    await user.click("Migrate");
    const reconnected = user.page.waitForEvent("websocket");
    await user.submit("Migrate", { Host: "n2" });
    await reconnected;
    await user.click("Grab keyboard");
    await user.page.keyboard.press("Control+Alt+Delete");
    await expectSerial("roaming", "Ctrl+Alt+Del is ignored");
    await user.click("Full screen");
    await user.page.waitForFunction(() => document.fullscreenElement?.className === "viewer");
});

await closeBrowser();
