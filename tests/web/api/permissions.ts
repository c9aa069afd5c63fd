// SPDX-License-Identifier: Apache-2.0
// Permissions on folders and tags: every route of the document with every role, inside and outside, and the
// indirect ways to another VM. Whatever a user of the folder team must not see has "secret" in its name.
import assert from "node:assert/strict";
import { testCase, waitFor } from "../lib/tap.ts";
import { type Client, vmPath, withPath } from "./lib/client.ts";
import { mount, on, rom } from "./lib/cluster.ts";
import { type Json, type Operation, operations } from "./lib/document.ts";
import { grant, makeToken, makeUser } from "./lib/people.ts";
import { EventStream, WebSocketClient, handshake } from "./lib/streams.ts";

const ROLES = ["viewer", "operator", "administrator"];
const [VMS, LIBRARY] = [`${mount}/vms`, `${mount}/library`];

// Stated a second time, so that a slip in a route's table fails: what a folder's administrator may do beyond an
// operator, and the changes that need no VM.
const ADMINISTRATORS_OF_VM = ["deleteVm", "deleteDisk", "revertTemplate", "unprotectVm"];
const CHANGES_WITHOUT_VM = ["logout", "createToken", "revokeToken", "cancelTask", "createVm", "changePassword", "beginTotp", "confirmTotp", "removeTotp"];

function intendedScope({ id, method, path, role, spec }: Operation): string {
    if (path.includes("{vm}")) return role !== "administrator" || ADMINISTRATORS_OF_VM.includes(id) ? "vm" : "cluster";
    return (method === "GET" ? spec["x-scope"] === "filtered" : CHANGES_WITHOUT_VM.includes(id)) ? "filtered" : "cluster";
}

const guarded = operations.filter((operation) => operation.id !== "login");

/** The query is checked after the permission, so an allowed request gets 400 and changes nothing. */
async function probe(client: Client, operation: Operation, vm: string): Promise<string> {
    const path = operation.path.replace("{vm}", encodeURIComponent(vm)).replace(/{\w+}/g, "none");
    const reply = await client.send(operation.method, `^${path}?probe=1`, undefined, operation.spec.responses[101] ? handshake() : {});
    if (reply.status === 400) assert.match(reply.json.error, /parameter 'probe'/);
    return `${operation.id} ${vm} ${reply.status}`;
}

/** `inside` is the user's role on "mine", and `everywhere` that in the cluster. */
async function tryAllRoutes(client: Client, inside: string, everywhere = "none"): Promise<void> {
    const cases = guarded.flatMap((operation) => (operation.path.includes("{vm}") ? ["mine", "secret-db"] : ["-"]).map((vm) => ({ operation, vm })));
    const expected = cases.map(({ operation, vm }) => {
        const has = (role: string) => ROLES.indexOf(role) >= ROLES.indexOf(operation.role);
        const isOpen = intendedScope(operation) !== "cluster" && has(inside);
        const status = has(everywhere) || (isOpen && vm !== "secret-db") ? 400 : isOpen && everywhere === "none" ? 404 : 403;
        return `${operation.id} ${vm} ${status}`;
    });
    assert.deepEqual(await Promise.all(cases.map(({ operation, vm }) => probe(client, operation, vm))), expected);
}

