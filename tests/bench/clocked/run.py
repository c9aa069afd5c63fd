# SPDX-License-Identifier: Apache-2.0
"""One table of tests/bench/counted. Runs in the emulated host."""
import collections
import dataclasses
import json
import os
import re
import shutil
import statistics
import sys
import time
from collections.abc import Callable

from stores import DISK_MIB, Array, Direct, Lvm, Qcow2OnGfs2, Qcow2OnLvm, Store, Thin, run

RUNS = int(os.environ.get("COUNTED_RUNS", 3))
SETTLE_SECONDS = 6  # so that no job pays for what an earlier one has left to the background


@dataclasses.dataclass(frozen=True)
class Job:
    """It ends with a flush."""
    name: str
    kib: int
    depth: int
    share: int  # it covers one such part of the disk
    is_random: bool = True
    is_write: bool = True
    durability: str = ""  # of each write: "flush" or "forced"
    state: str = "written"  # of the disk: also "new" or "shared"

    @property
    def count(self) -> int:
        return (DISK_MIB << 10) // self.share // self.kib


FILL = Job("fill", 1024, 4, 1, is_random=False)
SCATTER = Job("scatter", 64, 4, 1)
JOBS = [
    Job("First writes, 4 KiB, depth 4", 4, 4, 16, state="new"),
    Job("First writes, a log of 16 KiB with flushes", 16, 1, 8, is_random=False, durability="flush", state="new"),
    dataclasses.replace(FILL, name="First writes, 1 MiB, depth 4", state="new"),
    Job("Reads, 4 KiB, depth 1", 4, 1, 16, is_write=False),
    Job("Reads, 4 KiB, depth 32", 4, 32, 4, is_write=False),
    Job("Overwrites, 4 KiB, depth 32", 4, 32, 4),
    dataclasses.replace(FILL, name="Overwrites, 1 MiB, depth 4"),
    Job("Overwrites, 4 KiB, each with a flush", 4, 1, 16, durability="flush"),
    Job("Overwrites, 4 KiB, forced (FUA)", 4, 1, 16, durability="forced"),
    dataclasses.replace(FILL, name="After a snapshot, 1 MiB, depth 4", state="shared"),
    Job("After a snapshot, the log", 16, 1, 8, is_random=False, durability="flush", state="shared"),
    Job("After a snapshot, 4 KiB, depth 4", 4, 4, 16, state="shared"),
]


def with_fio(store: Store, job: Job) -> float:
    pattern = ("rand" if job.is_random else "") + ("write" if job.is_write else "read")
    options = {"": ["--ioengine=libaio"], "flush": ["--ioengine=psync", "--fdatasync=1"],
               "forced": ["--ioengine=psync", "--sync=dsync"]}[job.durability]
    report = json.loads(run("fio", "--name=job", "--thread", "--clocksource=clock_gettime", "--output-format=json",
                            f"--filename={store.path}", "--direct=1", "--end_fsync=1", f"--rw={pattern}",
                            f"--bs={job.kib}k", f"--iodepth={job.depth}", f"--io_size={job.count * job.kib}k",
                            *options))["jobs"][0]
    return float(report["write" if job.is_write else "read"]["iops"])


def with_qemu(store: Store, job: Job) -> float:
    """qemu-img has no random order, but a step that is prime to the disk's size visits no block twice."""
    step_kib = job.kib * (1021 if job.is_random else 1)
    interval = 1 if job.durability == "flush" else job.count
    writing = ["-w", "--pattern=1", f"--flush-interval={interval}"] if job.is_write else []
    said = run("qemu-img", "bench", "-f", store.image_format, "-i", "native", "-c", job.count, "-d", job.depth,
               "-t", "directsync" if job.durability == "forced" else "none", "-s", f"{job.kib}k", "-S", f"{step_kib}k",
               *writing, store.path)
    return job.count / float(re.findall(r"completed in ([0-9.]+) seconds", said)[0])


