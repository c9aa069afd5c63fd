#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Checks tests/parts.table and tests/skips.list against the tree, which is the working directory."""
import fnmatch
import pathlib
import sys

import changes
import results
import table
import work

# On two cores. CI has 55 minutes, of which the packages, the build and `make check` take about 16.
MINUTES_MAX = {"check": 10, "ci": 37, "release": 130}


def scripts_in_no_part(parts):
    words = {word.rstrip(";") for part in parts.values() for word in part.command.split()}
    return [str(path) for path in changes.tree_files()
            if path.parts[0] == "tests" and path.name.startswith("test-") and str(path) not in words]


def missing_paths(parts):
    paths = {covered.removesuffix("/**") for part in parts.values() for covered in part.covers} - {"*"}
    return sorted(path for path in paths if not pathlib.Path(path).exists())


def folders_not_described() -> list[str]:
    readme = pathlib.Path("tests/README.md")
    text = readme.read_text() if readme.exists() else ""
    return [str(path) for path in sorted(pathlib.Path("tests").glob("*/"))
            if path.is_dir() and f"| `{path.name}` |" not in text]


def overlong_suites(parts):
    for suite, limit in MINUTES_MAX.items():
        minutes = work.expected_seconds(table.with_needs(parts, table.of_suite(parts, suite)), 2) / 60
        print(f"# {suite}: {minutes:.1f} of {limit} minutes")
        if minutes > limit:
            yield f"the suite {suite} takes {minutes:.0f} minutes"


def main():
    parts = table.read(pathlib.Path("tests/parts.table"))
    skips = results.read_allowed_skips(pathlib.Path("tests/skips.list"))
    checks = {
        "every test script is in a part": scripts_in_no_part(parts),
        "a part that CI runs covers every product folder": changes.uncovered_folders(parts, skips),
        "tests/README.md describes every folder": folders_not_described(),
        "what the parts cover exists": missing_paths(parts),
        "the skips name parts that exist": [skip.part for skip in skips if not fnmatch.filter(parts, skip.part)],
        "check, check-ci and check-release fit their time limits": list(overlong_suites(parts)),
    }
    for name, wrong in checks.items():
        print(*wrong, f"{'not ok' if wrong else 'ok'} house: {name}", sep="\n")
    return int(any(checks.values()))


if __name__ == "__main__":
    sys.exit(main())
