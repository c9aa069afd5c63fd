# SPDX-License-Identifier: Apache-2.0
"""The kinds of step. After each, the cluster must equal one of the worlds that the step allows."""
import collections
import dataclasses
import itertools
import os
import re
import time

import commands
from cluster import DEADLINE_S, NODES, ROOT, Process, filled
from comparison import compare
from model import VOLUMES, Fault, Impossible, World
from observation import guest_counters, observe

SETTLE_S = int(os.environ.get("SETTLE_S", 60))  # for what continues without its command, such as a migration


def attempts(seconds):
    end, pause_s = time.monotonic() + seconds, 0.02
    yield
    while time.monotonic() < end:
        time.sleep(pause_s)
        pause_s = min(pause_s * 1.5, 2)
        yield


def doubt_backups(learned, chosen, worlds):
    """The newest backup of a VM may be from before or after the other command of a race."""
    def newest(world, key):
        vm = world.ever().get(key)
        return [(backup.disks, backup.folder, backup.tags) for backup in vm.backups[-1:]] if vm else []
    for key, vm in learned.ever().items():
        if vm.backups and any(newest(world, key) != newest(chosen, key) for world in worlds):
            vm.backups[-1].is_certain = False


def as_advised(command, errors):
    """With the VM's new directory, if the error names one."""
    if not (renamed := re.search(r"repeat the command for (\S+) to continue", errors)):
        return command
    program, verb, _, rest = command.line.split(" ", 3)
    return dataclasses.replace(command, line=f"{program} {verb} {renamed[1]} {rest}")


class Run:
    def __init__(self, random):
        self.random, self.world, self.used_ids = random, World(), set()
        self.history = collections.deque(maxlen=100)
        self.log = open(f"{ROOT}/{NODES[0]}/log/steps", "w", buffering=1)
        self.counts = collections.Counter()
        self.observer = NODES[0]
        self.seconds = collections.defaultdict(lambda: 0.1)  # of each verb's last run

    def note(self, line):
        self.history.append(line.replace(ROOT, ""))
        print(self.history[-1], file=self.log)

    def wait(self, process):
        is_done = process.wait()
        status = process.process.returncode
        self.note(f"  {process.node}: {process.line}: status {status} after "
                  f"{time.monotonic() - process.began:.2f} s {process.errors.strip()}")
        if status not in (0, 1, -9):
            raise Fault(f"the exit status is {status}")
        return is_done

    def execute(self, command, option=""):
        return self.wait(Process(command.node, f"{command.line} {option}".strip()))

    def prepare(self, command):
        if command.preparation:
            command.preparation(command.node)
            self.world = self.world.after(command.prepared)

    def outcomes(self, *sequences):
        """The worlds after those sequences of effects that are possible."""
        worlds = []
        for effects in sequences:
            try:
                worlds.append(self.world.after(*filter(None, effects)))
            except Impossible:
                pass
        return worlds

    def differences(self, worlds):
        """From the nearest of the worlds. Without any, that one becomes the model."""
        try:
            seen = observe(self.observer)
        except (Fault, OSError) as error:
            return [str(error)]
        found = []
        for world in worlds:
            learned, differences = compare(world, seen, self.used_ids)
            if learned:
                doubt_backups(learned, world, worlds)
                self.world = learned
                return []
            found.append(differences)
        return min(found, key=len, default=["the commands have succeeded, but cannot in any order"])

    def expect(self, worlds):
        """Only a guest and its supervisor act after a command has ended."""
        has_guest = any(vm.host for world in [self.world, *worlds] for vm in world.vms.values())
        for _ in attempts(SETTLE_S if has_guest else 0):
            if not (differences := self.differences(worlds)):
                return
        raise Fault("\n".join(differences))

    def expect_guest(self, vm):
        """It writes to the file that is its first disk now, and finds there what it has written."""
        path = commands.file_of(vm, next(disk for disk in vm.disks if disk.attached))
        before = guest_counters(vm.host, path)
        if not any(guest_counters(vm.host, path) != before for _ in attempts(DEADLINE_S)):
            raise Fault(f"the guest does not write to {path}")

    def succeed(self, command):
        began = time.monotonic()
        if not self.execute(command):
            raise Fault("the command has failed")
        self.seconds[command.verb] = min(time.monotonic() - began, 2)

    def pause_within(self, command):
        time.sleep(self.random.random() * self.seconds[command.verb])

    def one(self, command):
        self.succeed(command)
        self.expect(self.outcomes([command.effect]))

    def two(self, first):
        """The commands that succeed have happened in some order, and those that fail have not."""
        second = first
        while second.node == first.node or {first.verb, second.verb} == {"start", "detach"}:
            second = commands.choose(self.random, self.world, "two", self.world.vms.get(first.vm))
        self.prepare(second)
        processes = [Process(first.node, first.line)]
        self.pause_within(first)
        processes.append(Process(second.node, second.line))
        effects = []
        for command, process, is_done in zip([first, second], processes, [self.wait(each) for each in processes]):
            effects.append([command.effect] if is_done else [None, command.halfway])
            self.counts["refused in a race"] += not is_done
            if not is_done and command.abandon:
                self.execute(as_advised(command, process.errors), command.abandon)
        orders = [order for both in itertools.product(*effects) for order in itertools.permutations(both)]
        for (outer, outers), (inner, inners) in itertools.permutations(zip([first, second], effects)):
            if outer.rest and outers == [outer.effect] and inner.verb in commands.COPYING:
                orders += [(outer.halfway, effect, outer.rest) for effect in inners]
        # `lunvm delete` also removes what another has left so far, since that one may have been killed.
        if first.verb == "delete" and first.line == second.line and effects == [[first.effect], [second.effect]]:
            orders.append((first.effect,))
        self.expect(self.outcomes(*orders))

    def killed(self, command):
        """A repeat completes it, or fails because it was complete."""
        process = Process(command.node, command.line)
        self.pause_within(command)
        process.kill()
        if self.wait(process):
            return self.expect(self.outcomes([command.effect]))
        self.counts["killed in time"] += 1
        worlds = self.outcomes(*[[before, command.effect] for before in (None, command.halfway, command.effect)])
        for _ in attempts(SETTLE_S):
            if self.wait(process := Process(command.node, command.line)) and command.verb != "run_schedules":
                break
            if target := re.search(r"(\S+) already exists; remove it, or", process.errors):
                self.wait(Process(command.node, f"rm {target[1]}"))  # as the manual says of move-storage
            if not self.differences(worlds):
                return None
        return self.expect(worlds)

    def full(self, command):
        """It succeeds, or changes nothing and succeeds when there is space."""
        with filled(command.node, volume := self.random.choice(VOLUMES)):
            self.note(f"  {volume} is full")
            is_done = self.execute(command)
        if is_done:
            return self.expect(self.outcomes([command.effect]))
        self.counts["refused when full"] += 1
        if command.abandon:
            self.execute(command, command.abandon)
        self.expect(self.outcomes([], [command.halfway]))
        return self.one(command)

    def step(self, kind, command):
        self.note(f"step {self.counts['steps'] + 1}, {kind}: {command.verb}")
        self.counts.update(["steps", kind, command.verb])
        self.observer = self.random.choice(NODES)
        self.prepare(command)
        getattr(self, kind)(command)
        if (vm := self.world.vms.get(command.vm)) and vm.host:
            self.expect_guest(vm)
