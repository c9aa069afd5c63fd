// SPDX-License-Identifier: Apache-2.0
// Every button of the pages for hosts, storage, events and tokens, and the console on a node in trouble.
import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { basename } from "node:path";

import { waitFor } from "../lib/tap";
import { browserCase, closeBrowser, PICTURES } from "./browser";
import { expectVm, lunvm, makeVm, MOUNT, OPERATOR, RUN_DIR, script, shell } from "./cluster";

await makeVm("tenant", "n2");

await browserCase("maintenance mode empties a host", async (user) => {
    const isInMaintenance = async () => (await lunvm("hosts")).find(({ name }) => name === "n2").maintenance;
    await user.follow("Hosts");
    await user.click("Enter maintenance", user.row("n2"));
    await user.submit("Enter maintenance");
    assert.ok(await isInMaintenance());
    const { node, status } = await lunvm("show", "tenant");
    assert.deepEqual([node === "n2", status], [false, "running"]);
    await user.click("Leave maintenance", user.row("n2"));
    await waitFor("n2 to leave", async () => !(await isInMaintenance()));
    await user.follow(node);
    await user.main.getByRole("heading", { name: node, level: 1 }).waitFor();
    await user.follow("VMs", user.main);
    await user.row("tenant").waitFor();
});

await browserCase("a balancing proposal is shown and applied", async (user) => {
    const names = ["big1", "big2"];
    const hostsOfBig = () => Promise.all(names.map(async (name) => (await lunvm("show", name)).node));
    for (const name of names) await makeVm(name, "n2");
    // The nodes share their CPUs, so only memory can differ: n2's pool is cut to what its VMs use.
    const used = (await lunvm("list")).reduce((sum, vm) => sum + (vm.node === "n2" ? vm.resident_bytes : 0), 0);
    await script(`perl -e 'print pack "Q", shift' "$1" > /run/lunvm/pool`, String(used));
    // Other tests may keep those CPUs busy, and a host without spare CPU time gets no VM.
    for (const node of ["n1", "n2", "n3"]) await shell("on", node, "sh", "-c", "cat /proc/stat > /run/stat && mount --bind /run/stat /proc/stat");
    await user.follow("Hosts");
    await user.expectDisabled(user.button("Apply"), "No migration is proposed");
    await user.page.getByLabel("Include VMs that started").check();
    await user.click("Propose migrations");
    const table = user.page.getByRole("table", { name: "Proposed migrations" });
    await user.see(/big\d/, table);
    const proposal = await table.innerText();
    assert.deepEqual(await hostsOfBig(), ["n2", "n2"]);
    await user.click("Apply");
    await user.submit("Apply");
    assert.deepEqual((await hostsOfBig()).map((host) => ["n1", "n3"].includes(host)), names.map((name) => proposal.includes(name)));
    for (const name of names) await lunvm("stop", name, "--force");
    await script("rm /run/lunvm/pool");
    for (const node of ["n1", "n2", "n3"]) await shell("on", node, "umount", "--lazy", "/proc/stat");
});

await browserCase("folders, upload with progress and cancel, download and delete", async (user) => {
    async function upload(name: string, mebibytes: number) {
        await writeFile(`${RUN_DIR}/${name}`, Buffer.alloc(mebibytes << 20, "x"));
        await user.page.locator("input[type=file]").setInputFiles(`${RUN_DIR}/${name}`);
    }
    await user.open("storage", MOUNT, "files");
    await user.click("New folder");
    await user.submit("Create", { Name: "my isos" });
    await user.follow("my isos");
    await user.see("This folder is empty");

    const network = await user.page.context().newCDPSession(user.page);
    const throttle = (rate: number) => network.send("Network.emulateNetworkConditions", { offline: false, latency: 0, downloadThroughput: -1, uploadThroughput: rate });
    await network.send("Network.enable");
    await throttle(500000);
    await upload("large.iso", 16);
    await user.see(/Sent: [1-9].* of 16 MiB/, user.card("Activity"));
    await user.click("Cancel", user.card("Activity"));
    await user.see("Upload large.iso: cancelled");
    await waitFor("the partial file to go", async () => (await script('ls -A "$0/my isos"')) === "");
    await throttle(-1);

    await upload("script.sh", 1);
    await user.page.locator(".notice.error").waitFor();
    await upload("good.iso", 2);
    await user.row("good.iso").waitFor();
    await upload("good.iso", 1);
    await user.see("already exists");
    const download = user.page.waitForEvent("download");
    await user.choose("Download", "Actions for good.iso");
    assert.ok((await readFile(await (await download).path())).equals(Buffer.alloc(2 << 20, "x")));
    await user.choose("Delete", "Actions for good.iso");
    await user.submit("Delete");
    assert.equal(await script('ls -A "$0/my isos"'), "");

    await user.follow(basename(MOUNT));
    await user.follow("vms");
    await user.follow("tenant");
    await user.see("tenant on n", user.row("disk0.raw"));
    await user.click("Actions for disk0.raw");
    await user.see("In use by tenant", user.page.getByRole("menu"));
});

