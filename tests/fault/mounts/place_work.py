"""Workloads that check that working directories and open files keep correct paths while other mounts change names."""

import contextlib
import os
import pathlib
import time

import left_out
from actor import MOUNTS, Actor, Round, Workload, make
from support.environment import SLOWNESS
from support.wait import holds_within

# ---- processes ("shells") whose working directories another mount moves ----
# Shared numbers[N]: how often shell N's directory was moved. numbers[4 + N]: the moves that the shell has seen, plus 1.

PARENTS = 3
FOLLOWING = 20 * SLOWNESS  # seconds within which getcwd must show a move, even if a fault intervenes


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
        time.sleep(0.01)  # poll; the shells take longer than this to notice a move

    actor.repeat(step)


def sit(actor: Actor) -> None:
    """Stays in a directory that another mount keeps moving, and checks that getcwd and ".." follow each move.

    It never looks up the new path, since that would tell the kernel of the move.
    """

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
    elif not actor.harm and not left_out.unseen_holders(actor):
        sit(actor)


# ---- all mounts create files in the same new directories. Shared numbers[N]: actor N's current directory ----

CROWD = 5  # files that each actor creates in each directory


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


# ---- the second user, who runs alongside every workload ----


def stand_by(round: Round, folder: pathlib.Path, forbidden: pathlib.Path | None) -> None:
    """Stays in `folder`, which nobody changes, and checks that getcwd and /proc/self/fd keep showing its true path.

    At the end, checks that this user can't list `forbidden`, the other user's home.
    """
    os.chdir(folder)
    with open(folder / "program", "rb") as program:
        while round.is_running():
            (folder / "program").stat()
            assert os.getcwd() == str(folder), f"getcwd gives {os.getcwd()}"
            link = os.readlink(f"/proc/self/fd/{program.fileno()}")
            assert link == str(folder / "program"), f"/proc shows an untouched file as {link}"
            time.sleep(0.05 * SLOWNESS)  # a wrong path stays wrong, so check rarely, and leave the CPUs to the workload
    if forbidden:
        with contextlib.suppress(PermissionError):
            raise AssertionError(f"the other user's home shows {os.listdir(forbidden)}")


WORKLOADS = {
    "moves": Workload(make_parents, move_or_sit),
    "crowds": Workload(lambda _: None, crowd, verify_crowds),
}
