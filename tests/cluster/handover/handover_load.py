"""Workloads that run on a mount and check its answers, for handover_storm.py.

Each is a generator that yields after every step, and makes its final checks once `load.running` is false.
"""

import contextlib
import ctypes
import errno
import fcntl
import mmap
import multiprocessing
import os
import pathlib
import random
import shutil
import sqlite3
import subprocess
import time
from collections.abc import Callable, Iterator
from functools import partial

MAX_SIZE = 3 << 20


class Load:
    def __init__(self, local: pathlib.Path, resends: bool) -> None:
        self.local, self.resends = local, resends
        self.running = multiprocessing.RawValue(ctypes.c_bool, True)
        self.crashing = multiprocessing.RawValue(ctypes.c_bool, False)
        self.pause = multiprocessing.RawValue(ctypes.c_double, 0)

    def succeeds(self, call: Callable[[], object], repeatable: bool = False) -> bool:
        """Runs `call`, and returns False if it fails with EIO while the test is crashing the worker. Other errors are
        raised. So is that EIO, if the call is `repeatable` and the kernel can resend requests."""
        try:
            call()
        except OSError as error:
            if error.errno != errno.EIO or not self.crashing.value or (repeatable and self.resends):
                raise
            return False
        return True


def write_all(file: int, data: bytes, offset: int) -> None:
    if os.pwrite(file, data, offset) != len(data):
        raise OSError(errno.EIO, "a short write")


def store(file: int, data: bytes, offset: int, sync: bool) -> None:
    with mmap.mmap(file, 0) as mapping:
        mapping[offset : offset + len(data)] = data
        if sync:
            mapping.flush()


def exercise(name: str, load: Load, here: pathlib.Path, there: pathlib.Path) -> Iterator[None]:
    """Makes random changes to one file, like fsx, and compares the file with a copy in memory."""
    file, model = os.open(here / name, os.O_RDWR | os.O_CREAT), bytearray()
    other = os.open(there / name, os.O_RDWR)
    if name == "deleted":
        os.close(other)
        os.unlink(here / name)
        other = os.open(f"/proc/self/fd/{file}", os.O_RDWR | os.O_DIRECT)
    while load.running.value:
        offset, data = random.randrange(MAX_SIZE), random.randbytes(random.randint(1, 1 << random.randint(4, 19)))
        end, through = offset + len(data), other if name != "private" and random.random() < 0.1 else file
        what = random.choices(["write", "store", "truncate", "sync", "read"], [30, 15, 2, 1, 30])[0]
        if what == "write" or (what == "store" and end <= len(model)):
            change = partial(write_all, through) if what == "write" else partial(store, file, sync=not load.resends)
            while not load.succeeds(partial(change, data, offset), repeatable=True):
                if what == "store":  # consume the write-back error, which each descriptor reports once
                    load.succeeds(partial(os.fsync, file))
            model.extend(bytes(max(0, offset - len(model))))
            model[offset:end] = data
        elif what == "truncate":
            os.ftruncate(through, offset)
            model = model[:offset].ljust(offset, b"\0")
        elif what == "sync":
            os.fsync(file)
        else:
            assert os.pread(through, len(data), offset) == model[offset:end], f"{name}: {offset} to {end}"
            assert os.fstat(through).st_size == len(model)
        yield
    os.fsync(file)
    assert os.pread(other, 2 * MAX_SIZE, 0) == model, name


def append(name: str, load: Load, here: pathlib.Path, there: pathlib.Path) -> Iterator[None]:
    file, mark = os.open(here / name, os.O_WRONLY | os.O_CREAT | os.O_APPEND), f"{os.getpid()} "
    count, unsure = 0, set()
    while load.running.value:
        if not load.succeeds(partial(os.write, file, f"{mark}{count}\n".encode())):
            unsure.add(count)
        count += 1
        yield
    found = [int(line.split()[1]) for line in (there / name).read_text().splitlines() if line.startswith(mark)]
    assert found == sorted(set(found)), "appends are doubled or out of order"
    assert set(found) | unsure == set(range(count)), "appends are lost"


