#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Measures each store at each size, with the settings of tests/bench/ageing.

    run.py native             the stores that this host can run
    run.py pack FOLDER        constructs the LUNs of the others
    run.py emulated FOLDER    measures those, in the emulated host

A store that fails is reported, and the others still run.
"""
import os
import pathlib
import random
import subprocess
import sys
from collections.abc import Callable

import luns
import measures
from lunfs import CopiedMaps, Direct, Lunfs, Tight
from peers import Qcow2, Thin, Xfs
from store import EXTENT, MEMORY, MIB, Store
from vms import Vm

NATIVE = {"lunfs": Lunfs, "copied": CopiedMaps, "tight": Tight, "vm": Vm, "xfs": Xfs, "qcow2": Qcow2}
EMULATED = {"thin": Thin, "direct": Direct}
PARTS = {part.__name__: part for part in (*measures.ON_AGED_DISK, measures.vm, measures.rounds)}


def count_of(word: str) -> int:
    if not word.isdecimal() or not 1000 <= int(word) <= 100_000_000:
        sys.exit(f"ageing: invalid number of extents '{word}' (1000 to 100000000)")
    return int(word)


def chosen(setting: str, known: dict[str, object]) -> dict[str, float]:
    """The most extents for each NAME[:EXTENTS] in that variable."""
    reach = {}
    for word in os.environ[setting].split():
        name, _, most = word.partition(":")
        if name not in known:
            sys.exit(f"ageing: unknown name '{name}' in {setting}; use some of: {' '.join(known)}")
        reach[name] = count_of(most) if most else float("inf")
    return reach


def measure(store: Store, parts: list[Callable[[Store], None]], mode: str, packed: pathlib.Path) -> None:
    if mode == "emulated":
        store.devices.append(store.enter_context(luns.unpacked(packed)))
    else:
        store.construct()
    if mode == "pack":
        luns.pack(store.lun, packed)
        return
    store.start()
    for part in parts:
        print(f"{store.title}, {store.extents}: {part.__name__}", flush=True)
        part(store)


def main(mode: str, folder: str = "") -> int:
    stores = chosen("AGEING_STORES", NATIVE | EMULATED)
    parts = chosen("AGEING_PARTS", PARTS)
    sizes = [count_of(word) for word in os.environ["AGEING_EXTENTS"].split()]
    jobs, status = [], 0
    for name, kind in (NATIVE if mode == "native" else EMULATED).items():
        reached = sorted(size for size in sizes if size <= stores.get(name, 0))
        if kind is Direct:  # each size takes minutes
            del reached[1:-1]
        possible = {Vm: (measures.vm,), Tight: ()}.get(kind, measures.ON_AGED_DISK)
        for size in reached:
            due = [part for part in possible if size <= parts.get(part.__name__, 0)]
            if kind is Direct and measures.scans in due:  # on a settled volume, as natively; a new one is quicker
                due.remove(measures.scans)
                jobs.append((name, kind(size), [measures.first_snapshot, measures.scans]))
            if due:
                jobs.append((name, kind(size), due if kind is Vm else [measures.first_snapshot, *due]))
        if name in stores and "rounds" in parts and mode == "native" and kind is not Vm:
            jobs.append((name, kind(128 * MIB // EXTENT, is_aged=False), [measures.rounds]))
    for name, store, due in jobs:
        random.seed(1)
        (MEMORY / "log").write_text("")
        try:
            with store:
                measure(store, due, mode, pathlib.Path(folder, f"{name}{store.extents}"))
        except (OSError, subprocess.SubprocessError) as error:
            print(f"bench: FAILED: {store.title}, {store.extents}: {error}", getattr(error, "stdout", ""),
                  (MEMORY / "log").read_text()[-2000:], sep="\n", file=sys.stderr)
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
