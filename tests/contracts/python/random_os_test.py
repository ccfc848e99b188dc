"""Compares random calls on shoal.FileSystem and its file objects with the same calls of os, io and shutil.

docs/use/python.md lists the intended differences.
"""
from __future__ import annotations

import errno
import os
import shutil
import stat as modes
from typing import Any

from hypothesis import strategies

import models
from models import contents, names, rule
from shoal._library import BUFFER

ENDS = ("/", "//", "/.", "/..", "/a/b", "/../b", "/./a", "\0", "x" * 256)
one_of = strategies.sampled_from
UNFIT = [2**63, 2**64, 2**64 + 1, -2**63 - 1, "1"]
offsets = one_of([0, 1, 2, 5, 17, 4096, 65536, 70_001, 1 << 20, -1, -3, *UNFIT, *[(64 << 20) + 1] * models.LONG])
# All of these modes keep the owner's rwx bits, so that later calls can still use the file.
permissions = one_of([0o700, 0o750, 0o777, 0o1777, 0o4755, 0o100711, 2**32 + 0o700])
times = one_of([0, 1, -1, 1.5, -0.25, 1_700_000_001, 1_700_000_000.1, 2**64, float("nan"), "1"])


def facts(stat: os.stat_result) -> tuple[int, ...]:
    sizes = () if modes.S_ISDIR(stat.st_mode) else (stat.st_size, stat.st_nlink)
    return stat.st_mode, stat.st_uid, *sizes


def either_fault(expected: BaseException, actual: BaseException) -> bool:
    """Compares the errors of a call with two paths. If both paths are bad, the error of either may be reported."""
    numbers = [getattr(error, "errno", None) for error in (expected, actual)]
    if numbers == [errno.ENOTEMPTY, errno.ENOTDIR]:
        # rename("a/file", "a/") deserves both ENOTDIR and ENOTEMPTY. Older kernels check the trailing slash first, and
        # newer ones that the target is an ancestor of the source. So accept either.
        source, target = (getattr(expected, name) for name in ("filename", "filename2"))
        return bool(target.endswith("/") and not os.path.isdir(source))
    return (errno.ENAMETOOLONG in numbers and None not in numbers) or models.same_error(expected, actual)


def copy(source: str, target: str) -> None:
    """Does locally what FileSystem.copy should do: replaces an existing file, and creates no parent for a directory."""
    if modes.S_ISDIR(os.stat(source).st_mode):
        os.stat(os.path.dirname(target.rstrip("/")))
        shutil.copytree(source, target, symlinks=True)
        return
    old = os.path.join(target, os.path.basename(source)) if os.path.isdir(target) else target
    if os.path.isfile(old) and not os.path.samefile(source, old):
        os.remove(os.path.realpath(old))
    shutil.copy2(source, target)


def rmtree(path: str) -> None:
    (shutil.rmtree if modes.S_ISDIR(os.lstat(path).st_mode) else os.remove)(path)


