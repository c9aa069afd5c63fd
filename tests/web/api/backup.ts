// SPDX-License-Identifier: Apache-2.0
// Backup jobs, their catalog, and scheduled snapshots. tests/backup/test-jobs has the details of the jobs.
import assert from "node:assert/strict";
import { testCase } from "../lib/tap.ts";
import { Client, pool, vmPath } from "./lib/client.ts";
import { mount, on, runDir, volume } from "./lib/cluster.ts";
import { testCoverage } from "./lib/coverage.ts";
import type { Json } from "./lib/document.ts";
import { makeUser } from "./lib/people.ts";

const admin = await Client.login("n1", "admin");
const disk = (vm: string) => `${mount}/vms/${vm}/disk0.raw`;
for (const name of ["db", "mail"]) await admin.createVm(name);
await on("n2", "lunvm", "label", "db", "--tag", "gold");
await on("n2", "dd", "if=/dev/urandom", `of=${disk("db")}`, "bs=64k", "count=2", "conv=notrunc,fsync");

await testCase("a job backs VMs up, and a backup is verified and restored", async () => {
    assert.deepEqual((await admin.get("/places")).map((place: Json) => place.kind), ["datastore", "vmfs", "backup"]);
    await admin.run("POST", "/backup-jobs", { name: "daily", place: "vault", vms: ["mail"], tags: ["gold"], at: "01:30" });
    await admin.run("PATCH", "/backup-jobs/daily", { keep: 3, verify: false });
    for (let round = 0; round < 2; round++) await admin.run("POST", "/backup-jobs/daily/run");
    const [job] = await admin.get("/backup-jobs");
    assert.deepEqual([job.state, job.keep, job.verify, job.offset_seconds, job.vms.length], ["ok", 3, false, 5400, 2]);

    const { id } = (await admin.get("/places/vault/catalog")).series.find((series: Json) => series.vm === "db");
    const backups = () => admin.get(`/places/vault/catalog/${id}`);
    const [full, last] = await backups();
    assert.deepEqual([full.full, last.full, last.verified], [true, false, null]);
    await admin.run("POST", `/places/vault/backups/${last.id}/verify`);
    assert.ok((await backups())[1].verified >= last.time);
    await admin.fails(/already exists/, "POST", `/places/vault/backups/${last.id}/restore`, { name: "db" });
    await admin.run("POST", `/places/vault/backups/${last.id}/restore`, { name: "db-old", copy: true });
    await on("n2", "cmp", disk("db"), disk("db-old"));
});

await testCase("a user with one tag sees the job of that VM, and nothing of the other VMs", async () => {
    const user = await makeUser(admin, "dba", { role: "operator", tag: "gold" });
    const jobs = await user.get(`${vmPath("db")}/backup-jobs`);
    assert.deepEqual(jobs.map((job: Json) => job.name), ["daily"]);
    assert.doesNotMatch(JSON.stringify(jobs), /mail/);
    for (const route of ["/backup-jobs", "/places", "/places/vault/catalog", "/schedules"]) await user.expect(403, "GET", route);
});

await testCase("a place is a registered name, and never a path", async () => {
    const path = encodeURIComponent(`${runDir}/vault`);
    await admin.expect(400, "GET", `/places/${path}/catalog`);
    await admin.fails(/invalid name/, "POST", "/backup-jobs", { name: "other", place: `${runDir}/vault`, all: true });
    await admin.fails(/of the kind datastore/, "POST", "/backup-jobs", { name: "other", place: "nfs", all: true });
});

await testCase("retention, compression and exclusions are set, and an exclusion stays on the volumes", async () => {
    const route = "/backup-jobs/daily";
    const exclusions = { excluded_vms: ["db-old"], excluded_disks: [`${mount}/vms/mail:disk0.raw`] };
    await admin.run("PATCH", route, { keep_daily: 1, keep_weekly: 2, keep_monthly: 3, compress: true, ...exclusions });
    const [job] = await admin.get("/backup-jobs");
    assert.deepEqual([job.keep_daily, job.keep_weekly, job.keep_monthly, job.compress], [1, 2, 3, true]);
    assert.deepEqual([job.excluded_vms[0].directory, job.excluded_disks[0].file], [`${mount}/vms/db-old`, "disk0.raw"]);
    assert.doesNotMatch(JSON.stringify(await admin.get(`${vmPath("db")}/backup-jobs`)), /mail|db-old/);

    const outside = `${runDir}/vault`;
    const { status, json } = await admin.send("PATCH", route, { vms: [outside] });
    for (const body of [{ excluded_vms: [outside] }, { excluded_disks: [`${outside}:disk0.raw`] }])
        assert.equal((await admin.expect(status, "PATCH", route, body)).json.error, json.error ?? "a refusal");
    for (const value of ["mail", "..:disk0.raw", `mail:${outside}`]) await admin.expect(400, "PATCH", route, { excluded_disks: [value] });
    await admin.run("PATCH", route, { exclude_nothing: true, excluded_vms: ["db-old"], keep_daily: 0, keep_weekly: 0, keep_monthly: 0 });
    assert.deepEqual((await admin.get("/backup-jobs"))[0].excluded_disks, []);
});

