// SPDX-License-Identifier: Apache-2.0
// Importing whole VMs from a volume and from places, and exporting them. make-sources describes the sources.
import assert from "node:assert/strict";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { testCase, waitFor } from "../lib/tap.ts";
import { Client, pool, vmPath, withPath } from "./lib/client.ts";
import { mount, on, OPERATOR, runDir, shell } from "./lib/cluster.ts";
import { testCoverage } from "./lib/coverage.ts";
import type { Json } from "./lib/document.ts";

const operator = await Client.login("n1", OPERATOR);
const sources = `${runDir}/sources`;
const [MAIL, SHOP, WEB] = ["mail/mail.vmx", "shop floor/shop.vmx", "web/web.vmx"];

const imports = async (route: string, body: Json): Promise<Json[]> => (await operator.run("POST", route, body)).result.imports;
const names = async () => JSON.parse(await on("n2", "lunvm", "list", "--json", "--no-rates")).map((vm: Json) => vm.name);
const expectDisk = (vm: string, file: string) => on("n2", "cmp", `${mount}/vms/${vm}/disk0.raw`, `${sources}/${file}`);
const remove = (vm: string) => on("n2", "lunvm", "delete", vm);

/** The errors of the first source, which must fail its check. */
async function errorsOf(body: Json): Promise<string> {
    const { id } = (await operator.expect(202, "POST", "/imports/plan", body)).json;
    const task = await operator.get(`/tasks/${id}?wait=60`);
    assert.equal(task.state, "failed");
    return [task.error, ...(task.result?.imports?.[0].result?.errors ?? [])].join("\n");
}

function expectEvents(warnings: string[]): Promise<unknown> {
    return waitFor("the warnings among the events", async () => {
        const events: Json[] = await operator.get("/events?kind=command.warning");
        return warnings.every((warning) => events.some(({ message }) => message.endsWith(warning)));
    });
}

await testCase("an uploaded OVA is planned, imported, exported and imported again", async () => {
    const body = { sources: [`${mount}/web.ova`], names: ["packed"], network: ["VM Network=bridge=br7,vlan=20"] };
    await operator.expect(201, "PUT", withPath("/files/content", body.sources[0]), readFileSync(`${sources}/package/web.ova`));
    const [{ state, result }] = await imports("/imports/plan", body);
    assert.deepEqual([state, result.plan.vcpus, result.plan.nics[0].bridge, result.plan.nics[0].vlan], ["ready", 4, "br7", 20]);
    const swapped = await imports("/imports/plan", { ...body, boot_disks: [result.plan.disks[1].label] });
    assert.equal(swapped[0].result.plan.disks[0].label, result.plan.disks[1].label);
    assert.match(await errorsOf({ ...body, boot_disks: ["", ""] }), /for each of the 1 VMs/);
    assert.deepEqual(await names(), []);
    await imports("/imports", body);
    await expectDisk("packed", "package/system.raw");

    const file = `${mount}/packed.ova`;
    await operator.run("POST", `${vmPath("packed")}/export`, { file });
    await operator.fails(/exists/, "POST", `${vmPath("packed")}/export`, { file });
    await operator.refuses(400, /must end in \.ova/, "POST", `${vmPath("packed")}/export`, { file: `${mount}/vm.json` });
    await remove("packed");
    await imports("/imports", { ...body, sources: [file] });
    await expectDisk("packed", "package/system.raw");
    await remove("packed");
});

for (const place of ["nfs", "san"]) {
    await testCase(`two VMs of the place ${place} are imported at once`, async () => {
        assert.deepEqual((await operator.get(`/places/${place}/vms`)).map((vm: Json) => vm.path), [MAIL, SHOP, WEB]);
        const body = { place, sources: [MAIL, SHOP], network: ["VM Network=user", "DMZ <b>=none"] };
        const done = await imports("/imports", body);
        assert.deepEqual(done.map(({ name, state }) => `${name} ${state}`), ["mail imported", "shop imported"]);
        assert.match(done[0].result.plan.not_carried_over.join(), /sound/);
        await expectDisk("mail", "tree/mail/mail-flat.vmdk");
        await expectDisk("shop", "tree/shop floor/shop-flat.vmdk");
        assert.match(await errorsOf(body), /exists/);
        for (const name of ["mail", "shop"]) await remove(name);
    });
}

await testCase("a VM that runs is copied ahead, and finished after its shutdown", async () => {
    const body = { place: "nfs", sources: [WEB] };
    assert.match(await errorsOf(body), /lck/);
    const { result, warnings } = await operator.run("POST", "/imports", { ...body, warm: true, network: ["Typo=user"] });
    assert.equal(result.imports[0].state, "copied");
    assert.match(warnings.join(), /'Typo=user' matches no NIC/);
    await waitFor("the stage's event", async () => (await operator.get("/events?kind=vm.precopy&vm=web")).length === 1);
    await expectEvents(warnings);
    assert.match(await errorsOf({ ...body, finish: true }), /lck/);
    await shell('"$REPOSITORY/tests/web/make-sources" shut-down');
    assert.equal((await imports("/imports", { ...body, finish: true }))[0].state, "imported");
    await expectDisk("web", "web.raw");
    await remove("web");
});

await testCase("a source is confined to the volumes or to its place", async () => {
    const outside = `${sources}/package/web.ova`;
    await operator.refuses(403, /volume/, "POST", "/imports", { sources: [outside] });
    await operator.refuses(400, /must end in/, "POST", "/imports", { sources: [`${mount}/guest.rom`] });
    await operator.refuses(400, /must end in/, "PUT", withPath("/files/content", `${mount}/a.vmx`), Buffer.from("x"));
    symlinkSync(outside, `${sources}/tree/link.ova`);
    for (const source of ["../package/web.ova", "link.ova"])
        assert.match(await errorsOf({ place: "nfs", sources: [source] }), /leads out of the place nfs/);
    assert.match(await errorsOf({ place: "nfs", sources: [outside] }), /No such file/);
    assert.match(await errorsOf({ place: "vault", sources: [MAIL] }), /of the kind backup/);
    assert.match(await errorsOf({ place: `${sources}/package`, sources: ["web.ova"] }), /invalid name/);
    const vmx = readFileSync(`${sources}/tree/${MAIL}`, "utf8").replace("mail.vmdk", `${sources}/package/system.vmdk`);
    writeFileSync(`${sources}/tree/mail/other.vmx`, vmx);
    assert.match(await errorsOf({ place: "nfs", sources: ["mail/other.vmx"] }), /system\.vmdk/);
    assert.deepEqual(await names(), []);
});

await testCoverage("import");
pool.destroy();
