// SPDX-License-Identifier: Apache-2.0
// The mandatory second factor.
import assert from "node:assert/strict";
import { testCase, waitFor } from "../lib/tap.ts";
import { codeOf } from "../lib/totp.ts";
import { Client } from "./lib/client.ts";
import { on } from "./lib/cluster.ts";
import { operations } from "./lib/document.ts";
import { makeToken } from "./lib/people.ts";
import { EventStream, handshake } from "./lib/streams.ts";

const OPEN = ["login", "logout", "getSession", "beginTotp", "confirmTotp"];
const codeNow = (key: string, later = 0): string => codeOf(key, Math.floor(Date.now() / 30000) + later);

export async function testPolicy(admin: Client): Promise<void> {
    const token = await makeToken(admin, "administrator");

    await testCase("a mandatory second factor closes every route to an open session without one, but not to tokens", async () => {
        const stream = await EventStream.open(admin);
        await admin.refuses(400, /required or optional/, "PUT", "/policy", { second_factor: "" });
        await admin.expect(200, "PUT", "/policy", { second_factor: "Required" });
        for (const { method, path, spec } of operations.filter(({ id }) => !OPEN.includes(id)))
            await admin.refuses(403, /requires a second factor/, method, `^${path.replace(/{\w+}/g, "none")}?probe=1`, undefined, spec.responses[101] ? handshake() : {});
        await waitFor("the stream to end", () => stream.hasEnded);
        assert.deepEqual(await token.get("/policy"), { second_factor: "required" });
    });

    await testCase("release 0.4.0 keeps the rule and the groups when it changes a user", async () => {
        const groups = await token.get("/groups");
        await on("n2", `${process.env.OLD}/lunvm-web`, "permission", "grant", "guest", "viewer");
        assert.match(await on("n1", "lunvm-web", "permission", "list"), /guest +viewer/);
        assert.deepEqual([groups.length, await token.get("/groups"), await token.get("/policy")], [1, groups, { second_factor: "required" }]);
    });

    await testCase("a user sets it up after the login, and cannot remove it", async () => {
        const [ben, other, password] = [await Client.login("n2", "ben"), await Client.login("n1", "ben"), "of-ben"];
        assert.equal((await ben.get("/session")).must_set_up_totp, true);
        const { key } = (await ben.expect(200, "POST", "/account/totp", { password })).json;
        await ben.expect(403, "GET", "/vms");
        await ben.expect(200, "PUT", "/account/totp", { code: codeNow(key) });
        await ben.get("/vms");
        await other.expect(401, "GET", "/vms");
        await new Client("n1").refuses(401, /code/, "POST", "/session", { user: "ben", password });
        await ben.refuses(409, /only replace/, "POST", "/account/totp/remove", { password, code: codeNow(key, 1) });
    });

    await testCase("root's commands reset a factor and lift the rule", async () => {
        await on("n1", "lunvm-web", "user", "reset-totp", "ben");
        const ben = await Client.login("n2", "ben");
        await ben.expect(403, "GET", "/vms");
        await on("n1", "lunvm-web", "policy", "set", "--second-factor", "optional");
        await ben.get("/vms");
    });
}
