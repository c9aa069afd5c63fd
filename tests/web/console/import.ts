// SPDX-License-Identifier: Apache-2.0
// The import wizard, the import of disks, and the export. make-sources describes the sources.
import assert from "node:assert/strict";

import { browserCase, closeBrowser, PICTURES, type User } from "./browser";
import { lunvm, MOUNT, OPERATOR, RUN_DIR, script, shell, vmNames } from "./cluster";

const SOURCES = `${RUN_DIR}/sources`;
const expectDisk = (vm: string, file: string) => script('cd "$0/vms/$1"; cmp "$(jq -r ".disks[0]" vm.json)" "$2"', vm, `${SOURCES}/${file}`);
const field = (user: User, label: string) => user.main.getByLabel(label, { exact: true });

async function choose(user: User, place: string, ...sources: string[]): Promise<void> {
    await user.open("import");
    await field(user, "Source").selectOption(place);
    for (const source of sources) await user.main.getByRole("checkbox", { name: source }).check();
}

await browserCase("an OVA is uploaded, its plan is shown, and it is imported and exported", async (user) => {
    const ova = `${MOUNT}/web.ova`;
    await user.open("vms");
    await user.click("Import");
    await user.click("Import whole VMs", user.dialog);
    const chooser = user.page.waitForEvent("filechooser");
    await user.click("Upload an OVA");
    await (await chooser).setFiles(`${SOURCES}/package/web.ova`);
    await field(user, `Name of ${ova}`).fill(" packed ");
    await user.expectDisabled(user.button("Import"), "Check first, to see the plan");
    await user.click("Check");
    await user.see("4 vCPUs, 3 GiB", user.card(ova));
    await user.see("disconnected without a choice under “Connect to”", user.card(ova));
    await field(user, "Connect VM Network to").selectOption("bridge");
    await field(user, "Bridge for VM Network").fill("br7");
    await field(user, "VLAN for VM Network").fill("20");
    await user.see("The choices have changed");
    await user.click("Check");
    await user.see("VM Network → br7, VLAN 20", user.card(ova));
    assert.deepEqual(await vmNames(), []);
    await user.click("Import");
    await user.follow("packed", user.card(ova));
    await expectDisk("packed", "package/system.raw");
    const [nic] = (await lunvm("show", "packed")).cards;
    assert.deepEqual([nic.bridge, nic.vlan, nic.mac], ["br7", 20, "00:50:56:01:02:03"]);

    await user.choose("Export as OVA");
    await user.click("Export", user.dialog);
    await user.click("Show the file", user.dialog);
    await user.see("packed.ova", user.main);
    assert.match(await script('tar -tf "$0/packed.ova"'), /^packed\.ovf/);
    await lunvm("delete", "packed");
}, { user: OPERATOR });

await browserCase("the advice names the wizard's fields, and another boot disk is chosen", async (user) => {
    const ova = `${MOUNT}/second.ova`;
    await script('cp "$1/package/web.ova" "$1/second.ova"; mkdir "$0/vms/taken"', SOURCES);
    await user.open("import");
    const chooser = user.page.waitForEvent("filechooser");
    await user.click("Upload an OVA");
    await (await chooser).setFiles(`${SOURCES}/second.ova`);
    await field(user, `Name of ${ova}`).fill("taken");
    await user.click("Check");
    await user.see("choose another name with “New name”", user.card(ova));
    assert.doesNotMatch((await user.card(ova).textContent()) ?? "", /(?<!lunvm \w+) --\w/);
    await field(user, `Name of ${ova}`).fill("swapped");
    const disks = field(user, `Boot disk of ${ova}`);
    const first = (await lunvm("import", ova, "--dry-run")).plan.disks[0].label;
    const labels = await disks.locator("option").evaluateAll((options) => options.map((option) => (option as HTMLOptionElement).value));
    await disks.selectOption(labels.find((label) => label && label !== first) ?? "none");
    await user.page.screenshot({ path: `${PICTURES}/import-advice.png`, fullPage: true });
    await user.click("Import");
    await user.see(/^Imported$/, user.card(ova));
    await expectDisk("swapped", "package/data.raw");
    await script('lunvm delete swapped; rmdir "$0/vms/taken"');
});

for (const place of ["nfs", "san"]) {
    await browserCase(`two VMs of the place ${place} are imported, after a failed check`, async (user) => {
        await choose(user, place, "mail/mail.vmx", "shop floor/shop.vmx");
        await field(user, "Name of mail/mail.vmx").fill("shop");
        await user.click("Check");
        await user.see("Failed", user.card("shop floor/shop.vmx"));
        await user.expectDisabled(user.button("Import"), "The check has failed");
        await field(user, "Name of mail/mail.vmx").fill("");
        await field(user, "Connect VM Network to").selectOption("user");
        await field(user, "Connect DMZ <b> to").selectOption("none");
        await user.click("Check");
        await user.see("VM Network → NAT", user.card("mail/mail.vmx"));
        await user.see(/sound/, user.card("mail/mail.vmx"));
        await user.click("Import");
        await user.see(/^Imported$/, user.card("mail/mail.vmx"));
        await user.expectDisabled(user.button("Import"), "They are imported");
        await expectDisk("mail", "tree/mail/mail-flat.vmdk");
        await expectDisk("shop", "tree/shop floor/shop-flat.vmdk");
        assert.equal((await lunvm("show", "shop")).cards?.length ?? 0, 0);
        for (const name of ["mail", "shop"]) await lunvm("delete", name);
    });
}

await browserCase("a VM that runs is copied ahead, and finished after a reload", async (user) => {
    await choose(user, "nfs", "web/web.vmx");
    await user.click("Check");
    await user.see(/\.lck.* or tick “Accept a VM that is suspended or seems to run”/, user.card("web/web.vmx"));
    await field(user, "State of the VMs").selectOption("warm");
    await field(user, "Name of web/web.vmx").fill("warm");
    await user.click("Copy ahead");
    await user.see("Next, shut the VMs down");
    await shell(`${process.env.REPOSITORY}/tests/web/make-sources`, "shut-down");
    await user.page.reload();
    await field(user, "State of the VMs").selectOption("finish");
    await user.click("Finish the import");
    await user.see(/^Imported$/, user.card("web/web.vmx"));
    await expectDisk("warm", "web.raw");
    await lunvm("delete", "warm");
});

await browserCase("plain disks are imported with a boot disk, and a stale one on request", async (user) => {
    await script('cp -r "$1/tree/web" "$1/package/data.raw" "$0"; rm -f "$0/web/web.vmx.lck"', SOURCES);
    await user.open("vms");
    await user.click("Import");
    await user.click("Add a disk", user.dialog);
    await user.fill({ Name: "disks", "Disk 1": `${MOUNT}/web/web.vmdk`, "Disk 2": `${MOUNT}/data.raw`, "Boot disk": "Disk 2" });
    await user.click("Import", user.dialog);
    await user.see(/web-000001\.vmdk/, user.dialog.getByRole("alert"));
    await user.submit("Import", { "Accept a disk that has newer snapshots": true });
    await expectDisk("disks", "package/data.raw");
    await lunvm("delete", "disks");
});

await closeBrowser();
