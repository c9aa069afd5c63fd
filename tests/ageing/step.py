#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""step.py MODEL STEP [ARGUMENT...]: does one step to a mounted volume. ageing.sh runs it.

The file MODEL keeps what the volume must hold from step to step, so that it can be remounted in between.
Environment: SEED, MOUNT, and NODES with a line `NAME PID DEVICE PROGRAMS` for each node that has it mounted.
"""
import os
import pathlib
import pickle
import random
import sys

import ageing
import costs
import filling
import maps
import recovery
from model import Failure
from volume import Node, Volume


def fill_to(volume: Volume, percent: str) -> None:
    volume.fill_to(volume.nodes[0], int(percent))


def verify(volume: Volume) -> None:
    volume.verify(volume.nodes[-1])


def empty(volume: Volume, free_when_new: str) -> None:
    volume.empty(volume.nodes[-1], int(free_when_new))


STEPS = {step.__name__: step for step in (
    fill_to, verify, empty,
    ageing.install, ageing.update_and_revert, ageing.rounds, ageing.scrub,
    costs.thin_disks, costs.first_writes, costs.compare_rounds,
    filling.thick_disk, filling.write_while_filling, filling.write_thick, filling.things_to_delete, filling.free_space,
    maps.fragmented_disk, maps.clone_map, maps.list_extents, maps.ask_directory, maps.compare, maps.change,
    maps.count_reads, maps.count_space, maps.count_beside_guest, maps.free_listed_space, maps.upgrade_until,
    maps.stay_in_units, maps.clone_scattered_thick, maps.use_hidden_part,
    recovery.exhaust_group, recovery.exhaust_volume, recovery.use_exhausted_group,
    recovery.free_exhausted_volume)}


def main(model_path: str, step: str, *arguments: str) -> str | None:
    nodes = [Node(name, int(pid), device, programs, os.environ["MOUNT"])
             for name, pid, device, programs in (line.split(" ", 3) for line in os.environ["NODES"].splitlines())]
    file = pathlib.Path(model_path)
    images, chance = pickle.loads(file.read_bytes()) if file.exists() else ({}, random.Random(os.environ["SEED"]))
    try:
        STEPS[step](Volume(nodes, images, chance), *arguments)
    except (Failure, OSError) as error:
        return f"FAILED: {step}: {error}"
    file.write_bytes(pickle.dumps((images, chance)))
    return None


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
