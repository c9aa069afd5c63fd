# SPDX-License-Identifier: Apache-2.0
"""Rule 123: each change of a stopped VM is killed, and fails, at each system call that changes a file.

After the next commands the VM is wholly as before or wholly as asked, exit status 0 means the latter, and no job
is left. The arguments select changes; with `short`, all are only killed, and only at each rename.
"""
import collections
import itertools
import json
import os
import pathlib
import re
import subprocess
import sys

VOLUME, SECOND = pathlib.Path(os.environ["VOLUME"]), pathlib.Path(os.environ["SECOND"])
TRACE = pathlib.Path(os.environ["RUN_DIR"], "trace")
IS_SHORT = sys.argv[1:] == ["short"]
CALLS = "renameat,renameat2" + ("" if IS_SHORT else ",unlinkat,linkat,fsync,fsetxattr")
FAULTS = ["signal=KILL"] if IS_SHORT else ["signal=KILL", "error=EIO"]
# What is done to the VM first, and the change. {vm} is its name.
CHANGES = {
    "delete": (None, ["delete", "{vm}"]),
    "delete-now": (None, ["delete", "--now", "{vm}"]),
    "restore": (["delete", "{vm}"], ["trash", "restore", "{vm}"]),
    "rename": (None, ["rename", "{vm}", "{vm} neu"]),
    "disk-add": (None, ["disk", "add", "{vm}", "2M"]),
    "disk-move": (None, ["disk", "move", "{vm}", f"{VOLUME}/vms/{{vm}}", "--format", "vhdx"]),
    "relocate": (None, ["relocate", "{vm}", str(SECOND)]),
}
NUMBERS = itertools.count()


def run(*words):
    return subprocess.run(list(map(str, words)), check=True, stdout=subprocess.PIPE, text=True).stdout


def ask(*words):
    return json.loads(run(*words, "--json"))


def make_vm(first):
    name = f"büro {next(NUMBERS)}"
    directory = VOLUME / "vms" / name
    run("lunvm", "create", directory, "--memory", "64M", "--disk", "1M")
    with (directory / "disk0.raw").open("r+b") as disk:
        disk.write(b"data")
    run("lunvm", "snapshot", "create", name, "one")
    subprocess.run(["lunfs", "schedule", "add", directory, "--name", "daily", "--interval", "1d", "--keep", "3"],
                   check=True, capture_output=True)
    if first:
        run("lunvm", *(word.format(vm=name) for word in first))
    return name


def list_vms():
    return [vm["directory"] for vm in ask("lunvm", "list") if vm["name"] != "neighbour"]


def describe(directory):
    disks = [(pathlib.Path(disk["file"]).name, disk["attached"], b"data" in pathlib.Path(disk["file"]).read_bytes())
             for disk in ask("lunvm", "disk", "list", directory)]
    return directory, disks, [snapshot["name"] for snapshot in ask("lunvm", "snapshot", "list", directory)]


def observe(name):
    """A change of a neighbour tries each job once, and one of the VM itself tries it again."""
    run("lunvm", "notes", "neighbour", "seen")
    directories = list_vms()
    for directory in directories:
        run("lunvm", "notes", directory, "seen")
    state = {"vms": [describe(directory) for directory in directories],
             "trash": [vm["directory"] for vm in ask("lunvm", "trash", "list")],
             "schedules": [job["directory"] for job in ask("lunfs", "schedule", "list")]}
    return json.dumps(state, ensure_ascii=False).replace(name, "VM")


def list_leftovers():
    return [str(path) for pattern in (".lunvm/jobs/*.json*", "vms/.*.partial") for path in VOLUME.glob(pattern)]


def clear():
    for directory in list_vms():
        run("lunvm", "delete", "--now", directory)
    run("lunvm", "trash", "empty")


def attempt(change, fault):
    """Returns the exit status, the states before and after, and what is left over."""
    first, words = CHANGES[change]
    name = make_vm(first)
    before = None if fault else observe(name)
    done = subprocess.run(["strace", "-qq", "-o", TRACE, f"--trace={CALLS}", *fault, "lunvm",
                           *(word.format(vm=name) for word in words)], capture_output=True, check=False)
    after, left = observe(name), list_leftovers()
    clear()
    return done.returncode, before, after, left


def check(change):
    status, before, asked, left = attempt(change, [])
    calls = collections.Counter(re.findall(r"^(\w+)\(", TRACE.read_text(), re.M))
    wrong = [] if status == 0 and before != asked and not left else [f"without a fault: {status}, {asked}, {left}"]
    outcomes = set()
    for call, count in calls.items():
        for number, fault in itertools.product(range(1, count + 1), FAULTS):
            status, _, seen, left = attempt(change, [f"--inject={call}:{fault}:when={number}"])
            outcomes.add(seen)
            if left or seen not in ((asked,) if status == 0 else (before, asked)):
                wrong.append(f"{fault} at {call} {number}: status {status}, {seen}, left {left}")
    if not (IS_SHORT or {before, asked} <= outcomes):
        wrong.append("the faults did not fall on both sides of the commit")
    print(f"# {len(FAULTS) * calls.total()} trials")
    print(*wrong, f"{'not ok' if wrong else 'ok'} steps: {change}", sep="\n", flush=True)
    return not wrong


run("lunvm", "create", VOLUME / "vms" / "neighbour", "--memory", "64M", "--disk", "1M")
sys.exit([check(change) for change in (CHANGES if IS_SHORT else sys.argv[1:] or CHANGES)].count(False) > 0)
