"""A workload that changes a file by a random call on one mount, and checks the result by a random call on any mount.

One process makes all these calls in sequence, so it knows what each must see. Meanwhile a second process keeps using
the file in the background. It writes only byte 0, which the checks ignore.
"""

import collections
import ctypes
import fcntl
import mmap
import os
import random
import stat
import tempfile
from collections.abc import Callable

from actor import MOUNTS, Actor, File, Round, Workload, difference, make
from support import linux

FIRST = bytes(range(1, 251)) * 20
LARGEST = 30_000
TIMES = ("st_mtime_ns", "st_ctime_ns")
PUNCH_HOLE = 3  # FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE
libc = ctypes.CDLL(None, use_errno=True)


class Model:
    def __init__(self) -> None:
        self.data, self.mode, self.links = bytearray(FIRST), 0o644, 1
        self.note: bytes | None = None
        self.times = dict.fromkeys(TIMES, 0)  # the mtime and ctime that the last stat returned
        self.outdated: set[str] = set()  # the names of the times that must differ at the next stat

    def put(self, offset: int, data: bytes) -> None:
        self.resize(max(len(self.data), offset))
        self.data[offset : offset + len(data)] = data

    def resize(self, size: int) -> None:
        self.data = self.data[:size].ljust(size, b"\0")


class Side:
    """The file as opened on one mount. Methods change_* modify it and the model; see_* compare it with the model."""

    def __init__(self, actor: Actor, name: str, model: Model, chance: random.Random) -> None:
        self.actor, self.path, self.model, self.chance = actor, actor.folder / name, model, chance
        self.fd, self.direct = actor.open(name), actor.open(name, os.O_RDWR | os.O_DIRECT)
        self.appending = actor.open(name, os.O_WRONLY | os.O_APPEND)

    def some_bytes(self) -> bytes:
        return bytes([self.chance.randrange(1, 256)]) * self.chance.choice((1, 100, 1001, 4096, 5000))

    def some_place(self) -> int:
        end = len(self.model.data)
        return min(self.chance.choice((self.chance.randint(1, end), end, end, end + 3000)), LARGEST)

    def some_size(self) -> int:
        size = self.chance.randint(2, min(len(self.model.data) + 3000, LARGEST))
        self.model.resize(size)
        return size

    def write(self, fd: int) -> None:
        data, offset = self.some_bytes(), self.some_place()
        assert os.pwrite(fd, data, offset) == len(data)
        self.model.put(offset, data)
        self.model.outdated.update(TIMES)

    def change_pwrite(self) -> None:
        self.write(self.fd)

    def change_direct(self) -> None:
        self.write(self.direct)

    def change_reopened(self) -> None:
        with self.actor.open(self.path.name, os.O_WRONLY) as fd:
            self.write(fd)

    def change_append(self) -> None:
        self.model.put(len(self.model.data), data := self.some_bytes())
        assert os.write(self.appending, data) == len(data)
        self.model.outdated.update(TIMES)

    def change_ftruncate(self) -> None:
        os.ftruncate(self.fd, self.some_size())

    def change_truncate(self) -> None:
        os.truncate(self.path, self.some_size())

    def change_fallocate(self) -> None:
        self.model.put(end := self.some_place() + 500, b"")
        os.posix_fallocate(self.fd, 0, end)

    def change_punch(self) -> None:
        offset, length = self.some_place(), len(self.some_bytes())
        if libc.fallocate(self.fd, PUNCH_HOLE, ctypes.c_int64(offset), ctypes.c_int64(length)):
            raise OSError(ctypes.get_errno(), "fallocate")
        self.model.data[offset : offset + length] = bytes(len(self.model.data[offset : offset + length]))

    def change_mapped(self) -> None:
        offset = self.chance.randrange(1, len(self.model.data))
        data = self.some_bytes()[: len(self.model.data) - offset]
        with mmap.mmap(self.fd, 0) as mapping:
            mapping[offset : offset + len(data)] = data
            mapping.flush()
        self.model.put(offset, data)

    def change_copy(self) -> None:
        offset, length = self.some_place(), len(self.some_bytes())
        with self.actor.open("source", os.O_RDONLY) as source:
            assert linux.copy_file_range(source, self.fd, length, 0, offset) == length
        self.model.put(offset, FIRST[:length])

    def change_chmod(self) -> None:
        self.model.mode = 0o600 | self.chance.randrange(0o200)
        os.chmod(self.path, self.model.mode)
        self.model.outdated.add("st_ctime_ns")

    def change_xattr(self) -> None:
        self.model.note = self.some_bytes()[:20]
        os.setxattr(self.fd, "user.note", self.model.note)

    def change_links(self) -> None:
        other = self.path.with_suffix(".link")
        if self.model.links == 1:
            os.link(self.path, other)
        else:
            other.unlink()
        self.model.links ^= 3

    def compare(self, got: bytes, offset: int = 0) -> None:
        wanted, skip = bytes(self.model.data[offset:]), offset == 0
        assert got[skip:] == wanted[skip:], f"from {offset + skip}: {difference(got[skip:], wanted[skip:])}"

    def compare_status(self, status: os.stat_result) -> None:
        got = status.st_size, stat.S_IMODE(status.st_mode), status.st_nlink
        wanted = len(self.model.data), self.model.mode, self.model.links
        assert got == wanted, f"size, mode and links are {got}, not {wanted}"
        for name, before in self.model.times.items():
            self.model.times[name] = now = getattr(status, name)
            assert now != before or name not in self.model.outdated, f"{name} has stayed {now}"
        self.model.outdated.clear()

    def read(self, fd: int) -> None:
        offset = self.chance.choice((0, max(len(self.model.data) - 1001, 0)))
        self.compare(os.pread(fd, len(self.model.data) + 9000, offset), offset)

    def see_pread(self) -> None:
        self.read(self.fd)

    def see_direct(self) -> None:
        self.read(self.direct)

    def see_reopened(self) -> None:
        with self.actor.open(self.path.name, os.O_RDONLY) as fd:
            self.read(fd)

    def see_mapped(self) -> None:
        with mmap.mmap(self.fd, 0, prot=mmap.PROT_READ) as mapping:
            self.compare(mapping[:])

    def see_sendfile(self) -> None:
        with tempfile.TemporaryFile(buffering=0) as copy:
            # Fstat first, since sendfile alone may use the kernel's outdated file size (docs/reference/posix.md).
            os.sendfile(copy.fileno(), self.fd, 0, os.fstat(self.fd).st_size)
            self.compare(os.pread(copy.fileno(), 1 << 20, 0))

    def see_fstat(self) -> None:
        self.compare_status(os.fstat(self.fd))

    def see_stat(self) -> None:
        self.compare_status(self.path.stat())

    def see_access(self) -> None:
        allowed = os.access(self.path, os.X_OK)
        if not allowed:
            self.path.stat()  # os.access hides errors, so let stat raise if the mount has failed
        assert allowed == bool(self.model.mode & stat.S_IXUSR), f"access(X_OK) ignores the mode {self.model.mode:o}"

    def see_listing(self) -> None:
        entries = {entry.name: entry for entry in os.scandir(self.path.parent)}
        assert (f"{self.path.name}.link" in entries) == (self.model.links == 2), f"{sorted(entries)}"
        self.compare_status(entries[self.path.name].stat())

    def see_lseek(self) -> None:
        end = os.lseek(self.fd, 0, os.SEEK_END)
        assert end == len(self.model.data), f"the end is at {end}, not {len(self.model.data)}"

    def see_xattr(self) -> None:
        got = os.getxattr(self.path, "user.note") if "user.note" in os.listxattr(self.fd) else None
        assert got == self.model.note, f"{got!r}, not {self.model.note!r}"


