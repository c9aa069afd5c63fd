#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""What the parts have covered in runs with COVERAGE=1: `make coverage-report COVERAGE=1`.

The unit is a line of the product at which a basic block begins. tests/coverage/probe.c describes the maps.
It prints each suite's share. Then it ranks the measured parts by the lines that each adds, for a CPU second, to
`make check` and the parts above it: a part near the top belongs in CI, and one that adds nothing needs another reason.
"""
import os
import pathlib
import re
import subprocess
from collections.abc import Iterable

import table
from table import Part

CALL = re.compile(r"^ *([0-9a-f]+):\s+call\s+\S+ <__sanitizer_cov_trace_pc>", re.M)
CALL_BYTES = 5
CODE_BYTES_PER_CELL = 4


def _output(*command: str, stdin: str = "") -> str:
    return subprocess.run(command, input=stdin, capture_output=True, text=True, check=True).stdout


def lines_by_cell(program: pathlib.Path) -> dict[int, str]:
    calls = CALL.findall(_output("objdump", "--disassemble", "--no-show-raw-insn", str(program)))
    places = _output("addr2line", "--exe", str(program), stdin="\n".join(calls)).splitlines()
    return {(int(call, 16) + CALL_BYTES) // CODE_BYTES_PER_CELL: place.split()[0] for call, place in zip(calls, places)}


def read_maps(build: pathlib.Path) -> tuple[set[str], dict[str, set[str]]]:
    """All lines of the programs that have run, and those that each part has reached."""
    programs: dict[str, dict[int, str]] = {}
    reached: dict[str, set[str]] = {}
    for path in sorted(build.glob("maps/*/*")):
        if path.name not in programs:
            programs[path.name] = lines_by_cell(build / path.name.replace("+", "/"))
        lines = programs[path.name]
        cells = (found.start() for found in re.finditer(b"\1", path.read_bytes()))
        reached.setdefault(path.parent.name, set()).update(lines[cell] for cell in cells if cell in lines)
    return {line for lines in programs.values() for line in lines.values()}, reached


def ranked(parts: list[Part], reached: dict[str, set[str]], covered: set[str]) -> Iterable[tuple[Part, int]]:
    added = {part: reached[part.name] - covered for part in parts}
    while added:
        best = max(added, key=lambda part: len(added[part]) / max(part.cpu_seconds, 1))
        lines = added.pop(best)
        yield best, len(lines)
        added = {part: others - lines for part, others in added.items()}


def main() -> None:
    every, reached = read_maps(pathlib.Path(os.environ["BUILD"]))
    if not every:
        raise SystemExit("nothing has been measured; run `make check COVERAGE=1` first")
    parts = [part for part in table.read(pathlib.Path("tests/parts.table")).values() if part.name in reached]

    def lines_of(*kinds: str) -> set[str]:
        return set().union(*(reached[part.name] for part in parts if part.kind in kinds))

    for count, kind in enumerate(table.KINDS[1:], 2):
        lines = len(lines_of(*table.KINDS[1:count]))
        print(f"with {kind:8} {sum(part.kind == kind for part in parts):4} parts measured {lines:7} of {len(every)}"
              f" lines {lines / len(every):7.1%}")
    print(f"\n{'part':24} {'suite':8} {'CPU s':>6} {'adds':>6}")
    for part, lines in ranked([part for part in parts if part.kind not in ("step", "check")], reached,
                              lines_of("check")):
        print(f"{part.name:24} {part.kind:8} {part.cpu_seconds:6} {lines:6}")


if __name__ == "__main__":
    main()
