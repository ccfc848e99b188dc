#!/usr/bin/env python3
"""Makes the same random calls through libshoal's C interface, and through libc on a local directory.

The results, errno values and final trees must be the same, except for the differences that docs/use/c.md lists.
tests/contracts/run describes the environment variables; SHOAL_SEED chooses the calls.
"""
import ctypes
import errno
import fcntl
import os
import random
import stat
import struct
import subprocess
import sys
import tempfile
from collections.abc import Callable
from ctypes import c_long, c_void_p
from typing import Any

STEPS = 400  # random calls in each round
NAMES = [b"a", b"b", b"c"] * 8 + [b".a", b"[a]", b"a b", b"a\nb", b"\xff\xfe", "語".encode() * 85, b"x" * 256]
OFFSETS = [0, 0, 1, 100, 4095, 4096, 70000, (1 << 20) - 1]
SIZES = [0, 1, 100, 4096, 9000]
NOW, OMIT = (1 << 30) - 1, (1 << 30) - 2
NOBODY = 65534
Outcome = tuple[object, ...]

libc = ctypes.CDLL(None, use_errno=True)
shoal = ctypes.CDLL(os.environ["SHOAL_BUILD"] + "/client/libshoal.so.0", use_errno=True)
POINTERS = {"options_new", "connect", "share", "open", "opendir", "readdir"}
LONGS = {"pread", "pwrite", "append", "readlink", "getxattr", "listxattr", "copy_range", "copy_file_range", "lseek",
         "seek_data", "seek_hole"}


def call(library: ctypes.CDLL, name: str, *arguments: Any) -> int:
    """Calls the function `name` of libshoal or libc. Returns its result, or -errno if it fails."""
    function = library[("shoal_" if library is shoal else "") + name]
    pointer = library is shoal and name in POINTERS
    function.restype = c_long if pointer or name in LONGS else ctypes.c_int
    ctypes.set_errno(0)
    result: int = function(*(c_long(one) if isinstance(one, int) else one for one in arguments))
    return -ctypes.get_errno() if result == (0 if pointer else -1) else result


def told(mode: int, links: int, uid: int, size: int) -> Outcome:
    return (stat.filemode(mode), uid) + (() if stat.S_ISDIR(mode) else (links, size))


def our_stat(name: str, *arguments: Any) -> Outcome:
    into = ctypes.create_string_buffer(128)
    if failed := call(shoal, name, *arguments, into):
        return (failed,)
    _, size, _, _, _, _, _, mode, links, uid = struct.unpack_from("3Q4q3I", into)
    return told(mode, links, uid, size)


def their_stat(look: Callable[[], os.stat_result]) -> Outcome:
    try:
        info = look()
    except OSError as error:
        return (-(error.errno or 0),)
    return told(info.st_mode, info.st_nlink, info.st_uid, info.st_size)


def filled(library: ctypes.CDLL, name: str, before: list[Any], size: int, *after: int) -> Outcome:
    """Calls a function that fills a buffer of `size` bytes. Returns its result, and what it has put into the buffer."""
    into = ctypes.create_string_buffer(max(size, 1))
    result = call(library, name, *before, into, size, *after)
    data = into.raw[:max(0, min(result, size))]
    return result, sorted(data.split(b"\0")) if name == "listxattr" else data


def two_errors(ours: object, theirs: object) -> bool:
    """Returns whether two different errors are both acceptable for a call that has more than one thing wrong.

    Shoal refuses a name that is too long, or a slash after a file's name, before it looks at the call's other path.
    """
    too_long = ours == -errno.ENAMETOOLONG and isinstance(theirs, int) and theirs < 0
    return too_long or (ours == -errno.ENOTDIR and theirs in (-errno.EEXIST, -errno.ENAMETOOLONG, -errno.ENOTEMPTY))


