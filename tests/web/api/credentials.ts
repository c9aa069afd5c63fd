// SPDX-License-Identifier: Apache-2.0
// Sessions and tokens, requests from other sites, and the transport.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { connect } from "node:tls";
import { testCase, waitFor } from "../lib/tap.ts";
import { Client, password } from "./lib/client.ts";
import { fileOn, mount, on, OPERATOR, rootOf, runDir } from "./lib/cluster.ts";
import type { Json } from "./lib/document.ts";
import { EventStream, handshake } from "./lib/streams.ts";

const newToken = async (client: Client, body: Json) => (await client.expect(201, "POST", "/tokens", body)).json;

function editJson(file: string, change: Json): void {
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, "utf8")), ...change }));
}

async function testSessions(): Promise<void> {
    await testCase("a login gives a protected cookie, and a logout ends the session and its stream", async () => {
        const secret = await password("viewer");
        const anonymous = new Client("n1");
        await anonymous.refuses(401, /^wrong user name or password$/, "POST", "/session", { user: "viewer", password: "wrong" });
        await anonymous.refuses(401, /^wrong user name or password$/, "POST", "/session", { user: secret, password: "" });
        const reply = await anonymous.expect(200, "POST", "/session", { user: " viewer ", password: secret });
        assert.match(reply.headers["set-cookie"]![0], /^__Host-lunvm-n1=[0-9a-f]{64}; Path=\/; Secure; HttpOnly; SameSite=Strict$/);

        const viewer = await Client.login("n1", "viewer");
        assert.deepEqual(await viewer.get("/session"), { user: "viewer", role: "viewer", node: "n1", csrf_token: viewer.headers["X-CSRF-Token"] });
        const events = await viewer.get("/events?kind=web.login&last=4");
        assert.deepEqual(events.map((e: Json) => `${e.level} ${e.user}`), ["warning viewer", "warning null", "info viewer", "info viewer"]);
        assert.ok(!readFileSync(`${runDir}/n1/log/web`, "utf8").includes(secret), "the password is in the log");

        const stream = await EventStream.open(viewer);
        assert.match((await viewer.expect(204, "DELETE", "/session")).headers["set-cookie"]![0], /=;.*Max-Age=0/);
        await viewer.expect(401, "GET", "/session");
        await waitFor("the end of the stream", () => stream.hasEnded, 15);
    });

    await testCase("a session ends with its time, and with its account", async () => {
        const operator = await Client.login("n1", OPERATOR);
        for (const day of ["0", "1"]) {
            await on("n1", "chage", "--expiredate", day, OPERATOR);
            await operator.expect(401, "GET", "/session").finally(() => on("n1", "usermod", "--expiredate", "", OPERATOR));
        }
        await operator.get("/session");
        const created = await newToken(operator, { name: "leaver" });
        const token = Client.withToken("n1", created.secret);
        await on("n1", "usermod", "--lock", OPERATOR);
        try {
            for (const client of [operator, token]) await client.expect(401, "GET", "/session");
        } finally {
            await on("n1", "usermod", "--unlock", OPERATOR);
        }
        await token.get("/session");
        await operator.expect(204, "DELETE", `/tokens/${created.id}`);
        const file = await on("n1", "grep", "-rl", operator.headers["X-CSRF-Token"], "/run/lunvm-web/sessions");
        editJson((await rootOf("n1")) + file, { until_ms: 1 });
        await operator.refuses(401, /log in again/, "GET", "/session");
    });

    await testCase("a change needs the session's CSRF token, and no request may come from another site", async () => {
        const [operator, other] = [await Client.login("n1", OPERATOR), await Client.login("n1", OPERATOR)];
        const body = { path: `${mount}/csrf` };
        const cookieOnly = new Client("n1", { Cookie: operator.headers.Cookie });
        for (const headers of [{}, { "X-CSRF-Token": "" }, { "X-CSRF-Token": other.headers["X-CSRF-Token"] }])
            await cookieOnly.refuses(403, /X-CSRF-Token/, "POST", "/files/directories", body, headers);
        const origins = ["https://other.invalid", "null", "https://127.0.0.1", `http://${operator.url.host}`, `${operator.url.origin}.invalid`];
        const login = { user: "viewer", password: await password("viewer") };
        for (const headers of [...origins.map((Origin) => ({ Origin })), { "Sec-Fetch-Site": "same-site" }]) {
            await operator.refuses(403, /other sites/, "POST", "/files/directories", body, headers);
            await operator.refuses(403, /other sites/, "GET", "/vms/none/serial", undefined, { ...handshake(), ...headers });
            await new Client("n1").refuses(403, /other sites/, "POST", "/session", login, headers);
        }
        await new Client("n1").expect(415, "POST", "/session", login, { "Content-Type": "text/plain" });
        assert.equal((await operator.expect(405, "OPTIONS", "/vms")).headers.allow, "GET, POST");
        await operator.expect(201, "POST", "/files/directories", body, { Origin: operator.url.origin, "Sec-Fetch-Site": "same-origin" });
    });
}

