# SPDX-License-Identifier: Apache-2.0
"""The files of the tree, and the parts that cover them."""
import hashlib
import os
import pathlib
import subprocess

import table


def tree_files():
    """Works without git, as in a release archive."""
    for folder, subfolders, names in os.walk("."):
        subfolders[:] = sorted(name for name in subfolders
                               if folder != "." or not (name in (".git", "build") or name.startswith("build-")))
        yield from (pathlib.Path(folder, name) for name in sorted(names))


def tree_digest():
    digest = hashlib.sha256()
    for path in tree_files():
        if path.is_file():
            digest.update(bytes(path) + b"\0" + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


def _git(*arguments):
    done = subprocess.run(["git", *arguments], capture_output=True, text=True, errors="surrogateescape", check=False)
    if done.returncode != 0:
        raise table.UsageError(f"cannot list the changed files: {done.stderr.strip()}")
    return done.stdout.split("\0")[:-1]


def changed_since(commit):
    """Also what is not committed, or not added yet. A renamed file counts under both names."""
    names = _git("diff", "-z", "--name-only", "--no-renames", "--end-of-options", commit, "--")
    return [pathlib.Path(name) for name in names + _git("ls-files", "-z", "--others", "--exclude-standard")]


def _covers(part, folder):
    return any(str(folder) == covered or covered.endswith("/**") and folder.is_relative_to(covered[:-3])
               for covered in part.covers)


def covers_file(part: table.Part, path: pathlib.Path) -> bool:
    return _covers(part, path.parent) or str(path) in part.covers


def _test_scripts():
    return {path: path.read_text(errors="replace") for path in tree_files()
            if path.parts[0] == "tests" and path.suffix in ("", ".sh") and "corpus" not in path.parts}


def _with_users(path, scripts):
    """The file, the scripts that name it, and those that name these."""
    found = [path]
    for used in found:
        found += [script for script, text in scripts.items() if script not in found and str(used) in text]
    return found


def _of_test_file(parts, path, scripts):
    """The parts that run or use this file, or else those that run something of the nearest folder above it."""
    def running(wanted):
        return [part for part in parts for word in part.command.split()
                if any(map(pathlib.Path(word.rstrip(";")).is_relative_to, wanted))]

    nearest = [_with_users(path, scripts), *([folder] for folder in path.parents[:-2])]
    return next(filter(None, map(running, nearest)), [])


def covering(parts, paths):
    """The parts for these changed files, without soak tests. A file that no part covers selects `make check`."""
    candidates = table.with_needs(parts, table.of_suite(parts, "release"))
    chosen = {part for part in candidates if paths and "*" in part.covers}
    scripts = _test_scripts()
    for path in paths:
        found = [part for part in candidates if covers_file(part, path)]
        if path.parts[0] == "tests":
            found += _of_test_file(candidates, path, scripts)
        found += [part for part in candidates if any(step.name in part.needs for step in found)]
        if not found and path.suffix != ".md":
            found = table.of_suite(parts, "check")
        chosen.update(found)
    return [part for part in candidates if part in chosen]


def uncovered_folders(parts, skips):
    """The folders of the product that no part of CI covers, also without KVM. A module.mk is not the product."""
    need_kvm = {skip.part for skip in skips if "/dev/kvm" in skip.reason}
    in_ci = [part for part in parts.values() if part.name not in need_kvm and part.kind in table.GATE]
    folders = {path.parent for path in tree_files()
               if len(path.parts) > 1 and path.parts[0] not in ("tests", "docs", ".ci") and path.name != "module.mk"}
    return sorted(str(folder) for folder in folders if not any(_covers(part, folder) for part in in_ci))
