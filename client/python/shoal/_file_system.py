"""A client of one cluster."""
from __future__ import annotations

import contextlib
import ctypes
import io
import itertools
import os
import stat as modes
import threading
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, Optional, overload

from shoal._file import BUFFER, RawFile, Reader
from shoal._library import Handle, Stat, Statfs, StrPath, Timespec, encoded, last_error, lib, signals

if TYPE_CHECKING:
    from _typeshed import OpenBinaryMode, OpenBinaryModeReading, OpenBinaryModeUpdating, OpenBinaryModeWriting, OpenTextMode

_connecting = threading.Lock()  # so that threads do not connect twice


def _after_fork() -> None:
    global _connecting
    _connecting = threading.Lock()  # another thread of the parent may have had it


os.register_at_fork(after_in_child=_after_fork)


class Space(NamedTuple):
    """Bytes, at the number of copies that new files get."""
    total: int
    used: int
    free: int


class Location(NamedTuple):
    """Where a part of a file is, for schedulers that bring work to data."""
    offset: int
    size: int
    hosts: list[str]
    addresses: list[str]


def _texts(texts: Any) -> list[str]:
    return [text.decode() for text in itertools.takewhile(lambda text: text is not None, iter(texts))]


def _to_result(stat: Stat) -> os.stat_result:
    times = {"st_atime": stat.atime_ns, "st_mtime": stat.mtime_ns, "st_ctime": stat.ctime_ns}
    seconds = [ns // 10**9 for ns in times.values()]
    more: dict[str, Any] = {"st_blksize": BUFFER, "st_blocks": stat.allocated // 512}
    for name, ns in times.items():
        more[name], more[f"{name}_ns"] = ns / 1e9, ns
    return os.stat_result((stat.mode, stat.inode, 0, stat.nlink, stat.uid, stat.gid, stat.size, *seconds), more)


def _join(directory: str, name: str) -> str:
    return directory + ("" if directory.endswith("/") else "/") + name


class DirEntry:
    """A name in a directory, as that of os.scandir."""

    def __init__(self, fs: FileSystem, directory: str, name: str, stat: os.stat_result) -> None:
        self.name = name
        self.path = _join(directory, name)
        self._fs = fs
        self._stat = stat

    def __repr__(self) -> str:
        return f"<shoal.DirEntry {self.name!r}>"

    def __fspath__(self) -> str:
        return self.path

    def inode(self) -> int:
        return self._stat.st_ino

    def stat(self, *, follow_symlinks: bool = True) -> os.stat_result:
        return self._fs.stat(self.path) if follow_symlinks and self.is_symlink() else self._stat

    def is_symlink(self) -> bool:
        return modes.S_ISLNK(self._stat.st_mode)

    def is_dir(self, *, follow_symlinks: bool = True) -> bool:
        return self._has(modes.S_ISDIR, follow_symlinks)

    def is_file(self, *, follow_symlinks: bool = True) -> bool:
        return self._has(modes.S_ISREG, follow_symlinks)

    def _has(self, test: Any, follow_symlinks: bool) -> bool:
        try:
            return bool(test(self.stat(follow_symlinks=follow_symlinks).st_mode))
        except FileNotFoundError:
            return False


class FileSystem:
    """The files of a cluster. Functions do what those of `os` do that have their names, and raise the same errors.

    Options are those of shoal.h: config, meta, key, name, root, timeout, write_memory, read_ahead, uid, gid, groups,
    flush_on_close. Any thread may use it. After a fork, and when it was pickled, it connects anew; files that are
    open don't.
    """

    def __init__(self, **options: Any) -> None:
        self._options = options
        self._fs: Optional[Handle] = self._connect()

    def __reduce__(self) -> tuple[Any, ...]:
        return _remake, (type(self), self._options)

    def _connect(self) -> Handle:
        if signals.watch is None and threading.current_thread() is threading.main_thread():
            signals.attend()
        over = threading.Event()
        with contextlib.suppress(RuntimeError):  # while Python ends, no thread begins
            threading.Thread(target=self._explain, args=[over], name="shoal-explain", daemon=True).start()
        try:
            return self._try(self._options)
        finally:
            over.set()

    def _explain(self, over: threading.Event) -> None:
        """Says why connecting takes long: a second try, which soon gives up, tells that."""
        if over.wait(2.5):
            return
        try:
            self._try({**self._options, "timeout": 1})
        except OSError as error:
            if not over.is_set():
                import logging  # which takes longer than all the rest
                logging.getLogger("shoal").warning("still connecting: %s", error.strerror)

    @staticmethod
    def _try(named: dict[str, Any]) -> Handle:
        options = lib.options_new()
        try:
            for name, value in named.items():
                text = ",".join(map(str, value)) if isinstance(value, (list, tuple)) else value
                text = text if isinstance(text, (str, bytes, os.PathLike)) else str(text)
                lib.options_set(options, name.encode(), encoded(text))
            return Handle(lib.connect(options), lib.disconnect)
        finally:
            lib.options_free(options)

    def connection(self) -> Handle:
        """The shoal_fs of this process."""
        fs = self._fs
        if fs is None:
            raise ValueError("the file system is closed")
        if fs.process == os.getpid():
            return fs
        with _connecting:
            if self._fs is fs:
                self._fs = self._connect()
        return self.connection()

    def close(self) -> None:
        """Writes out everything and disconnects. Files that are open can then only be closed."""
        fs, self._fs = self._fs, None
        if fs is not None:
            errors = fs.hear_errors()
            del fs
            if errors:
                raise errors[0]

    def __enter__(self) -> FileSystem:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def cluster(self) -> str:
        """The cluster's name, which no other has."""
        return str(lib.cluster(self.connection()).decode())

    # ---- files ----

    @overload
    def open(self, path: StrPath, mode: OpenTextMode = "r", buffering: int = -1, encoding: Optional[str] = None,
             errors: Optional[str] = None, newline: Optional[str] = None) -> io.TextIOWrapper: ...
    @overload
    def open(self, path: StrPath, mode: OpenBinaryMode, buffering: Literal[0]) -> RawFile: ...
    @overload
    def open(self, path: StrPath, mode: OpenBinaryModeReading, buffering: Literal[-1, 1] = -1) -> Reader: ...
    @overload
    def open(self, path: StrPath, mode: OpenBinaryModeWriting, buffering: Literal[-1, 1] = -1) -> io.BufferedWriter: ...
    @overload
    def open(self, path: StrPath, mode: OpenBinaryModeUpdating, buffering: Literal[-1, 1] = -1) -> io.BufferedRandom: ...
    @overload
    def open(self, path: StrPath, mode: str, buffering: int = -1, encoding: Optional[str] = None,
             errors: Optional[str] = None, newline: Optional[str] = None) -> Any: ...

    def open(self, path: StrPath, mode: str = "r", buffering: int = -1, encoding: Optional[str] = None,
             errors: Optional[str] = None, newline: Optional[str] = None) -> Any:
        """As the function open: gives an object of the module io."""
        kind = "".join(sorted(set(mode) - set("bt+")))
        flags = {"r": 0, "w": os.O_CREAT | os.O_TRUNC, "x": os.O_CREAT | os.O_EXCL, "a": os.O_CREAT | os.O_APPEND}
        text = "b" not in mode
        if kind not in flags or len(set(mode)) != len(mode) or {"b", "t"} <= set(mode):
            raise ValueError(f"invalid mode: {mode!r}")
        if not text and (encoding or errors or newline):
            raise ValueError("binary mode doesn't take an encoding, errors or newline argument")
        if text and buffering == 0:
            raise ValueError("can't have unbuffered text I/O")
        access = os.O_RDWR if "+" in mode else os.O_RDONLY if kind == "r" else os.O_WRONLY
        raw = RawFile(self, path, flags[kind] | access, 0o666 & ~_umask())
        if kind == "a":
            raw.seek(0, os.SEEK_END)
        if buffering == 0:
            return raw
        size = buffering if buffering > 1 else BUFFER
        wrapper: Any = io.BufferedRandom if "+" in mode else Reader if kind == "r" else io.BufferedWriter
        buffered = wrapper(raw, size)
        if not text:
            return buffered
        wrapped: Any = io.TextIOWrapper(buffered, encoding, errors, newline, line_buffering=buffering == 1)
        wrapped.mode = mode
        return wrapped

    def truncate(self, path: StrPath, length: int) -> None:
        lib.truncate(self.connection(), encoded(path), length)

    # ---- attributes ----

    def stat(self, path: StrPath, *, follow_symlinks: bool = True) -> os.stat_result:
        stat = Stat()
        (lib.stat if follow_symlinks else lib.lstat)(self.connection(), encoded(path), ctypes.byref(stat))
        return _to_result(stat)

    def lstat(self, path: StrPath) -> os.stat_result:
        return self.stat(path, follow_symlinks=False)

    def exists(self, path: StrPath) -> bool:
        return self._mode(path) != 0

    def isdir(self, path: StrPath) -> bool:
        return modes.S_ISDIR(self._mode(path))

    def isfile(self, path: StrPath) -> bool:
        return modes.S_ISREG(self._mode(path))

    def _mode(self, path: StrPath) -> int:
        try:
            return self.stat(path).st_mode
        except (FileNotFoundError, NotADirectoryError):
            return 0

    def chmod(self, path: StrPath, mode: int) -> None:
        lib.chmod(self.connection(), encoded(path), mode)

    def chown(self, path: StrPath, uid: int, gid: int) -> None:
        lib.chown(self.connection(), encoded(path), uid & 0xffffffff, gid & 0xffffffff)

    def utime(self, path: StrPath, times: Optional[tuple[float, float]] = None, *,
              ns: Optional[tuple[int, int]] = None) -> None:
        if times is not None:
            ns = (int(times[0] * 1e9), int(times[1] * 1e9))
        both = None if ns is None else (Timespec * 2)(*(Timespec(*divmod(t, 10**9)) for t in ns))
        lib.utimens(self.connection(), encoded(path), both)

    def getxattr(self, path: StrPath, attribute: StrPath) -> bytes:
        buffer = ctypes.create_string_buffer(64 << 10)
        size = lib.getxattr(self.connection(), encoded(path), encoded(attribute), buffer, len(buffer))
        return buffer.raw[:size]

    def setxattr(self, path: StrPath, attribute: StrPath, value: bytes) -> None:
        lib.setxattr(self.connection(), encoded(path), encoded(attribute), bytes(value), len(value))

    def listxattr(self, path: StrPath) -> list[str]:
        buffer = ctypes.create_string_buffer(64 << 10)
        size = lib.listxattr(self.connection(), encoded(path), buffer, len(buffer))
        return [os.fsdecode(name) for name in buffer.raw[:size].split(b"\0")[:-1]]

    def removexattr(self, path: StrPath, attribute: StrPath) -> None:
        lib.removexattr(self.connection(), encoded(path), encoded(attribute))

    def locate(self, path: StrPath, offset: int = 0, size: int = 1 << 52) -> list[Location]:
        """The machines that have each part of a file; none for a hole."""
        found = Handle(lib.locate(self.connection(), encoded(path), offset, size), lib.locations_free)
        parts: list[Location] = []
        while part := lib.location_at(found, len(parts)):
            here = part.contents
            parts.append(Location(here.offset, here.size, _texts(here.hosts), _texts(here.addresses)))
        return parts

    # ---- names ----

    def mkdir(self, path: StrPath, mode: int = 0o777) -> None:
        lib.mkdir(self.connection(), encoded(path), mode & ~_umask())

    def makedirs(self, path: StrPath, mode: int = 0o777, exist_ok: bool = False) -> None:
        if not exist_ok and self.exists(path):
            self.mkdir(path, mode)  # raises FileExistsError
        lib.mkdirs(self.connection(), encoded(path), mode & ~_umask())

    def remove(self, path: StrPath) -> None:
        lib.unlink(self.connection(), encoded(path))

    unlink = remove

    def rmdir(self, path: StrPath) -> None:
        lib.rmdir(self.connection(), encoded(path))

    def rmtree(self, path: StrPath) -> None:
        """Removes whatever it is, with all that is in it. The servers do it by themselves."""
        lib.remove_tree(self.connection(), encoded(path))

    def copy(self, source: StrPath, target: StrPath) -> None:
        """Copies a file, or a directory with all that is in it. The bytes pass from server to server."""
        lib.copy_tree(self.connection(), encoded(source), encoded(target))

    def rename(self, source: StrPath, target: StrPath) -> None:
        lib.rename(self.connection(), encoded(source), encoded(target))

    replace = rename

    def rename_noreplace(self, source: StrPath, target: StrPath) -> None:
        """As renameat2 with that flag: FileExistsError if there is a target."""
        lib.rename_noreplace(self.connection(), encoded(source), encoded(target))

    def link(self, source: StrPath, target: StrPath) -> None:
        lib.link(self.connection(), encoded(source), encoded(target))

    def symlink(self, source: StrPath, target: StrPath) -> None:
        lib.symlink(self.connection(), encoded(source), encoded(target))

    def readlink(self, path: StrPath) -> str:
        buffer = ctypes.create_string_buffer(4096)
        size = lib.readlink(self.connection(), encoded(path), buffer, len(buffer))
        return os.fsdecode(buffer.raw[:size])

    def scandir(self, path: StrPath = "/") -> Iterator[DirEntry]:
        directory = Handle(lib.opendir(self.connection(), encoded(path)), lib.closedir)
        return self._entries(directory, os.fsdecode(path))

    def _entries(self, directory: Handle, path: str) -> Iterator[DirEntry]:
        while True:
            ctypes.set_errno(0)
            entry = lib.readdir(directory)
            if entry:
                found = entry.contents
                yield DirEntry(self, path, os.fsdecode(found.name), _to_result(found.stat))
            elif ctypes.get_errno():
                raise last_error(os.fsencode(path))
            else:
                return

    def listdir(self, path: StrPath = "/") -> list[str]:
        return [entry.name for entry in self.scandir(path)]

    def walk(self, top: StrPath, topdown: bool = True) -> Iterator[tuple[str, list[str], list[str]]]:
        """As os.walk; links to directories are not followed."""
        directories: list[str] = []
        files: list[str] = []
        for entry in self.scandir(top):
            (directories if entry.is_dir(follow_symlinks=False) else files).append(entry.name)
        here = os.fsdecode(top)
        if topdown:
            yield here, directories, files
        for name in directories:
            yield from self.walk(_join(here, name), topdown)
        if not topdown:
            yield here, directories, files

    # ---- the whole ----

    def disk_usage(self) -> Space:
        space = Statfs()
        lib.statfs(self.connection(), ctypes.byref(space))
        return Space(space.capacity_bytes, space.capacity_bytes - space.free_bytes, space.free_bytes)

    def sync(self) -> None:
        """Everything that was written here, or acknowledged to anyone, survives a power cut."""
        lib.sync(self.connection())


def _remake(kind: type[FileSystem], options: dict[str, Any]) -> FileSystem:
    return kind(**options)


def _umask() -> int:
    mask = os.umask(0o077)  # what another thread makes in this moment is too private, and not too public
    os.umask(mask)
    return mask
