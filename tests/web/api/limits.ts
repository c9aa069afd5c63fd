// SPDX-License-Identifier: Apache-2.0
// The limits, on n3, whose service has a cap on its memory. This runs in the node's network namespace, so that it
// can come from several loopback addresses.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type TLSSocket, connect } from "node:tls";
import { testCase, waitFor } from "../lib/tap.ts";
import { Client, password, withPath } from "./lib/client.ts";
import { mount, on, OPERATOR } from "./lib/cluster.ts";

const KIB = 1024;
const QUICK_MS = 5000; // a quarter of the idle limit, so that a timeout does not pass for a refusal

function from(address: number, headers = {}): Client {
    return Object.assign(new Client("n3", headers), { localAddress: `127.0.0.${address}`, agent: false });
}

async function quickly<T>(work: Promise<T>): Promise<T> {
    const late = once(AbortSignal.timeout(QUICK_MS), "abort").then(() => assert.fail(`no refusal in ${QUICK_MS} ms`));
    return Promise.race([work, late]);
}

async function open(client: Client): Promise<TLSSocket> {
    const socket = connect(client.tls);
    await once(socket, "secureConnect");
    return socket.on("error", () => {});
}

/** What the server sends until it closes the connection. */
function restOf(socket: TLSSocket): Promise<string> {
    let text = "";
    return new Promise((resolve) => socket.on("data", (bytes) => (text += bytes)).on("close", () => resolve(text)));
}

async function exchange(request: string): Promise<string> {
    const socket = await open(from(1));
    socket.write(request);
    return quickly(restOf(socket));
}

const connectionCount = async () => (await on("n3", "ss", "-Htn", "state", "established", "state", "close-wait", "sport = 7443")).split("\n").filter(Boolean).length;

async function closeAll(sockets: TLSSocket[]): Promise<void> {
    for (const socket of sockets) socket.destroy();
    await waitFor("the connections to close", async () => (await connectionCount()) === 0);
}

const admin = from(1, { Authorization: `Bearer ${await on("n3", "lunvm-web", "token", "create", "limits", "--role", "administrator")}` });
const frontOf = async () => /pid=(\d+)/.exec(await on("n3", "ss", "-Hltnp", "sport = 7443"))![1];
const front = await frontOf();

async function limitCase(name: string, body: () => Promise<void>): Promise<void> {
    await testCase(name, async () => {
        await body();
        await waitFor("the service to answer", () => admin.get("/status"), 10);
        assert.equal(await frontOf(), front);
    });
}

