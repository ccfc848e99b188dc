"""Remembers which tests have passed, so that `--resume` runs only the others.

A pass is a file in BUILD/Testing/passes. Its name is a hash of the test's input files (inputs.py), its command, the
compiler and its flags, the kernel, the user, and the environment variables that tests read. The versions of the
machine's other packages are not part of it.
"""

import hashlib
import json
import os
import pathlib
import re
import subprocess
from collections.abc import Iterable

from runner import table
from runner.inputs import Inputs

# tools/test sets this variable to the time at which it starts the build. A file that has changed since may not be in
# the programs, so no pass that depends on it is recorded. Without the variable, none is.
BEGAN = "SHOAL_BUILD_BEGAN"
SETTINGS = ("GTEST_", "PYTEST_", "SHOAL_")  # the prefixes of the environment variables that tests read
HARMLESS = (BEGAN, "SHOAL_KEEP", "SHOAL_TEST_DIR")


def _circumstances(build: pathlib.Path) -> list[object]:
    cache = build / "CMakeCache.txt"
    wanted = r"^(CMAKE_BUILD_TYPE|CMAKE_CXX_COMPILER|CMAKE_CXX_FLAGS|SHOAL_SANITIZER|SHOAL_UNITY):\w+=(.*)"
    flags = dict(re.findall(wanted, cache.read_text() if cache.exists() else "", re.M))
    if compiler := flags.get("CMAKE_CXX_COMPILER"):
        flags["version"] = subprocess.run([compiler, "--version"], capture_output=True, text=True).stdout
    settings = {name: value for name, value in os.environ.items() if name.startswith(SETTINGS) and name not in HARMLESS}
    defaults = {"SHOAL_SEED": "1", "SHOAL_TIER": table.current_tier()}
    return [flags, os.uname().release, os.geteuid(), defaults | settings]


class Passes:
    """The recorded passes of one build directory. A test has none, and gets none, until it has been declared."""

    def __init__(self, build: pathlib.Path, inputs: Inputs) -> None:
        self.folder, self._inputs = build / "Testing/passes", inputs
        self._circumstances = _circumstances(build)
        self._tests: dict[str, tuple[pathlib.Path, frozenset[str]]] = {}
        self._changed: set[str] = set()
        self.folder.mkdir(parents=True, exist_ok=True)

    def declare(self, name: str, files: frozenset[str], how: Iterable[str]) -> None:
        """Says that the test `name` depends on `files`, and on the words `how`, such as its command."""
        if files:
            facts = json.dumps([name, self._inputs.digest(files), [*how], self._circumstances], sort_keys=True)
            self._tests[name] = self.folder / hashlib.sha256(facts.encode()).hexdigest(), files

    def has(self, name: str) -> bool:
        return name in self._tests and self._tests[name][0].exists()

    def forget(self, name: str) -> None:
        """Call this when a test starts, so that an earlier pass can't hide a failure."""
        if name in self._tests:
            self._tests[name][0].unlink(missing_ok=True)

    def record(self, name: str) -> None:
        if name not in self._tests or BEGAN not in os.environ:
            return
        record, files = self._tests[name]
        if not (changed := self._inputs.changed_since(float(os.environ[BEGAN]), files)):
            record.write_text(name + "\n")
        elif news := [path for path in changed if path not in self._changed]:
            self._changed.update(news)
            print(f"== {news[0]} has changed during this run: passes that depend on it are not recorded", flush=True)
