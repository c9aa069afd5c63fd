# SPDX-License-Identifier: Apache-2.0
"""Rule 123: each change of a VM is killed, and fails, at each system call that changes a file.

After the next commands the VM is wholly as before or wholly as asked, exit status 0 means the latter, and no job
or hidden file is left; the partial copy of a move goes with --abandon. The arguments select changes.
With `running` the VM runs; with `short` the changes in JOBS are only killed, and only at each rename.
"""
import collections
import itertools
import re
import subprocess
import sys

import changes

IS_SHORT, IS_RUNNING = "short" in sys.argv, "running" in sys.argv
JOBS = ["delete", "delete-now", "restore", "rename", "disk-add", "disk-move", "relocate", "create", "declare"]
# A command waits for the children that change files, and sends to the supervisor.
WAITS = ("wait4", "sendto")
CALLS = "renameat,renameat2" + ("" if IS_SHORT else ",unlinkat,linkat,fsync,fsetxattr,ftruncate," + ",".join(WAITS))


def faults_at(call):
    return ["signal=KILL"] if IS_SHORT or call in WAITS else ["signal=KILL", "error=EIO"]


def attempt(change, fault):
    """Returns the exit status, the states before and after, and what is left over."""
    name = changes.make_vm(IS_RUNNING, is_deleted=change == "restore", has_outside=change == "revert-outside")
    before = None if fault else changes.observe(name)
    done = subprocess.run([*changes.traced(CALLS, "--follow-forks", *fault), *changes.command(change, name)],
                          capture_output=True, check=False)
    after, left = changes.observe(name), changes.list_leftovers()
    # A supervisor may still switch to the copy, so the job of a running VM's move stays with it.
    if left and change in ("disk-move", "relocate") and (IS_RUNNING or not any("/jobs/" in path for path in left)):
        subprocess.run([*changes.command(change, name), "--abandon"], capture_output=True, check=False)
        left = ["the VM has changed"] * (changes.observe(name) != after) + changes.list_leftovers()
    changes.clear()
    return done.returncode, before, after, left


def check(change):
    status, before, asked, left = attempt(change, [])
    calls = collections.Counter()  # strace counts them for each process
    made = re.findall(r"^(\d+) +(\w+)\(", changes.TRACE.read_text(), re.M)
    for (_, call), count in collections.Counter(made).items():
        calls[call] = max(calls[call], count)
    wrong = [] if status == 0 and before != asked and not left else [f"without a fault: {status}, {asked}, {left}"]
    outcomes = []
    for call, count in calls.items():
        for number, fault in itertools.product(range(1, count + 1), faults_at(call)):
            status, _, seen, left = attempt(change, [f"--inject={call}:{fault}:when={number}"])
            outcomes.append(seen)
            if left or seen not in ((asked,) if status == 0 else (before, asked)):
                state = {before: "as before", asked: "as asked"}.get(seen, seen)
                wrong.append(f"{fault} at {call} {number}: status {status}, {state}, left {left}")
    if not outcomes:
        wrong.append("the change has made none of the calls")
    if not IS_SHORT and change in JOBS and not {before, asked} <= set(outcomes):
        wrong.append("the faults did not fall on both sides of the commit")
    print(f"# {len(outcomes)} trials")
    print(*wrong, f"{'not ok' if wrong else 'ok'} steps: {change}{' while the VM runs' * IS_RUNNING}", sep="\n",
          flush=True)
    return not wrong


changes.prepare()
chosen = [word for word in sys.argv[1:] if word not in ("short", "running")]
everything = JOBS if IS_SHORT else changes.WHILE_RUNNING if IS_RUNNING else changes.CHANGES
sys.exit([check(change) for change in chosen or everything].count(False) > 0)
