# SPDX-License-Identifier: Apache-2.0
"""The table `programs` of tests/bench/counted: ordinary programs on the mount, beside ext4 and GFS2."""
import collections
import contextlib
import dataclasses
import os
import pathlib
import random
import re
import shutil
import sqlite3
import statistics
import time
from collections.abc import Callable

from run import RUNS, SETTLE_SECONDS, cell, prepare_host
from stores import Array, run

INPUT = pathlib.Path("/run/input")
IMAGE_MIB, SMALL_FILES, COMMITS, ROWS, QCOW2_WRITES = 32, 1000, 200, 50000, 1000
FORMATS = {"ext4": (["mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0"], ["mount"], []),
           "GFS2": (["mkfs.gfs2", "-q", "-O", "-p", "lock_nolock", "-J", "32"], ["mount", "-t", "gfs2"], []),
           "lunfs": (["mkfs.lunfs", "-q", "--slots", "2"], ["mount.lunfs"], ["-o", "local,lease-unsafe,log=/run/log"])}


def make_input() -> None:
    sizes = random.Random(1)
    (INPUT / "tree").mkdir(parents=True)
    (INPUT / "disk.vmdk").write_bytes(sizes.randbytes(1 << 20) * IMAGE_MIB)
    for number in range(SMALL_FILES):
        folder = INPUT / "tree" / str(number // 50)
        folder.mkdir(exist_ok=True)
        (folder / str(number)).write_bytes(sizes.randbytes(int(2 ** sizes.uniform(7, 15.5))))
    run("tar", "cf", INPUT / "vm.ova", "-C", INPUT, "disk.vmdk")
    run("tar", "cf", INPUT / "tree.tar", "-C", INPUT, "tree")
    with contextlib.closing(sqlite3.connect(INPUT / "db")) as database, database:
        database.execute("create table t(a, b)")
        database.executemany("insert into t values(?, ?)", ((n, sizes.randbytes(50).hex()) for n in range(ROWS)))
        database.execute("create index i on t(b)")


def commit_rows(folder: pathlib.Path) -> None:
    with contextlib.closing(sqlite3.connect(folder / "db")) as database:
        for number in range(COMMITS):
            with database:
                database.execute("insert into t values(?, ?)", (number, str(number)))


def query(folder: pathlib.Path) -> None:
    with contextlib.closing(sqlite3.connect(folder / "db")) as database:
        assert database.execute("select count(a) from t indexed by i where b > ''").fetchone() == (ROWS,)


def write_qcow2(folder: pathlib.Path) -> None:
    run("qemu-img", "bench", "-f", "qcow2", "-t", "none", "-i", "native", "-w", "--pattern=1", "-c", QCOW2_WRITES,
        "-d", 4, "-s", "4k", "-S", "1020k", f"--flush-interval={QCOW2_WRITES}", folder / "image")


def create_qcow2(folder: pathlib.Path) -> None:
    run("qemu-img", "create", "-f", "qcow2", folder / "image", "1G")


def snapshot_qcow2(folder: pathlib.Path) -> None:
    create_qcow2(folder)
    write_qcow2(folder)
    run("qemu-img", "snapshot", "-c", "before", folder / "image")


def untar(folder: pathlib.Path) -> None:
    run("tar", "xf", INPUT / "tree.tar", "-C", folder)


def copy_database(folder: pathlib.Path) -> None:
    shutil.copy(INPUT / "db", folder)


@dataclasses.dataclass(frozen=True)
class Program:
    name: str
    work: Callable[[pathlib.Path], object]
    prepare: Callable[[pathlib.Path], object] = lambda folder: None


PROGRAMS = [
    Program("`tar x` of an OVA", lambda to: run("tar", "xf", INPUT / "vm.ova", "-C", to)),
    Program("curl", lambda to: run("curl", "-sS", "-o", to / "file", f"file://{INPUT}/disk.vmdk")),
    Program("Writes of 4 KiB", lambda to: run("dd", f"if={INPUT}/disk.vmdk", f"of={to}/file", "bs=4k", "status=none")),
    Program("cp", lambda to: run("cp", INPUT / "disk.vmdk", to)),
    Program("Untar of small files", untar),
    Program("`ls -lR` of them", lambda to: run("ls", "-lR", to), untar),
    Program("`rm -r` of them", lambda to: run("rm", "-r", to / "tree"), untar),
    Program("SQLite: commits", commit_rows, copy_database),
    Program("SQLite: a query by index", query, copy_database),
    Program("qcow2: first writes", write_qcow2, create_qcow2),
    Program("qcow2: writes after a snapshot", write_qcow2, snapshot_qcow2),
]


class FileSystem:
    def __init__(self, title: str) -> None:
        mkfs, mount, options = FORMATS[title]
        lun = Array(latency_us=300).new_lun(title.lower(), 512)
        self.title, self.root = title, pathlib.Path("/run", f"on-{title}")
        self.counters = pathlib.Path("/sys/block", title.lower(), "stat")
        self.root.mkdir()
        run(*mkfs, lun)
        run(*mount, lun, self.root, *options)

    def request_count(self) -> int:
        counts = self.counters.read_text().split()
        return int(counts[0]) + int(counts[4])

    def sync(self) -> None:
        """lunfs needs the first, and the others the second."""
        run("sync", self.root)
        run("sync", "--file-system", self.root)

    def sample(self, program: Program, settles: bool = True) -> tuple[float, int]:
        """Seconds and LUN requests until the result is durable."""
        folder = self.root / "work"
        folder.mkdir()
        program.prepare(folder)
        self.sync()
        time.sleep(SETTLE_SECONDS if settles else 0)
        requests, began = self.request_count(), time.monotonic()
        program.work(folder)
        self.sync()
        result = time.monotonic() - began, self.request_count() - requests
        print(f"# {self.title}: {program.name}: {result[0] * 1000:.0f} ms, {result[1]} requests", flush=True)
        shutil.rmtree(folder)
        return result


def main() -> None:
    programs = [each for each in PROGRAMS if re.search(os.environ.get("COUNTED_ROWS", ""), each.name)]
    prepare_host("tar", "curl", "dd", "cp", "ls", "rm", "sync")
    run("modprobe", "--dirname", os.environ["MODULE_TREE"], "ext4")
    make_input()
    ext4, gfs2, lunfs = (FileSystem(title) for title in ("ext4", "GFS2", "lunfs"))
    for program in programs:  # reads the programs' other files
        ext4.sample(program, settles=False)
    samples = collections.defaultdict(list)
    for _ in range(RUNS):
        for program in programs:
            for each in (ext4, gfs2, lunfs):
                samples[each, program].append(each.sample(program))
    print("\n| Program | ext4, ms | GFS2 | lunfs | LUN requests: ext4; GFS2; lunfs |\n| --- |" + " ---: |" * 4)
    for program in programs:
        base = [seconds for seconds, _ in samples[ext4, program]]
        times = [cell([own[0] / other for own, other in zip(samples[each, program], base)]) for each in (gfs2, lunfs)]
        counts = [f"{statistics.median(count for _, count in samples[each, program]):,.0f}"
                  for each in (ext4, gfs2, lunfs)]
        print(f"| {program.name} | {statistics.median(base) * 1000:,.0f} | {' | '.join(times)} | {'; '.join(counts)} |")


if __name__ == "__main__":
    main()
