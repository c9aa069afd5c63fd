// SPDX-License-Identifier: Apache-2.0
// The console says what is so, and loses nothing: warnings, defaults, several windows, two edits, hosts in trouble.
import assert from "node:assert/strict";

import { log, waitFor } from "../lib/tap";
import { browserCase, closeBrowser, PICTURES, User } from "./browser";
import { expectVm, lunvm, makeVm, MOUNT, script, shell } from "./cluster";

const endSessions = () => shell("on", "n1", "find", "/run/lunvm-web/sessions", "-type", "f", "-delete");
const picture = (user: User, name: string) => user.page.screenshot({ path: `${PICTURES}/truth-${name}.png` });

async function openWindow(user: User, ...route: string[]): Promise<User> {
    const other = new User(await user.page.context().newPage(), user.url);
    await other.open(...route);
    return other;
}

await makeVm("app");

await browserCase("the dialog shows the command's defaults, and sends only what was chosen", async (user) => {
    const shows = (label: string, text: string) => user.dialog.getByLabel(label, { exact: true }).locator("option:checked", { hasText: text }).waitFor({ state: "attached" });
    await user.open("vms");
    await user.click("Create");
    await shows("Disk bus", "Default: VirtIO");
    await user.fill({ Name: "win", "Guest system": "windows", Network: "user", "TPM 2.0": false });
    for (const [label, text] of [["Disk bus", "Default: SATA"], ["Firmware", "Default: UEFI"], ["NIC model", "Default: Intel e1000e"]]) await shows(label, text);
    await picture(user, "defaults");
    const sent = user.page.waitForRequest((request) => request.method() === "POST");
    await user.submit("Create");
    assert.deepEqual((await sent).postDataJSON(), { name: "win", os: "windows", net: ["user"], disk: ["32G"] });
    await expectVm("win", { uefi: "on", disk_bus: "ahci", display: "vga" });
});

await browserCase("a warning and a failure outlast a reload until they are dismissed", async (user) => {
    const activity = user.card("Activity");
    await script('mkdir "$0/fast"');
    await user.open("vms", "win");
    await user.choose("Move disks");
    await user.see("the VM and its snapshots stay", user.dialog);
    await picture(user, "move");
    await user.submit("Move", { "Target directory": `${MOUNT}/fast` });
    await user.choose("Rename");
    await user.fill({ "New name": "app" });
    await user.click("Rename", user.dialog);
    await user.see("already exists", user.dialog);

    await user.page.reload();
    const other = await openWindow(user, "tasks");
    for (const each of [user, other])
        for (const text of ["now has a disk outside", "already exists"]) await each.see(text, each.card("Activity"));
    await other.see("now has a disk outside", other.row("With warnings"));
    await picture(other, "notices");
    await user.click("Dismiss all", activity);
    await other.page.locator(".notice").first().waitFor({ state: "detached" });
    await user.page.reload();
    await user.see("now has a disk outside", user.card("Recent events"));
    assert.equal(await user.page.locator(".notice").count(), 0);
});

await browserCase("ten windows share one stream, also after its window is closed", async (user) => {
    const followers = async () => (await shell("on", "n1", "ps", "-eo", "args")).split("\n").filter((line) => line.includes(" --last=0")).length;
    const windows = [user];
    while (windows.length < 10) windows.push(await openWindow(user, "vms"));
    await user.open("vms");
    await lunvm("notes", "app", "seen by ten");
    for (const each of windows) await each.see("seen by ten");
    await waitFor("one stream", async () => (await followers()) === 1);
    await user.page.goto("about:blank");
    await lunvm("notes", "app", "seen by nine");
    for (const each of windows.slice(1)) await each.see("seen by nine");
});

await browserCase("logins and logouts in one window reach the others, which keep their dialogs", async (user) => {
    const other = await openWindow(user, "vms", "app");
    await other.click("Edit notes");
    await other.fill({ Notes: "half written" });
    await user.choose("Log out", "admin (administrator)");
    await other.see("Your session has ended");
    assert.equal(await other.page.getByText("seen by nine").filter({ visible: true }).count(), 0);
    await user.logIn("admin");
    await other.submit("Save");
    await expectVm("app", { notes: "half written" });

    await other.click("Edit notes");
    await other.fill({ Notes: "not for the next user" });
    await endSessions();
    await other.see("Your session has ended");
    await other.logIn("viewer");
    await user.see("viewer (viewer)");
    assert.equal(await other.page.locator("dialog").count(), 0);
});

