# SPDX-License-Identifier: Apache-2.0
"""The stores that lunfs is compared with. Each works on one host only."""
import contextlib
import json
import os
import pathlib
import random
import socket
import subprocess

from store import EXTENT, GIB, IS_SCATTERED, MEMORY, MIB, Cost, Store, cpu_ms_of, run, wait_until


class Xfs(Store):
    """A snapshot is a reflink. An aged disk repeats 1,000 scattered extents, since only written ones are shared."""
    title = "XFS"
    folder = MEMORY / "xfs"
    disk = folder / "disk"

    def construct(self) -> None:
        self.make_lun()
        run("mkfs.xfs", "-q", "-m", "reflink=1", "-l", "size=128m", self.lun)

    def start(self) -> None:
        run("mount", "--mkdir", self.attach(), self.folder)
        self.callback(run, "umount", self.folder)
        if not self.is_aged:
            self.disk.write_bytes(b"x" * self.size)
            return
        places = random.sample(range(1000), 1000)
        with open(self.folder / "source", "w+b", buffering=0) as source, open(self.disk, "wb") as disk:
            source.write(b"x" * (len(places) * EXTENT))
            for i in range(self.extents):
                os.copy_file_range(source.fileno(), disk.fileno(), EXTENT, places[i % len(places)] * EXTENT, i * EXTENT)

    def door(self, path: str) -> contextlib.AbstractContextManager[str]:
        return contextlib.nullcontext(str(self.disk))

    def snapshot(self, name: str) -> None:
        run("cp", "--reflink=always", self.disk, self.folder / name)

    def delete(self, name: str) -> None:
        run("rm", self.folder / name)

    def revert(self, name: str) -> None:
        run("cp", "--reflink=always", "--remove-destination", self.folder / name, self.disk)

    def extent_count(self) -> int:
        return int(run("filefrag", "-s", self.disk).split()[-3])

    def settle(self) -> None:
        """A freeze waits until deleted files are freed."""
        run("fsfreeze", "--freeze", self.folder)
        run("fsfreeze", "--unfreeze", self.folder)


class Qcow2(Store):
    """Internal snapshots, in qemu-storage-daemon over vhost-user. The clusters of the disk begin in order."""
    title = "qcow2"

    def construct(self) -> None:
        run("qemu-img", "create", "-f", "qcow2", "-o", "preallocation=metadata", self.lun, self.size)
        self.callback(self.lun.unlink)

    def start(self) -> None:
        self._serve()
        self.callback(self._stop)

    def _serve(self) -> None:
        ours, theirs = socket.socketpair()
        with ours, theirs:
            self.daemon = subprocess.Popen([
                "qemu-storage-daemon", "--chardev", f"socket,id=qmp,fd={theirs.fileno()}", "--monitor", "qmp",
                "--blockdev", f"qcow2,node-name=disk,discard=unmap,file.driver=file,file.filename={self.lun}",
                "--export", "vhost-user-blk,id=disk,node-name=disk,writable=on,addr.type=unix,addr.path=socket",
            ], pass_fds=[theirs.fileno()], cwd=MEMORY)
            self.monitor = ours.makefile("rw")
        self._ask("qmp_capabilities")
        wait_until("the export", (MEMORY / "socket").exists)

    def _stop(self) -> None:
        self.daemon.terminate()
        self.daemon.wait()
        self.monitor.close()

    def _ask(self, command: str, **arguments: str) -> None:
        print(json.dumps({"execute": command, "arguments": arguments}), file=self.monitor, flush=True)
        while "return" not in (answer := json.loads(self.monitor.readline())):
            if "error" in answer:
                raise OSError(f"{command}: {answer['error']}")

    def door(self, path: str) -> contextlib.AbstractContextManager[str]:
        return contextlib.nullcontext(f"/proc/{self.daemon.pid}/cwd/socket")  # a socket's path must be short

    def snapshot(self, name: str) -> None:
        self._ask("blockdev-snapshot-internal-sync", device="disk", name=f"s{name}")

    def delete(self, name: str) -> None:
        self._ask("blockdev-snapshot-delete-internal-sync", device="disk", name=f"s{name}")

    def revert(self, name: str) -> None:
        self._stop()
        run("qemu-img", "snapshot", "-a", f"s{name}", self.lun)
        self._serve()

    def extent_count(self) -> int:
        """qemu-img also cuts its list at the holes of the image file."""
        rows = json.loads(run("qemu-img", "map", "--force-share", "--output=json", self.lun))
        shifts = [row["offset"] - row["start"] for row in rows if "offset" in row]
        return 1 + sum(this != following for this, following in zip(shifts, shifts[1:]))

    def cost(self) -> Cost:
        read, written, reads = map(int, pathlib.Path(f"/proc/{self.daemon.pid}/io").read_text().split()[1:6:2])
        return Cost(cpu_ms_of(self.daemon.pid), reads, read / MIB, written / MIB)


