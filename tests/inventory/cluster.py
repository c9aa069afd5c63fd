# SPDX-License-Identifier: Apache-2.0
"""Programs and files on the nodes that test-inventory has started."""
import contextlib
import errno
import functools
import json
import mmap
import os
import signal
import subprocess
import time
from pathlib import Path

from model import Fault

NODES = os.environ.get("NODES", "n1 n2 n3").split()
ROOT = os.environ["RUN_DIR"]  # has the mount points one, two, site and vault
MIB = 1 << 20
DEADLINE_S = 120
CONTENT_AT = MIB // 2  # beyond what the guest writes
VM_NAMES, FOLDERS = ["a", "bé", "müller 2"], ["prod", "büro süd"]
MOUNT_NAME = os.environ.get("MOUNT_NAME", "mount")


def words_of(line: str) -> list[str]:
    """The lines have no quotes, although some names have a space."""
    for name in (*VM_NAMES, *FOLDERS, MOUNT_NAME):
        line = line.replace(name, name.replace(" ", "\0"))
    return [word.replace("\0", " ") for word in line.split()]


@functools.cache
def pid_of(node):
    """Its first process. Clear the cache when a node has booted again."""
    return Path(ROOT, node, "pid").read_text().strip()


class Process:
    def __init__(self, node, line):
        self.node, self.line, self.began = node, line, time.monotonic()
        self.process = subprocess.Popen(
            ["nsenter", "--target", pid_of(node), "--mount", "--net", "--uts", "--ipc", "--pid", "--wdns=/", "--",
             *words_of(line)],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, start_new_session=True)

    def kill(self):
        os.killpg(self.process.pid, signal.SIGKILL)

    def wait(self):
        """Whether it has succeeded."""
        try:
            self.output, self.errors = self.process.communicate(timeout=DEADLINE_S)
        except subprocess.TimeoutExpired:
            self.kill()
            raise Fault(f"{self.node}: {self.line} hangs") from None
        return self.process.returncode == 0

    def answer(self):
        if not self.wait():
            raise Fault(f"{self.node}: {self.line} fails: {self.errors}")
        return json.loads(self.output)


def seen_by(node, path):
    """`path` is absolute, or begins at ROOT."""
    return f"/proc/{pid_of(node)}/root{os.path.join(ROOT, path)}"


def read_direct(path, offset, length):
    """The size of the file, and those bytes. An exported disk is only read in this way."""
    file = os.open(path, os.O_RDONLY | os.O_DIRECT)
    try:
        with mmap.mmap(-1, length) as buffer:
            os.preadv(file, [buffer], offset)
            return os.fstat(file).st_size, buffer[:]
    finally:
        os.close(file)


def read_disk(path):
    """Its size and its content."""
    size, block = read_direct(path, CONTENT_AT, 4096)
    return [size, int.from_bytes(block[:8], "little")]


def write_disk(path, content, size=None):
    with open(path, "xb" if size else "r+b", buffering=0) as file:
        if size:
            file.truncate(size)
        os.pwrite(file.fileno(), content.to_bytes(8, "little"), CONTENT_AT)
        os.fsync(file.fileno())


@contextlib.contextmanager
def filled(node, volume):
    path = seen_by(node, f"{volume}/filler")
    with open(path, "wb") as file:
        try:
            size = 0
            for piece in 64 * MIB, 8 * MIB, MIB, 64 << 10, 4096:
                try:
                    while True:
                        os.posix_fallocate(file.fileno(), size, piece)
                        size += piece
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise
            yield
        finally:
            file.truncate(0)
            os.fsync(file.fileno())
            os.unlink(path)