class Calls(models.Twins):
    def __init__(self) -> None:
        self.umask = os.umask(0o022)
        super().__init__()
        self.opened: list[tuple[Any, Any]] = []

    def teardown(self) -> None:
        os.umask(self.umask)
        for local, ours in self.opened:
            self.compare("close", local.close, ours.close)
        super().teardown()

    def both(self, name: str, *arguments: Any, then: Any = lambda result: result, **options: Any) -> Any:
        model = getattr(os if hasattr(os, name) else os.path, name)
        return self.compare((name, arguments, options), lambda: then(model(*arguments, **options)),
                            lambda: then(getattr(self.files, name)(*arguments, **options)),
                            either_fault if name in ("rename", "replace", "link") else models.same_error)

    def name(self, data: Any) -> Any:
        path = self.path(data, ENDS)
        return data.draw(one_of([path] * 20 + [os.fsencode(path), ""]))

    # ---- names ----

    @rule(call=one_of(["exists", "lexists", "isdir", "isfile", "islink", "readlink", "remove", "rmdir"]))
    def one_path(self, data: Any, call: str) -> None:
        self.both(call, self.name(data))

    @rule(call=one_of(["rename", "replace", "link"]))
    def two_paths(self, data: Any, call: str) -> None:
        source, target = self.path(data, ENDS), self.path(data, ENDS)
        # Whether os.link follows a symbolic link depends on Python's version.
        if call != "link" or not os.path.islink(source):
            self.both(call, source, target)

    @rule(target_name=names, form=one_of(["{}", "../{}", "a/{}", "{}/", "TOP/{}", "TOP/a/{}", ".", "ITSELF"]))
    def symlink(self, data: Any, target_name: str, form: str) -> None:
        path = self.path(data, ENDS)
        self.both("symlink", form.format(target_name).replace("TOP", self.top).replace("ITSELF", path), path)

    @rule(mode=permissions)
    def mkdir(self, data: Any, mode: int) -> None:
        self.both("mkdir", self.path(data, ENDS), mode)

    @rule(mode=permissions, exist_ok=strategies.booleans())
    def makedirs(self, data: Any, mode: int, exist_ok: bool) -> None:
        if mode < 2**32:
            self.both("makedirs", self.name(data), mode, exist_ok=exist_ok)

    @rule()
    def rmtree(self, data: Any) -> None:
        path = self.path(data, ("/a", "\0"))
        self.compare(("rmtree", path), lambda: rmtree(path), lambda: self.files.rmtree(path))

    @rule()
    def copy(self, data: Any) -> None:
        source, target = self.path(data, ("/",)), self.path(data, ("/", "/a/b"))
        if os.path.isdir(source):
            if f"{os.path.realpath(target)}/".startswith(f"{os.path.realpath(source)}/"):
                assert isinstance(models.outcome(lambda: self.files.copy(source, target)), OSError)
                return
            inodes = [os.lstat(f"{here}/{name}").st_ino for here, some, more in os.walk(source) for name in some + more]
            if len(set(inodes)) < len(inodes):
                return  # Shoal's copy preserves hard links and shutil.copytree does not, so don't compare
        if self.is_inside(f"{target}/{os.path.basename(source)}"):
            self.compare(("copy", source, target), lambda: copy(source, target),
                         lambda: self.files.copy(source, target), models.both_refuse)

    # ---- stat and listings ----

    @rule(follow=strategies.booleans())
    def stat(self, data: Any, follow: bool) -> None:
        self.both("stat", self.name(data), follow_symlinks=follow, then=facts)

    @rule()
    def listing(self, data: Any) -> None:
        def told(listing: Any) -> list[Any]:
            with listing as entries:
                return sorted((entry.name, os.fspath(entry), facts(entry.stat(follow_symlinks=False)),
                               [getattr(answer, "errno", answer) for answer in map(
                                   models.outcome, (entry.is_symlink, entry.is_dir, entry.is_file))])
                              for entry in entries)

        path = self.name(data)
        self.both("listdir", path, then=sorted)
        self.both("scandir", path, then=told)

    @rule(topdown=strategies.booleans(), pruned=names)
    def walk(self, data: Any, topdown: bool, pruned: str) -> None:
        def told(walk: Any) -> list[Any]:
            found: list[Any] = []
            for here, folders, others in walk:
                found.append((here, sorted(folders), sorted(others)))
                folders[:] = [name for name in folders if name != pruned]
            return [*found[:1 if topdown else 0], *sorted(found), *found[len(found) if topdown else -1:]]

        self.both("walk", self.name(data), topdown, then=told)

    # ---- attributes ----

    @rule(mask=one_of([0, 0o022, 0o027, 0o077]))
    def set_umask(self, data: Any, mask: int) -> None:
        os.umask(mask)

    @rule(mode=permissions)
    def chmod(self, data: Any, mode: int) -> None:
        self.both("chmod", self.path(data, ENDS), mode & ~modes.S_ISUID)

    @rule(uid=one_of([-1, os.geteuid(), -2, 2**32 + os.geteuid()]))
    def chown(self, data: Any, uid: int) -> None:
        self.both("chown", self.path(data, ENDS), uid, -1)

    @rule(accessed=times, modified=times)
    def utime(self, data: Any, accessed: Any, modified: Any) -> None:
        path = self.path(data, ("/",))
        wrong = [time for time in (accessed, modified) if time in (2**64, "1") or time != time]
        if len(wrong) < 2 and self.both("utime", path, (accessed, modified)) is None:
            self.both("stat", path, then=lambda stat: (stat.st_mtime_ns, stat.st_mtime, stat[8]))

    @rule(size=offsets)
    def truncate(self, data: Any, size: int) -> None:
        self.both("truncate", self.path(data, ("/", "/a")), size)

    @rule(name=one_of(["user.a", "user.語", "user.\udce9", "user.\0"]), value=contents,
          flags=one_of([0, 0, 1, 2, 2**32]), call=one_of(["setxattr", "getxattr", "listxattr", "removexattr"]))
    def xattr(self, data: Any, call: str, name: str, value: bytes, flags: int) -> None:
        if getattr(models.outcome(lambda: os.getxattr(self.top, "user.a")), "errno", None) == errno.ENOTSUP:
            return  # the local file system has no extended attributes
        path = self.path(data, ("/",))
        if call == "listxattr":
            self.both(call, path, then=lambda found: sorted(one for one in found if one.startswith("user.")))
        else:
            self.both(call, path, name, *((value, flags) if call == "setxattr" else ()))

    # ---- open files ----

    @rule(mode=one_of([kind + plus + form for kind in "rwax" for plus in ("", "+") for form in "bbt"] + ["rw", "bt"]),
          buffering=one_of([0, 0, 16, 4096]), first=contents)
    def open(self, data: Any, mode: str, buffering: int, first: bytes) -> None:
        path, pair = self.name(data), []
        options = {} if "b" in mode else {"encoding": "latin-1"}
        buffering = buffering if "b" in mode else buffering or 1

        def begin(function: Any) -> Any:
            # What Python's buffered files do after an append depends on the buffer's size. So give the local
            # line-buffered file the size that Shoal's binding uses.
            resized = function is open and buffering == 1
            pair.append(file := function(path, mode, BUFFER if resized else buffering, **options))
            if resized:
                file.reconfigure(line_buffering=True)
            return file.name, file.mode, file.tell(), file.readable(), file.writable(), file.seekable()

        if not isinstance(self.compare(("open", path, mode, buffering), lambda: begin(open),
                                       lambda: begin(self.files.open)), BaseException):
            self.opened.append((pair[0], pair[1]))
            self.use(pair, "write", first if "b" in mode else first.decode("latin-1"))

    def use(self, pair: Any, call: str, *arguments: Any) -> None:
        def do(file: Any) -> Any:
            if call != "readinto":
                return getattr(file, call)(*arguments)
            buffer = bytearray(arguments[0])
            return file.readinto(buffer), buffer

        self.compare((pair[0], call, arguments), lambda: do(pair[0]), lambda: do(pair[1]))

    @rule(count=strategies.integers(1, 6))
    def use_open_file(self, data: Any, count: int) -> None:
        if not self.opened:
            return
        pair = data.draw(one_of(self.opened[-3:]))
        binary = "b" in pair[0].mode
        choices = {
            "write": [contents if binary else one_of(["", "a\n", "\xe9" * 5000])],
            "read": [one_of([None, -1, 0, 1, 7, 70_000])],
            "readline": [one_of([-1, 3])] if pair[0].closed or not hasattr(pair[0], "readall") else [one_of([3, 100])],
            "seek": [offsets, one_of([0, 0, 1, 2, 7])] if binary else [one_of([0, 2, -1]), one_of([0, 1, 2])],
            "truncate": [strategies.none() | offsets],
            "tell": [], "flush": [], "readable": [],
            **({"readinto": [one_of([0, 3, 5000])]} if binary else {}),
        }
        for _ in range(count):
            call = data.draw(one_of([*choices, "write", "seek", "read"]))
            self.use(pair, call, *map(data.draw, choices[call]))
        if data.draw(strategies.integers(0, 5)) == 5:
            self.use(pair, "close")


def test_against_os() -> None:
    models.run(Calls, 20)
