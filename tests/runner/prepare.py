"""Installs what the selected tests need, and lists those that will be skipped.

Usage: python3 -m runner.prepare BUILD [CTEST_ARGUMENT...]

BUILD must be a configured CMake build directory. With CI set, fails if tests/skips does not accept one of the skips.
"""

import collections
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import textwrap
from typing import NamedTuple

from runner import needs, skips, table
from runner.inputs import SOURCE


class Command(NamedTuple):
    """The command line and environment variables with which ctest would run a test."""

    words: list[str]
    environment: list[str]  # NAME=VALUE
    files: tuple[str, ...] = ()  # the test's script or C++ sources, relative to the checkout


def selected(build: pathlib.Path, arguments: list[str]) -> dict[str, Command]:
    arguments = [word for word in arguments if word not in ("--record", "--resume")]  # those are for tools/verdict
    # Run ctest in a temporary folder. In BUILD, it would overwrite the log of a ctest that is already running.
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "CTestTestfile.cmake").write_text(f"subdirs([[{build.resolve()}]])\n")
        listed = subprocess.run(["ctest", *arguments, "--show-only=json-v1"], cwd=folder, capture_output=True)
    try:
        tests = json.loads(listed.stdout)["tests"]
    except ValueError:  # bad arguments; the real ctest run will report them
        return {}
    found = {}
    for test in tests:
        properties = {one["name"]: one["value"] for one in test.get("properties", [])}
        words = test.get("command", [])
        own = [word for word in words if not word.endswith("/tests/runner/isolate.py")]
        paths = [os.path.realpath(word) for word in [*own, *properties.get("REQUIRED_FILES", [])] if word[:1] == "/"]
        files = tuple(os.path.relpath(path, SOURCE) for path in paths if path.startswith(f"{SOURCE}/"))
        found[test["name"]] = Command(words, properties.get("ENVIRONMENT", []), files)
    return found


def main(build: pathlib.Path, arguments: list[str]) -> int:
    rows, tier = table.read(), table.current_tier()
    needed = {
        name: needs.needs_of(rows.get(name, table.Row(name)), tier, command.words)
        for name, command in selected(build, arguments).items()
    }
    is_met = {need: need.is_met() for its in needed.values() for need in its}
    runnable = [its for its in needed.values() if all(need.section or is_met[need] for need in its)]
    if wanted := [need for its in runnable for need in its if not is_met[need]]:
        needs.provide(wanted)
        is_met = {need: need.is_met() for need in is_met}

    skipped = collections.defaultdict(list)
    for name, its in needed.items():
        if lacking := [need for need in its if not is_met[need]]:
            skipped[lacking[0]].append(name)
    for need, names in skipped.items():
        print(f"== {len(names)} of {len(needed)} tests will be skipped. Each {need.reason()}")
        print(textwrap.fill(" ".join(sorted(names)), 120, initial_indent="   ", subsequent_indent="   "))
    if needed and os.geteuid() != 0:
        print("== In other tests, the cases that need root will be skipped.")
    refused = [name for need, names in skipped.items() for name in names if skips.fails(f"{name}: {need.reason()}")]
    if refused:
        print(f"== FAILED: CI is set, and tests/skips does not accept {len(refused)} of these skips")
    return 1 if refused else 0


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1]), sys.argv[2:]))
