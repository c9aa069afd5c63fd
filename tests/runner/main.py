#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Runs parts of tests/parts.table, for `make check` and the other suites.

The last line is `N passed, N failed, N skipped`. Exit status: 0 nothing failed, 1 something did, 2 it could not run.
Environment: BUILD and SAN as make has them; SLACK, the multiple of its usual time after which a part is stopped;
COVERAGE, as make has it; SEED, for all parts; HOST_KERNEL_LOG, a file to read instead of /dev/kmsg.
"""
import argparse
import contextlib
import math
import os
import pathlib
import signal
import sys
import time

import changes
import progress
import results
import table
import work

TABLE = pathlib.Path("tests/parts.table")
SKIPS = pathlib.Path("tests/skips.list")
GATE_SEED = "1"
MOUNT_NAME = "vm é"  # see tests/lib/lunfs.sh


class Settings:
    def __init__(self, suite):
        self._is_gate = suite in table.GATE
        self.build = pathlib.Path(os.environ["BUILD"])
        self.logs = self.build / "test-logs"
        self.cpus = len(os.sched_getaffinity(0))
        self.allowed_skips = results.read_allowed_skips(SKIPS)
        self.is_sanitized = bool(os.environ.get("SAN"))
        self.launcher = ["tests/lib/with-sanitizers", os.environ["SAN"]] if self.is_sanitized else []
        if os.environ.get("COVERAGE"):
            self.launcher.append("tests/coverage/record")
        slack = os.environ.get("SLACK") or "6"
        if not slack.isdecimal():
            raise table.UsageError(f"invalid SLACK '{slack}' (example: 20)")
        self._slack = int(slack) * (4 if self.is_sanitized else 1)

    def environment(self, part: table.Part) -> dict[str, str]:
        variables = {**os.environ, "PART": part.name}
        if part.kind != "long":
            variables.setdefault("MOUNT_NAME", MOUNT_NAME)
        # Every commit meets the same random choices in the gate. The other suites draw new ones.
        if self._is_gate and part.kind in table.GATE and not variables.get("SEED"):
            variables["SEED"] = GATE_SEED
        return variables

    def limit_seconds(self, part):
        # The constant also covers what a part downloads on its first run.
        return part.seconds * self._slack + int(os.environ.get("GRACE_SECONDS", 300))


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("suite", choices=[*table.SUITES, "changed"])
    parser.add_argument("parts", nargs="*", help="run only these, of any suite; * is a wildcard")
    parser.add_argument("--since", default="HEAD", help="the commit for the suite `changed`")
    parser.add_argument("--list", action="store_true", help="print the parts instead of running them")
    parser.add_argument("--record", action="store_true", help="write the times of the parts that pass to the table")
    return parser.parse_intermixed_args()


def choose(parts, arguments, settings):
    if arguments.parts:
        return table.named(parts, arguments.parts)
    if arguments.suite == "changed":
        chosen = changes.covering(parts, changes.changed_since(arguments.since))
    else:
        chosen = table.of_suite(parts, arguments.suite)
    return [part for part in chosen if not (part.is_plain and settings.is_sanitized)]


def print_result(part, result):
    cpu = "" if result.cpu_seconds is None else f" {result.cpu_seconds:5.0f} s of CPU"
    print(f"{part.name:18} {result.passed:5} passed {len(result.failures):3} failed {len(result.skips):3} skipped"
          f" {result.elapsed_seconds:5.0f} s{cpu}")


def print_excerpt(log):
    with contextlib.suppress(FileNotFoundError):
        print(f"---- {log}\n{results.excerpt(log.read_text(errors='replace'))}\n----")


def print_summary(finished, seconds, logs):
    """The failures come last, because a CI service may keep only the end of the output."""
    skips = [f"skipped  {name}: {skip}" for name, result in finished.items() for skip in result.skips]
    failures = [f"FAILED   {name}: {failure}" for name, result in finished.items() for failure in result.failures]
    print("", *skips, sep="\n")
    for name, result in finished.items():
        if result.failures:
            print_excerpt(logs / f"{name}.log")
    causes = []
    for name in [name for name, result in finished.items() if result.failures][:3]:
        with contextlib.suppress(FileNotFoundError):
            causes += results.first_failure((logs / f"{name}.log").read_text(errors="replace"))
    print(*causes, *failures, f"{seconds:.0f} s in all", sep="\n")
    print(f"{sum(result.passed for result in finished.values())} passed, {len(failures)} failed, {len(skips)} skipped")


def record(finished):
    """A part that has skipped tests takes longer on another host, and keeps its times."""
    table.rewrite_times(TABLE, {name: (math.ceil(result.own_seconds), math.ceil(result.cpu_seconds))
                                for name, result in finished.items()
                                if not result.failures and not result.skips and result.cpu_seconds is not None})


def run(arguments):
    settings, parts = Settings(arguments.suite), table.read(TABLE)
    chosen = table.with_needs(parts, choose(parts, arguments, settings))
    if arguments.list:
        print(*(part.name for part in chosen), sep="\n")
        return 0
    settings.logs.mkdir(parents=True, exist_ok=True)
    kept, digest = None, changes.tree_digest()
    if arguments.suite == "release" and not arguments.parts:
        kept = progress.Progress(settings.logs / "check-release.json", digest)
        if kept.is_outdated:
            print("The source has changed since the last run was stopped, so this one starts again.")
    finished = dict(kept.results) if kept else {}
    # Steps are not kept: they run again for the parts that are left, in case their output was removed.
    left = chosen if not finished else table.with_needs(
        parts, [part for part in chosen if part.name not in finished and part.kind != "step"])
    print(f"{arguments.suite}: {len(left)} parts, about {math.ceil(work.expected_seconds(left, settings.cpus) / 60)}"
          f" min on {settings.cpus} CPUs" + (f"; {len(finished)} were run before a stop" if finished else ""))

    def report(part, result):
        finished[part.name] = result
        if part.kind != "step" and result.was_run:
            try:
                progress.judge_repeat(settings.logs, digest, part.name, result)
            except OSError as error:
                if not result.failures:
                    raise
                print(f"{part.name}: its failure cannot be remembered: {error}")
            if kept:
                kept.add(part.name, result)
        print_result(part, result)

    began = time.monotonic()
    work.run(left, settings, report)
    if kept:
        kept.complete()
    if arguments.record and not settings.is_sanitized:
        record(finished)
    print_summary(finished, time.monotonic() - began, settings.logs)
    return int(any(result.failures for result in finished.values()))


def main():
    repository = pathlib.Path(__file__).resolve().parents[2]
    os.chdir(repository)
    os.environ.update(REPOSITORY=str(repository), BUILD=str(repository / (os.environ.get("BUILD") or "build")))
    sys.stdout.reconfigure(line_buffering=True)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    try:
        return run(parse_arguments())
    except (table.UsageError, OSError) as error:
        print(f"tests: {error}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
