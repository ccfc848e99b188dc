"""libshoal's C interface (client/include/shoal/shoal.h). Its calls run without Python's global lock."""
from __future__ import annotations

import atexit
import ctypes
import errno
import functools
import operator
import os
import threading
import weakref
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Callable, Optional, Union

StrPath = Union[str, bytes, "os.PathLike[str]", "os.PathLike[bytes]"]

BUFFER = 512 << 10  # of an open file; larger reads and writes bypass it

_U32, _U64, _I64 = ctypes.c_uint32, ctypes.c_uint64, ctypes.c_int64
_INT, _SIZE, _TEXT, _POINTER = ctypes.c_int, ctypes.c_size_t, ctypes.c_char_p, ctypes.c_void_p


class Stat(ctypes.Structure):
    """struct shoal_stat"""
    _fields_ = [("inode", _U64), ("size", _U64), ("allocated", _U64), ("atime_ns", _I64), ("mtime_ns", _I64),
                ("ctime_ns", _I64), ("btime_ns", _I64), ("mode", _U32), ("nlink", _U32), ("uid", _U32), ("gid", _U32),
                ("copies", _U32), ("reserved0", _U32), ("reserved", _U64 * 6)]


class Dirent(ctypes.Structure):
    """struct shoal_dirent"""
    _fields_ = [("name", _TEXT), ("stat", Stat)]


class Statfs(ctypes.Structure):
    """struct shoal_statfs"""
    _fields_ = [("capacity_bytes", _U64), ("free_bytes", _U64), ("files", _U64), ("copies", _U32), ("reserved0", _U32),
                ("reserved", _U64 * 4)]


class Location(ctypes.Structure):
    """struct shoal_location"""
    _fields_ = [("offset", _U64), ("size", _U64), ("hosts", ctypes.POINTER(_TEXT)),
                ("addresses", ctypes.POINTER(_TEXT)), ("racks", ctypes.POINTER(_TEXT)), ("reserved", _U64 * 3)]


class Timespec(ctypes.Structure):
    """struct timespec"""
    _fields_ = [("seconds", ctypes.c_long), ("nanoseconds", ctypes.c_long)]


class Trash(ctypes.Structure):
    """struct shoal_trash"""
    _fields_ = [("directory", _TEXT), ("keep_seconds", _I64), ("names", _U64), ("bytes", _U64), ("on", _INT)]


class TrashEntry(ctypes.Structure):
    """struct shoal_trash_entry"""
    _fields_ = [("path", _TEXT), ("stat", Stat), ("removed_ns", _I64), ("expires_ns", _I64), ("removed_by", _U32),
                ("replaced", _INT), ("directory_removed", _INT)]


class UndeleteOptions(ctypes.Structure):
    """struct shoal_undelete_options"""
    _fields_ = [("to", _TEXT), ("since_ns", _I64), ("before_ns", _I64), ("reserved", _U64 * 5)]


class Undeleted(ctypes.Structure):
    """struct shoal_undeleted"""
    _fields_ = [("names", _U64), ("bytes", _U64), ("earlier", _U64), ("taken", _U64), ("reserved", _U64 * 4)]


class Quota(ctypes.Structure):
    """struct shoal_quota"""
    _fields_ = [("directory", _TEXT), ("inode", _U64), ("max_bytes", _U64), ("max_files", _U64), ("bytes", _U64),
                ("files", _U64), ("directories", _U64), ("full_in_seconds", _I64)]


class Snapshot(ctypes.Structure):
    """struct shoal_snapshot"""
    _fields_ = [("name", _TEXT), ("created_ns", _I64), ("bytes", _U64), ("inherited", _INT), ("scheduled", _INT)]


class Schedule(ctypes.Structure):
    """struct shoal_schedule"""
    _fields_ = [("every_seconds", _I64), ("keep_seconds", _I64), ("reserved", _U64 * 6)]


class Change(ctypes.Structure):
    """struct shoal_change"""
    _fields_ = [("path", _TEXT), ("kind", _INT), ("type", _U32)]


class Reverted(ctypes.Structure):
    """struct shoal_reverted"""
    _fields_ = [("snapshot", _TEXT), ("backup", _TEXT), ("changes", _U64), ("conflicts", _U64)]


class Mirrored(ctypes.Structure):
    """struct shoal_mirrored"""
    _fields_ = [("snapshot", _TEXT), ("created_ns", _I64), ("files", _U64), ("bytes", _U64)]


class ChangeFeed(ctypes.Structure):
    """struct shoal_change_feed"""
    _fields_ = [("directory", _TEXT), ("keep_seconds", _I64), ("max_bytes", _U64), ("records", _U64), ("bytes", _U64),
                ("complete_since_ns", _I64)]


