#!/usr/bin/env python3
"""Checks four real mounts: a call that begins after another has returned sees its effect, on any mount.

Each round runs one workload under one fault. Every call must end, with an errno that the fault allows, and whatever
was synced must stay. The seed chooses the rounds and the shape of the cluster, but not how the calls interleave.
Exit status: 0 no finding, 1 a finding.
"""

import argparse
import collections
import functools
import multiprocessing
import os
import pathlib
import random
import signal
import sys
import time
import traceback
from collections.abc import Callable, Iterator

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2]))
import data_work  # noqa: E402
import meetings  # noqa: E402
import name_work  # noqa: E402
from actor import MOUNTS, Actor, Harm, Round  # noqa: E402
from scene import FAULTS, Scene  # noqa: E402
from support.environment import PROGRAMS  # noqa: E402
from support.mutation import mutated  # noqa: E402

WORKLOADS = meetings.WORKLOADS | data_work.WORKLOADS | name_work.WORKLOADS
PATIENCE = 60  # seconds in which every call must end once the fault is gone
FORK = multiprocessing.get_context("fork")


class Processes:
    """Whatever touches a mount runs in one of these, as it may hang or get SIGBUS."""

    def __init__(self) -> None:
        self.complaints = FORK.SimpleQueue()
        self.running: list[tuple[str, multiprocessing.process.BaseProcess, bool]] = []

    def start(self, who: str, work: Callable[[], object], may_fault: bool = False) -> None:
        def run() -> None:
            try:
                work()
            except Exception as error:
                place = traceback.extract_tb(error.__traceback__)[-1]
                self.complaints.put(f"{who}: {type(error).__name__}: {str(error)[:700]} ({place.name}:{place.lineno})")

        process = FORK.Process(target=run, daemon=True)
        process.start()
        self.running.append((who, process, may_fault))

    def join(self, seconds: float = PATIENCE) -> list[str]:
        """What they have found."""
        found, end = [], time.monotonic() + seconds
        for who, process, may_fault in self.running:
            process.join(max(end - time.monotonic(), 0))
            if process.exitcode is None:
                found.append(f"{who} hangs in {pathlib.Path(f'/proc/{process.pid}/wchan').read_text()}")
                process.kill()
            elif process.exitcode and not (may_fault and process.exitcode == -signal.SIGBUS):
                found.append(f"{who} has ended with {process.exitcode}")
        self.running = []
        while not self.complaints.empty():
            found.append(self.complaints.get())
        return found

    def run(self, who: str, work: Callable[[], object], seconds: float = PATIENCE) -> list[str]:
        self.start(who, work)
        return self.join(seconds)


def play(scene: Scene, name: str, workload_name: str, fault_name: str, victim: int, seconds: float) -> list[str]:
    workload, fault, processes = WORKLOADS[workload_name], FAULTS[fault_name], Processes()
    round = Round([mount / name for mount in scene.mounts], victim, fault.harm, name)
    evictions = scene.evictions()

    def prepare() -> None:
        if fault.harm >= Harm.LEASES:
            scene.load_ballast(victim)
        round.folders[0].mkdir()
        workload.prepare(round)
        scene.site.shoal("sync", str(round.folders[0]))  # it may report a loss of the round before

    def verify() -> None:
        if fault_name != "calm":
            scene.await_healed(victim)
        workload.verify(round)
        assert fault.harm == Harm.SESSION or scene.evictions() == evictions, "a mount has not returned a lease"

    if found := processes.run("preparing", prepare, 3 * PATIENCE):
        return found
    for number in range(workload.per_mount * MOUNTS):
        actor = Actor(round, number, number % MOUNTS)
        who = f"actor {number} on mount {actor.mount}"
        processes.start(who, functools.partial(workload.act, actor), may_fault=fault.harm >= Harm.LEASES)
    time.sleep(scene.chance.uniform(0.2, 0.6) * seconds)
    fault.strike(scene, victim)
    time.sleep(0.6 * seconds)
    round.end()
    return processes.join() or processes.run("afterwards", verify, 2 * PATIENCE)


def shuffled(chance: random.Random, names: list[str]) -> Iterator[str]:
    while True:
        yield from chance.sample(names, len(names))


def check(options: argparse.Namespace) -> collections.Counter[str]:
    """The findings of each workload."""
    chance, rounds = random.Random(options.seed), 0
    found: collections.Counter[str] = collections.Counter()
    workloads = shuffled(chance, options.workloads + ["meetings"] * 2 * ("meetings" in options.workloads))
    faults = shuffled(chance, options.faults + ["calm"] * 3 * ("calm" in options.faults))
    standbys = chance.random() < 0.4 if options.standbys is None else options.standbys
    environment = mutated(PROGRAMS, "mount:drop") if options.without_drops else {}
    start = time.monotonic()

    def is_over() -> bool:
        is_done = rounds >= options.rounds and time.monotonic() > start + options.seconds
        return is_done or (bool(found) and not options.go_on)

    while not is_over():  # a finding may have left a mount hanging
        with Scene(chance, options.programs, standbys, environment) as scene:
            print(f"== {'three metaservers' if standbys else 'one metaserver'}; mounts: {'; '.join(scene.shapes)}")
            os.environ.update(scene.site.environment, SHOAL=str(options.programs / "shoal"))
            while not is_over():
                workload, fault = next(workloads), next(faults)
                victims = [mount for mount in range(MOUNTS) if FAULTS[fault].fits(scene, mount)]
                fault, victim = (fault, chance.choice(victims)) if victims else ("calm", 0)
                rounds, began = rounds + 1, time.monotonic()
                findings = play(scene, f"{options.seed}-{rounds}", workload, fault, victim, options.round_seconds)
                print(f"tried: {workload} under {fault} of mount {victim}, {time.monotonic() - began:.1f} s")
                if findings:
                    found[workload] += 1
                    print(*(f"FOUND in {workload} under {fault}: {one}" for one in findings), sep="\n")
                    scene.show_logs(time.monotonic() - began)
                    break
    summary = f"== {rounds} rounds in {time.monotonic() - start:.0f} s, {found.total()} with findings"
    print(summary, *(f"{name}: {count}" for name, count in found.items()), sep="; ")
    return found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=0, help="go on for so long")
    parser.add_argument("--rounds", type=int, default=len(WORKLOADS) + 2, help="and for so many rounds")
    parser.add_argument("--round-seconds", type=float, default=2, help="without its fault")
    parser.add_argument("--seed", type=int, default=int(os.environ.get("SHOAL_SEED") or random.randrange(1 << 31)))
    parser.add_argument("--workloads", nargs="+", choices=list(WORKLOADS), default=list(WORKLOADS))
    parser.add_argument("--faults", nargs="+", choices=list(FAULTS), default=list(FAULTS))
    parser.add_argument("--standbys", action=argparse.BooleanOptionalAction, help="default: by the seed")
    parser.add_argument("--programs", type=pathlib.Path, default=PROGRAMS, help="such as those of a release")
    parser.add_argument("--go-on", action="store_true", help="after a finding, with a new cluster")
    parser.add_argument("--without-drops", action="store_true", help="break the mounts: then it must find something")
    options = parser.parse_args()
    sys.stdout = open(sys.stdout.fileno(), "w", buffering=1, closefd=False)  # a fork must inherit no half line
    print(f"== seed {options.seed}")
    return int(bool(check(options)) != options.without_drops)


if __name__ == "__main__":
    sys.exit(main())
