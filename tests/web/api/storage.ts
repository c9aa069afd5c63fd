// SPDX-License-Identifier: Apache-2.0
// The routes of volumes and files. A VM runs on n2 meanwhile.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { testCase, waitFor } from "../lib/tap.ts";
import { Client, withPath } from "./lib/client.ts";
import { mount, on, OPERATOR, shell, volume } from "./lib/cluster.ts";
import type { Json } from "./lib/document.ts";

const MIB = 1 << 20;
const content = (path: string) => withPath("/files/content", path);

async function testVolumes(admin: Client): Promise<void> {
    await testCase("a viewer sees the volume, its nodes, disks, locks and statistics", async () => {
        const viewer = await Client.login("n2", "viewer");
        const disk = `${mount}/vms/mover/disk0.raw`;
        assert.deepEqual((await viewer.get("/status")).volumes, [{ mount, state: "running", reason: null }]);
        assert.equal((await viewer.get(`/volumes/${encodeURIComponent(mount.split("/").pop()!)}`)).label, "web");
        assert.deepEqual((await viewer.get(`${volume}/nodes`)).nodes.map((n: Json) => n.name), ["n1", "n2", "n3"]);
        assert.ok((await viewer.get(`${volume}/space?all`)).vm_promised_bytes >= 16 * MIB);
        assert.equal((await viewer.get(`${volume}/space?all=false`)).vm_promised_bytes, undefined);
        assert.ok((await viewer.get(`${volume}/map`)).regions.length > 0);
        assert.equal((await viewer.get(`${volume}/devices`)).devices.length, 1);
        assert.ok((await viewer.get(`${volume}/locks`)).locks.length > 0);
        assert.ok((await viewer.get(`${volume}/locks?waiters=true`)).waiters);
        assert.ok((await viewer.get(`${volume}/holders`)).some((h: Json) => h.file === disk && h.node === "n2" && h.vm === "mover"));
        assert.deepEqual((await viewer.get(`${volume}/exports`)).exports.map((e: Json) => e.file), [disk]);
        assert.ok((await viewer.get(`${volume}/stats`)).nodes.every((n: Json) => n.stats.luns[0].read.requests > 0));
        assert.ok((await viewer.get(`${volume}/stats?history`)).nodes.every((n: Json) => n.history.length > 0));
        assert.ok((await viewer.get("/health")).passed > 0);
        const health = await viewer.get("/conditions?vms");
        assert.ok(health.passed["fencing.method"] && health.vms.some((vm: Json) => vm.name === "mover"), JSON.stringify(health));
        const metrics = (await viewer.expect(200, "GET", "^/metrics")).bytes.toString();
        assert.ok(/^lunfs_/m.test(metrics) && /^lunvm_/m.test(metrics), metrics);
        await viewer.expect(404, "GET", "/volumes/%2Fetc");
    });

    await testCase("an administrator labels, scrubs, trims, grows and freezes the volume", async () => {
        const before = await admin.get(volume);
        await admin.run("PUT", `${volume}/label`, { label: "--help" });
        await admin.run("PUT", `${volume}/io-control`, { latency: "30ms" });
        await admin.run("PUT", `${volume}/io-control`, { latency: false });
        await admin.fails(/CPU features of .dev.kvm/, "PUT", `${volume}/cpus`, { default: "x86-64-v2" }); // these nodes have no KVM
        await admin.run("PUT", `${volume}/cpus`, { default: "host" });
        assert.equal((await admin.get(`${volume}/cpus`)).default, "host");
        await admin.run("POST", `${volume}/scrub`, { rate: "1G" });
        await admin.run("POST", `${volume}/trim`);
        await admin.run("POST", `${volume}/slots`, { count: 1 });
        await shell('truncate --size +64M "$LUN"');
        await admin.run("POST", `${volume}/grow`);
        const after = await admin.get(volume);
        assert.deepEqual([after.label, after.slot_count, after.size_bytes], ["--help", before.slot_count + 1, before.size_bytes + 64 * MIB]);
        await admin.run("POST", `${volume}/freeze`, { timeout: "30s" });
        assert.equal((await admin.get(`${volume}/nodes`)).freeze.state, "holds");
        await admin.run("POST", `${volume}/thaw`);
        assert.equal((await admin.get(`${volume}/nodes`)).freeze.state, "none");
    });

    await testCase("quotas are turned on, set and turned off", async () => {
        await admin.run("POST", `${volume}/quotas/enable`);
        await admin.run("PATCH", `${volume}/quotas`, { user: "viewer", hard: "8M", inodes_hard: 100 });
        const quota = (await admin.get(`${volume}/quotas`)).users.find((row: Json) => row.name === "viewer");
        assert.deepEqual([quota.bytes_hard, quota.inodes_hard], [8 * MIB, 100]);
        await admin.run("POST", `${volume}/quotas/disable`);
        await admin.refuses(409, /quotas are off/, "GET", `${volume}/quotas`);
    });
}

