"""Tests trash, quotas, clones, snapshots and change feeds through shoal.FileSystem and fsspec."""
from __future__ import annotations

import contextlib
import errno
import os
import signal
import socket
import stat
import subprocess
import threading
from collections.abc import Iterator
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest
from os_test import read, write

import shoal


@contextlib.contextmanager
def fails(number: int) -> Iterator[None]:
    with pytest.raises(OSError) as caught:
        yield
    assert caught.value.errno == number


def test_trash(files: shoal.FileSystem, top: str) -> None:
    assert files.get_trash(top)[:2] == (False, None)
    files.set_trash(top, keep=timedelta(hours=2))
    files.set_trash(top)
    name = os.fsdecode(b"no \xff UTF-8")
    files.mkdir(f"{top}/d")
    write(files, f"{top}/d/{name}", b"abc")
    files.rmtree(f"{top}/d")
    assert files.get_trash(top) == shoal.Trash(True, top, timedelta(hours=2), names=2, bytes=3)
    entry = {one.path: one for one in files.list_trash(top)}[f"d/{name}"]
    assert (entry.stat.st_size, entry.removed_by, entry.replaced, entry.directory_removed) == (3, os.geteuid(), False, True)
    assert entry.expires - entry.removed == timedelta(hours=2)
    with fails(errno.ENOENT):
        files.undelete(f"{top}/d", before=0)
    with fails(errno.ENOENT):
        files.undelete(f"{top}/d", since=datetime(9000, 1, 1))
    assert files.undelete(f"{top}/d", to=Path(top, "back"), since=entry.removed) == (2, 3, 0, 0)
    assert read(files, f"{top}/back/{name}") == b"abc"
    files.rmtree(f"{top}/back")
    files.set_trash(top, False)
    assert files.empty_trash(top) == 2 and files.list_trash(top) == []


def test_quota(files: shoal.FileSystem, top: str) -> None:
    assert files.get_quota(top) is None
    files.set_quota(top, max_bytes=8192)
    files.set_quota(top, max_files=2)
    write(files, f"{top}/a", bytes(4096))
    files.mkdir(f"{top}/d")
    quota = files.get_quota(f"{top}/d")
    assert quota and quota[:7] == (top, files.stat(top).st_ino, 8192, 2, 4096, 2, 1)
    assert files.disk_usage(top) == (8192, 4096, 4096) and files.disk_usage().total > 8192
    with fails(errno.EDQUOT):
        write(files, f"{top}/b", b"")
    files.set_quota(top, max_files=None)
    with fails(errno.EDQUOT):
        write(files, f"{top}/b", bytes(4097))
    quota = files.get_quota(top)
    assert quota and (quota.max_bytes, quota.max_files) == (8192, None)
    files.remove_quota(top)
    assert files.get_quota(top) is None
    with fails(errno.ENOENT):
        files.get_quota(f"{top}/missing")


def test_wrong_numbers_change_nothing(files: shoal.FileSystem, top: str) -> None:
    wrong: Any
    for wrong in (-1, 1 << 64, 1.5, "5"):
        with pytest.raises((ValueError, OverflowError, TypeError)):
            files.set_quota(top, max_bytes=wrong)
        with pytest.raises((ValueError, OverflowError, TypeError)):
            files.set_trash(top, keep=wrong)
        with pytest.raises((OverflowError, TypeError)):
            files.undo(top, wrong, 0)
    with fails(errno.EINVAL):
        files.set_trash(top, keep=timedelta.max.days * 86400)
    assert files.get_quota(top) is None and not files.get_trash(top).on


