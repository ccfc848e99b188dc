"""The workloads of `tools/bench everyday`: small patterns of one program on one machine.

A workload is a generator of steps that runs in one mount. Its files are made beforehand through a second mount, so
that the first one has nothing of them cached.
"""
import fcntl
import itertools
import mmap
import os
import random
from collections.abc import Callable, Iterator, Sequence

from together_rows import MIB, SMALL, Member, Row, expect, get, put

KIB, PAGE = 1024, 4096
LARGE = 128 * MIB
FILES = 1000

Steps = Callable[[], Iterator[object]]
ROWS: dict[str, Row] = {}


def row(prepare: Callable[[], object] = lambda: None) -> Callable[[Steps], Steps]:
    """Registers a workload. It is timed until it ends, or until the time is over."""
    def register(steps: Steps) -> Steps:
        def work(me: Member) -> None:
            if me.rank == 1:
                prepare()
            me.time_steps(steps() if me.rank == 0 else iter(()))

        ROWS[steps.__name__] = work
        return steps

    return register


def large_file() -> None:
    with open("file", "wb") as file:
        for _ in range(LARGE // MIB):
            file.write(b"x" * MIB)
        os.fsync(file)


def files_of(size: int, count: int = FILES) -> Callable[[], None]:
    def make() -> None:
        for name in range(count):
            put(name, b"x" * size)
        os.sync()

    return make


def read_at(offsets: Sequence[int], length: int) -> Iterator[None]:
    with open("file", "rb", buffering=0) as file:
        for offset in offsets:
            expect(os.pread(file.fileno(), length, offset).count(b"x"), length, offset)
            yield


def write_at(offsets: Sequence[int], length: int) -> Iterator[object]:
    with open("file", "wb", buffering=0) as file:
        for offset in offsets:
            yield os.pwrite(file.fileno(), bytes(length), offset)


def shuffled(count: int, scale: int = 1) -> list[int]:
    return random.Random(1).sample(range(0, count * scale, scale), count)


@row(large_file)
def read_column() -> Iterator[None]:
    return read_at(range(0, LARGE, 64 * KIB), PAGE)


@row(large_file)
def read_wide_column() -> Iterator[None]:
    return read_at(range(100, LARGE - MIB, 300_000), 10_000)


@row(large_file)
def read_backward() -> Iterator[None]:
    return read_at(range(LARGE - 8 * KIB, 0, -8 * KIB), 8 * KIB)


@row(large_file)
def read_two_streams() -> Iterator[None]:
    return read_at([half + at for at in range(0, LARGE // 2, 64 * KIB) for half in (0, LARGE // 2)], 64 * KIB)


@row(large_file)
def read_members() -> Iterator[None]:
    return read_at([start + at for start in shuffled(512, 256 * KIB) for at in range(0, 128 * KIB, 8 * KIB)], 8 * KIB)


@row(large_file)
def map_and_scan() -> Iterator[None]:
    with open("file", "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as pages:
        for start in range(0, LARGE, MIB):
            expect(pages[start:start + MIB:PAGE], b"x" * (MIB // PAGE), start)
            yield


@row(files_of(512 * KIB, 300))
def read_headers() -> Iterator[None]:
    for name in range(300):
        with open(str(name), "rb", buffering=0) as file:
            expect(file.read(512), b"x" * 512, name)
            yield


@row(files_of(SMALL))
def read_shuffled() -> Iterator[None]:
    for name in shuffled(FILES):
        expect(get(name), b"x" * SMALL, name)
        yield


@row(files_of(0))
def stat_missing() -> Iterator[object]:
    return (os.path.exists(f"missing{number}") for number in itertools.count())


@row(files_of(0))
def list_again() -> Iterator[None]:
    for _ in itertools.count():
        expect(len(os.listdir()), FILES, "the listing")
        yield


@row(files_of(SMALL))
def change_modes() -> Iterator[None]:
    for name in range(FILES):
        os.chmod(str(name), 0o600)
        yield


@row(files_of(SMALL))
def rewrite_files() -> Iterator[None]:
    for name in range(FILES):
        put(name, bytes(SMALL))
        yield


@row(files_of(SMALL))
def append_to_files() -> Iterator[None]:
    for name in range(FILES):
        put(name, b"line\n", os.O_APPEND)
        yield


@row(files_of(SMALL))
def link_files() -> Iterator[None]:
    for name in range(FILES):
        os.link(str(name), f"{name}.link")
        yield


@row()
def write_and_cut() -> Iterator[None]:
    with open("file", "wb", buffering=0) as file:
        for number in itertools.count(1):
            os.pwrite(file.fileno(), bytes(2 * PAGE), (number - 1) * PAGE)
            os.ftruncate(file.fileno(), number * PAGE)
            yield


@row()
def rewrite_in_place() -> Iterator[object]:
    with open("file", "wb", buffering=0) as file:
        for number in itertools.count():
            file.seek(0)
            file.write(b"%20d" % number)
            yield file.truncate()


@row()
def rewrite_status() -> Iterator[None]:
    for number in itertools.count():
        put("status", b"%d\n" % number)
        yield


@row()
def write_lines() -> Iterator[object]:
    return write_at(range(0, LARGE, 80), 80)


@row()
def write_backward() -> Iterator[object]:
    return write_at(range(8 * LARGE, 0, -64 * KIB), 64 * KIB)


@row()
def write_column() -> Iterator[object]:
    return write_at(range(0, 64 * LARGE, 64 * KIB), PAGE)


@row()
def write_and_read_back() -> Iterator[None]:
    with open("file", "w+b", buffering=0) as file:
        for offset in itertools.count(0, 1000):
            os.pwrite(file.fileno(), b"x" * 1000, offset)
            expect(os.pread(file.fileno(), 1000, offset), b"x" * 1000, offset)
            yield


@row()
def scratch_files() -> Iterator[None]:
    for name in itertools.count():
        put(name, bytes(SMALL), os.O_EXCL)
        expect(get(name), bytes(SMALL), name)
        os.unlink(str(name))
        yield


@row()
def lock_directories() -> Iterator[None]:
    while True:
        os.mkdir("lock")
        os.rmdir("lock")
        yield


@row()
def lock_files() -> Iterator[None]:
    while True:
        with open("lock", "a") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield


@row()
def free_space() -> Iterator[object]:
    return (os.statvfs(".") for _ in itertools.count())