@dataclasses.dataclass(frozen=True)
class Table:
    title: str
    array: Array = Array()
    stores: tuple[Callable[[Array], Store], ...] = (Thin, Direct)  # beside LVM
    send: Callable[[Store, Job], float] = with_fio
    is_aged: bool = False


TABLES = {
    "plain": Table("LUN of 100 us"),
    "cache": Table("With a write cache", Array(cache_mib=32)),
    "slow": Table("LUN of 500 us", Array(latency_us=500)),
    "luks": Table("On dm-crypt", Array(is_encrypted=True), stores=(Direct,)),
    "aged": Table("An aged disk", is_aged=True),
    "qemu": Table("Sent by QEMU", stores=(Thin, Qcow2OnLvm, Qcow2OnGfs2, Direct), send=with_qemu),
}


def write_whole(table: Table, store: Store) -> None:
    """An aged disk has an extent for each 64 KiB, in random order."""
    store.renew()
    table.send(store, FILL)
    if table.is_aged:
        store.snapshot()
        table.send(store, SCATTER)


def sample(table: Table, store: Store, jobs: list[Job]) -> list[float]:
    rates, is_written = [], False
    for job in jobs:
        if job.state == "new":
            store.renew()
        elif not is_written:
            write_whole(table, store)
        if job.state == "shared":
            store.snapshot()
        is_written = job.state == "written" or (job.state == "shared" and not table.is_aged)
        time.sleep(SETTLE_SECONDS)
        rates.append(table.send(store, job))
        print(f"# {store.title}: {job.name}: {rates[-1]:.0f}", flush=True)
    return rates


def prepare_host(*more: str) -> None:
    """The clock races while the host waits for a file from outside. A file that is touched moves into its memory."""
    os.environ["DM_DISABLE_UDEV"] = "1"
    tree = os.environ["MODULE_TREE"]
    run("modprobe", "--dirname", tree, "-a", "configfs", "fuse", "crc32c_generic", "dm_thin_pool", "gfs2",
        "dm_crypt", "xts", "ecb", "aesni_intel")
    run("modprobe", "--dirname", tree, "null_blk", "nr_devices=0")
    run("insmod", f"{tree}/../direct/lunfs_direct.ko")
    run("mount", "-t", "configfs", "none", "/sys/kernel/config")
    programs = [shutil.which(name) for name in ("fio", "qemu-img", "lunfs", "lunfsd", "dmsetup", "truncate", *more)]
    run("touch", *programs, *set(re.findall(r"/[^ :\n]+", run("ldd", *programs))))


def cell(samples: list[float]) -> str:
    middle, least, most = (f"{value:.2f}" for value in (statistics.median(samples), min(samples), max(samples)))
    return middle if least == most else f"{middle} ({least}-{most})"


def main(table: Table) -> None:
    jobs = [job for job in JOBS
            if re.search(os.environ.get("COUNTED_ROWS", ""), job.name) and not (table.is_aged and job.state == "new")]
    prepare_host()
    reference = Lvm(table.array)
    table.send(reference, FILL)  # reads the sender's other files before a lease runs
    others = [make(table.array) for make in table.stores]
    rates = collections.defaultdict(list)
    for _ in range(RUNS):
        for store in (reference, *others):
            for job, rate in zip(jobs, sample(table, store, jobs)):
                rates[store, job].append(rate)
    print(f"\n| {table.title} | LVM, requests/s | {' | '.join(store.title for store in others)} |")
    print("| --- |" + " ---: |" * (1 + len(others)))
    for job in jobs:
        cells = [cell([own / base for own, base in zip(rates[store, job], rates[reference, job])]) for store in others]
        print(f"| {job.name} | {statistics.median(rates[reference, job]):,.0f} | {' | '.join(cells)} |")


if __name__ == "__main__":
    if sys.argv[1] not in TABLES:
        sys.exit(f"there is no table '{sys.argv[1]}'; use one of {', '.join(TABLES)}")
    main(TABLES[sys.argv[1]])
