"""fsspec's globbing, except that a path component with wildcards is taken literally if a file of that name exists.

`files` is a FileSystem or the module os. Paths are absolute and have no slash at their end.
"""
from __future__ import annotations

import errno
import fnmatch
import functools
import math
import os
import stat as modes
from typing import Any, Optional

from shoal._spec_files import pending
from shoal._trees import is_about_path, is_directory, look

Found = dict[str, os.stat_result]  # what lstat says of each path


def check_depth(maxdepth: Optional[int]) -> None:
    if maxdepth is not None and maxdepth < 1:
        raise ValueError("maxdepth must be at least 1")


def _has_wildcards(text: str) -> bool:
    return "*" in text or "?" in text or "[" in text


def _split(files: Any, path: str) -> tuple[str, list[str]]:
    """Splits `path` into its literal prefix and the components from the first pattern on. A component with wildcards is
    literal if a file of that name exists."""
    top, parts = "/", [part for part in path.split("/") if part]
    for number, part in enumerate(parts):
        if _has_wildcards(part) and not look(files.lstat, os.path.join(top, part)):
            return top, parts[number:]
        top = os.path.join(top, part)
    return top, []


def is_pattern(files: Any, path: str) -> bool:
    return _has_wildcards(path) and bool(_split(files, path)[1])


def _list(files: Any, directory: str, strict: bool) -> Found:
    found = {}
    try:
        with files.scandir(directory) as entries:
            for entry in entries:
                try:
                    if entry.name not in pending:
                        found[entry.path] = entry.stat(follow_symlinks=False)
                except FileNotFoundError:
                    pass  # removed meanwhile
    except OSError as error:
        if not is_about_path(error, files.stat) or (strict and error.errno == errno.EACCES):
            raise
    return found


def glob(files: Any, pattern: str, maxdepth: Optional[int] = None) -> Found:
    """Returns the matches of `pattern`, for which is_pattern must be true. From the first wildcard on, no link is followed.

    `maxdepth` limits the levels from the first ** on.
    """
    top, parts = _split(files, pattern)
    if any("**" in part and part != "**" for part in parts):
        raise ValueError("Invalid pattern: '**' can only be an entire path component")
    listing = functools.lru_cache(1)(lambda directory: _list(files, directory, strict=False))

    def matches(directory: str, part: str) -> Found:
        named = os.path.join(directory, part)
        if not _has_wildcards(part):
            stat = None if part in (".", "..") else look(files.lstat, named)
            return {named: stat} if stat else {}
        there = listing(directory)
        if named in there:
            return {named: there[named]}
        return {path: stat for path, stat in there.items() if fnmatch.fnmatchcase(os.path.basename(path), part)}

    found: Found = {}
    start = look(files.stat, top)
    # A path, the number of parts that it has matched, the levels that are left, and whether a ** has led to it.
    stack = [(top, start, 0, math.inf, False)] if start else []
    seen = set()
    while stack:
        path, stat, done, levels, within = stack.pop()
        if (path, done, within) in seen:
            continue
        seen.add((path, done, within))
        if done == len(parts):
            found[path] = stat
        elif not modes.S_ISDIR(stat.st_mode):
            if within and done == len(parts) - 1:
                found[path] = stat
        elif parts[done] == "**" and (within or os.path.join(path, "**") not in listing(path)):
            levels = min(levels, maxdepth or math.inf)
            if levels > 0:
                stack.extend((*below, done, levels - 1, True) for below in listing(path).items())
            stack.append((path, stat, done + 1, levels, False))
        elif levels > 0:
            stack.extend((*below, done + 1, levels - 1, False) for below in matches(path, parts[done]).items())
    return dict(sorted(found.items()))


def _below(files: Any, top: str, levels: float) -> Found:
    """Lists all below `top`, `levels` deep. Raises for an unreadable directory, which a copy would silently lack."""
    found: Found = {}
    stack = [(top, levels)]
    while stack:
        directory, levels = stack.pop()
        if levels > 0:
            there = _list(files, directory, strict=True)
            found.update(there)
            stack.extend((path, levels - 1) for path, stat in there.items() if modes.S_ISDIR(stat.st_mode))
    return found


def _is_forbidden(files: Any, path: str) -> bool:
    try:
        files.stat(path)
    except OSError as error:
        return error.errno == errno.EACCES
    return False


def expand(files: Any, paths: list[str], recursive: bool, maxdepth: Optional[int]) -> dict[str, bool]:
    """Like fsspec's expand_path, but maps each path to whether it is a directory or a link to one."""
    check_depth(maxdepth)
    found: dict[str, bool] = {}

    def add(some: Found) -> None:
        for path, stat in some.items():
            found[path] = is_directory(files, path) if modes.S_ISLNK(stat.st_mode) else modes.S_ISDIR(stat.st_mode)

    for path in paths:
        levels = maxdepth or math.inf
        if is_pattern(files, path):
            tops, levels = glob(files, path, maxdepth), levels - 1
        elif stat := look(files.stat, path):
            tops = {path: stat}
        else:
            if not recursive or _is_forbidden(files, path):
                found[path] = False  # keep it, so that the operation on it reports the real error
            continue
        add(tops)
        walked: Found = {}
        for top, stat in tops.items() if recursive else ():
            if found[top] and not (top in walked and maxdepth is None and modes.S_ISDIR(stat.st_mode)):
                walked.update(_below(files, top, levels))
        add(walked)
    if not found:
        raise FileNotFoundError(errno.ENOENT, "nothing has this name or matches it", ", ".join(paths))
    return dict(sorted(found.items()))
