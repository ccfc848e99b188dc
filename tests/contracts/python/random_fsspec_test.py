"""Compares random calls on Shoal's fsspec file system with the same calls on fsspec's LocalFileSystem.

`Model` adapts LocalFileSystem to the differences that docs/use/python.md lists.
"""
from __future__ import annotations

import glob
import os
import shutil
from typing import Any, Callable
from unittest import mock

import fsspec
from fsspec.implementations.local import LocalFileSystem
from hypothesis import strategies

import models
from models import contents, names, rule

one_of, booleans = strategies.sampled_from, strategies.booleans()
ENDS = ("/", "/a/b")
PATTERNS = ("/*", "/**", "/*/", "/*/b", "/**/b", "/t[1]", "/t[1]/*", "/?1", "/[!a]*", "/*/**", "/**/*1")
depths = one_of([None, None, None, 1, 2])


def escaped(path: str) -> str:
    """Escapes glob characters in the leading part of `path` that exists, since Shoal takes existing names literally."""
    parts = path.split("/")
    count = max(count for count in range(len(parts) + 1) if count < 2 or os.path.lexists("/".join(parts[:count])))
    return "/".join([*map(glob.escape, parts[:count]), *parts[count:]])


def is_pattern(path: str) -> bool:
    parts = path.split("/")
    return any(glob.has_magic(part) and not os.path.lexists("/".join(parts[:number + 1]))
               for number, part in enumerate(parts))


class Model(LocalFileSystem):  # type: ignore[misc]  # fsspec has no type annotations
    def glob(self, path: str, **options: Any) -> Any:
        if not is_pattern(path):
            return [path.rstrip("/")] if self.exists(path) else []
        with mock.patch("fsspec.spec.has_magic", glob.has_magic):
            return super().glob(escaped(path), **options)

    def expand_path(self, path: Any, *arguments: Any, **options: Any) -> Any:
        if options.get("assume_literal") and path and not any(map(self.exists, path)):
            return []  # fsspec is recursing into a pattern's matches; if none of them exists, that is no error
        return super().expand_path(path, *arguments, **options)

    def matches(self, paths: Any) -> list[list[str]]:
        paths = paths if isinstance(paths, list) else [paths]
        found = [self.glob(path) if is_pattern(path) else [path.rstrip("/")] for path in paths]
        if not any(found):
            raise FileNotFoundError(paths)
        return found

    def rm(self, path: Any, recursive: bool) -> None:
        removed: list[str] = []
        for one in [one for some in self.matches(path) for one in reversed(some)]:
            if not any(f"{one}/".startswith(f"{gone}/") for gone in removed):
                super().rm(one, recursive=recursive)
                removed.append(one)

    def copy(self, *arguments: Any, **options: Any) -> None:
        with mock.patch.object(self, "cp_file") as planned:
            super().copy(*arguments, **options)
        holds: dict[Any, Any] = {}  # for each target file, the inode of the source that is copied to it
        for source, target in (call.args for call in planned.call_args_list):
            if os.path.isfile(source) and not os.path.isdir(target):
                origin = os.stat(source).st_ino
                place = os.stat(target).st_ino if os.path.exists(target) else os.path.realpath(target)
                if holds.get(origin, origin) != origin or holds.setdefault(place, origin) != origin:
                    raise FileExistsError(target)
        super().copy(*arguments, **options)

    def mv(self, source: Any, target: str) -> None:
        if isinstance(source, list) or is_pattern(source):
            for one in dict.fromkeys(one for some in self.matches(source) for one in some):
                if isinstance(source, list) or one != target.rstrip("/"):
                    self.move_into(one, target)
            return
        source, name = source.rstrip("/"), target.rstrip("/")
        if self.auto_mkdir:
            self.makedirs(self._parent(name), exist_ok=True)
        folder = self.isdir(source) and not self.islink(source)
        if self.isdir(name) and source != name and not (folder and os.path.samefile(source, name)):
            self.move_into(source, name)
        elif target.endswith("/") and not folder and not self.isdir(name):
            self.move_into(source, name)
        elif self.islink(source) and self.exists(source) and os.path.lexists(name) and os.path.samestat(
                os.stat(source), os.lstat(name)):
            raise shutil.SameFileError
        else:
            os.rename(source, name)  # shutil.move would try to copy if this fails

    def move_into(self, source: str, folder: str) -> None:
        os.lstat(source)
        if self.auto_mkdir:
            self.makedirs(folder, exist_ok=True)
        target = os.path.join(folder, os.path.basename(source))
        if os.path.lexists(target):
            raise shutil.Error(target)
        os.rename(source, target)


def facts(info: dict[str, Any]) -> tuple[Any, ...]:
    folder = os.path.isdir(info["name"])
    kind = "link" if info["islink"] and not folder else info["type"]
    return info["name"], kind, None if folder else info["size"], info.get("destination")


