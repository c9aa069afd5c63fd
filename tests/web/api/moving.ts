// SPDX-License-Identifier: Apache-2.0
// The disks that a VM owns, and its moves between volumes.
import assert from "node:assert/strict";
import { testCase } from "../lib/tap.ts";
import { Client } from "./lib/client.ts";
import { mount, on, runDir } from "./lib/cluster.ts";
import type { Json } from "./lib/document.ts";

const MAKE_VOLUME = 'mkdir "$0"; truncate -s 256M "$0.lun"; mkfs.lunfs -q "$0.lun"; mount.lunfs "$0.lun" "$0" -o local,log="$0.log"';

export async function testMoving(): Promise<void> {
    const admin = await Client.login("n1", "admin");
    const path = "/vms/nomad";
    const unused = async () => (await admin.get(`${path}/disks`)).filter((disk: Json) => !disk.attached);

    await testCase("unused disks are listed, deleted and released", async () => {
        const image = `${mount}/lent.raw`;
        await on("n1", "truncate", "-s", "1M", image);
        await admin.createVm("nomad");
        await admin.run("POST", `${path}/attach`, { disk: ["8M", image] });
        await admin.fails(/is attached/, "DELETE", `${path}/disks/disk1.raw`);
        await admin.run("POST", `${path}/detach`, { disk: ["disk1.raw", image] });
        const [inside, outside] = (await unused()).sort((a: Json, b: Json) => a.outside - b.outside);
        assert.deepEqual([inside.capacity_bytes, outside.file], [8 << 20, image]);
        await admin.fails(/no such disk/, "DELETE", `${path}/disks/vm.json`);
        await admin.run("DELETE", `${path}/disks/${inside.id}`);
        await admin.run("POST", `${path}/disks/${outside.id}/release`);
        assert.deepEqual(await unused(), []);
        await on("n1", "sh", "-ec", 'test ! -e "$0"; rm "$1"', inside.file, image);
    });

    await testCase("a VM moves to another volume, which is then emptied", async () => {
        const second = `${runDir}/second`;
        const { id } = await admin.get(path);
        await on("n1", "sh", "-ec", MAKE_VOLUME, second);
        try {
            await admin.run("POST", `${path}/relocate`, { target: second });
            assert.equal((await admin.get(`/vms/${id}`)).directory, `${second}/vms/nomad`);
            await admin.run("POST", `/volumes/${encodeURIComponent(second)}/empty`, { target: mount });
            assert.equal((await admin.get(`/vms/${id}`)).directory, `${mount}/vms/nomad`);
            await admin.run("DELETE", path);
        } finally {
            await on("n1", "umount", "--lazy", second);
        }
    });
}
