"""Runs plans in the simulator, and shrinks those that fail."""

import dataclasses
import json
import pathlib
from collections.abc import Callable
from typing import TypeVar

import launch
from history.plan import Plan

Item = TypeVar("Item")
# The limit on thread switches in one run: a fixed amount for the calls, plus an amount per server and simulated second.
# More counts as the finding "busy retries". Healthy runs need under half of the limit.
SWITCHES_A_HISTORY, SWITCHES_A_SECOND = 200_000, 300
SECONDS_A_LOST_FILE = 90  # the checker reads an unreadable file up to twice, and each read may wait for 40 s


@dataclasses.dataclass(frozen=True)
class Outcome:
    run: launch.Run
    finding: str  # the name of the violated invariant; empty if the run has passed
    detail: str
    counts: dict[str, int]


def _outcome_of(plan: Plan, run: launch.Run) -> Outcome:
    if run.problem or not run.report:
        return Outcome(run, "no verdict", run.problem or f"exit status {run.status}\n{run.output[-1000:]}", {})
    outcome = Outcome(run, **json.loads(run.report))
    servers = plan.shape.metaservers + plan.shape.chunkservers
    if not outcome.finding and run.switches > SWITCHES_A_HISTORY + SWITCHES_A_SECOND * servers * run.seconds:
        return Outcome(run, "busy retries", f"{run.switches} switches between threads in {run.seconds:.0f} s", outcome.counts)
    return outcome


class Runner:
    def __init__(self, programs: pathlib.Path, log_level: str) -> None:
        self._programs, self._simulator = programs, launch.find_library(programs)
        self._environment = {
            "SHOAL_LIBRARY": str(launch.find_client_library(programs)),
            "SHOAL_METASERVER_LOG_LEVEL": log_level,
            "SHOAL_CHUNKSERVER_LOG_LEVEL": log_level,
        }

    def _scenario(self, plan: Plan) -> launch.Scenario:
        script, environment = launch.HERE / "run_history.py", self._environment | plan.shape.environment
        seconds = launch.Scenario.time_limit + SECONDS_A_LOST_FILE * plan.shape.crowd
        words = [str(self._programs)]
        return launch.Scenario(script, words, plan.seed, self._simulator, environment, json.dumps(plan), seconds)

    def run(self, plan: Plan, core: int | None, stop_at: float | None = None) -> Outcome:
        return _outcome_of(plan, launch.run(self._scenario(plan), core=core, stop_at=stop_at))

    def run_twice(self, plan: Plan, core: int | None) -> Outcome:
        run, difference = launch.run_twice(self._scenario(plan), core=core)
        return Outcome(run, "not deterministic", difference, {}) if difference else _outcome_of(plan, run)


def _fewest(items: list[Item], suffice: Callable[[list[Item]], bool]) -> list[Item]:
    """Shortens `items` while `suffice` accepts the rest. Tries to leave out all, then halves, quarters and so on."""
    step = len(items)
    while step:
        for at in reversed(range(0, len(items), step)):
            if suffice(rest := items[:at] + items[at + step :]):
                items = rest
        step = min(step, len(items)) // 2
    return items


def shrink(plan: Plan, fails: Callable[[Plan], bool], runs: int) -> Plan:
    """Returns a plan with fewer faults and calls that still fails. Calls `fails` at most `runs` times."""
    budget = iter(range(runs))

    def still_fails(smaller: Plan) -> bool:
        return next(budget, None) is not None and fails(smaller)

    faults = _fewest(plan.faults, lambda faults: still_fails(plan._replace(faults=faults)))
    calls = _fewest(plan.calls, lambda calls: still_fails(plan._replace(faults=faults, calls=calls)))
    return plan._replace(faults=faults, calls=calls)
