"""A workload in which all mounts try to claim each job at once, in every way that Linux has. Exactly one must win.

Jobs come in batches, each with its own directories and one way to claim. Shared numbers[0] is how many batches have been
offered, and numbers[1 + N] the last job that actor N has reached, plus 1. numbers[8 + 4 * JOB + N] is N's outcome.
"""

import contextlib
import itertools
import os
import pathlib
import time
from collections.abc import Callable
from typing import NamedTuple

from actor import MOUNTS, Actor, Round, Workload
from support.environment import SLOWNESS

BATCH = 6
OUTCOMES = 2 * MOUNTS  # where they begin in the shared numbers
WON, LOST, OFFERED = 1, 2, 3  # OFFERED is the state of the actor that has made the job, until it has tried to claim it


def make_linked(path: pathlib.Path) -> None:
    path.touch()
    os.link(path, path.with_suffix(".second"))


JOBS: dict[str, Callable[[pathlib.Path], object]] = {
    "file": pathlib.Path.touch,
    "linked file": make_linked,
    "directory": pathlib.Path.mkdir,
    "symlink": lambda path: path.symlink_to("nowhere"),
}
CALLS: dict[str, Callable[[pathlib.Path, pathlib.Path], object]] = {  # each gets the job and the target
    "rename": os.rename,
    "link": os.link,
    "mkdir": lambda _, target: target.mkdir(),
    "O_EXCL": lambda _, target: target.touch(exist_ok=False),
    "symlink": lambda job, target: target.symlink_to(job.name),
    "unlink": lambda job, _: job.unlink(),
    "rmdir": lambda job, _: job.rmdir(),
}


class Way(NamedTuple):
    call: str  # one of CALLS
    job: str = "file"  # one of JOBS
    target: str = "same"  # a new name that is the "same" for all actors, or each one's "own"; or an "existing" one


WAYS = [Way("rename", *rest) for rest in itertools.product(JOBS, ("same", "same", "own", "existing"))]
WAYS += [Way(call) for call in ("link", "mkdir", "O_EXCL", "symlink", "unlink")]
WAYS += [Way("unlink", "linked file"), Way("rmdir", "directory")]


class Batch:
    """What all actors draw alike for a batch."""

    def __init__(self, round: Round, number: int) -> None:
        chance = round.chance(("batch", number))
        self.way = round.chance(("ways", number // len(WAYS))).sample(WAYS, len(WAYS))[number % len(WAYS)]
        self.folders, self.jobs = (f"{number}/todo", f"{number}/taken"), range(BATCH * number, BATCH * (number + 1))
        self.is_moved = chance.random() < 0.7  # whether the targets are in another directory than the jobs
        self.is_known = chance.random() < 0.3  # whether actors look a job up before, so that their kernels know it
        # Whether the maker claims first, when its mount can still answer without waiting for the metaserver.
        self.has_head_start = chance.random() < 0.2

    def paths(self, actor: Actor, job: int) -> tuple[pathlib.Path, pathlib.Path]:
        """Returns the job, and this actor's target."""
        target = f"{job}-taken" + f"-by-{actor.number}" * (self.way.target == "own")
        return actor.folder / self.folders[0] / str(job), actor.folder / self.folders[self.is_moved] / target


def place_of(job: int, actor: int) -> int:
    return OUTCOMES + MOUNTS * job + actor


def meet(actor: Actor, job: int) -> None:
    """Waits for the other actors to reach the job, but not for long, since a fault may hold one up."""
    actor.numbers[1 + actor.number] = job + 1
    patience = time.monotonic() + (0.1 if actor.round.harm else 1) * SLOWNESS
    while min(actor.numbers[1 : 1 + MOUNTS]) <= job and time.monotonic() < patience:
        time.sleep(0.0001)
    time.sleep(actor.random.random() * actor.random.choice((0.0002, 0.002)) * SLOWNESS**3)  # to hit each step of a call


def try_batch(actor: Actor, batch: Batch) -> None:
    for job in batch.jobs:
        if not actor.round.is_running():
            return
        if batch.is_known:
            os.path.lexists(batch.paths(actor, job)[0])
        if not batch.has_head_start:
            meet(actor, job)
        outcome = LOST
        with contextlib.suppress(FileNotFoundError, FileExistsError):
            CALLS[batch.way.call](*batch.paths(actor, job))
            outcome = WON
        actor.settle_names(batch.folders[0])
        actor.numbers[place_of(job, actor.number)] = outcome


def race(actor: Actor) -> None:
    """The actor on the faulty mount makes the jobs, and all actors try to claim them."""

    def offer(number: int) -> None:
        batch = Batch(actor.round, number)
        for folder in batch.folders:
            (actor.folder / folder).mkdir(parents=True)
        for job in batch.jobs:
            for path in batch.paths(actor, job)[: 1 + (batch.way.target == "existing")]:
                JOBS[batch.way.job](path)
        actor.settle_names(batch.folders[0])
        for job in batch.jobs:
            actor.numbers[place_of(job, actor.number)] = OFFERED
        actor.numbers[0] = number + 1
        try_batch(actor, batch)

    def chase(number: int) -> None:
        batch = Batch(actor.round, number)
        actor.round.holds_soon(lambda: actor.numbers[0] > number + batch.has_head_start)
        if actor.numbers[place_of(batch.jobs[0], actor.round.victim)]:  # unless a fault has kept it from being made
            try_batch(actor, batch)

    actor.repeat(offer if actor.mount == actor.round.victim else chase)


def verify(round: Round) -> None:
    batches = [Batch(round, number) for number in range(round.numbers[0])]
    for batch in batches:
        for job in batch.jobs:
            outcomes = list(round.numbers[place_of(job, 0) : place_of(job, MOUNTS)])
            assert outcomes.count(WON) <= 1, f"job {job} has several winners by {batch.way}: {outcomes}"
            is_decided = WON in outcomes or LOST not in outcomes or round.had_errors()
            assert is_decided, f"job {job} has no winner by {batch.way}: {outcomes}"
    for name in (name for batch in batches[-3:] for name in batch.folders):
        if (round.folders[0] / name).exists() or not round.had_errors():
            listings = [sorted(os.listdir(folder / name)) for folder in round.folders]
            assert listings == listings[:1] * MOUNTS, f"the mounts disagree about {name}: {listings}"


def has_enough(round: Round) -> bool:
    return round.numbers[0] >= 10


WORKLOADS = {"claim-races": Workload(lambda _: None, race, verify, fears=("calm",), has_enough=has_enough)}
