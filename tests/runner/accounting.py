#!/usr/bin/python3 -BIS
# SPDX-License-Identifier: Apache-2.0
"""accounting.py DESCRIPTOR COMMAND...: runs a command with process accounting, as the first command of `contain`.

The kernel then appends a record to that file for each process that ends in this PID namespace or in one below it,
whoever collects its status. The setting belongs to the namespace and ends with it. See acct(5).
"""
import ctypes
import os
import signal
import struct
import sys
from collections.abc import Iterator

RECORD = struct.Struct("=xBxxI40x16s")  # of struct acct_v3: the version, the wait status and the name
VERSION = 3


def killed_processes(records: bytes) -> Iterator[tuple[str, int]]:
    """The name and the signal of each. The name is that of the thread that ended last."""
    for version, status, name in RECORD.iter_unpack(records):
        if version == VERSION and os.WIFSIGNALED(status):
            yield name.split(b"\0")[0].decode(errors="replace"), os.WTERMSIG(status)


def main() -> None:
    descriptor, *command = sys.argv[1:]
    if os.getppid() != 1:
        sys.exit("accounting.py runs only as the command of tests/lib/contain")
    if ctypes.CDLL(None, use_errno=True).acct(f"/proc/self/fd/{descriptor}".encode()) != 0:
        print(f"# crashes are not detected: no process accounting: {os.strerror(ctypes.get_errno())}", flush=True)
    os.close(int(descriptor))
    for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(ignored_by_python, signal.SIG_DFL)
    os.execvp(command[0], command)


if __name__ == "__main__":
    main()
