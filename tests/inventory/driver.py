# SPDX-License-Identifier: Apache-2.0
"""driver.py SEED STEPS [KIND...]: random steps, then deletes everything. A seed repeats a run up to its first race."""
import random
import sys

import commands
from cluster import NODES, Process
from model import Fault
from observation import remains
from steps import Run

KINDS = {"one": 12, "two": 4, "killed": 3, "full": 1}


def delete_everything(run):
    def do(maker, vm=None):
        run.step("one", commands.make(maker, run.random, run.world, vm))
    while run.world.vms or run.world.deleted or run.world.images:
        vm = next(iter(run.world.vms.values()), None)
        if run.world.deleted:
            do(commands.purge)
        elif run.world.images:
            do(commands.remove_image)
        else:
            do(commands.stop if vm.host else commands.delete, vm)
    if not Process(NODES[0], "lunvm trash empty").wait():  # a VM in it keeps its schedules
        raise Fault("the trash cannot be emptied")
    if paths := remains(NODES[0]):
        raise Fault(f"left over: {paths}")


def main(seed, steps, kinds):
    run, number = Run(random.Random(seed)), 0
    try:
        for number in range(1, steps + 1):
            kind = run.random.choices(kinds, [KINDS[kind] for kind in kinds])[0]
            run.step(kind, commands.choose(run.random, run.world, kind))
            if number % 500 == 0:
                print(f"{number} steps hold", flush=True)
        delete_everything(run)
    except Exception as fault:
        print(*run.history, f"seed {seed}, step {number}: {fault}", sep="\n")
        if not isinstance(fault, Fault):
            raise
        return 1
    print(f"seed {seed}: {steps} steps hold:", ", ".join(f"{name} {count}" for name, count in run.counts.most_common()))
    return 0


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]), int(sys.argv[2]), sys.argv[3:] or list(KINDS)))