await browserCase("the map shows shared space, and the charts show each host", async (user) => {
    await script('dd if=/dev/urandom of="$0/a.raw" bs=1M count=24 oflag=direct status=none; lunfs clone "$0/a.raw" "$0/b.raw"');
    await waitFor("the clone to reach the LUN", async () => JSON.parse(await script('lunfs map "$0" --json')).shared_bytes > 0);
    await user.follow("Storage");
    await user.see(/^2[4-9](\.\d)? MiB$/, user.page.locator(".legend .shared"));
    await user.follow("Performance");
    await user.page.getByLabel("Period").selectOption("10");
    await user.page.getByLabel("Latency", { exact: true }).selectOption("p99");
    const chart = user.card("Write latency");
    await waitFor("a latency of n2", async () => {
        const box = await chart.locator(".u-over").boundingBox();
        assert.ok(box);
        await user.page.mouse.move(box.x + box.width * Math.random(), box.y + 20);
        return /n2[\d.]+ [µm]?s/.test((await chart.locator(".u-legend").textContent()) ?? "");
    });
});

await browserCase("events arrive by themselves, and are searched and filtered", async (user) => {
    await user.follow("Events");
    await user.see("tenant");
    await lunvm("start", "missing").catch(() => undefined);
    await script('for i in $(seq 101); do lunvm notes tenant "note $i"; done; lunvm pause tenant; lunvm resume tenant');
    const entries = user.main.getByRole("listitem");
    await user.see(/resum/i, entries.first());
    assert.equal(await entries.count(), 100);
    await user.click("Show older events");
    await entries.nth(102).waitFor();
    await user.page.getByLabel("Search events").fill("vm.pause tenant");
    await waitFor("one event", async () => (await entries.count()) === 1);
    await user.page.getByLabel("Level").selectOption("error");
    await user.see("No events");
});

await browserCase("a token is created, copied, used and revoked", async (user) => {
    await user.follow("Tokens");
    await user.click("Create token");
    assert.deepEqual(await user.dialog.getByRole("option").allTextContents(), ["Viewer", "Operator"]);
    await user.fill({ Name: "scraper", Role: "operator", "Never expires": true });
    await user.click("Create", user.dialog);
    await user.click("Copy", user.dialog);
    await user.see("has been copied");
    const secret = await user.page.evaluate(() => navigator.clipboard.readText());
    await user.click("Done", user.dialog);
    const status = () =>
        user.page.evaluate(async (token) => (await fetch("/api/v1/vms", { credentials: "omit", headers: { Authorization: `Bearer ${token}` } })).status, secret);
    assert.equal(await status(), 200);
    await user.see("Never", user.row("scraper"));
    assert.match(await shell("on", "n1", "lunvm-web", "token", "list"), /scraper/);
    await user.click("Revoke", user.row("scraper"));
    await user.submit("Revoke");
    assert.equal(await status(), 401);
}, { user: OPERATOR, permissions: ["clipboard-read", "clipboard-write"] });

// Headless Chromium shows all its tabs, so the test says which are hidden.
await browserCase("hidden tabs give up their connections, and catch up later", async (user) => {
    const setHidden = (isHidden: boolean) => {
        Object.defineProperty(document, "hidden", { value: isHidden, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"));
    };
    await user.open("vms", "tenant");
    await user.seeState("Running");
    await user.page.evaluate(setHidden, true);
    for (let count = 0; count < 7; count++) {
        const tab = await user.page.context().newPage();
        await tab.goto(`${user.url}/#/vms`);
        await user.see("tenant", tab);
        await tab.evaluate(setHidden, true);
    }
    await lunvm("pause", "tenant");
    await user.page.evaluate(setHidden, false);
    await user.click("Resume");
    await expectVm("tenant", { status: "running" });
});

await browserCase("a server that hangs is reported, and the console recovers", async (user) => {
    const signal = (name: string) => shell("on", "n1", "sh", "-c", 'pkill "-$0" --parent "$(cat /run/test-web.pid)"', name);
    await user.open("vms", "tenant");
    await user.seeState("Running");
    await signal("STOP");
    try {
        await user.see("The connection to n1 is lost");
        await lunvm("notes", "tenant", "written meanwhile");
    } finally {
        await signal("CONT");
    }
    await user.see("written meanwhile");
    await user.page.locator(".banners .alert").waitFor({ state: "detached" });
});

await browserCase("a suspended node says so, stays usable, and recovers", async (user) => {
    await user.open("storage", MOUNT, "files");
    await user.row("vms").waitFor();
    await shell("web_lun_stall", "n3");
    try {
        await user.see(`n3 has suspended I/O to ${MOUNT}`);
        await user.follow("vms");
        await user.see("Not available while this node has suspended the volume");
        for (const section of ["VMs", "Hosts", "Storage", "Events", "Tokens"]) await user.follow(section);
        await user.see(`this node cannot use ${MOUNT} now`, user.main);
        await user.follow("Overview");
        await user.card("Health").locator(".icon-error, .icon-warning").first().waitFor();
        await user.page.screenshot({ path: `${PICTURES}/suspended.png` });
    } finally {
        await shell("web_lun_resume", "n3");
    }
    await user.page.locator(".banners .alert").waitFor({ state: "detached" });
    await user.open("storage", MOUNT, "files", `${MOUNT}/vms`);
    await user.row("tenant").waitFor();
}, { node: "n3" });

await browserCase("a dead host is named on the overview, with a remedy", async (user) => {
    await user.see("3 of 3");
    await shell("node_kill", "n3");
    await user.see("2 of 3");
    await user.see("Offline", user.row("n3"));
    await user.see("n3 fenced");
    const problem = user.card("Health").getByRole("listitem").filter({ hasText: "n3" }).first();
    assert.match((await problem.locator("small").textContent()) ?? "", /\w+ .*\./);
    await user.page.screenshot({ path: `${PICTURES}/dead-host.png` });
});

await closeBrowser();