async function testTokens(): Promise<void> {
    const [viewer, operator, admin] = await Promise.all(["viewer", OPERATOR, "admin"].map((user) => Client.login("n1", user)));

    await testCase("a token works on another node until it is revoked, which also ends its stream", async () => {
        const token = await newToken(operator, { name: "büro 2", role: "operator" });
        const elsewhere = Client.withToken("n2", token.secret);
        assert.deepEqual(await elsewhere.get("/session"), { user: OPERATOR, role: "operator", node: "n2", csrf_token: null });
        await Client.withToken("n2", `${token.secret}0`).expect(401, "GET", "/session");
        await elsewhere.refuses(403, /cannot create tokens/, "POST", "/tokens", { name: "heir" });
        await elsewhere.expect(201, "POST", "/files/directories", { path: `${mount}/by-token` });
        const [event] = await elsewhere.get("/events?kind=file.create&last=1");
        assert.deepEqual([event.user, event.origin], [OPERATOR, `web 127.0.0.1 token ${token.id}`]);
        const stored = await on("n1", "cat", `${mount}/.lunvm/tokens/${token.id}`);
        assert.ok(!stored.includes(token.secret.slice(-64)), "the secret is stored");

        const lists = async (client: Client) => (await client.get("/tokens")).some((t: Json) => t.id === token.id);
        assert.deepEqual([await lists(viewer), await lists(operator), await lists(admin)], [false, true, true]);
        await viewer.expect(404, "DELETE", `/tokens/${token.id}`);
        const stream = await EventStream.open(elsewhere);
        await admin.expect(204, "DELETE", `/tokens/${token.id}`);
        await elsewhere.refuses(401, /revoked/, "GET", "/session");
        await waitFor("the end of the stream", () => stream.hasEnded, 15);
    });

    await testCase("a token revokes no token above its own role, and a viewer's only itself", async () => {
        const [looks, alsoLooks, operates, deploys] = await Promise.all(["viewer", "viewer", "operator", "administrator"].map((role) => newToken(admin, { name: role, role })));
        const [looking, operating] = [Client.withToken("n1", looks.secret), Client.withToken("n1", operates.secret)];
        for (const token of [alsoLooks, operates, deploys]) await looking.refuses(403, /cannot revoke/, "DELETE", `/tokens/${token.id}`);
        await operating.refuses(403, /cannot revoke/, "DELETE", `/tokens/${deploys.id}`);
        await operating.expect(204, "DELETE", `/tokens/${alsoLooks.id}`);
        await looking.expect(204, "DELETE", `/tokens/${looks.id}`);
        for (const token of [operates, deploys]) await Client.withToken("n1", deploys.secret).expect(204, "DELETE", `/tokens/${token.id}`);
    });

    await testCase("a token expires, and can be revoked on the command line", async () => {
        const token = await newToken(viewer, { name: "brief", expires_days: 2 });
        assert.equal(token.expires_ms - token.created_ms, 2 * 86400_000);
        await Client.withToken("n2", token.secret).get("/status");
        editJson(await fileOn("n1", `${mount}/.lunvm/tokens/${token.id}`), { expires_ms: Date.now() });
        await Client.withToken("n2", token.secret).refuses(401, /expired/, "GET", "/status");

        await viewer.refuses(400, /1 to 36500 days/, "POST", "/tokens", { name: "none", expires_days: 0 });
        await viewer.refuses(400, /either/, "POST", "/tokens", { name: "both", expires_days: 1, never_expires: true });
        assert.equal((await newToken(viewer, { name: "lasting", never_expires: true })).expires_ms, null);

        const other = await newToken(viewer, { name: "other" });
        assert.equal(other.expires_ms - other.created_ms, 90 * 86400_000);
        await on("n3", "lunvm-web", "token", "revoke", other.id);
        await Client.withToken("n1", other.secret).expect(401, "GET", "/status");
    });

    await testCase("a token has at most the role that its owner has now", async () => {
        await operator.refuses(403, /higher role/, "POST", "/tokens", { name: "up", role: "administrator" });
        await assert.rejects(on("n1", "lunvm-web", "token", "create", "up", "--user", "viewer", "--role", "operator"), /no account/);
        const client = Client.withToken("n2", (await newToken(operator, { name: "down", role: "operator" })).secret);
        await on("n1", "usermod", "--groups", "lunvm-viewer", OPERATOR);
        const session = await client.get("/session").finally(() => on("n1", "usermod", "--groups", "lunvm-operator", OPERATOR));
        assert.equal(session.role, "viewer");
    });
}

