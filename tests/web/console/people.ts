// SPDX-License-Identifier: Apache-2.0
// Users, permissions and second factors, and the console of a user who has only one folder.
import assert from "node:assert/strict";

import { codeOf, presentStep } from "../lib/totp";
import { browserCase, closeBrowser, type User } from "./browser";
import { expectVm, makeVm, MOUNT, script, shell } from "./cluster";

const PASSWORD = " with spaces ";
const userOf = async (name: string) => JSON.parse(await script("lunvm-web user list --json")).find((user) => user.name === name);

async function logIn(user: User, password = PASSWORD): Promise<void> {
    await user.logIn("erin", password);
    await user.page.getByRole("navigation", { name: "Main" }).waitFor();
}

await makeVm("shop", undefined, "--folder", "team/shop", "--cdrom", "empty");
await makeVm("ledger", undefined, "--folder", "finance");
await script('mkdir -p "$0/library"; truncate -s 1M "$0/library/tools.iso"');

await browserCase("an administrator adds a user, and gives and revokes permissions", async (user) => {
    await user.follow("Users");
    await user.click("Add user");
    await user.fill({ "User name": "Erin", Password: PASSWORD, Role: "operator", Folder: "a/../b" });
    await user.click("Add", user.dialog);
    await user.see("invalid folder", user.dialog);
    assert.equal(await userOf("erin"), undefined);
    await user.fill({ Folder: "taem" });
    await user.see("No VM has the folder", user.dialog);
    await user.submit("Add", { Folder: "Team" });
    await user.choose("Add permission", "Actions for erin");
    await user.fill({ Folder: "team" });
    await user.see("replaces the higher permission", user.dialog);
    await user.click("Cancel", user.dialog);
    await user.choose("Add permission", "Actions for erin");
    await user.submit("Add", { "Applies to": "tag", Tag: "<img src=x>" });
    await user.click("Revoke Viewer of tag <img src=x>");
    await user.submit("Revoke");
    assert.deepEqual((await userOf("erin")).permissions, [{ folder: "team", tag: null, role: "operator" }]);

    await user.click("Add permission");
    await user.submit("Add", { User: "guest", "Applies to": "cluster" });
    await user.choose("Disable", "Actions for guest");
    await user.submit("Disable");
    assert.equal((await userOf("guest")).disabled, true);
    await user.see("Disabled", user.row("guest"));
    await user.choose("Enable", "Actions for guest");
    await user.row("guest").getByText("Disabled").waitFor({ state: "detached" });
    await user.choose("Forget", "Actions for guest");
    await user.submit("Forget");
    assert.equal(await userOf("guest"), undefined);
});

await browserCase("a folder's operator uses every page that they have, and none of its requests is refused", async (user) => {
    const refused: string[] = [];
    await logIn(user);
    user.page.on("response", (reply) => void (reply.status() === 403 && refused.push(reply.url())));
    await user.see(/^1 VM$/);
    assert.deepEqual(await user.page.getByRole("navigation", { name: "Main" }).getByRole("link").allInnerTexts(), ["VMs", "Events", "Tasks", "Tokens"]);
    await user.click("Create");
    await user.click("Browse", user.dialog.locator(".field", { hasText: "Installation ISO" }));
    await user.click("tools.iso", user.dialog);
    await user.submit("Create", { Name: "own", Memory: "64M", Network: "" });
    await expectVm("own", { folder: "team", cdrom: `${MOUNT}/library/tools.iso` });
    await user.choose("Clone");
    await user.submit("Clone", { Folder: "team/copies" });
    await expectVm("own-clone", { folder: "team/copies" });

    await user.open("vms", "shop");
    await user.click("Start");
    await expectVm("shop", { status: "running" });
    await user.click("Migrate");
    await user.dialog.getByLabel("Host").waitFor();
    await user.submit("Migrate");
    for (const tab of await user.page.getByRole("navigation", { name: "Sections" }).getByRole("link").all()) {
        await tab.click();
        await tab.and(user.page.locator("[aria-current]")).waitFor();
        await user.page.locator(".loading").first().waitFor({ state: "detached" });
    }
    for (const [page, text] of [["Events", "shop"], ["Tasks", "Start shop"], ["Tokens", "No tokens"]]) {
        await user.follow(page, user.page.getByRole("navigation", { name: "Main" }));
        await user.see(text, user.main);
        assert.doesNotMatch(await user.main.innerText(), /ledger/);
    }
    await user.click("Create token");
    await user.fill({ Name: "deploy", Role: "operator" });
    await user.click("Create", user.dialog);
    await user.click("Done", user.dialog);
    assert.deepEqual(refused, []);

    await user.open("vms", "ledger");
    await user.see("there is no VM");
    await user.open("storage");
    await user.see("needs a role in the whole cluster");
    await user.open("vms", "shop", "screen");
    await user.see(/^Connected$/);
    await script("lunvm-web permission grant erin viewer --folder team");
    await user.see("A console needs the operator role");
    await user.expectDisabled(user.button("Shut down"), "Needs the operator role");
    await script("lunvm stop shop --force");
}, { user: null });

await browserCase("a user changes the password and turns a second factor on, which an administrator resets", async (user) => {
    await logIn(user);
    await user.choose("Password and second factor", "erin");
    await user.click("Change password");
    await user.submit("Change", { "Current password": PASSWORD, "New password": "the next one", "New password again": "the next one" });
    await user.click("Set up");
    await user.fill({ "Current password": "the next one" });
    await user.click("Continue", user.dialog);
    const key = (await user.dialog.locator(".totp-key").innerText()).replaceAll(" ", "");
    const step = await presentStep();
    await user.submit("Turn on", { Code: codeOf(key, step) });
    await user.choose("Log out", "erin");

    await user.logIn("erin", "the next one");
    await user.page.getByLabel("Code").fill(codeOf(key, step));
    await user.click("Log in");
    await user.see("this code has been used");
    await user.page.getByLabel("Code").fill(codeOf(key, step + 1));
    await user.click("Log in");
    await user.choose("Log out", "erin");

    await user.logIn("admin");
    await user.follow("Users");
    await user.choose("Reset second factor", "Actions for erin");
    await user.submit("Reset second factor");
    await user.choose("Set password", "Actions for erin");
    await user.submit("Set password", { "New password": "from the admin" });
    await user.choose("Log out", "admin (administrator)");
    await logIn(user, "from the admin");
    await shell("on", "n2", "lunvm-web", "user", "delete", "erin");
    await user.see("Your session has ended");
}, { user: null });

await script("for vm in shop ledger own own-clone; do lunvm delete --yes $vm; done");
await closeBrowser();