class Calls(models.Twins):
    def __init__(self) -> None:
        super().__init__()
        self.model, self.fs = Model(auto_mkdir=True), fsspec.filesystem("shoal")

    def both(self, call: str, *arguments: Any, then: Callable[[Any], Any] = lambda result: result,
             alike: Any = models.both_missing, **options: Any) -> Any:
        def model() -> Any:
            with mock.patch("fsspec.spec.has_magic", is_pattern):
                return then(getattr(self.model, call)(*arguments, **options))

        return self.compare((call, arguments, options), model,
                            lambda: then(getattr(self.fs, call)(*arguments, **options)), alike)

    def pattern(self, data: Any) -> str:
        path = self.path(data, ENDS)
        if data.draw(booleans):
            folders = [self.top] + [one for one in self.existing() if os.path.isdir(one) and self.is_inside(one)]
            path = data.draw(one_of(folders)) + data.draw(one_of(PATTERNS))
        # Avoid paths in which the model can't tell a literal name from a pattern: those with glob characters in a name
        # after a symbolic link, or after another pattern.
        odd = [part for part in path[len(self.top):].split("/") if part in models.NAMES and glob.has_magic(part)]
        head = os.path.commonprefix([escaped(path), path]) != path and os.path.realpath(path) != path.rstrip("/")
        usable = self.is_inside(path) and (not is_pattern(path) or not (head or len(odd) > 1))
        return path if usable else f"{self.top}/a"

    def sources(self, data: Any) -> Any:
        if data.draw(strategies.integers(0, 2)) < 2:
            return self.pattern(data)
        paths = [self.path(data, ENDS) for _ in range(data.draw(strategies.integers(1, 3)))]
        return [path for path in paths if not is_pattern(path)] or [f"{self.top}/a"]

    @rule(on=booleans)
    def auto_mkdir(self, data: Any, on: bool) -> None:
        self.model, self.fs = Model(auto_mkdir=on), fsspec.filesystem("shoal", auto_mkdir=on)

    # ---- calls on single paths ----

    @rule(call=one_of(["exists", "isdir", "isfile", "islink", "rm_file", "rmdir", "head", "tail", "read_bytes"]))
    def plain(self, data: Any, call: str) -> None:
        self.both(call, self.path(data, ENDS))

    @rule(call=one_of(["mkdir", "makedirs", "touch"]), flag=booleans)
    def make(self, data: Any, call: str, flag: bool) -> None:
        self.both(call, self.path(data, ENDS), flag, alike=models.both_refuse if call == "mkdir" else models.same_error)

    @rule(mode=one_of(["wb", "ab", "xb", "r+b", "w", "a"]), value=contents, hole=one_of([0, 0, 70_000]))
    def write(self, data: Any, mode: str, value: bytes, hole: int) -> None:
        def write(file: Any) -> Any:
            with file:
                if mode != "ab" and "b" in mode:
                    file.seek(hole)
                return file.write(value if "b" in mode else value.hex())

        self.both("open", self.path(data, ENDS), mode, then=write)

    @rule(start=one_of([None, 0, 2, -2, -10**6, 10**6]), end=one_of([None, 10**6]))
    def cat_file(self, data: Any, start: Any, end: Any) -> None:
        self.both("cat_file", self.path(data, ENDS), start, end)

    @rule(name=names, form=one_of(["{}", "../{}", "a/{}", "."]))
    def relative_link(self, data: Any, name: str, form: str) -> None:
        arguments = form.format(name), self.path(data, ("/a",))
        self.compare(("os.symlink", arguments), lambda: os.symlink(*arguments), lambda: self.files.symlink(*arguments))

    @rule(call=one_of(["symlink", "link", "cp_file"]))
    def two_paths(self, data: Any, call: str) -> None:
        source, target = self.path(data, ENDS), self.path(data, ENDS)
        if call != "link" or not os.path.islink(source.rstrip("/")):
            self.both(call, source, target)

    @rule(commit=booleans, value=contents)
    def transaction(self, data: Any, commit: bool, value: bytes) -> None:
        path = self.path(data, ("/",)).rstrip("/")
        if os.path.islink(path) or os.path.isdir(path) or not os.path.isdir(os.path.dirname(path)):
            return  # for such a path, LocalFileSystem fails only at the commit, or not at all

        def do(fs: Any) -> None:
            with fs.transaction:
                fs.pipe_file(path, value)
                assert fs.exists(path) == existed
                if not commit:
                    raise KeyError

        existed, before = os.path.exists(path), models.tree(os, self.watched)
        # Remove the old file first. If LocalFileSystem's temporary file is on another device, its shutil.move would
        # overwrite the old file in place instead of replacing it.
        if commit and existed:
            self.both("rm_file", path)
            existed = False
        self.compare(("transaction", path, commit), lambda: do(self.model), lambda: do(self.fs))
        assert commit or models.tree(self.files, self.watched) == before
        if commit:
            # Make the modes equal, since LocalFileSystem keeps using the first umask that it has read.
            self.both("chmod", path, 0o644)

    # ---- listing and globbing ----

    @rule(depth=depths, flag=booleans)
    def listing(self, data: Any, depth: Any, flag: bool) -> None:
        path = self.path(data, ENDS)
        self.both("ls", path, detail=False, then=sorted)
        self.both("ls", path, detail=True, then=lambda infos: sorted(map(facts, infos)))
        self.both("find", path, maxdepth=depth, withdirs=flag)
        self.both("walk", path, maxdepth=depth, topdown=flag,
                  then=lambda walk: sorted((here, sorted(some), sorted(more)) for here, some, more in walk))
        if os.path.exists(path.rstrip("/")) or not os.path.islink(path.rstrip("/")):
            self.both("info", path, then=facts)

    @rule(depth=depths, recursive=booleans)
    def patterns(self, data: Any, depth: Any, recursive: bool) -> None:
        pattern = self.pattern(data)
        self.both("glob", pattern, maxdepth=depth)
        self.both("expand_path", pattern, recursive=recursive, maxdepth=depth)
        self.both("cat", pattern, on_error="omit")

    # ---- calls on lists of paths and on patterns ----

    @rule(recursive=booleans)
    def rm(self, data: Any, recursive: bool) -> None:
        sources = self.sources(data)
        if sources != f"{self.top}/**":
            self.both("rm", sources, recursive=recursive)

    @rule()
    def mv(self, data: Any) -> None:
        sources, target = self.sources(data), self.path(data, ("/", "/a/"))
        if isinstance(sources, list) or not ("**" in sources or is_pattern(os.path.dirname(sources.rstrip("/")))):
            self.both("mv", sources, target, alike=models.both_refuse)

    def is_comparable(self, sources: Any, recursive: bool, depth: Any) -> bool:
        """Returns False for copies that LocalFileSystem gets wrong, and that therefore can't be compared with Shoal's.

        In those it overwrites one copy with another, or mistakes a directory's contents for the directory itself.
        """
        with mock.patch("fsspec.spec.has_magic", is_pattern):
            found = models.outcome(lambda: self.model.expand_path(sources, recursive, depth))
        others = [path for path in found if not os.path.isdir(path)] if isinstance(found, list) else []
        if isinstance(sources, list):
            return len({os.path.basename(path) for path in others}) == len(others)
        whole = depth is not None and not is_pattern(sources) and os.path.isdir(sources)
        return not (whole and others and os.path.commonpath(others) != sources.rstrip("/"))

    @rule(recursive=booleans, depth=depths)
    def copy(self, data: Any, recursive: bool, depth: Any) -> None:
        sources, target = self.sources(data), self.path(data, ("/", "/a/"))
        # By default, LocalFileSystem's recursive copy ignores the errors from broken links and missing directories. If
        # either may occur, make both file systems raise them.
        on_error = None if self.model.auto_mkdir and all(map(os.path.exists, self.existing())) else "raise"
        if self.is_comparable(sources, recursive, depth) and len(self.existing()) < 60:
            self.both("copy", sources, target, recursive=recursive, maxdepth=depth, on_error=on_error)

    @rule(call=one_of(["get", "put"]), recursive=booleans, depth=depths, end=one_of(["", "/", "/new", "/new/"]))
    def transfer(self, data: Any, call: str, recursive: bool, depth: Any, end: str) -> None:
        sources = self.sources(data)
        if not self.is_comparable(sources, recursive, depth) or not self.model.auto_mkdir:
            return
        local, files = f"{self.outer}/model", os if call == "get" else self.files
        ours = f"{self.outer}/ours"
        os.mkdir(local)
        files.mkdir(ours)
        options = {"recursive": recursive, "maxdepth": depth}
        # put creates another LocalFileSystem to expand its patterns, so make that one a Model too.
        also = mock.patch("fsspec.implementations.local.LocalFileSystem", Model)
        with mock.patch("fsspec.spec.has_magic", is_pattern), also:
            failed = self.compare((call, sources, end, options),
                                  lambda: getattr(self.model, call)(sources, local + end, **options),
                                  lambda: getattr(self.fs, call)(sources, ours + end, **options), models.both_missing)
        expected, actual = models.tree(os, local), models.tree(files, ours)
        # LocalFileSystem creates a target's directory before it finds that the source is missing. So after a failure,
        # Shoal's tree may lack directories that the local one has.
        folders = {path: one for path, one in expected.items() if one[1] is None and failed}
        models.same_trees(expected, {**folders, **actual})
        shutil.rmtree(local)
        (shutil.rmtree if call == "get" else self.files.rmtree)(ours)


def test_against_local_file_system() -> None:
    models.run(Calls, 15)
