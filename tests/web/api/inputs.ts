// SPDX-License-Identifier: Apache-2.0
// Paths stay on the volume, values stay values, and names stay text.
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { testCase } from "../lib/tap.ts";
import { Client, vmPath, withPath } from "./lib/client.ts";
import { mount, on, rom, runDir, shell } from "./lib/cluster.ts";
import type { Json } from "./lib/document.ts";

type Request = [method: string, path: string, body?: Json];

/** Each way to name a path, aimed at a folder that has the files x.raw and x.backup and the VM vm. */
function requestsFor(folder: string): Request[] {
    const [file, created] = [`${folder}/x.raw`, `${folder}/new`];
    return [
        ["GET", withPath("/files", folder)],
        ["GET", withPath("/files/content", file)],
        ["PUT", withPath("/files/content", `${created}.iso`), Buffer.from("x")],
        ["DELETE", withPath("/files", file)],
        ["POST", "/files/directories", { path: created }],
        ["POST", "/files/clone", { path: file, target: `${mount}/copy.raw` }],
        ["POST", "/files/clone", { path: `${mount}/cd.iso`, target: `${created}.raw` }],
        ["POST", "/files/defrag", { path: file }],
        ["GET", vmPath(`${folder}/vm`)],
        ["DELETE", vmPath(`${folder}/vm`)],
        ["POST", "/vms", { name: created }],
        ...["kernel", "initrd", "firmware", "cdrom", "image"].map((name): Request => ["POST", "/vms", { name: "x", [name]: file }]),
        ["POST", "/vms", { name: "x", disk: [file] }],
        ["POST", "/vms", { name: "x", allow_dir: folder }],
        ["POST", "/vms/import", { name: "x", disk: [file] }],
        ["POST", "/vms/unpack", { name: "x", input: `${folder}/x.backup` }],
        ["POST", "/vms/final/attach", { disk: [file] }],
        ["POST", "/vms/final/cdrom", { file }],
        ["POST", "/vms/final/clone", { name: created }],
        ["POST", "/vms/final/rename", { name: created }],
        ["POST", "/vms/final/move-storage", { target: folder }],
        ["POST", "/vms/final/relocate", { target: folder }],
        ["POST", "/vms/final/snapshots/s/backup", { output: `${created}.backup` }],
    ];
}

async function testPaths(admin: Client): Promise<void> {
    const outside = `${runDir}/outside`;
    const secret = Buffer.alloc(4096, "secret");
    mkdirSync(`${outside}/vm`, { recursive: true });
    for (const name of ["x.raw", "x.backup", "vm/vm.json"]) writeFileSync(`${outside}/${name}`, secret);
    const checkOutside = () => {
        assert.deepEqual([readdirSync(outside), readdirSync(`${outside}/vm`)], [["vm", "x.backup", "x.raw"], ["vm.json"]]);
        assert.ok(secret.equals(readFileSync(`${outside}/x.raw`)));
    };

    await testCase("no path leads off the volume, or to its tokens", async () => {
        await on("n1", "ln", "-s", outside, `${mount}/out`);
        await on("n1", "ln", "-s", ".lunvm", `${mount}/private`);
        const cases: [string, number, RegExp][] = [
            [outside, 403, /not on a lunfs volume/],
            [`${mount}/out`, 403, /not on a lunfs volume/],
            [`${mount}/../outside`, 400, /absolute path without/],
            ["../outside", 400, /absolute path without/],
            [`${mount}/.lunvm`, 403, /reserved/],
            [`${mount}/.lunfs-csi/claims`, 403, /reserved for Kubernetes/],
        ];
        for (const [folder, status, cause] of cases)
            await Promise.all(requestsFor(folder).map((request) => admin.refuses(status, cause, ...request)));
        await admin.refuses(403, /reserved/, "GET", withPath("/files", `${mount}/private/tokens`));
        assert.ok(!(await admin.names(mount)).includes(".lunvm"));
        checkOutside();
    });

    await testCase("a link in the place of a file is not followed, nor is an image's reference to another file", async () => {
        const link = `${mount}/link.raw`;
        await on("n1", "ln", "-s", `${outside}/x.raw`, link);
        await on("n1", "ln", "-s", `${outside}/new.raw`, `${mount}/dangling.raw`);
        await on("n1", "ln", "-s", `${outside}/new.raw`, `${mount}/dangling.backup`);
        await on("n1", "ln", "-s", `${outside}/x.raw`, `${mount}/.trap.iso.upload`);
        await admin.expect(403, "GET", withPath("/files/content", link));
        await admin.expect(403, "POST", "/vms/final/attach", { disk: [link] });
        await admin.expect(409, "PUT", withPath("/files/content", `${mount}/dangling.raw`), Buffer.from("x"));
        assert.ok((await admin.send("PUT", withPath("/files/content", `${mount}/trap.iso`), Buffer.from("x"))).status >= 400);
        await admin.fails(/./, "POST", "/files/clone", { path: `${mount}/cd.iso`, target: `${mount}/dangling.raw` });
        await admin.run("POST", "/vms/final/snapshots", { name: "s" });
        await admin.fails(/exists/, "POST", "/vms/final/snapshots/s/backup", { output: `${mount}/dangling.backup` });
        await admin.expect(204, "DELETE", withPath("/files", link));

        const descriptor = `# Disk DescriptorFile\nversion=1\nCID=1\nparentCID=ffffffff\ncreateType="monolithicFlat"\nRW 8 FLAT "${outside}/x.raw" 0\n`;
        await admin.expect(201, "PUT", withPath("/files/content", `${mount}/flat.vmdk`), Buffer.from(descriptor));
        await admin.fails(/outside/, "POST", "/vms/import", { name: "leak", disk: [`${mount}/flat.vmdk`], firmware: rom });
        await admin.fails(/outside/, "POST", "/vms", { name: "leak", image: `${mount}/flat.vmdk`, firmware: rom });
        checkOutside();
    });

    await testCase("a text member is never taken for a path", async () => {
        await admin.fails(/disk/, "POST", "/vms/final/resize", { disk: `${outside}/x.raw`, size: "1M" });
        await admin.fails(/disk/, "POST", "/vms/final/detach", { disk: [`${outside}/x.raw`] });
        await admin.fails(/name/, "POST", "/vms/final/snapshots", { name: "../../../../outside/new" });
        await admin.fails(/./, "POST", "/vms/final/snapshots/s/backup", { output: `${mount}/since.backup`, since: `${outside}/vm` });
        await admin.refuses(400, /public key/, "PATCH", "/vms/final", { ssh_key: [`${outside}/x.raw`] });
        await admin.refuses(400, /invalid snapshot name/, "DELETE", "/vms/final/snapshots/..%2F..");
        checkOutside();
    });
}