class Round:
    """One sequence of random calls, made both on a tree in the cluster and on the local working directory."""

    def __init__(self, fs: int, seed: str) -> None:
        self.fs = fs
        self.dice = random.Random(seed)
        self.top = os.getcwdb()
        self.files: list[tuple[int, int, int]] = []  # Shoal's handle, the local descriptor, the open flags

    def path(self) -> bytes:
        dice = self.dice
        while True:
            parts = [dice.choice(NAMES + [b".", b".."]) for _ in range(dice.choice([1, 1, 1, 2, 2, 3]))]
            ways = (os.path.realpath(b"/".join(parts[:end + 1])) + b"/" for end in range(len(parts)))
            if all(way.startswith(self.top + b"/") for way in ways) and os.path.realpath(b"/".join(parts)) != self.top:
                return dice.choice([b"/", b"/", b"//"]).join(parts) + dice.choice([b""] * 9 + [b"/"])

    def both(self, name: str, *arguments: Any) -> tuple[object, object]:
        return call(shoal, name, self.fs, *arguments), call(libc, name, *arguments)

    def listing(self, path: bytes) -> object:
        directory = call(shoal, "opendir", self.fs, path)
        if directory < 0:
            return directory
        names = []
        while (entry := call(shoal, "readdir", directory)) > 0:
            names.append(ctypes.string_at(c_void_p.from_address(entry).value or 0))
        call(shoal, "closedir", directory)
        return sorted(names)

    def open(self, path: bytes, flags: int, mode: int) -> tuple[object, object]:
        ours, theirs = call(shoal, "open", self.fs, path, flags, mode), call(libc, "open", path, flags, mode)
        if os.path.isdir(path) and flags == os.O_RDONLY:
            if theirs >= 0:
                os.close(theirs)
            theirs = -errno.EISDIR
        if ours > 0 and theirs >= 0:
            self.files.append((ours, theirs, flags))
        return min(ours, 0), min(theirs, 0)

    def by_name(self, name: str, path: bytes, other: bytes) -> tuple[object, object]:
        dice = self.dice
        if name == "open":
            more = sum(flag for flag in (os.O_EXCL, os.O_TRUNC, os.O_APPEND) if dice.random() < 0.2)
            flags = dice.choice([os.O_WRONLY, os.O_RDWR, os.O_RDWR]) | dice.choice([os.O_CREAT, os.O_CREAT, 0]) | more
            mode = dice.choice([0o644, 0o100600, 0o4755, 0o400])
            return self.open(path, dice.choice([flags] * 4 + [os.O_RDONLY]), mode)
        if name == "mkdirs":
            made = subprocess.run([b"mkdir", b"-p", path], stderr=subprocess.DEVNULL, umask=0o022, check=False)
            return call(shoal, name, self.fs, path, 0o755) == 0, made.returncode == 0
        if name == "rename_noreplace":
            return call(shoal, name, self.fs, path, other), call(libc, "renameat2", -100, path, -100, other, 1)
        if name == "symlink":  # avoid ".." in the target, or a later rename could make the link lead out of the tree
            return self.both(name, b"" if b".." in other else other, path)
        if name in ("stat", "lstat"):
            return our_stat(name, self.fs, path), their_stat(lambda: os.stat(path, follow_symlinks=name == "stat"))
        if name == "utimens":
            nanoseconds = [0, 999999999, NOW, NOW, 10**9]
            given = struct.pack("4q", 5, dice.choice(nanoseconds + [OMIT]), 7, dice.choice(nanoseconds))
            times = dice.choice([None, given])
            pair = call(shoal, name, self.fs, path, times), call(libc, "utimensat", -100, path, times, 0)
            if pair == (0, 0) and os.stat(path).st_mtime < 10:
                call(shoal, "stat", self.fs, path, into := ctypes.create_string_buffer(128))
                return struct.unpack_from("q", into, 32)[0], os.stat(path).st_mtime_ns
            # If both the times and the path are bad, either error may be reported, so compare only whether the calls
            # failed.
            return (pair[0] < 0, pair[1] < 0) if -errno.EINVAL in pair else pair
        if name == "opendir":
            try:
                return self.listing(path), sorted(os.listdir(path))
            except OSError as error:
                return self.listing(path), -(error.errno or 0)
        attribute = dice.choice([b"user.a", b"user.b"])
        if name in ("readlink", "getxattr", "listxattr"):
            before, size = [path, attribute] if name == "getxattr" else [path], dice.choice([0, 1, 2000])
            return filled(shoal, name, [self.fs, *before], size), filled(libc, name, before, size)
        if name == "setxattr":
            arguments = [path, attribute, b"value", dice.randrange(6), dice.randrange(3)]
            return call(shoal, "setxattr_flags", self.fs, *arguments), call(libc, name, *arguments)
        rest: dict[str, list[object]] = {
            "mkdir": [dice.choice([0o755, 0o1777, 0o700])], "rename": [other], "link": [other],
            "chmod": [dice.choice([0o755, 0o700, 0o4755, 0o500])], "truncate": [dice.choice(OFFSETS + [-1])],
            "chown": [dice.choice([os.geteuid(), os.geteuid(), 1]), -1], "removexattr": [attribute]}
        return self.both(name, path, *rest.get(name, []))

    def by_file(self, name: str) -> tuple[object, object]:
        dice = self.dice
        ours, theirs, flags = file = dice.choice(self.files)
        offset, size = dice.choice(OFFSETS), dice.choice(SIZES)
        if name == "close":
            self.files.remove(file)
        if name == "pread":
            return filled(shoal, name, [ours], size, offset), filled(libc, name, [theirs], size, offset)
        if name == "fstat":
            return our_stat(name, ours), their_stat(lambda: os.fstat(theirs))
        if name == "append" and flags & os.O_ACCMODE and size and not os.fstat(theirs).st_mode & stat.S_ISUID:
            data, end = dice.randbytes(size), os.fstat(theirs).st_size
            os.pwrite(theirs, data, end)
            return call(shoal, name, ours, data, size), end
        if name == "copy_range":
            to, at = dice.choice(self.files), dice.choice(OFFSETS)
            if to[2] & os.O_APPEND:
                return 0, 0
            places = ctypes.byref(c_long(offset)), ctypes.byref(c_long(at))
            return (call(shoal, name, ours, offset, to[0], at, size),
                    call(libc, "copy_file_range", theirs, places[0], to[1], places[1], size, 0))
        if name == "lock":
            kind = dice.choice([fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK])
            return (call(shoal, name, ours, kind, offset, size, 0),
                    call(libc, "fcntl", theirs, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", kind, 0, offset, size, 0)))
        # Linux releases an existing flock even if the change to another kind fails, so release Shoal's first.
        if name == "flock":
            call(shoal, name, ours, fcntl.LOCK_UN)
        rest: dict[str, list[object]] = {
            "pwrite": [dice.randbytes(size), size, offset], "ftruncate": [offset], "close": [], "fdatasync": [],
            "fallocate": [dice.choice([0, 1, 3]), offset, size],
            "flock": [dice.choice([fcntl.LOCK_SH, fcntl.LOCK_EX, fcntl.LOCK_UN]) | fcntl.LOCK_NB]}
        return (call(shoal, name, ours, *rest[name]), call(libc, name, theirs, *rest[name])) if name in rest else (0, 0)

    def compare(self, path: bytes) -> None:
        assert our_stat("lstat", self.fs, path) == their_stat(lambda: os.lstat(path)), f"the attributes of {path!r}"
        if os.path.islink(path):
            assert filled(shoal, "readlink", [self.fs, path], 2000)[1] == os.readlink(path), f"the link {path!r}"
            return
        self.both("chmod", path, 0o700)
        if os.path.isdir(path):
            assert self.listing(path) == sorted(os.listdir(path)), f"the names in {path!r}"
            for name in os.listdir(path):
                self.compare(path + b"/" + name)
            return
        assert self.open(path, os.O_RDONLY, 0) == (0, 0)
        (ours, theirs, _), size = self.files[-1], os.path.getsize(path) + 1
        assert filled(shoal, "pread", [ours], size, 0) == filled(libc, "pread", [theirs], size, 0), f"in {path!r}"

    def run(self) -> None:
        by_name = ("open open open mkdir mkdir mkdirs rename rename rename_noreplace link symlink unlink rmdir remove "
                   "stat lstat utimens opendir readlink getxattr listxattr setxattr removexattr chmod chown "
                   "truncate").split()
        by_file = "pwrite pwrite pread append fstat ftruncate fallocate copy_range lock flock fdatasync close".split()
        try:
            for step in range(STEPS):
                name, paths = self.dice.choice(by_name + (by_file if self.files else [])), (self.path(), self.path())
                ours, theirs = self.by_file(name) if name in by_file else self.by_name(name, *paths)
                assert ours == theirs or two_errors(ours, theirs), \
                    f"step {step}: {name}: {str(ours)[:200]}, not {str(theirs)[:200]} ({paths})"
            self.compare(b".")
        finally:
            for ours, theirs, _ in self.files:
                call(shoal, "close", ours)
                os.close(theirs)


def share(fs: int, root: str, user: int) -> int:
    options = call(shoal, "options_new")
    for name, value in (("root", root), ("uid", user), ("gid", user if user == NOBODY else os.getegid())):
        assert call(shoal, "options_set", options, name.encode(), str(value).encode()) == 0
    shared = call(shoal, "share", fs, options)
    call(shoal, "options_free", options)
    assert shared > 0
    return shared


def play(seed: str, user: int) -> None:
    """Runs one round of random calls as `user`. Call it in a child process, since it may give up root."""
    fs = call(shoal, "connect", None)
    assert fs > 0, os.strerror(-fs)
    root = f"/alike-{seed}-{os.getpid()}"
    assert call(shoal, "mkdir", fs, root.encode(), 0o700) == call(shoal, "chown", fs, root.encode(), user, -1) == 0
    shared = share(fs, root, user)
    random.Random(seed)  # imports a module, which `user` may not be allowed to read
    if user != os.geteuid():
        os.setgroups([])
        os.setresgid(user, user, user)
        os.setresuid(user, user, user)
    with tempfile.TemporaryDirectory(prefix="shoal-alike-", dir="/tmp") as model:
        os.chdir(os.path.realpath(model))
        Round(shared, seed).run()
    assert call(shoal, "remove_tree", fs, root.encode()) == 0
    assert call(shoal, "disconnect", shared) == call(shoal, "disconnect", fs) == 0


def main() -> int:
    seed = os.environ.get("SHOAL_SEED", "1")
    rounds = int(os.environ.get("SHOAL_ROUNDS", 400 if os.environ.get("SHOAL_LONG") == "1" else 12))
    print(f"SHOAL_SEED={seed}", flush=True)
    os.umask(0)
    failed = 0
    for number in range(rounds):
        if (child := os.fork()) == 0:
            try:
                play(f"{seed}-{number}", NOBODY if number % 2 and os.geteuid() == 0 else os.geteuid())
            except AssertionError as error:
                sys.exit(f"round {number}: {error}")
            sys.exit(0)
        failed += os.waitpid(child, 0)[1] != 0
    print(f"{rounds - failed} rounds of {STEPS} calls alike, {failed} not")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
