#!/usr/bin/env -S PYTHONPATH=tests python3
"""Upgrades and kills the worker process of a mount that is under load. For a full run, use --rounds 100."""

import argparse
import ctypes
import multiprocessing
import os
import pathlib
import random
import subprocess
import time
import traceback

from handover_load import ON_BOTH, ON_ONE, Load, Program
from handover_site import KERNEL_RESENDS, HandoverSite
from support.users import ANN, acting_as, become

PATIENCE = 120  # seconds
MAX_FAILURE = 600  # bytes kept from the end of a traceback, since tools/verdict shows only the end of the output


class Actor:
    def __init__(self, program: Program, load: Load, here: pathlib.Path, there: pathlib.Path) -> None:
        self.steps = multiprocessing.RawValue(ctypes.c_long, 0)
        self.failure = multiprocessing.RawArray(ctypes.c_char, MAX_FAILURE + 1)
        seed = random.random()

        def run() -> None:
            random.seed(seed)
            try:
                become(ANN)
                for _ in program(load, here, there):
                    self.steps.value += 1
                    time.sleep(0.005)  # leaves the others some processor time
            except BaseException:
                self.failure.value = traceback.format_exc().encode()[-MAX_FAILURE:]
                raise

        self.process = multiprocessing.get_context("fork").Process(target=run, name=repr(program), daemon=True)
        self.process.start()

    def how_it_failed(self) -> str:
        why = self.failure.value.decode(errors="replace")
        return f"{self.process.name} has failed with status {self.process.exitcode}: {why}"


def await_steps(actors: list[Actor]) -> None:
    """Waits until each actor has finished its current step. Fails if an actor dies or hangs."""
    deadline = time.monotonic() + PATIENCE
    for actor, steps in [(actor, actor.steps.value) for actor in actors]:
        while actor.steps.value == steps:
            actor.process.join(0.01)
            assert actor.process.is_alive(), actor.how_it_failed()
            assert time.monotonic() < deadline, f"{actor.process.name} hangs"


def storm(site: HandoverSite, rounds: int, resends: bool) -> float:
    mount, rival = site.mount("" if resends else "mount:resend"), site.mount()
    here, there = mount / "work", rival / "work"
    with acting_as(ANN):
        here.mkdir(0o700)
    (local := site.top / "local").mkdir()
    os.chown(local, ANN, -1)
    if os.geteuid() == 0:
        here = site.place()
        subprocess.run(["mount", "--bind", mount / "work", here], check=True)
    load = Load(local, resends and KERNEL_RESENDS)
    actors = [Actor(program, load, here, there) for program in ON_ONE + ON_BOTH]
    actors += [Actor(program, load, there, here) for program in ON_BOTH]
    await_steps(actors)
    for _ in range(rounds):
        site.upgrade(mount)  # resets the crash count; three crashes would end the mount
        await_steps(actors)
        load.crashing.value = True
        time.sleep(random.random() / 5)  # so that the crash can hit any point of the slowest program's step
        site.crash(mount)
        site.worker(mount)
        await_steps(actors)
        load.crashing.value = False
    load.running.value = False
    for actor in actors:
        actor.process.join(10 * PATIENCE)
        assert actor.process.exitcode == 0, actor.how_it_failed()
    print(
        f"{'with' if resends else 'without'} resending: {rounds} upgrades and {rounds} kills,",
        f"{sum(actor.steps.value for actor in actors)} steps, nothing lost, longest pause {load.pause.value:.2f} s",
        flush=True,
    )
    return load.pause.value


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=pathlib.Path)
    parser.add_argument("--rounds", type=int, default=8 if os.environ.get("SHOAL_LONG") else 3)
    parser.add_argument("--resend", choices=["yes", "no"], help="default: one run of each")
    parser.add_argument("--max-pause", type=float, default=PATIENCE, help="seconds; 1 on a machine that is idle")
    arguments = parser.parse_args()
    random.seed(os.environ.get("SHOAL_SEED"))
    for resend in [arguments.resend] if arguments.resend else ["yes", "no"]:
        with HandoverSite(arguments.programs.resolve()) as site:
            try:
                assert storm(site, arguments.rounds, resend == "yes") < arguments.max_pause, "a pause was too long"
            except BaseException:
                print(site.logs())
                for child in multiprocessing.active_children():
                    child.kill()
                raise


if __name__ == "__main__":
    main()
