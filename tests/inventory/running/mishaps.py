# SPDX-License-Identifier: Apache-2.0
"""Failures. Each is a context manager, which breaks something and mends it, unless it is to last for some steps.

It yields the effects that it may have on a guest. Only a host's death and its own long loss of the LUN have any.
"""
import contextlib
import time

from cluster import Process
from running import guests
from running.hosts import MOUNT, call

HARMLESS = [guests.nothing]
SHORT_STALL_S = 1, 8
LONG_STALL_S = 35, 50  # beyond the lease, test-running's stall-grace, and LUN_LOSS_TIMEOUT
LUN_LOSS_TIMEOUT = "20s"


@contextlib.contextmanager
def _stall(run, hosts, seconds, effects):
    mode = run.random.choice(["hang", "fail"])
    end = time.monotonic() + (seconds := run.random.uniform(*seconds))
    run.note(f"  the LUN of {' '.join(hosts)} is in the mode {mode} for {seconds:.0f} s")
    run.hosts.set_paths(hosts, mode)
    yield effects
    time.sleep(max(0, end - time.monotonic()))
    if effects != HARMLESS:  # A lease fences only where no write lands late.
        run.hosts.set_paths(hosts, "fail")
        time.sleep(1)
    run.hosts.set_paths(hosts, "pass")


def short_stall(run, host):
    return _stall(run, run.random.choice([[host], run.hosts.alive]), SHORT_STALL_S, HARMLESS)


def array_stall(run, _):
    return _stall(run, run.hosts.alive, LONG_STALL_S, HARMLESS)


def lun_loss(run, host):
    return _stall(run, [host], LONG_STALL_S, [guests.nothing, guests.restart_from(host)])


@contextlib.contextmanager
def daemon_restart(run, host):
    process = Process(host, f"lunfs restart {MOUNT}")
    yield HARMLESS
    run.wait(process)


@contextlib.contextmanager
def worker_crash(_, host):
    call(f"lunfs_kill_worker {host}")
    yield HARMLESS


@contextlib.contextmanager
def link_loss(run, _):
    run.hosts.await_both_links()
    run.hosts.drop_link(link := run.random.randrange(2))
    run.note(f"  link {link} is lost")
    yield HARMLESS


@contextlib.contextmanager
def link_return(run, _):
    run.hosts.restore_link()
    yield HARMLESS


@contextlib.contextmanager
def host_death(run, host):
    run.hosts.kill(host)
    yield [guests.restart_from(host)]


@contextlib.contextmanager
def host_return(run, _):
    yield HARMLESS
    run.hosts.bring_back()


def possible(hosts):
    """With their weights. The cluster survives the loss of one host, and of one link."""
    weights = {short_stall: 5, array_stall: 1, daemon_restart: 4, worker_crash: 4}
    if hosts.dead:
        weights[host_return] = 8
    else:
        weights.update({host_death: 2, lun_loss: 1})
    if hosts.lost_link is not None:
        weights[link_return] = 4
    elif not hosts.dead:
        weights[link_loss] = 2
    return weights
