// SPDX-License-Identifier: Apache-2.0
// A job in restic, a guest's files, and a salvage. It runs after api/guest_files.ts, in tests/web/test-guest-files.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

import { browserCase, closeBrowser, PICTURES, type User } from "./browser";
import { lunvm, shell } from "./cluster";

const APPLIANCE_MS = 600000;
const job = async (name: string) => (await lunvm("backup-job", "list")).find((each) => each.name === name);

async function look(user: User, name: string): Promise<void> {
    await user.page.screenshot({ path: `${PICTURES}/backup-${name}.png` });
    await user.expectNoSidewaysScrolling();
}

async function download(user: User, item: string, name: string) {
    const [file] = await Promise.all([user.page.waitForEvent("download"), user.choose(item, `Actions for ${name}`)]);
    return file;
}

async function openSeries(user: User, place: string): Promise<string> {
    await user.open("protection", "backups", place);
    await user.follow("db", user.main);
    return `Actions for backup ${(await lunvm("catalog", "show", place, "db"))[0].id}`;
}

await browserCase("a job in restic gets retention and exclusions, and is pruned", async (user) => {
    await user.open("protection", "jobs");
    await user.choose("Edit", "Actions for daily");
    await user.submit("Save", { "Compress with zstd": true });
    assert.equal((await job("daily")).compress, true);
    await user.click("Create job");
    await user.fill({ Name: "offsite", Place: "far", "All VMs": true, "Start time (UTC)": "1:30", Weekly: "4" });
    await user.fill({ "Excluded VMs": "mail", "Excluded disks": "db:disk1.raw", "Read each backup back": false });
    await look(user, "job-dialog");
    await user.submit("Create");
    await lunvm("backup-job", "run", "offsite");
    await user.follow("offsite");
    await user.see("At least the last 7, 4 weekly");
    await user.see("mail, db:disk1.raw");
    await user.choose("Edit", "Actions");
    await user.submit("Save", { "Excluded VMs": "", Weekly: "0" });
    const { excluded_vms, excluded_disks, keep_weekly } = await job("offsite");
    assert.deepEqual([excluded_vms.length, excluded_disks.length, keep_weekly], [0, 1, 0]);
    await user.choose("Prune", "Actions");
    await user.submit("Prune");
});

await browserCase("a VM's figures are shown, and no meter for a place of unknown size", async (user) => {
    const offsite = await job("offsite");
    Object.assign(offsite.vms[0], { last_bytes: 3 << 20, last_duration_ms: 42000, good_backups: 17, damaged_backups: 2 });
    await user.page.route("**/backup-jobs", (route) => route.fulfill({ json: [offsite] }));
    await user.open("protection", "jobs", "offsite");
    for (const figure of [/^3 MiB$/, /^42/, /^17$/, /^2$/]) await user.see(figure, user.row("db"));
    await look(user, "job");

    const json = { ...(await lunvm("catalog", "list", "far")), size_bytes: 0, available_bytes: 0 };
    await user.page.route("**/far/catalog", (route) => route.fulfill({ json }));
    await user.follow("far");
    await user.row("once").waitFor();
    assert.equal(await user.main.getByRole("meter").count(), 0);
});

await browserCase("a guest's files are browsed and downloaded", async (user) => {
    const menu = await openSeries(user, "far");
    await user.see("without disk1.raw");
    await user.choose("Browse files", menu);
    await user.click("Browse files", user.dialog);
    await user.row("ext4, data").waitFor({ timeout: APPLIANCE_MS });
    await user.follow("sda");
    const archive = await download(user, "Download as tar", "etc");
    assert.equal(archive.suggestedFilename(), "etc.tar");
    assert.match(await shell("tar", "-tf", await archive.path()), /numbers/);
    await user.follow("etc");
    await user.see("link to numbers");
    await look(user, "files");
    const file = await download(user, "Download", "<img src=x> 100%#?");
    assert.equal(readFileSync(await file.path(), "utf8"), "markup\n");
    await user.click("Close backup");
    await user.see("Backups of db by offsite");
});

await browserCase("a damaged backup is salvaged with its warnings, and deleted", async (user) => {
    const menu = await openSeries(user, "vault");
    await user.click("Restore", user.row("Damaged"));
    await user.submit("Restore", { Name: "saved", "As a copy": true, "Salvage what is intact": true });
    await user.see("disk0.raw has lost");
    await user.page.goBack();
    await user.choose("Delete", menu);
    await look(user, "salvage");
    await user.submit("Delete");
    assert.deepEqual(await lunvm("catalog", "show", "vault", "db"), []);
});

await closeBrowser();
