# SPDX-License-Identifier: Apache-2.0
"""One queue of parts for all CPUs.

Each part has a load: its CPU time over its duration, from the table. Parts start, longest first, while the loads leave
a CPU idle. Parts with timeouts never exceed the CPUs together, and have priority; batch parts take what they leave.
"""
import contextlib
import os
import pathlib
import select
import signal
import subprocess

import crashes
import results
import usage

TOLERANCE = 0.1  # a load is only an average
PARTS_PER_CPU = 4  # bounds the memory, and the bursts that coincide
NICE_WITH_TIMEOUTS = -3
NICE_OF_BATCH = 6  # any lower, and other programs of a busy host would starve it


def next_part(waiting, running, cpus):
    """The first of `waiting` that can start beside `running`, or None."""
    if len(running) >= cpus * PARTS_PER_CPU or sum(part.load for part in running) >= cpus * (1 - TOLERANCE / 2):
        return None
    unfinished = {part.name for part in (*waiting, *running)}
    taken = sum(part.load for part in running if not part.is_batch)
    return next((part for part in waiting if unfinished.isdisjoint(part.needs)
                 and (part.is_batch or not taken or taken + part.load <= cpus * (1 + TOLERANCE))), None)


def in_order(parts):
    """The longest chain of a part and those that need it comes first. `parts` are in the table's order."""
    chain = {}
    for part in reversed(parts):
        chain[part.name] = part.seconds + max((chain[other.name] for other in parts if part.name in other.needs),
                                              default=0)
    return sorted(parts, key=lambda part: -chain[part.name])


def expected_seconds(parts, cpus):
    """How long the queue takes if every part takes the time of the table."""
    waiting, left, now = in_order(parts), {}, 0
    while waiting or left:
        while part := next_part(waiting, left, cpus):
            waiting.remove(part)
            left[part] = part.seconds
        step = min(left.values())
        now += step * max(1, sum(part.load for part in left) / cpus)
        left = {part: seconds - step for part, seconds in left.items() if seconds > step}
    return round(now)


class Job:
    """A part that runs, in a container of its own (tests/lib/contain) that ends with this process."""

    def __init__(self, part, settings):
        self.part = part
        self._log = (settings.logs / f"{part.name}.log").open("wb", buffering=0)
        self._output = bytearray()
        self._limit_seconds = settings.limit_seconds(part)
        self._allowed_skips = settings.allowed_skips
        self._meter = usage.Meter(part.name)
        self.watch = crashes.Watch(settings.logs / f"{part.name}.kernels", settings.build)
        self._process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "tests/lib/contain", part.name, *self.watch.launcher, *settings.launcher,
             "bash", "-c", part.command],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, bufsize=0,
            env={**settings.environment(part), **self.watch.environment}, pass_fds=[self.watch.descriptor],
            start_new_session=True, preexec_fn=self._prepare)
        self.pid = self._process.pid
        os.set_blocking(self._process.stdout.fileno(), False)

    def _prepare(self):
        self._meter.enter()
        # Where the kernel groups processes by session, only the group's value counts, and a daemon has 0.
        nice = NICE_OF_BATCH if self.part.is_batch else NICE_WITH_TIMEOUTS
        with contextlib.suppress(OSError):
            os.nice(nice)
            pathlib.Path("/proc/self/autogroup").write_text(str(nice))

    def fileno(self):
        return self._process.stdout.fileno()

    def _read(self):
        """The result comes from this copy, so a full disk or another run cannot take a failure out of it."""
        while chunk := self._process.stdout.read(1 << 16):
            self._output += chunk
            with contextlib.suppress(OSError):
                self._log.write(chunk)

    def _signal(self, number):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, number)

    def ask_to_stop(self):
        self._signal(signal.SIGTERM)

    def _wait(self):
        try:
            self._process.wait(timeout=10)
        except subprocess.TimeoutExpired:
            self._signal(signal.SIGKILL)
            self._process.wait()
        self._read()

    def close(self):
        self._wait()
        self._process.stdout.close()
        self._log.close()
        self.watch.close()
        self._meter.close()

    def poll(self):
        """The result, or None while it runs."""
        self._read()
        status = self._process.poll()
        if status is None and self._meter.own_seconds() <= self._limit_seconds:
            return None
        times = self._meter.elapsed_seconds(), self._meter.own_seconds(), self._meter.cpu_seconds()
        if status is None:
            status = f"hangs: stopped after {times[0]:.0f} s, and {self.part.seconds} s are usual"
            self.ask_to_stop()
        self._wait()
        output = self._output.decode(errors="replace")
        result = results.judge(self.part, output, status, self._allowed_skips)
        ours, others = self.watch.findings(output)
        result.failures += [f"crash: {crash}" for crash in ours]
        with contextlib.suppress(OSError):
            self._log.write("".join([*(f"\n# crash of another program: {crash}\n" for crash in others),
                                     *(f"\nnot ok crash: {crash}\n" for crash in ours)]).encode())
        self.close()
        result.elapsed_seconds, result.own_seconds, result.cpu_seconds = times
        return result


def _attribute_complaints(kernel: crashes.HostKernel, jobs: list[Job]) -> None:
    for complaint, lineage in kernel.new_complaints():
        if job := next((job for job in jobs if job.pid in lineage), None):
            job.watch.add_complaint(complaint)
        else:
            print(f"this host's kernel has logged, for no known part: {complaint}")


def run(parts, settings, report):
    """Calls report(part, result) as each part ends. An exception stops the parts that run."""
    usage.remove_leftovers()
    waiting, jobs, failed = in_order(parts), [], set()
    kernel = crashes.HostKernel()

    def finish(part, result):
        if result.failures:
            failed.add(part.name)
        report(part, result)

    try:
        while waiting or jobs:
            while part := next_part(waiting, [job.part for job in jobs], settings.cpus):
                waiting.remove(part)
                if missing := failed.intersection(part.needs):
                    (settings.logs / f"{part.name}.log").write_text("")
                    failure = f"not run, because {min(missing)} has failed"
                    finish(part, results.Result(failures=[failure], was_run=False))
                else:
                    jobs.append(Job(part, settings))
            select.select(jobs, [], [], 0.1)
            _attribute_complaints(kernel, jobs)
            for job in list(jobs):
                if result := job.poll():
                    jobs.remove(job)
                    finish(job.part, result)
    finally:
        kernel.close()
        for job in jobs:
            job.ask_to_stop()
        for job in jobs:
            job.close()
