# SPDX-License-Identifier: Apache-2.0
"""The commands, each with the states in which it must succeed, and with its effect on the model."""
import dataclasses
import itertools
import os
from typing import Callable

from cluster import MIB, seen_by
from observation import load
from running import guests
from running.hosts import MOUNT
from running.sight import engine_of

DISKS_MAX, NICS_MAX = 3, 2
_numbers = itertools.count(1)  # for names, addresses and sizes, so none is used twice
_MAKERS = {}


@dataclasses.dataclass
class Order:
    arguments: str  # of lunvm
    effect: Callable = guests.nothing
    disturbed: Callable = None  # its effect beside a failure or another command, if that can differ
    snapshot: str = None  # that it takes
    abandon: str = None  # the arguments that clean up after a failure
    verb: str = None
    name: str = None
    host: str = None


@dataclasses.dataclass
class Situation:
    random: object
    name: str
    guest: guests.Guest
    host: str  # that gets the command
    hosts: list

    def maybe_on_compact(self, option):
        return self.random.choice(["", option]) if engine_of(self.name) == "compact" else ""

    def pick_disk(self):
        """Its number and its file."""
        number, size = self.random.choice(self.guest.disks)
        directory = f"{MOUNT}/vms/{self.name}"
        files = load(seen_by(self.host, f"{directory}/vm.json"))["disks"]
        return number, next(file for file in files
                            if os.path.getsize(seen_by(self.host, os.path.join(directory, file))) == size * MIB)


def command(weight, powers, condition=lambda at: True):
    def register(maker):
        _MAKERS[maker.__name__] = weight, lambda at: at.guest.power in powers.split() and condition(at), maker
        return maker
    return register


@command(30, "stopped")
def start(at):
    return Order(f"start {at.name}", guests.start(at.host), guests.start(guests.ANY))


@command(1, "running")
def shut_down(at):
    return Order(f"stop {at.name} --timeout 20s --force", guests.stop)


@command(1, "running paused")
def power_off(at):
    return Order(f"stop {at.name} --force", guests.stop)


@command(2, "running paused")
def reset(at):
    return Order(f"reset {at.name}", guests.reset)


@command(2, "running")
def pause(at):
    return Order(f"pause {at.name}", guests.pause)


@command(12, "paused")
def resume(at):
    return Order(f"resume {at.name}", guests.resume)


@command(2, "running paused")
def save(at):
    return Order(f"save {at.name}", guests.save)


@command(1, "saved")
def restore(at):
    return Order(f"restore {at.name} {at.random.choice(['', '--eager'])}", guests.restore(at.host),
                 guests.restore(guests.ANY))


@command(0, "saved")
def discard_state(at):
    return Order(f"start {at.name} --force", guests.discard_state(at.host))


@command(6, "running paused", lambda at: len(at.hosts) > 1)
def migrate(at):
    target = at.random.choice([host for host in at.hosts if host != at.guest.host])
    return Order(f"migrate {at.name} {target} {at.maybe_on_compact('--quick')}", guests.migrate(target))


@command(5, "running")
def snapshot(at):
    name = f"s{next(_numbers)}"
    return Order(f"snapshot create {at.name} {name}", snapshot=name)


@command(1, "running paused")
def snapshot_memory(at):
    name = f"s{next(_numbers)}"
    return Order(f"snapshot create {at.name} {name} --memory", snapshot=name)


@command(1, "running", lambda at: not at.guest.is_frozen)
def freeze(at):
    return Order(f"freeze {at.name}", guests.freeze)


@command(12, "running", lambda at: at.guest.is_frozen)
def thaw(at):
    return Order(f"thaw {at.name}", guests.thaw)


@command(3, "running paused stopped", lambda at: len(at.guest.disks) < DISKS_MAX)
def attach_disk(at):
    size = next(_numbers)
    return Order(f"attach {at.name} --disk {size}M", guests.change_disks(lambda disks: [*disks, (size, size)]))


@command(4, "running stopped", lambda at: at.guest.disks)
def detach_disk(at):
    number, file = at.pick_disk()
    return Order(f"detach {at.name} --disk {file} {at.maybe_on_compact('--force')}",
                 guests.change_disks(lambda disks: [disk for disk in disks if disk[0] != number]))


@command(3, "running paused stopped", lambda at: at.guest.disks)
def resize(at):
    number, file = at.pick_disk()
    size = next(_numbers)
    return Order(f"resize {at.name} {file} {size}M", guests.change_disks(
        lambda disks: [(other, max(old, size) if other == number else old) for other, old in disks]))


@command(2, "running paused stopped", lambda at: len(at.guest.nics) < NICS_MAX)
def attach_nic(at):
    mac = "02:00:00:00:%02x:%02x" % divmod(next(_numbers), 256)
    return Order(f"attach {at.name} --net bridge=br0,model={at.random.choice(['virtio', 'e1000'])},mac={mac}",
                 guests.change_nics(lambda nics: [*nics, mac]))


@command(2, "running stopped", lambda at: at.guest.nics)
def detach_nic(at):
    mac = at.random.choice(at.guest.nics)
    return Order(f"detach {at.name} --net {mac}", guests.change_nics(lambda nics: set(nics) - {mac}))


@command(3, "running paused stopped")
def move_storage(at):
    os.mkdir(seen_by(at.host, target := f"{MOUNT}/disks{next(_numbers)}"))
    volume = os.open(seen_by(at.host, MOUNT), os.O_RDONLY)
    os.fsync(volume)  # or a crash of that host takes the directory with it
    os.close(volume)
    arguments = f"move-storage {at.name} {target}"
    return Order(arguments, abandon=f"{arguments} --abandon")


def make(verb, at):
    return dataclasses.replace(_MAKERS[verb][2](at), verb=verb, name=at.name, host=at.host)


def choose(at, excluded=()):
    """One that suits the guest."""
    weights = {verb: weight for verb, (weight, suits, _) in _MAKERS.items() if suits(at) and verb not in excluded}
    return make(at.random.choices(list(weights), list(weights.values()))[0], at)
