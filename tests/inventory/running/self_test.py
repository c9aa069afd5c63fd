# SPDX-License-Identifier: Apache-2.0
"""self_test.py: does things to a guest that the model is not told of. Each check must notice its own."""
import os
import random
import sys
import time

from cluster import Process
from model import Fault
from running import guests, orders
from running.driver import start_all, stop_all
from running.sight import Sight, has_frozen_mark
from running.steps import SETTLE_S, Run


def notices(run, *phrases, falsify=lambda sight: None):
    end = time.monotonic() + SETTLE_S
    while time.monotonic() < end:
        falsify(sight := Sight(run.consoles, run.hosts.alive))
        differences = "\n".join(sight.match(run.model)[1])
        if all(phrase in differences for phrase in phrases):
            return print(differences)
    raise Fault(f"not all of {phrases} are noticed:\n{differences}")


def untold(run, name, verb, *phrases):
    order = orders.make(verb, run.situation(name))
    with run.step("one"):
        run.demand(f"lunvm {order.arguments}")
        notices(run, *phrases)
        run.model[name] = guests.outcomes(run.model[name], [[order.effect]])


def stray_process(run):
    process = Process(run.hosts.alive[0], "qemu-system-x86_64 -machine none -display none")
    notices(run, "the processes of guests")
    process.kill()
    process.wait()


def lost_writes(run, name):
    """The guest seems to claim writes that its disks do not have."""
    def exaggerate(sight):
        sight.reports[name] = [report._replace(beat=report.beat + 1000) for report in sight.reports[name]]
        sight.entries = {vm: (region, boot, number + 1000) for vm, (region, boot, number) in sight.entries.items()}
    notices(run, "its last entry", "whether it writes to its disk", falsify=exaggerate)
    notices(run, "whether the guest adds to its ledger", falsify=lambda sight: sight.entries.clear())


def unfrozen_snapshot(run, name):
    run.demand(f"lunvm snapshot create {name} unfrozen --as-state")
    if has_frozen_mark(run.hosts.alive[0], name, "unfrozen"):
        raise Fault("a snapshot without a freeze has the mark of one")


def detach_after_save(run, name):
    """The model takes it for one before the save, but the state still has the disk."""
    with run.step("one"):
        run.one(orders.make("attach_disk", run.situation(name)))
    with run.step("two"):
        for order in [orders.make(verb, run.situation(name)) for verb in ("save", "detach_disk")]:
            run.finish(order, run.launch(order))
    if not run.counts["discard_state"]:
        raise Fault("the detach has not warned of the saved state")


def main(seed):
    run = Run(random.Random(seed), os.environ["GUESTS"].split())
    start_all(run)
    detach_after_save(run, next(iter(run.model)))
    for name in run.model:
        untold(run, name, "freeze", "whether the guest is frozen", "the list of n1", "the list of n2")
        untold(run, name, "reset", "the guest's boot")
        untold(run, name, "pause", "whether the guest speaks")
        untold(run, name, "resume", "whether the guest speaks")
        untold(run, name, "attach_disk", "the disks in the guest", "the disks in vm.json")
        untold(run, name, "attach_nic", "the NICs in the guest", "the NICs in vm.json")
        untold(run, name, "migrate", "the guest's host", "its host in Pacemaker")
        lost_writes(run, name)
        unfrozen_snapshot(run, name)
    stray_process(run)
    stop_all(run)


if __name__ == "__main__":
    main(int(sys.argv[1]))
