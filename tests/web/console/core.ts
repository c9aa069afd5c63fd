// SPDX-License-Identifier: Apache-2.0
// The main paths through the console. The other files here try every remaining button.
import assert from "node:assert/strict";

import { waitFor } from "../lib/tap";
import { browserCase, closeBrowser } from "./browser";
import { expectSerial, expectVm, lunvm, makeLinuxVm, makeVm, MOUNT, script, shell, vmNames } from "./cluster";

await makeLinuxVm("web", "n2");

await browserCase(
    "login, the overview, a viewer's limits, and logout",
    async (user) => {
        await user.logIn("viewer", "wrong");
        await user.page.getByRole("alert").waitFor();
        await user.logIn("viewer");
        for (const text of ["3 of 3", "1 of 1", "Quorate", "By lease", "n3 running"]) await user.see(text);
        await user.see(/\d+ recommendations?/);
        await user.follow("VMs");
        await user.expectDisabled(user.button("Create"), "Needs the operator role");
        await user.follow("web");
        await user.expectDisabled(user.button("Shut down"), "Needs the operator role");
        await user.follow("Screen");
        await user.see("A console needs the operator role");
        await user.choose("Log out", "viewer (viewer)");
        await user.page.getByLabel("Password").waitFor();
        assert.equal((await user.page.request.get(`${user.url}/api/v1/vms`)).status(), 401);
    },
    { user: null },
);

await browserCase("a VM is created, started, migrated, shut down and deleted", async (user) => {
    await user.follow("VMs");
    await user.click("Create");
    await user.fill({ Name: "db", vCPUs: "3", Memory: "lots", "Disk size": "3G", Network: "" });
    await user.click("Create", user.dialog);
    await user.see("lots", user.dialog.getByRole("alert"));
    await user.submit("Create", { Memory: "64M" });
    await expectVm("db", { vcpus: 3, memory_bytes: 64 << 20, disk_capacity_bytes: [3 * 2 ** 30], status: "stopped" });
    await shell("eval", 'on n1 lunvm set db --firmware "$WEB_ROM"'); // in place of an installation

    await user.choose("Start on a host");
    await user.submit("Start", { Host: "n3" });
    await expectVm("db", { status: "running", node: "n3" });

    await user.click("Migrate");
    await user.fill({ Host: "n2", "Bandwidth limit": "1M" });
    await user.click("Migrate", user.dialog);
    await user.see(/\d MiB of \d/, user.dialog);
    await user.click("Cancel task", user.dialog);
    await user.see("Cancelled", user.dialog);
    await expectVm("db", { status: "running", node: "n3" });
    await user.submit("Migrate", { "Bandwidth limit": "" });
    await expectVm("db", { status: "running", node: "n2" });
    await user.see("n2", user.card("Details"));

    await user.click("Shut down");
    await user.submit("Shut down");
    await expectVm("db", { status: "stopped" });
    await user.seeState("Stopped");
    await user.choose("Delete");
    await user.click("Cancel", user.dialog);
    assert.deepEqual(await vmNames(), ["db", "web"]);
    await user.choose("Delete");
    await user.submit("Delete");
    assert.deepEqual(await vmNames(), ["web"]);

    await user.click("Trash");
    await user.click("Restore", user.row("db"));
    await user.submit("Restore");
    assert.deepEqual(await vmNames(), ["db", "web"]);
    await user.open("vms", "db");
    await user.choose("Delete");
    await user.submit("Delete", { "Free its space at once; this cannot be undone": true });
    await user.click("Trash");
    await user.see("The trash is empty");

    await user.follow("Events");
    await user.page.getByLabel("Search events").fill("vm.delete");
    await user.see(/db.*n1 · admin · web/, user.main.getByRole("listitem").first());
});

