// SPDX-License-Identifier: Apache-2.0
// The part web-declare: declarations of VMs, and tasks of other hosts.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { testCase } from "../lib/tap.ts";
import { Client } from "./lib/client.ts";
import { mount, on, rom, shell } from "./lib/cluster.ts";
import { testCoverage } from "./lib/coverage.ts";
import { type Json, checkNamed } from "./lib/document.ts";
import { makeToken, makeUser } from "./lib/people.ts";

const admin = await Client.login("n1", "admin");
const other = await makeToken(admin, "administrator", "n2");
const small = { firmware: rom, memory: "64M", disk: ["16M"] };
const route = (vm: string) => `/vms/${vm}/declaration`;
const read = (vm: string) => admin.get(route(vm));
const files = () => on("n1", "sh", "-c", 'find "$0"/vms -type f -printf "%p %i %s %C@\\n" 2> /dev/null | sort', mount);

async function declare(vm: string, body: Json, client = admin): Promise<Json> {
    const { result } = await client.run("PUT", route(vm), body);
    checkNamed("VmDeclared", result);
    return result;
}

/** The dry run foretells the changes, and neither it, a repeat nor writing back what is read touches a file. */
async function converge(vm: string, body: Json, members: string[], client = admin): Promise<Json> {
    const before = await files();
    const foretold = await declare(vm, { ...body, dry_run: true }, client);
    assert.equal(await files(), before);
    const result = await declare(vm, body, client);
    assert.deepEqual(result.changes, foretold.changes);
    assert.deepEqual(result.changes.map((change: Json) => change.member).sort(), members.sort());
    const after = await files();
    assert.equal((await declare(vm, body, client)).changed, false);
    assert.deepEqual((await declare(vm, await client.get(route(vm)), client)).changes, []);
    assert.equal(await files(), after);
    return result;
}

const id = randomUUID();
await on("n1", "sh", "-ec", 'cd "$0"; mkdir library; truncate -s 2M a.iso library/base.raw shared.raw', mount);

await testCase("a VM is created with the ID that its client has chosen, and only a change is an event", async () => {
    const body = { ...small, name: `${mount}/vms/web`, disk: ["16M", "32 MiB", "48m"], net: ["bridge=br0"], folder: " Prod/ ", tag: ["B", "a"] };
    assert.equal((await converge(id.toUpperCase(), body, ["name"])).created, true);
    assert.equal((await other.get("/vms/web")).id, id);
    await shell('wait_until 20 "the event" on n1 sh -c "lunfs events --vm-id $1 | grep -q web"', id);
    assert.deepEqual((await admin.get(`/events?vm=${id}`)).map((e: Json) => [e.kind, e.user]), [["vm.create", "admin"]]);
});

await testCase("an earlier declaration undoes changes of settings, labels, NICs, cloud-init and the name", async () => {
    const earlier = await read(id);
    const change = {
        ...{ name: "shop", folder: "/", tag: [], memory: "0.125G", memory_max: "2G", reserve: "64M", shares: 7, vcpus: 2, vsock: 9 },
        ...{ cpu: "x86-64-v2", clock: "local", display: "vga", boot: "cdrom,disk", cdrom: `${mount}/a.iso`, physical_sector: 512 },
        ...{ disk_shares: "high", cpu_limit: "150%", disk_iops_limit: 100, disk_rate_limit: "1234567", nic_rate_limit: "100Mbit" },
        ...{ net: ["bridge=br1,vlan=7,link=down"], cloud_init: true, hostname: "shop", user: "ann", ip: ["192.0.2.5/24"] },
        ...{ user_data: "#cloud-config\r\npassword: sesame\r\n", dns: ["192.0.2.1"], gateway: ["192.0.2.1"], ssh_key: [] },
    };
    const result = await converge(id, change, Object.keys(change));
    assert.doesNotMatch(JSON.stringify([result, await read(id)]), /sesame/);
    const vm = await other.get("/vms/shop");
    assert.deepEqual([vm.id, vm.memory_bytes, vm.cards[0].vlan, vm.tags], [id, 128 << 20, 7, []]);
    await converge(id, { dns: [], net: ["bridge=br2", "bridge=br1,vlan=7,model=e1000"] }, ["dns", "net", "net"]);
    await converge(id, { net: ["auto", "auto"] }, []);
    await declare(id, earlier);
    assert.deepEqual(await read(id), earlier);
});

