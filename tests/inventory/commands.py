# SPDX-License-Identifier: Apache-2.0
"""The commands. Each function makes one for a VM, with its effect on the model as the manual describes it.

need() in an effect says when the product must refuse. need() outside says when the test does not try the command.
"""
import copy
import glob
import os
from dataclasses import dataclass, replace

from cluster import FOLDERS, MIB, NODES, ROOT, VM_NAMES, seen_by, write_disk
from model import (BACKUPS_IN_CHAIN, BACKUPS_KEPT, VOLUMES, Backup, Disk, Impossible, Vm, copies_of, need, unknown)

SNAPSHOTS = ["x", "y"]
VMS_MAX, DISKS_MAX, DELETED_MAX = 3, 4, 2
ALL_STEPS = ("one", "two", "killed", "full")
COPYING = ("snapshot", "back_up", "replicate", "clone")  # they copy a VM's disks as these are at one moment
MAKERS = {}


@dataclass
class Command:
    line: str
    effect: callable
    steps: tuple = ALL_STEPS  # the kinds of step in which it can be
    preparation: callable = None  # what the administrator does before, with the node; its effect is `prepared`
    prepared: callable = None
    halfway: callable = None  # the effect that it may have if it fails or is killed
    rest: callable = None  # the effect that completes `halfway`; a copy of the VM may be taken between the two
    abandon: str = None  # the option that removes what it leaves then
    verb: str = None
    node: str = None
    vm: str = None


def command(weight):
    def register(maker):
        MAKERS[maker] = weight
        return maker
    return register


class Choice:
    """The state in which a command is made, and its random arguments."""

    def __init__(self, random, world, vm):
        self.random, self.world, self._vm = random, world, vm
        self.node = random.choice(NODES)

    def of(self, values):
        values = list(values)
        need(values)
        return self.random.choice(values)

    @property
    def vm(self):
        need(self._vm)
        return self._vm

    @property
    def path(self):
        return directory(self.vm.volume, self.vm.name)

    def address(self):
        is_unique = [vm.name for vm in self.world.vms.values()].count(self.vm.name) == 1
        return self.of([self.vm.id, self.path] + [self.vm.name] * is_unique)

    def disk(self, attached):
        return self.of(disk for disk in self.vm.disks if disk.attached == attached)

    def size(self):
        return MIB + 4096 * self.random.randrange(256)

    def content(self):
        return self.random.getrandbits(32)

    def new_name(self):
        need(len(self.world.vms) < VMS_MAX)
        return self.of(VM_NAMES)

    def spare_guest(self):
        """The snapshot of a running VM waits 1 s for a guest agent, so most of them are left out."""
        need(not self.vm.host or self.random.random() < 0.25)

    def snapshot(self):
        """Its name in the model, and on the volume."""
        name = self.of(self.vm.snapshots)
        return name, glob.glob(name + "*", root_dir=seen_by(self.node, f"{self.path}/.snapshots"))[0]

    def changing(self, line, change, **more):
        """A command whose effect is change(vm)."""
        return Command(line, lambda world: change(world.vm(self.vm.id)), **more)


def directory(volume, name):
    return f"{ROOT}/{volume}/vms/{name}"


def file_of(vm, disk):
    return f"{ROOT}/{disk.volume}/images/{disk.file}" if disk.volume else f"{directory(vm.volume, vm.name)}/{disk.file}"


def other(volume):
    return VOLUMES[1 - VOLUMES.index(volume)]


def job_of(vm):
    return f"job-{vm.id[:8]}"


# --- VMs ---

@command(6)
def create(choice):
    volume, name, size = choice.of(VOLUMES), choice.new_name(), choice.size()
    return Command(f"lunvm create {directory(volume, name)} --engine qemu --memory 64M --image {ROOT}/guest.raw "
                   f"--image-size {size}", lambda world: world.add(Vm(volume, name, [Disk(size)])))


@command(2.5)
def delete(choice):
    def effect(world):
        vm = world.vm(choice.vm.id)
        need(not vm.host)
        world.images += [disk for disk in vm.disks if disk.volume]
        del world.vms[vm.id]
        if vm.has_backup_job or vm.replica:
            world.deleted[vm.id] = vm
    need(len(choice.world.deleted) < DELETED_MAX)
    return Command(f"lunvm delete {choice.path}", effect)


@command(6)
def rename(choice):
    volume, name = choice.vm.volume, choice.of(VM_NAMES)

    def effect(world):
        vm = world.vm(choice.vm.id)
        need(vm.volume == volume and world.is_free(volume, name))
        vm.name = name
    return Command(f"lunvm rename {choice.address()} {directory(volume, name)}", effect)


