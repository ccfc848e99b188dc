"""A process that works on one mount during a round, and what it shares with the others."""

import enum
import errno
import functools
import mmap
import os
import pathlib
import random
from collections.abc import Callable
from typing import NamedTuple


class Harm(enum.IntEnum):
    """What a fault may do to the programs on its victim. Each includes those before it."""

    NONE = 0
    CRASH = 1  # a call that can't be repeated fails, and so does an msync that was merging pages
    LEASES = 2  # what is not synced may be lost, with an error, and reads without a lock may be old
    SESSION = 3  # locks are lost, too


class Round:
    """Its numbers are in memory that all its processes share, and stay when one is killed."""

    def __init__(self, folders: list[pathlib.Path], victim: int, harm: Harm, seed: str) -> None:
        self.folders, self.victim, self.harm, self.seed = folders, victim, harm, seed
        self.numbers = memoryview(mmap.mmap(-1, 1 << 20)).cast("q")
        self.flags = mmap.mmap(-1, 2)  # it is over; a call has failed
        self.syncs = harm >= Harm.LEASES  # a change counts only when it is synced

    def harm_to(self, mount: int) -> Harm:
        return self.harm if mount == self.victim else Harm.NONE

    def end(self) -> None:
        self.flags[0] = 1

    def is_running(self) -> bool:
        return not self.flags[0]

    def had_errors(self) -> bool:
        return bool(self.flags[1])

    def read(self, name: object) -> bytes:
        """The same on all mounts."""
        first, *others = [(folder / str(name)).read_bytes() for folder in self.folders]
        assert all(other == first for other in others), f"the mounts disagree about {name}"
        return first


class Actor:
    def __init__(self, round: Round, number: int, mount: int) -> None:
        self.round, self.number, self.mount = round, number, mount
        self.folder, self.numbers, self.harm = round.folders[mount], round.numbers, round.harm_to(mount)
        self.random = random.Random(f"{round.seed} {number}")
        self.sees_all = self.harm < Harm.LEASES

    def attempt(self, work: Callable[[], object]) -> bool:
        """False: it has failed in a way that the fault allows, and may have been done in part."""
        try:
            work()
        except OSError as error:
            allowed = [(errno.EIO, Harm.CRASH), (errno.ESTALE, Harm.CRASH), (errno.ENOENT, Harm.LEASES)]
            if not any(error.errno == number and self.harm >= harm for number, harm in allowed):
                raise
            self.round.flags[1] = 1
            return False
        return True

    def repeat(self, step: Callable[[int], object]) -> None:
        count = 0
        while self.round.is_running():
            self.attempt(functools.partial(step, count))
            count += 1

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


MOUNTS = 4


def make(name: str, data: bytes = b"", count: int = 0) -> Callable[[Round], None]:
    """A `prepare` that makes this file, or so many of NAME0, NAME1 and so on."""

    def prepare(round: Round) -> None:
        for one in [f"{name}{i}" for i in range(count)] or [name]:
            with open(round.folders[0] / one, "wb", buffering=0) as file:
                file.write(data)
                os.fsync(file)

    return prepare


def difference(got: bytes, wanted: bytes) -> str:
    at = next((i for i, pair in enumerate(zip(got, wanted, strict=False)) if pair[0] != pair[1]), None)
    sizes = f"{len(got)} bytes for {len(wanted)}"
    return sizes if at is None else f"{sizes}; at {at} {got[at : at + 8].hex()} for {wanted[at : at + 8].hex()}"
