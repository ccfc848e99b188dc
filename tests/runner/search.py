"""Runs random tests with new seeds for a given time: tools/test search MINUTES [KIND...]

Kinds:
  seeds    random histories in the simulator
  pairs    pairs of faults in the simulator
  storms   random faults on a cluster of real processes
  mounts   the checker of four real mounts
  kernels  that checker and some tests of mounts, on the kernels of Debian 12 and 13
  days     a simulated administrator who follows Shoal's advice after a mishap
  models   the other random tests
  fuzzers  the fuzzers
  guided   the fuzzers, guided by coverage
Without a KIND: all that this machine can run.
The time starts once the programs are built. The output of each failed run stays in build/search.
Exit status: 0 no finding, 1 a finding, 2 wrong usage, or nothing was tried.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import os
import random
import re
import shlex
import signal
import subprocess
import sys
import threading
import time

from runner import needs, trials
from runner.trials import KINDS, Kind, Trial

SKIPPED = 77
LOGS = trials.SOURCE / "build/search"


class Search:
    """Runs random tests ("trials") until the time is up.

    Each worker thread runs one trial at a time, of the kind that has so far used the least time relative to its share.
    """

    def __init__(self, kinds: dict[str, Kind], seconds: float, chance: random.Random) -> None:
        self.kinds, self.end, self.chance = dict(kinds), time.monotonic() + seconds, chance
        self.spent = dict.fromkeys(kinds, 0.0)
        self.running: collections.Counter[str] = collections.Counter()
        self.tried: dict[str, list[str]] = collections.defaultdict(list)
        self.unfinished = 0
        self.findings: list[str] = []
        self._processes: set[subprocess.Popen[bytes]] = set()
        self._lock = threading.RLock()  # reentrant, since the signal handler calls stop(), which takes it too

    def left(self) -> float:
        return self.end - time.monotonic()

    def work(self, core: int) -> None:
        while chosen := self._choose(core):
            name, trial = chosen
            began = time.monotonic()
            self._run(name, trial)
            with self._lock:
                self.running[name] -= 1
                self.spent[name] += time.monotonic() - began - self.kinds[name].seconds

    def stop(self) -> None:
        with self._lock:
            self.end = 0
            for process in self._processes:
                end(process)

    def _choose(self, core: int) -> tuple[str, Trial] | None:
        with self._lock:
            fitting = [
                name
                for name, kind in self.kinds.items()
                if kind.share and kind.seconds <= self.left() and not (kind.one_at_a_time and self.running[name])
            ]
            if not fitting:
                return None
            name = min(fitting, key=lambda one: self.spent[one] / self.kinds[one].share)
            self.running[name] += 1
            self.spent[name] += self.kinds[name].seconds
            return name, self.kinds[name].draw(trials.Draw(self.chance, core, self.left()))

    def _run(self, name: str, trial: Trial) -> None:
        log = LOGS / (re.sub(r"[^\w+.-]+", "_", f"{name} {trial.what} {trial.seed}") + ".log")
        with open(log, "wb") as output, self._lock:
            process = subprocess.Popen(
                trial.command, cwd=trials.SOURCE, stdout=output, stderr=output, start_new_session=True
            )
            self._processes.add(process)
        try:
            status = process.wait(max(self.left(), 0))
        except subprocess.TimeoutExpired:
            end(process)
            status = process.wait()
        said = log.read_text(errors="replace")
        with self._lock:
            self._processes.remove(process)
            was_cut_off = status == -signal.SIGKILL and self.left() <= 0
            if was_cut_off:
                self.unfinished += 1
            elif status == SKIPPED:
                print(f"== {name} is skipped: {(said.strip().splitlines() or [''])[-1]}", flush=True)
                self.kinds[name] = self.kinds[name]._replace(share=0)
            else:
                self.tried[name] += re.findall(r"^tried: ([\w.-]+)", said, re.M) or [trial.what]
            if status in (0, SKIPPED) or was_cut_off:
                return log.unlink()
            repeats = re.findall(r"^ *repeat(?: with)?: (.*)", said, re.M)
            repeats = repeats or [trial.repeat or shlex.join(trial.command)]
            self.findings += [f"{name}, {trial.what}: {log}\n      repeat with: {one}" for one in repeats]
            print(f"== FOUND by {self.findings[-1]}", flush=True)

    def summary(self) -> str:
        lines = ["== tried:"]
        for name, tried in self.tried.items():
            counts = ", ".join(f"{count} × {what}" for what, count in sorted(collections.Counter(tried).items()))
            lines.append(f"   {name}, {self.spent[name]:.0f} s: {counts}")
        lines += ["== findings:"] * bool(self.findings) + [f"   {finding}" for finding in self.findings]
        total = sum(map(len, self.tried.values()))
        lines.append(f"== {total} trials, {len(self.findings)} findings; {self.unfinished} more were cut off")
        return "\n".join(lines)


def end(process: subprocess.Popen[bytes]) -> None:
    """Kills a trial's process group. Its servers and mounts die too, since their namespaces end with it."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


def minutes(text: str) -> float:
    if not 0 < float(text) < 1e6:
        raise ValueError(text)
    return float(text)


def main() -> int:
    parser = argparse.ArgumentParser("tools/test search", None, __doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("minutes", type=minutes, metavar="MINUTES")
    parser.add_argument("kinds", nargs="*", metavar="KIND")
    # --check only validates the arguments and installs what is needed; tools/test runs that before the build.
    parser.add_argument("--check", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if unknown := [name for name in options.kinds if name not in KINDS]:
        parser.error(f"there is no kind '{unknown[0]}', only: {', '.join(KINDS)}")
    if options.check:
        needs.provide(needs.NEEDS[need] for name in options.kinds or KINDS for need in KINDS[name].needs)
    kinds = {}
    for name in options.kinds or KINDS:
        if not (lacking := KINDS[name].lacks()):
            kinds[name] = KINDS[name]
        elif options.check:
            print(f"== {name} will be skipped. It {lacking}")
    if options.check:
        return 0 if kinds else 2

    LOGS.mkdir(exist_ok=True)
    search, cores = Search(kinds, 60 * options.minutes, random.Random()), sorted(os.sched_getaffinity(0))
    for ending in signal.SIGHUP, signal.SIGINT, signal.SIGTERM:
        signal.signal(ending, lambda *_: search.stop())
    print(f"== searching for {options.minutes:g} minutes on {len(cores)} processors: {', '.join(kinds)}", flush=True)
    with trials.scratch(), concurrent.futures.ThreadPoolExecutor(len(cores)) as pool:
        list(pool.map(search.work, cores))
    print(search.summary())
    return 1 if search.findings else 0 if search.tried else 2


if __name__ == "__main__":
    sys.exit(main())