class FollowOptions(ctypes.Structure):
    """struct shoal_follow_options"""
    _fields_ = [("cursor", _TEXT), ("since_ns", _I64), ("only_uid", _INT), ("uid", _U32), ("reserved", _U64 * 5)]


class Event(ctypes.Structure):
    """struct shoal_event"""
    _fields_ = [("kind", _INT), ("type", _U32), ("kind_name", _TEXT), ("time_ns", _I64), ("path", _TEXT),
                ("old_path", _TEXT), ("inode", _U64), ("cursor", _TEXT), ("key", _TEXT), ("host", _TEXT), ("uid", _U32)]


class FeedPosition(ctypes.Structure):
    """struct shoal_feed_position"""
    _fields_ = [("cursor", _TEXT), ("pending", _U64), ("complete_since_ns", _I64)]


UNLIMITED, UNCHANGED = (1 << 64) - 1, (1 << 64) - 2  # limits of a quota
_EACH = [_POINTER, ctypes.py_object]  # a callback and its argument

# For each function of libshoal: its return type, then its argument types.
_SIGNATURES: dict[str, list[Any]] = {
    "error": [_TEXT],
    "options_new": [_POINTER],
    "options_set": [_INT, _POINTER, _TEXT, _TEXT],
    "options_free": [None, _POINTER],
    "connect": [_POINTER, _POINTER],
    "disconnect": [_INT, _POINTER],
    "cluster": [_TEXT, _POINTER],
    "open": [_POINTER, _POINTER, _TEXT, _INT, _U32],
    "close": [_INT, _POINTER],
    "pread": [_I64, _POINTER, _POINTER, _SIZE, _I64],
    "pwrite": [_I64, _POINTER, _POINTER, _SIZE, _I64],
    "append": [_I64, _POINTER, _POINTER, _SIZE],
    "copy_range": [_I64, _POINTER, _I64, _POINTER, _I64, _SIZE],
    "flush": [_INT, _POINTER],
    "fsync": [_INT, _POINTER],
    "seek_data": [_I64, _POINTER, _I64],
    "seek_hole": [_I64, _POINTER, _I64],
    "flock": [_INT, _POINTER, _INT],
    "ftruncate": [_INT, _POINTER, _I64],
    "fstat": [_INT, _POINTER, ctypes.POINTER(Stat)],
    "stat": [_INT, _POINTER, _TEXT, ctypes.POINTER(Stat)],
    "lstat": [_INT, _POINTER, _TEXT, ctypes.POINTER(Stat)],
    "truncate": [_INT, _POINTER, _TEXT, _I64],
    "chmod": [_INT, _POINTER, _TEXT, _U32],
    "chown": [_INT, _POINTER, _TEXT, _U32, _U32],
    "utimens": [_INT, _POINTER, _TEXT, ctypes.POINTER(Timespec)],
    "getxattr": [_I64, _POINTER, _TEXT, _TEXT, _POINTER, _SIZE],
    "setxattr_flags": [_INT, _POINTER, _TEXT, _TEXT, _TEXT, _SIZE, _INT],
    "listxattr": [_I64, _POINTER, _TEXT, _POINTER, _SIZE],
    "removexattr": [_INT, _POINTER, _TEXT, _TEXT],
    "mkdir": [_INT, _POINTER, _TEXT, _U32],
    "unlink": [_INT, _POINTER, _TEXT],
    "rmdir": [_INT, _POINTER, _TEXT],
    "remove_tree": [_INT, _POINTER, _TEXT],
    "copy_tree": [_INT, _POINTER, _TEXT, _TEXT],
    "rename": [_INT, _POINTER, _TEXT, _TEXT],
    "rename_noreplace": [_INT, _POINTER, _TEXT, _TEXT],
    "move": [_INT, _POINTER, _TEXT, _TEXT, _INT],
    "link": [_INT, _POINTER, _TEXT, _TEXT],
    "symlink": [_INT, _POINTER, _TEXT, _TEXT],
    "readlink": [_I64, _POINTER, _TEXT, _POINTER, _SIZE],
    "opendir": [_POINTER, _POINTER, _TEXT],
    "readdir": [ctypes.POINTER(Dirent), _POINTER],
    "closedir": [_INT, _POINTER],
    "locate": [_POINTER, _POINTER, _TEXT, _I64, _I64],
    "location_at": [ctypes.POINTER(Location), _POINTER, _SIZE],
    "locations_free": [None, _POINTER],
    "free": [None, _POINTER],
    "set_trash": [_INT, _POINTER, _TEXT, _INT, _I64],
    "get_trash": [_POINTER, _POINTER, _TEXT],
    "list_trash": [_INT, _POINTER, _TEXT, *_EACH],
    "empty_trash": [_I64, _POINTER, _TEXT],
    "undelete": [_INT, _POINTER, _TEXT, ctypes.POINTER(UndeleteOptions), ctypes.POINTER(Undeleted)],
    "set_quota": [_INT, _POINTER, _TEXT, _U64, _U64],
    "remove_quota": [_INT, _POINTER, _TEXT],
    "get_quota": [_POINTER, _POINTER, _TEXT],
    "clone": [_INT, _POINTER, _TEXT, _TEXT],
    "create_snapshot": [_POINTER, _POINTER, _TEXT, _TEXT],
    "delete_snapshot": [_INT, _POINTER, _TEXT, _TEXT],
    "rename_snapshot": [_INT, _POINTER, _TEXT, _TEXT, _TEXT],
    "list_snapshots": [_INT, _POINTER, _TEXT, *_EACH],
    "set_snapshot_schedule": [_INT, _POINTER, _TEXT, ctypes.POINTER(Schedule)],
    "get_snapshot_schedule": [_INT, _POINTER, _TEXT, ctypes.POINTER(Schedule)],
    "diff_snapshots": [_INT, _POINTER, _TEXT, _TEXT, _TEXT, *_EACH],
    "restore": [_POINTER, _POINTER, _TEXT, _TEXT, _INT, *_EACH],
    "undo": [_POINTER, _POINTER, _TEXT, _U32, _I64, _INT, *_EACH],
    "mirror": [_POINTER, _POINTER, _TEXT, _POINTER, _TEXT],
    "set_change_feed": [_INT, _POINTER, _TEXT, _INT, _I64, _U64],
    "get_change_feed": [_POINTER, _POINTER, _TEXT],
    "follow_changes": [_POINTER, _POINTER, _TEXT, ctypes.POINTER(FollowOptions)],
    "next_change": [_INT, _POINTER, _I64, ctypes.POINTER(_POINTER)],
    "tell_feed": [_POINTER, _POINTER],
    "close_feed": [_INT, _POINTER],
    "statfs_at": [_INT, _POINTER, _TEXT, ctypes.POINTER(Statfs)],
    "statfs": [_INT, _POINTER, ctypes.POINTER(Statfs)],
    "sync": [_INT, _POINTER],
    "watch_calls": [None, _POINTER, _POINTER],
}
_NEVER_FAIL = {"error", "options_free", "cluster", "readdir", "location_at", "locations_free", "free",
               "watch_calls"}  # or report failure in another way