await testCase("a damaged backup is salvaged with warnings and deleted, and a job is pruned", async () => {
    const backups = (vm: string) => admin.get(`/places/vault/catalog/${vm}`);
    await admin.run("POST", "/backup-jobs/daily/run", { full: true });
    const [full, , newest] = await backups("db");
    const route = `/places/vault/backups/${full.id}`;
    await on("n2", "dd", "if=/dev/zero", `of=${full.file}`, "bs=1", "count=64", `seek=${full.bytes - 9000}`, "conv=notrunc");
    await admin.fails(/damaged/, "POST", `${route}/restore`, { name: "saved" });
    const { warnings } = await admin.run("POST", `${route}/restore`, { name: "saved", copy: true, salvage: true });
    assert.match(warnings.join(), /disk0.raw has lost/);
    assert.match((await admin.send("DELETE", `${route}?wait=60`)).json.error, /1 later backup depends/);
    await admin.expect(200, "DELETE", `${route}?wait=60&with_increments`);
    const marks = async () => (await backups("db")).map((backup: Json) => backup.deleted);
    assert.deepEqual(await marks(), [true, true, false]);
    await admin.run("POST", `${route}/undelete`);
    assert.deepEqual(await marks(), [false, false, false]);
    await admin.expect(200, "DELETE", `${route}?wait=60&with_increments`);

    await admin.run("PATCH", "/backup-jobs/daily", { keep: 1 });
    assert.equal((await backups("mail")).length, 3);
    await admin.run("POST", "/backup-jobs/daily/prune");
    assert.equal((await backups("mail")).length, 3, "the former retention still applies");
    await on("n2", "lunvm", "backup-job", "prune", "daily", "--now");
    assert.equal((await backups("mail")).length, 1);
    assert.deepEqual((await backups("db")).map((backup: Json) => backup.id), [newest.id]);
});

await testCase("a job backs up one of its VMs", async () => {
    const [before] = await admin.get("/backup-jobs");
    const newest = async () => JSON.parse(await on("n2", "lunvm", "catalog", "show", "vault", "mail", "--json")).at(-1).id;
    const earlier = await newest();
    await admin.run("POST", "/backup-jobs/daily/run", { vm: "mail" });
    assert.notEqual(await newest(), earlier);
    assert.equal((await admin.get("/backup-jobs"))[0].last_success, before.last_success);
});

await testCase("the backups outlast their job until they are deleted", async () => {
    const series = async () => JSON.parse(await on("n2", "lunvm", "catalog", "list", "vault", "--json")).series;
    await admin.run("DELETE", "/backup-jobs/daily");
    const [first, second] = await series();
    await admin.run("DELETE", `/places/vault/catalog/${first.id}`);
    assert.deepEqual((await series()).map((row: Json) => row.deleted_count), [first.count, 0]);
    await admin.run("POST", `/places/vault/catalog/${first.id}/undelete`);
    assert.deepEqual(await series(), [first, second]);
});

await testCase("snapshot schedules are set, listed and removed", async () => {
    const route = `${vmPath("db")}/schedules`;
    await admin.run("PUT", route, { name: "hourly", interval: "1h", keep: 3 });
    await admin.run("PUT", `${vmPath("mail")}/schedules`, { interval: "1d", keep: 2 });
    await on("n2", "lunfs", "schedule", "run-due");
    const rows = (await admin.get(route)).map((row: Json) => [row.name, row.interval_seconds, row.snapshots.length]);
    assert.deepEqual(rows, [["hourly", 3600, 1]]);
    assert.equal((await admin.get("/schedules")).length, 2);
    await admin.expect(200, "DELETE", `${route}?wait=60&name=hourly`);
    await admin.expect(200, "DELETE", `/schedules?wait=60&directory=${encodeURIComponent(`${mount}/vms/mail`)}`);
    assert.deepEqual(JSON.parse(await on("n2", "lunfs", "schedule", "list", "--json")), []);
});

await testCase("the state of the quotas is told also while they are off", async () => {
    assert.equal((await admin.get(`${volume}/quotas/state`)).phase, "off");
    await admin.run("POST", `${volume}/quotas/enable`);
    assert.equal((await admin.get(`${volume}/quotas/state`)).phase, "on");
});

await testCoverage("backup");
pool.destroy();
