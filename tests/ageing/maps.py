# SPDX-License-Identifier: Apache-2.0
"""Steps that check what the tools say of files whose extent maps are shared, and what that costs."""
import concurrent.futures
import errno
import fcntl
import json
import os
import signal
import struct
from collections.abc import Callable

from model import BLOCK, MIB, Failure
from volume import Node, Volume, snapshot_of

DISK = "aged/disk.raw"
COPY_BLOCKS = 16  # what one write to shared blocks may replace
HIDDEN_COUNT = 20000
IOC_USAGE, IOC_CLONE_PREPARE = 0x8010ec05, 0xec08


def _ask(node: Node, *arguments: str) -> dict | list:
    return json.loads(node.run("lunfs", *arguments, "--json"))


def _expect(what: str, got: object, wanted: object) -> None:
    if got != wanted:
        raise Failure(f"{what}: got {got}, wanted {wanted}")


def fragmented_disk(volume: Volume, extent_count: str) -> None:
    """Written and preallocated blocks take turns, with a hole now and then. A preallocated MiB and a hole follow."""
    node, end = volume.nodes[0], int(extent_count)
    volume.create(node, "aged", end * BLOCK + 64 * MIB, is_thick=False)
    node.run("fallocate", "--length", str(end * BLOCK + MIB), DISK)
    with volume.guest(node, DISK) as guest:
        for block in range(0, end, 2):
            guest.write(block)
        for block in range(1, end, 100):
            guest.discard(block, 1)


def clone_map(volume: Volume, image: str, wanted: str) -> None:
    """Whether a clone on the last node has a map that is `shared` or `copied`."""
    node = volume.nodes[-1]
    clone = volume.clone(node, image, "probe")
    _expect(f"the map of a clone of {image}", "copied" if _ask(node, "du", clone)[0]["exclusive_bytes"] else "shared",
            wanted)
    volume.delete(node, clone)


def _extents(node: Node, image: str) -> list[dict]:
    rows: list[dict] = []
    while True:
        answer = _ask(node, "stat", image, str(rows[-1]["file_offset"] + rows[-1]["length"] if rows else 0))
        rows += answer["extents"]
        if not answer["truncated"]:
            return rows
        _expect("rows of a full answer", len(answer["extents"]), 20000)


