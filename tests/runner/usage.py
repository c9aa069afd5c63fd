# SPDX-License-Identifier: Apache-2.0
"""What a part has used, from a cgroup of its own.

The resource usage of children would miss the nodes of a cluster, which end with their PID namespace.
Without a writable cgroup2 tree nothing is known but the elapsed time.
"""
import contextlib
import os
import pathlib
import re
import time

PREFIX = "lunfs-part-"


def _own_cgroup():
    mounts = re.search(r"^\S+ (\S+) cgroup2 ", pathlib.Path("/proc/mounts").read_text(), re.M)
    own = re.search(r"^0::/(.*)$", pathlib.Path("/proc/self/cgroup").read_text(), re.M)
    return pathlib.Path(mounts[1], own[1]) if mounts and own else None


def _remove(cgroup):
    """Leaves a cgroup that still has processes."""
    for folder, _, _ in os.walk(cgroup, topdown=False):
        with contextlib.suppress(OSError):
            os.rmdir(folder)


def remove_leftovers():
    """Removes the cgroups of runners that were killed."""
    parent = _own_cgroup()
    for cgroup in parent.glob(PREFIX + "*") if parent else ():
        if not os.path.exists("/proc/" + cgroup.name.removeprefix(PREFIX).split("-")[0]):
            _remove(cgroup)


class Meter:
    def __init__(self, name):
        self._began = time.monotonic()
        self._cgroup = None
        parent = _own_cgroup()
        if parent:
            with contextlib.suppress(OSError):
                cgroup = parent / f"{PREFIX}{os.getpid()}-{name}"
                cgroup.mkdir()
                self._cgroup = cgroup

    def enter(self):
        """Moves the calling process into the cgroup."""
        if self._cgroup:
            with contextlib.suppress(OSError):
                (self._cgroup / "cgroup.procs").write_text("0")

    def close(self):
        if self._cgroup:
            _remove(self._cgroup)

    def _counter(self, file, pattern):
        try:
            return int(re.search(pattern, (self._cgroup / file).read_text())[1]) / 1e6
        except (OSError, TypeError):
            return None

    def elapsed_seconds(self):
        return time.monotonic() - self._began

    def own_seconds(self):
        """The elapsed time, less that in which all of the part's runnable threads waited for a CPU."""
        return self.elapsed_seconds() - (self._counter("cpu.pressure", r"full .*total=(\d+)") or 0)

    def cpu_seconds(self):
        """None if it is not known."""
        return self._counter("cpu.stat", r"usage_usec (\d+)")