await browserCase("the screen and the serial console of a VM on another host", async (user) => {
    await user.open("vms", "web", "screen");
    await expectSerial("web", "login:");
    await user.see(/^Connected$/);
    const pixel = () => user.page.locator(".viewer canvas").evaluate((canvas: HTMLCanvasElement) => canvas.getContext("2d")?.getImageData(9, 9, 1, 1).data.join());
    await user.click("Grab keyboard");
    // login discards what is typed before it has started the shell, so this is repeated. The command makes the screen blue.
    await waitFor("a blue screen", async () => {
        await user.page.keyboard.type("root\nprintf '\\e[44m';clear\n", { delay: 20 });
        return waitFor("the blue", async () => (await pixel()) === "0,0,168,255", 3);
    }, 60);
    await user.click("Send Ctrl+Alt+Del");
    await expectSerial("web", "Ctrl+Alt+Del is ignored");

    await user.follow("Serial console");
    await user.see("Ctrl+Alt+Del is ignored", user.page.locator(".xterm-rows"));
    await user.click("Grab keyboard");
    await user.page.keyboard.type("root\n");
    await user.see("/root #", user.page.locator(".xterm-rows"));
    // True color is what makes xterm.js set a style attribute.
    await user.page.keyboard.insertText("clear; printf '\\e[38;2;1;2;3mgr%s\\e[m' üß");
    await user.page.keyboard.press("Enter");
    const colored = user.page.locator(".xterm-rows span", { hasText: /^gr/ });
    await waitFor("the colored text", async () => (await colored.evaluate((span) => getComputedStyle(span).color)) === "rgb(1, 2, 3)");
    await expectSerial("web", "grüß");
});

await browserCase("an ISO is uploaded, and the storage pages show the volume", async (user) => {
    await user.follow("Storage");
    await user.page.getByRole("img", { name: "Map of LUN 0" }).waitFor();
    await user.follow("Files");
    const chooser = user.page.waitForEvent("filechooser");
    await user.click("Upload ISO or image");
    await (await chooser).setFiles({ name: "small one.iso", mimeType: "", buffer: Buffer.alloc(1 << 20, "iso\n") });
    await user.see("1 MiB", user.row("small one.iso"));
    await script('yes iso | head -c 1M | cmp - "$0/small one.iso"');
    await user.follow("Files in use");
    await user.see("n2", user.row("vms/web/disk0.raw"));
});

await browserCase("hostile names and notes stay text", async (user) => {
    const name = `<img src=x onerror=alert(1)>"'&amp;%41#?`;
    const notes = `<script>alert(2)</script>\n<a href="javascript:alert(3)">ü</a>`;
    await makeVm("plain");
    await script('mv "$0/vms/plain" "$0/vms/$1"', name);
    await user.follow("VMs");
    await user.follow(name);
    await user.click("Edit notes");
    await user.submit("Save", { Notes: notes });
    assert.equal((await lunvm("notes", `${MOUNT}/vms/${name}`)).notes.trimEnd(), notes);
    assert.equal((await user.page.locator(".notes").textContent())?.trimEnd(), notes);
    assert.equal(await user.page.title(), `${name} – lunvm`);
    const places = [["vms"], ["events"], ["tasks"], ["storage", MOUNT, "files", `${MOUNT}/vms`]];
    for (const route of places) {
        await user.open(...route);
        await user.see("<img src=x", user.main);
        assert.equal(await user.main.locator("img, script, a[href^=javascript]").count(), 0);
    }
});

await browserCase("a page, a dialog and a selection stay with their VM when another gets its name", async (user) => {
    for (const name of ["one", "two"]) await makeVm(name);
    const swap = () => script("lunvm rename one swapping && lunvm rename two one && lunvm rename swapping two");
    await user.open("vms");
    await user.main.getByLabel("Select one", { exact: true }).click();
    await swap();
    await user.main.getByLabel("Select two", { exact: true }).and(user.main.locator(":checked")).waitFor();
    const { id } = await lunvm("show", "one");
    await user.open("vms", "one");
    await user.choose("Delete");
    await swap();
    await user.page.locator("h1", { hasText: "two" }).waitFor();
    await user.submit("Delete");
    assert.ok(!(await vmNames()).includes("two"));
    assert.notEqual((await lunvm("show", "one")).id, id);
    await lunvm("delete", "one");
});

await browserCase("a stopped server is reported, and an ended session leads to the login", async (user) => {
    await user.open("vms", "web");
    await user.seeState("Running");
    await shell("web_stop", "n1");
    try {
        await user.see("The connection to n1 is lost");
        await user.expectDisabled(user.button("Shut down"), "No connection to the server");
    } finally {
        await shell("web_start", "n1");
    }
    await user.page.locator(".banners .alert").waitFor({ state: "detached" });
    await shell("on", "n1", "find", "/run/lunvm-web/sessions", "-type", "f", "-delete");
    await user.see("Your session has ended");
    await user.logIn("admin");
    await user.seeState("Running");
});

await closeBrowser();