await browserCase("uploads outlast the end of the session", async (user) => {
    await user.open("storage", MOUNT, "files");
    const network = await user.page.context().newCDPSession(user.page);
    const throttle = (rate: number) => network.send("Network.emulateNetworkConditions", { offline: false, latency: 0, downloadThroughput: -1, uploadThroughput: rate });
    await network.send("Network.enable");
    await throttle(400000);
    const chooser = user.page.waitForEvent("filechooser");
    await user.click("Upload ISO or image");
    await (await chooser).setFiles(["first.iso", "second.iso"].map((name) => ({ name, mimeType: "", buffer: Buffer.alloc(4 << 20, "iso\n") })));
    await user.see(/Sent: [1-9].* of 4 MiB/, user.card("Activity"));
    await endSessions();
    await user.see("Your session has ended");
    await throttle(-1);
    await waitFor("the upload that had begun", () => script('yes iso | head -c 4M | cmp - "$0/first.iso" && echo same'));
    await user.logIn("admin");
    await waitFor("the one that had not", () => script('yes iso | head -c 4M | cmp - "$0/second.iso" && echo same'));
});

await browserCase("an edit does not replace another one unless the user says so", async (user) => {
    async function overrule(change: () => Promise<unknown>, theirs: Record<string, unknown>, mine: Record<string, unknown>) {
        await change();
        await user.see("has been changed elsewhere", user.dialog);
        await user.click("Save", user.dialog);
        await user.see("nothing was saved", user.dialog);
        await expectVm("app", theirs);
        await picture(user, `conflict-${Object.keys(mine)}`);
        await user.submit("Save", { "Save my changes all the same": true });
        await expectVm("app", mine);
    }
    await user.open("vms", "app");
    await user.click("Edit notes");
    await user.fill({ Notes: "mine" });
    await overrule(() => lunvm("notes", "app", "<b>theirs</b>"), { notes: "<b>theirs</b>" }, { notes: "mine" });
    await user.follow("Hardware");
    await user.click("Edit settings");
    await user.fill({ Memory: "96M" });
    await overrule(() => lunvm("set", "app", "--memory=128M"), { memory_bytes: 128 << 20 }, { memory_bytes: 96 << 20 });
    assert.equal(await user.page.locator(".notice.error").count(), 0);
});

await browserCase("a host without the volume is degraded and not offered; a saved VM is restored on another", async (user) => {
    await user.see("3 of 3");
    await shell("lunfs_umount", "n3");
    try {
        await user.see("2 of 3");
        await user.see("Degraded", user.row("n3"));
        await user.see(`cannot use ${MOUNT}`, user.card("Health"));
        await picture(user, "degraded");
        await shell("web_vm_start", "n1", "app");
        await user.open("vms", "app");
        await user.choose("Save and stop");
        await user.seeState("Saved");
        await user.choose("Restore on a host");
        await user.dialog.getByLabel("Host").waitFor();
        assert.deepEqual((await user.dialog.locator("option").allTextContents()).map((text) => text.slice(0, 2)).sort(), ["n1", "n2"]);
        await user.submit("Restore", { Host: "n2" });
        await expectVm("app", { status: "running", node: "n2" });
        await script("lunvm maintenance enter n1");
        await assert.rejects(script("lunvm maintenance enter n2"), /n3 cannot run it: it cannot use the VM's volume/);
    } finally {
        await script("lunvm maintenance leave n1; lunvm maintenance leave n2");
        await shell("lunfs_mount", "n3");
    }
});

await browserCase("a killed supervisor and a fenced host show without a reload", async (user) => {
    await makeVm("victim", "n3");
    await makeVm("killed", "n2");
    const list = await openWindow(user, "vms");
    await list.see("Running", list.row("killed"));
    await script('pkill -KILL --full "^lunvm start killed"');
    await list.see("Crashed", list.row("killed"));

    await user.see("3 of 3");
    await shell("node_kill", "n3");
    await user.see("n3 fenced");
    await user.see("Offline", user.row("n3"));
    const shownMs = Date.now();
    const [fence] = JSON.parse(await script("lunfs events --json --kind node.fenced"));
    log(`the overview showed the fence after ${shownMs - fence.time_ms} ms`);
    assert.ok(shownMs - fence.time_ms < 8000);
    await list.see("Crashed", list.row("victim"));
    await user.see("its host n3 failed", user.card("Health"));
    await picture(user, "fenced");
});

await closeBrowser();
