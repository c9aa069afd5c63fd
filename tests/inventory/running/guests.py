# SPDX-License-Identifier: Apache-2.0
"""The model of a VM whose guest is the tenant (tests/ha/guest/tenant.h), and what commands and failures do to it.

An effect is a function from a Guest to a Guest. It changes nothing if the guest is in no state for it.
"""
import itertools
from typing import NamedTuple

ANY = "any host"


class Guest(NamedTuple):
    power: str = "stopped"  # or running, paused, saved
    host: str = None
    boot: int = -1  # the last that was seen
    boots_due: int = 0  # since then
    is_frozen: bool = False  # by `lunvm freeze`
    power_when_restored: str = None  # while it is saved
    disks: tuple = ()  # (number, MiB) of each after the first; no two have the same size
    nics: tuple = ()  # MAC addresses

    @property
    def is_on(self):
        return self.power in ("running", "paused")

    @property
    def sizes(self):
        return sorted(size for _, size in self.disks)


def only_if(powers, change):
    return lambda guest: change(guest) if guest.power in powers.split() else guest


def _booted(guest, host):
    return guest._replace(power="running", host=host, boots_due=guest.boots_due + 1, is_frozen=False)


def start(host):
    return only_if("stopped", lambda guest: _booted(guest, host))


def discard_state(host):
    return only_if("saved", lambda guest: _booted(guest._replace(power_when_restored=None), host))


def restore(host):
    return only_if("saved", lambda guest: guest._replace(power=guest.power_when_restored, power_when_restored=None,
                                                         host=host))


def migrate(host):
    return only_if("running paused", lambda guest: guest._replace(host=host))


def restart_from(host):
    """What HA does when that host fails."""
    return lambda guest: _booted(guest, ANY) if guest.is_on and guest.host in (host, ANY) else guest


def change_disks(change):
    return only_if("running paused stopped", lambda guest: guest._replace(disks=tuple(sorted(change(guest.disks)))))


def change_nics(change):
    return only_if("running paused stopped", lambda guest: guest._replace(nics=tuple(sorted(change(guest.nics)))))


def nothing(guest):
    return guest


stop = only_if("running paused", lambda guest: guest._replace(power="stopped", host=None, is_frozen=False))
save = only_if("running paused", lambda guest: guest._replace(power="saved", power_when_restored=guest.power,
                                                              host=None))
reset = only_if("running paused", lambda guest: _booted(guest, guest.host))
pause = only_if("running", lambda guest: guest._replace(power="paused"))
resume = only_if("paused", lambda guest: guest._replace(power="running"))
freeze = only_if("running", lambda guest: guest._replace(is_frozen=True))
thaw = only_if("running", lambda guest: guest._replace(is_frozen=False))


def outcomes(guests, events):
    """What the guests can become if all events happen, in any order. An event lists the effects that it may have."""
    found = {}
    for guest, effects in itertools.product(guests, itertools.product(*events)):
        for order in itertools.permutations(effects):
            result = guest
            for effect in order:
                result = effect(result)
            found[result] = None
    return list(found)
