// SPDX-License-Identifier: Apache-2.0
// 2,000 VMs. What keeps the list responsive is checked; times are only logged.
import assert from "node:assert/strict";

import { log, waitFor } from "../lib/tap";
import { browserCase, closeBrowser } from "./browser";
import { expectVm, lunvm, makeVm, script, shell, vmNames } from "./cluster";

await makeVm("vm1");
await script('for i in $(seq 2 2000); do cp -r --sparse=always "$0/vms/vm1" "$0/vms/vm$i"; done');
await lunvm("set", "vm777", "--memory", "128M");
assert.equal((await vmNames()).length, 2000);
// n1's first listing takes every lock over from n2, which on a busy test host outlasts the server's time limit.
const listingBegin = Date.now();
await shell("on", "n1", "lunvm", "list", "--no-rates");
log(`the first listing on n1: ${Date.now() - listingBegin} ms`);

await browserCase("2,000 VMs are listed, scrolled, sorted and searched", async (user) => {
    const links = user.main.getByRole("table").getByRole("link");
    async function step(what: string, action: () => Promise<unknown>, name: string, place = links.first()) {
        const begin = Date.now();
        await action();
        await place.filter({ hasText: new RegExp(`^${name}$`) }).waitFor();
        log(`${what}: ${Date.now() - begin} ms`);
        assert.ok((await links.count()) < 60, "only the rows in view are rendered");
    }
    await user.see("0 of 2000");
    await step("open", () => user.follow("VMs"), "vm1");
    await user.see("2,000 VMs");
    const scroller = user.page.locator(".long");
    await step("scroll to the end", () => scroller.evaluate((list) => list.scrollTo(0, list.scrollHeight)), "vm2000", links.last());
    await step("search", () => user.page.getByLabel("Search names").fill("m199"), "vm199");
    await user.see("11 of 2,000 VMs");
    await user.page.getByLabel("Search names").fill("");
    await scroller.evaluate((list) => list.scrollTo(0, 0));
    await step("sort by name", () => user.click("Name"), "vm2000");
    await step("sort by memory", () => user.button("Memory").dblclick(), "vm777");

    await user.choose("Start", "Actions for vm777");
    await expectVm("vm777", { status: "running" });
    await user.see("Running", user.row("vm777"));
    await user.page.getByLabel("State", { exact: true }).selectOption("running");
    await waitFor("one row", async () => (await links.count()) === 1);
});

await closeBrowser();
