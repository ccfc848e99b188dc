"""Runs many random histories in the simulator in parallel, and summarizes their results."""

import collections
import concurrent.futures
import queue
import sys
import textwrap
import time
from collections.abc import Callable, Sequence

from history.fault_points import points_of
from history.kinds import KINDS, SERVERS
from history.plan import Plan
from history.runner import Outcome, Runner, shrink

TWICE_EVERY = 20
PROGRESS_EVERY = 30  # seconds, where the output is no terminal


def describe_failure(runner: Runner, command: str, plan: Plan, outcome: Outcome, runs: int, core: int | None) -> str:
    """Shrinks a failed history in up to `runs` runs, and returns a report with the command that repeats it.

    `command` is the command that runs the whole `plan`.
    """
    last = outcome

    def fails(smaller: Plan) -> bool:
        nonlocal last
        tried = runner.run(smaller, core)
        if tried.finding == outcome.finding:
            last = tried
        return last is tried

    small = shrink(plan, fails, 0 if outcome.finding == "not deterministic" else runs)
    if small != plan:
        for flag, kept in (("--faults", small.faults), ("--calls", small.calls)):
            command += f" {flag} {','.join(str(one.number) for one in kept) or 'none'}"
    calls = map(str, small.calls) if len(small.calls) <= 8 else [f"{len(small.calls)} calls"]
    lines = [f"FAILED, {last.finding}: {last.detail}", *map(str, small.faults), *calls, f"repeat with: {command}"]
    return "\n  ".join(lines)


class Batch:
    def __init__(self, runner: Runner, plan_of: Callable[[str], Plan], command: str, shrink_runs: int) -> None:
        """`command`, followed by a history's name, must be the command line that repeats that history."""
        self._runner, self._plan_of, self._command, self._shrink_runs = runner, plan_of, command, shrink_runs
        self._cores: queue.SimpleQueue[int | None] = queue.SimpleQueue()
        self._simulated = self._processor = 0.0
        self._shown = time.monotonic()
        self.counts: collections.Counter[str] = collections.Counter()
        self.passed: dict[str, bool] = {}
        self.points: dict[str, list[str]] = {}  # by history: the FAULT_POINTs at which it has killed a server

    def run(self, names: Sequence[str], jobs: int) -> None:
        for core in range(jobs):
            self._cores.put(core if jobs > 1 else None)
        pool = concurrent.futures.ThreadPoolExecutor(jobs)
        try:
            for name, (outcome, failure) in zip(names, pool.map(self._run_one, names), strict=True):
                self.passed[name] = not failure
                self.points[name] = [key.split("/")[1] for key in outcome.counts if key.startswith("fault points/")]
                self.counts.update(outcome.counts)
                self._simulated += outcome.run.seconds
                self._processor += outcome.run.processor_seconds
                if failure:
                    self.counts[f"findings/{outcome.finding}"] += 1
                    print(failure, flush=True)
                self._show_progress(len(names))
        finally:
            pool.shutdown(cancel_futures=True)

    def _run_one(self, name: str) -> tuple[Outcome, str]:
        plan, runner, core = self._plan_of(name), self._runner, self._cores.get()
        try:
            outcome = runner.run(plan, core) if plan.seed % TWICE_EVERY else runner.run_twice(plan, core)
            command = f"{self._command} {name}"
            return outcome, outcome.finding and describe_failure(
                runner, command, plan, outcome, self._shrink_runs, core
            )
        finally:
            self._cores.put(core)

    def failures(self) -> int:
        return len(self.passed) - sum(self.passed.values())

    def _show_progress(self, total: int) -> None:
        terminal = sys.stderr.isatty()
        if terminal or time.monotonic() > self._shown + PROGRESS_EVERY:
            self._shown = time.monotonic()
            print(
                f"{len(self.passed)} of {total}, {self.failures()} failed",
                end="\r" if terminal else "\n",
                file=sys.stderr,
            )

    def unreached_faults(self) -> list[str]:
        return [kind for kind in KINDS if not self.counts[f"faults/{kind}"]]

    def summary(self) -> str:
        groups = collections.defaultdict(list)
        for key, count in sorted(self.counts.items()):
            group, _, name = key.partition("/")
            groups[group].append(f"{name} {count}")
        points = {point for role in SERVERS for point in points_of(role)}
        groups["not reached"] = [*self.unreached_faults(), f"{len(points) - len(groups['fault points'])} fault points"]
        lines = [f"{group}: {', '.join(items)}" for group, items in groups.items() if items]
        lines.append(
            f"{len(self.passed)} histories, {self.failures()} failed; {self._simulated:.0f} s simulated in "
            f"{self._processor:.0f} processor-seconds, {self._simulated / self._processor:.0f} times real time"
        )
        return "\n".join(textwrap.fill(line, 120, subsequent_indent="  ", break_on_hyphens=False) for line in lines)