async function testRoutes(admin: Client, team: Client): Promise<void> {
    await testCase("the document gives each route the intended scope", () => {
        assert.deepEqual(guarded.filter((o) => o.spec["x-scope"] !== intendedScope(o)).map((o) => o.id), []);
    });

    for (const role of ROLES) {
        await testCase(`every route with the role ${role} on a folder, inside and outside`, async () => {
            await tryAllRoutes(await makeUser(admin, `team-${role}`, { role, folder: "team" }), role);
        });
    }

    await testCase("every route with a role on a tag beside a lower one in the cluster, through a token that lowers it", async () => {
        const user = await makeUser(admin, "tagged", { role: "administrator", tag: "shared" }, { role: "viewer" });
        await tryAllRoutes(await makeToken(user, "operator"), "operator", "viewer");
    });

    await testCase("no reply to a GET that a folder's operator may send names another VM", async () => {
        const readable = guarded.filter((o) => o.method === "GET" && intendedScope(o) !== "cluster" && !/^(stream|getOpenApi|openScreen|openSerial)$/.test(o.id));
        let answered = 0;
        for (const operation of readable) {
            const reply = await team.send("GET", `^${operation.path.replace("{vm}", "mine").replace(/{\w+}/g, "none")}`);
            assert.doesNotMatch(reply.bytes.toString(), /secret/, operation.id);
            answered += Number(reply.status === 200);
        }
        assert.ok(answered > 10, `only ${answered} replies`);
        assert.deepEqual((await team.get("/vms")).map((vm: Json) => vm.name), ["mine"]);
        assert.deepEqual((await team.get("/events?last=1")).map((event: Json) => event.message.slice(0, 12)), ["created mine"]);
        assert.deepEqual((await team.get("/tasks")).map((task: Json) => task.title), ["Create mine"]);
        assert.deepEqual((await team.get("/hosts")).map((host: Json) => host.vms), [null, null]);
        const foreign = (await admin.get("/tasks")).find((task: Json) => task.vm === "secret-db");
        await team.expect(404, "GET", `/tasks/${foreign.id}`);
        await team.expect(404, "POST", `/tasks/${foreign.id}/cancel`);
    });

    await testCase("a folder's operator sees the conditions of her own VMs, by their IDs", async () => {
        const files = ["mine", "secret-db"].map((name) => `${VMS}/${name}/vm.json`);
        const problems = (health: Json) => health.conditions.filter(({ kind }: Json) => kind === "vm-unreadable");
        const [{ id }] = await team.get("/vms");
        await on("n1", "sed", "-i", "1s/^/broken/", ...files);
        try {
            await waitFor("both conditions", async () => problems(await admin.get("/conditions?vms")).length === 2, 90);
            const health = await team.get("/conditions?vms");
            assert.doesNotMatch(JSON.stringify(health), /secret/);
            assert.deepEqual([health.state, health.conditions.map(({ vm_id }: Json) => vm_id), health.vms.length], ["warning", [id], 1]);
        } finally {
            await on("n1", "sed", "-i", "1s/^broken//", ...files);
        }
    });
}

