"""Basics of the checker of mounts: an Actor is a process that works on one mount, and a Round is what actors share."""

import enum
import errno
import functools
import math
import mmap
import os
import pathlib
import random
import struct
import time
from collections.abc import Callable
from typing import NamedTuple

from support.environment import SLOWNESS


class Harm(enum.IntEnum):
    """The worst effect that a fault may have on programs on the mount that it hits. Each level includes lower ones."""

    NONE = 0
    CRASH = 1  # the mount's process crashes: calls that can't be repeated may fail, and so may an msync in progress
    # The mount loses its leases: unsynced writes may be lost, with an error, and reads without a lock may be stale.
    LEASES = 2
    SESSION = 3  # the mount loses its session, and with it its file locks
    MOUNT = 4  # the mount is dead, and all calls fail


ALLOWED = {  # for each errno, the lowest level of harm at which a call may fail with it
    errno.EIO: Harm.CRASH,
    errno.ESTALE: Harm.CRASH,
    errno.ENOENT: Harm.LEASES,
    errno.ENOTCONN: Harm.MOUNT,
    errno.ECONNABORTED: Harm.MOUNT,
}


class Sight(enum.StrEnum):
    """What a mount can learn about its callers from /proc."""

    ALL = "all"
    NO_CALLS = "no-calls"  # all but /proc/PID/syscall, like an ordinary user's mount under Yama
    NOTHING = "nothing"  # the mount has its own pid namespace, so the kernel does not even name the caller


class Flag(enum.IntEnum):
    OVER = 0
    FAILED = 1  # a call has failed, in a way that the fault allows
    REST = 2  # the actors on the faulty mount must pause before their next step
    RESTING = 3  # one of those actors has paused
    AIM = 4  # the fault is delayed until an actor on the faulty mount calls Actor.expose
    RESTART = 5  # the fault has stopped the only metaserver


class Round:
    """One run of a workload under one fault, which hits the mount number `victim`.

    `numbers` and `flags` are in memory that all the round's processes share, so they survive if one is killed.
    `folders` has the path of the same directory on each mount. It belongs to `user`, who runs the workload.
    `sights` has the sight of each mount.
    """

    def __init__(self, sights: list[Sight], user: int, victim: int, harm: Harm, seed: str) -> None:
        self.sights, self.user, self.victim, self.harm, self.seed = sights, user, victim, harm, seed
        self.folders: list[pathlib.Path] = []
        self.numbers = memoryview(mmap.mmap(-1, 1 << 20)).cast("q")
        self.flags = mmap.mmap(-1, len(Flag))
        # Whether actors must fsync a change before they record it as confirmed, since the fault may lose unsynced data.
        self.syncs = harm >= Harm.LEASES

    def harm_to(self, mount: int) -> Harm:
        return self.harm if mount == self.victim else Harm.NONE

    def end(self) -> None:
        self.flags[Flag.OVER] = 1

    def is_running(self) -> bool:
        return not self.flags[Flag.OVER]

    def had_errors(self) -> bool:
        return bool(self.flags[Flag.FAILED])

    def chance(self, about: object) -> random.Random:
        """Returns a random generator that gives the same sequence in all of the round's processes, for each `about`."""
        return random.Random(f"{self.seed} {about}")

    def holds_soon(self, condition: Callable[[], object], seconds: float = math.inf) -> bool:
        """Waits until `condition` holds, the round ends, or `seconds` have passed. Returns whether it holds."""
        end = time.monotonic() + seconds
        while not (holds := bool(condition())) and self.is_running() and time.monotonic() < end:
            time.sleep(0.002)
        return holds

    def read(self, name: object) -> bytes:
        """Returns the content of the file `name`, after asserting that it is the same on all mounts."""
        first, *others = [(folder / str(name)).read_bytes() for folder in self.folders]
        assert all(other == first for other in others), f"the mounts disagree about {name}"
        return first


