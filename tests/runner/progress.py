# SPDX-License-Identifier: Apache-2.0
"""Results that outlast a run. They count only for the source that they were made from."""
import dataclasses
import json
import pathlib
import shutil

from results import Result


class Progress:
    """Results by part, in a file."""

    def __init__(self, path: pathlib.Path, digest: str) -> None:
        self._path = path
        self._digest = digest
        self.results: dict[str, Result] = {}
        self.is_outdated = False
        try:
            stored = json.loads(path.read_text())
        except FileNotFoundError:
            return
        self.is_outdated = stored["digest"] != digest
        if not self.is_outdated:
            self.results = {name: Result(**members) for name, members in stored["results"].items()}

    def add(self, name: str, result: Result) -> None:
        self.results[name] = result
        stored = {name: dataclasses.asdict(result) for name, result in self.results.items()}
        new = self._path.with_suffix(".new")
        new.write_text(json.dumps({"digest": self._digest, "results": stored}))
        new.replace(self._path)

    def complete(self) -> None:
        self._path.unlink(missing_ok=True)


def judge_repeat(logs: pathlib.Path, digest: str, name: str, result: Result) -> None:
    """Remembers a part's first failure, and fails a later pass of the same source: the test or the product has a race.

    Each part has a file of its own, because several runners may share the folder.
    """
    earlier, log = Progress(logs / f"{name}.failed.json", digest), logs / f"{name}.failed.log"
    if name not in earlier.results:
        if result.failures:
            shutil.copyfile(logs / f"{name}.log", log)
            earlier.add(name, result)
    elif not result.failures:
        result.failures.append(f"unreliable: it has passed, but failed before with the same source, as {log} shows: "
                               + earlier.results[name].failures[0])