async function testIndirectWays(admin: Client, team: Client): Promise<void> {
    const disk = `${VMS}/secret-db/disk0.raw`;

    await testCase("a folder's operator names only the files of the VM and of the library", async () => {
        await on("n1", "ln", "-s", disk, `${LIBRARY}/link.iso`);
        await on("n1", "truncate", "-s", "1M", `${LIBRARY}/tools.iso`, `${mount}/loose.iso`);
        for (const file of [disk, `${LIBRARY}/link.iso`, `${mount}/loose.iso`]) {
            await team.expect(403, "POST", "/vms/mine/attach", { disk: [file] });
            await team.expect(403, "POST", "/vms/mine/cdrom", { file });
            for (const member of ["kernel", "initrd", "firmware", "cdrom", "second_cdrom"]) await team.expect(403, "PATCH", "/vms/mine", { [member]: file });
            for (const body of [{ image: file }, { disk: [file] }]) await team.expect(403, "POST", "/vms", { name: "thief", folder: "team", ...body });
        }
        await team.expect(403, "POST", "/vms/mine/attach", { disk: [`${LIBRARY}/tools.iso`] });
        await team.expect(403, "POST", "/vms", { name: "thief", folder: "team", image: `${LIBRARY}/tools.iso`, allow_dir: mount });
        await team.expect(403, "POST", "/vms/mine/move-storage", { target: `${VMS}/secret-db` });
        await team.expect(403, "POST", "/vms/mine/relocate", { target: VMS });
        await team.expect(403, "POST", "/vms/mine/snapshots/any/backup", { output: `${VMS}/secret-db/x.backup` });
        for (const rule of ["after", "with", "apart"]) await team.expect(403, "PUT", "/vms/mine/ha", { [rule]: ["secret-db"] });
        for (const directory of [mount, VMS, `${VMS}/secret-db`]) await team.expect(403, "GET", withPath("/files", directory));
        assert.ok((await team.names(LIBRARY)).includes("tools.iso") && (await team.names(`${VMS}/mine`)).includes("disk0.raw"));
        await team.run("PATCH", "/vms/mine", { cdrom: `${LIBRARY}/tools.iso` });
        await team.run("POST", "/vms/mine/detach", { disk: ["disk0.raw"] });
        await team.run("POST", "/vms/mine/attach", { disk: [`${VMS}/mine/disk0.raw`] });
    });

    await testCase("a folder's operator makes VMs only there, and under names of their own", async () => {
        const body = { name: "fresh", firmware: `${LIBRARY}/guest.rom`, memory: "64M" };
        for (const more of [{}, { folder: "/" }, { folder: "teams" }, { folder: "team", tag: ["shared"] }]) await team.expect(403, "POST", "/vms", { ...body, ...more });
        await team.run("POST", "/vms", { ...body, folder: "Team/New", tag: ["plain"] });
        for (const route of ["/vms/fresh/clone", "/vms/fresh/rename"]) {
            for (const name of [`${VMS}/secret-db/inner`, `${LIBRARY}/vm`, `${mount}/secret-db`, `${VMS}/.hidden`]) await team.expect(403, "POST", route, { name });
            for (const name of ["secret-db", `${VMS}/secret-top`]) await team.refuses(409, /in use/, "POST", route, { name });
        }
        await team.expect(403, "POST", "/vms/fresh/clone", { name: "copy", folder: "teams" });
        await team.run("POST", "/vms/fresh/clone", { name: "copy" });
        assert.equal((await team.get("/vms/copy")).folder, "team/new");
    });

    await testCase("taking a deleted VM's name does not show its events", async () => {
        await admin.createVm("gone");
        await admin.run("POST", "/vms/gone/snapshots", { name: "secret" });
        await admin.run("DELETE", "/vms/gone");
        await team.run("POST", "/vms/copy/rename", { name: "gone" });
        await team.run("PUT", "/vms/gone/notes", { notes: "mine now" });
        assert.deepEqual((await team.get("/events?vm=gone")).map((event: Json) => event.kind).filter((kind: string) => kind !== "vm.rename"), ["vm.notes"]);
        await admin.createVm("unfiled");
        await admin.createVm("taken");
        await admin.run("DELETE", "/vms/taken");
        await admin.run("POST", "/vms/unfiled/rename", { name: "taken" });
        await admin.run("PATCH", "/vms/taken/labels", { folder: "team" });
        assert.deepEqual(await team.get("/events?vm=taken&kind=vm.delete"), []);
    });

    await testCase("filing a VM gives nobody a role", async () => {
        for (const body of [{ folder: "teams" }, { folder: "/" }, { tag: [" Shared "] }]) await team.expect(403, "PATCH", "/vms/fresh/labels", body);
        await team.refuses(403, /tag shared/, "PATCH", "/vms/mine/labels", { untag: ["shared"] });
        assert.deepEqual((await team.run("PATCH", "/vms/fresh/labels", { folder: "team", tag: ["a"], untag: ["plain"] })).result, { folder: "team", tags: ["a"], template: false });
        const mixed = await makeUser(admin, "mixed", { role: "operator", tag: "shared" }, { role: "operator", folder: "own" }, { role: "administrator", folder: "top" });
        await mixed.refuses(403, /on the folder team\/web/, "PATCH", "/vms/mine/labels", { folder: "own" });
        await grant(admin, "mixed", { role: "operator" });
        await mixed.refuses(403, /raise your own role/, "PATCH", "/vms/secret-db/labels", { folder: "top" });
    });

    await testCase("a VM that has left the folder cannot be reached through its snapshots", async () => {
        await team.run("POST", "/vms/fresh/snapshots", { name: "then" });
        await admin.run("PATCH", "/vms/fresh/labels", { folder: "other" });
        await team.expect(404, "POST", `${vmPath(`${VMS}/fresh/.snapshots/then`)}/clone`, { name: "loot" });
        await admin.run("POST", "/vms/fresh/snapshots/then/revert");
        await team.expect(404, "GET", "/vms/fresh");
    });

    await testCase("a shared template is cloned into one's own folder, and cannot be changed", async () => {
        await admin.run("PUT", "/vms/fresh/template");
        await grant(admin, "team", { role: "operator", folder: "other" });
        await admin.fails(/is a template/, "POST", "/vms/fresh/start");
        await admin.run("PATCH", "/vms/fresh/labels", { tag: ["shared"] });
        await team.refuses(403, /template/, "POST", "/vms/fresh/rename", { name: "moved" });
        await team.refuses(403, /template/, "PATCH", "/vms/fresh/labels", { folder: "team" });
        await team.refuses(403, /template/, "PUT", "/vms/gone/template");
        await team.expect(403, "DELETE", "/vms/fresh/template");
        await team.fails(/linked clone/, "POST", "/vms/fresh/clone", { name: "private-plan", folder: "team", linked: true });
        await waitFor("the failure's event", async () => (await admin.get("/events?kind=vm.clone&vm=private-plan")).length === 1);
        assert.doesNotMatch(JSON.stringify(await team.get("/events?vm=fresh")), /private-plan/);
        const task = await team.run("POST", "/vms/fresh/clone", { name: "child", folder: "team" });
        assert.deepEqual([task.folder, task.tags, (await team.get("/vms/child")).tags], ["team", ["a"], ["a"]]);
        await admin.run("DELETE", "/vms/fresh/template");
        await admin.expect(200, "DELETE", "/users/team/permissions?folder=other");
    });
}

