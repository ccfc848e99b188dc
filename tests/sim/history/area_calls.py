"""The calls of a random history that use quotas, clones, snapshots and mirrors. They pass Shoal's OSErrors on."""

import contextlib
import errno
import functools
import threading
import time
from collections.abc import Callable

import shoal
from history import stamps, verdict
from history.file_calls import SCRATCH, Busy, Turn
from history.model import NAME, only

CLONES, LIMITED, MIRRORED, MIRROR = "/clones", "/a", "/b", "/mirror"
QUOTA = 1 << 30  # the quota of the directory LIMITED, in bytes
SNAPSHOTS_KEPT = 2
CONTESTED_FILES = 8


def quota(turn: Turn) -> None:
    """Changes one quota, and checks that a file can't be extended beyond another.

    The usage that quotas count is verified at the end of the history, by `shoal meta check`.
    """
    turn.fs.set_quota(CLONES, max_files=1000 + turn.number)
    with turn.fs.open(f"{LIMITED}/large-{turn.number}", "wb", buffering=0) as opened:
        try:
            opened.truncate(QUOTA + 1)
        except OSError as error:
            if error.errno == errno.EDQUOT:
                return
            raise
    verdict.end("quota exceeded", f"a file in {LIMITED} has grown beyond {QUOTA} bytes")


def clone(turn: Turn) -> None:
    file, stem = turn.file, f"clone-{turn.number}"
    with turn.claim(file):
        file.shared = True
        turn.fs.clone(file.path(), f"{CLONES}/{stem}.1")
        made = file.copy(CLONES, file.values | {NAME: only(1)}, immutable=False)
        made.stem = stem
        turn.model.files.append(made)


def _capture(turn: Turn, source: str, target: str, take: Callable[[], str]) -> str:
    """Calls `take`, adds the resulting snapshot to the model, reads its files once, and returns its name.

    `take` must make a snapshot of `target` that has the files of `source`, and return the snapshot's name.
    """
    with contextlib.ExitStack() as stack:
        seen = {file: stack.enter_context(file.observed()) for file in turn.model.files if file.directory == source}
        try:
            name = take()
        finally:
            for file in seen:
                file.shared = True
    files = [file.copy(f"{target}/.snapshots/{name}", values, immutable=True) for file, values in seen.items()]
    turn.model.snapshots[target, name] = files
    with turn.claim((target, name)):
        for file in files:
            # Records the contents, which must never change afterwards.
            turn.checker.read(turn.fs, file, file.cells[:64])
    return name


def _take(turn: Turn) -> tuple[str, str]:
    top = turn.file.directory
    return top, _capture(turn, top, top, lambda: turn.fs.create_snapshot(top, f"s{turn.number}").name)


def _delete(turn: Turn, key: tuple[str, str]) -> None:
    with turn.claim(key):
        del turn.model.snapshots[key]
        turn.fs.delete_snapshot(*key)


def snapshot(turn: Turn) -> None:
    _take(turn)
    kept = [key for key in turn.model.snapshots if key[0] != MIRROR]
    if len(kept) > SNAPSHOTS_KEPT:
        _delete(turn, turn.chance.choice(kept))


def brief_snapshot(turn: Turn) -> None:
    _delete(turn, _take(turn))


def revert(turn: Turn) -> None:
    """Restores one file from a snapshot."""
    choices = [
        (key, past, file)
        for key, files in turn.model.snapshots.items()
        for past in files
        for file in turn.model.files
        if (file.directory, file.stem, file.values[NAME]) == (key[0], past.stem, past.values[NAME])
    ]
    if not choices:
        raise Busy
    key, past, file = turn.chance.choice(choices)
    with turn.claim(key), turn.claim(file), file.changing(dict(past.values), deletes=True):
        verdict.say(f"{file.path()} is restored from {key[1]}")
        for other in turn.model.files:
            other.shared |= other.directory == file.directory  # a restore first takes a snapshot of the whole directory
        turn.fs.restore(file.path(), key[1])


def _content(fs: shoal.FileSystem, path: str) -> bytes:
    with fs.open(path, "rb", buffering=0) as opened:
        return opened.readall()


def _write_while_named(opened: shoal.RawFile, data: bytes) -> bool:
    """Writes and syncs `data`. Returns whether the write must be visible under the file's name.

    That is not so if a call has failed, or if the file had already been replaced, as `mv` would replace it.
    """
    with contextlib.suppress(OSError):
        opened.write(data)
        named: bool = opened.stat().nlink > 0
        opened.sync()
        return named
    return False


def _restore_under_writers(turn: Turn, top: str, files: dict[str, shoal.RawFile], data: bytes) -> list[str]:
    """Restores `top` while threads write to `files`, just after the restore has reported its first change.

    Returns the paths whose writes must survive the restore.
    """
    planned, written = threading.Event(), []

    def write(path: str, delay: float) -> None:
        planned.wait()
        time.sleep(delay)
        if _write_while_named(files[path], data):
            written.append(path)

    writers = [verdict.start_thread(functools.partial(write, path, turn.chance.uniform(0, 0.005))) for path in files]
    try:
        turn.fs.restore(top, "first", on_change=lambda _: planned.set())
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
    finally:
        planned.set()
        for writer in writers:
            writer.join()
    return written


def contested_revert(turn: Turn) -> None:
    """Checks that a restore does not lose a write that another client makes to the same file meanwhile."""
    fs, top, data = turn.fs, f"{SCRATCH}/contest-{turn.number}", stamps.encode(turn.model.new_stamp())
    paths = [f"{top}/{number}" for number in range(CONTESTED_FILES)]
    fs.mkdir(top)
    for path in paths:
        fs.open(path, "xb", buffering=0).close()
    fs.create_snapshot(top, "first")
    for path in paths:
        fs.truncate(path, 1)  # change the file, so that there is something to restore
    with turn.checker.rack.connect("rival") as rival, contextlib.ExitStack() as stack:
        files = {path: stack.enter_context(rival.open(path, "r+b", buffering=0)) for path in paths}
        for path in _restore_under_writers(turn, top, files, data):
            verdict.expect(_content(fs, path) == data or turn.checker.census.destroyed, "lost write", path)
    for taken in fs.list_snapshots(top):
        fs.delete_snapshot(top, taken.name)
    fs.rmtree(top)


def mirror(turn: Turn) -> None:
    if turn.model.restored:
        # After the metadata was restored from a backup, the mirror may have lost its last snapshot, and then rightly
        # refuses to run. So skip this call.
        raise Busy
    with turn.claim(MIRROR):
        turn.model.snapshots = {key: files for key, files in turn.model.snapshots.items() if key[0] != MIRROR}
        _capture(turn, MIRRORED, MIRROR, lambda: turn.fs.mirror(MIRRORED, turn.fs, MIRROR).snapshot)