_TWO_PATHS = {"clone", "copy_tree", "move", "rename", "rename_noreplace", "link", "symlink"}


def encoded(path: StrPath) -> bytes:
    """Encodes a string or path as bytes for the library. Raises ValueError if it contains NUL."""
    text = os.fsencode(path)
    if b"\0" in text:
        raise ValueError("embedded null byte")
    return text


def named(path: StrPath) -> bytes:
    """Encodes a path for the library. Rejects an empty one, as os does; the library would take it for the root."""
    text = encoded(path)
    if not text:
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)
    return text


def signed(number: int, bits: int = 64) -> int:
    """Returns `number`, or raises OverflowError if it does not fit in `bits` bits. ctypes would truncate it
    silently."""
    number = operator.index(number)
    if not -(1 << bits - 1) <= number < 1 << bits - 1:
        raise OverflowError(f"{number} does not fit into {bits} bits")
    return number


def last_error(*paths: bytes) -> OSError:
    """Returns an OSError for the last library call that failed on this thread."""
    names = [os.fsdecode(path) for path in paths] + [None, None]
    error = OSError(ctypes.get_errno(), lib.error().decode(errors="replace"), names[0], None, names[1])
    if error.errno == errno.ECANCELED:
        signals.attend()  # before Python 3.11, a second handler that raises at the same time ends _handle early
    return error


class _Signals(threading.local):
    """Lets Python's signal handlers run during a slow library call on the main thread. If a handler raises, the call is
    cancelled and raises that exception."""
    raised: Optional[BaseException] = None
    watch: Any = None

    def _handle(self) -> Iterator[int]:
        # CPython runs pending signal handlers on entering a function, before any try in it, and on resuming a generator
        # (RESUME in its Python/bytecodes.c). So the library's callback is a generator that is suspended inside its try,
        # where it can catch what the handlers raise.
        try:
            while True:
                yield 0
        except GeneratorExit:
            pass  # the generator is being discarded
        except BaseException as error:
            self.raised = error

    def attend(self) -> None:
        watch_calls = lib.watch_calls
        if self.watch is None:
            atexit.register(watch_calls, None, None)  # the library must not call into Python once that has shut down
        handling = self._handle()
        next(handling)
        # The callback returns 1, which cancels the library call, once a signal handler has raised.
        watch = ctypes.CFUNCTYPE(_INT)(functools.partial(next, handling, 1))
        watch_calls(watch, None)
        self.watch = watch

    def reraise(self) -> None:
        error, self.raised = self.raised, None
        self.attend()
        if error is not None:
            raise error