async function testStreams(admin: Client, team: Client): Promise<void> {
    await testCase("a stream has only the folder's tasks and events, and follows a change of permissions", async () => {
        const stream = await EventStream.open(team);
        await admin.run("PUT", "/vms/secret-db/notes", { notes: "secret" });
        await admin.run("PUT", "/vms/mine/notes", { notes: "open" });
        await stream.next("task", (task) => task.vm === "mine");
        await stream.next("event", (event) => event.vm === "mine");
        assert.doesNotMatch(JSON.stringify([stream.all("task"), stream.all("event"), stream.all("vms")]), /secret/);
        await grant(admin, "team", { role: "viewer", folder: "other" });
        await stream.next("roles", (roles) => roles.permissions.length === 2);
        await admin.run("PUT", "/vms/fresh/notes", { notes: "" });
        await stream.next("task", (task) => task.vm === "fresh");
        stream.close();
    });

    await testCase("the inventory and its changes have only the VMs of the caller's folders", async () => {
        const stream = await EventStream.open(team, "/stream?vms");
        const namesOf = (vms: Json[]) => vms.map((vm) => vm.name).sort().join();
        const allowed = namesOf(await team.get("/vms"));
        await waitFor("the caller's VMs", async () => namesOf((await team.get("/inventory")).vms) === allowed);
        const page = await team.get("/inventory?search=secret");
        assert.deepEqual([page.matched, page.counts.vms], [0, allowed.split(",").length]);
        await admin.run("PUT", "/vms/secret-db/notes", { notes: "secret again" });
        await admin.run("PATCH", "/vms/mine/labels", { folder: "secret" });
        await stream.next("vms", ({ removed }) => removed.includes(`${mount}/vms/mine`));
        await admin.run("PATCH", "/vms/mine/labels", { folder: "team/web" });
        await stream.next("vms", ({ changed }) => namesOf(changed) === "mine");
        assert.doesNotMatch(JSON.stringify([page, stream.all("vms")]), /secret/);
        stream.close();
    });

    await testCase("an open screen ends when its VM leaves the folder, and a console when the permission is revoked", async () => {
        await team.run("POST", "/vms/mine/start");
        const screen = await WebSocketClient.open(team, "/vms/mine/screen");
        await screen.expect("RFB ");
        await admin.run("PATCH", "/vms/mine/labels", { folder: "other" });
        await screen.ended();
        await admin.run("PATCH", "/vms/mine/labels", { folder: "team" });
        const serial = await WebSocketClient.open(team, "/vms/mine/serial");
        await grant(admin, "team", { role: "viewer", folder: "team" });
        await serial.ended();
        await admin.run("POST", "/vms/mine/stop", { force: true });
    });
}

async function testIds(admin: Client): Promise<void> {
    const team = await makeUser(admin, "by-id", { role: "operator", folder: "team" });
    await testCase("an ID stays with its VM, and so do its permissions and events", async () => {
        await admin.createVm("first", { folder: "team" });
        const { result } = await admin.run("POST", "/vms", { name: "secret-next", folder: "other", disk: ["1M"] });
        const [own, other] = [(await team.get("/vms/first")).id, result.vm_id];
        await team.refuses(404, /there is no VM/, "GET", `/vms/${other}`);
        await admin.run("POST", `/vms/${own}/rename`, { name: "second" });
        await admin.run("POST", `/vms/${other}/rename`, { name: "first" });
        const task = await team.run("PUT", `/vms/${own.toUpperCase()}/notes`, { notes: "ours" });
        assert.deepEqual([task.vm, task.vm_id, task.title], ["second", own, "Edit the notes of second"]);
        assert.deepEqual([(await admin.get("/vms/second")).notes, (await admin.get("/vms/first")).notes], ["ours", ""]);
        await team.refuses(404, /there is no VM/, "GET", "/vms/first");
        assert.deepEqual(await team.get(`/vms/${own}/schedules`), []);
        const kinds = async (id: string) => (await team.get(`/events?kind=vm.&vm_id=${id}`)).map((event: Json) => event.kind);
        assert.deepEqual([await kinds(own), await kinds(other)], [["vm.create", "vm.rename", "vm.notes"], []]);
        for (const id of [own, other]) await admin.run("DELETE", `/vms/${id}`);
        await admin.refuses(404, /there is no VM/, "DELETE", `/vms/${own}`);
    });
}

export async function testPermissions(admin: Client): Promise<void> {
    await on("n1", "install", "-D", rom, `${LIBRARY}/guest.rom`);
    await admin.createVm("mine", { folder: "team/web", tag: ["shared"] });
    await admin.createVm("secret-db", { folder: "teams/secret", tag: ["secret"] });
    await admin.createVm(`${mount}/secret-top`);
    const team = await makeUser(admin, "team", { role: "operator", folder: "team" });
    await testRoutes(admin, team);
    await testIndirectWays(admin, team);
    await testStreams(admin, team);
    await testIds(admin);
}
