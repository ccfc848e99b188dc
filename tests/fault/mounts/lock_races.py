"""A workload in which programs take a lock, end it, and take it again at once, in every way that Linux has.

Each lock guards a counter, which is in the locked file or in another one. Shared numbers[L] is the last confirmed value
of lock L's counter, and numbers[len(LOCKS) + L] names the actor that has entered it last.
"""

import contextlib
import errno
import fcntl
import functools
import itertools
import os
import signal
import struct
from collections.abc import Callable
from typing import NamedTuple

from actor import MOUNTS, WORD, Actor, Harm, Round, Workload, make, put
from processes import in_child

ACTORS = 2 * MOUNTS
TURNS = 5  # how often an actor takes a lock in one way, before it draws another
PHASE = 20  # increments, after which the actors turn to another lock
RANGE = struct.Struct("hhqqi4x")  # struct flock
TYPES = {fcntl.LOCK_EX: fcntl.F_WRLCK, fcntl.LOCK_SH: fcntl.F_RDLCK, fcntl.LOCK_UN: fcntl.F_UNLCK}


def ofd_lock(fd: int, operation: int) -> None:
    """Like flock(2), with an open file description lock on the whole file."""
    command = fcntl.F_OFD_SETLK if operation & fcntl.LOCK_NB else fcntl.F_OFD_SETLKW
    fcntl.fcntl(fd, command, RANGE.pack(TYPES[operation & ~fcntl.LOCK_NB], 0, 0, 0, 0))


KINDS: dict[str, Callable[[int, int], object]] = {"POSIX": fcntl.lockf, "OFD": ofd_lock, "flock": fcntl.flock}
LOCKS = [*itertools.product(KINDS, (False, True))]  # the kind, and whether the counter is in another file
ENDS = ("unlock", "close", "close", "close", "dup", "exit", "kill")


class Way(NamedTuple):
    kind: str
    waits: bool  # by a blocking call; otherwise by trying again
    end: str  # one of ENDS
    flags: int  # of open(2)


