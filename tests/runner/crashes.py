# SPDX-License-Identifier: Apache-2.0
"""Finds the crashes of a part, also those that a restart or a rejoin has hidden from its test.

    what                             seen in                                   reported as
    a process of ours has crashed    process accounting; a VM's kernel log     SIGSEGV in lunfs-lane0
    the daemon has hit its sandbox   the part's output; a VM's console         SIGSYS in the worker: execve (59)
    a kernel's BUG or WARNING        a VM's kernel log or console; /dev/kmsg   kernel: WARNING: CPU: 0 PID: 1 at ...

A failed CHECK is a SIGABRT. A test that causes a crash prints `expected crash: PATTERN`, in which * is a wildcard.
"""
import contextlib
import fnmatch
import os
import pathlib
import re
import shutil
import signal
import tempfile
from collections.abc import Iterable, Iterator

import accounting

SIGNALS = {signal.SIGSEGV, signal.SIGBUS, signal.SIGILL, signal.SIGFPE, signal.SIGABRT, signal.SIGSYS}
# What the product calls its processes and threads, besides the names of its programs.
OUR_NAMES = ("lun*", "vcpu [0-9]*")
NAME_LENGTH_MAX = 15

# How a line of the kernel begins on a console and in /dev/kmsg. There, a priority above 7 marks a program's line.
_KERNEL = r"(?:\[ *\d+\.\d{6}\] |^[0-7],\d+,\d+,[^;\n]*;)"
# A lockup is left out: it is what a VM reports that was stopped, or has waited for a busy host's CPU.
COMPLAINT = re.compile(_KERNEL + r"((?:BUG: (?!.*lockup)|kernel BUG at |Oops: |general protection fault"
                       r"|WARNING: (?:CPU: |.* CPU#)).*)", re.M)
# With print-fatal-signals=1.
FATAL_SIGNAL = re.compile(r"potentially unexpected fatal signal (\d+)\.\n(?:.*\n){0,5}?.* Comm: (.+?) "
                          r"(?:Kdump|Not tainted|Tainted)")
TASK = re.compile(_KERNEL + r"CPU: .*PID: (\d+) Comm: (.+?) (?:Kdump|Not tainted|Tainted)")
SANDBOX = re.compile(r"the sandbox blocked a system call of (the \w+: .*)")
EXPECTED = re.compile(r"^(?:# )*expected crash: (.+)$", re.M)


def _kernel_text(log: bytes) -> str:
    """/dev/kmsg has \\xNN for each byte outside ASCII, where a console has the byte. A console's lines end in CR LF."""
    log = b"\n".join(log.splitlines())
    return re.sub(rb"\\x([0-9a-f]{2})", lambda escape: bytes([int(escape[1], 16)]), log).decode(errors="replace")


def _is_ours(name: str, build: pathlib.Path) -> bool:
    programs = (path for folder in ("", "tests", "tests/unit") for path in (build / folder).glob("*") if path.is_file())
    return (any(fnmatch.fnmatchcase(name, pattern) for pattern in OUR_NAMES)
            or any(path.name[:NAME_LENGTH_MAX] == name for path in programs))


class Watch:
    """Watches one part. Its command gets `launcher` in front, `environment`, and `descriptor`."""

    def __init__(self, kernel_logs: pathlib.Path, build: pathlib.Path) -> None:
        self._kernel_logs, self._build = kernel_logs, build
        self._complaints: list[str] = []
        shutil.rmtree(kernel_logs, ignore_errors=True)
        kernel_logs.mkdir()
        # In memory, because the kernel suspends accounting on a disk that is nearly full.
        self._records = tempfile.TemporaryFile(dir="/dev/shm")
        self.descriptor = self._records.fileno()
        self.launcher = [accounting.__file__, str(self.descriptor)]
        self.environment = {"KERNEL_LOGS": str(kernel_logs)}

    def add_complaint(self, complaint: str) -> None:
        """One of the test host's kernel."""
        self._complaints.append(complaint)

    def findings(self, output: str) -> tuple[list[str], list[str]]:
        """The crashes that fail the part, and those of other programs. Call it when the part has ended."""
        logs = [_kernel_text(path.read_bytes()) for path in sorted(self._kernel_logs.glob("*"))]
        killed = list(accounting.killed_processes(self._records.read()))
        killed += [(name, int(number)) for log in logs for number, name in FATAL_SIGNAL.findall(log)]
        ours, others = [], []
        for name, number in dict.fromkeys(killed):
            if number in SIGNALS:
                (ours if _is_ours(name, self._build) else others).append(f"{signal.Signals(number).name} in {name}")
        ours += [f"SIGSYS in {call}" for log in (output, *logs) for call in SANDBOX.findall(log)]
        complaints = self._complaints + [complaint for log in logs for complaint in COMPLAINT.findall(log)]
        ours += [f"kernel: {complaint}" for complaint in complaints]
        expected = EXPECTED.findall(output)
        return [crash for crash in dict.fromkeys(map(str.strip, ours))
                if not any(fnmatch.fnmatchcase(crash, pattern.strip()) for pattern in expected)], others

    def close(self) -> None:
        self._records.close()
        with contextlib.suppress(OSError):
            self._kernel_logs.rmdir()  # if the part has started no VM


def _lineage(pid: int, name: str) -> set[int]:
    """The task and its ancestors. Empty if it has ended, or if its number means another task in our PID namespace."""
    found: set[int] = set()
    with contextlib.suppress(OSError):
        if pathlib.Path(f"/proc/{pid}/comm").read_text(errors="replace").rstrip("\n") == name:
            while pid:
                found.add(pid)
                pid = int(pathlib.Path(f"/proc/{pid}/stat").read_bytes().rpartition(b") ")[2].split()[1])
    return found


class HostKernel:
    """The log of the test host's kernel from now on, if it can be read. All parts and other programs share it."""

    def __init__(self) -> None:
        self._complaint = ""
        self._descriptor = -1
        with contextlib.suppress(OSError):
            self._descriptor = os.open(os.environ.get("HOST_KERNEL_LOG", "/dev/kmsg"), os.O_RDONLY | os.O_NONBLOCK)
            os.lseek(self._descriptor, 0, os.SEEK_END)

    def _new_lines(self) -> Iterable[str]:
        with contextlib.suppress(OSError):
            while records := os.read(self._descriptor, 8192):
                yield from _kernel_text(records).splitlines()

    def new_complaints(self) -> Iterator[tuple[str, set[int]]]:
        """Each with the task that has caused it and its ancestors, as far as they are known."""
        for line in self._new_lines():
            if complaint := COMPLAINT.match(line):
                self._complaint = self._complaint or complaint[1]
            elif self._complaint and (task := TASK.match(line)):
                yield self._complaint, _lineage(int(task[1]), task[2])
                self._complaint = ""

    def close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
