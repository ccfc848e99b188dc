#!/usr/bin/env python3
"""Runs each case of scripted/*_cases.py in a simulation of its own. Usage: scripted_test.py PROGRAMS [CASE...]"""

import pathlib
import re
import sys

import launch

# A case whose name ends in `_race` runs with all these seeds, since its bug shows only in some thread schedules.
SEEDS_OF_A_RACE = range(1, 9)


def main(programs: pathlib.Path, chosen: list[str]) -> int:
    library = launch.find_library(programs)
    environment = {"SHOAL_LIBRARY": str(launch.find_client_library(programs)), "SHOAL_TEST_CAPS": "2"}
    outcomes = []
    for script in sorted(launch.HERE.glob("scripted/*_cases.py")):
        for case in re.findall(r"^def test_(\w+)", script.read_text(), re.MULTILINE):
            if chosen and case not in chosen:
                continue
            for seed in SEEDS_OF_A_RACE if case.endswith("_race") else [1]:
                run = launch.run(launch.Scenario(script, [str(programs), case], seed, library, environment))
                if run.status:
                    break
            if run.status:
                print(*run.log.splitlines()[0 if chosen else -40 :], run.problem, sep="\n")
            print(f"{case}: {'FAILED' if run.status else 'ok'}", flush=True)
            outcomes.append(not run.status)
    print(f"{sum(outcomes)} of {len(outcomes)} passed")
    return 0 if outcomes and all(outcomes) else 1


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1]).resolve(), sys.argv[2:]))
