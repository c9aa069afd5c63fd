# SPDX-License-Identifier: Apache-2.0
"""Rule 123: each change of a VM meets each other one, while it is held at a step that the seed chooses.

The result is that of the commands that have succeeded, one after the other in some order. The arguments select
pairs such as rename,snapshot; a number takes so many at random. With `running` the VM runs.
"""
import functools
import itertools
import os
import random
import re
import signal
import subprocess
import sys
import time

import changes

IS_RUNNING = "running" in sys.argv
CALLS = "renameat,renameat2,unlinkat,fsync,ftruncate,wait4,sendto"
OVERTAKING_S = 0.7  # a second command that takes longer is taken to wait for the first
RANDOM = random.Random(os.environ["SEED"])


def finish(name):
    seen = changes.observe(name), changes.list_leftovers()
    changes.clear()
    return seen


@functools.cache
def one_after_the_other(*order):
    """The state, or None if one is refused; and the calls of the last."""
    name = changes.make_vm(IS_RUNNING)
    changes.TRACE.write_text("")
    is_done = all(subprocess.run([*changes.traced(CALLS), *changes.command(change, name)], capture_output=True,
                                 check=False).returncode == 0 for change in order)
    state, _ = finish(name)
    return state if is_done else None, re.findall(r"^(\w+)\(", changes.TRACE.read_text(), re.M)


def start(words):
    return subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, process_group=0)


def meet(first, second):
    calls = one_after_the_other(first)[1]
    index = RANDOM.randrange(len(calls))
    step = f"{calls[index]}:signal=STOP:when={calls[:index + 1].count(calls[index])}"
    name = changes.make_vm(IS_RUNNING)
    changes.TRACE.write_text("")
    held = start([*changes.traced(CALLS, f"--inject={step}"), *changes.command(first, name)])
    while held.poll() is None and "stopped by SIGSTOP" not in changes.TRACE.read_text():
        time.sleep(0.005)
    other = start(changes.command(second, name))
    try:
        other.wait(OVERTAKING_S)
    except subprocess.TimeoutExpired:
        pass
    if held.poll() is None:
        os.killpg(held.pid, signal.SIGCONT)
    said = [process.communicate(timeout=120)[1].strip() for process in (held, other)]
    done = [change for change, process in ((first, held), (second, other)) if process.returncode == 0]
    seen, left = finish(name)
    if done and not left and any(seen == one_after_the_other(*order)[0] for order in itertools.permutations(done)):
        return []
    return [f"{first}, held at {step}, and {second}: done {done}, said {said}, left {left}\n  {seen}"]


changes.prepare()
# These two need another kind of VM.
names = [name for name in (changes.WHILE_RUNNING if IS_RUNNING else changes.CHANGES)
         if name not in ("restore", "revert-outside")]
pairs = [tuple(word.split(",")) for word in sys.argv[1:] if "," in word] or list(itertools.product(names, repeat=2))
for count in filter(str.isdigit, sys.argv[1:]):
    pairs = sorted(RANDOM.sample(pairs, int(count)))
failures = 0
for change, group in itertools.groupby(pairs, lambda pair: pair[0]):
    wrong = [problem for pair in group for problem in meet(*pair)]
    failures += len(wrong)
    print(*wrong, f"{'not ok' if wrong else 'ok'} pairs: {change} meets the others{' while the VM runs' * IS_RUNNING}",
          sep="\n", flush=True)
sys.exit(failures > 0)
