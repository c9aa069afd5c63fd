// SPDX-License-Identifier: Apache-2.0
// Alerts, from the console to a real SMTP server and an HTTP receiver on each node's loopback address.
// test-console makes their clock run ten times as fast.
import assert from "node:assert/strict";
import { appendFileSync, readFileSync, rmSync, writeFileSync } from "node:fs";

import { Client } from "../api/lib/client";
import { testCoverage } from "../api/lib/coverage";
import { testCase, waitFor } from "../lib/tap";
import { browserCase, closeBrowser } from "./browser";
import { lunvm, makeVm, MOUNT, RUN_DIR, script, shell } from "./cluster";
import { expectNotice, FOLDER, mails, noticesOf, PASSWORD, post, received, startReceiver } from "./receiver";

const URL = "https://hook:t0ken-s3cret@127.0.0.1:8443/path-s3cret";

await Promise.all(["n1", "n2", "n3"].map(startReceiver));

const api = await Client.login("n1", "admin");
const setAway = (isAway: boolean) => (isAway ? writeFileSync(`${FOLDER}/away`, "") : rmSync(`${FOLDER}/away`));

await testCase("there is no default destination, and bad ones are refused", async () => {
    assert.deepEqual(await api.get("/alerts"), { sender: null, destinations: [], conditions: [] });
    const mail = { destination: "a", to: "a@example.org", server: "127.0.0.1:2525" };
    for (const url of ["file:///dev/null", "smtp://127.0.0.1:2525", "127.0.0.1:8080/s3cret", "http://127.0.0.1:8080/a b", ""])
        await api.fails(/^invalid URL of a webhook[^0-9]*$/, "POST", "/alerts", { destination: "a", url });
    await api.fails(/at most 2048 bytes/, "POST", "/alerts", { destination: "a", url: `http://127.0.0.1/${"a".repeat(3000)}` });
    await api.fails(/invalid mail address/, "POST", "/alerts", { ...mail, from: "a@example.org\r\nBcc: b@example.org" });
    await api.fails(/invalid mail server/, "POST", "/alerts", { ...mail, server: "127.0.0.1:2525/x" });
    await api.fails(/without encryption/, "POST", "/alerts", { ...mail, security: "none", user: "bot", password: "x" });
    await api.fails(/both a user and a password/, "POST", "/alerts", { ...mail, user: "bot" });
    await api.fails(/either a URL or/, "POST", "/alerts", { ...mail, url: URL });
    await api.fails(/a destination's name/, "POST", "/alerts", { ...mail, destination: "a/b" });
    await api.refuses(400, /only one of/, "POST", "/alerts", { ...mail, url: URL, password: "x" });
    await api.fails(/no destination 'a'/, "POST", "/alerts/a/test");
    assert.deepEqual((await api.get("/alerts")).destinations, []);
});

await testCase("every condition reads metrics that exist", async () => {
    const rules = readFileSync(`${process.env.REPOSITORY}/hypervisor/manage/health/check_host.c`, "utf8");
    const described = (await script("lunfs metrics --describe; lunvm metrics --describe")).split(/\s+/);
    const used = [...rules.matchAll(/"(lun(?:fs|vm)_\w+)"/g)].map((match) => match[1]);
    assert.ok(used.length > 6);
    assert.deepEqual(used.filter((name) => !described.includes(name)), []);
});

await testCase("encryption is required and verified, and no redirect is followed", async () => {
    const attempt = async (settings: object, cause?: RegExp) => {
        await api.run("POST", "/alerts", { destination: "try", level: "error", ...settings });
        await (cause ? api.fails(cause, "POST", "/alerts/try/test") : api.run("POST", "/alerts/try/test"));
        await api.run("DELETE", "/alerts/try");
    };
    const mail = { to: " Ann <a@example.org>; b@example.org\r\n", user: "bot", password: `\ufeff${PASSWORD}\r\n` };
    await attempt({ ...mail, server: "127.0.0.1:2525" }, /STARTTLS not supported/);
    await attempt({ ...mail, server: "127.0.0.1:2587" }, /certificate/);
    await attempt({ url: URL }, /certificate/);
    await attempt({ url: "http://127.0.0.1:8080/moved" }, /status 307, and redirects are not followed/);
    await attempt({ ...mail, server: "127.0.0.1:2587", verify: false, password: "wrong" }, /Login denied.*535/);
    assert.deepEqual(received(), []);
    await attempt({ ...mail, server: " 127.0.0.1:2465 ", security: "TLS", verify: false });
    await attempt({ to: "a@example.org", server: "127.0.0.1:2525", security: "none" });
    assert.deepEqual(received().map(({ port, to, login }) => [port, to.length, login]), [[2465, 2, true], [2525, 1, false]]);
});

// /etc is this test's own.
appendFileSync("/etc/ssl/certs/ca-certificates.crt", readFileSync(`${FOLDER}/certificate.pem`));

await browserCase("an administrator adds services, with a proxy and its login", async (user) => {
    await user.follow("Events");
    await user.follow("Alerts");
    await user.click("Add Teams");
    await user.submit("Add", { Name: "teams", Send: "error", URL, Proxy: "http://127.0.0.1:9", "Proxy login": "bot:s3cret" });
    await user.see("Proxy http://127.0.0.1:9");
    await user.click("Add PagerDuty");
    await user.submit("Add", { Name: "pager", Send: "error", "Integration key": `http://127.0.0.1:9/?routing_key=${"0".repeat(32)}` });
    await user.click("Add other service");
    await user.submit("Add", { Name: "other", Send: "error", URL: "json://127.0.0.1:9/s3cret" });
    const { destinations } = await api.get("/alerts");
    assert.deepEqual(destinations.map((each) => [each.type, each.has_proxy_login]), [["teams", true], ["pagerduty", false], ["apprise", false]]);
    await api.fails(/already exists/, "POST", "/alerts", { destination: "teams", url: URL });
    assert.deepEqual([...new Set((await api.get("/events?kind=alert.add")).map(({ level }) => level))], ["info"], "refused input is no alert");
    for (const { name } of destinations) await api.run("DELETE", `/alerts/${name}`);
});

await browserCase("an administrator adds, tests and changes destinations", async (user) => {
    await user.follow("Events");
    await user.follow("Alerts");
    await user.click("Add mail");
    const login = { "Mail server": "127.0.0.1:2587", User: "bot", Password: PASSWORD };
    await user.submit("Add", { Name: "mail", Send: "error", To: "ops@example.org", ...login });
    await user.click("Add webhook");
    await user.submit("Add", { Name: "hook", URL });
    await user.click("Edit", user.row("mail"));
    await user.submit("Save", { Send: "warning" });
    for (const name of ["mail", "hook"]) {
        await user.click("Test", user.row(name));
        await user.see(`Send a test to ${name}: done`);
    }
    await user.see("Sent by n1");
    await user.see("no problems found");
    assert.match(mails().at(-1).subject, /^\[.+\] info: this is a test of the destination mail$/);
    const { path, authorization, json } = received().at(-1);
    assert.deepEqual([path, authorization, json.notices[0].user], ["/path-s3cret", `Basic ${btoa("hook:t0ken-s3cret")}`, "admin"]);
    assert.deepEqual((await lunvm("alert", "list")).destinations.map(({ level }) => level), ["warning", "warning"]);
});

await testCase("secrets are root's alone, and are not sent elsewhere", async () => {
    await api.fails(/give the password again/, "PATCH", "/alerts/mail", { server: "127.0.0.1:2465", security: "tls" });
    await api.fails(/already exists/, "POST", "/alerts", { destination: "Hook", url: URL });
    await api.run("PATCH", "/alerts/hook", { level: "warning" });
    for (const route of ["/alerts", "/tasks", "/cluster-tasks", "/events"]) assert.doesNotMatch(JSON.stringify(await api.get(route)), /s3cret/);
    for (const log of ["web", "listen"]) assert.doesNotMatch(readFileSync(`${RUN_DIR}/n1/log/${log}`, "utf8"), /s3cret/);
    const files = [`${MOUNT}/.lunvm/alerts/destinations.json`, "/var/lib/lunvm/alerts.json"];
    assert.equal(await script('stat -c "%U %a" "$@"', ...files), "root 600\nroot 600");
    await api.expect(403, "GET", `/files/content?path=${files[0]}`);
});

await testCase("an event of the level is sent once, by one host, and stays text", async () => {
    const message = 'Grüße <!channel> & "=?utf-8?q?x?="\r\nBcc: b@example.org\r\n.\r\nend';
    await post("test.quiet", "info", "not wanted");
    await post("test.text", "error", message);
    assert.deepEqual([(await expectNotice("test.text", "event")).message, noticesOf("test.quiet")], [message, []]);
    const oneLine = message.replaceAll("\r\n", "\\x0d\\x0a");
    const mail = await waitFor("the mail", () => mails().find(({ body }) => body.includes("test.text")));
    assert.ok(mail.subject.includes(`error: ${oneLine}`) && mail.body.includes(`error: ${oneLine}`), JSON.stringify(mail));
    assert.deepEqual([mail.to, mail.headers.includes("Bcc"), mail.node], [["ops@example.org"], false, "n1"]);
    assert.match(received().findLast(({ json }) => json).json.text, /Grüße &lt;!channel&gt; &amp; /);
});

await testCase("a deferred recipient misses nothing, and a refused one is reported", async () => {
    const errorOf = async () => (await api.get("/alerts")).destinations.find(({ name }) => name === "two").error ?? "";
    const expectMail = (text: string) => waitFor(text, () => mails().find(({ port, body }) => port === 2525 && body.includes(text)));
    const settings = { destination: "two", level: "error", server: "127.0.0.1:2525", security: "none" };
    writeFileSync(`${FOLDER}/greylist`, "");
    await api.run("POST", "/alerts", { ...settings, to: "a@example.org, later@example.org" });
    await post("test.deferred", "error", "deferred");
    await waitFor("the deferral", async () => /450/.test(await errorOf()));
    rmSync(`${FOLDER}/greylist`);
    assert.deepEqual((await expectMail("test.deferred")).to, ["a@example.org", "later@example.org"]);
    await api.run("PATCH", "/alerts/two", { to: "gone@example.org, a@example.org" });
    await waitFor("the new recipients", async () => (await script("cat /var/lib/lunvm/alerts.json")).includes("gone@"));
    await post("test.refused", "error", "refused");
    assert.deepEqual((await expectMail("test.refused")).to, ["a@example.org"]);
    await waitFor("the report", async () => /not all recipients.*550/.test(await errorOf()));
    await waitFor("its event", () => noticesOf("alert.failed").some(({ message }) => /^two: not all/.test(message)));
    await api.run("DELETE", "/alerts/two");
});

await testCase("a flood becomes a few messages, with nothing lost", async () => {
    const before = mails().length;
    await post("test.flood", "warning", ...Array.from({ length: 300 }, (_, index) => (index < 150 ? `number ${index}` : "again")));
    await waitFor("all of them", () => noticesOf("test.flood").reduce((sum, { count }) => sum + count, 0) === 300, 120);
    assert.ok(noticesOf("test.flood").length < 155 && mails().length - before <= 4);
});

await testCase("a volume that fills up is announced, also while it is full, and then resolved", async () => {
    await script('dd if=/dev/zero of="$0/filler" bs=4M oflag=direct 2> /dev/null || true; mkdir "$0/small"; i=0; while head -c 4096 /dev/zero > "$0/small/$i"; do i=$((i + 1)); done 2> /dev/null');
    const firing = await expectNotice("space-critical", "firing");
    assert.ok((await api.get("/alerts")).conditions.some(({ message }) => message === firing.message));
    await script('rm -r "$0/filler" "$0/small"');
    assert.equal((await expectNotice("space-critical", "resolved")).id, firing.id);
    assert.equal(noticesOf("space-critical", "firing").length, 1);
});

await testCase("a VM that has crashed is announced until it is dealt with", async () => {
    await makeVm("victim", "n2");
    await script('kill -KILL "$(pgrep qemu-system)"'); // the only one in this test's PID namespace
    assert.equal((await expectNotice("vm-down", "firing")).vm, "victim");
    const { conditions } = JSON.parse(await script('cat "$0/.lunvm/alerts/sender/ledger.json"'));
    assert.ok(Object.values(conditions).some(({ source }) => source === `vms of ${MOUNT}`), "a host without the volume could end it");
    await script("lunvm delete victim");
    await expectNotice("vm-down", "resolved");
});

await testCase("what waits for a receiver that is away survives the sender's death", async () => {
    setAway(true);
    await post("test.kept", "error", "kept");
    await waitFor("the failures", async () => (await lunvm("alert", "list")).destinations.every(({ error, waiting }) => error && waiting));
    await shell("node_kill", "n1");
    setAway(false);
    assert.equal((await expectNotice("test.kept", "event", 180)).node, "n2");
    assert.equal((await expectNotice("host-down", "firing")).host, "n1");
    await waitFor("the failure's event", () => noticesOf("alert.failed").some(({ message }) => /to hook/.test(message)));
    await shell("web_host_return", "n1");
    await startReceiver("n1");
    await expectNotice("host-down", "resolved");
    assert.deepEqual(["test.text", "test.kept"].map((kind) => noticesOf(kind).length), [1, 1]);
});

await testCase("the loss of the LUN is announced once when no host can read the volume", async () => {
    const unavailable = (type: string) => new Set(noticesOf("volume-unavailable", type).map(({ id }) => id));
    const before = unavailable("firing").size;
    for (const node of ["n1", "n2", "n3"]) await shell("web_lun_stall", node);
    try {
        await waitFor("all three hosts", () => unavailable("firing").size === before + 3, 80);
    } finally {
        for (const node of ["n1", "n2", "n3"]) await shell("web_lun_resume", node);
    }
    const last = noticesOf("volume-unavailable", "firing").slice(before);
    assert.deepEqual(last.map(({ host, node }) => `${host} by ${node}`).sort(), ["n1 by n1", "n2 by n1", "n3 by n1"]);
    await waitFor("their ends", () => last.every(({ id }) => unavailable("resolved").has(id)), 180);
});

await testCoverage("alerts");
await closeBrowser();
process.exit();
