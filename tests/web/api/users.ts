// SPDX-License-Identifier: Apache-2.0
// Stored users, their passwords, and second factors.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { testCase, waitFor } from "../lib/tap.ts";
import { codeOf, presentStep } from "../lib/totp.ts";
import { Client, password, withPath } from "./lib/client.ts";
import { mount, on, OPERATOR, runDir, shell } from "./lib/cluster.ts";
import type { Json } from "./lib/document.ts";
import { PASSWORD, grant, logIn, makeToken, makeUser } from "./lib/people.ts";

const STORE = `${mount}/.lunvm/people/people.json`;
const refusesLogin = (status: number, cause: RegExp, user: string, more: Json = {}, node = "n1") =>
    new Client(node).refuses(status, cause, "POST", "/session", { user, password: PASSWORD, ...more });
const forgetAttempts = () => shell("for node in n1 n2; do on $node rm -f /run/lunvm-web/logins; done");

async function testStoredUsers(admin: Client): Promise<void> {
    await testCase("a user from the command line logs in on every node, and only root reads the hash", async () => {
        await shell(`printf '\\xef\\xbb\\xbf%s\\r\\n' "$1" | on n2 lunvm-web user create ' Alice '`, PASSWORD);
        await refusesLogin(403, /has no role/, "alice");
        await on("n2", "lunvm-web", "permission", "grant", "alice", "Operator");
        for (const node of ["n1", "n2"]) assert.equal((await (await logIn(node, " ALICE ")).get("/session")).role, "operator");
        await refusesLogin(401, /^wrong user name or password$/, "alice", { password: PASSWORD.toUpperCase() });
        assert.match(await on("n1", "lunvm-web", "permission", "list"), /^alice +operator +cluster$/m);
        assert.match(await on("n1", "lunvm-web", "user", "list"), /^alice +stored +enabled +no +1$/m);
        assert.equal(await on("n1", "stat", "-c", "%U %a", STORE, "/var/lib/lunvm-web/people.json"), "root 600\nroot 600");
        assert.match(JSON.parse(await on("n1", "cat", STORE)).users.alice.password, /^\$y\$/);
        await admin.expect(403, "GET", withPath("/files/content", STORE));
        const users = await admin.get("/users");
        assert.deepEqual(users.map((user: Json) => `${user.name} ${user.group_role}`), ["admin administrator", "alice null", `${OPERATOR} operator`, "root administrator", "viewer viewer"]);
    });

    await testCase("invalid names, passwords and permissions are refused, and change nothing", async () => {
        const before = await on("n1", "cat", STORE);
        for (const name of ["", "-a", "a b", "<b>", "ä", "a".repeat(65), "a".repeat(4000)])
            await admin.refuses(400, /invalid user name/, "POST", "/users", { name, password: PASSWORD });
        for (const secret of ["short", "x".repeat(257)]) await admin.refuses(400, /8 to 256/, "POST", "/users", { name: "bob", password: secret });
        for (const name of ["alice", "root", "Guest"]) await admin.expect(409, "POST", "/users", { name, password: PASSWORD });
        for (const body of [{ role: "king" }, { role: "viewer", folder: " / " }, { role: "viewer", tag: "" }, { role: "viewer", folder: "a", tag: "b" }])
            await admin.expect(400, "PUT", "/users/alice/permissions", body);
        await admin.expect(404, "PUT", "/users/nemo/permissions", { role: "viewer" });
        await admin.expect(404, "DELETE", "/users/alice/permissions?folder=none");
        await admin.refuses(409, /account of a host/, "PUT", "/users/viewer/password", { password: PASSWORD });
        assert.equal(await on("n1", "cat", STORE), before);
    });

    await testCase("permissions that two nodes give at once are all kept", async () => {
        const clients = [admin, await Client.login("n2", "admin")];
        await Promise.all([...Array(10).keys()].map((i) => grant(clients[i % 2], "guest", { role: "viewer", tag: `t${i}` })));
        assert.equal((await (await Client.login("n2", "guest")).get("/session")).permissions.length, 10);
        await admin.expect(200, "DELETE", "/users/guest");
        await refusesLogin(403, /has no role/, "guest", { password: await password("guest") });
    });

    await testCase("a new password ends the other sessions, and a disabled user's tokens stop too", async () => {
        const [here, there] = [await logIn("n1", "alice"), await logIn("n2", "alice")];
        const token = await makeToken(here, "operator", "n2");
        await here.refuses(403, /wrong password/, "PUT", "/account/password", { password: "guess", new_password: "another one" });
        await token.refuses(403, /a token cannot/, "PUT", "/account/password", { password: PASSWORD, new_password: "another one" });
        await here.expect(200, "PUT", "/account/password", { password: PASSWORD, new_password: "another one" });
        await there.expect(401, "GET", "/session");
        assert.equal((await here.get("/account")).stored, true);
        await admin.expect(200, "PUT", "/users/alice/password", { password: PASSWORD });
        await here.expect(401, "GET", "/session");
        await token.get("/session");
        await admin.expect(200, "POST", "/users/alice/disable");
        await token.expect(401, "GET", "/session");
        await refusesLogin(403, /is disabled/, "alice");
        await admin.expect(200, "POST", "/users/alice/enable");
        await token.get("/session");
    });

    await testCase("a reused name inherits no session, token or permission", async () => {
        const session = await logIn("n1", "alice");
        const token = await makeToken(session, "operator");
        await on("n1", "cp", "-a", `${mount}/.lunvm/tokens`, `${mount}/tokens`);
        await admin.expect(200, "DELETE", "/users/alice");
        assert.deepEqual((await admin.get("/tokens")).filter((each: Json) => each.user === "alice"), []);
        await on("n1", "cp", "-aT", `${mount}/tokens`, `${mount}/.lunvm/tokens`); // as if the command had been killed halfway
        const heir = await makeUser(admin, "alice", { role: "viewer" });
        for (const client of [session, token]) await client.expect(401, "GET", "/session");
        assert.deepEqual([(await heir.get("/session")).role, await heir.get("/tokens")], ["viewer", []]);
    });

    await testCase("root's password works from the network only while there is no other administrator", async () => {
        // The other clients are relayed, and so come from the loopback address.
        const from = (source: string, password = PASSWORD) =>
            on("n1", "curl", "-sk", "--noproxy", "*", "--interface", source, "--json", JSON.stringify({ user: " root", password }), "https://127.0.0.1:7443/api/v1/session");
        const outside = await on("n1", "sh", "-c", "ip -json -4 address show eth0 | jq -r '.[0].addr_info[0].local'");
        await shell('echo "root:$1" | chpasswd', PASSWORD);
        for (const password of [PASSWORD, "wrong"]) assert.match(await from(outside, password), /only from the host itself/);
        assert.equal(JSON.parse(await from("127.0.0.1")).role, "administrator");
        await shell("usermod --lock admin");
        try {
            assert.equal(JSON.parse(await from(outside)).role, "administrator");
            await shell('echo "$1" | on n1 lunvm-web user create chief; on n1 lunvm-web permission grant chief administrator', PASSWORD);
            assert.match(await from(outside), /only from the host itself/);
        } finally {
            await shell("usermod --unlock admin; usermod --lock root");
        }
        await admin.expect(200, "DELETE", "/users/chief");
    });

    await testCase("a stored user hides a later account of that name, and gets none of its role", async () => {
        await shell("_web_account alice --gid nogroup --groups lunvm-admin; echo alice:of-the-host | chpasswd");
        await refusesLogin(401, /wrong/, "alice", { password: "of-the-host" });
        const session = await logIn("n1", "alice");
        const token = await makeToken(session, "viewer");
        assert.equal((await session.get("/session")).role, "viewer");
        await admin.expect(200, "DELETE", "/users/alice");
        for (const client of [session, token]) await client.expect(401, "GET", "/session");
        assert.equal((await (await logIn("n1", "alice", { password: "of-the-host" })).get("/session")).role, "administrator");
    });
}