async function testTransport(): Promise<void> {
    const client = new Client("n1");

    await testCase("the page has a new nonce each time, and only the console's files are served", async () => {
        const nonces = new Set<string>();
        for (const path of ["^/", "^/index.html"]) {
            const page = await client.expect(200, "GET", path);
            const nonce = /style-src 'self' 'nonce-(\w{32})';/.exec(String(page.headers["content-security-policy"]))![1];
            assert.equal(page.bytes.toString(), `<meta name="nonce" content="${nonce}">\n`);
            nonces.add(nonce);
        }
        assert.equal(nonces.size, 2);
        const script = await client.expect(200, "GET", "^/main.js");
        await client.expect(304, "GET", "^/main.js", undefined, { "If-None-Match": script.headers.etag! });
        for (const path of ["^/../passwords", "^/%2e%2e/passwords", "^/notes.bak", "/nothing"]) await client.expect(404, "GET", path);
    });

    await testCase("it speaks only TLS 1.2 and 1.3, and listens on loopback by default", async () => {
        await assert.rejects(once(get({ host: client.url.hostname, port: client.url.port, agent: false }), "response"));
        const shake = async (version: "TLSv1.1" | "TLSv1.2" | "TLSv1.3") => {
            const socket = connect({ ...client.tls, minVersion: version, maxVersion: version, ciphers: "DEFAULT@SECLEVEL=0" });
            await once(socket, "secureConnect").finally(() => socket.destroy());
        };
        await assert.rejects(shake("TLSv1.1"), { code: /ECONNRESET|ALERT/ });
        await shake("TLSv1.2");
        await shake("TLSv1.3");
        const listeners = await on("n1", "ss", "-Hltn", "sport = 7443");
        assert.deepEqual(listeners.split("\n").map((line) => line.split(/\s+/)[3]), ["127.0.0.1:7443"]);
    });

    await testCase("the process that has the port runs without privileges", async () => {
        const owners = [...(await on("n1", "ss", "-Hltnp", "sport = 7443")).matchAll(/pid=(\d+)/g)];
        assert.equal(owners.length, 1);
        const process = `/proc/${owners[0][1]}`;
        const [uid, gid] = [await on("n1", "id", "-u", "lunvm-web"), await on("n1", "id", "-g", "lunvm-web")];
        const threads = await on("n1", "sh", "-c", 'grep -hE "^(Uid|Gid|Groups|CapPrm|CapEff|CapAmb|NoNewPrivs|Seccomp):" "$0"/task/*/status || :', process);
        const none = "0".repeat(16);
        assert.deepEqual(
            [...new Set(threads.split("\n").map((line) => line.split(/\s+/).join(" ").trim()))],
            [`Uid: ${uid} ${uid} ${uid} ${uid}`, `Gid: ${gid} ${gid} ${gid} ${gid}`, "Groups:", `CapPrm: ${none}`, `CapEff: ${none}`, `CapAmb: ${none}`, "NoNewPrivs: 1", "Seccomp: 2"],
        );
        assert.equal(await on("n1", "readlink", `${process}/root`), "/run/lunvm-web/empty");
        assert.equal(await on("n1", "ls", "-A", `${process}/root/`), "");
    });
}

export async function testCredentials(): Promise<void> {
    await testSessions();
    await testTokens();
    await testTransport();
}
