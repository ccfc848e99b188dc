"""The workload's calls that read and change single files. Each raises OSError if a call to Shoal fails."""

import contextlib
import ctypes
import fcntl
import os
import random
import struct
import time
from collections.abc import Iterator
from typing import NamedTuple

import shoal
from history import stamps, verdict
from history.checker import LOG, Checker
from history.model import ABSENT, ANYWHERE, NAME, SIZE, File, Model, Values, only
from history.stamps import CELL, ZEROS

SCRATCH = "/scratch"  # has no trash
COLD = range(528)  # the 2 KiB cells of a file just over 1 MiB, the least that is erasure-coded
UNSYNCED = range(150)
STREAMED = 3 << 20  # bytes
PUNCH_HOLE = 3  # FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE
ACCESS_ACL, DEFAULT_ACL = "system.posix_acl_access", "system.posix_acl_default"
LABELLED = 3  # how many files `label` keeps checking the extended attributes of


class Busy(Exception):
    """Raised to skip a call of the workload that can't run now, usually because another call is using its file."""


class Turn(NamedTuple):
    """What one call of the workload works with: its client, its file, its random numbers and the checker."""

    fs: shoal.FileSystem
    file: File
    number: int
    chance: random.Random
    model: Model
    checker: Checker
    claims: set[object]

    @contextlib.contextmanager
    def claim(self, thing: object) -> Iterator[None]:
        if thing in self.claims or (isinstance(thing, File) and not thing.has_one_name()):
            raise Busy
        self.claims.add(thing)
        try:
            yield
        finally:
            self.claims.remove(thing)


def stamped(model: Model, cells: list[int]) -> Values:
    new = {cell: only(model.new_stamp()) for cell in cells}
    verdict.say(f"the cells {stamps.runs(cells)} get the stamps from {min(new[cells[0]])} on")
    return new


def _put(opened: shoal.RawFile, cells: list[int], new: Values) -> None:
    for run in stamps.runs(cells):
        opened.seek(run.start * CELL)
        opened.write(b"".join(stamps.encode(min(new[cell])) for cell in run))


def _sync(fs: shoal.FileSystem, path: str) -> None:
    with fs.open(path, "r+b", buffering=0) as opened:
        opened.sync()


def create(fs: shoal.FileSystem, model: Model, file: File, cells: list[int], *, sync: bool = True) -> None:
    new = stamped(model, cells) | {SIZE: only(cells[-1] + 1)}
    with file.changing(new), fs.open(file.path(), "xb", buffering=0) as opened:
        _put(opened, cells, new)
        if sync:
            opened.sync()


def read(turn: Turn) -> None:
    file = turn.chance.choice([turn.file, turn.file, *turn.model.untouched[-1:]])
    first = turn.chance.randrange(max(1, len(file.cells) - 64))
    turn.checker.read(turn.fs, file, file.cells[first : first + 64])


def write(turn: Turn) -> None:
    """Overwrites or extends the file. Some calls pause halfway, so that faults strike open files with unsynced data."""
    file, chance = turn.file, turn.chance
    first = chance.randrange(len(file.cells))
    cells = file.cells[first : first + chance.randint(1, 6)]
    synced, pause = chance.random() < 0.8, chance.choice([0, 0, chance.uniform(0, 2)])
    with turn.claim(file), turn.fs.open(file.path(), "r+b", buffering=0) as opened:
        sizes = file.values[SIZE]
        interim = stamped(turn.model, cells[:1]) | {SIZE: frozenset(max(min(sizes), cell + 1) for cell in cells)}
        new = stamped(turn.model, cells) | {SIZE: frozenset(max(size, cells[-1] + 1) for size in sizes)}
        durable = synced or turn.checker.promise.keeps_unsynced
        with file.changing(new, durable=durable), file.changing(interim, durable=False):
            _put(opened, cells[:1], interim)
            time.sleep(pause)
            _put(opened, cells, new)
            if synced:
                opened.sync()
                turn.checker.expect_copies(min(new[cells[-1]]))
            else:
                opened.flush()


