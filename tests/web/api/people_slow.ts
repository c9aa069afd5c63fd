// SPDX-License-Identifier: Apache-2.0
// Users and permissions on a node whose LUN hangs, and beside an earlier release of lunvm-web.
import assert from "node:assert/strict";
import { once } from "node:events";
import { testCase, waitFor } from "../lib/tap.ts";
import { codeOf, presentStep } from "../lib/totp.ts";
import { Client, password } from "./lib/client.ts";
import { mount, on, runDir, shell } from "./lib/cluster.ts";
import { PASSWORD, grant, logIn, makeToken, makeUser } from "./lib/people.ts";

const admin = await Client.login("n1", "admin");
await admin.createVm("mine", { folder: "team" });

await testCase("an earlier release accepts no stored user as an account of that name, and gives no permission", async () => {
    const token = await makeToken(await makeUser(admin, "dora", { role: "administrator" }), "administrator", "n2");
    await grant(admin, "viewer", { role: "operator", folder: "team" });
    const clients = [token, await logIn("n2", "dora"), await Client.login("n2", "viewer")];
    for (const client of clients) client.agent = false; // the pool's connections end with the service
    await shell('web_stop n2; _web_account dora --gid nogroup --groups lunvm-admin; PATH=$1:$PATH web_start n2', process.env.OLD!);
    // Its errors have no code, so they are not checked against today's document.
    const replies = await Promise.all(clients.map((client) => once(client.open("POST", "/vms/mine/start", { "Content-Length": "0" }).end(), "response")));
    assert.deepEqual(replies.map(([reply]) => reply.resume().statusCode), [401, 401, 403]);
});

await testCase("a host that has only another volume does not begin a second file of users", async () => {
    const other = `${runDir}/other`;
    await on("n1", "sh", "-ec", 'mkdir "$0"; truncate -s 256M "$0.lun"; mkfs.lunfs -q "$0.lun"; mount.lunfs "$0.lun" "$0" -o local,log="$0.log"', other);
    try {
        await waitFor("the sign", () => on("n1", "grep", "-c", mount, `${other}/.lunvm/people-volume.json`), 120);
        const script = 'umount --lazy "$0"; mount -t tmpfs lunfs-test /var/lib/lunvm-web; lunvm-web permission grant viewer operator';
        await assert.rejects(on("n1", "unshare", "--mount", "sh", "-ec", script, mount), /users are on the volume that other hosts have at/);
        await on("n1", "test", "!", "-e", `${other}/.lunvm/people`);
    } finally {
        await waitFor("the volume to be unmounted", () => on("n1", "umount", other).then(() => true));
    }
});

await testCase("while its LUN hangs, a node asks for codes and takes every permission for viewer", async () => {
    const session = await makeUser(admin, "erin", { role: "operator", folder: "team" });
    const { key } = (await session.expect(200, "POST", "/account/totp", { password: PASSWORD })).json;
    await session.expect(200, "PUT", "/account/totp", { code: codeOf(key, (await presentStep()) - 1) });
    await waitFor("n3, which has had no request, to copy the users", () => on("n3", "grep", "-c", key, "/var/lib/lunvm-web/people.json"));
    await shell("web_lun_stall n3");
    let stalled: Client;
    try {
        await waitFor("the stall", async () => (await (await Client.login("n3", "admin")).get("/status")).volumes[0].state !== "running");
        await new Client("n3").refuses(401, /code/, "POST", "/session", { user: "erin", password: PASSWORD });
        const code = codeOf(key, await presentStep());
        stalled = await logIn("n3", "erin", { code });
        await new Client("n3").refuses(401, /has been used/, "POST", "/session", { user: "erin", password: PASSWORD, code });
        assert.deepEqual((await stalled.get("/session")).permissions, [{ role: "viewer", folder: "team", tag: null }]);
        await stalled.refuses(503, /cannot check the permissions/, "POST", "/vms/mine/start");
        const local = await logIn("n3", "admin", { password: await password("admin") });
        await local.refuses(503, /cannot use/, "PUT", "/users/erin/permissions", { role: "viewer" });
    } finally {
        await shell("web_lun_resume n3");
    }
    await waitFor("the permission", async () => (await stalled.get("/session")).permissions[0].role === "operator", 90);
});

await testCase("while its LUN hangs, a node learns who has been disabled, and lets a group only view, fence and thaw", async () => {
    const local = await Client.login("n3", "admin");
    await Client.login("n3", "operator");
    const volume = `/volumes/${encodeURIComponent(mount)}`;
    await shell("web_lun_stall n3");
    try {
        await waitFor("the stall", async () => (await local.get("/status")).volumes[0].state !== "running");
        assert.equal((await local.get("/session")).role, "administrator");
        await local.refuses(503, /cannot check the permissions/, "POST", "/hosts/n2/maintenance");
        await local.expect(202, "POST", `${volume}/thaw`);
        await local.expect(202, "POST", `${volume}/nodes/absent/fence`);
        const disable = (name: string) => on("n1", "timeout", "100", "lunvm-web", "user", "disable", name);
        await disable("operator");
        await new Client("n3").refuses(403, /is disabled/, "POST", "/session", { user: "operator", password: await password("operator") });
        await disable("admin");
        await local.refuses(401, /session has ended/, "POST", `${volume}/nodes/absent/fence`);
    } finally {
        await shell("web_lun_resume n3");
    }
});

process.exit();
