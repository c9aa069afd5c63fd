# SPDX-License-Identifier: Apache-2.0
"""The table `claims` of tests/bench/counted: what lunfs-csi costs with few and with many claims."""
import collections
import functools
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import time

import client
from run import JOBS, RUNS, Table, cell, prepare_host, sample
from stores import DISK_MIB, Array, Direct, Store, run

COUNTS = [int(word) for word in os.environ.get("COUNTED_CLAIMS", "100 1000").split()]
SAMPLES = 15
KINDS = {"Block": {"block": {}, "access_mode": {"mode": "MULTI_NODE_MULTI_WRITER"}},
         "Directory": {"mount": {}, "access_mode": {"mode": "MULTI_NODE_MULTI_WRITER"}},
         "ext4": {"mount": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}}
OWNED = {"block": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}


def target_of(claim):
    """fio splits a path at each colon."""
    return f"/run/pods/{claim.replace(':', '-')}"


class Driver(client.Client):
    def create(self, name, kind, source=None):
        more = {"volume_content_source": {"volume": {"volume_id": source}}} if source else {}
        return self.call("CreateVolume", name=name, volume_capabilities=[kind], parameters={"migratable": "true"},
                         capacity_range={"required_bytes": DISK_MIB << 20}, **more)["volume"]["volume_id"]

    def publish(self, claim, kind):
        common = {"volume_id": claim, "staging_target_path": f"/run/pods/{claim}.staged", "volume_capability": kind}
        os.makedirs(common["staging_target_path"], exist_ok=True)
        self.call("NodeStageVolume", **common)
        self.call("NodePublishVolume", target_path=target_of(claim), **common)
        return target_of(claim)

    def unpublish(self, claim):
        self.call("NodeUnpublishVolume", volume_id=claim, target_path=target_of(claim))
        self.call("NodeUnstageVolume", volume_id=claim, staging_target_path=f"/run/pods/{claim}.staged")

    def delete(self, claim):
        self.call("DeleteVolume", volume_id=claim)


class Claim(Store):
    """A process that has written holds it open, as a VM does. Without one, a migratable disk is in standby."""

    def __init__(self, driver, title, kind):
        self.driver, self.title, self.kind, self.claim, self.holder = driver, title, kind, None, None

    def renew(self):
        if self.claim:
            self.holder.close()
            self.driver.unpublish(self.claim)
            self.driver.delete(self.claim)
        self.claim = self.driver.create(self.title, self.kind)
        self.path = self.driver.publish(self.claim, self.kind)
        self.holder = open(self.path, "r+b", buffering=0)
        self.holder.write(bytes(4096))
        os.fsync(self.holder.fileno())


def measure_calls(driver, samples):
    """Milliseconds, by kind and step."""
    times = collections.defaultdict(list)

    def timed(name, step, function, *arguments):
        began = time.monotonic()
        result = function(*arguments)
        times[name, step].append(1000 * (time.monotonic() - began))
        return result

    for name, kind in list(KINDS.items()) * samples:
        step = functools.partial(timed, name)
        claim = step("Create", driver.create, "sample", kind)
        path = pathlib.Path(step("Stage and publish", driver.publish, claim, kind))
        with open(path if "block" in kind else path / "file", "wb", buffering=0) as file:
            file.write(b"x" * 65536)
            os.fsync(file.fileno())
        clone = step("Clone", driver.create, "clone", kind, claim)
        step("Unpublish and unstage", driver.unpublish, claim)
        step("Delete", driver.delete, claim)
        driver.delete(clone)
    return {key: statistics.median(values) for key, values in times.items()}


def print_calls(calls):
    steps = list(dict.fromkeys(step for _, step in calls[0]))
    print(f"\n| ms with {' / '.join(f'{count:,}' for count in COUNTS)} claims | {' | '.join(steps)} |")
    print("| --- |" + " ---: |" * len(steps))
    for name in KINDS:
        print(f"| {name} | {' | '.join(' / '.join(f'{each[name, step]:.1f}' for each in calls) for step in steps)} |")


def keep_inside(*names):
    """These start within a timed call. The host would read each symbolic link on their way from outside, every time."""
    os.environ["PATH"] = f"{os.environ['BUILD']}:/usr/sbin:/usr/bin"
    programs = [shutil.which(name) for name in names]
    run("touch", "--no-dereference", "--no-create", "/lib", "/lib64", "/etc/ld.so.cache", "/etc/mke2fs.conf", *programs,
        *set(re.findall(r"/[^ :\n]+", run("ldd", *programs))))


def main():
    prepare_host("lunfs-csi", "mkfs.ext4", "e2fsck")
    keep_inside("mkfs.ext4", "e2fsck")
    run("modprobe", "--dirname", os.environ["MODULE_TREE"], "ext4")
    run("fio", "--version")
    subprocess.Popen(["lunfs-csi", "controller", "--socket=/run/csi", "--patience=1h"], stderr=subprocess.DEVNULL)
    driver = Driver("/run/csi")
    while not os.path.exists("/run/csi"):
        pass  # the clock would race in a sleep
    driver.call("Probe")
    export = Direct(Array(), disk_count=6)
    run("lunfs", "quota", "on", export.volume)
    claims = [Claim(driver, "ReadWriteOnce", OWNED), Claim(driver, "ReadWriteMany", KINDS["Block"])]
    jobs = [job for job in JOBS if job.state == "written" and not job.durability]
    calls, rates = [], collections.defaultdict(list)
    measure_calls(driver, 1)
    for before, count in zip([0, *COUNTS], COUNTS):
        for number in range(before, count):
            kind = (KINDS["Block"], OWNED, KINDS["Directory"])[number % 3]
            driver.publish(driver.create(f"claim-{number}", kind), kind)
        calls.append(measure_calls(driver, SAMPLES))
        print(f"# {count}: {calls[-1]}", flush=True)
        for store in [export, *claims] * RUNS:
            for job, rate in zip(jobs, sample(Table(""), store, jobs)):
                rates[count, store, job].append(rate)
    print_calls(calls)
    columns = [(count, claim) for claim in claims for count in COUNTS]
    print(f"\n| Of a plain export | {' | '.join(f'{claim.title}, {count:,}' for count, claim in columns)} |")
    print("| --- |" + " ---: |" * len(columns))
    for job in jobs:
        cells = [cell([own / base for own, base in zip(rates[count, claim, job], rates[count, export, job])])
                 for count, claim in columns]
        print(f"| {job.name} | {' | '.join(cells)} |")


main()
