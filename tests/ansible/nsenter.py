# SPDX-License-Identifier: Apache-2.0
"""Ansible's connection to a host of the tests. ansible_host is the ID of one of its processes, or a file with it."""
from __future__ import annotations

import shlex
import subprocess
from pathlib import Path

from ansible.errors import AnsibleError
from ansible.plugins.connection import ConnectionBase


class Connection(ConnectionBase):
    transport = "nsenter"
    has_pipelining = True

    def _connect(self) -> Connection:
        return self

    def close(self) -> None:
        """Each command enters the host by itself."""

    def exec_command(self, cmd: str, in_data: bytes | None = None, sudoable: bool = True) -> tuple[int, bytes, bytes]:
        host = str(self._play_context.remote_addr)
        process = host if host.isdigit() else Path(host).read_text().strip()
        enter = ["nsenter", "--target", process, "--all", "--root", "--wdns=/"]
        done = subprocess.run([*enter, "sh", "-c", cmd], input=in_data or b"", capture_output=True)
        return done.returncode, done.stdout, done.stderr

    def _copy(self, command: str, data: bytes | None = None) -> bytes:
        status, output, errors = self.exec_command(command, data)
        if status != 0:
            raise AnsibleError(errors.decode())
        return output

    def put_file(self, in_path: str, out_path: str) -> None:
        self._copy(f"cat > {shlex.quote(out_path)}", Path(in_path).read_bytes())

    def fetch_file(self, in_path: str, out_path: str) -> None:
        Path(out_path).write_bytes(self._copy(f"cat {shlex.quote(in_path)}"))
