// SPDX-License-Identifier: Apache-2.0
// Groups of LDAP, the certificate and the mandatory second factor, in the cluster of tests/web/test-directory.
import assert from "node:assert/strict";

import { codeOf, presentStep } from "../lib/totp";
import { browserCase, closeBrowser, openUser, PICTURES, type User } from "./browser";
import { RUN_DIR, script } from "./cluster";

async function presented(): Promise<string | undefined> {
    const { page, url } = await openUser("n1");
    const details = await (await page.goto(`${url}/icon.svg`))?.securityDetails();
    await page.context().close();
    return details?.subjectName;
}

async function enrol(user: User, password: string): Promise<void> {
    await user.page.getByLabel("Current password").fill(password);
    assert.equal(await user.page.getByRole("navigation").count(), 0);
    await user.click("Continue");
    const key = (await user.page.locator(".totp-key").innerText()).replaceAll(" ", "");
    await user.page.getByLabel("Code", { exact: true }).fill(codeOf(key, 1));
    await user.click("Turn on");
    await user.see("wrong code");
    await user.page.screenshot({ path: `${PICTURES}/enrolment.png` });
    await user.page.getByLabel("Code", { exact: true }).fill(codeOf(key, await presentStep()));
    await user.click("Turn on");
    await user.page.getByRole("navigation", { name: "Main" }).waitFor();
}

await browserCase("an administrator of LDAP gives a group a role, replaces the certificate and requires a second factor", async (user) => {
    await user.follow("Users");
    for (const Folder of ["shop", "finance"]) {
        await user.click("Add group permission");
        await user.submit("Add", { Group: "Shop Team", Role: "operator", Folder });
    }
    await user.click("Revoke Operator of folder finance");
    await user.submit("Revoke");

    const choose = (label: string, ...files: string[]) => user.dialog.getByLabel(`${label}: files`).setInputFiles(files.map((file) => `${RUN_DIR}/tls/${file}`));
    const areRead = () => user.page.waitForFunction(() => [...document.querySelectorAll("textarea")].every(({ value }) => value));
    await user.click("Replace");
    await choose("Certificate and chain", "middle.pem", "good.pem");
    await choose("Private key", "brief.key");
    await areRead();
    await user.click("Check", user.dialog);
    await user.see("does not belong", user.dialog);
    await user.page.screenshot({ path: `${PICTURES}/certificate.png` });
    await user.fill({ "Private key": await script('cat "$1/tls/good.key"', RUN_DIR) });
    await user.click("Check", user.dialog);
    await user.see("n1.test, 127.0.0.1", user.dialog);
    await user.expectNoSidewaysScrolling();
    await user.submit("Use");
    await user.see("CN=good", user.card("Certificate of n1"));
    assert.equal(await presented(), "good");
    await user.page.screenshot({ path: `${PICTURES}/users.png` });
    await user.click("Reset");
    await user.submit("Reset");
    await user.see("CN=n1", user.card("Certificate of n1"));

    await user.click("Require");
    await user.submit("Require");
    await enrol(user, "of-ada");
    await user.see("Required", user.card("Second factor"));
}, { user: "ada" });

await browserCase("a member of that group sets a second factor up at the login, and sees its folder", async (user) => {
    await user.logIn("ben", "of-ben");
    await user.click("Log out");
    await user.logIn("ben", "of-ben");
    await enrol(user, "of-ben");
    await user.see(/^1 VM$/);
}, { user: null, node: "n2" });

await closeBrowser();
