// SPDX-License-Identifier: Apache-2.0
// Who may call what: every route with every role, at the front and at the worker alone.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { testCase } from "../lib/tap.ts";
import { Client, password } from "./lib/client.ts";
import { on, OPERATOR, runDir, shell } from "./lib/cluster.ts";
import { listed } from "./lib/coverage.ts";
import { type Json, type Operation, bodySchema, checkNamed, document, operations } from "./lib/document.ts";

const ROLES = ["viewer", "operator", "administrator"];
const ACCOUNTS: Record<string, string> = { viewer: "viewer", operator: OPERATOR, administrator: "admin" };

// Stated a second time, here and in routes/, so that a slip in a route's table fails.
function intendedRole({ id, method, path }: Operation): string {
    return listed.get(id)?.role ?? (method === "GET" ? "viewer" : path.startsWith("/api/v1/vms") ? "operator" : "administrator");
}

const guarded = operations.filter((operation) => operation.id !== "login");
const isAllowed = (role: string, operation: Operation) => ROLES.indexOf(role) >= ROLES.indexOf(intendedRole(operation));

// The query is checked after the role, so an allowed request gets 400 and changes nothing.
const pathOf = (operation: Operation) => operation.path.replace(/{\w+}/g, "none");
const probe = (operation: Operation) => `^${pathOf(operation)}?probe=1`;
const forAll = (test: (operation: Operation) => Promise<unknown>) => Promise.all(guarded.map(test));

/** The status that the worker gives each route, when no front has checked anything. */
async function askWorker(credential: Json): Promise<number[]> {
    const heads = guarded.map((o) => ({ method: o.method, path: pathOf(o), query: { probe: "1" }, address: "test", ...credential }));
    writeFileSync(`${runDir}/heads`, heads.map((head) => `${JSON.stringify(head)}\n`).join(""));
    return (await shell('on n1 "$TESTS/web_no_front" < "$RUN_DIR/heads"')).split("\n").map(Number);
}

async function checkOptions(operation: Operation): Promise<number> {
    const command: string[] = operation.spec["x-command"].split(" ");
    const words = command.filter((word) => /^\w/.test(word));
    const help = await shell('"$@" --help', ...words);
    const query = operation.spec.parameters.filter((p: Json) => p.in === "query").map((p: Json) => [p.name, p.schema]);
    const fields: [string, Json][] = [
        ...query,
        ...Object.entries(bodySchema(operation)?.properties ?? {}),
        ...command.filter((word) => word.startsWith("--")).map((word) => [word.slice(2).split("=")[0], { type: word.includes("=") ? "string" : "boolean" }]),
    ];
    for (const [name, schema] of fields.filter(([name]) => !command.includes(`{${name}}`))) {
        const option = `--${schema["x-option"] ?? name.replaceAll("_", "-")}`;
        const line = new RegExp(`^ +(?:-\\w, )?${option}(?:, --\\S+)?( \\S+|\\[=\\S+)?(?:  |$)`, "m").exec(help);
        assert.ok(line, `${words.join(" ")} has no option ${option}`);
        if (!line[1]?.startsWith("[")) assert.equal(line[1] === undefined, schema.type === "boolean", `the value of ${line[0]}`);
    }
    return fields.length;
}

export async function testAccess(): Promise<void> {
    await testCase("the service serves the committed document, and the check refuses what that lacks", async () => {
        assert.deepEqual(await (await Client.login("n1", "viewer")).get("/openapi.json"), document);
        assert.throws(() => checkNamed("Snapshots", [{ name: "a", made: "b", memory: true, more: 1 }]), /additional properties more/);
        assert.throws(() => checkNamed("Error", {}), /required/);
        assert.deepEqual(guarded.filter((o) => o.role !== intendedRole(o)).map((o) => o.id), []);
    });

    await testCase("every option of a route is one of its command", async () => {
        let count = 0;
        for (const operation of operations.filter((o) => o.spec["x-command"])) count += await checkOptions(operation);
        assert.ok(count > 200, `only ${count} options`);
    });

    await testCase("every route refuses no login, a wrong token and a wrong session", async () => {
        const token = `lunvm_${"0".repeat(16)}_${"0".repeat(64)}`;
        for (const client of [new Client("n1"), Client.withToken("n1", token), new Client("n1", { Cookie: "__Host-lunvm-n1=00" })])
            await forAll(async (o) => assert.equal((await client.expect(401, o.method, probe(o))).headers["www-authenticate"], "Bearer"));
    });

    await testCase("every route refuses a user without a role, who cannot log in either", async () => {
        await new Client("n1").refuses(403, /has no role/, "POST", "/session", { user: "guest", password: await password("guest") });
        await shell("usermod --append --groups lunvm-admin guest");
        const session = await Client.login("n1", "guest");
        const token = Client.withToken("n1", (await session.expect(201, "POST", "/tokens", { name: "t" })).json.secret);
        await shell('usermod --groups "" guest');
        await forAll((o) => session.expect(401, o.method, probe(o)));
        await token.expect(401, "GET", "/status");
    });

    for (const role of ROLES) {
        await testCase(`every route with the role ${role}, at the front and at the worker alone`, async () => {
            const session = await Client.login("n1", ACCOUNTS[role]);
            const token = await on("n1", "lunvm-web", "token", "create", "roles", "--role", role);
            for (const client of [session, Client.withToken("n1", token)]) {
                await forAll((o) =>
                    isAllowed(role, o)
                        ? client.refuses(400, /parameter 'probe'|WebSocket/, o.method, probe(o))
                        : client.refuses(403, new RegExp(`needs the role ${intendedRole(o)}`), o.method, probe(o)),
                );
            }
            const expected = guarded.map((o) => (isAllowed(role, o) ? 400 : 403));
            const cookie = session.headers.Cookie.split("=")[1];
            assert.deepEqual(await askWorker({ token, role: "administrator", user: "root" }), expected);
            assert.deepEqual(await askWorker({ session: cookie, csrf: session.headers["X-CSRF-Token"] }), expected);
        });
    }

    await testCase("the worker alone refuses no login, and a change without the CSRF token", async () => {
        const session = (await Client.login("n1", "admin")).headers.Cookie.split("=")[1];
        assert.deepEqual(await askWorker({ role: "administrator", user: "root" }), guarded.map(() => 401));
        assert.deepEqual(await askWorker({ session }), guarded.map((o) => (o.method === "GET" ? 400 : 403)));
    });
}
