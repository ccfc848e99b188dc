"""What goes where when fsspec copies, moves and removes.

Patterns are expanded before anything is changed.
"""
from __future__ import annotations

import errno
import functools
import os
import shutil
import stat as modes
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any, Callable, NamedTuple, Optional, Union

from shoal._patterns import check_depth, expand, glob, is_pattern
from shoal._trees import MAX_LINKS, is_directory, look, move, same_file_error

if TYPE_CHECKING:
    from shoal._file_system import FileSystem


class Path(NamedTuple):
    """A path argument: `name` is absolute, without a trailing slash; `slash` says whether the caller wrote one."""
    name: str
    slash: bool


Paths = Union[Path, list[Path]]
# (device, inode, "") of a file; for a missing one, (device, inode, name) with its directory's numbers.
_Place = tuple[int, int, str]


# These errors inherit from both the type that fsspec's LocalFileSystem raises and the one that os would.
class _IsDirectory(IsADirectoryError, ValueError):
    pass


class _Exists(FileExistsError, shutil.Error):
    pass


def _names(paths: Paths) -> list[str]:
    return [path.name for path in paths] if isinstance(paths, list) else [paths.name]


def _zip(sources: list[Any], targets: list[Any]) -> list[Any]:
    if len(sources) != len(targets):
        raise ValueError(f"there are {len(sources)} sources and {len(targets)} targets: give one target for each")
    return [(source, targets[number]) for number, source in enumerate(sources)]


def _moved(path: str, old: str, new: str) -> str:
    return new.rstrip("/") + path[len(old.rstrip("/")):] or "/"


def _common(paths: Iterable[str]) -> str:
    return "/".join(os.path.commonprefix([path.split("/") for path in paths])) or "/"


def _above(path: str) -> Iterator[str]:
    while path != "/":
        path = os.path.dirname(path)
        yield path


def copies(source_files: Any, source: Paths, target_files: Any, target: Paths, recursive: bool,
           maxdepth: Optional[int]) -> list[tuple[str, str]]:
    """Each file and directory that is copied, and its new name. Both `files` are a FileSystem or the module os."""
    pairs = _pairs(source_files, source, target_files, target, recursive, maxdepth)
    if len(pairs) > 1:
        _refuse_losses(source_files, target_files, pairs)
    return pairs


def _pairs(source_files: Any, source: Paths, target_files: Any, target: Paths, recursive: bool,
           maxdepth: Optional[int]) -> list[tuple[str, str]]:
    if isinstance(source, list) and (isinstance(target, list) or not source):
        return _zip(_names(source), _names(target) if isinstance(target, list) else [])
    found = expand(source_files, _names(source), recursive, maxdepth)
    if not isinstance(source, list) and (not recursive or maxdepth is not None):
        found = {path: False for path, is_dir in found.items() if not is_dir}
    if isinstance(target, list):
        return _zip(list(found), _names(target))
    if isinstance(source, list):
        return [(path, os.path.join(target.name, os.path.basename(path))) for path in found]
    if is_pattern(source_files, source.name):
        top = _common(found) if len(found) != 1 else os.path.dirname(_common(found))
    else:
        into = not source.slash and (target.slash or is_directory(target_files, target.name))
        top = os.path.dirname(source.name) if into and not source.name.endswith("/..") else source.name
    return [(path, _moved(path, top, target.name)) for path in found]


def _places(files: Any, paths: list[str]) -> Iterator[Optional[_Place]]:
    """Yields the identity of the file that a write to each path would hit; None for a directory or a device."""
    directory = functools.cache(lambda path: look(files.stat, path))
    for path in paths:
        for _ in range(MAX_LINKS + 1):  # follow links by hand, since a write also goes through a dangling one
            above = directory(os.path.dirname(path))
            stat = look(files.lstat, path) if above else None
            if not stat or not modes.S_ISLNK(stat.st_mode):
                break
            path = os.path.join(os.path.dirname(path), files.readlink(path))
        if stat:
            yield (stat.st_dev, stat.st_ino, "") if modes.S_ISREG(stat.st_mode) else None
        else:
            yield (above.st_dev, above.st_ino, os.path.basename(path)) if above else (0, 0, os.path.normpath(path))


def _refuse_losses(source_files: Any, target_files: Any, pairs: list[tuple[str, str]]) -> None:
    """Raises if two copies would go to the same file, or one would overwrite a source that is still to be read, even
    through links."""
    places = list(_places(target_files, [target for _, target in pairs]))
    known = [place for place in places if place]
    replacing = source_files is target_files and any(not name for _, _, name in known)
    if not replacing and len(set(known)) == len(known):
        return  # the sources need not be looked at
    written: dict[_Place, tuple[str, _Place]] = {}  # for each target, the path and identity of its source
    for number, origin in enumerate(_places(source_files, [source for source, _ in pairs])):
        (source, target), place = pairs[number], places[number]
        if origin is None or origin[2]:
            continue  # it has no bytes, or is missing
        if replacing and origin in written and written[origin][1] != origin:
            raise _Exists(errno.EEXIST, "it would replace a file that is still to be copied; copy to another place",
                          written[origin][0], None, source)
        if place and written.setdefault(place, (source, origin))[1] != origin:
            raise _Exists(errno.EEXIST, f"{written[place][0]!r} would go to the same file; give each its own target",
                          source, None, target)


