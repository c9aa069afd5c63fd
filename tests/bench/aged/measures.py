# SPDX-License-Identifier: Apache-2.0
"""The parts of the benchmark. Each prints its samples for tables.py, and leaves the disk with one snapshot."""
import json
import os
import time
from collections.abc import Callable

from lunfs import MOUNT, CopiedMaps, Lunfs
from store import GIB, IS_EMULATED, MIB, Cost, CutShort, Guest, Store
from vms import Vm

TAIL_SECONDS = 0.25  # a command's effects on the guest may follow it
FREEING_SECONDS = 0.75
CACHE_MIB = 64
WRITES_BETWEEN_SNAPSHOTS = 100


def note(store: Store, table: str, row: str, value: float, *where: str) -> None:
    print("sample", json.dumps([table, row, ", ".join(filter(None, (store.title, *where))), store.extents, value]),
          flush=True)


def runs(store: Store) -> range:
    """One is enough where the clock counts instructions, or the stalls are far above the noise."""
    return range(int(os.environ["AGEING_RUNS"]) if type(store) is Lunfs else 1)


def ms_of(action: Callable[[], object]) -> float:
    began = time.monotonic()
    action()
    return (time.monotonic() - began) * 1000


def cost_of(store: Store, action: Callable[[], object]) -> Cost:
    before = store.cost()
    action()
    store.settle()
    return store.cost() - before


def watch(store: Store, guest: Guest, path: str, row: str, action: Callable[[], object], tail: float) -> None:
    """One window begins where the last one ended, so that no request is missed."""
    began = time.monotonic()
    try:
        action()
    except CutShort:
        row += ", interrupted"
    took_ms = (time.monotonic() - began) * 1000
    time.sleep(tail)
    note(store, "stall", row, guest.mark(), path, store.node)
    note(store, "duration", row, took_ms, path, store.node)


def first_snapshot(store: Store) -> None:
    if type(store) is Lunfs:
        note(store, "read", "For comparison: the size of the map", store.map_bytes() / MIB)
    store.settle()
    with store.guest() as guest:
        guest.write(store.size, 10)
        guest.pace(store.size)
        watch(store, guest, store.paths[0], "First snapshot", store.add_snapshot, TAIL_SECONDS)
    store.settle()


def stalls(store: Store) -> None:
    steps = [("snapshot", "Snapshot", store.add_snapshot, TAIL_SECONDS),
             ("changes", "Changed blocks", lambda: store.changes(*store.snapshots), 0),
             ("delete", "Deleting a snapshot", store.delete_oldest, FREEING_SECONDS),
             ("clone", "Clone", lambda: store.clone(), TAIL_SECONDS),
             ("unclone", "Deleting the clone", lambda: store.unclone(), TAIL_SECONDS)]
    # lunfs commits and pays debts every 5 s, which the baseline must see too.
    under_load(store, steps * len(runs(store)), idle_windows=7 if isinstance(store, Lunfs) else 1)


def scans(store: Store) -> None:
    under_load(store, [("du", "`lunfs du`", lambda: store.du(), TAIL_SECONDS),
                       ("scrub", "Scrub", lambda: store.scrub(), TAIL_SECONDS)])


def under_load(store: Store, steps: list[tuple[str, str, Callable[[], object], float]], idle_windows: int = 0) -> None:
    """A step begins with the method that it needs."""
    steps = [step for step in steps if hasattr(store, step[0])]
    for path in store.paths if steps else ():
        with store.guest(path) as guest:
            guest.write(store.size, 10)
            guest.pace(store.size)
            for _ in range(idle_windows):
                time.sleep(FREEING_SECONDS)
                note(store, "stall", "No operation", guest.mark(), path)
            for node in store.nodes:
                with store.on(node):
                    for step in steps:
                        watch(store, guest, path, *step[1:])
        if not IS_EMULATED:  # there the debts would take a quarter of an hour
            note(store, "duration", "Until idle after the guest has stopped", ms_of(store.settle), path)


def revert(store: Store) -> None:
    def revert_and_start(path: str) -> None:
        began = time.monotonic()
        store.revert(store.snapshots[-1])
        with store.guest(path) as guest:
            guest.read(store.size, 1)
            guest.write(store.size, 1)
            note(store, "duration", "From a revert to the first flushed write", (time.monotonic() - began) * 1000, path)
            guest.write(store.size, 100)

    for _ in runs(store):
        revert_and_start(store.paths[-1])
        store.settle()


