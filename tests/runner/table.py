# SPDX-License-Identifier: Apache-2.0
"""Reads tests/parts.table, whose head describes the columns."""
import dataclasses
import fnmatch
import re

# What each make target runs. A step runs only for a part that needs it.
SUITES = {
    "check": ("check",),
    "ci": ("ci",),
    "release": ("check", "ci", "release"),
    "long": ("long",),
}
KINDS = ("step", "check", "ci", "release", "long")
GATE = ("check", "ci")  # what every commit passes
FLAGS = ("plain", "batch")


class UsageError(Exception):
    """A table, a list or an argument is wrong. Nothing was run."""


@dataclasses.dataclass(frozen=True)
class Part:
    name: str
    kind: str
    flags: frozenset
    seconds: int
    cpu_seconds: int
    needs: tuple
    covers: frozenset
    command: str

    @property
    def is_plain(self) -> bool:
        return "plain" in self.flags

    @property
    def is_batch(self) -> bool:
        return "batch" in self.flags or self.kind == "step"

    @property
    def load(self):
        """How many CPUs it keeps busy, on average."""
        return self.cpu_seconds / self.seconds


def _words(column):
    return () if column == "-" else tuple(column.split(","))


def _folders(words, groups):
    folders = set()
    for word in words:
        if word.startswith("@") and word not in groups:
            raise ValueError(f"the group {word} is not defined above")
        folders |= groups[word] if word.startswith("@") else {word}
    return frozenset(folders)


def _parse_part(line, groups, parts):
    columns = line.split(None, 6)
    if len(columns) < 7:
        raise ValueError("expected 7 columns: part, suite, seconds, cpu, needs, covers, command")
    name, suite, seconds, cpu_seconds, needs, covers, command = columns
    kind, *flags = suite.split(",")
    if name in parts:
        raise ValueError(f"the part {name} is listed twice")
    if kind not in KINDS or not set(flags) <= set(FLAGS):
        raise ValueError(f"invalid suite '{suite}' (one of {', '.join(KINDS)}, then any of {', '.join(FLAGS)})")
    if not re.fullmatch("[1-9][0-9]* [0-9]+", f"{seconds} {cpu_seconds}"):
        raise ValueError(f"invalid times '{seconds}' and '{cpu_seconds}'")
    for need in _words(needs):
        if need not in parts:
            raise ValueError(f"{name} needs {need}, which is not listed above it")
    return Part(name, kind, frozenset(flags), int(seconds), int(cpu_seconds), _words(needs),
                _folders(_words(covers), groups), command)


def read(path):
    """Returns the parts by name, in the table's order. A part comes after those that it needs."""
    parts, groups = {}, {}
    for number, line in enumerate(path.read_text().splitlines(), 1):
        try:
            if line.startswith("@"):
                name, *words = line.split()
                groups[name] = groups.get(name, frozenset()) | _folders(words, groups)
            elif line.strip() and not line.startswith("#"):
                part = _parse_part(line.strip(), groups, parts)
                parts[part.name] = part
        except ValueError as error:
            raise UsageError(f"{path}:{number}: {error}") from None
    return parts


def of_suite(parts, suite):
    return [part for part in parts.values() if part.kind in SUITES[suite]]


def named(parts, patterns):
    for pattern in patterns:
        if not fnmatch.filter(parts, pattern):
            raise UsageError(f"no part of tests/parts.table is named '{pattern}'")
    return [part for part in parts.values() if any(fnmatch.fnmatch(part.name, pattern) for pattern in patterns)]


def with_needs(parts, chosen):
    names = {part.name for part in chosen}
    for part in reversed(parts.values()):
        if part.name in names:
            names.update(part.needs)
    return [part for part in parts.values() if part.name in names]


def rewrite_times(path, times):
    """Replaces the two time columns of the parts in `times`: name -> (seconds, CPU seconds)."""
    def replace(row):
        if row["name"] not in times:
            return row[0]
        seconds, cpu_seconds = times[row["name"]]
        start = row["start"]
        return f"{start}{seconds:>{len(row[0]) - len(start) - 6}}{cpu_seconds:>6}"

    path.write_text(re.sub(r"^(?P<start>(?P<name>[a-z]\S*) +\S+) +\d+ +\d+", replace, path.read_text(), flags=re.M))
