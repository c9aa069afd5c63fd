// SPDX-License-Identifier: Apache-2.0
// Users and permissions on a node whose LUN hangs, or that lacks their volume.
import assert from "node:assert/strict";
import { testCase, waitFor } from "../lib/tap.ts";
import { Client, password } from "./lib/client.ts";
import { mount, on, runDir, shell } from "./lib/cluster.ts";
import { PASSWORD, logIn, makeUser } from "./lib/people.ts";

const admin = await Client.login("n1", "admin");
await admin.createVm("mine", { folder: "team" });

await testCase("a host that has only another volume does not begin a second file of users", async () => {
    const other = `${runDir}/other`;
    await on("n1", "sh", "-ec", 'mkdir "$0"; truncate -s 256M "$0.lun"; mkfs.lunfs -q "$0.lun"; mount.lunfs "$0.lun" "$0" -o local,log="$0.log"', other);
    try {
        await makeUser(admin, "dora", { role: "administrator" });
        await waitFor("the sign", () => on("n1", "grep", "-c", mount, `${other}/.lunvm/store/home.json`), 120);
        const script = 'umount --lazy "$0"; mount -t tmpfs lunfs-test /var/lib/lunvm-web; lunvm-web permission grant viewer operator';
        await assert.rejects(on("n1", "unshare", "--mount", "sh", "-ec", script, mount), /users are on the volume that other hosts have at/);
        await on("n1", "test", "!", "-e", `${other}/.lunvm/people`);
    } finally {
        await waitFor("the volume to be unmounted", () => on("n1", "umount", other).then(() => true));
    }
});

await testCase("while its LUN hangs, a node lets only root log in, and takes every permission for viewer", async () => {
    await makeUser(admin, "erin", { role: "operator", folder: "team" });
    const stalled = await logIn("n3", "erin");
    const local = await Client.login("n3", "admin");
    await shell('echo "root:$1" | chpasswd', PASSWORD);
    await shell("web_lun_stall n3");
    try {
        await waitFor("the stall", async () => (await local.get("/status")).volumes[0].state !== "running");
        for (const [user, word] of [["erin", PASSWORD], ["erin", "wrong"], ["admin", await password("admin")]])
            await new Client("n3").refuses(503, /cannot read the cluster's users/, "POST", "/session", { user, password: word });
        assert.equal((await (await logIn("n3", "root")).get("/session")).role, "administrator");
        assert.deepEqual((await stalled.get("/session")).permissions, [{ role: "viewer", folder: "team", tag: null }]);
        await stalled.refuses(503, /cannot check the permissions/, "POST", "/vms/mine/start");
        await local.refuses(503, /cannot use/, "PUT", "/users/erin/permissions", { role: "viewer" });
    } finally {
        await shell("web_lun_resume n3");
    }
    await waitFor("the permission", async () => (await stalled.get("/session")).permissions[0].role === "operator", 90);
});

await testCase("while its LUN hangs, a node learns who has been disabled, and lets a group only view, fence and thaw", async () => {
    const local = await Client.login("n3", "admin");
    const volume = `/volumes/${encodeURIComponent(mount)}`;
    await shell("web_lun_stall n3");
    try {
        await waitFor("the stall", async () => (await local.get("/status")).volumes[0].state !== "running");
        assert.equal((await local.get("/session")).role, "administrator");
        await local.refuses(503, /cannot check the permissions/, "POST", "/hosts/n2/maintenance");
        await local.expect(202, "POST", `${volume}/thaw`);
        await local.expect(202, "POST", `${volume}/nodes/absent/fence`);
        await on("n1", "timeout", "100", "lunvm-web", "user", "disable", "admin");
        await local.refuses(401, /session has ended/, "POST", `${volume}/nodes/absent/fence`);
    } finally {
        await shell("web_lun_resume n3");
    }
});

process.exit();
