# SPDX-License-Identifier: Apache-2.0
"""A mounted volume: what an administrator does to it on each node, and the model of all its images."""
import concurrent.futures
import contextlib
import dataclasses
import errno
import os
import pathlib
import random
import shutil
import subprocess
import time
from collections.abc import Callable, Iterable

import model
from model import BLOCK, GIB, MIB, Content, Failure, Guest

FREEING_SECONDS_MAX = 60  # without progress; blocks are freed in the background


@dataclasses.dataclass(frozen=True)
class Cost:
    requests: int  # reads and writes, without the discards that follow in the background
    flushes: int

    def __sub__(self, other: "Cost") -> "Cost":
        return Cost(self.requests - other.requests, self.flushes - other.flushes)

    def __str__(self) -> str:
        return f"{self.requests} LUN requests and {self.flushes} flushes"


@dataclasses.dataclass(frozen=True)
class Node:
    name: str
    pid: int  # of a process in its namespaces
    device: str  # its own loop device over the LUN
    programs: str  # the folder of the build that it runs
    mount: str

    def path(self, name: str = "") -> str:
        return f"/proc/{self.pid}/root{self.mount}/{name}"

    def run(self, *command: str) -> str:
        done = subprocess.run(
            ["nsenter", "--target", str(self.pid), "--mount", "--net", "--uts", "--ipc", "--pid",
             f"--wdns={self.mount}", "--", *command],
            env={**os.environ, "PATH": f"{self.programs}:{os.environ['PATH']}"},
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        if done.returncode != 0:
            raise Failure(f"{self.name}: {' '.join(command)}: status {done.returncode}: {done.stdout.strip()}")
        return done.stdout

    def available_bytes(self) -> int:
        status = os.statvfs(self.path())
        return status.f_bavail * status.f_frsize

    def free_bytes(self) -> int:
        """With the margins, which data may not use."""
        status = os.statvfs(self.path())
        return status.f_bfree * status.f_frsize

    def total_bytes(self) -> int:
        status = os.statvfs(self.path())
        return status.f_blocks * status.f_frsize

    def cost(self) -> Cost:
        """Since the device was made, as the kernel has counted. A write with FUA counts as a flush too."""
        fields = pathlib.Path("/sys/block", os.path.basename(self.device), "stat").read_text().split()
        return Cost(int(fields[0]) + int(fields[4]), int(fields[15]))


def has_space_for(action: Callable[..., object], *arguments: object) -> bool:
    try:
        action(*arguments)
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise
        return False
    return True


def snapshot_of(disk: str, name: str) -> str:
    folder, file = os.path.split(disk)
    return f"{folder}/.snapshots/{name}/{file}"


class Volume:
    """Images are named by their path in the volume. Each lies alone in a folder, as the disk of a VM does."""

    def __init__(self, nodes: list[Node], images: dict[str, Content], chance: random.Random) -> None:
        self.nodes, self.images, self.chance = nodes, images, chance

    def cost(self) -> Cost:
        costs = [node.cost() for node in self.nodes]
        return Cost(sum(cost.requests for cost in costs), sum(cost.flushes for cost in costs))

    def on_all_nodes(self, action: Callable[["Volume", Node], None]) -> None:
        """At the same time. Each has its own random numbers, so that a seed repeats its choices."""
        views = [Volume(self.nodes, self.images, random.Random(self.chance.random())) for _ in self.nodes]
        with concurrent.futures.ThreadPoolExecutor(len(self.nodes)) as pool:
            list(pool.map(action, views, self.nodes))

    def after(self, node: Node) -> Node:
        return self.nodes[(self.nodes.index(node) + 1) % len(self.nodes)]

    # --- images

    def create(self, node: Node, folder: str, size: int, is_thick: bool) -> str:
        disk = f"{folder}/disk.raw"
        os.mkdir(node.path(folder))
        node.run(*(["lunfs", "allocate", disk, str(size)] if is_thick else ["truncate", "--size", str(size), disk]))
        self.images[disk] = Content(size)
        return disk

    def guest(self, node: Node, disk: str) -> Guest:
        return Guest(node.path(disk), self.images[disk], self.chance)

    def clone(self, node: Node, source: str, folder: str) -> str:
        disk = f"{folder}/disk.raw"
        os.makedirs(node.path(folder), exist_ok=True)
        node.run("lunfs", "clone", source, disk)
        self.images[disk] = self.images[source].copy()
        return disk

    def delete(self, node: Node, disk: str) -> None:
        os.unlink(node.path(disk))
        del self.images[disk]

    def snapshots(self, disk: str) -> list[str]:
        """The oldest is first."""
        prefix = f"{os.path.dirname(disk)}/.snapshots/"
        return [image.split("/")[-2] for image in list(self.images) if image.startswith(prefix)]

    def snapshot(self, node: Node, disk: str, name: str) -> None:
        node.run("lunfs", "snapshot", "create", os.path.dirname(disk), name)
        self.images[snapshot_of(disk, name)] = self.images[disk].copy()

    def revert(self, node: Node, disk: str, name: str) -> None:
        node.run("lunfs", "snapshot", "revert", os.path.dirname(disk), name)
        self.images[disk] = self.images[snapshot_of(disk, name)].copy()

    def delete_snapshot(self, node: Node, disk: str, name: str) -> None:
        node.run("lunfs", "snapshot", "delete", os.path.dirname(disk), name)
        del self.images[snapshot_of(disk, name)]

    def prune(self, node: Node, disk: str, kept_count: int) -> None:
        for name in self.snapshots(disk)[:-kept_count]:
            self.delete_snapshot(node, disk, name)

    def verify(self, node: Node, images: Iterable[str] | None = None) -> None:
        for image in self.images if images is None else images:
            model.verify(node.path(image), self.images[image])

    # --- space

    def fill_to(self, node: Node, percent: int) -> None:
        """With the file `filler`, which is allocated and never written."""
        excess = node.available_bytes() - node.total_bytes() * (100 - percent) // 100
        with open(node.path("filler"), "ab") as filler:
            os.posix_fallocate(filler.fileno(), filler.tell(), excess // BLOCK * BLOCK)
            os.fsync(filler.fileno())

    def fill(self, node: Node) -> None:
        """Until no block is left for data."""
        with open(node.path("filler"), "ab") as filler:
            for step in (max(node.available_bytes() - GIB, GIB) // MIB * MIB, 256 * MIB, 16 * MIB, MIB, 65536, BLOCK):
                while has_space_for(os.posix_fallocate, filler.fileno(), os.fstat(filler.fileno()).st_size, step):
                    pass
        if (left := node.available_bytes()) > 64 * MIB:
            self.wait(node, lambda: node.available_bytes() <= 64 * MIB, f"{left >> 20} MiB cannot be allocated")

    def use_up_inodes(self, node: Node) -> None:
        """On a full volume: creates empty files until that fails too, unless its margins hold too many."""
        folder = node.path("empty")
        if node.free_bytes() < 64 * MIB and has_space_for(os.makedirs, folder, 0o755, True):
            count = len(os.listdir(folder))
            while has_space_for(os.mknod, f"{folder}/{count}"):
                count += 1

    def wait(self, node: Node, is_done: Callable[[], bool], complaint: str) -> None:
        deadline, most = time.monotonic() + FREEING_SECONDS_MAX, node.free_bytes()
        while not is_done():
            if node.free_bytes() > most:
                deadline, most = time.monotonic() + FREEING_SECONDS_MAX, node.free_bytes()
            if time.monotonic() > deadline:
                raise Failure(f"{node.name}: {complaint}; {node.free_bytes() >> 10} KiB are free, and "
                              f"{node.available_bytes() >> 10} KiB available")
            time.sleep(0.1)

    def wait_for_space(self, node: Node, size: int, after: str) -> None:
        self.wait(node, lambda: node.available_bytes() >= size, f"{size >> 20} MiB should be available after {after}")

    def wait_for_free_blocks(self, node: Node, size: int, after: str) -> None:
        self.wait(node, lambda: node.free_bytes() >= size, f"{size >> 20} MiB should be free after {after}")

    def expect_space(self, node: Node, size: int, after: str) -> None:
        """statfs must show it, and a file must get it."""
        self.wait_for_space(node, size, after)
        with open(node.path("filler"), "ab") as filler:
            if not has_space_for(os.posix_fallocate, filler.fileno(), filler.tell(), size // BLOCK * BLOCK):
                raise Failure(f"{node.name}: the {size >> 20} MiB that are free after {after} cannot be allocated")

    def delete_all(self, node: Node) -> None:
        for image in [image for image in self.images if "/.snapshots/" in image]:
            folder, _, name, file = image.split("/")
            self.delete_snapshot(node, f"{folder}/{file}", name)
        for name in os.listdir(node.path()):
            with contextlib.suppress(IsADirectoryError):
                os.unlink(node.path(name))
                continue
            shutil.rmtree(node.path(name))
        self.images.clear()

    def empty(self, node: Node, free_when_new: int) -> None:
        """Deletes everything. fsck looks for leaks that are too small to show here."""
        self.delete_all(node)
        self.wait_for_free_blocks(node, free_when_new - MIB, "deleting everything")