signals = _Signals()


# _check and _check_both delete `arguments` before raising. The traceback keeps their locals alive, which would keep a
# Handle among the arguments from being closed.
def _check(result: Any, _: Any, arguments: tuple[Any, ...]) -> Any:
    if signals.raised is None and result is not None and result >= 0:
        return result
    paths = [path for path in arguments[1:2] if isinstance(path, bytes)]
    del arguments
    if signals.raised is not None:
        signals.reraise()
    raise last_error(*paths)


def _check_both(result: int, _: Any, arguments: tuple[Any, ...]) -> int:
    paths = arguments[1:3]
    del arguments
    if signals.raised is not None:
        signals.reraise()
    if result < 0:
        raise last_error(*paths)
    return result


class _Library:
    """The functions of libshoal, without "shoal_" in their names. They raise OSError."""

    def __init__(self) -> None:
        own = Path(__file__).with_name("lib") / "libshoal.so.0"  # of a wheel
        self._name = os.environ.get("SHOAL_LIBRARY") or (str(own) if own.exists() else "libshoal.so.0")
        try:
            self._library = ctypes.CDLL(self._name, use_errno=True)
        except OSError as error:
            raise ImportError(
                f"{error}: install the package shoal-client, or name the library in SHOAL_LIBRARY") from None

    def __getattr__(self, name: str) -> Any:  # binds a function on its first use
        if name not in _SIGNATURES:
            raise AttributeError(name)
        try:
            function = getattr(self._library, f"shoal_{name}")
        except AttributeError:
            raise NotImplementedError(f"{self._name} is older than this package and has no shoal_{name}") from None
        function.restype, *function.argtypes = _SIGNATURES[name]
        if name not in _NEVER_FAIL:
            function.errcheck = _check_both if name in _TWO_PATHS else _check
        setattr(self, name, function)
        return function


lib = _Library()


class Handle(ctypes.c_void_p):
    """An object of libshoal, such as an open file or a connection, closed when its last reference goes. A running call
    in any thread holds a reference."""

    def __init__(self, address: int, end: Any) -> None:
        super().__init__(address)
        self._end = end
        self._errors: list[BaseException] | None = None
        self.process = os.getpid()  # after a fork it is still the parent's

    def ending(self, write_out: Callable[[Handle], object]) -> Callable[[], None]:
        """Returns a function for the owner to call after dropping its reference. That function raises any error from
        closing, which __del__ could only print. If a call in another thread keeps the handle open, it calls `write_out`
        instead."""
        errors = self._errors = []
        reference = weakref.ref(self)

        def ended() -> None:
            handle = reference()
            if errors:  # the traceback keeps the handle alive, but the library has freed what it points to
                raise errors[0]
            if handle is not None:
                handle._errors = None
                if handle.process == os.getpid():
                    write_out(handle)

        return ended

    def __del__(self) -> None:
        if not self.value or self.process != os.getpid():
            return
        try:
            self._end(self)
        except BaseException as error:  # KeyboardInterrupt, too
            if self._errors is None:
                raise
            self._errors.append(error)


class Buffer(ctypes.Structure):
    """Py_buffer: the memory of bytes, arrays and the like, without a copy (https://docs.python.org/3/c-api/buffer.html)."""
    _fields_ = [("address", _POINTER), ("owner", _POINTER), ("size", ctypes.c_ssize_t), ("itemsize", ctypes.c_ssize_t),
                ("readonly", _INT), ("ndim", _INT), ("format", _TEXT), ("shape", _POINTER), ("strides", _POINTER),
                ("suboffsets", _POINTER), ("internal", _POINTER)]

    def __init__(self, data: Any, writable: bool) -> None:
        super().__init__()
        try:
            _get_buffer(data, ctypes.byref(self), int(writable))  # PyBUF_SIMPLE, PyBUF_WRITABLE
        except BufferError:
            if not writable:
                raise
            raise TypeError(f"a writable bytes-like object is required, not {type(data).__name__!r}") from None

    def __enter__(self) -> Buffer:
        return self

    def __exit__(self, *_: object) -> None:
        _release_buffer(ctypes.byref(self))


# Look these up by index to get private function objects. Those reached as attributes are shared with other packages,
# which set other argtypes.
_get_buffer = ctypes.pythonapi["PyObject_GetBuffer"]
_get_buffer.argtypes = [ctypes.py_object, ctypes.POINTER(Buffer), _INT]
_release_buffer = ctypes.pythonapi["PyBuffer_Release"]
_release_buffer.argtypes = [ctypes.POINTER(Buffer)]
_release_buffer.restype = None