def test_directories_move_between_quotas(files: shoal.FileSystem, fs: Any, top: str) -> None:
    files.makedirs(f"{top}/d/below")
    write(files, f"{top}/d/below/a", b"abc")
    files.symlink("below/a", f"{top}/d/link")
    files.mkdir(f"{top}/q")
    files.set_quota(f"{top}/q", max_bytes=2)
    with fails(errno.EXDEV):
        files.rename(f"{top}/d", f"{top}/q/d")
    with fails(errno.EDQUOT):
        files.move(f"{top}/d", f"{top}/q")
    assert files.listdir(f"{top}/q") == []
    files.set_quota(f"{top}/q", max_bytes=3)
    assert files.move(f"{top}/d/", f"{top}/q") == f"{top}/q/d"
    files.mkdir(f"{top}/d")
    with fails(errno.EEXIST):
        fs.mv([f"{top}/q/d"], top)
    fs.mv(f"{top}/q/d", f"{top}/e")
    fs.mv([f"{top}/e"], f"{top}/q")
    assert sorted(files.listdir(top)) == ["d", "q"] and files.listdir(f"{top}/q") == ["e"]
    assert files.islink(f"{top}/q/e/link") and read(files, f"{top}/q/e/link") == b"abc"


def test_a_hard_link_moves_into_a_quota(files: shoal.FileSystem, top: str) -> None:
    write(files, f"{top}/a", b"abc")
    files.mkdir(f"{top}/q")
    files.link(f"{top}/a", f"{top}/b")
    files.set_quota(f"{top}/q", max_bytes=3)
    assert read(files, files.move(f"{top}/b", f"{top}/q")) == b"abc"
    assert sorted(files.listdir(top)) == ["a", "q"] and files.disk_usage(f"{top}/q").free == 0


def test_clone(files: shoal.FileSystem, top: str) -> None:
    write(files, f"{top}/a", b"abc")
    files.clone(f"{top}/a", f"{top}/b")
    with files.open(f"{top}/b", "r+b") as file:
        file.write(b"x")
    with pytest.raises(FileExistsError) as caught:
        files.clone(f"{top}/a", f"{top}/b")
    assert caught.value.filename2 == f"{top}/b"
    assert (read(files, f"{top}/a"), read(files, f"{top}/b")) == (b"abc", b"xbc")


def test_snapshots(files: shoal.FileSystem, fs: Any, top: str) -> None:
    files.mkdir(f"{top}/d")
    write(files, f"{top}/a", b"old")
    made = files.create_snapshot(top)
    assert abs(made.created - datetime.now(timezone.utc)) < timedelta(minutes=5)
    files.rename_snapshot(top, made.name, "first")
    assert files.list_snapshots(f"{top}/d") == [shoal.Snapshot("first", made.created, 0, inherited=True, scheduled=False)]
    write(files, f"{top}/a", b"new")
    files.rename(f"{top}/d", f"{top}/e")
    assert fs.cat(f"shoal://{top}/.snapshots/first/a") == b"old"
    with fails(errno.EROFS):
        files.move(f"{top}/.snapshots/first/d", f"{top}/moved")
    changes = [("added", "e", stat.S_IFDIR), ("modified", "a", stat.S_IFREG), ("removed", "d", stat.S_IFDIR)]
    assert sorted(files.diff_snapshots(top, "first")) == changes
    heard: list[shoal.Change] = []
    assert files.restore(top, "first", dry_run=True, on_change=heard.append) == ("first", None, 3, 0)
    assert sorted(heard) == changes and read(files, f"{top}/a") == b"new"
    assert files.undo(top, os.geteuid() + 1, made.created).changes == 0
    undone = files.undo(top, os.geteuid(), made.created)
    assert undone.backup and read(files, f"{top}/a") == b"old"
    files.restore(f"{top}/a", undone.backup)
    assert read(files, f"{top}/a") == b"new"


def test_what_a_callback_raises_stops_the_call(files: shoal.FileSystem, top: str) -> None:
    files.create_snapshot(top, "empty")
    write(files, f"{top}/a", b"")
    write(files, f"{top}/b", b"")
    with fails(errno.ENOENT):
        files.restore(top, "empty", on_change=lambda _: files.stat(f"{top}/missing"))
    assert sorted(files.listdir(top)) == ["a", "b"]
    old = signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job starts with SIGINT ignored
    with pytest.raises(KeyboardInterrupt):
        files.restore(top, "empty", dry_run=True, on_change=lambda _: signal.raise_signal(signal.SIGINT))
    signal.signal(signal.SIGINT, old)


