// SPDX-License-Identifier: Apache-2.0
// Replacing n1's certificate by those of tests/web/make-certificates.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, statSync } from "node:fs";
import { connect } from "node:tls";
import { testCase } from "../lib/tap.ts";
import { Client } from "./lib/client.ts";
import { on, runDir, shell } from "./lib/cluster.ts";
import { EventStream } from "./lib/streams.ts";

const FOLDER = `${runDir}/tls`;
const read = (...files: string[]): string => files.map((file) => readFileSync(`${FOLDER}/${file}`, "utf8")).join("");
const command = (words: string): Promise<string> => on("n1", "sh", "-ec", `cd "$0"; ${words}`, FOLDER);

/** It also trusts the test's root, but not the intermediate, and has a new connection for each request. */
class TrustingClient extends Client {
    agent = false as const;

    get tls() {
        return { ...super.tls, ca: Buffer.from(super.tls.ca + read("root.pem")) };
    }

    async presented(): Promise<string> {
        const socket = connect(this.tls);
        await once(socket, "secureConnect");
        const name = socket.getPeerCertificate().subject.CN;
        socket.destroy();
        return name;
    }
}

export async function testCertificate({ headers }: Client): Promise<void> {
    const admin = new TrustingClient("n1", headers);

    await testCase("a bad certificate is refused with its cause, and a dry run changes nothing", async () => {
        const cases: [RegExp, string, string][] = [
            [/does not belong/, read("good.pem", "middle.pem"), "brief.key"],
            [/chain is broken.*CN=good/, read("good.pem", "root.pem"), "good.key"],
            [/CN=expired.*has expired/, read("expired.pem", "middle.pem"), "expired.key"],
            [/CN=expired.*has expired/, read("expired.pem"), "expired.key"],
            [/CN=lapsed.*has expired/, read("orphan.pem", "lapsed.pem"), "orphan.key"],
            [/alternative name/, read("nameless.pem"), "nameless.key"],
            [/purpose/, read("client.pem", "middle.pem"), "client.key"],
            [/purpose/, read("client.pem"), "client.key"],
            [/2048 bits/, read("short.pem"), "short.key"],
            [/passphrase/, read("good.pem"), "locked.key"],
            [/no private key/, read("good.pem"), "good.pem"],
            [/no certificate/, read("good.key"), "good.key"],
            [/number 2 is damaged/, read("good.pem", "middle.pem").slice(0, -90), "good.key"],
        ];
        for (const [cause, certificate, key] of cases) await admin.refuses(400, cause, "PUT", "/certificate", { certificate, key: read(key) });
        const { json } = await admin.expect(200, "PUT", "/certificate", { certificate: read("brief.key", "brief.pem"), dry_run: true });
        assert.match(json.warnings.join(), /within 30 days.*none of its names.*does not trust/);
        assert.deepEqual([await admin.presented(), (await admin.get("/certificate")).source], ["n1", "self-signed"]);
    });

    await testCase("an untidy chain is presented at once, and sessions and streams stay", async () => {
        const stream = await EventStream.open(admin);
        const untidy = (file: string): string => `\ufeff${read(file).trim().replaceAll("\n", " \r\n  ")}`;
        await admin.expect(200, "PUT", "/certificate", { certificate: ["middle.pem", "good.pem", "middle.pem"].map(untidy).join(""), key: untidy("good.key") });
        assert.equal(await admin.presented(), "good");
        assert.deepEqual((await admin.get("/certificate")).names, ["n1.test", "127.0.0.1"]);
        assert.doesNotMatch(await command("SSL_CERT_FILE=root.pem lunvm-web certificate show"), /warning/);
        for (const file of [`${runDir}/n1/lunvm-web/installed.pem`, await shell('echo "/proc/$(node_pid n1)/root/run/lunvm-web/certificate.socket"')])
            assert.equal(statSync(file).mode & 0o077, 0);
        await command("cat brief.pem middle.pem | lunvm-web certificate set /dev/stdin --key brief.key");
        assert.equal(await admin.presented(), "brief");
        await stream.next("event", ({ kind, message }) => kind === "web.certificate" && message.includes("CN=brief"));
        stream.close();
    });

    await testCase("it is stored for the next start, yields to --certificate, and can be reset", async () => {
        await shell("web_stop n1");
        await command("cat good.key good.pem middle.pem > all; lunvm-web certificate set all; cat brief.pem middle.pem brief.key > fixed");
        await shell('web_start n1 --certificate "$1/fixed"', FOLDER);
        assert.deepEqual([await admin.presented(), (await admin.get("/certificate")).source], ["brief", "option"]);
        await admin.refuses(409, /--certificate/, "DELETE", "/certificate");
        await shell("web_restart n1");
        assert.equal(await admin.presented(), "good");
        await admin.expect(200, "DELETE", "/certificate");
        assert.deepEqual([await admin.presented(), (await admin.get("/certificate")).source], ["n1", "self-signed"]);
    });
}