await testCase("a disk grows, is detached and comes back, and never loses data", async () => {
    const file = `${mount}/vms/web/disk1.raw`;
    await on("n1", "sh", "-c", 'printf precious 1<> "$0"', file);
    await admin.fails(/disk1.raw has 32M, and cannot shrink/, "PUT", route(id), { disk: ["16M", "8M", "48M"] });
    await admin.fails(/unclear which disk/, "PUT", route(id), { disk: ["16M", "48M"] });
    await converge(id, { disk: ["disk0.raw", "disk2.raw=64M"], disk_bus: "virtio,ahci" }, ["disk", "disk", "disk_bus"]);
    await converge(id, { disk: ["16M", "64M", "8M", "disk1.raw=40M"], disk_bus: "virtio" }, ["disk", "disk", "disk", "disk_bus"]);
    assert.deepEqual((await read(id)).disk, ["disk0.raw=16M", "disk2.raw=64M", "disk3.raw=8M", "disk1.raw=40M"]);
    assert.equal(await on("n2", "head", "-c8", file), "precious");
});

await testCase("invalid input changes nothing, and a dry run refuses it too", async () => {
    const before = await files();
    const cases: [RegExp, Json][] = [
        [/invalid --memory/, { memory: "lots" }],
        [/no such disk/, { disk: ["vm.json"] }],
        [/listed twice/, { disk: ["disk0.raw", "disk0.raw"] }],
        [/another disk's bus/, { disk: ["8M", "disk0.raw", "disk2.raw"], disk_bus: "ahci,virtio" }],
        [/vlan/, { net: ["bridge=br0,vlan=5000"] }],
        [/e1000e/, { net: ["bridge=br0,model=e1000e"], engine: "compact" }],
        [/has the ID/, { id: randomUUID() }],
    ];
    for (const [cause, body] of cases)
        for (const dry_run of [true, false]) await admin.fails(cause, "PUT", route(id), { disk: ["16M"], vcpus: 3, ...body, dry_run });
    await assert.rejects(on("n1", "bash", "-c", "lunvm declare piped --disk 8M --user-data <(echo '#!/bin/sh')"), /not a pipe/);
    await admin.fails(/name web is in use/, "PUT", route(randomUUID()), { ...small, name: "web", dry_run: true });
    await admin.refuses(404, /give 'name'/, "PUT", route(randomUUID()), small);
    await admin.refuses(400, /by its ID/, "PUT", route("web"), { name: "other" });
    for (const member of ["disk", "kernel", "cdrom"]) await admin.refuses(403, /volume/, "PUT", route(id), { [member]: process.argv[1] });
    assert.equal(await files(), before);
});

await testCase("a running VM takes what it can, and the rest is pending once", async () => {
    await declare(id, { net: [], disk: ["disk0.raw"], display: "vga" });
    await other.run("POST", `/vms/${id}/start`);
    const result = await declare(id, { memory: "96M", disk: ["24M"], user: "bob" });
    assert.deepEqual(result.pending_settings.sort(), ["cloud-init", "memory"]);
    assert.equal((await declare(id, { memory: "96M", disk: ["24M"], user: "bob" })).changed, false);
    assert.equal((await declare(id, await read(id))).changed, false);
    assert.deepEqual((await admin.get(`/vms/${id}`)).disk_capacity_bytes, [24 << 20]);
    assert.ok(!(await declare(id, { memory: "64M" })).pending_settings.includes("memory"));
});

await testCase("of two NICs on one network the declared one changes, and keeps its place and address", async () => {
    await declare("nics", { ...small, net: ["auto", "auto"] });
    const cards = async () => (await admin.get("/vms/nics")).cards.map((card: Json) => [card.mac, card.mtu]);
    const [first, second] = await cards();
    await converge("nics", { net: ["auto,mtu=1400", "auto"] }, ["net"]);
    assert.deepEqual(await cards(), [[first[0], 1400], second]);
    await declare("nics", { net: ["bridge=br0", "bridge=br0"], engine: "compact" });
    await declare("nics", { net: ["bridge=br0,model=e1000e,mtu=1300", "bridge=br0"], engine: "qemu" });
    assert.deepEqual(await cards(), [[first[0], 1300], second]);
    await declare("nics", { net: ["bridge=br0,model=virtio", "bridge=br0"], engine: "compact" });
    assert.deepEqual(await cards(), [first, second]);
});

await testCase("the NICs of its original are refused for a clone, which keeps its own", async () => {
    await admin.run("POST", "/vms/nics/clone", { name: "copy" });
    const [{ net }, before] = [await read("nics"), await read("copy")];
    for (const dry_run of [false, true]) await admin.fails(/already used/, "PUT", route("copy"), { net, dry_run });
    assert.deepEqual(await read("copy"), before);
});

await testCase("an outdated declaration takes no disk from a running VM, and a saved VM can still be restored", async () => {
    await declare("busy", { ...small, disk: ["16M", "8M"] });
    await other.run("POST", "/vms/busy/start");
    assert.match((await declare("busy", { ...small, dry_run: true })).needs_stop, /stop it to detach/);
    await admin.fails(/stop it to detach/, "PUT", route("busy"), small);
    await other.run("POST", "/vms/busy/save");
    for (const body of [small, { disk: ["16M", "8M", "8M"] }, { net: ["user"] }]) await admin.fails(/is saved/, "PUT", route("busy"), body);
    await declare("busy", { memory: "96M", tag: ["a"] });
    await other.run("POST", "/vms/busy/restore");
    await other.run("POST", "/vms/busy/stop", { force: true });
});

await testCase("a NIC that is moved to `auto` gets the chosen network", async () => {
    await on("n1", "lunvm", "nic", "set", "copy", (await admin.get("/vms/copy")).cards[0].mac, "auto");
    assert.match((await read("copy")).net[0], /^user,/);
});

await testCase("the same request through two hosts at once makes one VM, and adds one disk", async () => {
    for (const vm of [randomUUID(), "twin"]) {
        for (const disk of [["16M"], ["16M", "8M"]]) {
            const body = { ...small, disk, name: vm === "twin" ? vm : "pair" };
            const results = await Promise.all([admin, other, admin, other].map((client) => declare(vm, body, client)));
            assert.equal(results.filter((result) => result.changed).length, 1);
            assert.equal(new Set(results.map((result) => result.vm_id)).size, 1);
        }
        assert.equal((await admin.get(`/vms/${vm}/disks`)).length, 2);
    }
});

await testCase("a creation that is killed at any of its syncs, renames or links is completed through another host", async () => {
    const script = `on n1 strace -f -o /dev/null -e "trace=$1" -e "inject=$1:signal=KILL:when=$2" \\
        lunvm declare "$3" --name cut --disk 16M --net user --tag a > /dev/null 2>&1 || echo killed`;
    const outcomes = new Set<boolean>();
    for (const call of ["fsync", "renameat2", "symlink"]) {
        for (let count = 1, isKilled = true; isKilled; count++) {
            const chosen = randomUUID();
            isKilled = (await shell(script, call, `${count}`, chosen)) === "killed";
            const { created } = await declare(chosen, { name: "cut", disk: ["16M"], net: ["user"], tag: ["a"] }, other);
            if (isKilled) outcomes.add(created);
            assert.equal(await on("n2", "find", `${mount}/vms`, "-type", "d", "-name", "*cut*", "-printf", "%f "), "cut ");
            await on("n2", "lunvm", "delete", "--yes", chosen);
        }
    }
    assert.equal(outcomes.size, 2, "kills both before and after the VM has appeared");
});

await testCase("the ID of a deleted VM is refused, and its declaration makes a new VM", async () => {
    const { id: former, ...declaration } = { ...(await read("pair")), firmware: rom };
    await admin.run("DELETE", "/vms/pair");
    await other.fails(/was deleted/, "PUT", route(former), declaration);
    await converge(randomUUID(), declaration, ["name"]);
});

const team = await makeUser(admin, "team", { role: "operator", folder: "lab" }, { role: "viewer", tag: "seen" });

await testCase("a folder's operator declares only there, and with the files that the other routes allow", async () => {
    const own = randomUUID();
    const body = { name: "mine", folder: "lab", image: `${mount}/library/base.raw`, disk: ["16M", "8M"], uefi: true };
    const before = await files();
    await team.refuses(403, /on the folder prod/, "PUT", route(own), { ...body, folder: "prod" });
    await team.refuses(403, /in no folder/, "PUT", route("mine"), { disk: ["16M"] });
    await team.refuses(403, /neither in/, "PUT", route(own), { ...body, image: `${mount}/shared.raw` });
    await team.refuses(403, /put a VM there/, "PUT", route(own), { ...body, name: `${mount}/library/mine` });
    await team.expect(404, "PUT", route("mine"), { ...body, id });
    for (const vm of [id, "web"]) await team.expect(404, "PUT", route(vm), { folder: "lab" });
    await team.expect(404, "GET", route(id));
    assert.equal(await files(), before);
    await converge(own, body, ["name"], team);
    await team.refuses(403, /outside the VM/, "PUT", route(own), { disk: [`${mount}/vms/web/disk1.raw`] });
    await team.refuses(403, /neither in/, "PUT", route(own), { cdrom: `${mount}/a.iso` });
    await team.refuses(403, /on the folder prod/, "PUT", route(own), { folder: "prod" });
    await team.refuses(403, /tag seen/, "PUT", route(own), { tag: ["seen"] });
    await declare(own, { tag: ["seen"], cdrom: `${mount}/a.iso`, disk: ["16M", "8M", `${mount}/shared.raw`] });
    for (const tag of [[], ["x"]]) await team.refuses(403, /tag seen/, "PUT", route(own), { tag });
    await converge(own, { ...(await team.get(route(own))), vcpus: 2 }, ["vcpus"], team);
    await declare(own, { disk: ["16M"] });
    await admin.run("PUT", `/vms/${own}/template`);
    await team.refuses(403, /template/, "PUT", route(own), { vcpus: 1 });
    // As when another user's VM has appeared after the service's check.
    await assert.rejects(on("n1", "lunvm", "declare", "web", "--expect=new", "--folder=lab"), /exists already/);
    await assert.rejects(on("n1", "lunvm", "declare", "gone", "--expect=existing", "--disk=1G"), /no such VM/);
});

const paste = async () => (await other.expect(202, "POST", `/vms/${id}/paste`, { text: "x".repeat(9000) })).json.id;

await testCase("a task of another host is shown with its result, awaited and cancelled, but not to a stranger", async () => {
    const done = await other.run("PUT", route("twin"), {});
    assert.deepEqual(await admin.get(`/tasks/${done.id}`), done);
    const long = await paste();
    await team.expect(404, "GET", `/tasks/${long}`);
    await team.expect(404, "POST", `/tasks/${long}/cancel`);
    const awaited = admin.get(`/tasks/${long}?wait=60`);
    assert.equal((await admin.get(`/tasks/${long}?wait=1`)).state, "running");
    await admin.expect(202, "POST", `/tasks/${long}/cancel`);
    assert.equal((await awaited).state, "cancelled");
    await admin.expect(404, "GET", `/tasks/${"0".repeat(long.length)}`);
});

await testCase("a task that its host has lost, as in a reboot, is found on the volume and has failed", async () => {
    const long = await paste();
    await shell('wait_until 20 "the archive" on n1 grep -rq "$1" "$MOUNT/.lunvm"', long);
    await on("n2", "mv", "/run/lunvm-web/tasks", "/run/lunvm-web/lost");
    const task = await admin.get(`/tasks/${long}?wait=60`);
    assert.deepEqual([task.state, task.node, task.result], ["failed", "n2", null]);
    assert.match(task.error, /was restarted/);
});

await testCoverage("declare");
process.exit(); // a failed case can leave a request open
