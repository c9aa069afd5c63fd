#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Makes Markdown tables of the samples of measures.py, from files or the input. Other lines go to stderr."""
import collections
import fileinput
import json
import statistics
import sys
import time

TITLES = {
    "stall": "The guest's longest request, ms",
    "frozen": "The guest's file systems are frozen, ms",
    "duration": "Duration, ms",
    "cpu": "Writes in 1 % of the disk: CPU time, ms",
    "read": "Writes in 1 % of the disk: MiB read",
    "written": "Writes in 1 % of the disk: MiB written",
    "rounds": "Extents per GiB",
    "discards": "CPU time of a read",
    "migration": "LUN reads after a migration",
    "memory": "Peak memory of the daemon, MiB",
    "checkers": "Peak memory of a check, MiB",
}
FULL_VOLUME_EXTENTS = 1 << 30  # 64 TiB

Samples = dict[int, list[float]]  # by the number of extents


def number(value: float) -> str:
    return f"{value:,.{0 if value >= 100 else 1 if value >= 2 else 2}f}"


def cell(values: list[float]) -> str:
    if len(values) < 2:
        return "".join(map(number, values))
    return f"{number(statistics.median(values))} ({number(min(values))}-{number(max(values))})"


def extrapolated(samples: Samples) -> str:
    """Along the line through the two largest sizes."""
    if len(samples) < 2:
        return ""
    (small, low), (large, high) = ((size, max(samples[size])) for size in sorted(samples)[-2:])
    return number(high + max(high - low, 0) / (large - small) * (FULL_VOLUME_EXTENTS - large))


def print_table(name: str, rows: dict[str, dict[str, Samples]]) -> None:
    sizes = sorted({size for stores in rows.values() for samples in stores.values() for size in samples})
    heads = [f"A disk of {size // 16} MiB" if name == "rounds" else f"{size:,} extents" for size in sizes]
    heads += ["64 TiB, extrapolated"] if name == "checkers" else []
    print(f"\n| {TITLES[name]} | Store | {' | '.join(heads)} |\n| --- | --- |{' ---: |' * len(heads)}")
    for row, stores in rows.items():
        for store, samples in stores.items():
            cells = [cell(samples.get(size, [])) for size in sizes]
            cells += [extrapolated(samples)] if name == "checkers" else []
            print(f"| {row} | {store} | {' | '.join(cells)} |")


def main() -> None:
    began = time.monotonic()
    tables = {name: collections.defaultdict(dict) for name in TITLES}
    for line in fileinput.input():
        if line.startswith("sample "):
            name, row, store, size, value = json.loads(line.removeprefix("sample "))
            tables[name][row].setdefault(store, {}).setdefault(size, []).append(value)
        else:
            sys.stderr.write(f"bench: {time.monotonic() - began:.0f} s: {line}")
    for name, rows in tables.items():
        if rows:
            print_table(name, rows)


if __name__ == "__main__":
    main()
