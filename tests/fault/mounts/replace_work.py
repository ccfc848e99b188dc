"""Workloads in which one mount replaces names by renames, while the other mounts must still be able to open the files.
"""

import contextlib
import os
import pathlib
import tempfile
import time
from collections.abc import Callable, Iterator

import left_out
from actor import MOUNTS, Actor, Round, Workload, make
from support.bind import bound
from support.users import ANN, BOB, acting_as


def beside_the_victim(replace: Callable[[Actor], None], use: Callable[[Actor], None]) -> Callable[[Actor], None]:
    """Returns an actor function that runs `replace` on one mount that the fault does not hit, and `use` elsewhere."""
    return lambda actor: (replace if actor.number == (actor.round.victim + 1) % MOUNTS else use)(actor)


# ---- a symbolic link that is switched between two releases ----


def make_releases(round: Round) -> None:
    for name in "0", "1":
        make(name, b"release " + name.encode())(round)
    (round.folders[0] / "current").symlink_to("0")


def switch(actor: Actor) -> None:
    def step(count: int) -> None:
        (actor.folder / "next").symlink_to(str(count % 2))
        (actor.folder / "next").rename(actor.folder / "current")

    actor.repeat(step)


def follow(actor: Actor) -> None:
    def step(_: int) -> None:
        got = (actor.folder / "current").read_bytes()
        assert got in (b"release 0", b"release 1"), f"the link leads to {got!r}"

    actor.repeat(step)


# ---- a file that is replaced while others hold it by an O_PATH descriptor or a bind mount ----
# Shared numbers[0]: how often it was replaced. numbers[1 + N]: the value of numbers[0] when actor N last took hold of
# the file, plus 1.

Hold = Callable[[Actor], contextlib.AbstractContextManager[pathlib.Path]]  # holds the file, and yields a path to it


def can_hold(actor: Actor) -> bool:
    return not actor.harm and not left_out.unseen_holders(actor)


def save(actor: Actor) -> None:
    """Keeps replacing the file, each time after all holders have taken hold of the current one.

    It must wait for them, since a file may be deleted while a lookup of it is still in progress.
    """
    holders = [one for one in range(MOUNTS) if one != actor.number and can_hold(Actor(actor.round, one, one))]

    def step(count: int) -> None:
        if actor.round.holds_soon(lambda: all(actor.numbers[1 + one] > count for one in holders)):
            (actor.folder / "next").write_bytes(b"save %d" % (count + 1))
            (actor.folder / "next").rename(actor.folder / "settings")
            actor.numbers[0] += 1

    with acting_as(actor.round.user):
        actor.repeat(step)


@contextlib.contextmanager
def by_descriptor(actor: Actor) -> Iterator[pathlib.Path]:
    with actor.open("settings", os.O_PATH) as fd:
        yield pathlib.Path(f"/proc/self/fd/{fd:d}")


@contextlib.contextmanager
def by_bind_mount(actor: Actor) -> Iterator[pathlib.Path]:
    with tempfile.NamedTemporaryFile() as place, bound(actor.folder / "settings", place.name, actor.round.user):
        yield pathlib.Path(place.name)


def holding(hold: Hold) -> Callable[[Actor], None]:
    def act(actor: Actor) -> None:
        def step(count: int) -> None:
            with hold(actor) as path:
                actor.numbers[1 + actor.number] = count + 1
                actor.round.holds_soon(lambda: actor.numbers[0] > count)
                # Give the metaserver time to delete the replaced file, if it would.
                time.sleep(actor.random.random() / 20)
                with acting_as(actor.round.user):
                    got = path.read_bytes()
            assert got == b"save %d" % count, f"the file of save {count} has {got!r}"

        if can_hold(actor):
            actor.repeat(step)

    return beside_the_victim(save, act)


WORKLOADS = {
    "switches": Workload(make_releases, beside_the_victim(switch, follow)),
    "pins": Workload(make("settings", b"save 0"), holding(by_descriptor)),
}
if ANN != BOB:
    WORKLOADS["binds"] = Workload(make("settings", b"save 0"), holding(by_bind_mount), begins_as_root=True)
