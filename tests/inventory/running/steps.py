# SPDX-License-Identifier: Apache-2.0
"""The kinds of step. After each, every VM must become one of the guests that the step allows.

A command that succeeds has had its effect. One that fails or is killed may have had it, but no other.
"""
import collections
import contextlib
import json
import os
import time
from pathlib import Path

from cluster import NODES, ROOT, Process, seen_by
from model import Fault
from running import guests, mishaps, orders
from running.hosts import Hosts
from running.sight import Consoles, Sight, has_frozen_mark

SETTLE_S = int(os.environ.get("SETTLE_S", 180))
BOOT_S = 2  # tests/ha/guest/tenant.h
# A paused guest cannot release a device, so the detach would outlast its step.
CLASHES = {"pause": ["detach_disk", "detach_nic"], "detach_disk": ["pause"], "detach_nic": ["pause"]}


def remove_old_disks(host):
    """move-storage keeps an old file that is outside the VM's directory."""
    volume = Path(seen_by(host, orders.MOUNT))
    used = {disk for file in volume.glob("vms/*/vm.json") for disk in json.loads(file.read_text())["disks"]}
    for file in volume.glob("disks*/[!.]*"):
        if f"{orders.MOUNT}/{file.relative_to(volume)}" not in used:
            file.unlink()