def unsynced(turn: Turn) -> None:
    """Writes a new file, and syncs none or only the start of it, so that a fault may lose any part of the rest."""
    file = File(SCRATCH, f"unsynced-{turn.number}", UNSYNCED)
    new = stamped(turn.model, file.cells) | {SIZE: frozenset(range(len(UNSYNCED) + 1)), NAME: only(ABSENT)}
    file.only_appended = True
    turn.model.bystanders.append(file)
    first = turn.chance.choice([0, turn.chance.randrange(len(UNSYNCED))])
    with file.changing(new, durable=False), turn.fs.open(file.path(), "xb", buffering=0) as opened:
        if first > 0:
            _put(opened, file.cells[:first], new)
            opened.sync()
            file.values |= {cell: new[cell] for cell in file.cells[:first]}
            file.values |= {SIZE: frozenset(range(first, len(UNSYNCED) + 1)), NAME: only(1)}
        _put(opened, file.cells[first:], new)
        opened.flush()


def series(turn: Turn) -> None:
    """Makes and syncs one small file after another, as a mail server does."""
    directory = f"{SCRATCH}/series-{turn.number}"
    turn.fs.mkdir(directory)
    for number in range(12):
        file = File(directory, str(number), range(2))
        create(turn.fs, turn.model, file, file.cells)
        turn.model.bystanders.append(file)


def journal(turn: Turn) -> None:
    """Appends to a new file, and syncs after each append. The file starts too large to be stored in a pack."""
    file = File(SCRATCH, f"journal-{turn.number}", range(60))
    create(turn.fs, turn.model, file, file.cells[:40])
    turn.model.bystanders.append(file)
    with turn.fs.open(file.path(), "r+b", buffering=0) as opened:
        for cell in file.cells[40:]:
            with file.changing(new := stamped(turn.model, [cell]) | {SIZE: only(cell + 1)}):
                _put(opened, [cell], new)
                opened.sync()


