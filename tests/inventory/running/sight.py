# SPDX-License-Identifier: Apache-2.0
"""What can be seen of the guests, and how that differs from the model.

The guests' consoles, their disks and the hosts' processes say what is true. lunvm's lists and descriptions, and
Pacemaker's status, are only compared with that.
"""
import collections
import contextlib
import glob
import json
import os
import re
import struct
import time
from xml.etree import ElementTree

from cluster import MIB, NODES, ROOT, Process, pid_of, read_direct, seen_by
from model import Fault
from observation import load
from running.guests import ANY
from running.hosts import MOUNT

LISTEN_S = 1.3  # a guest reports twice a second
SECTOR, BLOCK, REGION_SECTORS, LEDGER_BYTES = 512, 4096, 1 << 15, 4 << 30  # tests/ha/guest/ledger.h
FROZEN = "its file systems are frozen until `lunvm thaw`"
THAW_OWED = "its file systems may be frozen, and are thawed as soon as its agent answers"

Report = collections.namedtuple("Report", "host boot beat is_frozen nics sizes")


def engine_of(name):
    return name.rstrip("0123456789")


def read_words(path, sector, count):
    """The size of the disk in MiB, and the first numbers of that sector."""
    size, block = read_direct(path, sector * SECTOR // BLOCK * BLOCK, BLOCK)
    return size // MIB, struct.unpack_from(f"<{count}Q", block, sector * SECTOR % BLOCK)


def has_frozen_mark(host, name, snapshot):
    folder = seen_by(host, f"{MOUNT}/vms/{name}/.snapshots/{snapshot}")
    path = f"{folder}/{load(f'{folder}/vm.json')['disks'][0]}"
    if os.path.islink(path):
        path = seen_by(host, os.readlink(path))
    return read_words(path, LEDGER_BYTES // SECTOR - 1, 1)[1] == (1,)


class Consoles:
    """The output of `ledger follow` on each host."""

    def __init__(self):
        self.offsets = dict.fromkeys(NODES, 0)

    def take(self):
        """(host, VM, words) for each line since the last call."""
        lines = []
        for host in NODES:
            with open(f"{ROOT}/{host}/log/ledger", "rb") as file:
                file.seek(self.offsets[host])
                whole, end, _ = file.read().rpartition(b"\n")
            self.offsets[host] += len(whole + end)
            for words in map(str.split, whole.decode(errors="replace").splitlines()):
                if "error:" in words:
                    raise Fault(f"a guest on {host} says: {' '.join(words)}")
                if len(words) > 2:
                    lines.append((host, words[0], words[2:]))
        return lines


def _engine_of_process(folder):
    program = os.path.basename(os.readlink(f"{folder}/exe"))
    if program.startswith("qemu-system"):
        return "qemu"
    if program == "lunvm" and any(os.readlink(fd) == "anon_inode:kvm-vm" for fd in glob.glob(f"{folder}/fd/*")):
        return "compact"
    return None


def count_processes(hosts):
    """Of those that run a guest, by host and engine."""
    counts = collections.Counter()
    for host in hosts:
        for folder in glob.glob(f"/proc/{pid_of(host)}/root/proc/[0-9]*"):
            with contextlib.suppress(OSError):  # it has ended
                if engine := _engine_of_process(folder):
                    counts[host, engine] += 1
    return counts


def ask_pacemaker(host):
    """The host of each resource, and what Pacemaker is still doing."""
    process = Process(host, "crm_mon --output-as=xml --inactive")
    if not process.wait():
        return {}, [f"crm_mon fails on {host}"]
    status = ElementTree.fromstring(process.output)
    places, busy = {}, []
    for resource in status.find("resources").iter("resource"):
        places[resource.get("id")] = " ".join(node.get("name") for node in resource.iter("node")) or None
        if resource.get("pending", "Monitoring") != "Monitoring" or resource.get("failed") == "true":
            busy.append(f"Pacemaker is busy with {resource.get('id')}")
    busy += [f"Pacemaker is busy with {node.get('name')}" for node in status.find("nodes")
             if "true" in (node.get("unclean"), node.get("pending"))]
    busy += [f"Pacemaker has no volume on {node.get('name')}" for node in status.iterfind("node_attributes/node")
             if any(pair.get("name").startswith("lunfs-volume-") and pair.get("value") != "1" for pair in node)]
    return places, busy


class Sight:
    def __init__(self, consoles, hosts):
        self.hosts = hosts
        consoles.take()
        end = time.monotonic() + LISTEN_S
        listings = {host: Process(host, "lunvm list --json --no-rates") for host in hosts}
        if errors := [f"{host}: {process.errors}" for host, process in listings.items() if not process.wait()]:
            raise ChildProcessError(*errors)  # as while a host rejoins
        self.lists = {host: {row["name"]: row for row in json.loads(process.output)}
                      for host, process in listings.items()}
        self.resources, self.busy = ask_pacemaker(hosts[0])
        self.processes = count_processes(hosts)
        time.sleep(max(0, end - time.monotonic()))
        self.reports, self.entries = collections.defaultdict(list), {}
        for host, name, words in consoles.take():
            if match := re.fullmatch(r"state (\d+) (\d+) (frozen|thawed) (\d+)((?: \d+)*)", " ".join(words)):
                self.reports[name].append(Report(host, int(match[1]), int(match[2]), match[3] == "frozen",
                                                 int(match[4]), sorted(map(int, match[5].split()))))
            elif match := re.fullmatch(r"acked (\d+) (\d+) (\d+)", " ".join(words)):
                self.entries[name] = tuple(map(int, match.groups()))

    def learn(self, name, guest):
        """The guest, with what the model has left open."""
        reports = self.reports[name]
        if guest.host == ANY:
            guest = guest._replace(host=reports[-1].host if reports else self.lists[self.hosts[0]][name]["node"])
        if reports and guest.boot < reports[-1].boot <= guest.boot + guest.boots_due:
            guest = guest._replace(boot=reports[-1].boot, boots_due=0)
        return guest

    def _of_console(self, name, guest):
        reports = self.reports[name]
        yield "whether the guest speaks", bool(reports), guest.power == "running"
        for report in reports if guest.power == "running" else []:
            yield "the guest's host", report.host, guest.host
            yield "the guest's boot, and how many are due", (report.boot, 0), (guest.boot, guest.boots_due)
            yield "whether the guest is frozen", report.is_frozen, guest.is_frozen
            yield "the disks in the guest", report.sizes, guest.sizes
            yield "the NICs in the guest", report.nics, len(guest.nics)

    def _of_files(self, name, guest):
        host = guest.host if guest.host in self.hosts else self.hosts[0]
        directory = f"{MOUNT}/vms/{name}"
        description = load(seen_by(host, f"{directory}/vm.json"))
        first, *others = [seen_by(host, os.path.join(directory, disk)) for disk in description["disks"]]
        stamps = dict(read_words(path, 0, 2) for path in others)
        yield "the disks in vm.json", sorted(stamps), guest.sizes
        yield "the NICs in vm.json", sorted(nic["mac"] for nic in description.get("cards", [])), list(guest.nics)
        if guest.power != "running" or guest.is_frozen or not self.reports[name]:
            return
        yield "whether the guest adds to its ledger", name in self.entries, True
        if name in self.entries:
            region, boot, number = self.entries[name]
            yield "its last entry", read_words(first, region * REGION_SECTORS + number - 1, 2)[1], (boot, number)
        report = self.reports[name][0]
        for size, stamp in stamps.items():
            yield f"whether it writes to its disk of {size} MiB", stamp >= (report.boot, report.beat), True

    def _of_lists(self, name, guest):
        reason = FROZEN if guest.is_frozen and guest.is_on else None
        for host, rows in self.lists.items():
            row = rows.get(name, {})
            if guest.power == "paused" and row.get("reason") == THAW_OWED:  # its agent cannot answer yet
                reason = THAW_OWED
            yield (f"the list of {host}", (row.get("status"), row.get("node"), row.get("reason")),
                   (guest.power, guest.host, reason))
        yield "its host in Pacemaker", self.resources.get(f"vm-{name}"), guest.host

    def compare(self, name, guest):
        facts = [*self._of_console(name, guest), *self._of_files(name, guest), *self._of_lists(name, guest)]
        return list(dict.fromkeys(f"{name}: {what}: {seen}, but in the model {wanted}"
                                  for what, seen, wanted in facts if seen != wanted))

    def match(self, model):
        """Those guests of the model that fit, by name, and the differences if a VM has none."""
        fitting, differences = {}, list(self.busy)
        for name, guests in model.items():
            found = {guest: self.compare(name, guest) for guest in (self.learn(name, guest) for guest in guests)}
            fitting[name] = [guest for guest in found if not found[guest]]
            differences += min(found.values(), key=len)
        if not differences:
            wanted = collections.Counter((guests[0].host, engine_of(name))
                                         for name, guests in fitting.items() if guests[0].is_on)
            if self.processes != wanted:
                differences.append(f"the processes of guests: {dict(self.processes)}, but in the model {dict(wanted)}")
        return fitting, differences
