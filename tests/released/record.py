# SPDX-License-Identifier: Apache-2.0
"""Writes the members of a replay's outputs into its list: record.py LIST OUTPUTS

A command that already has members keeps only those that were seen again. One that was null, or has had two types,
gets the type `any`. replay.sh describes the format.
"""
import collections
import json
import sys
import textwrap

TYPES = {dict: "object", list: "array", str: "string", bool: "boolean", int: "number", float: "number"}


def values_in(path):
    with open(path, encoding="utf-8", errors="replace") as file:
        text = file.read().strip()
    while text.startswith(("{", "[")):
        value, end = json.JSONDecoder().raw_decode(text)
        yield value
        text = text[end:].lstrip()


def collect(value, parent, members):
    if isinstance(value, list):
        for element in value:
            collect(element, parent + "[]", members)
    elif isinstance(value, dict):
        for name, member in value.items():
            members["." + parent.removeprefix("."), name].add(TYPES.get(type(member), "any"))
            collect(member, f"{parent}.{name}", members)


def member_lines(output, recorded):
    members, rows = collections.defaultdict(set), collections.defaultdict(list)
    for value in values_in(output):
        collect(value, "", members)
    for (parent, name), types in members.items():
        if not recorded or (parent, name) in recorded:
            types |= recorded.get((parent, name), set())
            rows[parent, types.pop() if len(types) == 1 else "any"].append(name)
    for (parent, kind), names in sorted(rows.items()):
        indent = f"    {kind} {parent} "
        yield from textwrap.wrap(" ".join(names), 120, initial_indent=indent, subsequent_indent=indent,
                                 break_long_words=False, break_on_hyphens=False)


def main():
    path, outputs = sys.argv[1:]
    entries = []
    with open(path, encoding="utf-8") as file:
        for number, line in enumerate(file.read().splitlines(), 1):
            if line.startswith(" "):
                kind, parent, *names = line.split()
                entries[-1][2].update(((parent, name), {kind}) for name in names)
            else:
                entries.append((number, line, {}))
    lines = []
    for number, line, recorded in entries:
        lines += [line, *(member_lines(f"{outputs}/{number}", recorded) if line[:1].isdigit() else [])]
    with open(path, "w", encoding="utf-8") as file:
        file.write("\n".join(lines) + "\n")


if __name__ == "__main__":
    main()
