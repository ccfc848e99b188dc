"""File operations that work both in a real mount and on the simulator's stand-in for one (tests/sim/client_path.py)."""

import contextlib
import io
import os
import pathlib
from typing import IO


def fsync(file: IO[bytes]) -> None:
    file.flush()
    if sync := getattr(getattr(file, "raw", file), "sync", None):
        sync()
    else:
        os.fsync(file.fileno())


def drop_page_cache(file: IO[bytes]) -> None:
    with contextlib.suppress(io.UnsupportedOperation):  # a file opened through the client library has no descriptor
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def remove_tree(path: pathlib.Path) -> None:
    if path.is_symlink() or not path.is_dir():
        return path.unlink()
    for entry in list(path.iterdir()):
        remove_tree(entry)
    path.rmdir()
