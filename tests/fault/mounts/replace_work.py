"""One mount replaces names by renames, and what the other mounts have reached by those names must still open."""

import contextlib
import os
import pathlib
import tempfile
import time
from collections.abc import Callable, Iterator

from actor import MOUNTS, Actor, Round, Workload, make
from support.bind import bound
from support.users import ANN, BOB, acting_as


def beside_the_victim(replace: Callable[[Actor], None], use: Callable[[Actor], None]) -> Callable[[Actor], None]:
    """One actor that no fault harms replaces the names, and all others use them."""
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


# ---- a file that is saved anew while others hold it without having opened it. numbers[0]: the saves ----
# numbers[1 + N]: the saves after which actor N has taken hold of the file, plus 1

Hold = Callable[[Actor], contextlib.AbstractContextManager[pathlib.Path]]  # gives another path to the file


def save(actor: Actor) -> None:
    """It waits for the holders, as a file may go while a lookup is still under way."""
    holders = [one for one in range(MOUNTS) if one != actor.number and not actor.round.harm_to(one)]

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
                time.sleep(actor.random.random() / 20)  # the metaserver may delete the file meanwhile
                with acting_as(actor.round.user):
                    got = path.read_bytes()
            assert got == b"save %d" % count, f"the file of save {count} has {got!r}"

        if not actor.harm:
            actor.repeat(step)

    return beside_the_victim(save, act)


WORKLOADS = {
    "switches": Workload(make_releases, beside_the_victim(switch, follow)),
    "pins": Workload(make("settings", b"save 0"), holding(by_descriptor)),
}
if ANN != BOB:
    WORKLOADS["binds"] = Workload(make("settings", b"save 0"), holding(by_bind_mount), begins_as_root=True)
