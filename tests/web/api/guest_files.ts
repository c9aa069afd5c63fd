// SPDX-License-Identifier: Apache-2.0
// A guest's files in a backup, and the catalog of restic. It leaves the backup in "vault" damaged.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { testCase, waitFor } from "../lib/tap.ts";
import { Client, pool, withPath } from "./lib/client.ts";
import { mount, on, OPERATOR, runDir } from "./lib/cluster.ts";
import { testCoverage } from "./lib/coverage.ts";
import type { Json } from "./lib/document.ts";
import { makeUser } from "./lib/people.ts";

const admin = await Client.login("n1", "admin");
await admin.run("POST", "/backup-jobs", { name: "daily", place: "vault", vms: ["db"], tags: ["gold"], enabled: false });
await admin.run("POST", "/backup-jobs/daily/run");
const [backup] = await admin.get("/places/vault/catalog/db");
const route = `/places/vault/backups/${backup.id}`;
const content = (path: string) => withPath(`${route}/files/content`, path);
const event = (line: RegExp) => waitFor(`the event ${line}`, async () => line.test(await on("n2", "lunfs", "events", mount)));

const stream = readFileSync(backup.file);
stream.write("broken", stream.indexOf("the middle"));
writeFileSync(backup.file, stream);

await testCase("a place of restic and its backups are listed", async () => {
    assert.deepEqual((await admin.get("/places")).map((place: Json) => place.kind), ["restic", "backup"]);
    await admin.run("POST", "/backup-jobs", { name: "once", place: "far", vms: ["mail"], enabled: false, verify: false });
    await admin.run("POST", "/backup-jobs/once/run");
    assert.equal((await admin.get("/places/far/catalog")).series.length, 1);
    assert.equal((await admin.get("/places/far/catalog/mail"))[0].file, "");
});

await testCase("an open backup is listed and downloaded, and the events name the user", async () => {
    await admin.refuses(409, /is not open/, "GET", `${route}/files`);
    const { id } = (await admin.expect(202, "POST", `${route}/open`)).json;
    await waitFor("the appliance", async () => (await admin.get(`/tasks/${id}`)).state !== "running", 600);
    assert.equal((await admin.get(`${route}/files`)).entries[0].label, "data");
    assert.equal((await admin.get(withPath(`${route}/files`, "/sda/etc"))).entries.length, 4);
    for (const name of ["numbers", "empty"])
        assert.ok((await admin.expect(200, "GET", content(`/sda/etc/${name}`))).bytes.equals(readFileSync(`${runDir}/tree/etc/${name}`)));
    await admin.refuses(409, /must begin with/, "GET", content(`${runDir}/tree/etc/numbers`));
    await event(/admin.*extracted \/sda\/etc\/numbers/);
    await event(/admin.*listed .*\/sda\/etc/);
});

await testCase("only a user who may restore the backup reads its files", async () => {
    await on("n2", "lunvm", "label", "db", "--tag", "gold");
    for (const user of [await Client.login("n1", OPERATOR), await makeUser(admin, "dba", { role: "administrator", tag: "gold" })]) {
        for (const verb of ["restore", "open", "close"]) await user.expect(403, "POST", `${route}/${verb}`);
        for (const path of [`${route}/files`, content("/sda/etc/numbers")]) await user.expect(403, "GET", path);
    }
});

await testCase("an abandoned download is recorded, and one that meets damage breaks off", async () => {
    const abandoned = admin.open("GET", content("/sda/large")).end();
    await once(abandoned, "response");
    abandoned.destroy();
    await event(/admin.*extract \/sda\/large/);
    await assert.rejects(admin.send("GET", content("/sda/large")), /aborted/);
    assert.match((await admin.get("/places/vault/catalog/db"))[0].problem, /damaged/);
    await admin.run("POST", `${route}/close`);
    await admin.refuses(409, /is not open/, "GET", content("/sda/etc/numbers"));
});

await testCoverage("guest_files");
pool.destroy();