class Thin(Store):
    """The kernel's side of LVM-thin, with chunks of 64 KiB. The LUN begins with the pool's metadata."""
    title = "LVM-thin, emulated"
    METADATA_BYTES = GIB

    def _pool_chunks(self) -> int:
        return self.extents + 16 * GIB // EXTENT

    def construct(self) -> None:
        places = random.sample(range(self.extents), self.extents) if IS_SCATTERED else reversed(range(self.extents))
        with open(MEMORY / "thin.xml", "w") as xml:
            xml.write(f'<superblock uuid="" time="0" transaction="0" data_block_size="{EXTENT // 512}" '
                      f'nr_data_blocks="{self._pool_chunks()}"><device dev_id="0" mapped_blocks="{self.extents}" '
                      'transaction="0" creation_time="0" snap_time="0">\n')
            xml.writelines(f'<single_mapping origin_block="{i}" data_block="{place}" time="0"/>\n'
                           for i, place in enumerate(places))
            xml.write("</device></superblock>\n")
        run("truncate", "--size", self.METADATA_BYTES, self.lun)
        run("thin_restore", "--quiet", "--input", xml.name, "--output", self.lun)
        os.unlink(xml.name)
        self.make_lun()

    def _dm(self, *words: object) -> None:
        run("dmsetup", "--noudevsync", *words)

    def _create(self, name: str, size: int, target: str) -> None:
        self._dm("create", name, "--table", f"0 {size // 512} {target}")
        self.callback(self._dm, "remove", name)
        self._dm("mknodes")

    def start(self) -> None:
        lun, pool_bytes, self.origin = self.attach(), self._pool_chunks() * EXTENT, 0
        self._create("meta", self.METADATA_BYTES, f"linear {lun} 0")
        self._create("data", pool_bytes, f"linear {lun} {self.METADATA_BYTES // 512}")
        self._create("pool", pool_bytes, f"thin-pool /dev/mapper/meta /dev/mapper/data {EXTENT // 512} 0")
        self._create("disk", self.size, "thin /dev/mapper/pool 0")

    def door(self, path: str) -> contextlib.AbstractContextManager[str]:
        return contextlib.nullcontext("/dev/mapper/disk")

    def snapshot(self, name: str) -> None:
        self._dm("suspend", "disk")
        self._dm("message", "pool", 0, f"create_snap {name} {self.origin}")
        self._dm("resume", "disk")

    def delete(self, name: str) -> None:
        self._dm("message", "pool", 0, f"delete {name}")

    def revert(self, name: str) -> None:
        old, self.origin = self.origin, self.origin + 10000
        self._dm("message", "pool", 0, f"create_snap {self.origin} {name}")
        self._dm("reload", "disk", "--table", f"0 {self.size // 512} thin /dev/mapper/pool {self.origin}")
        self._dm("resume", "disk")
        self.delete(str(old))

    def changes(self, old: str, new: str) -> None:
        self._dm("message", "pool", 0, "reserve_metadata_snap")
        run("thin_delta", "--metadata-snap", "--snap1", old, "--snap2", new, "/dev/mapper/meta")
        self._dm("message", "pool", 0, "release_metadata_snap")
