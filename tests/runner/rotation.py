# SPDX-License-Identifier: Apache-2.0
"""What CI runs at one commit, since all of the release suite takes too long.

The turn of a commit is the number of commits up to it. It selects the parts marked `odd` or `even`, and one slice.
"""
import changes
import table
from table import Part

SLICE_CPU_SECONDS = 200
# A part that needs more than a slice has gets one to itself, up to this. Larger ones run only in `make check-release`.
LARGE_SLICE_CPU_SECONDS = 340


def _standing(parts: dict[str, Part], turn: int) -> list[Part]:
    return [part for part in table.of_suite(parts, "ci") if ("even", "odd")[(turn + 1) % 2] not in part.flags]


def cpu_seconds(parts: dict[str, Part], chosen: list[Part]) -> int:
    """What these add to a run of CI, with the steps and parts that they need."""
    paid = {part.name for part in table.with_needs(parts, [part for part in parts.values() if part.is_always_in_ci])}
    return sum(part.cpu_seconds for part in table.with_needs(parts, chosen) if part.name not in paid)


def slices(parts: dict[str, Part]) -> list[list[Part]]:
    """The largest part comes first, and joins the slice to which it adds least. So parts share a costly step."""
    costs = {part: cpu_seconds(parts, [part]) for part in parts.values() if part.kind == "release"}
    filled: dict[tuple[Part, ...], int] = {}
    for part in sorted(costs, key=lambda part: -costs[part]):
        if costs[part] > LARGE_SLICE_CPU_SECONDS:
            continue
        joined = {each: cpu_seconds(parts, [*each, part]) for each, cost in filled.items()
                  if cost + part.cpu_seconds <= SLICE_CPU_SECONDS}
        fitting = [each for each, cost in joined.items() if cost <= SLICE_CPU_SECONDS]
        best = min(fitting, key=lambda each: joined[each] - filled[each], default=())
        filled.pop(best, None)
        filled[*best, part] = joined.get(best, costs[part])
    return sorted(([part for part in parts.values() if part in each] for each in filled), key=lambda each: each[0].name)


def slice_of(parts: dict[str, Part], turn: int) -> list[Part]:
    every = slices(parts)
    return every[turn % len(every)] if every else []


def _changed(parts: dict[str, Part]) -> list[Part]:
    """The `watched` parts that cover a file which differs from the baseline; all of them if that is not known."""
    watched = [part for part in parts.values() if "watched" in part.flags]
    paths = changes.changed_since_baseline() if watched else []
    return [part for part in watched if paths is None or any(changes.covers_file(part, path) for path in paths)]


def of_turn(parts: dict[str, Part], turn: int) -> list[Part]:
    return _standing(parts, turn) + slice_of(parts, turn) + _changed(parts)


def longest_turns(parts: dict[str, Part]) -> list[list[Part]]:
    """For an odd and an even turn, its parts with the largest slice."""
    largest = max(slices(parts), key=lambda each: cpu_seconds(parts, each), default=[])
    return [_standing(parts, turn) + largest for turn in (0, 1)]


def describe(parts: dict[str, Part], turn: int) -> list[str]:
    every = slices(parts)
    lines = [f"{'*' if number == turn % len(every) else ' '}{number:3} {cpu_seconds(parts, each):4} s of CPU  "
             + " ".join(part.name for part in each) for number, each in enumerate(every)]
    large = [part.name for part in parts.values() if part.kind == "release" and not any(part in each for each in every)]
    return [*lines, f"in no slice: {' '.join(large) or 'none'}"]
