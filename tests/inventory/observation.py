# SPDX-License-Identifier: Apache-2.0
"""What one node sees: the product's lists, and the contents of the files that they name."""
import glob
import json
import os
import struct
from pathlib import Path

from cluster import ROOT, Process, read_direct, read_disk, seen_by
from model import VOLUMES

BASES = ("backup-", "replica-")  # the snapshots that jobs keep for their next increment

_answers = {}


def place_of(path):
    return os.path.relpath(path, ROOT)


def load(path):
    return json.loads(Path(path).read_bytes())


def ask(node, line, *sources):
    """A process is dear, so a question is only asked again when one of its sources has changed."""
    known = _answers.get(line)
    if known is None or known[0] != sources:
        known = _answers[line] = sources, Process(node, line).answer()
    return known[1]


def contents(node, pattern):
    return {os.path.relpath(path, seen_by(node, "")): Path(path).read_bytes()
            for path in glob.glob(seen_by(node, pattern))}


def attributes_of(path):
    return {name: os.getxattr(path, name) for name in os.listxattr(path)}


def disks_of_vm(node, directory, rows):
    disks = {"attached": [], "unused": []}
    for row in rows:
        folder, name = os.path.split(row["file"])
        volume = None if folder == directory else place_of(folder).removesuffix("/images")
        disks["attached" if row["attached"] else "unused"].append(
            [row["id"], volume, name, *read_disk(seen_by(node, row["file"]))])
    return disks


def disks_of_snapshot(node, folder):
    """Only the volume of a disk from outside tells whether the snapshot came before or after a move of that disk."""
    def row(name):
        path = f"{folder}/{name}"
        path = seen_by(node, os.readlink(path)) if os.path.islink(path) else path
        volume = os.path.relpath(path, seen_by(node, "")).split("/")[0]
        return [name, volume if name in outside else None, *read_disk(path)]
    stored = load(f"{folder}/vm.json")
    outside = [entry["file"] for entry in stored["disk_records"]["disks"] if entry.get("outside")]
    attached = stored["disks"]
    unused = [name for name in glob.glob("*.raw", root_dir=folder) if name not in attached]
    return {"attached": [row(name) for name in attached], "unused": [row(name) for name in unused]}


def observe_vms(node, rows, facts):
    for volume in VOLUMES:
        facts[f"{volume}/images"] = os.listdir(seen_by(node, f"{volume}/images"))
        for name in os.listdir(seen_by(node, f"{volume}/vms")):
            if not name.endswith(".lock"):  # empty; the next command for that name removes it
                facts[f"{volume}/vms/{name}"] = "left over"
    images = {os.path.relpath(path, seen_by(node, "")): attributes_of(path)
              for path in glob.glob(seen_by(node, "*/images/*"))}
    for row in rows:
        place = place_of(row["directory"])
        facts[place] = [row["id"], row["status"], row["node"], row["folder"] or "", sorted(row["tags"])]
        disks = ask(node, f"lunvm disk list {row['directory']} --json", row["id"], images,
                    os.listdir(seen_by(node, place)), contents(node, f"{place}/[dv]*.json"))
        facts[f"disks of {place}"] = disks_of_vm(node, row["directory"], disks)
        for folder in glob.glob(seen_by(node, f"{place}/.snapshots/*")):
            name = os.path.basename(folder)
            if not name.startswith(BASES):
                key = f"snapshot {name.split('-')[0]} of {place}"  # a schedule adds the time
                facts[key if key not in facts else name] = disks_of_snapshot(node, folder)


def observe_backups(node, facts):
    for path in glob.glob(seen_by(node, "*/.lunvm/backup-jobs/*.json")):
        for vm in load(path)["vms"]:
            facts[f"backup job of {vm['id']}"] = True
    for path in glob.glob(f"{ROOT}/vault/*/catalog.json"):
        catalog = load(path)
        if catalog["backups"]:
            facts.setdefault(f"backups of {catalog['vm_id']}", []).extend(
                backup["problem"] or backup["id"] for backup in catalog["backups"])


def observe_replication(node, rows, facts):
    for row in rows:
        if row["role"] == "primary":
            facts[f"replication of {row['id']}"] = place_of(row["directory"])
        elif states := glob.glob(seen_by(node, f"{row['directory']}/.snapshots/replica-*")):
            disks = disks_of_snapshot(node, max(states))
            facts[f"replica of {row['id']}"] = {kind: [disk[2:] for disk in disks[kind]] for kind in disks}


def observe(node):
    facts = {}
    vms = Process(node, "lunvm list --json --no-rates").answer()
    places = {row["id"]: row["directory"] for row in vms}
    observe_vms(node, vms, facts)
    observe_backups(node, facts)
    records = contents(node, "*/.replication/*/record.json")
    observe_replication(node, ask(node, "lunfs replicate list --json", records, records and places), facts)
    records = contents(node, "*/.lunvm/schedules/*.json")
    for row in ask(node, "lunfs schedule list --json", records, records and places):
        state = "new" if row["state"] == "overdue" else row["state"]  # no timer runs
        facts[f"schedule of {row['vm_id']}"] = [place_of(row["directory"]), state]
    return facts


def guest_counters(node, disk):
    """The numbers that tests/engines/counter_sector.S has written last. It stops if it reads a wrong one."""
    blocks = read_direct(seen_by(node, disk), 4096, 16 * 4096)[1]
    return [struct.unpack_from("<I", blocks, offset)[0] for offset in range(0, len(blocks), 4096)]


def remains(node):
    """The files that should be gone when all VMs are."""
    patterns = [".lunfs-annex/*", ".lunvm/transfers/*.json", ".lunvm/schedules/*.json", ".replication/*/record.json"]
    return [path for volume in VOLUMES for pattern in patterns
            for path in glob.glob(f"{volume}/{pattern}", root_dir=seen_by(node, ""))]
