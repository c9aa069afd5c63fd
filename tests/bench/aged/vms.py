# SPDX-License-Identifier: Apache-2.0
"""The aged disk as the second disk of a Linux guest of lunvm, which QEMU emulates."""
import base64
import contextlib
import json
import os
import pathlib
import random
import select
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import Any

from lunfs import DISK, MOUNT, Lunfs
from store import BUILD, wait_until

VM = f"{MOUNT}/vm"


class AgentTap(threading.Thread):
    """Passes on what lunvm and the guest agent send, and notes when each command and its answer came."""

    def __init__(self, path: pathlib.Path) -> None:
        super().__init__(daemon=True)
        self.agent = path.rename(path.with_suffix(".tapped"))
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(str(path))
        self.listener.listen()
        self.asked: dict[str, float] = {}
        self.answered: dict[str, float] = {}

    def _relay(self, client: socket.socket, agent: socket.socket) -> None:
        command = ""
        while True:
            source = select.select([client, agent], [], [])[0][0]
            if not (data := source.recv(65536)):
                return
            if source is client:
                command = next((word for word in data.decode("latin-1").split('"') if word.startswith("guest-")), "")
            (self.asked if source is client else self.answered)[command] = time.monotonic()
            (agent if source is client else client).sendall(data)

    def run(self) -> None:
        with contextlib.suppress(OSError):  # the listener is shut down
            while True:
                with self.listener.accept()[0] as client, socket.socket(socket.AF_UNIX) as agent:
                    agent.connect(str(self.agent))
                    self._relay(client, agent)

    def stop(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.join()
        self.listener.close()


class Vm(Lunfs):
    title = "lunvm"

    def start(self) -> None:
        super().start()
        self.run("lunvm", "create", VM, "--engine", "qemu", "--memory", "128M", "--image", f"{BUILD}/linux/linux.raw")
        self.run("mv", DISK, f"{VM}/aged.raw")
        self.run("lunvm", "attach", VM, "--disk", f"{VM}/aged.raw")
        for node in self.nodes:
            with self.on(node):
                self.enter_context(self.service("lunvm", "listen"))
        self.callback(subprocess.run, [*self.inside(), "lunvm", "stop", VM, "--force"], capture_output=True)

    def _agent_path(self) -> pathlib.Path:
        return next(pathlib.Path(f"/proc/{self.pids[self.nodes[0]]}/root/run/lunvm").glob("vm-*/agent"))

    def _ask_agent(self, command: str, arguments: dict[str, object]) -> dict[str, Any]:
        with socket.socket(socket.AF_UNIX) as agent, agent.makefile("rw") as stream:
            agent.connect(str(self._agent_path()))
            print(json.dumps({"execute": command, "arguments": arguments}), file=stream, flush=True)
            return json.loads(stream.readline())["return"]

    def in_guest(self, script: str) -> None:
        def has_ended() -> bool:
            status = self._ask_agent("guest-exec-status", started)
            if status.get("exitcode", 0) != 0:
                raise OSError(f"in the guest: {base64.b64decode(status.get('err-data', ''))!r}")
            return status["exited"]

        started = self._ask_agent("guest-exec", {"path": "/bin/sh", "arg": ["-ec", script], "capture-output": True})
        wait_until("the guest's command", has_ended)

    def power_on(self) -> None:
        self.run("lunvm", "start", VM)

    def await_boot(self) -> None:
        command = [*self.inside(), "lunvm", "addresses", VM]
        wait_until("the guest agent", lambda: subprocess.run(command, capture_output=True).returncode == 0)

    def power_off(self) -> None:
        self.run("lunvm", "stop", VM, "--force")

    def write(self, count: int) -> None:
        """Scattered over the aged disk, and not flushed."""
        places = " ".join(str(random.randrange(self.size // 8192)) for _ in range(count))
        self.in_guest(f"for at in {places}; do dd if=/bin/sh of=/dev/vdb bs=8k count=1 seek=$at oflag=direct; done")

    @contextlib.contextmanager
    def tapped(self) -> Iterator[AgentTap]:
        path = self._agent_path()
        tap = AgentTap(path)
        tap.start()
        try:
            yield tap
        finally:
            tap.stop()
            os.replace(tap.agent, path)

    def snapshot(self, name: str) -> None:
        if json.loads(self.run("lunvm", "snapshot", "create", VM, name, "--json"))["crash_consistent"]:
            raise OSError("the guest's file systems were not frozen")

    def delete(self, name: str) -> None:
        self.run("lunvm", "snapshot", "delete", VM, name)

    def revert(self, name: str) -> None:
        self.run("lunvm", "snapshot", "revert", VM, name)