def stream(turn: Turn) -> None:
    path = f"{SCRATCH}/stream-{turn.number}"
    with turn.fs.open(path, "xb", buffering=0) as opened:
        turn.fs.remove(path)
        opened.write(stamps.encode(turn.model.new_stamp()) * (STREAMED // CELL))
        opened.sync()


def append_to(log: shoal.RawFile, model: Model, chance: random.Random) -> None:
    """Appends a unique record to the log and syncs it, with either an atomic append or a write that may be buffered."""
    stamp, offset = model.new_stamp(), ANYWHERE
    model.records[stamp] = None
    if chance.random() < 0.5:
        offset = log.append(stamps.encode(stamp))
    else:
        log.write(stamps.encode(stamp))
    log.sync()
    verdict.say(f"the stamp {stamp} is appended")
    model.records[stamp] = offset


def append(turn: Turn) -> None:
    with turn.fs.open(LOG, "ab", buffering=0) as log:
        append_to(log, turn.model, turn.chance)


def lock(turn: Turn) -> None:
    """Holds an exclusive lock for up to 2 s. No other client may have it, unless a fault may have cost one its lock."""
    with turn.fs.open(LOG, "rb", buffering=0) as log:
        log.flock(fcntl.LOCK_EX)
        try:
            with turn.claim(LOG):
                time.sleep(turn.chance.uniform(0, 2))
        except Busy:
            verdict.expect(not turn.checker.promise.masks_faults, "shared lock", f"call {turn.number} got a held lock")


def truncate(turn: Turn) -> None:
    file = turn.file
    size = turn.chance.choice(file.cells[-16:])
    new = {SIZE: only(size)} | {cell: only(ZEROS) for cell in file.cells if cell >= size}
    deletes = size <= file.cells[-1] // stamps.CELLS_PER_CHUNK * stamps.CELLS_PER_CHUNK
    with turn.claim(file), turn.fs.open(file.path(), "r+b", buffering=0) as opened, file.changing(new, deletes=deletes):
        verdict.say(f"the size becomes {size} cells")
        opened.truncate(size * CELL)
        opened.sync()


def _fallocate(handle: object, mode: int, offset: int, size: int) -> None:
    """Calls shoal_fallocate in the C library, since the Python binding has no such method."""
    library = ctypes.CDLL(os.environ["SHOAL_LIBRARY"], use_errno=True)
    library.shoal_fallocate.argtypes = [ctypes.c_void_p, ctypes.c_int, ctypes.c_int64, ctypes.c_int64]
    if library.shoal_fallocate(handle, mode, offset, size) < 0:
        raise OSError(ctypes.get_errno(), "fallocate has failed")


def punch(turn: Turn) -> None:
    file = turn.file
    first = turn.chance.choice(file.cells)
    hole = range(first, first + turn.chance.randint(1, 6))
    new = {cell: only(ZEROS) for cell in file.cells if cell in hole}
    with turn.claim(file), turn.fs.open(file.path(), "r+b", buffering=0) as opened, file.changing(new):
        verdict.say(f"the cells {hole} become a hole")
        opened._call(_fallocate, PUNCH_HOLE, first * CELL, len(hole) * CELL)
        opened.sync()


def rename(turn: Turn) -> None:
    file, old, name = turn.file, turn.file.path(), turn.number + 1
    with turn.claim(file), file.changing({NAME: only(name)}):
        turn.fs.rename(old, file.path(name))
        _sync(turn.fs, file.path(name))


def replace(turn: Turn) -> None:
    """Renames a new file over the old one. Half the calls save as `sed -i` does, and sync only seconds later."""
    file, careful = turn.file, turn.chance.random() < 0.5
    with turn.claim(file):
        fresh = File(file.directory, f"new-{turn.number}", file.cells)
        create(turn.fs, turn.model, fresh, file.cells, sync=careful)
        with file.changing(fresh.values | {NAME: file.values[NAME]}, deletes=True):
            turn.fs.rename(fresh.path(), file.path())
            time.sleep(0 if careful else 4)
            _sync(turn.fs, file.path())


def scratch(turn: Turn) -> None:
    """Makes a small file, extends it to four chunks, checks it and deletes it. That also moves it out of its pack."""
    spread = [chunk * stamps.CELLS_PER_CHUNK for chunk in range(1, 4)]
    file = File(SCRATCH, f"scratch-{turn.number}", [*range(8), *spread])
    create(turn.fs, turn.model, file, file.cells[:1])
    new = stamped(turn.model, file.cells[1:]) | {SIZE: only(spread[-1] + 1)}
    with file.changing(new), turn.fs.open(file.path(), "r+b", buffering=0) as opened:
        _put(opened, file.cells[1:], new)
        opened.sync()
    try:
        turn.checker.read(turn.fs, file, file.cells)
    finally:
        turn.fs.remove(file.path())


def _acl(user: int, mask: int) -> bytes:
    entries = [(1, 6, -1), (2, 7, user), (4, 4, -1), (16, mask, -1), (32, 0, -1)]  # tag, permissions, id
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def label(turn: Turn) -> None:
    """Checks and changes attributes that other clients have set and cached. Makes a file that inherits an ACL."""
    fs, labels, value = turn.fs, turn.model.labels, str(turn.number).encode()
    top = f"{SCRATCH}/label-{turn.number}"
    with turn.claim(ACCESS_ACL):
        for path in list(labels):
            expected = labels.pop(path)  # if a call below fails, the attributes are unknown, so the path stays out
            found = {name: fs.getxattr(path, name) for name in fs.listxattr(path)}
            right = found == expected or not turn.checker.promise.masks_faults
            verdict.expect(right, "wrong attributes", f"{path} has {found}, not {expected}")
            name, new = turn.chance.choice([("user.label", value), (ACCESS_ACL, _acl(turn.number, 6))])
            fs.setxattr(path, name, new)
            labels[path] = expected | {name: new}
        path = f"{top}/file"
        fs.mkdir(top)
        fs.setxattr(top, DEFAULT_ACL, _acl(turn.number, 7))
        with fs.open(path, "xb", buffering=0):
            fs.setxattr(path, "user.label", value)
            fs.chmod(path, 0o640)
        labels[path] = {ACCESS_ACL: _acl(turn.number, 4), "user.label": value}
        if len(labels) > LABELLED:
            del labels[next(iter(labels))]


def archive(turn: Turn) -> None:
    """Makes a file, and has it erasure-coded at once. Skipped if the cluster has no erasure code."""
    if not any(file.directory == "/cold" for file in turn.model.files):
        raise Busy
    file = File("/cold", f"archive-{turn.number}", COLD)
    create(turn.fs, turn.model, file, file.cells)
    turn.model.files.append(file)
    turn.checker.rack.operate("policy", "apply", f"shoal:{file.path()}")


def trash(turn: Turn) -> None:
    """Removes the file, and takes it out of the trash again."""
    file, path = turn.file, turn.file.path()
    with turn.claim(file), file.changing({NAME: file.values[NAME]}), file.changing({NAME: only(ABSENT)}, durable=False):
        turn.fs.remove(path)
        time.sleep(turn.chance.random())
        turn.fs.undelete(path)
        _sync(turn.fs, path)