async function testSecondFactor(admin: Client, user: string, secret: string): Promise<void> {
    await testCase(`a second factor for ${user}: each code counts once in the cluster, and guesses are limited`, async () => {
        const proof = { password: secret };
        const [session, other] = [await logIn("n1", user, proof), await logIn("n2", user, proof)];
        await session.refuses(403, /wrong password/, "POST", "/account/totp", { password: "guess" });
        const { key, uri, qr_rows } = (await session.expect(200, "POST", "/account/totp", proof)).json;
        assert.equal(uri, `otpauth://totp/lunvm:${user}?secret=${key}&issuer=lunvm`);
        assert.ok(qr_rows[0].startsWith("11111110") && qr_rows.length === qr_rows[0].length);
        const step = await presentStep();
        await other.expect(409, "PUT", "/account/totp", { code: codeOf(key, step) });
        await session.refuses(400, /wrong code/, "PUT", "/account/totp", { code: codeOf(key, step + 5) });
        await session.expect(200, "PUT", "/account/totp", { code: codeOf(key, step - 1) });
        await other.expect(401, "GET", "/session");
        assert.equal((await new Client("n2").expect(401, "POST", "/session", { user, ...proof })).json.code, 2510);
        await refusesLogin(401, /wrong user name/, user, { password: "guess", code: codeOf(key, step) });

        const twice = ["n1", "n2"].map((node) => new Client(node).send("POST", "/session", { user, ...proof, code: ` ${codeOf(key, step).replace(/.../, "$& ")}` }));
        assert.deepEqual((await Promise.all(twice)).map((reply) => reply.status).sort(), [200, 401]);
        await forgetAttempts();
        for (let i = 0; i < 5; i++) await refusesLogin(401, /wrong code/, user, { ...proof, code: codeOf(key, step + 9 + i) });
        await refusesLogin(429, /too many/, user, { ...proof, code: codeOf(key, step + 1) });
        await forgetAttempts();

        const seen = JSON.stringify([await admin.get("/users"), await admin.get("/events")]) + readFileSync(`${runDir}/n1/log/web`, "utf8");
        assert.ok(!seen.includes(key) && !seen.includes(secret), "a secret is shown");
        await session.refuses(403, /code/, "POST", "/account/totp/remove", proof);
        if (user === "viewer") await session.expect(200, "POST", "/account/totp/remove", { ...proof, code: codeOf(key, step + 1) });
        else await admin.expect(200, "DELETE", `/users/${user}/totp`);
        await logIn("n2", user, proof);
        await admin.expect(200, "DELETE", `/users/${user}`);
        await other.expect(401, "GET", "/session");
    });
}

