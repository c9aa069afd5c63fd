# SPDX-License-Identifier: Apache-2.0
"""Turns the log of a part into its result. A part prints one line for each test:

    ok NAME       not ok NAME       skip NAME # REASON
"""
import dataclasses
import fnmatch
import re

from table import UsageError


@dataclasses.dataclass
class Result:
    passed: int = 0
    failures: list = dataclasses.field(default_factory=list)
    skips: list = dataclasses.field(default_factory=list)
    elapsed_seconds: float = 0
    own_seconds: float = 0
    cpu_seconds: float | None = None
    was_run: bool = True


@dataclasses.dataclass(frozen=True)
class AllowedSkip:
    part: str
    test: str
    reason: str

    def allows(self, part, test, reason):
        return all(map(fnmatch.fnmatchcase, (part, test, reason), (self.part, self.test, self.reason)))


def read_allowed_skips(path):
    allowed, reason = [], None
    for number, line in enumerate(path.read_text().splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        words = line.split(None, 1)
        if not line[0].isspace():
            reason = line.strip()
        elif reason and len(words) == 2:
            allowed.append(AllowedSkip(words[0], words[1].strip(), reason))
        else:
            raise UsageError(f"{path}:{number}: expected a part and the name of a test, below a reason")
    return allowed


def judge(part, log, status, allowed_skips):
    """`status` is the part's exit status, or a sentence that says why it was stopped."""
    result = Result()
    for word, test in re.findall(r"^(ok|not ok|skip) (.*)$", log, re.M):
        if tap := re.fullmatch(r"(.*?) ?# SKIP ?(.*)", test, re.I):
            word, test = "skip", f"{tap[1]} # {tap[2]}"
        if word == "ok":
            result.passed += 1
        elif word == "not ok":
            result.failures.append(test)
        else:
            name, _, reason = test.partition(" # ")
            if any(skip.allows(part.name, name, reason) for skip in allowed_skips):
                result.skips.append(test)
            else:
                result.failures.append(f"skipped, but not listed in tests/skips.list: {test}")
    if isinstance(status, str):
        result.failures.append(status)
    elif status != 0 and not result.failures:
        result.failures.append(f"ended with status {status}")
    elif part.kind != "step" and not (result.passed or result.failures or result.skips):
        result.failures.append("printed no result")
    return result


def first_failure(log):
    """The last lines of the first test that has failed. Later failures often follow from it."""
    found = re.search(r"((?:^#.*\n){0,6})not ok ", log, re.M)
    return [f"    {line[:400]}" for line in found[1].splitlines()] if found else []


def excerpt(log):
    """The lines around each failure and after the last result, without those of the tests that passed."""
    lines = log.splitlines()
    verdicts = [number for number, line in enumerate(lines) if line.startswith(("ok ", "not ok ", "skip "))]
    ends = [-1, *verdicts, len(lines)]
    wanted = sorted({number for before, at, after in zip(ends, ends[1:], ends[2:]) if lines[at].startswith("not ok ")
                     for number in range(max(before + 1, at - 15), min(after, at + 3))})[:120]
    wanted = sorted({*wanted, *range(ends[-2] + 1, len(lines))[-15:]})
    return "\n".join(f"    {number + 1}: {lines[number][:400]}" for number in wanted)
