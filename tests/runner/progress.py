# SPDX-License-Identifier: Apache-2.0
"""The results of a run that can be resumed. They count only for the source that they were made from."""
import dataclasses
import json

import results


class Progress:
    def __init__(self, path, digest):
        self._path = path
        self._digest = digest
        self.results = {}
        try:
            stored = json.loads(path.read_text())
        except (FileNotFoundError, ValueError):
            return
        if stored["digest"] == digest:
            self.results = {name: results.Result(**members) for name, members in stored["results"].items()}
        else:
            print("The source has changed since the last run was stopped, so this one starts again.")

    def add(self, name, result):
        self.results[name] = result
        stored = {name: dataclasses.asdict(result) for name, result in self.results.items()}
        new = self._path.with_suffix(".new")
        new.write_text(json.dumps({"digest": self._digest, "results": stored}))
        new.replace(self._path)

    def complete(self):
        self._path.unlink(missing_ok=True)