@command(6)
def relocate(choice):
    volume, name = other(choice.vm.volume), choice.of(VM_NAMES)

    def effect(world):
        vm = world.vm(choice.vm.id)
        need(world.is_free(volume, name) or (vm.volume, vm.name) == (volume, name))
        vm.volume, vm.name = volume, name
        vm.disks = [replace(disk, volume=None) for disk in vm.freeze()]
        for disks in vm.snapshots.values():
            for disk in disks:
                disk.volume = disk.volume and volume
    return Command(f"lunvm relocate {choice.vm.id} {directory(volume, name)}", effect, abandon="--abandon")


@command(4)
def clone(choice):
    volume, name = choice.vm.volume, choice.new_name()

    def effect(world):
        vm = world.vm(choice.vm.id)
        world.add(Vm(volume, name, copies_of([disk for disk in vm.disks if disk.attached]), vm.folder, list(vm.tags)))
    return Command(f"lunvm clone {choice.address()} {directory(volume, name)}", effect)


@command(4)
def copy_directory(choice):
    """The copy of a VM that has a disk elsewhere would share that disk."""
    vm, name, has_snapshots = choice.vm, choice.new_name(), choice.of([False, True])
    volume = choice.of(VOLUMES) if has_snapshots else vm.volume
    need(not vm.host and not any(disk.volume for disk in vm.disks if disk.attached))
    need(not has_snapshots or all(disk.volume in (None, vm.volume) for each in vm.snapshots.values() for disk in each))

    def effect(world):
        ids = {}

        def renewed(disks):
            return [replace(disk, id=ids.setdefault(disk.id, unknown("id"))) for disk in disks]
        twin = Vm(volume, name, renewed(disk for disk in vm.disks if not disk.volume), vm.folder, list(vm.tags))
        for snapshot, disks in vm.snapshots.items() if has_snapshots else ():
            twin.snapshots[snapshot] = [replace(disk, volume=disk.volume and volume) for disk in renewed(disks)]
        world.add(twin)
    program = "cp -a" if has_snapshots else "lunfs clone"
    return Command(f"{program} {choice.path} {directory(volume, name)}", effect, steps=("one",))


@command(3)
def label(choice):
    folder, tag, untag = choice.of(FOLDERS), *choice.random.sample(["red", "green", "blue"], 2)

    def change(vm):
        vm.folder, vm.tags = folder, sorted({tag, *vm.tags} - {untag})
    return choice.changing(f"lunvm label {choice.address()} --folder {folder} --tag {tag} --untag {untag}", change)


@command(0.7)
def start(choice):
    def change(vm):
        need(not vm.host)
        vm.host = choice.node
    return choice.changing(f"lunvm start {choice.address()}", change)


@command(8)
def stop(choice):
    def change(vm):
        vm.host = None
    need(choice.vm.host)
    return choice.changing(f"lunvm stop {choice.address()} --force", change)


@command(4)
def migrate(choice):
    host = choice.of(NODES)

    def change(vm):
        need(vm.host not in (None, host))
        vm.host = host
    return choice.changing(f"lunvm migrate {choice.address()} {host}", change)


# --- disks ---

@command(12)
def write(choice):
    disk, content = choice.of(choice.vm.disks), choice.content()
    need(not choice.vm.host)

    def prepared(world):
        world.vm(choice.vm.id).disk(disk.id).content = content
    return Command("true", lambda world: None, steps=("one",), prepared=prepared,
                   preparation=lambda node: write_disk(seen_by(node, file_of(choice.vm, disk)), content))


@command(3)
def attach_new(choice):
    size = choice.size()
    need(len(choice.vm.disks) < DISKS_MAX)

    def rest(world):
        world.vm(choice.vm.id).disks[-1].attached = True
    return choice.changing(f"lunvm attach {choice.address()} --disk {size}", lambda vm: vm.disks.append(Disk(size)),
                           halfway=lambda world: world.vm(choice.vm.id).disks.append(Disk(size, attached=False)),
                           rest=rest)


@command(4)
def attach_image(choice):
    image = Disk(choice.size(), choice.content(), volume=choice.of(VOLUMES), file=choice.of(["data.raw", "disk1.raw"]))
    path = file_of(None, image)
    need(len(choice.vm.disks) < DISKS_MAX and image.file not in choice.world.files_in_images(image.volume))

    def effect(world):
        need(image in world.images)
        world.images.remove(image)
        world.vm(choice.vm.id).disks.append(copy.copy(image))
    return Command(f"lunvm attach {choice.address()} --disk {path}", effect,
                   preparation=lambda node: write_disk(seen_by(node, path), image.content, image.size),
                   prepared=lambda world: world.images.append(image))


