// SPDX-License-Identifier: Apache-2.0
// Backup jobs, their catalog, scheduled snapshots, and the operations on a volume.
import assert from "node:assert/strict";

import { waitFor } from "../lib/tap";
import { browserCase, closeBrowser, type User } from "./browser";
import { lunvm, makeVm, MOUNT, OPERATOR, script, shell } from "./cluster";

const lunfs = async (...words: string[]) => JSON.parse(await shell("on", "n2", "lunfs", ...words, "--json"));
const backups = (vm: string) => lunvm("catalog", "show", "vault", vm);

async function runJob(user: User, count: number): Promise<void> {
    await user.choose("Run now", "Actions for nightly");
    const isDone = async () => (await backups("db")).length === count && (await lunvm("backup-job", "list"))[0].state === "ok";
    await waitFor(`backup ${count}`, isDone);
    await user.see("OK", user.row("nightly"));
}

await makeVm("db", "n3");
await makeVm("mail");
await lunvm("label", "mail", "--tag", "gold");
await script('dd if=/dev/urandom of="$0/vms/mail/disk0.raw" bs=64k count=2 conv=notrunc,fsync');

await browserCase("a backup job is created, changed and run", async (user) => {
    await user.follow("Protection");
    await user.click("Create job");
    await user.fill({ Name: "nightly", VMs: " db \n\n", Tags: "Gold", "Start time (UTC)": "25:00" });
    await user.click("Create", user.dialog);
    await user.see("25:00", user.dialog.getByRole("alert"));
    await user.submit("Create", { "Start time (UTC)": "1:30" });
    await user.see("Every 1d at 01:30 UTC", user.row("nightly"));
    await user.choose("Edit", "Actions for nightly");
    await user.submit("Save", { "Backups to keep": "3", "Read each backup back": false });
    const [job] = await lunvm("backup-job", "list");
    assert.deepEqual([job.keep, job.verify, job.tags, job.vms.length], [3, false, ["gold"], 2]);

    await user.choose("Edit", "Actions for nightly");
    await user.fill({ "Backups to keep": "4" });
    await lunvm("backup-job", "set", "nightly", "--keep", "9");
    await user.click("Save", user.dialog);
    await user.see("This has been changed elsewhere", user.dialog);
    await user.see("nothing was saved", user.dialog);
    assert.equal((await lunvm("backup-job", "list"))[0].keep, 9);
    await user.submit("Save", { "Save my changes all the same": true });
    assert.equal((await lunvm("backup-job", "list"))[0].keep, 4);
    await runJob(user, 1);
    await runJob(user, 2);
    assert.deepEqual((await backups("db")).map(({ full }) => full), [true, false]);
});

await browserCase("a backup is verified and restored as a copy, and a damaged one is marked", async (user) => {
    await user.open("vms", "mail", "protection");
    await user.follow("Show backups");
    const row = user.row("Incremental");
    await user.see("Not verified", row);
    await user.click("Verify", row);
    await user.see(/^Verified/, row);
    await user.click("Restore", row);
    await user.submit("Restore", { Name: "mail-old", "As a copy": true });
    await user.seeState("Stopped");
    await script('qemu-img compare -f raw -F raw "$0/vms/mail/disk0.raw" "$0/vms/mail-old/disk0.raw"');

    await script('printf broken | dd of="$1" bs=1 seek=300 conv=notrunc', (await backups("mail"))[0].file);
    await user.page.goBack();
    await user.click("Verify", row);
    await user.see("Damaged", user.row("Full"));
    await user.click("Delete all");
    await user.submit("Delete all");
    await user.see("2 deleted", user.row("mail"));
    await user.page.goBack();
    await user.choose("Undelete", `Actions for backup ${(await backups("mail"))[0].id}`);
    await user.see("Damaged", user.row("Full"));
    assert.deepEqual((await backups("mail")).map(({ deleted }) => deleted), [false, false]);
});

await browserCase("a job that fails says why, and its removal keeps the backups", async (user) => {
    await shell("on", "n1", "sh", "-c", 'mount -t tmpfs lunfs-test "$RUN_DIR/vault"');
    await user.open("protection", "jobs");
    await user.choose("Run now", "Actions for nightly");
    await user.see("is not mounted on this host");
    await shell("on", "n1", "sh", "-c", 'umount "$RUN_DIR/vault"');
    await user.choose("Remove", "Actions for nightly");
    await user.submit("Remove");
    await user.see("No jobs.");
    assert.equal((await backups("db")).length, 2);
});

await browserCase("snapshots are scheduled on a VM's page, and the schedule is removed from the list", async (user) => {
    await user.open("vms", "db", "protection");
    await user.click("Add schedule");
    await user.submit("Schedule", { Interval: "2 h", "Snapshots to keep": "5" });
    await script("lunfs schedule run-due");
    await user.open("protection", "snapshots");
    await user.see("1 of 5", user.row("hourly"));
    await user.choose("Edit", "Actions for hourly of db");
    await user.submit("Save", { "Snapshots to keep": "6" });
    assert.deepEqual((await lunfs("schedule", "list")).map((row) => [row.interval_seconds, row.keep]), [[7200, 6]]);
    await user.choose("Remove", "Actions for hourly of db");
    await lunvm("rename", "db", "former");
    await makeVm("db");
    await lunfs("schedule", "add", `${MOUNT}/vms/db`, "--name=hourly", "--interval=1h", "--keep=1");
    await user.submit("Remove");
    assert.deepEqual((await lunfs("schedule", "list")).map((row) => row.directory), [`${MOUNT}/vms/db`], "the namesake's");
    await lunvm("delete", "db", "--yes");
    await lunvm("rename", "former", "db");
}, { user: OPERATOR });

await browserCase("the volume is scrubbed, trimmed and grown", async (user) => {
    const before = (await lunfs("info", MOUNT)).size_bytes;
    await user.open("storage", MOUNT, "maintenance");
    await shell("sh", "-c", 'truncate --size +512M "$RUN_DIR/lun"');
    for (const [verb, result] of [["Scrub", /No problems in/], ["Trim", /were discarded/], ["Grow", /has 2.5 GiB/]] as const) {
        await user.click(verb);
        await user.submit(verb);
        await user.see(result, user.card(verb));
    }
    assert.equal((await lunfs("info", MOUNT)).size_bytes, before + (512 << 20));
});

await browserCase("a quota is set, enforced and lifted", async (user) => {
    const write = () => script('dd if=/dev/zero of="$0/team/file" bs=1M count=16 conv=fsync');
    await script('mkdir "$0/team" && chattr -p 7 +P "$0/team"');
    await user.open("storage", MOUNT, "quotas");
    await user.click("Turn on");
    await user.submit("Turn on");
    await user.click("Set a quota");
    await user.submit("Save", { "Name or number": "7", "Hard limit": "8 MiB" });
    await user.see("8 MiB", user.row("Project 7"));
    await assert.rejects(write(), /quota exceeded|No space/);
    await user.click("Edit", user.row("Project 7"));
    await user.submit("Save", { "Hard limit": "" });
    await write();
    await user.click("Turn off");
    await user.submit("Turn off");
    await user.see("Quotas are off");
});

await closeBrowser();
