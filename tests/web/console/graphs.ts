// SPDX-License-Identifier: Apache-2.0
// Graphs, logs and addresses of real guests: what the commands say, the API, and the pages.
import assert from "node:assert/strict";

import { Client } from "../api/lib/client";
import { testCoverage } from "../api/lib/coverage";
import { testCase, waitFor } from "../lib/tap";
import { browserCase, closeBrowser } from "./browser";
import { expectSerial, lunvm, makeVm, MOUNT, script, shell } from "./cluster";
import { addSamples, keyOf, logToJournal, nowS, SPOOL, startJournal } from "./samples";

const MIB = 1 << 20;
const api = await Client.login("n1", "admin");
const historyOf = (vm: string, period = "hour") => api.get(`/vms/${vm}/history?period=${period}`);
const known = (values: (number | null)[]) => values.filter((value) => value !== null);
const storedFiles = async () => (await script('ls "$0/.lunvm/history"')).split("\n");
const isStored = async (key: string) => (await storedFiles()).includes(`${key}.v1.rrd`);
const type = (line: string) => script('{ echo "$1"; sleep 1; } | timeout 3 lunvm console web || true', line);

for (const node of ["n2", "n3"]) await shell("on", node, "ip", "link", "add", "br0", "up", "type", "bridge");
await shell("linux_create", "n2", "web", "--disk", "64M", "--net", "bridge=br0");
await shell("web_vm_start", "n2", "web");
await makeVm("idle", "n3");
await makeVm("new");
await startJournal("n2");
await expectSerial("web", "login:");
await type("root");
await waitFor("the shell", async () => {
    const output = await type("echo ready$((1 + 1))");
    assert.match(output, /ready2/);
    return true;
});
// Each second it writes 1 MiB, and sends 20 kB that get no answer.
await type("killall udhcpc; ip link set eth0 up; ip address add 10.78.0.5/24 brd + dev eth0");
await type("while :; do dd if=/dev/zero of=/dev/vda bs=1M count=1 conv=fsync; ping -c 1 -W 1 -s 20000 10.78.0.255; done &> /dev/null &");

await testCase("a guest's load is measured, on a host without lunvm-web", async () => {
    const isLoaded = (history) => known(history.disk_write_bytes_per_s).filter((rate) => rate > MIB / 4).length >= 2;
    const history = await waitFor("two loaded steps", () => historyOf("web").then((each) => isLoaded(each) && each), 180);
    const last = (series: string) => known(history[series]).at(-1)!;
    assert.deepEqual([history.step_s, history.times.length, history.problems], [20, 180, []]);
    assert.ok(last("disk_write_bytes_per_s") < 1.1 * MIB && last("disk_read_bytes_per_s") < MIB / 4);
    const ratio = last("network_send_bytes_per_s") / last("disk_write_bytes_per_s") / (20000 / MIB);
    assert.ok(ratio > 0.8 && ratio < 1.3, `it has sent ${ratio} times as much as expected`);
    assert.ok(last("network_receive_bytes_per_s") < 1000);
    assert.ok(last("cpu_percent") > 0 && last("cpu_percent") < 150);
    assert.ok(last("memory_bytes") > 32 * MIB);
    assert.equal(last("memory_size_bytes"), 128 * MIB);
    assert.deepEqual(known(history.memory_bytes.slice(0, 150)), []);
    assert.match(await shell("on", "n3", "lunvm", "history", "web"), /^TIME +CPU +MEMORY.*\n[-\d]+ [:\d]+ .* 128 MiB/);
});

await testCase("each host is measured", async () => {
    for (const host of ["n1", "n2", "n3"]) {
        const history = await api.get(`/hosts/${host}/history`);
        const total = Number(/MemTotal: *(\d+)/.exec(await script("cat /proc/meminfo"))![1]) * 1024;
        assert.equal(known(history.memory_size_bytes).at(-1), total);
        assert.ok(known(history.cpu_percent).at(-1)! > 0 && known(history.cpu_percent).at(-1)! <= 101);
        for (const series of ["disk_write_bytes_per_s", "network_send_bytes_per_s"]) assert.notDeepEqual(known(history[series]), []);
    }
});

await testCase("bad input is refused", async () => {
    await api.refuses(400, /invalid period 'month'/, "GET", "/vms/web/history?period=month");
    await api.refuses(409, /no such node/, "GET", "/hosts/n9/history");
    await api.refuses(400, /--last/, "GET", "/vms/web/log?last=2001");
    await api.refuses(400, /invalid source/, "GET", "/hosts/n2/log?source=--all");
    assert.equal((await historyOf("new", "Year")).period, "year");
});

await testCase("logs are read from another node, and stay text", async () => {
    await logToJournal("n2", "lunfsd", 3, "<b>bold</b> \x1b[31mred");
    await logToJournal("n2", "corosync", 6, "members: 3");
    const linesOf = async (source: string) => (await api.get(`/hosts/n2/log?source=${source}`)).lines;
    await waitFor("the last line", async () => (await linesOf("corosync")).length === 1);
    const [{ time_ms, ...line }, ...others] = await linesOf("lunfs");
    assert.deepEqual([line, others], [{ source: "lunfsd", level: "error", text: "<b>bold</b> \\x1b[31mred" }, []]);
    assert.ok(Math.abs(time_ms - Date.now()) < 60000);
    assert.deepEqual((await api.get("/hosts/n2/log?last=1")).lines.map(({ text }) => text), ["members: 3"]);

    await script('log=$(echo /run/lunvm/web-*/log); seq 3000 >> "$log"; echo "2026-03-01T14:02:11.204+01:00 n2 lunvm: <i>last" >> "$log"');
    const { host, lines } = await api.get("/vms/web/log?last=2");
    assert.deepEqual([host, ...lines.map(({ time_ms, text }) => [time_ms, text])], ["n2", [null, "3000"], [1772370131204, "<i>last"]]);
    assert.deepEqual(await api.get("/vms/new/log"), { host: null, lines: [] });
});

