#!/usr/bin/env python3
"""Checks that the simulator finds known bugs again when their fixes are switched off.

Usage: rediscovery_test.py PROGRAMS [FIX...]
"""

import fnmatch
import pathlib
import sys
from collections.abc import Iterator
from typing import NamedTuple

from history import pairs
from history.draw import plan_of_seed
from history.plan import Plan
from history.runner import Runner

SEEDS = range(1, 2001)


class Bug(NamedTuple):
    finding: str
    needs: str  # the kind of fault or call that triggers the bug; seeds without it are skipped to save time
    pairs: str = ""  # a pattern for the names of fault pairs to try before the seeds


BUGS = {  # by the name in the MUTATED macro that switches the fix off
    "attr:doubt": Bug("lost append", "evicted-client"),
    "build:failed-disk": Bug("lasting warning", "unmounted", "flipped-bytes/unmounted/*/4+2"),
    "cache:checksum": Bug("wrong bytes", "harm-cache"),
    "part:holes": Bug("wrong bytes", "lost-writes", "lost-writes/*/4+2"),
    "replace:unchanged": Bug("lost write", "contested-revert"),
    "stop:halt": Bug("ignored SIGTERM", "force"),
    "suspend:needed": Bug("unavailable data", "hung-disk", "hung-disk/outage/*"),
}


def candidates(bug: Bug) -> Iterator[tuple[str, Plan]]:
    for name in fnmatch.filter(pairs.all_pairs(), bug.pairs):
        yield f"pair {name}", pairs.plan_of_pair(name)
    for seed in SEEDS:
        plan = plan_of_seed(seed)
        if bug.needs in [fault.kind for fault in plan.faults] + [call.kind for call in plan.calls]:
            yield f"seed {seed}", plan


def is_found(runner: Runner, fix: str) -> bool:
    for name, plan in candidates(BUGS[fix]):
        shape = plan.shape._replace(environment=plan.shape.environment | {"SHOAL_MUTATION": fix})
        outcome = runner.run(plan._replace(shape=shape), None)
        if outcome.finding == BUGS[fix].finding and not runner.run(plan, None).finding:
            print(f"{fix}: {name} finds {outcome.finding}", flush=True)
            return True
    print(f"{fix}: NOT FOUND", flush=True)
    return False


def main(programs: pathlib.Path, chosen: list[str]) -> int:
    runner = Runner(programs, "info")
    found = [is_found(runner, fix) for fix in chosen or BUGS]
    print(f"{sum(found)} of {len(found)} found")
    return 0 if all(found) else 1


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1]).resolve(), sys.argv[2:]))