def tries(kind: str, fd: int) -> bool:
    try:
        KINDS[kind](fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        if error.errno not in (errno.EAGAIN, errno.EACCES):
            raise
        return False
    return True


def hold(actor: Actor, name: str, way: Way, work: Callable[[int], object]) -> None:
    """Opens and locks the file, calls `work` with its descriptor, and ends the lock. Gives up if the round ends."""

    def enter(fd: int) -> bool:
        if way.waits:
            KINDS[way.kind](fd, fcntl.LOCK_EX)
        return way.waits or actor.round.holds_soon(lambda: tries(way.kind, fd))

    def until_death() -> None:
        if enter(fd := actor.open(name, way.flags)):
            work(fd)
        if way.end == "kill":
            os.kill(os.getpid(), signal.SIGKILL)

    if way.end in ("exit", "kill"):
        return in_child(actor, until_death)
    with contextlib.ExitStack() as original, contextlib.ExitStack() as duplicate:
        if not enter(fd := original.enter_context(actor.open(name, way.flags))):
            return
        if way.end == "dup":
            duplicate.callback(os.close, copy := os.dup(fd))
            if way.kind != "POSIX":  # any close ends a POSIX lock, but only the last one ends the other kinds
                original.close()
            work(copy)
        else:
            work(fd)
        if way.end == "unlock":
            KINDS[way.kind](fd, fcntl.LOCK_UN)


def count(actor: Actor, lock: int, way: Way) -> None:
    """Takes a lock that all actors want, and increments its counter."""

    def increment(fd: int) -> None:
        # An actor that may have lost its lock must change nothing, but it can't claim to be alone.
        if is_sure := actor.harm < Harm.SESSION:
            actor.numbers[len(LOCKS) + lock] = actor.number
        least = actor.numbers[lock]
        (value,) = WORD.unpack(os.pread(fd, WORD.size, 0))
        actor.expose()
        put(fd, WORD.pack(value + 1), 0)
        actor.settle(fd)
        other = actor.numbers[len(LOCKS) + lock]
        assert not is_sure or other == actor.number, f"actor {other} has got lock {lock} while it was held by {way}"
        assert value >= least, f"under lock {lock}, the counter went from {value}, although it was {least}: {way}"
        actor.numbers[lock] = max(value + 1, actor.numbers[lock])

    def increment_other(_: int) -> None:
        with actor.open(f"counter{lock}") as fd:
            increment(fd)

    hold(actor, f"lock{lock}", way, increment_other if LOCKS[lock][1] else increment)


def take_turns_with_self(actor: Actor, way: Way) -> None:
    """Checks that a lock which only this actor uses is held until its end, and free as soon as that has returned."""
    # A process's POSIX lock also excludes its own OFD locks.
    kind, name = "flock" if way.kind == "flock" else "OFD", f"own{actor.number}"

    def is_free(fd: int) -> bool:
        if kind == "OFD" and actor.random.random() < 0.5:
            found = fcntl.fcntl(fd, fcntl.F_OFD_GETLK, RANGE.pack(fcntl.F_WRLCK, 0, 0, 0, 0))
            return bool(RANGE.unpack(found)[0] == fcntl.F_UNLCK)
        if got := tries(kind, fd):
            KINDS[kind](fd, fcntl.LOCK_UN)
        return got

    def check_held(fd: int) -> None:
        if way.flags != os.O_RDONLY:
            put(fd, WORD.pack(0), 0)  # a mount takes longer to release a file that has unsent data
        assert not is_free(rival), f"a lock is free while it is held by {way}"

    with actor.open(name) as rival:
        for _ in range(2):  # the second open usually gets the kernel's file object of the first, and so its lock owner
            hold(actor, name, way._replace(waits=True), check_held)
        assert is_free(rival), f"a lock is still held after its end by {way}"


def race(actor: Actor) -> None:
    chance = actor.random
    order = actor.round.chance("order").sample(range(len(LOCKS)), len(LOCKS))

    def step(_: int) -> None:
        # All actors want the same lock, and go on to the next one together.
        kind, is_apart = LOCKS[lock := order[sum(actor.numbers[: len(LOCKS)]) // PHASE % len(LOCKS)]]
        # An exclusive fcntl lock needs a descriptor that is open for writing, and flock does not.
        flags = chance.choice((os.O_RDWR, os.O_RDONLY if kind == "flock" else os.O_WRONLY)) if is_apart else os.O_RDWR
        way = Way(kind, chance.random() < 0.7, chance.choice(ENDS), flags)
        is_alone = not actor.harm and chance.random() < 0.25
        turn = functools.partial(take_turns_with_self, actor) if is_alone else functools.partial(count, actor, lock)
        for _ in range(1 if is_alone or way.end in ("exit", "kill") else TURNS):
            if actor.round.is_running():
                turn(way)

    actor.repeat(step)


def prepare(round: Round) -> None:
    for name, files in ("lock", len(LOCKS)), ("counter", len(LOCKS)), ("own", ACTORS):
        make(name, WORD.pack(0), files)(round)


def verify(round: Round) -> None:
    for lock, (kind, is_apart) in enumerate(LOCKS):
        (value,), least = WORD.unpack(round.read(f"{'counter' if is_apart else 'lock'}{lock}")), round.numbers[lock]
        assert value == least or (value > least and round.had_errors()), f"{kind}'s counter is {value}, not {least}"


def has_enough(round: Round) -> bool:
    return sum(round.numbers[: len(LOCKS)]) >= PHASE * len(LOCKS)


FEARS = ("calm", "calm", "calm", "kill", "crash", "upgrade", "evict")
WORKLOADS = {"lock-races": Workload(prepare, race, verify, per_mount=2, fears=FEARS, aims=True, has_enough=has_enough)}