def list_extents(volume: Volume) -> None:
    node = volume.nodes[-1]
    rows = _extents(node, DISK)
    written = [row["file_offset"] // BLOCK for row in rows if not row["unwritten"]]
    _expect("the written blocks are listed", written == sorted(volume.images[DISK].tags), True)
    breaks = sum(any(row[key] + row["length"] != after[key] for key in ("file_offset", "volume_offset"))
                 for row, after in zip(rows, rows[1:]))
    answer = _ask(node, "stat", DISK, "1T")
    _expect("the totals", (answer["extent_count"], answer["extent_bytes"]),
            (1 + breaks, sum(row["length"] for row in rows)))
    _expect("--no-extents counts them", "extent_count" in _ask(node, "stat", "--no-extents", DISK), False)


def ask_directory(volume: Volume) -> None:
    directory = os.open(volume.nodes[0].path(), os.O_RDONLY)
    for request in (IOC_USAGE, IOC_CLONE_PREPARE):
        try:
            answer = fcntl.ioctl(directory, request, bytearray(16))
        except OSError as error:
            answer = error.errno
        _expect("a request for files, on a directory", answer, errno.ENOTTY)
    os.close(directory)


# --- changed blocks

def _dirty_blocks(node: Node, before: str, after: str) -> set[int]:
    rows = json.loads(node.run("nbdinfo", "--json", f"--map=qemu:dirty-bitmap:{before}", "--",
                               "[", "lunfs", "snapshot", "serve", DISK, after, "--since", before, "]"))
    return {block for row in rows if row["type"] == 1
            for block in range(row["offset"] // BLOCK, (row["offset"] + row["length"]) // BLOCK)}


def compare(volume: Volume, before: str, after: str) -> None:
    """NBD names each changed block and none far from one, and a delta turns one snapshot into the other."""
    node, old, new = volume.nodes[-1], snapshot_of(DISK, before), snapshot_of(DISK, after)
    changed = {block for block, _ in volume.images[old].tags.items() ^ volume.images[new].tags.items()}
    dirty = _dirty_blocks(node, before, after)
    _expect("changed blocks that are not dirty", changed - dirty, set())
    _expect(f"{len(dirty)} dirty blocks fit {len(changed)} changes", len(dirty) <= COPY_BLOCKS * len(changed), True)
    copy = volume.clone(node, old, "copy")
    node.run("sh", "-c", f"lunfs delta send {new} --base {old} | lunfs delta apply {copy}")
    volume.images[copy] = volume.images[new].copy()
    volume.verify(node, [copy])
    volume.delete(node, copy)


def change(volume: Volume, percent: str, name: str) -> None:
    """Works in a random part of the disk of that size, and takes a snapshot."""
    end = max(volume.images[DISK].tags) + 2 * MIB // BLOCK
    length = end * int(percent) // 100
    first = volume.chance.randint(0, end - length)
    with volume.guest(volume.nodes[0], DISK) as guest:
        guest.work(range(first, first + length), 60)
    volume.snapshot(volume.nodes[0], DISK, name)


def count_reads(volume: Volume, before: str, after: str) -> None:
    """The last node has nothing cached. Its heartbeats are counted too."""
    node = volume.nodes[-1]

    def requests(action: Callable[[], object]) -> int:
        began = node.cost()
        action()
        return (node.cost() - began).requests

    for name in (before, after):  # an open reads the beginning of the map
        os.close(os.open(node.path(snapshot_of(DISK, name)), os.O_RDONLY))
    changes = requests(lambda: _dirty_blocks(node, before, after))
    space = requests(lambda: _ask(node, "snapshot", "list", "--space", DISK))
    whole = requests(lambda: _ask(node, "stat", snapshot_of(DISK, after)))
    print(f"LUN requests: {changes} for the changed blocks, {space} for the space, {whole} for one whole map")
    _expect("shared subtrees were skipped", max(changes, space) < whole / 3, True)


# --- space

def _blocks(node: Node, image: str) -> set[int]:
    """Of the LUN, that the image has."""
    return {offset // BLOCK for row in _extents(node, image)
            for offset in range(row["volume_offset"], row["volume_offset"] + row["length"], BLOCK)}


def count_space(volume: Volume) -> None:
    """Each image has the blocks for itself that no other lists, and some nodes."""
    node = volume.nodes[-1]
    blocks = {image: _blocks(node, image) for image in volume.images}
    for image in volume.images:
        own = len(blocks[image].difference(*(blocks[other] for other in blocks if other != image)))
        volume.wait(node, lambda: own <= _ask(node, "du", image)[0]["exclusive_bytes"] // BLOCK <= own + 100,
                    f"lunfs du does not find the {own} blocks that only {image} has")


def count_beside_guest(volume: Volume) -> None:
    """Right after writes to a disk with a new snapshot, the copied nodes' children still have a count of one."""
    node = volume.nodes[0]
    before = _ask(node, "du", DISK)[0]["exclusive_bytes"]
    with volume.guest(node, DISK) as guest, open(node.path(DISK), "rb") as file:
        for block in volume.chance.sample(sorted(guest.content.tags), 20):
            guest.write(block)
        guest.flush()
        gained = (struct.unpack("QQ", fcntl.ioctl(file, IOC_USAGE, bytes(16)))[0] - before) // BLOCK
    _expect(f"20 writes explain {gained} more exclusive blocks", 20 <= gained <= 20 * (COPY_BLOCKS + 2), True)


def free_listed_space(volume: Volume) -> None:
    """On the only node, whose statfs is exact. The snapshot's two inodes are freed too.

    A split in the tree of free space can make the group refill its reserve of nodes, from 12 blocks to 24."""
    node = volume.nodes[0]
    row = max(_ask(node, "snapshot", "list", "--space", DISK), key=lambda row: row["exclusive_bytes"])
    _expect("the list's figure", row["exclusive_bytes"],
            _ask(node, "du", snapshot_of(DISK, row["name"]))[0]["exclusive_bytes"])
    free = node.free_bytes()
    volume.delete_snapshot(node, DISK, row["name"])
    volume.wait(node, lambda: -12 * BLOCK <= node.free_bytes() - free - row["exclusive_bytes"] <= 8 * BLOCK,
                f"{free >> 10} KiB were free, and deleting {row} has not added as much")


# --- lunfs upgrade

def upgrade_until(volume: Volume, request_count: str) -> None:
    """Kills the first node when it has sent that many requests to the LUN. Its syncs commit what is half done."""
    node = volume.nodes[0]
    end = node.cost().requests + int(request_count)
    syncs = "while sync --file-system .; do :; done &" if int(request_count) > 50 else ""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        command = pool.submit(node.run, "sh", "-c", f"exec > /dev/null 2>&1; {syncs} lunfs upgrade --enable .")
        while node.cost().requests < end and not command.done():
            pass
        has_ended = command.done()
        os.kill(node.pid, signal.SIGKILL)
    if has_ended:
        command.result()
    print("the step had ended" if has_ended else "the step was cut off")


def stay_in_units(volume: Volume, round_count: str) -> None:
    """A disk with 12 snapshots takes nine tenths of the volume. Its guest's discards are not aligned."""
    node, blocks = volume.nodes[0], range(128 * MIB // BLOCK)
    with volume.guest(node, volume.create(node, "aged", len(blocks) * BLOCK, is_thick=False)) as guest:
        guest.write_through(blocks)
        for number in range(int(round_count)):
            volume.snapshot(node, DISK, str(number))
            volume.prune(node, DISK, 12)
            first, *others = guest.places(blocks[:-COPY_BLOCKS], 80)
            guest.discard(first, COPY_BLOCKS)
            for block in others:
                guest.write(block, volume.chance.randint(1, 4))
            guest.flush()
    count, units = _ask(node, "stat", DISK)["extent_count"], len(blocks) // COPY_BLOCKS
    print(f"{count} extents in {units} units; {node.available_bytes() >> 20} MiB are available")
    _expect(f"{count} extents are at most 2 % more than the units", count <= units * 1.02, True)
    volume.verify(node, list(volume.images)[::6])


def clone_scattered_thick(volume: Volume) -> None:
    """As a thick disk is on an old volume. Its clone has one hole in the place of 160 leaves."""
    node = volume.nodes[0]
    with open(node.path(volume.create(node, "aged", 2 * HIDDEN_COUNT * BLOCK, is_thick=False)), "r+b") as disk:
        for number in range(HIDDEN_COUNT):
            os.posix_fallocate(disk.fileno(), 2 * number * BLOCK, BLOCK)
    volume.clone(node, DISK, "clone")


def use_hidden_part(volume: Volume) -> None:
    """On a node that has just mounted."""
    node = volume.nodes[0]
    with volume.guest(node, "clone/disk.raw") as guest:
        before = node.cost()
        guest.write(HIDDEN_COUNT)
        guest.discard(HIDDEN_COUNT // 2, 1)
        with open(guest.path, "rb", buffering=0) as disk:
            _expect("a hole", os.pread(disk.fileno(), BLOCK, HIDDEN_COUNT * 3 // 2 * BLOCK), bytes(BLOCK))
        requests = (node.cost() - before).requests
    print(f"a write, a discard and a read take {requests} LUN requests")
    _expect(f"{requests} LUN requests are at most 100", requests <= 100, True)
    node.run("lunfs", "allocate", "clone/disk.raw", str(2 * HIDDEN_COUNT * BLOCK))
    with volume.guest(node, "clone/disk.raw") as guest:
        guest.work(range(2 * HIDDEN_COUNT), 300)
    volume.verify(node)