def test_schedule(files: shoal.FileSystem, top: str) -> None:
    # Not inside `top`, which gets removed: a scheduled snapshot of this directory may still be in progress.
    directory = f"{top}-scheduled"
    files.mkdir(directory)
    files.set_snapshot_schedule(directory, every=3600, keep=timedelta(days=30))
    assert files.get_snapshot_schedule(directory) == (timedelta(hours=1), timedelta(days=30))
    files.remove_snapshot_schedule(directory)
    assert files.get_snapshot_schedule(directory) is None


def test_mirror(files: shoal.FileSystem, top: str, tmp_path: Path) -> None:
    write(files, f"{top}/a", b"abc")
    place = tmp_path / "other"
    try:
        subprocess.run(["shoal", "dev", "start", "--dir", str(place), "--chunkservers", "1", "--no-mount"], check=True)
        with shoal.FileSystem(config=place / "shoal.conf") as other:
            done = files.mirror(top, other, "/copy")
            assert done.bytes == 3 and read(other, f"/copy/.snapshots/{done.snapshot}/a") == b"abc"
    finally:
        subprocess.run(["shoal", "dev", "stop", "--dir", str(place)], check=True)


def test_change_feed(files: shoal.FileSystem, top: str) -> None:
    assert files.get_change_feed(top) is None
    with fails(errno.ENODATA):
        files.follow_changes(top)
    files.set_change_feed(top, keep=timedelta(hours=2), max_bytes=1 << 24)
    files.set_change_feed(top)
    info = files.get_change_feed(f"{top}/absent")
    assert info and info[:3] == (top, timedelta(hours=2), 1 << 24)
    for wrong in ("yesterday", ""):
        with fails(errno.EINVAL):
            files.follow_changes(top, cursor=wrong)
    with pytest.raises(ValueError):
        files.follow_changes(top, timeout=-1)

    with files.follow_changes(top, timeout=0.01) as feed:
        assert list(feed) == []
        feed.timeout = 60
        before = signal.signal(signal.SIGALRM, signal.default_int_handler)
        with pytest.raises(KeyboardInterrupt):
            signal.setitimer(signal.ITIMER_REAL, 0.1)
            next(feed)
        signal.signal(signal.SIGALRM, before)
        write(files, f"{top}/a", b"abc")
        events = [next(feed) for _ in range(3)]
    assert [one[:3] for one in events] == [("created", "a", None), ("modified", "a", None), ("closed", "a", None)]
    assert {(one.uid, one.host, one.type) for one in events} == {(os.geteuid(), socket.gethostname(), stat.S_IFREG)}
    with pytest.raises(ValueError):
        next(feed)

    name = os.fsdecode(b"no \xff UTF-8\n")
    files.rename(f"{top}/a", f"{top}/{name}")
    files.remove(f"{top}/{name}")
    files.chmod(top, 0o700)
    resumed = files.follow_changes(top, cursor=feed.cursor, timeout=0)
    assert [one[:3] for one in resumed] == [("renamed", name, "a"), ("removed", name, None), ("attributes", ".", None)]
    assert next(files.follow_changes(top, since=0, uid=os.geteuid())) == events[0]
    assert list(files.follow_changes(top, since=0, uid=os.geteuid() + 1, timeout=0)) == []

    with files.follow_changes(top) as endless:
        threading.Timer(0.1, endless.close).start()
        with pytest.raises((StopIteration, ValueError)):  # ValueError if the timer closes the feed before next() starts
            next(endless)
    child = os.fork()
    if child == 0:
        try:
            with fails(errno.ENOTCONN):
                next(resumed)
            os._exit(0)
        finally:
            os._exit(1)
    assert os.waitpid(child, 0)[1] == 0

    files.set_change_feed(top, False)
    files.set_change_feed(top)
    with pytest.raises(shoal.ChangeGapError):
        next(resumed)
    with pytest.raises(shoal.ChangeGapError):
        files.follow_changes(top, cursor=feed.cursor)
