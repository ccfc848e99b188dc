"""What a process has reached stays within its reach, and keeps a true path, while other mounts change names."""

import contextlib
import os
import pathlib
import time

from actor import MOUNTS, Actor, Round, Workload, make
from support.environment import SLOWNESS
from support.wait import holds_within

# ---- shells whose directories are moved. numbers[N]: the moves of shell N; numbers[4 + N]: those it has seen, plus 1 ----

PARENTS = 3
FOLLOWING = 20 * SLOWNESS  # seconds in which a mount follows a move, even if a fault comes between


def make_parents(round: Round) -> None:
    for parent in range(PARENTS):
        (round.folders[0] / f"parent{parent}").mkdir()
        make(f"parent{parent}/notes", b"%d" % parent)(round)
    for shell in range(MOUNTS):
        (round.folders[0] / f"parent0/shell{shell}/work").mkdir(parents=True)


def place_of(shell: int, moves: int) -> str:
    return f"parent{moves % PARENTS}/shell{shell}"


def move(actor: Actor) -> None:
    def step(_: int) -> None:
        shell = actor.random.randrange(MOUNTS)
        if actor.numbers[MOUNTS + shell] > (moves := actor.numbers[shell]):
            (actor.folder / place_of(shell, moves)).rename(actor.folder / place_of(shell, moves + 1))
            actor.numbers[shell] += 1
        time.sleep(0.01)  # the shells take longer than this

    actor.repeat(step)


def sit(actor: Actor) -> None:
    """It never names its new place, which would tell the kernel of it."""

    def step(moves: int) -> None:
        actor.numbers[MOUNTS + actor.number] = moves + 1
        if actor.round.holds_soon(lambda: actor.numbers[actor.number] > moves):
            wanted = str(actor.folder / place_of(actor.number, moves + 1) / "work")
            holds_within(FOLLOWING, lambda: os.readlink("/proc/self/cwd") == wanted)
            assert os.getcwd() == wanted, f"getcwd gives {os.getcwd()} after a move to {wanted}"
            notes = pathlib.Path("../../notes").read_bytes()
            assert notes == b"%d" % ((moves + 1) % PARENTS), f"'..' leads to parent {notes!r} from {wanted}"

    os.chdir(actor.folder / place_of(actor.number, 0) / "work")
    actor.repeat(step)


def move_or_sit(actor: Actor) -> None:
    if actor.mount == (actor.round.victim + 1) % MOUNTS:
        move(actor)
    elif not actor.harm:
        sit(actor)


# ---- all mounts create files in the same new directories. numbers[N]: the directory in which N has done that ----

CROWD = 5  # files of each


def crowd(actor: Actor) -> None:
    def step(_: int) -> None:
        number = max(actor.numbers[actor.number] + 1, *actor.numbers[:MOUNTS])
        (directory := actor.folder / str(number)).mkdir(exist_ok=True)
        (directory / "cached").touch()
        (directory / "cached").stat()
        actor.numbers[actor.number] = number
        actor.round.holds_soon(lambda: min(actor.numbers[:MOUNTS]) >= number, 0.3)
        names = [f"{actor.number}-{file}" for file in range(CROWD)]
        for name in names:
            (directory / name).touch()
        assert not actor.sees_all or set(names) <= set(os.listdir(directory)), f"directory {number} lacks new files"

    actor.repeat(step)


def verify_crowds(round: Round) -> None:
    for name in os.listdir(round.folders[0]):
        listings = [sorted(os.listdir(folder / name)) for folder in round.folders]
        assert listings == listings[:1] * MOUNTS, f"the mounts disagree about directory {name}: {listings}"


# ---- beside every workload ----


def stand_by(round: Round, folder: pathlib.Path, forbidden: pathlib.Path | None) -> None:
    """The other user sits in `folder`, which nobody changes, and can't get into the `forbidden` one."""
    os.chdir(folder)
    with open(folder / "program", "rb") as program:
        while round.is_running():
            (folder / "program").stat()
            assert os.getcwd() == str(folder), f"getcwd gives {os.getcwd()}"
            link = os.readlink(f"/proc/self/fd/{program.fileno()}")
            assert link == str(folder / "program"), f"/proc shows an untouched file as {link}"
            time.sleep(0.05 * SLOWNESS)  # a wrong path stays wrong, so the processors are left to the workload
    if forbidden:
        with contextlib.suppress(PermissionError):
            raise AssertionError(f"the other user's home shows {os.listdir(forbidden)}")


WORKLOADS = {
    "moves": Workload(make_parents, move_or_sit),
    "crowds": Workload(lambda _: None, crowd, verify_crowds),
}