await browserCase("a VM's page has its addresses, its graphs and its log", async (user) => {
    await user.open("vms", "web");
    await user.click("Copy 10.78.0.5");
    await user.see("10.78.0.5 has been copied");
    assert.equal(await user.page.evaluate(() => navigator.clipboard.readText()), "10.78.0.5");
    await user.follow("Graphs");
    for (const title of ["CPU", "Memory", "Disk", "Network"]) await user.card(title).locator("canvas").waitFor();
    await user.see(/128 MiB|Used: average \d+(\.\d+)? MiB/, user.card("Memory"));
    await user.page.getByLabel("Period").selectOption("week");
    await user.see("the average of 30 minutes");
    await user.follow("Log");
    await user.see("<i>last");
    await user.click("Show older lines");
    await user.page.getByLabel("Search the log").fill("1234");
    await user.see(/^1234$/);
    await user.open("vms", "idle");
    await user.see("qemu-guest-agent");
}, { permissions: ["clipboard-read", "clipboard-write"] });

await browserCase("a host's page has its load, its journal and its VMs", async (user) => {
    await user.follow("Hosts");
    await user.follow("n2");
    await user.see(/% of \d+ CPUs?/, user.card("Host"));
    await user.card("CPU").locator("canvas").waitFor();
    await user.follow("Log");
    await user.see("members: 3");
    await user.page.getByLabel("Source").selectOption("lunfs");
    await user.page.getByText("members: 3").waitFor({ state: "detached" });
    await user.see("<b>bold</b>");
    await user.follow("Summary");
    await user.follow("1 VM");
    await user.row("web").waitFor();
    assert.equal(await user.row("idle").count(), 0);
});

await testCase("the history follows a migration, and counters that restart make no spike", async () => {
    const before = await historyOf("web");
    await script("lunvm migrate web n3");
    const movedS = nowS();
    const after = await waitFor("samples of both hosts", async () => {
        const history = await historyOf("web");
        const steps = history.times.filter((_, index) => history.disk_write_bytes_per_s[index] !== null);
        return steps[0] < movedS && steps.at(-1) > movedS + 20 && history;
    }, 120);
    const first = known(before.cpu_percent);
    assert.deepEqual(known(after.cpu_percent).slice(0, first.length), first);
    const rates = known(after.disk_write_bytes_per_s);
    assert.ok(Math.max(...rates) < 1.1 * MIB, `the rates are ${rates.join(", ")}`);
    assert.equal((await api.get("/vms/web/log")).host, "n3");
    assert.deepEqual(await script(`ls ${SPOOL}`), "host");
});

await testCase("it follows a rename and a revert; no clone or later namesake has it; it is deleted with the VM", async () => {
    const key = await keyOf("n3", "web");
    await script("lunvm stop --force web; lunvm snapshot create web s; lunvm snapshot revert web s; lunvm rename web shop; lunvm clone shop copy");
    await makeVm("web");
    await waitFor("the last samples to be stored", async () => !(await shell("on", "n3", "ls", SPOOL)).includes(key));
    assert.ok(known((await historyOf("shop")).cpu_percent).length >= 3);
    assert.equal((await api.get("/vms/shop/log")).host, "n3");
    for (const vm of ["web", "copy"]) assert.deepEqual(known((await historyOf(vm)).memory_bytes), []);
    assert.equal(await script('find "$0/vms" -name "*.rrd"'), "");
    assert.ok(await isStored(key));
    await script("lunvm delete shop");
    assert.ok(!(await isStored(key)));
    await addSamples("n3", key, `${MOUNT}/vms/shop`, [[nowS(), 1, 1, 1, 1, 1, 1, 1]]);
    assert.ok(!(await isStored(key)), "late samples have brought the file back");
});

await testCase("a host whose LUN hangs keeps sampling, and shows what it has", async () => {
    await shell("web_lun_stall", "n3");
    const stalledS = nowS();
    try {
        await waitFor("a sample after the stall", async () => {
            const history = JSON.parse(await shell("on", "n3", "timeout", "20", "lunvm", "history", "--host", "n3", "--json"));
            const isFresh = history.times.some((time, index) => time > stalledS + 20 && history.cpu_percent[index] !== null);
            return isFresh && /cannot use the volume/.test(history.problems[0]);
        }, 80);
    } finally {
        await shell("web_lun_resume", "n3");
    }
});

await testCase("the stored history of a dead host is still shown", async () => {
    await waitFor("n3 to store its own samples", () => isStored("host.n3"), 330);
    await shell("node_kill", "n3");
    const history = await waitFor("n3 to be offline", async () => {
        const each = await lunvm("history", "--host", "n3");
        return /n3 is offline/.test(each.problems[0]) && known(each.cpu_percent).length > 0 && each;
    }, 120);
    assert.equal(history.problems.length, 1);
    await api.refuses(409, /n3 is offline/, "GET", "/hosts/n3/log");
});

await testCoverage("graphs");
await closeBrowser();
process.exit();