async function testFiles(admin: Client): Promise<void> {
    const operator = await Client.login("n1", OPERATOR);
    const folder = `${mount}/iso`;

    await testCase("a file is uploaded, cloned, defragmented, downloaded and deleted, each as an event", async () => {
        const bytes = Buffer.concat([randomBytes(MIB + 17), Buffer.alloc(3 * MIB)]);
        await operator.expect(201, "POST", "/files/directories", { path: folder });
        await operator.expect(201, "PUT", content(`${folder}/a.iso`), bytes);
        await operator.refuses(409, /exists/, "PUT", content(`${folder}/a.iso`), Buffer.from("other"));
        await operator.run("POST", "/files/clone", { path: `${folder}/a.iso`, target: `${folder}/b.iso` });
        await admin.run("POST", "/files/defrag", { path: `${folder}/b.iso` });
        const [entry] = (await operator.get(withPath("/files", folder))).entries;
        assert.ok(entry.size_bytes === bytes.length && entry.allocated_bytes < 3 * MIB, JSON.stringify(entry));
        assert.ok(bytes.equals((await (await Client.login("n2", "admin")).expect(200, "GET", content(`${folder}/b.iso`))).bytes));
        await admin.refuses(409, /not empty/, "DELETE", withPath("/files", folder));
        for (const name of ["a.iso", "b.iso"]) await admin.expect(204, "DELETE", withPath("/files", `${folder}/${name}`));
        assert.deepEqual(await operator.names(folder), []);
        const seen = (await admin.get("/events?kind=file.")).filter((e: Json) => e.message.includes(folder)).map((e: Json) => `${e.kind} ${e.user}`);
        for (const event of [`file.create ${OPERATOR}`, `file.upload ${OPERATOR}`, "file.download admin", "file.delete admin"])
            assert.ok(seen.includes(event), `${event} is not in ${seen}`);
    });

    await testCase("an upload is checked first, may exceed a soft quota, and is found among the largest files", async () => {
        const tenant = `${mount}/tenant`;
        const upload = (size_bytes: number) => ({ path: `${tenant}/a.raw`, size_bytes });
        await admin.run("POST", `${volume}/quotas/enable`);
        await on("n1", "sh", "-ec", 'mkdir "$0"; chattr -p 7 +P "$0"', tenant);
        await admin.fails(/at least 4/, "PATCH", `${volume}/quotas`, { project: "7", hard: "50" });
        await admin.run("PATCH", `${volume}/quotas`, { project: "7", soft: "1M", hard: "16M" });
        await operator.refuses(507, /folder's quota/, "POST", "/files/check-upload", upload(17 * MIB));
        await operator.refuses(507, /on the volume/, "POST", "/files/check-upload", upload(2 ** 40));
        await operator.expect(204, "POST", "/files/check-upload", upload(4 * MIB));
        assert.deepEqual(await operator.names(tenant), []);
        await operator.expect(201, "PUT", content(`${tenant}/a.raw`), randomBytes(4 * MIB));
        await operator.refuses(409, /exists/, "POST", "/files/check-upload", upload(MIB));

        await on("n1", "lunfs", "snapshot", "create", tenant, "old");
        await on("n1", "dd", "if=/dev/urandom", `of=${tenant}/a.raw`, "bs=1M", "count=1", "conv=notrunc,fsync");
        const largest = async () => {
            const rows = (await operator.run("POST", `${volume}/largest`)).result.largest.filter(({ path }: Json) => path.startsWith(tenant));
            return rows.map((row: Json) => [row.kind, row.path.slice(mount.length), Math.round(row.bytes / MIB), Math.round(row.exclusive_bytes / MIB)].join());
        };
        const wanted = ["snapshot,/tenant/.snapshots/old,4,1", "folder,/tenant,8,2", "file,/tenant/a.raw,4,1"];
        await waitFor("the overwritten blocks to be counted", async () => (assert.deepEqual(await largest(), wanted), true));
        assert.equal((await admin.get(withPath("/files", `${tenant}/.snapshots`))).in_snapshots, true);
        await admin.refuses(409, /whole snapshot/, "DELETE", withPath("/files", `${tenant}/.snapshots/.lock`));
        await on("n1", "sh", "-ec", 'lunfs snapshot delete "$0" old; rm -r "$0"', tenant);
        await admin.run("POST", `${volume}/quotas/disable`);
    });

    await testCase("the files of a VM are not deleted or replaced", async () => {
        await admin.refuses(409, /belongs to a VM/, "DELETE", withPath("/files", `${mount}/vms/mover/vm.json`));
        await admin.refuses(409, /belongs to a VM|the VM mover uses|in use/, "DELETE", withPath("/files", `${mount}/vms/mover/disk0.raw`));
        await operator.refuses(400, /must end in/, "PUT", content(`${folder}/vm.json`), Buffer.from("{}"));
        await operator.fails(/exists/, "POST", "/files/clone", { path: `${mount}/cd.iso`, target: `${mount}/vms/final/disk0.raw` });
        await operator.expect(201, "PUT", content(`${mount}/shared.raw`), Buffer.alloc(MIB));
        await operator.createVm("user", { disk: [`${mount}/shared.raw`] });
        await operator.run("POST", "/vms/user/start", { host: "n2" });
        await admin.refuses(409, /in use on n2/, "DELETE", withPath("/files", `${mount}/shared.raw`));
        await operator.run("POST", "/vms/user/stop", { force: true });
        await admin.refuses(409, /the VM user uses this file as a disk/, "DELETE", withPath("/files", `${mount}/shared.raw`));
        await admin.refuses(409, /the VM final uses this file as its CD/, "DELETE", withPath("/files", `${mount}/cd.iso`));
    });

    await testCase("of two clones with one name, through two nodes, one is made", async () => {
        const clients = [operator, await Client.login("n2", OPERATOR)];
        const replies = await Promise.all(clients.map((client) => client.send("POST", "/vms/final/clone?wait=60", { name: "rival" })));
        assert.deepEqual(replies.map((reply) => reply.status).sort(), [200, 409]);
        await admin.run("DELETE", "/vms/rival");
    });

    await testCase("an interrupted upload leaves nothing, and one that cannot fit is refused at once", async () => {
        const path = content(`${folder}/cut.iso`);
        const cut = operator.open("PUT", path, { "Content-Length": `${8 * MIB}` }).on("error", () => {});
        cut.write(randomBytes(2 * MIB));
        await waitFor("the partial file", async () => (await operator.names(folder)).includes(".cut.iso.upload"));
        await operator.refuses(409, /being uploaded/, "PUT", path, Buffer.from("second"));
        cut.destroy();
        await waitFor("its removal", async () => (await operator.names(folder)).length === 0, 15);
        await waitFor("its event", async () => (await operator.get("/events?kind=file.upload")).some((e: Json) => e.level === "warning"), 15);

        const huge = operator.open("PUT", path, { "Content-Length": `${2 ** 40}` });
        huge.flushHeaders();
        assert.equal((await operator.finish(huge)).status, 507);
        huge.destroy();
        assert.equal(await on("n2", "ls", "-A", folder), "");
        await operator.expect(201, "PUT", path, Buffer.from("whole"));
    });
}

export async function testStorage(): Promise<void> {
    const admin = await Client.login("n1", "admin");
    await testVolumes(admin);
    await testFiles(admin);
}