CHANGES, SIGHTS = ([name for name in vars(Side) if name.startswith(kind)] for kind in ("change_", "see_"))


def storing(fd: File, syncs: bool) -> Callable[[int], object]:
    mapping = mmap.mmap(fd, 1)

    def step(count: int) -> None:
        mapping[0] = count % 256
        if syncs:
            mapping.flush()

    return step


def syncing(fd: File) -> None:
    os.pwrite(fd, b"x", 0)
    os.fsync(fd)


BACKGROUNDS: dict[str, Callable[[File], Callable[[int], object]]] = {
    "overwrites": lambda fd: lambda _: os.pwrite(fd, b"x", 0),
    "syncs": lambda fd: lambda _: syncing(fd),
    "touches": lambda fd: lambda _: os.utime(fd),
    "stores": lambda fd: storing(fd, syncs=False),
    "msyncs": lambda fd: storing(fd, syncs=True),
    "reads": lambda fd: lambda _: os.pread(fd, 1 << 16, 0),
    "stats": lambda fd: lambda _: os.fstat(fd),
    "locks": lambda fd: lambda count: fcntl.flock(fd, fcntl.LOCK_UN if count % 2 else fcntl.LOCK_EX),
    "reopens": lambda fd: lambda _: os.close(os.open(f"/proc/self/fd/{fd:d}", os.O_RDONLY)),
}


def cast(round: Round, name: str) -> tuple[str, int]:
    """Returns which background activity runs on the file `name`, and on which mount. All processes get the same."""
    chance = round.chance(name)
    return chance.choice(list(BACKGROUNDS)), chance.randrange(MOUNTS)


def meet(actor: Actor, name: str) -> None:
    round, model, chance = actor.round, Model(), actor.random
    background, third = cast(round, name)
    everywhere = [Actor(round, actor.number, mount) for mount in range(MOUNTS)]
    sides = [Side(here, name, model, chance) for here in everywhere if here.sees_all]
    told: collections.deque[str] = collections.deque(maxlen=6)

    def call(side: Side, method: str) -> bool:
        told.append(f"{method} on {side.actor.mount} at size {len(model.data)}")
        try:
            return side.actor.attempt(getattr(side, method))
        except (AssertionError, OSError) as error:
            raise AssertionError(f"{error}; after {', '.join(told)}; mount {third} {background}") from error

    while round.is_running():
        changer = chance.choice(sides)
        if not all(call(changer, change) for change in chance.choices(CHANGES, k=chance.choice((1, 1, 2)))):
            return
        for side in chance.choices([*sides, *(one for one in sides if one.actor.mount == third)], k=2):
            if not call(side, chance.choice(SIGHTS)):
                return


def act(actor: Actor) -> None:
    name = f"file{actor.number // 2}"
    if actor.number % 2 == 0:
        return meet(actor, name)
    background, mount = cast(actor.round, name)
    third = Actor(actor.round, actor.number, mount)
    third.attempt(lambda: third.repeat(BACKGROUNDS[background](third.open(name))))


def prepare(round: Round) -> None:
    make("source", FIRST)(round)
    make("file", FIRST, MOUNTS // 2)(round)


WORKLOADS = {"meetings": Workload(prepare, act)}