@command(2)
def attach_unused(choice):
    chosen = choice.disk(attached=False)

    def change(vm):  # by its path, because a revert may give it another ID
        found = [disk for disk in vm.disks if (disk.volume, disk.file) == (chosen.volume, chosen.file)]
        need(found and not found[0].attached)
        disk = found[0]
        vm.disks.remove(disk)
        vm.disks.append(replace(disk, attached=True))
    return choice.changing(f"lunvm attach {choice.address()} --disk {file_of(choice.vm, chosen)}", change)


@command(12)
def attach_of_other(choice):
    """An unused disk in images/ changes hands."""
    owner = choice.of(vm for vm in choice.world.vms.values() if vm.id != choice.vm.id)
    chosen = choice.of(disk for disk in owner.disks if disk.volume and not disk.attached)
    need(all(disk.id != chosen.id for disk in choice.vm.disks))  # a revert has brought back one that it had given away

    def effect(world):
        disk = world.vm(owner.id).disk(chosen.id)
        world.vm(owner.id).disks.remove(disk)
        world.vm(choice.vm.id).disks.append(replace(disk, attached=True))
    return Command(f"lunvm attach {choice.address()} --disk {file_of(owner, chosen)}", effect,
                   steps=("one", "killed", "full"))


@command(6)
def detach(choice):
    """The guest would not let go of a disk, and needs its first one."""
    chosen = choice.of([disk for disk in choice.vm.disks if disk.attached][1:])
    need(not choice.vm.host)

    def change(vm):
        need(vm.disk(chosen.id).attached)
        vm.disk(chosen.id).attached = False
    return choice.changing(f"lunvm detach {choice.address()} --disk {chosen.id}", change)


@command(6)
def delete_disk(choice):
    chosen = choice.disk(attached=False)

    def change(vm):
        need(not vm.disk(chosen.id).attached)
        vm.disks.remove(vm.disk(chosen.id))
    return choice.changing(f"lunvm disk delete {choice.address()} {chosen.id}", change)


@command(2)
def resize(choice):
    chosen = choice.disk(attached=True)
    size = chosen.size + 4096 * choice.random.randrange(1, 16)

    def change(vm):
        need(vm.disk(chosen.id).size <= size)
        vm.disk(chosen.id).size = size
    return choice.changing(f"lunvm resize {choice.address()} {chosen.id} {size}", change)


@command(4)
def move_storage(choice):
    chosen = choice.disk(attached=True)
    volume = other(chosen.volume or choice.vm.volume)
    need(len(choice.vm.disks) <= DISKS_MAX and chosen.file not in choice.world.files_in_images(volume))

    def halfway(world):
        disk = world.vm(choice.vm.id).disk(chosen.id)
        need(disk.attached)
        old = replace(disk, attached=False, id=unknown("id"))
        if disk.volume != volume:
            disk.volume, disk.file = volume, unknown("file")
        world.vm(choice.vm.id).disks.append(old)

    def rest(world):
        old = world.vm(choice.vm.id).disks.pop()
        if old.volume not in (None, volume):  # only a file in the VM's directory is removed
            world.images.append(old)

    def effect(world):
        halfway(world)
        rest(world)
    return Command(f"lunvm move-storage {choice.address()} {ROOT}/{volume}/images --disk {chosen.id}", effect,
                   abandon="--abandon", halfway=halfway, rest=rest)


@command(20)
def remove_image(choice):
    image = choice.of(choice.world.images)
    return Command(f"rm {file_of(None, image)}", lambda world: world.images.remove(image), steps=("one",))


# --- snapshots ---

@command(8)
def snapshot(choice):
    name = choice.of(SNAPSHOTS)
    choice.spare_guest()

    def change(vm):
        need(name not in vm.snapshots)
        vm.snapshots[name] = vm.freeze()
    return choice.changing(f"lunvm snapshot create {choice.address()} {name}", change)


@command(4)
def delete_snapshot(choice):
    name, stored = choice.snapshot()
    return choice.changing(f"lunvm snapshot delete {choice.address()} {stored}",
                           lambda vm: need(vm.snapshots.pop(name, None)))