async function testQuickLimits(): Promise<void> {
    await limitCase("a body, a path, a query and headers that are too large are refused", async () => {
        const notes = (length: number) => Buffer.from(`{"notes": "${"x".repeat(length - 13)}"}`);
        await admin.refuses(404, /no VM/, "PUT", "/vms/none/notes", notes(128 * KIB));
        for (const length of [128 * KIB + 1, 2 ** 40]) {
            const sent = admin.open("PUT", "/vms/none/notes", { "Content-Length": `${length}` });
            sent.flushHeaders();
            assert.equal((await quickly(admin.finish(sent))).status, 413);
            sent.destroy();
        }
        const head = "POST /api/v1/session HTTP/1.1\r\nHost: n3\r\nContent-Type: application/json\r\n";
        assert.equal(await exchange(`${head}Transfer-Encoding: chunked\r\n\r\nfffffff\r\n${" ".repeat(200 * KIB)}`), "");
        assert.match(await exchange(`${head}X-Long: ${"x".repeat(32 * KIB - head.length - 8)}`), /^(HTTP\/1.1 431|$)/);
        assert.match(await exchange(`${head}Content-Length: -1\r\n\r\n`), /^HTTP\/1.1 400/);
        await quickly(admin.refuses(414, /longer than 8192/, "GET", `/vms/${"x".repeat(8 * KIB)}`));
        await quickly(admin.refuses(400, /more than 16/, "GET", `/events?${Array.from({ length: 17 }, (_, i) => `p${i}=1`).join("&")}`));
        const chunked = admin.open("PUT", withPath("/files/content", `${mount}/a.iso`), { "Transfer-Encoding": "chunked" });
        chunked.flushHeaders();
        assert.equal((await quickly(admin.finish(chunked))).status, 411);
        chunked.destroy();
    });

    await limitCase("deep nesting, long values, long lists and broken JSON are refused", async () => {
        const bodies: [string, RegExp][] = [
            ["[".repeat(128 * KIB), /nested more than 4/],
            ['{"a":'.repeat(20 * KIB), /nested more than 4/],
            [JSON.stringify({ name: "x".repeat(4097) }), /'name' is longer than 4096/],
            [JSON.stringify({ name: "x", disk: Array(33).fill("1M") }), /'disk' has more than 32/],
            ['{"name": "a\\u0000b"}', /zero byte/],
            ['{"name": "x"', /incomplete/],
            ['{"name": "x", "memroy": "1G"}', /unknown member 'memroy'/],
        ];
        for (const [body, cause] of bodies) await quickly(admin.refuses(400, cause, "POST", "/vms", Buffer.from(body)));
        const worst = Buffer.alloc(128 * KIB, 1); // six bytes each on the way to the worker
        await quickly(from(1).refuses(400, /not a valid JSON/, "POST", "/session", worst, { "Content-Type": "application/json" }));
    });

    await limitCase("connections are limited for an address and in all", async () => {
        const sockets: TLSSocket[] = [];
        await closeAll(sockets);
        try {
            for (let address = 10; address < 14; address++) {
                sockets.push(...(await Promise.all(Array.from({ length: 64 }, () => open(from(address))))));
                await quickly(assert.rejects(open(from(address))));
                if (address === 10) await admin.get("/status");
            }
            await quickly(assert.rejects(open(from(14))));
        } finally {
            await closeAll(sockets);
        }
    });

    await limitCase("failed logins lock out their user and address, also when they come at once", async () => {
        const login = (address: number, user: string, secret = "wrong") => from(address).send("POST", "/session", { user, password: secret });
        const statuses = async (address: number, users: string[]) =>
            (await Promise.all(users.map((user) => login(address, user)))).map((reply) => reply.status).sort();
        const [viewer, operator] = [await password("viewer"), await password(OPERATOR)];
        assert.deepEqual(await statuses(20, Array(8).fill("viewer")), [...Array(5).fill(401), 429, 429, 429]);
        const locked = await quickly(login(20, "viewer", viewer));
        assert.ok(locked.status === 429 && Number(locked.headers["retry-after"]) > 200, `${locked.bytes}`);
        assert.deepEqual([(await login(20, OPERATOR, operator)).status, (await login(21, "viewer", viewer)).status], [200, 200]);
        assert.deepEqual(await statuses(22, Array.from({ length: 21 }, (_, i) => `user${i}`)), [...Array(20).fill(401), 429]);
        assert.equal((await quickly(login(22, OPERATOR, operator))).status, 429);
    });
}

async function testSlowLimits(): Promise<void> {
    await limitCase("idle connections are closed after 20 s, but not one that waits for a task", async () => {
        const task = admin.run("POST", "/rebalance/proposal", { measure: "24s" });
        const beginnings = ["", "GET /api/v1/sta", "POST /api/v1/session HTTP/1.1\r\nHost: n3\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n{"];
        const seconds = await Promise.all(
            beginnings.map(async (text) => {
                const [socket, begin] = [await open(from(1)), Date.now()];
                socket.setTimeout(40_000, () => socket.destroy()).write(text);
                await restOf(socket);
                return (Date.now() - begin) / 1000;
            }),
        );
        assert.ok(seconds.every((each) => each > 18 && each < 35), `closed after ${seconds} s`);
        await task;
    });

    await limitCase("running tasks and the entries of a listing are limited", async () => {
        const start = () => admin.send("POST", "/rebalance/proposal", { measure: "60s" });
        const ids: string[] = [];
        while (ids.length < 64) ids.push((await start()).json.id);
        assert.equal((await quickly(start())).status, 429);
        for (const id of ids) await admin.expect(202, "POST", `/tasks/${id}/cancel`);
        for (const id of ids) assert.equal((await admin.get(`/tasks/${id}?wait=30`)).state, "cancelled");

        await on("n3", "sh", "-c", 'mkdir "$0" && cd "$0" && seq 5001 | xargs touch', `${mount}/many`);
        const listing = await admin.get(withPath("/files", `${mount}/many`));
        assert.deepEqual([listing.entries.length, listing.truncated], [5000, true]);
    });
}

await (process.argv[2] === "slow" ? testSlowLimits() : testQuickLimits());
