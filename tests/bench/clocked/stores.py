# SPDX-License-Identifier: Apache-2.0
"""The stores that are compared. Each has a LUN of its own in the host's memory."""
import dataclasses
import os
import pathlib
import subprocess

DISK_MIB = int(os.environ.get("COUNTED_MIB", 128))
DISK_SECTORS = DISK_MIB << 11


def run(*words: object) -> str:
    return subprocess.run([str(word) for word in words], check=True, stdout=subprocess.PIPE, text=True).stdout


def add_map(name: str, table: str) -> str:
    run("dmsetup", "create", name, "--table", table)
    return f"/dev/mapper/{name}"


@dataclasses.dataclass(frozen=True)
class Array:
    latency_us: int = 100
    cache_mib: int = 0
    is_encrypted: bool = False

    def new_lun(self, name: str, mib: int) -> str:
        """It is written once, because null_blk would charge the first writer for its pages."""
        folder = pathlib.Path("/sys/kernel/config/nullb", name)
        folder.mkdir()
        for key, value in dict(size=mib, memory_backed=1, cache_size=self.cache_mib, irqmode=2, max_sectors=2048,
                               completion_nsec=self.latency_us * 1000, hw_queue_depth=128, power=1).items():
            (folder / key).write_text(str(value))
        pathlib.Path("/sys/block", name, "queue/scheduler").write_text("none")
        run("dd", "if=/dev/zero", f"of=/dev/{name}", "bs=1M", f"count={mib}", "oflag=direct", "conv=fsync",
            "status=none")
        if not self.is_encrypted:
            return f"/dev/{name}"
        # The table that cryptsetup loads for lunfs, without the header.
        run("dmsetup", "create", f"{name}-plain", "--uuid", f"CRYPT-LUKS2-0-{name}", "--table",
            f"0 {mib << 11} crypt aes-xts-plain64 {os.urandom(64).hex()} 0 /dev/{name} 0"
            " 3 allow_discards no_read_workqueue no_write_workqueue")
        return f"/dev/mapper/{name}-plain"


class Store:
    """Has one disk, and at most one snapshot of it."""
    title = ""
    path = ""
    image_format = "raw"

    def renew(self) -> None:
        """Replaces the disk by an empty one."""

    def snapshot(self) -> None:
        """Replaces the snapshot."""


class Lvm(Store):
    """Neither thin, nor with snapshots: in each row it only overwrites."""
    title = "LVM"

    def __init__(self, array: Array) -> None:
        self.path = add_map("plain", f"0 {DISK_SECTORS} linear {array.new_lun('lvm', DISK_MIB)} 0")


class Thin(Store):
    """LVM's defaults: chunks of 64 KiB, which are zeroed before their first write."""
    title = "LVM-thin"

    def __init__(self, array: Array) -> None:
        lun, data_sectors = array.new_lun("thin", 16 + 3 * DISK_MIB), 3 * DISK_SECTORS
        metadata = add_map("metadata", f"0 32768 linear {lun} 0")
        data = add_map("data", f"0 {data_sectors} linear {lun} 32768")
        self.pool = add_map("pool", f"0 {data_sectors} thin-pool {metadata} {data} 128 0")
        self.has_snapshot = False

    def _tell(self, message: str) -> None:
        run("dmsetup", "message", "pool", 0, message)

    def _drop_snapshot(self) -> None:
        if self.has_snapshot:
            self._tell("delete 1")
        self.has_snapshot = False

    def renew(self) -> None:
        self._drop_snapshot()
        if self.path:
            run("dmsetup", "remove", "disk")
            self._tell("delete 0")
        self._tell("create_thin 0")
        self.path = add_map("disk", f"0 {DISK_SECTORS} thin {self.pool} 0")

    def snapshot(self) -> None:
        self._drop_snapshot()
        run("dmsetup", "suspend", "disk")
        self._tell("create_snap 1 0")
        run("dmsetup", "resume", "disk")
        self.has_snapshot = True


class Direct(Store):
    title = "lunfs"
    path = "/run/exported"
    volume = pathlib.Path("/run/volume")

    def __init__(self, array: Array, disk_count: int = 3) -> None:
        lun = array.new_lun("volume", 128 + disk_count * DISK_MIB)
        self.volume.mkdir()
        run("mkfs.lunfs", "-q", "--slots", 2, lun)
        run("mount.lunfs", lun, self.volume, "-o", "local,lease-unsafe,log=/run/log")

    def renew(self) -> None:
        if os.path.lexists(self.path):
            run("lunfs", "export", "delete", self.volume / "disk")
        for name in ("disk", "snapshot"):
            (self.volume / name).unlink(missing_ok=True)
        run("truncate", "--size", f"{DISK_MIB}M", self.volume / "disk")
        run("lunfs", "export", "create", self.volume / "disk", "--block", self.path)

    def snapshot(self) -> None:
        (self.volume / "snapshot").unlink(missing_ok=True)
        run("lunfs", "clone", self.volume / "disk", self.volume / "snapshot")


class Qcow2(Store):
    """Internal snapshots."""
    image_format = "qcow2"
    has_snapshot = False

    def renew(self) -> None:
        run("qemu-img", "create", "-f", "qcow2", self.path, f"{DISK_MIB}M")
        self.has_snapshot = False

    def snapshot(self) -> None:
        if self.has_snapshot:
            run("qemu-img", "snapshot", "-d", "before", self.path)
        run("qemu-img", "snapshot", "-c", "before", self.path)
        self.has_snapshot = True


class Qcow2OnLvm(Qcow2):
    title = "qcow2 on LVM"

    def __init__(self, array: Array) -> None:
        self.path = add_map("image", f"0 {3 * DISK_SECTORS} linear {array.new_lun('qcow2', 3 * DISK_MIB)} 0")


class Qcow2OnGfs2(Qcow2):
    """Without its lock manager, as lunfs is here."""
    title = "qcow2 on GFS2"
    path = "/run/shared/image"

    def __init__(self, array: Array) -> None:
        lun = array.new_lun("gfs", 128 + 3 * DISK_MIB)
        run("mkfs.gfs2", "-q", "-O", "-p", "lock_nolock", "-J", 32, lun)
        run("mount", "--mkdir", "-t", "gfs2", lun, os.path.dirname(self.path))
