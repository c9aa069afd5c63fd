# SPDX-License-Identifier: Apache-2.0
"""The hosts that test-running has started, and what is broken on them."""
import subprocess
from pathlib import Path

from cluster import MOUNT_NAME, NODES, ROOT, pid_of
from model import Fault

MOUNT = f"{ROOT}/{MOUNT_NAME}"


def call(line):
    """A function of test-running. It may start daemons, which would keep a pipe open."""
    with open(f"{ROOT}/call-output", "w+") as output:
        if subprocess.run(["bash", "-euo", "pipefail", "-c", f'. "$RUN_DIR/functions"; {line}'],
                          stdin=subprocess.DEVNULL, stdout=output, stderr=output).returncode != 0:
            raise Fault(f"{line} fails: {Path(output.name).read_text()}")


class Hosts:
    def __init__(self):
        self.dead = None
        self.lost_link = None

    @property
    def alive(self):
        return [host for host in NODES if host != self.dead]

    def kill(self, host):
        call(f"node_kill {host}")
        self.dead = host

    def bring_back(self):
        host, self.dead = self.dead, None
        call(f"host_returns {host}")
        pid_of.cache_clear()
        if self.lost_link is not None:
            call(f"link_drop {host} {self.lost_link}")

    def drop_link(self, link):
        self.lost_link = link
        call("; ".join(f"link_drop {host} {link}" for host in self.alive))

    def restore_link(self):
        link, self.lost_link = self.lost_link, None
        call("; ".join(f"link_restore {host} {link}" for host in self.alive))

    def await_both_links(self):
        call("; ".join(f"await_both_links {host}" for host in NODES))

    @staticmethod
    def set_paths(hosts, mode):
        """A command of tests/lib/lun_proxy.c."""
        for host in hosts:
            Path(ROOT, host, "lun-path/control").write_text(f"{mode}\n")
