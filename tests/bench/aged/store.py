# SPDX-License-Identifier: Apache-2.0
"""What the benchmark asks of a system that stores one disk and its snapshots, and the guest of that disk."""
import contextlib
import os
import pathlib
import random
import resource
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

EXTENT, MIB, GIB = 1 << 16, 1 << 20, 1 << 30
BUILD = os.environ["BUILD"]
MEMORY = pathlib.Path(os.environ["RUN_DIR"], "memory")
IS_EMULATED = "IS_EMULATED_HOST" in os.environ
IS_SCATTERED = os.environ["AGEING_LAYOUT"] == "scattered"
PATIENCE_SECONDS = 600


def run(*command: object) -> str:
    return subprocess.run([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          text=True, check=True, timeout=PATIENCE_SECONDS).stdout


def wait_until(what: str, is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not is_done():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited in vain for {what}")
        time.sleep(0.01)


def cpu_ms_of(*pids: int) -> float:
    """Of these processes, and of the commands that have ended."""
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    clocks = (~pid << 3 | 2 for pid in pids)  # as clock_getcpuclockid(3) makes them
    return (ended.ru_utime + ended.ru_stime + sum(map(time.clock_gettime, clocks))) * 1000


class CutShort(Exception):
    """A command was interrupted at its time limit."""


class Cost(NamedTuple):
    cpu_ms: float
    reads: float
    read_mib: float
    written_mib: float

    def __sub__(self, other: "Cost") -> "Cost":
        return Cost(*(mine - theirs for mine, theirs in zip(self, other)))


class Guest:
    """See guest.c. Each method returns the longest request since the last call, in ms."""

    def __init__(self, process: "subprocess.Popen[str]") -> None:
        self.process = process

    def _ask(self, *words: object) -> float:
        print(*words, file=self.process.stdin, flush=True)
        if not (answer := self.process.stdout.readline()):
            raise OSError(f"the guest ended with status {self.process.wait()}")
        return int(answer) / 1000

    def mark(self) -> float:
        return self._ask("mark")

    def pace(self, span: int) -> float:
        return self._ask("pace", span, random.getrandbits(31))

    def read(self, span: int, count: int, seed: int = 1, discards_per_mille: int = 0) -> float:
        return self._ask("read", span, seed, count, discards_per_mille)

    def write(self, span: int, count: int, discards_per_mille: int = 0) -> float:
        return self._ask("write", span, random.getrandbits(31), count, discards_per_mille)


class Store(contextlib.ExitStack):
    """A subclass has these methods, of which `measures` skips those after `delete` if they are missing:

    construct()                 makes the file `lun`, with a disk of `extents` extents, or of one if not `is_aged`
    start()                     puts it into use, until the store is closed
    door(path)                  a context that gives what the guest opens
    snapshot(name), delete(name), revert(name), changes(old, new), clone(), unclone(), du(), scrub(), extent_count()
    """
    title: str
    paths = ("",)  # by which a guest reaches the disk
    nodes = ("",)  # the first is the guest's

    def __init__(self, extents: int, is_aged: bool = True) -> None:
        super().__init__()
        self.extents, self.is_aged, self.size = extents, is_aged, extents * EXTENT
        self.node = self.nodes[0]  # where commands run
        self.lun = MEMORY / "lun"
        self.devices: list[str] = []
        self.snapshots: list[str] = []

    def make_lun(self) -> None:
        run("truncate", "--size", max(1024 * GIB, self.size * 3 // 2), self.lun)
        self.callback(self.lun.unlink)

    def loop(self, *arguments: object) -> str:
        device = run("bash", "-c", '. "$REPOSITORY/tests/lib/loops.sh"; device_make "$@"', "bash", *arguments).strip()
        self.callback(run, "losetup", "--detach", device)
        return device

    def attach(self) -> str:
        """A block device with the LUN, whose requests are counted. An emulated host has got one already."""
        if not IS_EMULATED:
            self.devices.append(self.loop(self.lun))
        return self.devices[-1]

    def inside(self) -> list[str]:
        """What precedes a command."""
        return []

    @contextlib.contextmanager
    def guest(self, path: str | None = None) -> Iterator[Guest]:
        with self.door(path or self.paths[0]) as door, subprocess.Popen(
                [*self.inside(), f"{BUILD}/tests/aged_guest", door],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            guest = Guest(process)
            guest.mark()
            yield guest

    @contextlib.contextmanager
    def on(self, node: str) -> Iterator[None]:
        self.node = node
        try:
            yield
        finally:
            self.node = self.nodes[0]

    def add_snapshot(self) -> None:
        self.snapshots.append(str(int(self.snapshots[-1]) + 1 if self.snapshots else 1))
        self.snapshot(self.snapshots[-1])

    def delete_oldest(self) -> None:
        self.delete(self.snapshots.pop(0))

    def cpu_ms(self) -> float:
        """Of the whole host, for a store that works in the kernel's threads."""
        user, nice, system = map(int, pathlib.Path("/proc/stat").read_text().split()[1:4])
        return (user + nice + system) * 1000 / os.sysconf("SC_CLK_TCK")

    def cost(self) -> Cost:
        rows = [pathlib.Path("/sys/block", os.path.basename(name), "stat").read_text().split() for name in self.devices]
        reads, read_sectors, written_sectors = (sum(int(row[column]) for row in rows) for column in (0, 2, 6))
        return Cost(self.cpu_ms(), reads, read_sectors / 2048, written_sectors / 2048)

    def settle(self) -> None:
        """Returns when the work in the background is done."""
