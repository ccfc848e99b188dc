"""A process that works on one mount during a round, and what it shares with the others."""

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
    """What a fault may do to the programs on its victim. Each includes those before it."""

    NONE = 0
    CRASH = 1  # a call that can't be repeated fails, and so does an msync that was merging pages
    LEASES = 2  # what is not synced may be lost, with an error, and reads without a lock may be old
    SESSION = 3  # locks are lost, too
    MOUNT = 4  # the mount is dead, and all calls fail


ALLOWED = {  # the least harm that explains each error
    errno.EIO: Harm.CRASH,
    errno.ESTALE: Harm.CRASH,
    errno.ENOENT: Harm.LEASES,
    errno.ENOTCONN: Harm.MOUNT,
    errno.ECONNABORTED: Harm.MOUNT,
}


class Flag(enum.IntEnum):
    OVER = 0
    FAILED = 1  # a call has failed
    REST = 2  # the victim's actors shall begin no step
    RESTING = 3  # one of them has obeyed
    AIM = 4  # the fault waits for one of the victim's actors to expose itself


class Round:
    """Its numbers are in memory that all its processes share, and stay when one is killed.

    `folders` are one directory on each mount. It belongs to `user`, as whom the workload runs.
    """

    def __init__(self, folders: list[pathlib.Path], user: int, victim: int, harm: Harm, seed: str) -> None:
        self.folders, self.user, self.victim, self.harm, self.seed = folders, user, victim, harm, seed
        self.numbers = memoryview(mmap.mmap(-1, 1 << 20)).cast("q")
        self.flags = mmap.mmap(-1, len(Flag))
        self.syncs = harm >= Harm.LEASES  # a change counts only when it is synced

    def harm_to(self, mount: int) -> Harm:
        return self.harm if mount == self.victim else Harm.NONE

    def end(self) -> None:
        self.flags[Flag.OVER] = 1

    def is_running(self) -> bool:
        return not self.flags[Flag.OVER]

    def had_errors(self) -> bool:
        return bool(self.flags[Flag.FAILED])

    def chance(self, about: object) -> random.Random:
        """It draws the same in all processes."""
        return random.Random(f"{self.seed} {about}")

    def holds_soon(self, condition: Callable[[], object], seconds: float = math.inf) -> bool:
        """Waits for another process, and gives up when the round ends."""
        end = time.monotonic() + seconds
        while not (holds := bool(condition())) and self.is_running() and time.monotonic() < end:
            time.sleep(0.002)
        return holds

    def read(self, name: object) -> bytes:
        """The same on all mounts."""
        first, *others = [(folder / str(name)).read_bytes() for folder in self.folders]
        assert all(other == first for other in others), f"the mounts disagree about {name}"
        return first


class Actor:
    def __init__(self, round: Round, number: int, mount: int) -> None:
        self.round, self.number, self.mount = round, number, mount
        self.folder, self.numbers, self.harm = round.folders[mount], round.numbers, round.harm_to(mount)
        self.random = round.chance(number)
        self.sees_all = self.harm < Harm.LEASES
        self.has_rested = self.has_lost_mount = False

    def attempt(self, work: Callable[[], object]) -> bool:
        """False: it has failed in a way that the fault allows, and may have been done in part."""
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
        """Called where a fault would do most harm. If one is due, the actor stays here until it has most likely struck."""
        if self.mount == self.round.victim and self.round.flags[Flag.AIM]:
            self.round.flags[Flag.AIM] = 0
            time.sleep(0.2 * SLOWNESS)

    def open(self, name: object, flags: int = os.O_RDWR) -> "File":
        return File(os.open(self.folder / str(name), flags, 0o644))

    def settle(self, fd: int) -> None:
        """After this, the changes count."""
        if self.round.syncs:
            os.fsync(fd)


class File(int):
    """A descriptor that `with` closes."""

    def __enter__(self) -> "File":
        return self

    def __exit__(self, *_: object) -> None:
        os.close(self)


def put(fd: int, data: bytes | bytearray, offset: int) -> None:
    """The kernel sends a write in parts, and tells of an error in a later one by a short count."""
    if os.pwrite(fd, data, offset) < len(data):
        raise OSError(errno.EIO, "a write has ended early")


class Workload(NamedTuple):
    prepare: Callable[[Round], object]
    act: Callable[[Actor], object]
    verify: Callable[[Round], object] = lambda _: None  # when all actors have ended, and the fault is healed
    per_mount: int = 1  # actors; number N is on mount N % 4
    fears: tuple[str, ...] = ()  # the faults that it meets most often
    frees_space: bool = True  # freed chunks stay unsynced until they are deleted, which hides whether a sync is whole
    is_public: bool = False  # its folder is in no home
    begins_as_root: bool = False  # its actors do, to mount or to act as either user
    aims: bool = False  # its actors call Actor.expose, and half of the faults strike there


MOUNTS = 4
WORD = struct.Struct("q")


def make(name: str, data: bytes = b"", count: int = 0) -> Callable[[Round], None]:
    """A `prepare` that makes this file, or so many of NAME0, NAME1 and so on."""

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
