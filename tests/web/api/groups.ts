// SPDX-License-Identifier: Apache-2.0
// Permissions that name the groups of tests/web/directory.sh.
import assert from "node:assert/strict";
import { testCase, waitFor } from "../lib/tap.ts";
import { Client } from "./lib/client.ts";
import { on, shell } from "./lib/cluster.ts";
import type { Json } from "./lib/document.ts";
import { makeToken, makeUser } from "./lib/people.ts";
import { EventStream } from "./lib/streams.ts";

const TEAM = "/groups/Shop%20Team/permissions";
const names = async (client: Client, path: string): Promise<string[]> => (await client.get(path)).map((each: Json) => each.name).sort();

export async function testGroups(admin: Client): Promise<void> {
    await testCase("the directory's lunvm-admin counts beside the local one", async () => {
        assert.doesNotMatch(await on("n1", "getent", "group", "lunvm-admin"), /30101|ada/);
        assert.equal((await (await Client.login("n1", "ada")).get("/session")).role, "administrator");
        assert.ok((await names(admin, "/users")).includes("ada"));
        await new Client("n1").expect(401, "POST", "/session", { user: "ada", password: "of-ben" });
        await new Client("n1").refuses(403, /has no role/, "POST", "/session", { user: "ben", password: "of-ben" });
    });

    await testCase("a group's permission counts on every host, until a member leaves", async () => {
        await admin.expect(200, "PUT", TEAM, { role: "operator", folder: "shop" });
        const cleo = await Client.login("n2", "cleo");
        const [token, stream] = [await makeToken(cleo, "operator"), await EventStream.open(cleo)];
        for (const client of [cleo, token]) assert.deepEqual(await names(client, "/vms"), ["shop"]);
        assert.equal((await cleo.get("/account")).groups[0].name, "Shop Team");
        await shell("directory_member delete 'Shop Team' cleo");
        for (const client of [cleo, token]) await client.expect(401, "GET", "/vms");
        await waitFor("the stream to end", () => stream.hasEnded);
    });

    await testCase("a primary group counts, and the tag of a group's permission is guarded", async () => {
        const ben = await Client.login("n1", "ben");
        await on("n2", "lunvm-web", "permission", "add", "@everyone", "viewer", "--tag", "public");
        await on("n2", "lunvm", "label", "ledger", "--tag", "public");
        await ben.get("/vms/ledger");
        await ben.refuses(403, /goes by the tag public/, "PATCH", "/vms/shop/labels", { tag: ["public"] });
        assert.match(await on("n2", "lunvm-web", "permission", "list"), /@everyone +viewer +tag public/);
        await on("n2", "lunvm-web", "permission", "delete", "@everyone", "--tag", "public");
        await ben.expect(404, "GET", "/vms/ledger");
    });

    await testCase("a group is no user, and a stored user is in no group", async () => {
        await admin.refuses(404, /knows no group 'shoppers'/, "PUT", "/groups/shoppers/permissions", { role: "viewer" });
        await admin.refuses(400, /invalid role/, "PUT", TEAM, { role: "chief" });
        await admin.refuses(404, /has no permission/, "DELETE", TEAM);
        await admin.refuses(404, /no user/, "DELETE", "/users/group:Shop%20Team");
        assert.doesNotMatch((await names(admin, "/users")).join(), /Shop/);
        const stored = await makeUser(admin, "dirk", { role: "viewer", folder: "other" });
        await shell("_web_account dirk --gid nogroup; directory_member add 'Shop Team' dirk");
        assert.match(await on("n1", "id", "dirk"), /Shop Team/);
        assert.deepEqual(await names(stored, "/vms"), []);
    });
}

export async function testDirectoryDown(admin: Client): Promise<void> {
    await testCase("without the directory its users have no role, and local ones can revoke its groups", async () => {
        const ada = await Client.login("n1", "ada");
        await shell("directory_stop");
        await ada.expect(401, "GET", "/vms");
        assert.equal((await admin.get("/groups"))[0].known, false);
        await admin.expect(200, "DELETE", `${TEAM}?folder=shop`);
        assert.deepEqual(JSON.parse(await on("n2", "lunvm-web", "group", "list", "--json")), []);
    });
}
