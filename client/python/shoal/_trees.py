"""Helpers like those of os and shutil, built from single calls. Nothing here recurses, so trees may be of any depth.

`files` is a FileSystem, or, where its type is Any, may also be the module os.
"""
from __future__ import annotations

import errno
import os
import stat as modes
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Callable, Optional, TypeVar

from shoal._library import lib, named

if TYPE_CHECKING:
    from shoal._file_system import FileSystem

Seen = TypeVar("Seen")

MISSING = frozenset({errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG})  # a path leads nowhere
MAX_LINKS = 40


def is_about_path(error: OSError, stat: Callable[[Any], os.stat_result]) -> bool:
    """Returns whether the error means that the path is missing or inaccessible, rather than that the cluster failed."""
    if error.errno in (errno.EACCES, errno.ESTALE):
        stat("/")  # raises if it is the key that is refused, or the session that has ended
        return True
    return error.errno in MISSING


def look(stat: Callable[[Any], os.stat_result], path: Any) -> Optional[os.stat_result]:
    """Returns stat(path), or None if the path is missing or inaccessible. Raises if the cluster fails."""
    try:
        return stat(path)
    except OSError as error:
        if not is_about_path(error, stat):
            raise
        return None


def is_directory(files: Any, path: str) -> bool:
    stat = look(files.stat, path)
    return stat is not None and modes.S_ISDIR(stat.st_mode)


def follow(files: FileSystem, path: str) -> str:
    """Follows symbolic links and returns the final path, which need not exist. Returns a non-link unchanged."""
    end = path
    for _ in range(MAX_LINKS + 1):
        if not files.islink(end):
            return end
        end = os.path.join(os.path.dirname(end), files.readlink(end))
    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)


def same_file_error(source: str, target: str) -> OSError:
    import shutil  # imported late: it loads slower than this whole package
    return shutil.SameFileError(errno.EINVAL, "both are the same file", source, None, target)


def refuse_same(files: FileSystem, source: str, target: str) -> None:
    one, other = look(files.stat, source), look(files.stat, target)
    if one and other and one.st_ino == other.st_ino:
        raise same_file_error(source, target)


def move(files: FileSystem, source: str, target: str, *, replace: bool) -> None:
    lib.move(files.connection(), named(source), named(target), replace)


def makedirs(files: FileSystem, path: str, mode: int, exist_ok: bool) -> None:
    if exist_ok and files.isdir(path):
        return
    missing = [path]
    while True:
        above = os.path.dirname(missing[-1].rstrip("/"))
        if not above.strip("/") or files.exists(above):
            break
        missing.append(above)
    for above in reversed(missing[1:]):
        try:
            if os.path.basename(above) not in (".", ".."):
                files.mkdir(above)
        except FileExistsError:
            pass  # another process made it; if it is no directory, the next mkdir fails
    if len(missing) > 1 and os.path.basename(path.rstrip("/")) == ".":
        return
    try:
        files.mkdir(path, mode)
    except OSError:
        if not exist_ok or not files.isdir(path):
            raise


def traverse(top: Any, visit: Callable[[Any, int], Optional[tuple[Seen, Callable[[], list[Any]]]]],
             topdown: bool) -> Iterator[Seen]:
    """Walks a tree depth first. visit(path, depth), with depth 1 at `top`, returns the value to yield and a function
    that lists the children. If `topdown`, that function is called after the yield, so the caller can prune."""
    stack: list[tuple[Any, int]] = [(top, 1)]
    while stack:
        item, depth = stack.pop()
        if depth == 0:  # all below it are done
            yield item
        elif visited := visit(item, depth):
            seen, below = visited
            if topdown:
                yield seen
            else:
                stack.append((seen, 0))
            stack.extend((path, depth + 1) for path in reversed(below()))


def walk(files: FileSystem, top: Any, topdown: bool, onerror: Optional[Callable[[OSError], object]],
         followlinks: bool) -> Iterator[tuple[str, list[str], list[str]]]:
    def visit(here: str, _: int) -> Optional[tuple[tuple[str, list[str], list[str]], Callable[[], list[str]]]]:
        directories: list[str] = []
        others: list[str] = []
        try:
            for entry in files.scandir(here):
                is_dir = files.isdir(entry.path) if entry.is_symlink() else entry.is_dir()
                (directories if is_dir else others).append(entry.name)
        except OSError as error:
            if onerror is not None:
                onerror(error)
            elif not is_about_path(error, files.stat):
                raise
            return None

        def below() -> list[str]:
            paths = [os.path.join(here, name) for name in directories]
            return [path for path in paths if followlinks or not files.islink(path)]

        return (here, directories, others), below

    return traverse(top, visit, topdown)
