// SPDX-License-Identifier: Apache-2.0
// Dialogs say what they will do, and pages follow what has happened elsewhere.
import assert from "node:assert/strict";

import { waitFor } from "../lib/tap";
import { browserCase, closeBrowser } from "./browser";
import { expectVm, lunvm, makeVm, MOUNT, RUN_DIR, script, shell } from "./cluster";

await makeVm("app");
await makeVm("spare");

await browserCase("a double click starts one task, and an export and a revert say what they take", async (user) => {
    const starts: string[] = [];
    user.page.on("request", (request) => void (request.url().endsWith("/start") && starts.push(request.url())));
    await user.open("vms", "app");
    await user.button("Start").dblclick();
    await expectVm("app", { status: "running" });
    await user.seeState("Running");
    assert.equal(starts.length, 1);

    await lunvm("snapshot", "create", "app", "live", "--memory");
    await user.choose("Export as OVA");
    await user.dialog.locator("option:checked", { hasText: "Snapshot live" }).waitFor({ state: "attached" });
    await user.click("Cancel", user.dialog);

    await lunvm("stop", "app", "--force");
    await user.seeState("Stopped");
    await user.follow("Snapshots");
    await user.click("Revert", user.row("live"));
    await user.see("so the VM starts", user.dialog);
});

await browserCase("a schedule refuses seconds, and says how many snapshots a smaller number deletes", async (user) => {
    await user.open("vms", "app", "protection");
    await user.click("Add schedule");
    await user.fill({ Interval: "24" });
    await user.click("Schedule", user.dialog);
    await user.see("at least", user.dialog.getByRole("alert"));
    await user.submit("Schedule", { Interval: "1h" });
    await user.page.route("**/schedules", async (route) => {
        const [schedule] = await (await route.fetch()).json();
        await route.fulfill({ json: [{ ...schedule, snapshots: ["a", "b", "c", "d", "e"] }] });
    });
    await user.see("5 of 24");
    await user.choose("Edit", "Actions for hourly of app");
    await user.fill({ "Snapshots to keep": "2" });
    await user.see("3 snapshots will be deleted", user.dialog);
    await user.page.unrouteAll({ behavior: "ignoreErrors" });
});

await browserCase("a VM's backup has failed when its job could not reach the place", async (user) => {
    await lunvm("backup-job", "add", "nightly", "--place", "vault", "--vm", "app", "--interval", "300d");
    await waitFor("a backup", async () => (await lunvm("backup-job", "run", "nightly"), true));
    await user.open("vms", "app", "protection");
    await user.see("OK", user.row("nightly"));
    const { path } = (await lunvm("place", "list")).find(({ name }) => name === "vault");
    await shell("on", "n2", "mount", "--bind", `${RUN_DIR}/n2/log`, path);
    await assert.rejects(lunvm("backup-job", "run", "nightly"));
    await shell("on", "n2", "umount", path);
    await user.see("Failed", user.row("nightly"));
    await user.see("vault", user.row("nightly"));
});

await browserCase("an error names the field, and a VM from a cloud image gets a screen", async (user) => {
    await script('truncate -s 8M "$0/cloud.raw"');
    await user.follow("VMs");
    await user.click("Create");
    await user.fill({ Name: "cloud", Image: `${MOUNT}/cloud.raw`, Memory: "512" });
    await user.click("Create", user.dialog);
    await user.see("invalid “Memory” '512'", user.dialog.getByRole("alert"));
    await user.submit("Create", { Memory: "64M" });
    await expectVm("cloud", { display: "vga" });
    await lunvm("delete", "cloud");
});

await browserCase("the space of a volume is measured", async (user) => {
    await script('head -c 3M /dev/urandom > "$0/large.iso"; sync "$0/large.iso"');
    await user.open("storage", MOUNT, "space");
    await user.click("Measure");
    await user.see("3 MiB", user.row("large.iso", user.card("Files")));
    await user.see("vms/app/.snapshots/live", user.card("Snapshots"));
    await user.follow("vms/app", user.card("VMs, with their snapshots"));
    await user.seeState("Stopped");
});

await browserCase("the list keeps its search, and a VM that is deleted elsewhere is gone", async (user) => {
    await user.follow("VMs");
    await user.page.getByLabel("Search names and notes").fill("spa");
    await user.see("1 of 2 VMs");
    await user.follow("spare");
    await user.choose("Clone");
    await user.fill({ "Name of the clone": ".hidden" });
    await user.click("Clone", user.dialog);
    await user.see("begin with a dot", user.dialog.getByRole("alert"));
    await user.click("Cancel", user.dialog);
    await user.page.goBack();
    await user.see("1 of 2 VMs");

    await user.page.getByLabel("Select spare").check();
    await user.see("1 selected");
    const other = await user.page.context().newPage();
    await other.goto(`${user.url}/#/vms/spare`);
    await other.getByRole("button", { name: "Start", exact: true }).waitFor();
    await lunvm("delete", "spare");
    await other.getByRole("button", { name: "Start", exact: true }).waitFor({ state: "detached" });
    await other.getByText(/no (such )?VM/i).first().waitFor();
    await user.page.bringToFront();
    await user.page.getByText("1 selected").waitFor({ state: "detached" });
});

await closeBrowser();
