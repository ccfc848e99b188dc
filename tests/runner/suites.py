"""The suites of tests/platforms/kernel_cases: lists their cases, composes their commands, and judges their results."""

import dataclasses
import itertools
import os
import pathlib
import shlex
import subprocess
from collections.abc import Sequence
from typing import NamedTuple
from xml.etree import ElementTree

from runner import junit
from runner.inputs import SOURCE

PATH = SOURCE / "tests/platforms/kernel_cases"
PYTEST = ["pytest-3", "-p", "support.fixtures", "-p", "no:cacheprovider"]
ENVIRONMENT = {
    "PYTHONPATH": str(SOURCE / "tests"),
    "PYTHONDONTWRITEBYTECODE": "1",
    # Fewer iterations than usual, since the emulator is slow.
    "SHOAL_STEPS": "2000",
    "SHOAL_APPENDS": "300",
    "SHOAL_COMMITS": "45",
}


class Verdict(NamedTuple):
    failure: str = ""  # empty if the case has passed, or was skipped
    skips: tuple[str, ...] = ()


@dataclasses.dataclass(frozen=True)
class Suite:
    """One row of the table: the cases that one process runs. A script has a single case, whose name is empty."""

    when: str
    name: str
    kind: str
    variables: tuple[str, ...]
    program: str
    arguments: tuple[str, ...]

    def cases(self, build: pathlib.Path) -> list[str]:
        """Asks the program for its cases, on this machine. Exits if that fails or if it has none."""
        if self.kind == "script":
            return [""]
        flags = ["--gtest_list_tests"] if self.kind == "gtest" else ["--collect-only", "--verbosity=-1"]
        command = [*self._start(build), *[self.program] * (self.kind == "pytest"), *self.arguments, *flags]
        environment = {**os.environ, "SHOAL_BIN": str(build / "bin")}
        listed = subprocess.run(command, cwd=SOURCE, env=environment, capture_output=True, text=True)
        found, group = [], ""
        for line in filter(str.strip, listed.stdout.splitlines()):
            if self.kind == "pytest":
                found += line.split("::", 1)[1:]
            elif line.startswith("  "):
                found.append(group + line.split()[0])
            else:
                group = line.split()[0]
        if listed.returncode != 0 or not found:
            raise SystemExit(f"{listed.stdout}{listed.stderr}{PATH}: can't list the cases of {self.name}")
        return found

    def command(self, build: pathlib.Path, cases: Sequence[str], report: str) -> list[str]:
        """Returns the command that runs `cases`, and writes their results to the JUnit file `report`."""
        if self.kind == "gtest":
            return [*self._start(build), f"--gtest_filter={':'.join(cases)}", f"--gtest_output=xml:{report}"]
        if self.kind == "pytest":
            return [*self._start(build), *(f"{self.program}::{case}" for case in cases), f"--junit-xml={report}"]
        return [*self._start(build), *self.arguments]

    def judge(self, cases: Sequence[str], status: int, report: pathlib.Path) -> dict[str, Verdict]:
        """Returns each case's verdict, given the exit status and the JUnit file of the process that ran them."""
        all_failed = dict.fromkeys(cases, Verdict(f"its process has exited with {status}"))
        if self.kind == "script":
            return all_failed if status else dict.fromkeys(cases, Verdict())
        try:
            results = junit.cases_in([report])
        except (OSError, ElementTree.ParseError):
            return dict.fromkeys(cases, Verdict(f"its process has exited with {status}, and left no report"))
        # After a crash or an interruption, or a failure outside the cases, the report proves nothing.
        if status not in (0, 1) or (status == 1 and not any(map(junit.failures, results))):
            return all_failed
        verdicts = {}
        for case in cases:
            its = [one for one in results if f".{junit.name_of(one)}".endswith("." + case.replace("::", "."))]
            failures = [failure or "failed" for one in its for failure in junit.failures(one)]
            # A class may share a cluster. If its cleanup finds a crash, pytest reports an error for the last case only.
            classes = {one.get("classname") for one in its}
            errors = [one for one in results if one.get("classname") in classes and one.find("error") is not None]
            failures += [f"its class has an error in {one.get('name')}" for one in errors]
            failures += [] if its else ["it has not run"]
            verdicts[case] = Verdict(next(iter(failures), ""), tuple(skip for one in its for skip in junit.skips(one)))
        return verdicts

    def _start(self, build: pathlib.Path) -> list[str]:
        programs = {"gtest": [str(build / "bin/tests" / self.program)], "pytest": PYTEST, "script": [self.program]}
        return ["env", *map("=".join, ENVIRONMENT.items()), *self.variables, *programs[self.kind]]


def read(path: pathlib.Path = PATH) -> list[Suite]:
    suites = []
    for line in path.read_text().replace("\\\n", " ").splitlines():
        if not (words := shlex.split(line, comments=True)):
            continue
        variables = tuple(itertools.takewhile(lambda word: "=" in word, words[3:]))
        command = words[3 + len(variables) :]
        if not command or words[0] not in ("tier", "all") or words[2] not in ("gtest", "pytest", "script"):
            raise SystemExit(f"{path}: this is not WHEN SUITE KIND COMMAND: {line}")
        suites.append(Suite(words[0], words[1], words[2], variables, command[0], tuple(command[1:])))
    return suites