@command(6)
def revert(choice):
    name, stored = choice.snapshot()
    need(len(choice.vm.disks) <= DISKS_MAX + 1)

    def change(vm):
        need(not vm.host and name in vm.snapshots)
        outside = {(disk.id, disk.volume): disk.file for disk in vm.disks if disk.volume}
        reverted = [replace(disk, file=outside[disk.id, disk.volume]) if (disk.id, disk.volume) in outside
                    else replace(disk, volume=None) for disk in vm.snapshots[name]]
        replaced = [(disk.id, disk.volume, disk.file) for disk in reverted]
        ids, names = [disk.id for disk in reverted], [disk.file for disk in vm.snapshots[name]]
        vm.disks = reverted + [replace(disk, attached=False, id=unknown("id") if disk.id in ids else disk.id,
                                       file=unknown("file") if disk.file in names and not disk.volume else disk.file)
                               for disk in vm.disks if (disk.id, disk.volume, disk.file) not in replaced]
    return choice.changing(f"lunvm snapshot revert {choice.address()} {stored}", change)


@command(1.5)
def schedule(choice):
    def change(vm):
        vm.schedule = "new"
    need(not choice.vm.schedule and "auto" not in choice.vm.snapshots)
    return choice.changing(f"lunfs schedule add {choice.path} --interval 365d --keep 1", change)


@command(0.5)
def unschedule(choice):
    def change(vm):
        need(vm.schedule)
        vm.schedule = None
    return choice.changing(f"lunfs schedule remove {choice.path}", change)


@command(1.5)
def run_schedules(choice):
    """A schedule that has failed waits for minutes, so it gets no reason to."""
    def effect(world):
        for vm in world.vms.values():
            if vm.schedule == "new":
                vm.schedule, vm.snapshots["auto"] = "ok", vm.freeze()
    need(choice.vm.schedule)
    choice.spare_guest()
    return Command("lunfs schedule run-due", effect, steps=("one", "killed"))


# --- backups and replicas ---

@command(2)
def add_backup_job(choice):
    def effect(world):
        vm = world.vms.get(choice.vm.id)
        need(vm and not vm.has_backup_job)
        vm.has_backup_job = True
    return Command(f"lunvm backup-job add {job_of(choice.vm)} --place vault --vm {choice.address()} "
                   f"--interval 365d --keep {BACKUPS_KEPT} --full-every {BACKUPS_IN_CHAIN}", effect,
                   steps=("one", "killed", "full"))


@command(6)
def back_up(choice):
    def effect(world):
        vm = world.vm(choice.vm.id)
        need(vm.has_backup_job)
        vm.backups.append(Backup(vm.freeze(), vm.folder, list(vm.tags)))
    choice.spare_guest()
    return Command(f"lunvm backup-job run {job_of(choice.vm)}", effect, halfway=effect)


@command(6)
def restore(choice):
    backup = choice.of(backup for vm in choice.world.ever().values() for backup in vm.backups if backup.is_certain)
    volume, name = choice.of(VOLUMES), choice.new_name()
    return Command(f"lunvm catalog restore vault {backup.id} {directory(volume, name)} --copy",
                   lambda world: world.add(Vm(volume, name, copies_of(backup.disks), backup.folder, list(backup.tags))))


@command(2)
def add_replication(choice):
    def change(vm):
        vm.is_replicated = True
    need(not choice.vm.is_replicated)
    return choice.changing(f"lunfs replicate add {choice.path} dr:{ROOT}/site/{choice.vm.id} --keep 1", change)


@command(6)
def replicate(choice):
    def effect(world):
        vm = world.vm(choice.vm.id)
        need(vm.is_replicated)
        vm.replica = vm.freeze()
    return Command(f"lunfs replicate run {choice.path}", effect, halfway=effect)


@command(2)
def purge(choice):
    """Of a deleted VM. Its job runs once more, and must back up no namesake."""
    vm = choice.of(choice.world.deleted.values())
    return Command(f"{os.path.dirname(__file__)}/purge {vm.id} {job_of(vm) if vm.has_backup_job else ''}",
                   lambda world: world.deleted.pop(vm.id), steps=("one",))


# --- the choice ---

def make(maker, random, world, vm):
    """Raises Impossible unless the command should succeed now."""
    choice = Choice(random, world, vm)
    made = maker(choice)
    world.after(made.prepared or (lambda world: None), made.effect)
    return replace(made, verb=maker.__name__, node=choice.node, vm=vm and vm.id)


def choose(random, world, step, vm=None):
    """A command for this kind of step, and for `vm` if that is given."""
    while True:
        maker = random.choices(list(MAKERS), list(MAKERS.values()))[0]
        try:
            made = make(maker, random, world, vm or random.choice(list(world.vms.values()) or [None]))
        except Impossible:
            continue
        if step in made.steps:
            return made
