"""Moves that also work where a rename does not: of a directory from one quota to another."""
from __future__ import annotations

import errno
import os
from typing import TYPE_CHECKING, Callable

from shoal._spec_files import part_name, pending

if TYPE_CHECKING:
    from shoal._file_system import FileSystem


def move(files: FileSystem, source: str, target: str, rename: Callable[[str, str], None]) -> None:
    """Calls `rename`, or after EXDEV copies. The source is removed only when the copy is whole and durable."""
    try:
        rename(source, target)
        return
    except OSError as error:
        if error.errno != errno.EXDEV:
            raise
    name = part_name()
    part = os.path.join(os.path.dirname(target.rstrip("/")), name)
    pending.add(name)
    try:
        files.copy(source, part, follow_symlinks=False)
        files.sync()
        rename(part, target)
    except BaseException as error:
        files.rmtree(part, ignore_errors=True)
        if isinstance(error, OSError):
            error.filename, error.filename2 = source, target
        raise
    finally:
        pending.discard(name)
    files.rmtree(source)
