// SPDX-License-Identifier: Apache-2.0
// The inventory: its pages and counts, and how it follows changes with and without an event.
import assert from "node:assert/strict";
import { testCase, waitFor } from "../lib/tap.ts";
import { Client } from "./lib/client.ts";
import { mount, on, OPERATOR } from "./lib/cluster.ts";
import type { Json } from "./lib/document.ts";
import { EventStream } from "./lib/streams.ts";

export async function testInventory(): Promise<void> {
    const viewer = await Client.login("n1", "viewer");
    const page = (query: string) => viewer.get(`/inventory?${query}`);
    const names = async (query: string) => (await page(query)).vms.map((vm: Json) => vm.name).join(" ");
    const shows = (query: string, wanted: string) => waitFor(`"${wanted}" for ${query}`, async () => (await names(query)) === wanted);
    const lunvm = (...words: string[]) => on("n2", "lunvm", ...words);

    await testCase("the inventory is filtered, sorted, paged and counted", async () => {
        for (const [name, memory] of [["inv10", "64M"], ["Inv2", "128M"], ["inv1", "96M"]]) await lunvm("create", name, "--disk=1M", `--memory=${memory}`);
        await lunvm("notes", "inv10", "Ärger im Büro");
        await lunvm("label", "inv1", "--folder=stock/a", "--tag=red", "--tag=big");
        await lunvm("label", "Inv2", "--folder=stock", "--tag=red");
        await lunvm("template", "Inv2");
        await shows("search=inv&template=true", "Inv2");
        const expected = {
            "search=inv": "inv1 Inv2 inv10",
            "search=inv&descending": "inv10 Inv2 inv1",
            "search=inv&sort=memory": "inv10 inv1 Inv2",
            "search=inv&sort=Memory&descending=true&offset=1&limit=1": "inv1",
            "search=inv&offset=999999999999": "",
            [`search=${encodeURIComponent(" BÜRO  ärger ")}`]: "inv10",
            "folder=/Stock/": "inv1 Inv2",
            "folder=stock/a": "inv1",
            "folder=sto": "",
            "search=inv&folder=/": "inv10",
            "tag=RED,+big": "inv1",
            "tag=re": "",
            "search=inv&template=false&status=stopped": "inv1 inv10",
            "search=inv&host=n1": "",
        };
        for (const [query, wanted] of Object.entries(expected)) assert.equal(await names(query), wanted, query);

        const { matched, counts, vms } = await page("tag=red&limit=1");
        const listed = await viewer.get("/vms");
        assert.deepEqual([matched, counts.vms], [2, listed.length]);
        assert.deepEqual(vms, listed.filter((vm: Json) => vm.name === "inv1"));
        assert.deepEqual(counts.tags.find(({ name }: Json) => name === "red"), { name: "red", vms: 2 });
        assert.deepEqual(counts.folders.filter(({ name }: Json) => name.startsWith("stock")), [{ name: "stock", vms: 1 }, { name: "stock/a", vms: 1 }]);
        for (const query of ["limit=1001", "sort=colour", "template=maybe", "offset=-1"])
            await viewer.refuses(400, new RegExp(`'${query.split("=")[0]}'`), "GET", `/inventory?${query}`);
    });

    await testCase("the stream has changes of VMs on request, also those without an event", async () => {
        const [stream, plain] = [await EventStream.open(viewer, "/stream?vms"), await EventStream.open(viewer)];
        await lunvm("rename", "inv10", "inv11");
        await stream.next("vms", ({ removed }) => removed.includes(`${mount}/vms/inv10`));
        await stream.next("vms", ({ changed }) => changed.some((vm: Json) => vm.name === "inv11"));
        await on("n2", "sh", "-c", 'cd "$0/vms" && cp -r inv11 inv12 && rm -r inv1 Inv2', mount);
        await shows("search=inv", "inv11 inv12");
        await on("n2", "rm", "-r", `${mount}/vms/inv11`, `${mount}/vms/inv12`);
        await shows("search=inv", "");
        assert.deepEqual(plain.all("vms"), []);
        for (const each of [stream, plain]) each.close();
    });

    await testCase("the inventory recovers from the death of its processes", async () => {
        const watcher = async () => (await on("n1", "ps", "-eo", "ppid=,comm=", "--sort=pid")).split("\n").find((line) => line.endsWith(" lunvm watch"));
        const before = await watcher();
        await on("n1", "kill", "-KILL", String(parseInt(before!)));
        await lunvm("create", "inv13", "--disk=1M");
        await shows("search=inv", "inv13");
        assert.notEqual(await watcher(), before);
        await lunvm("delete", "--yes", "inv13");
    });

    await testCase("a new VM gets the defaults that were announced", async () => {
        const operator = await Client.login("n1", OPERATOR);
        const { settings } = await operator.get("/vm-defaults?name=inv-win&os=windows&disk=1M&net=user");
        await operator.run("POST", "/vms", { name: "inv-win", os: "windows", disk: ["1M"], net: ["user"] });
        const { engine, vcpus, memory_bytes, uefi, display, disk_bus, cards } = await operator.get("/vms/inv-win");
        assert.deepEqual({ engine, vcpus, memory_bytes, uefi, display, disk_bus, nic_model: cards[0].model }, settings);
        assert.deepEqual([uefi, disk_bus, cards[0].model], ["on", "ahci", "e1000e"]);
        await lunvm("delete", "--yes", "inv-win");
    });

    await testCase("the hosts and the health can be had without reading every VM", async () => {
        const hosts = await viewer.get("/hosts?no_vms");
        assert.deepEqual(hosts.map((host: Json) => [host.vms, host.missing_volumes]), Array(3).fill([null, []]));
        const checks = async (path: string) => [...new Set<string>((await viewer.get(path)).checks.map(({ name }: Json) => name))];
        assert.deepEqual([...(await checks("/health/quick")), ...(await checks("/health/files"))].sort(), (await checks("/health")).sort());
    });
}