class Run:
    def __init__(self, random, names):
        self.random, self.hosts, self.consoles = random, Hosts(), Consoles()
        self.model = {name: [guests.Guest()] for name in names}  # several, while they cannot be told apart
        self.events = {name: [] for name in names}  # of this step
        self.ended = []  # the orders of this step, with their processes
        self.history = collections.deque(maxlen=60)
        self.log = open(f"{ROOT}/{NODES[0]}/log/steps", "w", buffering=1)
        self.counts = collections.Counter()
        self.seconds = collections.defaultdict(lambda: 0.3)  # of each verb's last undisturbed run

    def note(self, line):
        self.history.append(f"{time.strftime('%T')} {line.replace(ROOT, '')}")
        print(self.history[-1], file=self.log)

    # --- commands ------------------------------------------------------------------------------------

    def situation(self, name=None):
        name = name or self.random.choice(list(self.model))
        return orders.Situation(self.random, name, self.model[name][0], self.random.choice(self.hosts.alive),
                                self.hosts.alive)

    def wait(self, process):
        is_done = process.wait()
        status = process.process.returncode
        self.note(f"  {process.node}: {process.line}: status {status} after "
                  f"{time.monotonic() - process.began:.1f} s {process.errors.strip()}")
        if status not in (0, 1, -9):
            raise Fault(f"the exit status is {status}")
        return is_done

    def demand(self, line):
        if not self.wait(Process(self.hosts.alive[0], line)):
            raise Fault("the command has failed")

    @staticmethod
    def launch(order):
        return Process(order.host, f"lunvm {order.arguments}")

    def pause_within(self, order):
        time.sleep(self.random.random() * self.seconds[order.verb])

    def finish(self, order, process):
        """Of a command that may fail."""
        effect = order.disturbed or order.effect
        is_done = self.wait(process)
        self.counts["failed or killed"] += not is_done
        self.events[order.name].append([effect] if is_done else [guests.nothing, effect])
        self.ended.append((order, process))

    def succeed(self, order):
        process = self.launch(order)
        if not self.wait(process):
            raise Fault("the command has failed")
        self.seconds[order.verb] = min(time.monotonic() - process.began, 3)
        self.model[order.name] = guests.outcomes(self.model[order.name], [[order.effect]])
        self.ended.append((order, process))
        return process.output

    # --- kinds ---------------------------------------------------------------------------------------

    def one(self, order=None):
        order = order or orders.choose(self.situation())
        if "file systems frozen" not in self.succeed(order) and order.verb == "snapshot":
            raise Fault("the snapshot was taken without a freeze")

    def two(self):
        first = orders.choose(self.situation())
        second = orders.choose(self.situation(first.name), CLASHES.get(first.verb, ()))
        processes = [self.launch(first)]
        self.pause_within(first)
        processes.append(self.launch(second))
        for order, process in zip([first, second], processes):
            self.finish(order, process)

    def killed(self):
        order = orders.choose(self.situation())
        process = self.launch(order)
        self.pause_within(order)
        process.kill()
        self.finish(order, process)

    def booting(self):
        at = self.situation()
        self.succeed(orders.make({"stopped": "start", "saved": "restore"}.get(at.guest.power, "reset"), at))
        time.sleep(self.random.random() * BOOT_S)
        order = orders.choose(self.situation(at.name))
        self.finish(order, self.launch(order))

    def mishap(self, mishap=None):
        """Alone, in the middle of a command, or before one."""
        if not mishap:
            weights = mishaps.possible(self.hosts)
            mishap = self.random.choices(list(weights), list(weights.values()))[0]
            self.counts[mishap.__name__] += 1
        at, timing = self.situation(), self.random.choice(["alone", "within", "within", "before", "before"])
        order = orders.choose(at)
        host = self.random.choice([*self.hosts.alive, at.guest.host or at.host])
        self.note(f"  {mishap.__name__} at {host}, {timing}")
        process = None
        if timing == "within":
            process = self.launch(order)
            self.pause_within(order)
        with mishap(self, host) as effects:
            if timing == "before" and order.host in self.hosts.alive:
                time.sleep(self.random.random())
                process = self.launch(order)
        for events in self.events.values():
            events.append(effects)
        if process:
            self.finish(order, process)
        # Pacemaker takes a VM back from a host whose volume it has not yet seen again.
        if process and order.verb == "migrate":
            self.events[order.name][-1].append(guests.nothing)

    # --- checks --------------------------------------------------------------------------------------

    def settle(self, sights_needed):
        """What continues without its command, such as a migration, can look finished once."""
        end, last, count = time.monotonic() + SETTLE_S, None, 0
        while True:
            try:
                sight = Sight(self.consoles, self.hosts.alive)
                fitting, differences = sight.match(self.model)
            except OSError as error:
                fitting, differences = None, [str(error)]
            count = 0 if differences else count + 1 if fitting == last else 1
            last = fitting
            if count == sights_needed:
                self.model = fitting
                return
            if differences and time.monotonic() > end:
                raise Fault("\n".join(differences))
            if differences:
                time.sleep(min((time.monotonic() - end + SETTLE_S) / 10, 3))

    def abandon_moves(self):
        """As the manual says after a storage move that was interrupted."""
        for order, process in self.ended:
            end = time.monotonic() + SETTLE_S
            while order.abandon and process.process.returncode != 0:
                self.wait(process := Process(self.hosts.alive[0], f"lunvm {order.abandon}"))
                if process.process.returncode != 0 and time.monotonic() > end:
                    raise Fault("the move cannot be abandoned")
                time.sleep(1)

    def discard_unfit_states(self):
        """As the warning says, if a change of devices has come just after a save."""
        for name in {order.name for order, process in self.ended if "cannot be restored like this" in process.output}:
            self.succeed(orders.make("discard_state", self.situation(name)))
            self.settle(1)

    def check_snapshots(self):
        for order, process in self.ended:
            says_frozen = order.snapshot and "file systems frozen" in process.output
            if says_frozen and not has_frozen_mark(self.hosts.alive[0], order.name, order.snapshot):
                raise Fault(f"the guest was not frozen in the snapshot {order.snapshot}")

    def tidy(self):
        """Keeps the volume from filling up."""
        host = self.hosts.alive[0]
        for name in {order.name for order, _ in self.ended if order.verb == "detach_disk"}:
            for disk in Process(host, f"lunvm disk list {name} --json").answer():
                if not disk["attached"]:
                    self.demand(f"lunvm disk delete {name} {disk['id']}")
        for name in {order.name for order, _ in self.ended if order.snapshot}:
            for snapshot in Process(host, f"lunvm snapshot list {name} --json").answer():  # a killed command's too
                self.demand(f"lunvm snapshot delete {name} {snapshot['name']}")
        if any(order.verb == "move_storage" for order, _ in self.ended):
            remove_old_disks(host)

    @contextlib.contextmanager
    def step(self, kind):
        self.note(f"step {self.counts['steps'] + 1}, {kind}")
        yield
        is_disturbed = any(self.events.values())
        for name, events in self.events.items():
            self.model[name] = guests.outcomes(self.model[name], events)
            events.clear()
        self.abandon_moves()
        self.settle(2 if is_disturbed else 1)
        self.discard_unfit_states()
        self.check_snapshots()
        self.tidy()
        self.counts.update(["steps", kind, *(order.verb for order, _ in self.ended if order.verb != kind)])
        self.ended.clear()