class Actor:
    def __init__(self, round: Round, number: int, mount: int) -> None:
        self.round, self.number, self.mount = round, number, mount
        self.folder, self.numbers, self.harm = round.folders[mount], round.numbers, round.harm_to(mount)
        self.random, self.sight = round.chance(number), round.sights[mount]
        self.sees_all = self.harm < Harm.LEASES
        self.has_rested = self.has_lost_mount = False

    def attempt(self, work: Callable[[], object]) -> bool:
        """Runs `work`, and returns whether it has succeeded.

        Returns False after an OSError that the round's fault allows; the work may then be partly done. Raises other
        errors.
        """
        try:
            work()
        except OSError as error:
            if error.errno not in ALLOWED or self.harm < ALLOWED[error.errno]:
                raise
            self.has_lost_mount = ALLOWED[error.errno] == Harm.MOUNT
            self.round.flags[Flag.FAILED] = 1
            return False
        return True

    def repeat(self, step: Callable[[int], object]) -> None:
        count = 0
        while self.round.is_running() and not self.has_lost_mount:
            self.attempt(functools.partial(step, count))
            count += 1
            if self.round.flags[Flag.REST] and self.mount == self.round.victim:
                self.round.flags[Flag.RESTING] = self.has_rested = True
                self.round.holds_soon(lambda: not self.round.flags[Flag.REST])

    def expose(self) -> None:
        """Marks a point where a fault would do most harm.

        If the round's fault is waiting for such a point on this mount, triggers it, and sleeps to give it time to
        strike.
        """
        if self.mount == self.round.victim and self.round.flags[Flag.AIM]:
            self.round.flags[Flag.AIM] = 0
            time.sleep(0.2 * SLOWNESS)

    def open(self, name: object, flags: int = os.O_RDWR) -> "File":
        return File(os.open(self.folder / str(name), flags, 0o644))

    def settle(self, fd: int) -> None:
        """Syncs `fd` if the round's fault may lose unsynced data. Afterwards, earlier writes to it must survive."""
        if self.round.syncs:
            os.fsync(fd)

    def settle_names(self, directory: object) -> None:
        """Like settle, for the names in a directory."""
        if self.round.syncs:
            with self.open(directory, os.O_RDONLY) as fd:
                os.fsync(fd)


class File(int):
    """A file descriptor that is closed at the end of a `with` block."""

    def __enter__(self) -> "File":
        return self

    def __exit__(self, *_: object) -> None:
        os.close(self)


def put(fd: int, data: bytes | bytearray, offset: int) -> None:
    """Writes `data` at `offset`, and raises EIO for a short write.

    The kernel splits a large write into requests, and reports an error in a later request only as a short count.
    """
    if os.pwrite(fd, data, offset) < len(data):
        raise OSError(errno.EIO, "a write has ended early")


class Workload(NamedTuple):
    prepare: Callable[[Round], object]
    act: Callable[[Actor], object]
    verify: Callable[[Round], object] = lambda _: None  # runs when all actors have ended, and the fault is healed
    per_mount: int = 1  # actors on each mount; actor N runs on mount N % 4
    fears: tuple[str, ...] = ()  # the names of faults that are chosen more often for this workload
    # Whether the workload frees chunks. Chunkservers report those as unsynced until they are deleted, so the check that
    # a sync leaves nothing unsynced is skipped.
    frees_space: bool = True
    is_public: bool = False  # its folder is in the world-writable directory, not in a user's private home
    begins_as_root: bool = False  # its actors start as root, so that they can mount, or act as either user
    aims: bool = False  # its actors call Actor.expose, and half of the faults wait for that call
    # Whether the actors have done enough to meet a rare race. On a slow machine, the round waits a while for that.
    has_enough: Callable[[Round], bool] = lambda _: True


MOUNTS = 4
WORD = struct.Struct("q")


def make(name: str, data: bytes = b"", count: int = 0) -> Callable[[Round], None]:
    """Returns a Workload.prepare function that writes `data` to the file `name`, and syncs it.

    With a `count`, it makes that many files instead: NAME0, NAME1 and so on.
    """

    def prepare(round: Round) -> None:
        for one in [f"{name}{i}" for i in range(count)] or [name]:
            with open(round.folders[0] / one, "wb", buffering=0) as file:
                file.write(data)
                os.fsync(file)

    return prepare


def record(number: int, size: int) -> bytes:
    return bytes([1 + number % 255]) * size


def difference(got: bytes, wanted: bytes) -> str:
    at = next((i for i, pair in enumerate(zip(got, wanted, strict=False)) if pair[0] != pair[1]), None)
    sizes = f"{len(got)} bytes for {len(wanted)}"
    return sizes if at is None else f"{sizes}; at {at} {got[at : at + 8].hex()} for {wanted[at : at + 8].hex()}"