export async function testUsers(admin: Client): Promise<void> {
    await testStoredUsers(admin);
    await makeUser(admin, "carol", { role: "viewer", folder: "prod" });
    await testSecondFactor(admin, "carol", PASSWORD);
    await testSecondFactor(admin, "viewer", await password("viewer"));

    await testCase("the tokens of an account that the host has removed are deleted with its name", async () => {
        await shell("_web_account leaver --gid nogroup --groups lunvm-viewer; on n1 lunvm-web token create old --user leaver; sed -i /^leaver:/d /etc/passwd");
        await admin.expect(200, "DELETE", "/users/leaver");
        await admin.expect(404, "DELETE", "/users/leaver");
    });

    await testCase("users on two volumes are reported", async () => {
        const second = `${runDir}/second`;
        const script = `mkdir "$0"; truncate -s 256M "$0.lun"; mkfs.lunfs -q "$0.lun"; mount.lunfs "$0.lun" "$0" -o local,log="$0.log"
            mkdir -p "$0/.lunvm/people"; echo '{"version": 1, "id": "0", "revision": 1, "users": {}}' > "$0/.lunvm/people/people.json"`;
        await on("n2", "sh", "-ec", script, second);
        const unmount = () => waitFor("the volume to be unmounted", () => on("n2", "umount", second).then(() => true));
        await assert.rejects(on("n2", "lunvm-web", "user", "list"), /each have users of their own/).finally(unmount);
    });

    await testCase("a node that has seen the users does not take a missing or damaged file for none", async () => {
        const carol = await makeUser(admin, "carol", { role: "viewer" });
        await on("n1", "mv", STORE, `${STORE}.away`);
        await admin.refuses(503, /is missing/, "POST", "/users", { name: "dave", password: PASSWORD });
        await shell('on n1 sh -c \'echo "{" > "$0"\' "$1"', STORE);
        await admin.refuses(503, /damaged/, "GET", "/users");
        await carol.get("/session");
        await on("n1", "mv", `${STORE}.away`, STORE);
    });
}
