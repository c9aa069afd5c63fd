# SPDX-License-Identifier: Apache-2.0
"""driver.py SEED STEPS|TIME [KIND...]: starts the guests, takes random steps, mends the cluster, and stops the guests.

A KIND is one of KINDS, or the name of a mishap or of a command. The kinds are drawn at random; with STEPS 0, each is
taken once, in their order.
"""
import itertools
import os
import random
import sys
import time

from model import Fault
from running import mishaps, orders
from running.steps import Run

KINDS = {"one": 4, "two": 4, "killed": 4, "booting": 3, "mishap": 5}
UNITS = {"s": 1, "m": 60, "h": 3600}


def take(run, kind):
    with run.step(kind):
        if kind in KINDS:
            getattr(run, kind)()
        elif hasattr(mishaps, kind):
            run.mishap(getattr(mishaps, kind))
        else:
            run.one(orders.make(kind, run.situation()))


def plan(run, length, kinds):
    if length == "0":
        return kinds
    drawn = (run.random.choices(kinds, [KINDS.get(kind, 1) for kind in kinds])[0] for _ in itertools.count())
    if length.isdigit():
        return itertools.islice(drawn, int(length))
    end = time.monotonic() + int(length[:-1]) * UNITS[length[-1]]
    return itertools.takewhile(lambda _: time.monotonic() < end, drawn)


def start_all(run):
    with run.step("one"):
        for name in run.model:
            run.succeed(orders.make("start", run.situation(name)))
            run.demand(f"lunvm ha set {name} --lun-loss-timeout {mishaps.LUN_LOSS_TIMEOUT}")


def stop_all(run):
    with run.step("one"):
        if run.hosts.dead:
            run.hosts.bring_back()
        for name in run.model:
            if run.model[name][0].power == "saved":
                run.succeed(orders.make("restore", run.situation(name)))
            if run.model[name][0].is_on:
                run.succeed(orders.make("power_off", run.situation(name)))
            run.demand(f"lunvm move-storage {name} {orders.MOUNT}/vms/{name}")


def main(seed, length, kinds):
    run, began = Run(random.Random(seed), os.environ["GUESTS"].split()), time.monotonic()
    try:
        start_all(run)
        for kind in plan(run, length, kinds):
            take(run, kind)
        stop_all(run)
    except Exception as fault:
        print(*run.history, *(f"{name}: {guests}" for name, guests in run.model.items()), sep="\n")
        print(f"seed {seed}, step {run.counts['steps'] + 1}, minute {(time.monotonic() - began) // 60:.0f}: {fault}")
        if not isinstance(fault, Fault):
            raise
        return 1
    print(f"seed {seed}: {(time.monotonic() - began) // 60:.0f} minutes hold:",
          ", ".join(f"{name} {count}" for name, count in run.counts.most_common()))
    return 0


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]), sys.argv[2], sys.argv[3:] or list(KINDS)))