def _match(files: FileSystem, path: Path, maxdepth: Optional[int]) -> list[str]:
    if not is_pattern(files, path.name):
        return [path.name]
    return [name for name, stat in glob(files, path.name, maxdepth).items()
            if modes.S_ISDIR(stat.st_mode) or not path.slash]


def _matches(files: FileSystem, paths: list[Path], maxdepth: Optional[int]) -> list[list[str]]:
    """What each path names or matches. A pattern that ends in a slash matches only directories."""
    check_depth(maxdepth)
    found = [_match(files, path, maxdepth) for path in paths]
    if paths and not any(found):
        raise FileNotFoundError(errno.ENOENT, "nothing has this name or matches it", ", ".join(_names(paths)))
    return found


def _is_real_directory(files: FileSystem, path: str) -> bool:
    return modes.S_ISDIR(files.lstat(path).st_mode)


def remove(files: FileSystem, paths: list[Path], recursive: bool, maxdepth: Optional[int], literal: bool) -> None:
    """Implements fsspec's rm. If `literal`, wildcards in the paths are not expanded."""
    found = [_names(paths)[::-1]] if literal else _matches(files, paths, maxdepth)
    removed: set[str] = set()
    for path in [path for some in found for path in reversed(some)]:
        if path in removed or not removed.isdisjoint(_above(path)):
            continue
        if recursive and maxdepth is None:
            files.rmtree(path)
        elif recursive:
            for below in reversed(expand(files, [path], True, maxdepth)) if _is_real_directory(files, path) else [path]:
                (files.rmdir if _is_real_directory(files, below) else files.remove)(below)
        else:
            try:
                files.remove(path)
            except IsADirectoryError:
                raise _IsDirectory(errno.EISDIR, "it is a directory: set recursive=True", path) from None
        removed.add(path)


class Mover:
    """Runs one mv. It overwrites a file only if that is the explicit target and is not itself being moved."""

    def __init__(self, files: FileSystem, make_parent: Callable[[str], None]) -> None:
        self._files, self._make_parent = files, make_parent
        self._moving: set[int] = set()  # inodes

    def move(self, source: Paths, target: Paths, maxdepth: Optional[int]) -> None:
        if isinstance(target, list):
            sources = _names(source) if isinstance(source, list) else _matches(self._files, [source], maxdepth)[0]
            pairs = _zip(sources, target)
            self._moving = {self._files.lstat(path).st_ino for path in sources}
            for path, goal in pairs:
                self._move_one(path, goal)
        elif isinstance(source, list):
            found = [path for number, some in enumerate(_matches(self._files, source, maxdepth))
                     for path in self._tops(source[number], some)]
            for path in dict.fromkeys(found):
                self._put(path, os.path.join(target.name, os.path.basename(path)))
        elif is_pattern(self._files, source.name):
            found = self._tops(source, _matches(self._files, [source], maxdepth)[0])
            top = _common(map(os.path.dirname, found))
            for path in found:
                if path != target.name:
                    self._put(path, _moved(path, top, target.name))
        else:
            self._move_one(source.name, target)

    @staticmethod
    def _tops(pattern: Path, found: list[str]) -> list[str]:
        """Drops the matches that lie below another match, since they move with it. D/** also matches D itself, which is
        dropped so that only its contents move."""
        if found and pattern.name.endswith("/**") and _common(found) == found[0] and not found[0].endswith("/**"):
            found = found[1:]
        known = set(found)
        return [path for path in found if known.isdisjoint(_above(path))]

    def _move_one(self, source: str, target: Path) -> None:
        files = self._files
        self._make_parent(target.name)
        stat, goal = files.lstat(source), look(files.stat, target.name)
        if goal and modes.S_ISDIR(goal.st_mode):
            into = goal.st_ino != stat.st_ino and source != target.name
        else:
            into = target.slash and not modes.S_ISDIR(stat.st_mode)
        if into:
            self._put(source, os.path.join(target.name, os.path.basename(source)))
            return
        there = look(files.lstat, target.name)
        if there and there.st_ino != stat.st_ino:
            behind = look(files.stat, source)
            if behind and behind.st_ino == there.st_ino:  # the link would replace its own file
                raise same_file_error(source, target.name)
            if there.st_ino in self._moving:
                raise _Exists(errno.EEXIST, "it would replace another file of this move", source, None, target.name)
        move(files, source, target.name, replace=True)

    def _put(self, source: str, target: str) -> None:
        self._files.lstat(source)  # raise for a missing source before creating the target's directory
        self._make_parent(target)
        try:
            move(self._files, source, target, replace=False)
        except FileExistsError:
            raise _Exists(errno.EEXIST, "the directory has that name already; to replace it, name it as the target",
                          source, None, target) from None