def lock(kind: str, load: Load, here: pathlib.Path, _: pathlib.Path) -> Iterator[None]:
    """Takes an exclusive lock through the mount, again and again. While holding it, takes a non-blocking lock on a
    local file, which fails if another process holds the mount's lock too."""
    take: Callable[[int, int], object] = fcntl.flock if kind == "flock" else fcntl.lockf
    while load.running.value:
        with open(here / kind, "a") as shared, open(load.local / kind, "a") as local:
            take(shared.fileno(), fcntl.LOCK_EX)
            fcntl.flock(local, fcntl.LOCK_EX | fcntl.LOCK_NB)
            yield


def transact(load: Load, here: pathlib.Path, _: pathlib.Path) -> Iterator[None]:
    database = sqlite3.connect(here / "sqlite", timeout=120, isolation_level=None)
    database.execute("CREATE TABLE IF NOT EXISTS rows (name BLOB PRIMARY KEY, filling BLOB)")
    committed = set()
    while load.running.value:
        name, begin = random.randbytes(16), time.monotonic()
        try:
            database.execute("INSERT INTO rows VALUES (?, randomblob(3000))", [name])
            committed.add((name,))
        except sqlite3.OperationalError:
            assert load.crashing.value
        # SQLite polls for its locks, so a writer that never pauses starves the one on the other mount. Pause longer on
        # a slower machine.
        time.sleep(random.random() * max(0.1, time.monotonic() - begin))
        yield
    assert database.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    assert committed <= set(database.execute("SELECT name FROM rows"))


def unpack(load: Load, here: pathlib.Path, there: pathlib.Path) -> Iterator[None]:
    tree, archive = load.local / "tree", load.local / "tree.tar"
    for number in range(12):
        (tree / str(number % 3)).mkdir(parents=True, exist_ok=True)
        (tree / f"{number % 3}/{number}").write_bytes(random.randbytes(random.randrange(30000)))
    subprocess.run(["tar", "-cf", archive, "-C", load.local, "tree"], check=True)
    (here / "tar").mkdir()
    while load.running.value:
        done = subprocess.run(["tar", "-xf", archive, "-C", here / "tar"], capture_output=True, text=True)
        if done.returncode == 0:
            subprocess.run(["tar", "-df", archive, "-C", there / "tar"], check=True)
        else:
            assert load.crashing.value, done.stderr
        with contextlib.suppress(FileNotFoundError):
            while not load.succeeds(partial(shutil.rmtree, here / "tar/tree")):
                pass
        yield


def publish(load: Load, here: pathlib.Path, there: pathlib.Path) -> Iterator[None]:
    """Writes, closes and renames files without a sync. Only at the end does the other mount read and check them."""
    (here / "published").mkdir()
    files, draft = {}, here / "published/draft"
    while load.running.value:
        name, data = f"published/{random.getrandbits(64)}", random.randbytes(random.randrange(5000))
        draft.write_bytes(data)
        if load.succeeds(partial(draft.rename, here / name)) or not draft.exists():
            files[name] = data
        yield
    for name, data in files.items():
        assert (there / name).read_bytes() == data, name


def probe(load: Load, here: pathlib.Path, _: pathlib.Path) -> Iterator[None]:
    """Records the mount's longest pause in `load.pause`, by timing close(), whose FLUSH request needs no server."""
    file = os.open(here / "probe", os.O_RDONLY | os.O_CREAT)
    while load.running.value:
        begin = time.monotonic()
        os.close(os.dup(file))
        load.pause.value = max(load.pause.value, time.monotonic() - begin)
        time.sleep(0.01)
        yield


Program = Callable[[Load, pathlib.Path, pathlib.Path], Iterator[None]]
ON_BOTH: list[Program] = [partial(append, "log"), partial(lock, "flock"), partial(lock, "fcntl"), transact]
ON_ONE: list[Program] = [partial(exercise, name) for name in ("private", "shared", "deleted")]
ON_ONE += [partial(append, "own-log"), unpack, publish, probe]
