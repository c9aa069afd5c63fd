# SPDX-License-Identifier: Apache-2.0
"""lunfs as a store, on the two nodes that tests/bench/ageing has started."""
import contextlib
import json
import os
import pathlib
import subprocess
import time
from collections.abc import Iterator
from typing import IO

from store import BUILD, EXTENT, IS_EMULATED, IS_SCATTERED, MEMORY, MIB, CutShort, Store, cpu_ms_of, run, wait_until

MOUNT = f"{os.environ['RUN_DIR']}/mount"
FOLDER = f"{MOUNT}/directory-1"
DISK = f"{FOLDER}/file-1"
QUIET_SECONDS = 0.3


class Lunfs(Store):
    title = "lunfs"
    paths = ("mount", "vhost-user")
    nodes = ("own node", "other node")
    mkfs_options: tuple[str, ...] = ()

    def construct(self) -> None:
        self.make_lun()
        run("mkfs.lunfs", "-q", "--slots", 4, *self.mkfs_options, self.lun)
        run(f"{BUILD}/tests/lunfs-fill", self.lun, 1, self.size // 4096, self.extents if self.is_aged else 1,
            *(["scattered"] if IS_SCATTERED else []))

    def start(self) -> None:
        self.pids = dict(zip(self.nodes, os.environ["NODE_PIDS"].split()))
        first = self.attach()  # two nodes on one kernel need a device each
        second = self.loop(first, "--direct-io=on") if IS_EMULATED else self.attach()
        self.device_of = dict(zip(self.nodes, (first, second)))
        self.workers: dict[str, int] = {}
        self.callback(self.unmount)
        self.mount()

    def inside(self) -> list[str]:
        return ["nsenter", "--target", self.pids[self.node], "--mount", "--net", "--uts", "--ipc", "--pid", "--"]

    def run(self, *command: object) -> str:
        return run(*self.inside(), *command)

    @contextlib.contextmanager
    def service(self, *command: str) -> Iterator[IO[str]]:
        """Runs until the context ends, and gives its output."""
        inside = self.inside()
        with subprocess.Popen([*inside, "sh", "-c", 'echo $$; exec "$@"', "sh", *command],
                              stdout=subprocess.PIPE, text=True) as server:
            pid = int(server.stdout.readline())
            try:
                yield server.stdout
            finally:
                run(*inside, "kill", pid)

    def mount(self, *options: str) -> None:
        """Discards would trickle on for minutes, and a short lease would add heartbeats to the counts."""
        options += ("nodiscard", "norejoin", "lease=120s", "beat=5s", "lease-unsafe", f"log={MEMORY}/log")
        for node in self.nodes:
            with self.on(node):
                self.run("mount.lunfs", self.device_of[node], MOUNT, "-o", ",".join(options))
            self.workers[node] = int(run("pgrep", "--ns", self.pids[node], "--nslist", "uts", "-x", "lunfsd-worker"))

    def unmount(self) -> None:
        while self.workers:
            node, worker = self.workers.popitem()
            with self.on(node):
                self.run("umount", MOUNT)
            wait_until("the daemon to end", lambda: not os.path.exists(f"/proc/{worker}"))

    @contextlib.contextmanager
    def door(self, path: str) -> Iterator[str]:
        if path == "mount":
            yield DISK
            return
        self.run("lunfs", "export", "create", DISK, "--socket" if path == "vhost-user" else "--block", "/run/disk")
        try:
            yield "/run/disk"
            if path == "direct path" and "direct path:" not in self.run("lunfs", "export", "list", MOUNT):
                raise OSError("the disk was not on the direct path")
        finally:
            self.run("lunfs", "export", "delete", DISK)

    def snapshot(self, name: str) -> None:
        self.run("lunfs", "snapshot", "create", FOLDER, name)

    def delete(self, name: str) -> None:
        self.run("lunfs", "snapshot", "delete", FOLDER, name)

    def revert(self, name: str) -> None:
        self.run("lunfs", "snapshot", "revert", FOLDER, name)

    def changes(self, old: str, new: str) -> None:
        with self.service("lunfs", "snapshot", "serve", DISK, new, "--since", old, "--socket", "/run/nbd") as output:
            output.readline()  # it listens
            totals = self.run("nbdinfo", f"--map=qemu:dirty-bitmap:{old}", "--totals", "nbd+unix:///?socket=/run/nbd")
        if "dirty" not in totals:
            raise OSError(f"no changed blocks are listed: {totals}")

    def clone(self) -> None:
        self.run("lunfs", "clone", DISK, f"{MOUNT}/clone")

    def unclone(self) -> None:
        self.run("rm", f"{MOUNT}/clone")

    def _scan(self, *command: object) -> None:
        try:
            self.run("timeout", "--signal=INT", os.environ["AGEING_SCAN_SECONDS"], "lunfs", *command)
        except subprocess.CalledProcessError as error:
            if error.returncode == 124:
                raise CutShort from error
            raise

    def du(self) -> None:
        self._scan("du", DISK)

    def scrub(self) -> None:
        self._scan("scrub", MOUNT, "--rate", 0)

    def extent_count(self) -> int:
        return json.loads(self.run("lunfs", "stat", DISK, "--json"))["extent_count"]

    def map_bytes(self) -> int:
        """Before the first discard."""
        return int(self.run("stat", "--format=%b", DISK)) * 512 - self.extents * EXTENT

    def cpu_ms(self) -> float:
        return cpu_ms_of(*self.workers.values())

    def settle(self) -> None:
        def is_quiet() -> bool:
            before = self.cost()
            time.sleep(QUIET_SECONDS)
            spent = self.cost() - before
            return spent.cpu_ms < QUIET_SECONDS * 10 and spent.written_mib < 0.01

        wait_until("the daemons to become idle", is_quiet)
        for pid in self.pids.values():  # commits what that has changed
            folder = os.open(f"/proc/{pid}/root{MOUNT}", os.O_RDONLY)
            os.fsync(folder)
            os.close(folder)

    def daemon_peak_mib(self) -> float:
        words = pathlib.Path(f"/proc/{self.workers[self.node]}/status").read_text().split()
        return int(words[words.index("VmHWM:") + 1]) / 1024

    def peak_mib(self, *command: object) -> float:
        self.run("time", "--format=%M", f"--output={MEMORY}/peak", *command)
        return int((MEMORY / "peak").read_text()) / 1024


class CopiedMaps(Lunfs):
    title = "lunfs without shared maps"
    paths = ("mount",)
    mkfs_options = ("--no-shared-maps",)


class Tight(Lunfs):
    """Only for `rounds`, which fill it to nine tenths."""
    title = "lunfs on 240 MiB"

    def construct(self) -> None:
        run("truncate", "--size", "240M", self.lun)
        self.callback(self.lun.unlink)
        run("mkfs.lunfs", "-q", "--journal-size", "8M", "--slots", 2, self.lun)

    def start(self) -> None:
        super().start()
        self.run("mkdir", FOLDER)
        self.run("dd", "if=/dev/urandom", f"of={DISK}", "bs=1M", f"count={self.size // MIB}", "status=none")


class Direct(Lunfs):
    title = "lunfs, emulated"
    paths = ("direct path",)
