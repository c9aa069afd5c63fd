#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What a snapshot costs with each design of the extent map, on a model (docs/internals/shared-maps.md).

The disk has 2 TiB and is old: each unit of copying is an extent. A round is one snapshot and 640 writes of 10 KiB for
each GiB. The figures are expected values for one round.
"""
import math

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
DISK = 2048 * GIB
WRITES, WRITE_BYTES = 640 * 2048, 10 * KIB
NODE_BYTES, LEAF_ITEMS, INNER_ITEMS = 4 * KIB, 70, 88  # nodes are filled to about ln 2


def scattered(*regions):
    """Each region is a share of the disk and its share of the writes."""
    def touched(piece):
        counts = ((max(1, DISK * area / piece), WRITES * share) for area, share in regions)
        return sum(pieces * -math.expm1(-writes / pieces) for pieces, writes in counts)
    return touched


LOADS = {
    "uniform": scattered((1, 1)),
    "90 % in 1 %": scattered((0.01, 0.9), (0.99, 0.1)),
    "all in 1 %": scattered((0.01, 1)),
    "log": lambda piece: math.ceil(WRITES * WRITE_BYTES / piece),
}


def copied(touched, unit, stops):
    extents = DISK / unit
    return extents if stops else LEAF_ITEMS, extents, extents / LEAF_ITEMS, touched(unit) * unit


def shared(touched, unit):
    span = unit * LEAF_ITEMS
    nodes = touched(span)
    counts = nodes * LEAF_ITEMS
    while span < DISK:
        span *= INNER_ITEMS
        nodes += touched(span)
        counts += touched(span) * INNER_ITEMS
    return 1, counts, nodes, touched(unit) * unit


DESIGNS = {
    "Copy the map": lambda load: copied(load, 64 * KIB, True),
    "Copy it behind a cursor": lambda load: copied(load, 64 * KIB, False),
    "Copy it; units of 1 MiB": lambda load: copied(load, MIB, True),
    "Share its nodes": lambda load: shared(load, 64 * KIB),
}

if __name__ == "__main__":
    print("| Load | Design | Counts raised while the guest waits | Counts raised | New nodes, MiB | Data copied, GiB |")
    print("| --- | --- | ---: | ---: | ---: | ---: |")
    for load_name, load in LOADS.items():
        for name, design in DESIGNS.items():
            waiting, counts, nodes, data = design(load)
            print(f"| {load_name} | {name} | {waiting:,.0f} | {counts:,.0f} | {nodes * NODE_BYTES / MIB:,.0f} "
                  f"| {data / GIB:,.0f} |")
