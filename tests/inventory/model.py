# SPDX-License-Identifier: Apache-2.0
"""What the cluster should have. A value that the product chooses, such as an ID, is unknown until it is first seen."""
import copy
import dataclasses
import itertools
from dataclasses import dataclass, field

VOLUMES = ["one", "two"]
BACKUPS_KEPT, BACKUPS_IN_CHAIN = 2, 2

_numbers = itertools.count()


class Impossible(Exception):
    """The command cannot succeed in this state."""


class Fault(Exception):
    """The product has done something wrong."""


def need(condition):
    if not condition:
        raise Impossible


def unknown(kind):
    return f"?{kind}{next(_numbers)}"


def is_unknown(value, kind=""):
    return isinstance(value, str) and value.startswith("?" + kind)


@dataclass
class Disk:
    size: int
    content: int = 0
    attached: bool = True
    volume: str = None  # in whose images/ it lies; None: in the VM's directory
    file: str = field(default_factory=lambda: unknown("file"))
    id: str = field(default_factory=lambda: unknown("id"))


@dataclass
class Backup:
    disks: list
    folder: str
    tags: list
    id: str = field(default_factory=lambda: unknown("id"))
    is_certain: bool = True  # otherwise it was taken in a race, and nothing that is observed tells its contents


@dataclass
class Vm:
    volume: str
    name: str
    disks: list  # the attached ones are in their order
    folder: str = ""
    tags: list = field(default_factory=list)
    id: str = field(default_factory=lambda: unknown("id"))
    host: str = None  # None: it is stopped
    snapshots: dict = field(default_factory=dict)  # the disks of each, by name
    schedule: str = None  # "new" until it has taken its snapshot, then "ok"
    has_backup_job: bool = False
    backups: list = field(default_factory=list)
    is_replicated: bool = False
    replica: list = None  # the disks of its newest state

    def disk(self, disk_id):
        found = [disk for disk in self.disks if disk.id == disk_id]
        need(found)
        return found[0]

    def freeze(self):
        """The disks as a snapshot has them: one from outside gets a name in the directory."""
        return [dataclasses.replace(disk, file=unknown("file") if disk.volume else disk.file) for disk in self.disks]


@dataclass
class World:
    vms: dict = field(default_factory=dict)  # by ID
    deleted: dict = field(default_factory=dict)  # those that have left a backup job or a replica
    images: list = field(default_factory=list)  # the disks in images/ that no VM owns

    def vm(self, vm_id):
        need(vm_id in self.vms)
        return self.vms[vm_id]

    def is_free(self, volume, name):
        return all((vm.volume, vm.name) != (volume, name) for vm in self.vms.values())

    def add(self, vm):
        need(self.is_free(vm.volume, vm.name))
        self.vms[vm.id] = vm

    def ever(self):
        return {**self.vms, **self.deleted}

    def files_in_images(self, volume):
        disks = self.images + [disk for vm in self.vms.values() for disk in vm.disks]
        return [disk.file for disk in disks if disk.volume == volume]

    def after(self, *effects):
        world = copy.deepcopy(self)
        for effect in effects:
            effect(world)
        return world


def copies_of(disks):
    """The disks of a clone or a restored VM."""
    return [Disk(disk.size, disk.content, disk.attached) for disk in disks]
