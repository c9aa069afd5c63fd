# SPDX-License-Identifier: Apache-2.0
"""repeated_locks.py MOUNT OTHER-MOUNT COMMAND...: the command sends SIGNAL to the other node's daemon."""
import fcntl
import os
import signal
import subprocess
import sys

FILES = 16
own, other, *command = sys.argv[1:]
is_stopped = False


def sender(name):
    return [name if word == "SIGNAL" else word for word in command]


def on_alarm(*_):
    """The call is repeated when this returns. The daemon continues when it waits again."""
    global is_stopped
    if is_stopped:
        is_stopped = False
        script = f'until grep -q "^State:.S" /proc/{os.getpid()}/status; do :; done; exec "$@"'
        subprocess.Popen(["sh", "-c", script, "sh", *sender("-CONT")])


signal.signal(signal.SIGALRM, on_alarm)
for number in range(FILES):
    with open(f"{own}/lock{number}", "w") as file:
        subprocess.run(sender("-STOP"), check=True)
        is_stopped = True
        signal.setitimer(signal.ITIMER_REAL, 0.2)
        fcntl.flock(file, fcntl.LOCK_EX)
        signal.setitimer(signal.ITIMER_REAL, 0)
        if is_stopped:  # this node is the master
            subprocess.run(sender("-CONT"), check=True)
            continue
        try:
            fcntl.flock(os.open(f"{other}/lock{number}", os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(0)
        sys.exit("both nodes hold the lock")
sys.exit("no call was interrupted")
