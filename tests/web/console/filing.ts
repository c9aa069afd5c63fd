// SPDX-License-Identifier: Apache-2.0
// Many VMs: folders, tags, selections, templates, the tree of snapshots, networks and buses, and pasting.
import assert from "node:assert/strict";

import { waitFor } from "../lib/tap";
import { browserCase, closeBrowser, type User } from "./browser";
import { expectSerial, expectVm, lunvm, makeLinuxVm, makeVm, script, shell, vmNames } from "./cluster";

const MARKUP = "<img src=x onerror=alert(1)>";
const select = (user: User, name: string) => user.main.getByLabel(`Select ${name}`, { exact: true }).click();

const seeAll = (user: User, state: string) => Promise.all(["a1", "a2", "a3"].map((name) => user.see(state, user.row(name))));

await makeLinuxVm("linux", "n2");
for (const name of ["a1", "a2", "a3"]) await makeVm(name);

await browserCase("VMs are filed, found by folder and tag, and handled several at once", async (user) => {
    await user.open("vms", "a1");
    await user.click("Edit folder and tags");
    await user.submit("Save", { Folder: "Prod/Web/Old", Tags: ` ${MARKUP}, old,` });
    await expectVm("a1", { folder: "prod/web/old", tags: [MARKUP, "old"] });

    await user.open("vms");
    for (const name of ["a1", "a2", "a3"]) await select(user, name);
    await user.click("Set folder and tags");
    await user.submit("Set folder and tags", { Folder: "prod/shop", "Add tags": "batch", "Remove tags": "old" });
    await expectVm("a1", { folder: "prod/shop", tags: [MARKUP, "batch"] });
    await user.click(MARKUP, user.row("a1"));
    await user.see("1 of 4 VMs");
    await user.main.getByLabel("Tag", { exact: true }).selectOption("");
    await user.page.getByRole("navigation", { name: "Folders" }).getByRole("button", { name: /^prod/ }).click();
    await user.see("3 of 4 VMs");

    await shell("web_vm_start", "n1", "a3");
    await user.see("Running", user.row("a3"));
    await select(user, "all");
    await user.see("3 selected");
    await user.click("Start");
    await user.see("The VM is running", user.dialog);
    await user.submit("Start");
    await user.see("Start: done for 2 VMs, 1 left out");
    await seeAll(user, "Running");
    await select(user, "all");
    await user.choose("Migrate");
    await user.submit("Migrate", { Host: "n3" });
    for (const name of ["a1", "a2", "a3"]) await expectVm(name, { status: "running", node: "n3" });
    await seeAll(user, "n3");

    await lunvm("snapshot", "create", "a2", "nightly");
    await select(user, "all");
    await user.choose("Take snapshot");
    await user.fill({ Name: "nightly" });
    await user.click("Take snapshot", user.dialog);
    await user.see("Done for only 2 of 3 VMs", user.dialog);
    await user.see("a2 already has a snapshot", user.dialog);
    await lunvm("snapshot", "delete", "a2", "nightly");
    await user.submit("Take snapshot");

    await select(user, "all");
    await user.click("Shut down");
    await user.submit("Shut down");
    await seeAll(user, "Stopped");
    for (const name of ["a2", "a3"]) await select(user, name);
    await user.choose("Delete");
    await user.submit("Delete");
    assert.deepEqual(await vmNames(), ["a1", "linux"]);
});

await browserCase("snapshots form a tree, and a template is cloned but not changed", async (user) => {
    await user.open("vms", "a1", "snapshots");
    await user.click("Take snapshot");
    await user.submit("Take snapshot", { Name: "second", Description: MARKUP });
    await user.see(MARKUP, user.row("second"));
    await user.click("Revert", user.row("nightly"));
    await user.submit("Revert");
    await user.click("Take snapshot");
    await user.submit("Take snapshot", { Name: "branch" });
    await user.click("Describe", user.row("branch"));
    await user.submit("Save", { Description: "the other way" });
    const rows = (await lunvm("snapshot", "list", "a1")).map((each) => [each.name, each.parent, each.description]);
    assert.deepEqual(rows, [["branch", "nightly", "the other way"], ["nightly", null, ""], ["second", "nightly", MARKUP]]);
    await user.see("Current", user.row("branch"));
    await user.see("Child of nightly", user.row("branch"));

    await user.choose("Make a template");
    await user.submit("Make a template");
    await user.seeState("Template");
    await user.follow("Hardware");
    await user.expectDisabled(user.button("Add disk"), "A template cannot be changed");
    await user.click("Clone");
    await user.submit("Clone", { "Name of the clone": "child", Tags: "new" });
    await expectVm("child", { template: false, folder: "prod/shop", tags: ["new"] });
    await user.open("vms");
    await user.main.getByLabel("Kind").selectOption("true");
    await user.see("1 of 3 VMs");
    await user.choose("Make a VM again", "Actions for a1");
    await expectVm("a1", { template: false });
});

