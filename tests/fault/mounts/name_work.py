"""Workloads in which programs on several mounts rename and list the same names."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import tempfile
import time

from actor import MOUNTS, Actor, Flag, Harm, Round, Workload, make
from support.user_site import HOMES

# ---- a file that is replaced by renames while others read it, or copy its directory ----
# Shared numbers[N]: the number of actor N's last confirmed save.

NAME = "tree/state"


def state_of(saver: int, number: int) -> bytes:
    return f"{saver} {number}\n".encode() * 100


def check_state(data: bytes, least: list[int]) -> None:
    assert data, "the saved file is empty"
    saver, number = map(int, data.partition(b"\n")[0].split())
    assert data == state_of(saver, number), f"the saved file has {len(data)} bytes: {data[:40]!r}"
    assert number >= least[saver], f"save {number} of {saver} is there, although {least[saver]} was done"


def prepare_tree(round: Round) -> None:
    (round.folders[0] / "tree").mkdir()
    make(NAME, state_of(0, 0))(round)


def save(actor: Actor, temporary: str) -> None:
    number = actor.numbers[actor.number] + 1
    with actor.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC) as fd:
        os.write(fd, state_of(actor.number, number))
        actor.settle(fd)
    (actor.folder / temporary).rename(actor.folder / NAME)
    actor.settle_names("tree")
    actor.numbers[actor.number] = number


def least_for(actor: Actor) -> list[int]:
    return [actor.sees_all * number for number in actor.numbers[: 2 * MOUNTS]]


def save_and_read(actor: Actor) -> None:
    def step(_: int) -> None:
        save(actor, f"tree/tmp.{actor.number}")
        least = least_for(actor)
        check_state((actor.folder / NAME).read_bytes(), least)

    if actor.mount % 2 == actor.round.victim % 2:
        actor.repeat(step)


COMMAND_PATIENCE, EXIT_UNREACHABLE = 5, 3  # seconds after which a command gives up on the metaserver; its exit status


class GaveUpError(Exception):
    """A command has waited in vain for a metaserver whose restart is slow. That is no fault of the command."""


def walk(actor: Actor) -> None:
    tree = f"shoal:/{HOMES[actor.round.user]}/{actor.folder.name}/tree"

    def shoal(*words: object) -> str:
        deadline = time.monotonic() + COMMAND_PATIENCE
        done = subprocess.run(["shoal", *map(str, words)], capture_output=True, text=True)
        if done.returncode == EXIT_UNREACHABLE and actor.round.flags[Flag.RESTART] and time.monotonic() >= deadline:
            raise GaveUpError
        assert done.returncode == 0, f"shoal {words[0]}: {done.stderr}"
        return done.stdout

    def check_copy(folder: pathlib.Path, least: list[int]) -> None:
        assert "state" in os.listdir(folder), f"{folder.name} lacks the saved file"
        check_state((folder / "state").read_bytes(), least)

    def look(count: int) -> None:
        least, how = least_for(actor), actor.random.choice(("mount", "ls", "find", "clone", "cp"))
        if how == "mount":
            assert "state" in os.listdir(actor.folder / "tree"), "a listing lacks the saved file"
            os.stat(actor.folder / NAME)
        elif how in ("ls", "find"):
            assert "state" in shoal(how, tree), f"shoal {how} leaves the saved file out"
        elif how == "clone" and actor.harm < Harm.LEASES:
            shoal("clone", tree, f"{tree}-{actor.number}-{count}")
            check_copy(actor.folder / f"tree-{actor.number}-{count}", least)
        elif how == "cp":
            copy = pathlib.Path(tempfile.mkdtemp())
            shoal("cp", "-r", tree, copy)
            check_copy(copy / "tree", least)
            shutil.rmtree(copy)

    def step(count: int) -> None:
        with contextlib.suppress(GaveUpError):
            look(count)

    actor.repeat((lambda _: save(actor, "tmp")) if actor.mount == actor.round.victim else step)


def verify_state(round: Round) -> None:
    check_state(round.read(NAME), list(round.numbers[: 2 * MOUNTS]))


WORKLOADS = {
    "saves": Workload(prepare_tree, save_and_read, verify_state, per_mount=2),
    "walks": Workload(prepare_tree, walk, verify_state),
}
