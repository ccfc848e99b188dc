"""SQLite databases in WAL mode, and a way to stop their writer between its commit and its unlock."""

import ctypes
import fcntl
import os
import sqlite3
import struct
from collections.abc import Callable

WRITE_LOCK = 120  # the byte of the `-shm` file that a writer locks (sqlite.org/walformat.html)
FLOCK = struct.Struct("hhqq")
Fcntl = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_void_p)
hooks: list[object] = []  # keeps the ctypes callbacks alive, since SQLite calls them until the process exits


class Vfs(ctypes.Structure):
    """The beginning of SQLite's struct sqlite3_vfs, up to its member xSetSystemCall."""

    _fields_ = (
        ("numbers", ctypes.c_int * 3),
        ("pointers", ctypes.c_void_p * 16),
        ("set_system_call", ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_char_p, Fcntl)),
    )


def before_each_unlock(hook: Callable[[], object]) -> None:
    """From now on, this process calls `hook` before it releases the write lock of a database."""
    libc, library = ctypes.CDLL(None), ctypes.CDLL("libsqlite3.so.0")
    library.sqlite3_vfs_find.restype = ctypes.POINTER(Vfs)

    def call(fd: int, command: int, argument: int | None) -> int:
        if command == fcntl.F_SETLK and argument:
            kind, _, start, _ = FLOCK.unpack(ctypes.string_at(argument, FLOCK.size))
            if (kind, start) == (fcntl.F_UNLCK, WRITE_LOCK):
                hook()
        return int(libc.fcntl(fd, command, ctypes.c_void_p(argument)))

    hooks.append(Fcntl(call))
    vfs = library.sqlite3_vfs_find(None)
    assert vfs.contents.set_system_call(vfs, b"fcntl", hooks[-1]) == sqlite3.SQLITE_OK


def connect(path: os.PathLike[str] | str, synchronous: str = "full", timeout: float = 60) -> sqlite3.Connection:
    """Opens the database in autocommit mode: each statement is a transaction, unless the caller begins one."""
    db = sqlite3.connect(path, timeout=timeout, isolation_level=None)
    db.execute(f"pragma synchronous = {synchronous}")
    return db


def create(path: os.PathLike[str] | str, *tables: str) -> None:
    db = connect(path)
    db.execute("pragma journal_mode = wal")
    for table in tables:
        db.execute(f"create table {table}")
    db.close()