def vm(store: Vm) -> None:
    def snapshot(row: str) -> None:
        with store.tapped() as tap:
            store.add_snapshot()
        freeze, thaw = "guest-fsfreeze-freeze", "guest-fsfreeze-thaw"
        note(store, "frozen", row, (tap.answered[thaw] - tap.asked[freeze]) * 1000, store.node)
        note(store, "frozen", f"{row}, without the guest's own work", (tap.asked[thaw] - tap.answered[freeze]) * 1000,
             store.node)

    store.power_on()
    store.await_boot()
    store.write(WRITES_BETWEEN_SNAPSHOTS)
    snapshot("First snapshot")
    for node in store.nodes * int(os.environ["AGEING_RUNS"]):
        store.write(WRITES_BETWEEN_SNAPSHOTS)
        with store.on(node):
            snapshot("Snapshot")
    for name in store.snapshots[1::2]:
        store.power_off()
        store.settle()
        took_ms = ms_of(lambda: store.revert(name)) + ms_of(store.power_on)
        note(store, "duration", "From a revert to the VM's start", took_ms)
        store.await_boot()
        store.write(WRITES_BETWEEN_SNAPSHOTS)


def costs(store: Store) -> None:
    """One write for each MiB of the hundredth reaches nearly every leaf of its map, and takes little space."""
    def write() -> None:
        with store.guest() as guest:  # closing starts the payment of debts, for which a timer would wait
            guest.write(store.size // 100, max(store.size // 100 // MIB, 4))

    store.add_snapshot()
    store.delete_oldest()
    store.settle()
    steps = {"The writes, with their data and debts": write,
             "Snapshot": store.add_snapshot,
             "Changed blocks": lambda: store.changes(*store.snapshots),
             "Deleting a snapshot": store.delete_oldest}
    if not hasattr(store, "changes"):
        del steps["Changed blocks"]
    spent = {row: cost_of(store, action) for row, action in steps.items()}
    spent["All steps"] = Cost(*map(sum, zip(*spent.values())))
    for row, cost in spent.items():
        note(store, "cpu", row, cost.cpu_ms)
        note(store, "read", row, cost.read_mib)
        note(store, "written", row, cost.written_mib)


def discards(store: Store) -> None:
    count = 10000
    if IS_EMULATED:
        return
    store.delete_oldest()  # or a timer would decide whether the debts of the discards count
    for seed, path in enumerate(store.paths, 1):
        with store.guest(path) as guest:
            guest.read(store.size, count, seed)
            store.settle()
            without = cost_of(store, lambda: guest.read(store.size, count, seed)).cpu_ms
            beside = cost_of(store, lambda: guest.read(store.size, count, seed, 10)).cpu_ms
        note(store, "discards", "Without discards, µs", without * 1000 / count, path)
        note(store, "discards", "With 1 % discards, µs", beside * 1000 / count, path)
        note(store, "discards", "Ratio", beside / without, path)
    store.add_snapshot()


def migration(store: Store) -> None:
    count = 200
    for path in store.paths if isinstance(store, Lunfs) and not IS_EMULATED else ():
        store.unmount()  # the destination has never seen the disk
        store.mount()
        with store.guest(path) as guest:
            guest.write(store.size, 10)
        with store.on(store.nodes[1]), store.guest(path) as guest:
            guest.write(store.size, 1)
            store.settle()
            reads = cost_of(store, lambda: guest.read(store.size, count)).reads
        note(store, "migration", f"Each of the first {count} reads", reads / count, path)


def memory(store: Store) -> None:
    if type(store) not in (Lunfs, CopiedMaps):
        return
    store.unmount()
    store.mount(f"cache={CACHE_MIB}M")
    mounted = store.daemon_peak_mib()
    with store.guest() as guest:
        guest.read(store.size, store.extents // 100)
        store.add_snapshot()
        guest.write(store.size, 1000)
        store.delete_oldest()
    store.settle()
    note(store, "memory", "Daemon, just mounted", mounted)
    note(store, "memory", f"Its growth with `cache={CACHE_MIB}M`", store.daemon_peak_mib() - mounted)
    note(store, "checkers", "Scrub", store.peak_mib("lunfs", "scrub", MOUNT, "--rate", 0))
    note(store, "memory", "The same after a scrub", store.daemon_peak_mib() - mounted)
    store.unmount()
    note(store, "checkers", "fsck", store.peak_mib("fsck.lunfs", "-n", "-f", store.devices[0]))


def rounds(store: Store) -> None:
    """Ages a disk that begins as one extent."""
    with store.guest() as guest:
        for number in range(1, 151):
            store.add_snapshot()
            if len(store.snapshots) > 12:
                store.delete_oldest()
            guest.write(store.size, 640 * store.size // GIB, 5)
            if number % 50 == 0:
                note(store, "rounds", f"After {number} rounds", store.extent_count() * GIB / store.size)


# In this order: discards leave holes, and `memory` leaves the volume unmounted.
ON_AGED_DISK = (costs, revert, stalls, scans, migration, discards, memory)
