# SPDX-License-Identifier: Apache-2.0
"""Nodes of tests/lib/cluster.sh that run lunfs-csi, and the calls that kubelet and the sidecars would make."""
import contextlib
import itertools
import os
import pathlib
import shlex
import subprocess
import sys
import time
import traceback

import client

MIB = 1 << 20
RUN_DIR = pathlib.Path(os.environ["RUN_DIR"])
MOUNT = RUN_DIR / os.environ.get("MOUNT_NAME", "mount")
SHARED = {"mount": {}, "access_mode": {"mode": "MULTI_NODE_MULTI_WRITER"}}
EXT4 = {"mount": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}
XFS = {**EXT4, "mount": {"fs_type": "xfs"}}
BLOCK = {"block": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}
MIGRATABLE = {"block": {}, "access_mode": {"mode": "MULTI_NODE_MULTI_WRITER"}}

_shell = subprocess.Popen(["bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
_numbers = itertools.count()


def sh(command):
    """Runs it in the one shell that has the harness, and returns its output."""
    print(f"{{ {command}\n}} < /dev/null; printf '\\n\\1%s\\n' $?", file=_shell.stdin)
    lines = []
    while not (line := _shell.stdout.readline() or "\1gone").startswith("\1"):
        lines.append(line)
    assert line == "\0010\n", f"'{command}' has failed: {''.join(lines)}"
    return "".join(lines).strip()


def wait_until(what, condition):
    deadline = time.monotonic() + 240
    while not condition():
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.05)


@contextlib.contextmanager
def refused(code, text=""):
    try:
        yield
    except client.Refusal as refusal:
        assert refusal.code == code and text in str(refusal), f"{refusal}; wanted {code} with '{text}'"
    else:
        raise AssertionError(f"the call has succeeded; wanted {code}")


@contextlib.contextmanager
def fails(*numbers):
    try:
        yield
    except OSError as error:
        assert error.errno in numbers, error
    else:
        raise AssertionError(f"no error; wanted one of {numbers}")


def named(kind, namespace, name):
    """The parameters that a sidecar adds."""
    return {f"csi.storage.k8s.io/{kind}/namespace": namespace, f"csi.storage.k8s.io/{kind}/name": name}


def succeeds(function, *arguments):
    with contextlib.suppress(client.Refusal):
        function(*arguments)
        return True


class Driver(client.Client):
    def __init__(self, node, options="--patience 1h"):
        self.node = node
        self.socket = f"/run/csi-{next(_numbers)}"
        self.root = pathlib.Path(f"/proc/{sh(f'node_pid {node}')}/root")
        self.folder = self.path(MOUNT) / ".lunfs-csi"
        self.pid = self.spawn(f"lunfs-csi controller --socket {self.socket} --mount-namespace /proc/1/ns/mnt {options}")
        wait_until("the driver", self.path(self.socket).exists)
        super().__init__(self.path(self.socket))

    def path(self, path):
        return self.root / str(path).lstrip("/")

    def sh(self, command):
        return sh(f"node_exec {self.node} sh -c {shlex.quote(command)}")

    def spawn(self, command):
        return self.sh(f"{command} >> {RUN_DIR}/{self.node}/log/csi 2>&1 & echo $!")

    @contextlib.contextmanager
    def meeting(self, call, fault):
        """Its calls get this fault of strace at that system call. Yields a test for whether one has come there."""
        trace = RUN_DIR / f"trace-{next(_numbers)}"
        tracer = self.spawn(f"strace -qq -f -b execve -o {trace} -e {call} -e inject={call}:{fault} -p {self.pid}")

        def tracers():
            found = set()
            for status in self.path(f"/proc/{self.pid}/task").glob("*/status"):
                with contextlib.suppress(OSError):
                    found.add(status.read_text().split("TracerPid:")[1].split()[0])
            return found

        wait_until("strace to attach", lambda: tracers() == {tracer})
        try:
            yield lambda times=1: trace.read_text().count(f"{call}(") >= times
        finally:
            self.sh(f"kill -KILL {tracer}")
            wait_until("strace to end", lambda: tracer not in tracers())

    def create(self, name, kind, size=32 * MIB, volume=None, snapshot=None, **more):
        if volume or snapshot:
            more["volume_content_source"] = \
                {"volume": {"volume_id": volume}} if volume else {"snapshot": {"snapshot_id": snapshot}}
        more = {"capacity_range": {"required_bytes": size}, "parameters": {"migratable": "true"}, **more}
        return self.call("CreateVolume", name=name, volume_capabilities=[kind], **more)["volume"]["volume_id"]

    def delete(self, *claims):
        for claim in claims:
            self.call("DeleteVolume", volume_id=claim)

    def snapshot(self, name, claim):
        return self.call("CreateSnapshot", name=name, source_volume_id=claim)["snapshot"]["snapshot_id"]

    def stage(self, claim, kind):
        self.path(f"/run/staged-{claim}").mkdir(exist_ok=True)
        self.call("NodeStageVolume", volume_id=claim, staging_target_path=f"/run/staged-{claim}",
                  volume_capability=kind)

    def publish(self, claim, kind, pod="pod", **more):
        self.call("NodePublishVolume", volume_id=claim, staging_target_path=f"/run/staged-{claim}",
                  target_path=f"/run/{pod}-{claim}", volume_capability=kind, **more)
        return self.path(f"/run/{pod}-{claim}")

    def use(self, claim, kind):
        self.stage(claim, kind)
        return self.publish(claim, kind)

    def unpublish(self, claim, pod="pod"):
        self.call("NodeUnpublishVolume", volume_id=claim, target_path=f"/run/{pod}-{claim}")
        assert not self.path(f"/run/{pod}-{claim}").exists()

    def leave(self, *claims):
        for claim in claims:
            self.unpublish(claim)
            self.call("NodeUnstageVolume", volume_id=claim, staging_target_path=f"/run/staged-{claim}")

    def grow(self, claim, size):
        return self.call("ControllerExpandVolume", volume_id=claim, capacity_range={"required_bytes": size})

    def grow_here(self, claim):
        self.call("NodeExpandVolume", volume_id=claim, volume_path=f"/run/pod-{claim}",
                  staging_target_path=f"/run/staged-{claim}")

    def stats(self, claim):
        return self.call("NodeGetVolumeStats", volume_id=claim, volume_path=f"/run/pod-{claim}")

    def problem(self, claim):
        condition = self.stats(claim)["volume_condition"]
        return condition["message"] if condition["abnormal"] else ""

    def is_ready(self):
        return self.call("Probe")["ready"]["value"] == 1

    def kill_at_each(self, calls, action):
        """Kills the action at each use of these system calls in turn. Yields after each try; the last has succeeded."""
        kills = 0
        for call in calls:
            for when in itertools.count(1):
                try:
                    with self.meeting(call, f"signal=KILL:when={when}"):
                        action()
                except client.Refusal as refusal:
                    assert refusal.code == "UNAVAILABLE" and "signal 9" in str(refusal), refusal
                    kills += 1
                    yield
                else:
                    yield
                    break
        assert kills >= len(calls), f"only {kills} kills"
        print(f"# {kills} kills")


def run(cases):
    """Runs the cases that the command line names, or all. The first failure ends the run: they share a volume."""
    unknown = set(sys.argv[1:]) - {case.__name__ for case in cases}
    assert not unknown, f"unknown cases: {unknown}"
    for case in cases:
        if sys.argv[1:] and case.__name__ not in sys.argv[1:]:
            continue
        try:
            case()
        except Exception:
            logs = sh('tail -n 8 "$RUN_DIR"/n?/log/{lunfs,csi}')
            print(*(f"# {line}" for line in f"{logs}\n{traceback.format_exc()}".splitlines()), sep="\n")
            print(f"not ok csi: {case.__doc__}", flush=True)
            os._exit(1)
        print(f"ok csi: {case.__doc__}", flush=True)


sh('. "$REPOSITORY/tests/cluster/prologue.sh"')
