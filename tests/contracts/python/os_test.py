"""Tests by example where shoal.FileSystem behaves like os, io and shutil, and where it differs."""
from __future__ import annotations

import array
import errno
import inspect
import os
import shutil
import sys
from typing import Any, Callable

import pytest

import shoal


def write(files: shoal.FileSystem, path: str, data: bytes) -> None:
    with files.open(path, "wb") as file:
        file.write(data)


def read(files: shoal.FileSystem, path: str) -> bytes:
    with files.open(path, "rb") as file:
        return file.read()


def test_integers_do_not_wrap(files: shoal.FileSystem, top: str) -> None:
    path = f"{top}/f"
    write(files, path, b"bytes")
    before = files.stat(path)
    with files.open(path, "r+b", 0) as file:
        calls: list[Callable[[], object]] = [
            lambda: file.seek(2**64), lambda: file.seek(2**64, os.SEEK_DATA), lambda: file.seek(0, 2**32),
            lambda: file.truncate(2**64), lambda: file.pread_into(bytearray(1), 2**64), lambda: file.flock(2**32 + 2),
            lambda: files.truncate(path, 2**64), lambda: files.chmod(path, 2**32), lambda: files.chown(path, 2**32, -1),
            lambda: files.utime(path, (0, 2**64)), lambda: files.locate(path, 2**64),
            lambda: files.mkdir(f"{top}/d", 2**32), lambda: files.open(path, "wb", 2**64)]
        for call in calls:
            pytest.raises(OverflowError, call)
        file.seek(2**63 - 1)
        pytest.raises(OSError, file.seek, 2**63 - 1, os.SEEK_CUR)
        pytest.raises(OSError, file.write, b"xx")
    assert read(files, path) == b"bytes" and files.stat(path)[:7] == before[:7]
    files.utime(path, (0, 2**40))
    assert files.stat(path).st_mtime > 9e9


def test_no_name_is_cut_or_empty(files: shoal.FileSystem, top: str) -> None:
    write(files, f"{top}/f", b"bytes")
    pytest.raises(ValueError, files.remove, f"{top}/f\0x")
    pytest.raises(ValueError, shoal.FileSystem, **{"root\0x": top})
    pytest.raises(FileNotFoundError, files.listdir, "")
    assert not files.exists(f"{top}/f\0x") and not files.exists("") and not list(files.walk(""))


def test_scandir_and_walk(files: shoal.FileSystem, top: str) -> None:
    files.makedirs(f"{top}/d/e")
    files.symlink("d", f"{top}/link")
    files.symlink("loop", f"{top}/loop")
    with files.scandir(top) as entries:
        assert next(entries).name in ("d", "link", "loop")
    assert not list(entries)
    walked = {here[len(top):]: (sorted(some), more) for here, some, more in files.walk(top)}
    assert walked == {"": (["d", "link"], ["loop"]), "/d": (["e"], []), "/d/e": ([], [])}
    assert f"{top}/link/e" in [here for here, _, _ in files.walk(top, followlinks=True)]
    errors: list[OSError] = []
    assert not list(files.walk(f"{top}/none", onerror=errors.append)) and errors[0].errno == errno.ENOENT


def test_makedirs_gives_the_mode_to_the_last(files: shoal.FileSystem, top: str) -> None:
    files.makedirs(f"{top}/a/b", 0o500)
    assert files.stat(f"{top}/a").st_mode == files.stat(top).st_mode
    assert files.stat(f"{top}/a/b").st_mode & 0o777 == 0o500


def test_trees_deeper_than_the_stack(files: shoal.FileSystem, fs: Any, top: str) -> None:
    limit = sys.getrecursionlimit()
    sys.setrecursionlimit(len(inspect.stack(0)) + 60)
    try:
        files.makedirs(top + "/d" * 100)
        counts = [len(list(found)) for found in (files.walk(top), fs.walk(top), fs.glob(f"{top}/**"))]
    finally:
        sys.setrecursionlimit(limit)
    assert counts == [101] * 3


def test_copy_follows_links(files: shoal.FileSystem, top: str) -> None:
    write(files, f"{top}/f", b"bytes")
    files.symlink("f", f"{top}/link")
    files.symlink("g", f"{top}/to-g")
    files.copy(f"{top}/link", f"{top}/to-g")
    assert files.islink(f"{top}/to-g") and not files.islink(f"{top}/g") and read(files, f"{top}/g") == b"bytes"
    for follow in (True, False):
        pytest.raises(shutil.SameFileError, files.copy, f"{top}/link", f"{top}/f", follow_symlinks=follow)
    files.copy(f"{top}/link", f"{top}/h", follow_symlinks=False)
    assert files.readlink(f"{top}/h") == "f"
    pytest.raises(IsADirectoryError, files.copy, f"{top}/f", f"{top}/new/")


def test_an_attribute_gets_all_bytes(files: shoal.FileSystem, top: str) -> None:
    numbers: Any = array.array("I", [1, 2])
    files.setxattr(top, "user.a", numbers)
    assert files.getxattr(top, "user.a") == numbers.tobytes()


def test_reading_and_writing_in_turns(files: shoal.FileSystem, top: str) -> None:
    data = os.urandom(3 << 20)
    with files.open(f"{top}/f", "w+b", 0) as file:
        file.write(data)
        assert file.seek(0, os.SEEK_END) == len(data) and file.read(2**62) == b""
        file.seek(4)
        assert file.read(2**62) == data[4:]
        file.seek(0)
        assert file.read(6) == data[:6] and file.write(b"new") == 3 and file.read(None) == data[9:]


def test_the_position_of_text_waits_for_nobody(files: shoal.FileSystem, fs: Any, top: str, monkeypatch: Any) -> None:
    flushed: list[object] = []
    opener: Any
    for opener in (files.open, fs.open):
        with opener(f"{top}/f", "w", encoding="utf-16-le", newline="\r\n") as file, monkeypatch.context() as patch:
            flushed.clear()
            patch.setattr(file.buffer.raw, "flush", lambda: flushed.append(True))
            file.write("a\n")
            assert file.tell() == file.seek(0, os.SEEK_CUR) == 6 and not flushed
            file.flush()
            assert flushed
        assert read(files, f"{top}/f") == "a\r\n".encode("utf-16-le")


def test_a_file_outlives_the_name_of_its_file_system(top: str, files: shoal.FileSystem) -> None:
    with shoal.FileSystem(root=None).open(f"{top}/f", "wb") as file:
        file.write(b"bytes")
    assert read(files, f"{top}/f") == b"bytes"
