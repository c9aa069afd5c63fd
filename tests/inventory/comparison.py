# SPDX-License-Identifier: Apache-2.0
"""Compares the model with what observation.py has seen, and fills in the model's unknown values."""
import dataclasses

from model import BACKUPS_IN_CHAIN, BACKUPS_KEPT, VOLUMES, is_unknown


class Unordered(list):
    pass


class Retained(list):
    """Backups, of which the job deletes the oldest."""


def listed(disks, *members):
    def row(disk):
        return [getattr(disk, member) for member in members]
    return {"attached": [row(disk) for disk in disks if disk.attached],
            "unused": Unordered(row(disk) for disk in disks if not disk.attached)}


def facts_of(world):
    """In the form of observation.observe()."""
    facts = {f"{volume}/images": Unordered(world.files_in_images(volume)) for volume in VOLUMES}
    for vm in world.vms.values():
        place = f"{vm.volume}/vms/{vm.name}"
        facts[place] = [vm.id, "running" if vm.host else "stopped", vm.host, vm.folder, sorted(vm.tags)]
        facts[f"disks of {place}"] = listed(vm.disks, "id", "volume", "file", "size", "content")
        for name, disks in vm.snapshots.items():
            facts[f"snapshot {name} of {place}"] = listed(disks, "file", "volume", "size", "content")
        if vm.schedule:
            facts[f"schedule of {vm.id}"] = [place, vm.schedule]
        if vm.is_replicated:
            facts[f"replication of {vm.id}"] = place
    for vm in world.ever().values():
        if vm.has_backup_job:
            facts[f"backup job of {vm.id}"] = True
        if vm.backups:
            facts[f"backups of {vm.id}"] = Retained(backup.id for backup in vm.backups)
        if vm.replica:
            facts[f"replica of {vm.id}"] = listed(vm.replica, "size", "content")
    return facts


def unify(wanted, seen, learned):
    """`learned` with the unknown values that make the two equal, or None."""
    if is_unknown(wanted):
        return {**learned, wanted: seen} if learned.get(wanted, seen) == seen else None
    if isinstance(wanted, dict) and isinstance(seen, dict) and wanted.keys() == seen.keys():
        return unify(list(wanted.values()), [seen[key] for key in wanted], learned)
    if not isinstance(wanted, list) or not isinstance(seen, list):
        return learned if wanted == seen else None
    if isinstance(wanted, Retained) and BACKUPS_KEPT <= len(seen) <= BACKUPS_KEPT + BACKUPS_IN_CHAIN:
        wanted = wanted[-len(seen):]
    if not wanted or not seen:
        return learned if len(wanted) == len(seen) else None
    is_unordered = isinstance(wanted, Unordered)
    rest = Unordered(wanted[1:]) if is_unordered else wanted[1:]
    for i in range(len(seen) if is_unordered else 1):
        more = unify(wanted[0], seen[i], learned)
        if more is not None and (more := unify(rest, seen[:i] + seen[i + 1:], more)) is not None:
            return more
    return None


def substitute(value, learned):
    if dataclasses.is_dataclass(value):
        return type(value)(**substitute(vars(value), learned))
    if isinstance(value, dict):
        return {substitute(key, learned): substitute(member, learned) for key, member in value.items()}
    if isinstance(value, list):
        return [substitute(element, learned) for element in value]
    return learned.get(value, value)


def compare(world, seen, used_ids):
    """The world with what was learned, and the differences. Without any, `used_ids` gets the new IDs."""
    facts, learned, differences = facts_of(world), {}, []
    for key in sorted(facts.keys() | seen.keys()):
        more = unify(facts.get(key), seen.get(key), learned)
        if more is None:
            differences.append(f"{key}\n    is  {seen.get(key)}\n    not {facts.get(key)}")
        else:
            learned = more
    new_ids = [value for name, value in learned.items() if is_unknown(name, "id")]
    differences += [f"the ID {value} is not new" for value in new_ids if value in used_ids or new_ids.count(value) > 1]
    if differences:
        return None, differences
    used_ids.update(new_ids)
    world = substitute(world, learned)
    for vm in world.ever().values():
        vm.backups = [backup for backup in vm.backups if backup.id in seen[f"backups of {vm.id}"]]
    return world, []
