#!/usr/bin/env python3
"""Runs a unit test in the simulator, so that its waits take no real time and each run is the same.

Usage: unit.py BUILD/bin/tests/NAME [ARGUMENT...]. SHOAL_SEED also decides the order of the threads.
"""

import os
import pathlib
import sys

import launch


def main(program: pathlib.Path, arguments: list[str]) -> int:
    ours = {name: value for name, value in os.environ.items() if name.startswith(("SHOAL_", "GTEST_"))}
    ours.pop("SHOAL_TIER", None)  # turns on assertions about elapsed time, which are reliable in simulated time
    environment = ours | {"SHOAL_TEST_DIR": "/run/sim", "TEST_TMPDIR": "/run/sim"}
    library = launch.find_library(program.parents[1])
    run = launch.run(launch.Scenario(program, arguments, int(os.environ.get("SHOAL_SEED", "1")), library, environment))
    print(run.output, run.problem, f"{run.seconds:.0f} s were simulated; the history is {run.hash}", sep="\n")
    return min(abs(run.status), 1)


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    sys.exit(main(pathlib.Path(sys.argv[1]).absolute(), sys.argv[2:]))