async function testTexts(admin: Client): Promise<void> {
    await testCase("values that begin with a dash stay values, and no shell sees them", async () => {
        const append = `--force $(touch ${runDir}/touched) \`touch ${runDir}/touched\`; 'a' "b"`;
        await admin.createVm("--help", { append });
        assert.equal((await admin.get("/vms/--help")).command_line, append);
        await admin.run("PUT", "/vms/--help/notes", { notes: "--file=/none" });
        assert.equal((await admin.get("/vms/--help")).notes, "--file=/none");
        assert.equal((await admin.get("/events?kind=vm.notes&last=1"))[0].message, "changed the notes of --help");
        await admin.fails(/--quick/, "POST", "/vms/mover/migrate", { host: "--quick" });
        await admin.fails(/--help/, "POST", "/hosts/--help/drain");
        assert.deepEqual(await admin.get("/events?vm=--follow"), []);
        assert.ok(!readdirSync(runDir).includes("touched"));
    });

    await testCase("odd names and notes stay text in JSON, events, metric labels and the log", async () => {
        const name = `<b>"a\\ '%s' é{x="1"}\r\nX-Odd: 1\u001b[2J`;
        const notes = '<script>alert(1)</script>\n\nevent: task\ndata: {}\t"\\ \u{1f600}';
        assert.equal((await admin.createVm(name)).vm, name);
        await admin.run("PUT", `${vmPath(name)}/notes`, { notes });
        assert.equal((await admin.get(vmPath(name))).notes, notes);
        assert.equal((await admin.get("/vms")).find((vm: Json) => vm.name === name).summary, "<script>alert(1)</script>");
        assert.ok((await admin.get(`/events?vm=${encodeURIComponent(name)}`)).some((event: Json) => event.vm === name));
        await admin.run("POST", `${vmPath(name)}/start`);
        const metrics = (await admin.expect(200, "GET", "^/metrics")).bytes.toString();
        await admin.run("POST", `${vmPath(name)}/stop`, { force: true });
        const sample = /^\w+(\{(\w+="([^"\\\n]|\\["\\n])*",?)*\})? [-+\w.]+$/;
        assert.deepEqual(metrics.split("\n").filter((line) => !sample.test(line) && !/^(# (HELP|TYPE) |$)/.test(line)), []);
        assert.ok(metrics.includes('vm="<b>\\"a\\\\'), "the VM has no metric");
        const log = readFileSync(`${runDir}/n1/log/web`, "utf8");
        assert.ok(log.includes("X-Odd") && !/^X-Odd/m.test(log) && !log.includes("\u001b") && !log.includes("\r"), "the log");
    });

    await testCase("odd file names stay text in a header and in a listing", async () => {
        const name = 'a"; x=\r\nX-Odd: 1 + é%41.iso';
        await admin.expect(201, "PUT", withPath("/files/content", `${mount}/iso/${name}`), Buffer.from("<script>"));
        const { headers } = await admin.expect(200, "GET", withPath("/files/content", `${mount}/iso/${name}`));
        const encoded = /^attachment; filename\*=UTF-8''([-\w.%]+)$/.exec(headers["content-disposition"]!)![1];
        assert.deepEqual([decodeURIComponent(encoded), headers["x-odd"]], [name, undefined]);
        await shell("on n1 touch \"$MOUNT\"/iso/$'latin\\xe9'");
        const names = await admin.names(`${mount}/iso`);
        assert.ok(names.includes(name) && names.some((each) => each.startsWith("latin")), `${names}`);
        const latin = `${mount}/iso/${names.find((each) => each.startsWith("latin"))}`;
        await admin.expect(200, "GET", withPath("/files/content", latin));
        await admin.expect(204, "DELETE", withPath("/files", latin));
        await admin.expect(404, "GET", "/vms/%ff%fe");
        await admin.expect(404, "GET", "/vms/final%00");
    });
}

export async function testInputs(): Promise<void> {
    const admin = await Client.login("n1", "admin");
    await testPaths(admin);
    await testTexts(admin);
}
