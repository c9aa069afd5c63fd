# SPDX-License-Identifier: Apache-2.0
"""Steps on a volume that is full."""
import os
from collections.abc import Callable

from model import BLOCK, GIB, MIB, Failure
from volume import Node, Volume, has_space_for

THICK = "thick/disk.raw"
THICK_BYTES = 4 * GIB
PART = range(0, 16 * MIB // BLOCK)  # what each way of freeing space gives up
SHARED = range(PART.stop, PART.stop + 32 * MIB // BLOCK)  # by a clone and its base
SPARE_BYTES = 1250 * MIB  # more than that at which a node begins to commit each write at once


def thick_disk(volume: Volume) -> None:
    volume.create(volume.nodes[0], "thick", THICK_BYTES, is_thick=True)


def write_while_filling(volume: Volume, turns: str) -> None:
    """A guest's unflushed writes, each a new extent, meet a volume that has filled, and a node that wants the inode."""
    here, there = volume.nodes[:2]
    with open(here.path("filler"), "ab") as filler:
        size = here.available_bytes() - SPARE_BYTES
        os.posix_fallocate(filler.fileno(), 0, size)
    with volume.guest(here, THICK) as guest:
        places = iter(range(0, THICK_BYTES // BLOCK, 4))
        for _ in range(int(turns)):
            for _ in range(2500):
                guest.write(next(places))
            volume.fill(here)
            there.run("ls", "-lR")
            for number in range(1000):
                guest.write(next(places))
                if number % 250 == 0:
                    there.run("ls", "-lR")
            guest.flush()
            os.truncate(here.path("filler"), size)
            volume.wait_for_space(here, SPARE_BYTES - 64 * MIB, "truncating a file")
    volume.verify(there)


def write_thick(volume: Volume, count: str) -> None:
    """Each node in turn writes to the thick disk, after other files have taken whatever they can."""
    for node in volume.nodes:
        volume.fill(node)
        volume.use_up_inodes(node)
        with volume.guest(node, THICK) as guest:
            for number, block in enumerate(guest.places(range(256 * MIB // BLOCK), int(count))):
                guest.write(block)
                if number % 500 == 250:
                    volume.after(node).run("ls", "-l", "thick")
    volume.verify(volume.nodes[0], [THICK])


def _written(volume: Volume, folder: str, blocks: range = PART) -> str:
    node = volume.nodes[0]
    with volume.guest(node, disk := volume.create(node, folder, blocks.stop * BLOCK, is_thick=False)) as guest:
        guest.write_through(blocks)
    return disk


def _overwrite(volume: Volume, disk: str) -> None:
    with volume.guest(volume.nodes[0], disk) as guest:
        guest.write_through(PART)


def things_to_delete(volume: Volume) -> None:
    """Each of the file, the clone and the snapshot is the only owner of PART, and the last two share more."""
    node = volume.nodes[0]
    _written(volume, "file")
    _written(volume, "trimmed", range(2 * len(PART)))
    base = _written(volume, "base", range(SHARED.stop))
    _overwrite(volume, volume.clone(node, base, "clone"))
    volume.snapshot(node, vm := _written(volume, "vm", range(2 * len(PART))), "old")
    _overwrite(volume, vm)
    volume.create(node, "hungry", GIB, is_thick=False)


def _trim(volume: Volume, disk: str, blocks: range, count: int) -> None:
    """Every other piece of `count` blocks, so that the extent map grows."""
    with volume.guest(volume.nodes[0], disk) as guest:
        for block in blocks[::2 * count]:
            guest.discard(block, count)


def trim_shared(volume: Volume) -> None:
    """This frees nothing, so it works only while its own part of the margins lasts (rule 89)."""
    _trim(volume, "base/disk.raw", SHARED, 1)


def _write_until_refused(volume: Volume) -> None:
    """A thin disk takes the last blocks. It keeps each write that was acknowledged, and none that was refused."""
    with volume.guest(volume.nodes[0], "hungry/disk.raw") as guest:
        for block in range(max(guest.content.tags, default=0) + 2, GIB // BLOCK, 2):
            if not has_space_for(guest.write, block):
                del guest.content.tags[block]
                return
    raise Failure("a thin disk on a full volume was never refused a write")


def ways_to_free_space(volume: Volume) -> dict[str, tuple[Node, Callable[[], None]]]:
    """Of things_to_delete, and on which node. Each frees PART."""
    first, last = volume.nodes[0], volume.nodes[-1]
    return {
        "deleting a file": (first, lambda: volume.delete(first, "file/disk.raw")),
        "deleting a snapshot": (last, lambda: volume.delete_snapshot(last, "vm/disk.raw", "old")),
        "scattered discards": (first, lambda: _trim(volume, "trimmed/disk.raw", range(2 * len(PART)), 4)),
        "deleting a clone": (last, lambda: volume.delete(last, "clone/disk.raw")),
    }


def free_space(volume: Volume) -> None:
    """Each way starts on a volume that has just been filled, and another node must get the space."""
    volume.fill(volume.nodes[0])
    volume.use_up_inodes(volume.nodes[0])
    trim_shared(volume)
    for way, (node, free) in ways_to_free_space(volume).items():
        volume.fill(volume.nodes[0])
        _write_until_refused(volume)
        volume.use_up_inodes(node)
        free()
        volume.expect_space(volume.after(node), len(PART) * BLOCK // 2, way)
    volume.verify(volume.nodes[-1])