await browserCase("a disk changes its bus, and a running NIC moves to a bridge from the list", async (user) => {
    await shell("eval", 'for node in n1 n2 n3; do on $node ip link add lan up type bridge; done; on n1 ip link add dmz up type bridge');
    await user.open("vms", "child", "hardware");
    await user.click("Change bus");
    await user.submit("Change", { Bus: "ahci" });
    await expectVm("child", { disk_bus: "ahci" });
    await user.click("Add NIC");
    await user.dialog.getByRole("option", { name: "dmz (not on n2, n3)" }).waitFor({ state: "attached" });
    await user.submit("Add");
    const [before] = (await lunvm("show", "child")).cards;
    assert.equal(before.bridge, "lan");
    await shell("web_vm_start", "n1", "child");
    await user.seeState("Running");
    await user.click("Change network");
    await user.submit("Change", { Bridge: "dmz" });
    assert.deepEqual((await lunvm("show", "child")).cards, [{ ...before, bridge: "dmz" }]);
    assert.match(await shell("on", "n1", "ip", "link", "show", "master", "dmz"), new RegExp(before.mac.replaceAll(":", "")));
});

await browserCase("a clone gets cloud-init settings, starts at boot, and is protected from deletion", async (user) => {
    await makeVm("base", undefined, "--net", "user", "--user", "admin");
    await user.open("vms", "base");
    await user.choose("Clone");
    await user.dialog.getByText("cloud-init", { exact: true }).click();
    await user.submit("Clone", { "Name of the clone": "own", "Host name": "shop", "IP address and prefix": " 192.0.2.7/24", "User data": "#cloud-config\nlocale: C" });
    const { hostname, user: login, ip } = JSON.parse(await script('cat "$0/vms/own/cloud-init.json"'));
    assert.deepEqual([hostname, login, ip], ["shop", "admin", ["192.0.2.7/24"]]);
    assert.match(await script('cat "$0/vms/own/cloud-init.user-data"'), /^locale: C$/m);

    await user.open("vms", "own");
    await user.choose("Start at boot");
    await user.submit("Save", { "Start it when its host boots": true, Order: "7", Delay: "1min" });
    await user.see("Order 7, then wait 60 s");
    await user.choose("Protect from deletion");
    await user.see(/^Protected$/, user.card("Details"));
    await expectVm("own", { delete_protection: true, autostart: { order: 7, delay_ms: 60000 } });
    await user.choose("Allow deletion");
    await expectVm("own", { delete_protection: undefined });
    await script("lunvm delete own; lunvm delete base");
});

await browserCase("a Windows VM gets a disk and a NIC that need no drivers", async (user) => {
    await makeVm("win", undefined, "--os", "windows", "--engine", "qemu");
    await user.open("vms", "win", "hardware");
    await user.click("Add disk");
    await user.submit("Add");
    await user.click("Add NIC");
    await user.submit("Add", { Network: "user" });
    const { disks, disk_bus, cards } = await lunvm("show", "win");
    assert.deepEqual([disks.length, disk_bus, cards[0].model], [2, "ahci", "e1000e"]);
    await script("lunvm delete win");
});

await browserCase("a pasted text reaches the guest's screen", async (user) => {
    await expectSerial("linux", "login:");
    await user.open("vms", "linux", "screen");
    await user.see(/^Connected$/);
    await user.click("Paste text");
    await user.submit("Type it", { Text: "Pa$$-w0rd_{~}" });
    await user.follow("Serial console");
    await user.see("login:", user.page.locator(".xterm-rows"));
    await user.click("Grab keyboard");
    await user.page.keyboard.type("root\n");
    await user.see("/root #", user.page.locator(".xterm-rows"));
    await user.page.keyboard.type("grep -o 'login: Pa[^ ]*' /dev/vcs1\n");
    await expectSerial("linux", "login: Pa$$-w0rd_{~}");
});

await browserCase("the screen releases its keys and buttons when it loses the focus", async (user) => {
    // The last state of the left Shift key and of the buttons, from QEMU's extended key events and the pointer events.
    const sent = { shift: 0, buttons: 0 };
    user.page.on("websocket", (socket) =>
        socket.on("framesent", ({ payload }) => {
            if (typeof payload === "string") return;
            if (payload.length === 12 && payload[0] === 255 && payload[11] === 0x2a) sent.shift = payload[3];
            if (payload.length === 6 && payload[0] === 5) sent.buttons = payload[1];
        }),
    );
    const expectSent = (shift: number, buttons: number) =>
        waitFor(`Shift ${shift} and the buttons ${buttons}`, () => sent.shift === shift && sent.buttons === buttons);
    await user.open("vms", "linux", "screen");
    await user.see(/^Connected$/);
    await user.main.locator("canvas").hover();
    await user.page.mouse.down();
    await user.page.keyboard.down("Shift");
    await expectSent(1, 1);
    await user.page.keyboard.press("Escape");
    await expectSent(0, 0);
});

await script("for vm in linux child; do lunvm stop --force $vm; done; for vm in linux child a1; do lunvm delete --yes $vm; done");
await closeBrowser();
