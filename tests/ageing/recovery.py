# SPDX-License-Identifier: Apache-2.0
"""Steps for a volume that release 0.3.0 has run out of space on. The first two need that release, and its faults."""
import errno
import os

import ageing
import filling
from model import BLOCK, GIB, MIB, Failure
from volume import Volume, has_space_for, snapshot_of


def exhaust_group(volume: Volume) -> None:
    """Leaves a full group whose reference tree cannot grow, and a clone with blocks to give back to it."""
    node, disk = volume.nodes[0], ageing.TEMPLATE
    volume.snapshot(node, disk, "old")
    volume.clone(node, disk, "clone")
    volume.images[disk].earlier_tags = dict(volume.images[disk].tags)
    try:
        ageing.scatter_discards(volume)
    except OSError as error:
        if error.errno not in (errno.EAGAIN, errno.ENOSPC):  # the release gives either, depending on the seed
            raise
        print(error)
    else:
        raise Failure("the release has not run out of nodes for its reference tree")
    volume.verify(node, [disk])
    with volume.guest(node, "clone/disk.raw") as guest:
        for block in guest.places(ageing.DENSE[::32], 500):
            guest.write(block)
    try:
        volume.snapshot(node, disk, "refused")
    except Failure as failure:
        print(failure)


def exhaust_volume(volume: Volume) -> None:
    """Leaves a volume without a free block, whose thick disk has been refused a write or a flush."""
    node, content = volume.nodes[0], volume.images[filling.THICK]
    volume.fill(node)
    volume.use_up_inodes(node)
    try:
        with volume.guest(node, filling.THICK) as guest:
            for number, block in enumerate(guest.places(range(0, 256 * MIB // BLOCK, 2), 20000)):
                if number % 100 == 0:
                    guest.flush()
                    content.earlier_tags = dict(content.tags)
                guest.write(block)
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise
        print(error)
    else:
        raise Failure("the release has not refused a write to the thick disk")


def use_exhausted_group(volume: Volume) -> None:
    """The first node does all that the release was refused."""
    node, disk = volume.nodes[0], ageing.TEMPLATE
    volume.snapshot(node, disk, "new")
    ageing.scatter_discards(volume)
    ageing.scatter_writes(volume)
    volume.clone(node, disk, "second-clone")
    volume.revert(node, disk, "old")
    volume.verify(node, [disk, snapshot_of(disk, "new"), "second-clone/disk.raw"])


def free_exhausted_volume(volume: Volume) -> None:
    """The release has left no margins. Freed blocks go there first, and what is freed beyond them to data."""
    volume.images["base/disk.raw"].earlier_tags = dict(volume.images["base/disk.raw"].tags)
    if not has_space_for(filling.trim_shared, volume):
        print("discards of shared blocks are refused")
    for way, (node, free) in filling.ways_to_free_space(volume).items():
        before = node.free_bytes()
        free()
        volume.wait_for_free_blocks(node, before + len(filling.PART) * BLOCK // 2, way)
    filler = volume.nodes[0].path("filler")
    os.truncate(filler, os.stat(filler).st_size - 4 * GIB)
    volume.expect_space(volume.nodes[-1], 2 * GIB, "truncating a file")
    volume.verify(volume.nodes[-1])
