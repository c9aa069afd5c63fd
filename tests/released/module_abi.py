# SPDX-License-Identifier: Apache-2.0
"""module_abi.py OLD_TREE NEW_TREE: the kernel module's interface has the release's numbers and layouts.

A loaded module outlives an upgrade of the daemon. Prints each difference, and then exits with 1.
"""
import pathlib
import re
import subprocess
import sys

HEADER = "fs/export/direct/direct_abi.h"


def _flatten(array: re.Match[str]) -> str:
    """An array of unnamed structures, and the members of its first element."""
    return re.sub(r"(\w+)(?=[,;])", rf"{array[2]}[0].\1", array[1]) + f" {array[2]};"


def expressions_of(header: str) -> list[str]:
    """Each command and constant, and the size and offset of each member."""
    header = re.sub(r"//.*", "", header)
    texts = set(re.findall(r'#define (\w+) +"', header))
    expressions = sorted(set(re.findall(r"\bDIRECT_\w+", header)) - texts)
    for name, body in re.findall(r"^(struct \w+) \{(.*?)^\};", header, re.M | re.S):
        expressions.append(f"sizeof({name})")
        body = re.sub(r"struct \{(.*?)\} (\w+)(\[\w+\]);", _flatten, body, flags=re.S)
        for member in re.findall(r"((?:\w+\[0\]\.)?\w+)(?:\[[^]]*\])?[,;]", body):
            expressions += [f"offsetof({name}, {member})", f"sizeof((({name} *)0)->{member})"]
    return expressions


def values_in(tree: str, expressions: list[str]) -> list[str]:
    prints = "".join(f'printf("%llu\\n", (unsigned long long){each});\n' for each in expressions)
    program = f'#include <stddef.h>\n#include <stdio.h>\n#include "{HEADER}"\n' \
              f'int main(void) {{\n{prints}puts(DIRECT_CONTROL_PATH);\n}}\n'
    subprocess.run(["gcc", "-I", tree, "-o", "abi", "-x", "c", "-"], input=program, text=True, check=True)
    return subprocess.run(["./abi"], capture_output=True, text=True, check=True).stdout.split()


def main() -> int:
    old_tree, new_tree = sys.argv[1:]
    expressions = expressions_of(pathlib.Path(old_tree, HEADER).read_text())
    print(f"{len(expressions)} numbers")
    values = zip([*expressions, "DIRECT_CONTROL_PATH"], values_in(old_tree, expressions),
                 values_in(new_tree, expressions), strict=True)
    differences = [f"{name} is {new}, but {old} in the release" for name, old, new in values if new != old]
    print(*differences, sep="\n")
    return int(bool(differences) or len(expressions) < 100)


if __name__ == "__main__":
    sys.exit(main())
