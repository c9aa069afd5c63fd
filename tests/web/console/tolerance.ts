// SPDX-License-Identifier: Apache-2.0
// Fault tolerance in the API and the console, on the mock of KVM.
import assert from "node:assert/strict";

import { Client } from "../api/lib/client";
import { testCoverage } from "../api/lib/coverage";
import { testCase, waitFor } from "../lib/tap";
import { browserCase, closeBrowser, PICTURES, type User } from "./browser";
import { lunvm, makeVm, OPERATOR, script } from "./cluster";

await makeVm("db", "n1");
await makeVm("other", undefined, "--engine", "qemu");

const status = () => lunvm("ft", "status", "db");

await testCase("the routes enable, test and disable fault tolerance, as the document says", async () => {
    const [operator, viewer] = [await Client.login("n3", OPERATOR), await Client.login("n1", "viewer")];
    const route = "/vms/db/fault-tolerance";
    await viewer.expect(403, "PUT", route, {});
    assert.match((await viewer.get("/vms/other/fault-tolerance")).unsupported, /standby/);
    await operator.run("PUT", route, { standby: "n2", timeout: "8s", compress: true });
    const { enabled, state, standby, timeout_ms, compress } = await viewer.get(route);
    assert.deepEqual([enabled, state, standby, timeout_ms, compress], [true, "ready", "n2", 8000, true]);
    assert.equal((await viewer.get("/vms/db")).standby, "n2");
    assert.deepEqual((await viewer.get("/fault-tolerance")).map(({ name }) => name), ["db"]);
    await operator.run("POST", `${route}/test`);
    await operator.run("DELETE", route);
    assert.deepEqual([(await status()).host, (await status()).state], ["n2", "off"]);
});
await testCoverage("tolerance");

async function photograph(user: User, name: string): Promise<void> {
    for (const [colorScheme, width] of [["dark", 390], ["light", 1280]] as const) {
        await user.page.emulateMedia({ colorScheme });
        await user.page.setViewportSize({ width, height: 800 });
        await user.expectNoSidewaysScrolling();
        await user.page.screenshot({ path: `${PICTURES}/${colorScheme}-${width}-${name}.png` });
    }
}

await browserCase("fault tolerance is enabled, tested and disabled", async (user) => {
    const card = user.card("Fault tolerance");
    await user.open("vms", "other", "ha");
    await user.see(/cannot keep a standby/, card);
    await user.open("vms", "db", "ha");
    await user.see("keeps its memory", card);
    await user.click("Enable fault tolerance");
    await user.fill({ "Host of the standby": "n3", "Give up a silent standby after": "1min" });
    await photograph(user, "tolerance-dialog");
    await user.click("Enable", user.dialog);
    await user.see("invalid “Give up a silent standby after”", user.dialog);
    await user.submit("Enable", { "Give up a silent standby after": "8s" });
    assert.deepEqual([(await status()).standby, (await status()).timeout_ms], ["n3", 8000]);
    await user.see("Standby ready", card);
    await user.see("median", card);
    await photograph(user, "tolerance");
    await user.open("vms");
    await user.row("db").getByRole("img", { name: "Fault tolerant, with a standby on n3" }).waitFor();
    await photograph(user, "tolerance-list");

    await user.open("vms", "db", "ha");
    await user.click("Test fail-over");
    await user.submit("Fail over");
    assert.equal((await status()).host, "n3");
    await waitFor("a new standby", async () => (await status()).state === "ready", 120);

    await script("lunvm maintenance enter n1 && lunvm maintenance enter n2");
    await user.see("n1 is in maintenance mode", card);
    await user.expectDisabled(user.button("Test fail-over"), "The VM has no standby that is ready");
    await user.page.getByRole("img", { name: "Fault tolerant, but without a standby" }).waitFor();
    await photograph(user, "tolerance-none");
    await user.click("Disable");
    await user.submit("Disable");
    assert.equal((await status()).enabled, false);
    await user.see("keeps its memory", card);
});

await closeBrowser();
