# SPDX-License-Identifier: Apache-2.0
"""Steps that count the LUN's requests. Heartbeats are counted too; they are few beside the limits."""
import os
import statistics
import time

from model import BLOCK, GIB, MIB, PUNCH_HOLE, Failure, fallocate
from volume import Cost, Node, Volume

FIRST_WRITE_REQUESTS_MAX = 100  # the grown volume has 2,000 groups
FULL_FACTOR_MAX = 3
SHARED = range(0, 32 * MIB // BLOCK)
THIN = range(SHARED.stop, SHARED.stop + 8 * MIB // BLOCK)


def thin_disks(volume: Volume) -> None:
    for node in volume.nodes:
        volume.create(node, f"thin-{node.name}", 100 * GIB, is_thick=False)


def _first_write(volume: Volume, node: Node, place: int) -> int:
    with volume.guest(node, f"thin-{node.name}/disk.raw") as guest:
        before = node.cost()
        guest.write(place * GIB // BLOCK + 16, 2)
        return (node.cost() - before).requests


def first_writes(volume: Volume) -> None:
    """On nodes that have just mounted. The median leaves out a write that coincides with background work."""
    for place, when in enumerate(["after the mount", "after a pause", "after another pause"]):
        time.sleep(1.1 if place else 0)  # an idle guest; what a node knows of free space is good for a second
        counts = [_first_write(volume, node, place) for node in volume.nodes]
        print(f"LUN requests of one first write {when}, on each node: {counts}", flush=True)
        if statistics.median(counts) > FIRST_WRITE_REQUESTS_MAX:
            raise Failure(f"a first write of 8 KiB takes more than {FIRST_WRITE_REQUESTS_MAX} LUN requests")
    volume.verify(volume.nodes[0])


def _round(volume: Volume, node: Node) -> None:
    """Copies of shared blocks, first writes, overwrites, discards, and one snapshot for another."""
    disk = f"{node.name}/disk.raw"
    volume.snapshot(node, disk, f"{volume.chance.getrandbits(64):x}")
    volume.prune(node, disk, 1)
    with volume.guest(node, disk) as guest:
        guest.discard(THIN.start, len(THIN))
        guest.work(SHARED, 200)
        guest.work(THIN, 100)


def _cost_of_a_round(volume: Volume, state: str) -> Cost:
    """The mean of two, after one that lets the nodes find their groups."""
    volume.on_all_nodes(_round)
    before = volume.cost()
    for _ in range(2):
        volume.on_all_nodes(_round)
    both = volume.cost() - before
    cost = Cost(both.requests // 2, both.flushes // 2)
    node = volume.nodes[0]
    print(f"{state}: a round takes {cost}; {node.available_bytes() >> 20} of {node.total_bytes() >> 20} MiB are left",
          flush=True)
    return cost


def _spread_free_space(volume: Volume, node: Node) -> None:
    """Leaves 3 % free in 200 places all over the volume, as deleted files do."""
    volume.fill(node)
    hole = node.total_bytes() * 3 // 100 // 200 // BLOCK * BLOCK
    with open(node.path("filler"), "ab") as filler:
        for number in range(200):
            fallocate(filler.fileno(), PUNCH_HOLE, filler.tell() // 200 // BLOCK * BLOCK * number, hole)
        os.fsync(filler.fileno())


def compare_rounds(volume: Volume) -> None:
    first = volume.nodes[0]
    for node in volume.nodes:
        with volume.guest(node, volume.create(node, node.name, THIN.stop * BLOCK, is_thick=False)) as guest:
            guest.write_through(SHARED)
    volume.fill_to(first, 60)
    usual = _cost_of_a_round(volume, "60 % full")
    volume.fill_to(first, 97)
    costs = [_cost_of_a_round(volume, "97 % full, the rest in one place")]
    _spread_free_space(volume, first)
    costs.append(_cost_of_a_round(volume, "97 % full, the rest in 200 places"))
    volume.verify(volume.nodes[-1])
    factor = max(max(cost.requests / usual.requests, cost.flushes / usual.flushes) for cost in costs)
    print(f"the largest factor is {factor:.1f}")
    if factor > FULL_FACTOR_MAX:
        raise Failure(f"at 97 % full a round costs more than {FULL_FACTOR_MAX} times what it costs at 60 %")
