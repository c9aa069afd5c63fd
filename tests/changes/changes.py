# SPDX-License-Identifier: Apache-2.0
"""The changes of a VM, a VM for each trial, and what a user can see afterwards."""
import itertools
import json
import os
import pathlib
import subprocess

VOLUME, SECOND = pathlib.Path(os.environ["VOLUME"]), pathlib.Path(os.environ["SECOND"])
TRACE = pathlib.Path(os.environ["RUN_DIR"], "trace")
ISO = VOLUME / "tools.iso"
ENGINE = "compact" if os.access("/dev/kvm", os.W_OK) else "qemu"

# {vm} is the VM's name.
CHANGES = {
    "create": ["create", f"{VOLUME}/vms/{{vm}} zwei", "--memory", "64M", "--disk", "1M", "--tag", "new"],
    "clone": ["clone", "{vm}", f"{VOLUME}/vms/{{vm}} zwei"],
    "delete": ["delete", "{vm}"],
    "delete-now": ["delete", "--now", "{vm}"],
    "restore": ["trash", "restore", "{vm}"],
    "rename": ["rename", "{vm}", "{vm} neu"],
    "relocate": ["relocate", "{vm}", str(SECOND)],
    "set": ["set", "{vm}", "--on-host-shutdown", "save"],
    "label": ["label", "{vm}", "--tag", "gold"],
    "protect": ["protect", "{vm}"],
    "cdrom": ["cdrom", "{vm}", str(ISO)],
    "disk-add": ["disk", "add", "{vm}", "2M"],
    "disk-resize": ["disk", "resize", "{vm}", "disk0.raw", "3M"],
    "disk-move": ["disk", "move", "{vm}", f"{VOLUME}/vms/{{vm}}", "--disk", "disk0.raw", "--format", "vhdx"],
    "disk-detach": ["disk", "detach", "{vm}", "disk0.raw"],
    "disk-delete": ["disk", "delete", "{vm}", "spare.raw"],
    "snapshot": ["snapshot", "create", "{vm}", "two"],
    "snapshot-delete": ["snapshot", "delete", "{vm}", "one"],
    "revert": ["snapshot", "revert", "{vm}", "one"],
    "revert-outside": ["snapshot", "revert", "{vm}", "one"],
    "declare": ["declare", "{vm}", "--tag", "silver", "--on-disk-loss", "stop", "--disk", "disk0.raw=4M",
                "--disk", "disk1.raw=1M"],
}
# The others are refused while the VM runs, or need a guest that releases a device.
WHILE_RUNNING = [change for change in CHANGES
                 if change not in ("create", "delete", "delete-now", "restore", "disk-detach", "revert",
                                   "revert-outside")]
NUMBERS = itertools.count()


def run(*words):
    return subprocess.run(list(map(str, words)), check=True, stdout=subprocess.PIPE, text=True).stdout


def ask(*words):
    return json.loads(run(*words, "--json"))


def command(change, name):
    return ["lunvm", *(word.format(vm=name) for word in CHANGES[change])]


def prepare():
    ISO.write_bytes(bytes(2048))
    (VOLUME / "first.iso").write_bytes(bytes(2048))
    run("lunvm", "create", VOLUME / "vms" / "neighbour", "--memory", "64M", "--disk", "1M")


def put(file, text):
    with file.open("r+b") as disk:
        disk.write(text)


def make_vm(is_running, is_deleted=False, has_outside=False):
    """It has two disks, an unused one, a CD, a schedule, and a snapshot from which it differs."""
    name = f"büro {next(NUMBERS)}"
    directory = VOLUME / "vms" / name
    run("lunvm", "create", directory, "--memory", "64M", "--disk", "1M", "--disk", "1M", "--cdrom",
        VOLUME / "first.iso", "--engine", ENGINE, "--firmware", pathlib.Path(os.environ["BUILD"], "tests/payload.rom"))
    disks = [directory / "disk0.raw", *(volume / "outside.raw" for volume in (VOLUME, SECOND) if has_outside)]
    for disk in disks[1:]:
        disk.unlink(missing_ok=True)
        disk.write_bytes(bytes(4096))
        run("lunvm", "disk", "add", name, disk)
    for disk in disks:
        put(disk, b"data-old")
    run("lunvm", "snapshot", "create", name, "one")
    for disk in disks:
        put(disk, b"data-new")
    run("lunvm", "set", name, "--memory", "128M")
    (directory / "spare.raw").write_bytes(bytes(4096))
    subprocess.run(["lunfs", "schedule", "add", directory, "--name", "daily", "--interval", "1d", "--keep", "3"],
                   check=True, capture_output=True)
    if is_running:
        run("lunvm", "start", name)
    if is_deleted:
        run("lunvm", "delete", name)
    return name


def list_vms():
    return [vm for vm in ask("lunvm", "list", "--no-rates") if vm["name"] != "neighbour"]


def describe_disk(disk):
    file = pathlib.Path(disk["file"])
    content = file.read_bytes()
    ages = [age for age in ("old", "new") if f"data-{age}".encode() in content]
    return str(file), disk["attached"], disk["capacity_bytes"], ages


def describe(row):
    directory = pathlib.Path(row["directory"])
    stored = json.loads((directory / "vm.json").read_text())
    return {"directory": str(directory), "state": row["state"], "tags": row["tags"],
            "protected": row.get("delete_protection", False),
            "settings": [stored.get(name) for name in ("memory_bytes", "on_host_shutdown", "on_disk_loss", "cdrom")],
            "disks": [describe_disk(disk) for disk in ask("lunvm", "disk", "list", directory)],
            "snapshots": [snapshot["name"] for snapshot in ask("lunvm", "snapshot", "list", directory)]}


def observe(name):
    """A change of a neighbour tries each job once, and one of the VM itself tries it again."""
    run("lunvm", "notes", "neighbour", "seen")
    for row in list_vms():
        run("lunvm", "notes", row["directory"], "seen")
    state = {"vms": [describe(row) for row in list_vms()],
             "trash": [vm["directory"] for vm in ask("lunvm", "trash", "list")],
             "schedules": [job["directory"] for job in ask("lunfs", "schedule", "list")]}
    return json.dumps(state, ensure_ascii=False).replace(name, "VM").replace(str(VOLUME.parent), "")


def list_leftovers():
    patterns = (".*.partial", ".lunvm/jobs/*.json*", ".lunvm/transfers/*.json", "vms/.*", "vms/*/.*.partial",
                "vms/*/.*.clone-*", "vms/*/.snapshots/.reverting", "vms/*/.snapshots/.*.partial")
    return [str(path) for volume in (VOLUME, SECOND) for pattern in patterns for path in volume.glob(pattern)]


def clear():
    for row in list_vms():
        if row["node"]:
            run("lunvm", "stop", "--force", row["directory"])
        if row.get("delete_protection"):
            run("lunvm", "protect", "--off", row["directory"])
        run("lunvm", "delete", "--now", row["directory"])
    run("lunvm", "trash", "empty")
    subprocess.run(["rm", "-rf", *list_leftovers()], check=True)


def traced(calls, *options):
    return ["strace", "-qq", "-o", TRACE, f"--trace={calls}", *options]
