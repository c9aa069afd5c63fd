# SPDX-License-Identifier: Apache-2.0
"""Steps that give a volume a history: a template, its clones on all nodes, and rounds of work with snapshots."""
import os

from model import BLOCK, GIB, MIB, ZERO_RANGE
from volume import Node, Volume, snapshot_of

TEMPLATE = "template/disk.raw"
DENSE = range(0, 96 * MIB // BLOCK)  # written from end to end
SPARSE = range(DENSE.stop, DENSE.stop + 64 * MIB // BLOCK)  # written here and there
BUSY = range(0, SPARSE.stop)
SCATTERED_COUNT = 4000  # the reference tree of a filled group once ended at about 2,400 ranges
REQUESTS_PER_ROUND = 300
HISTORY_BYTES_MAX = 2560 * MIB  # the template and three VMs take 1 GiB, and each of 36 snapshots 40 MiB at most


def install(volume: Volume, size_gib: str) -> None:
    """A thick disk, larger than a group so that it fills those that it lies in, with an installed system."""
    node = volume.nodes[0]
    volume.create(node, "template", int(size_gib) * GIB, is_thick=True)
    with volume.guest(node, TEMPLATE) as guest:
        guest.write_through(DENSE)
        for block in guest.places(range(BUSY.stop, guest.content.size // BLOCK), 20):
            guest.write(block)


def scatter_writes(volume: Volume) -> None:
    with volume.guest(volume.nodes[0], TEMPLATE) as guest:
        for block in guest.places(SPARSE[::2], SCATTERED_COUNT):
            guest.write(block)


def scatter_discards(volume: Volume) -> None:
    """As fstrim does, and then some writes of zeros."""
    with volume.guest(volume.nodes[0], TEMPLATE) as guest:
        places = guest.places(DENSE[::4], SCATTERED_COUNT + 200)
        for block in sorted(places[:SCATTERED_COUNT]):
            guest.discard(block, 2)
        for block in places[SCATTERED_COUNT:]:
            guest.discard(block, 2, ZERO_RANGE)


def update_and_revert(volume: Volume) -> None:
    """The template is changed all over between two snapshots, and another node reverts it to the first."""
    first, second, third = (volume.nodes * 3)[:3]
    scatter_writes(volume)
    volume.snapshot(first, TEMPLATE, "before")
    scatter_discards(volume)
    with volume.guest(first, TEMPLATE) as guest:
        guest.work(BUSY, 1000)
    volume.snapshot(first, TEMPLATE, "after")
    volume.revert(second, TEMPLATE, "before")
    volume.verify(third, [TEMPLATE, snapshot_of(TEMPLATE, "after")])


def _round(volume: Volume, node: Node, number: int, kept_count: int) -> None:
    """The VMs move to the next node in each round, and are reverted or replaced by a clone now and then."""
    index = (volume.nodes.index(node) + number) % len(volume.nodes)
    disk = f"vm{index}/disk.raw"
    with volume.guest(node, disk) as guest:
        guest.work(BUSY, REQUESTS_PER_ROUND // 2)
        guest.write(volume.chance.randrange(BUSY.stop, BUSY.stop + GIB // BLOCK, MIB // BLOCK * 32))
        volume.snapshot(node, disk, f"round-{number}")  # of a running guest, with writes that it has not flushed
        guest.work(BUSY, REQUESTS_PER_ROUND // 2)
    volume.prune(node, disk, kept_count)
    rare = (number + index) % 8
    if rare in (2, 5):
        volume.revert(node, disk, volume.chance.choice(volume.snapshots(disk)))
    elif rare == 3:
        source = snapshot_of(disk, volume.chance.choice(volume.snapshots(disk)))
        volume.delete(node, disk)
        volume.clone(volume.after(node), source, os.path.dirname(disk))


def _verify_share(volume: Volume, node: Node) -> None:
    volume.verify(node, list(volume.images)[volume.nodes.index(node)::len(volume.nodes)])


def rounds(volume: Volume, count: str, kept_count: str, free_at_first: str) -> None:
    """Verifies every image at the end. In a long run also the disks, and the snapshots that go next, in between."""
    volume.on_all_nodes(lambda view, node: view.clone(node, snapshot_of(TEMPLATE, "after"),
                                                      f"vm{view.nodes.index(node)}"))
    began = volume.cost()
    for number in range(1, int(count) + 1):
        volume.on_all_nodes(lambda view, node: _round(view, node, number, int(kept_count)))
        if number % 25 == 0:
            print(f"rounds {number - 24} to {number}: {volume.cost() - began}", flush=True)
            # The rounds delete several snapshots a second, which is more than a busy host frees.
            volume.wait_for_free_blocks(volume.nodes[0], int(free_at_first) - HISTORY_BYTES_MAX, f"round {number}")
            for index, node in enumerate(volume.nodes):
                disk = f"vm{index}/disk.raw"
                volume.verify(node, [disk, snapshot_of(disk, volume.snapshots(disk)[0])])
            began = volume.cost()
    volume.on_all_nodes(_verify_share)


def scrub(volume: Volume) -> None:
    volume.nodes[-1].run("lunfs", "scrub", ".")
