"""Open files."""
from __future__ import annotations

import ctypes
import errno
import io
import os
import threading
from typing import TYPE_CHECKING, Any, Callable, Optional

from shoal import _exit
from shoal._library import BUFFER, Buffer, Handle, Stat, StrPath, lib, named, signed

if TYPE_CHECKING:
    from shoal._file_system import FileSystem

_SMALL = 64 << 10
_LARGE = 16 << 20
_COPY_STEP = 64 << 20  # bytes that copy_bytes copies before it checks for a hole again


class RawFile(io.RawIOBase):
    """An open file without a buffer. FileSystem.open gives one with buffering=0, and wraps it otherwise.

    It passes the caller's memory straight to libshoal, without making a copy in Python.
    """

    def __init__(self, fs: FileSystem, path: StrPath, flags: int, mode: int = 0o666) -> None:
        super().__init__()
        self._file: Optional[Handle] = None
        self._closing = False  # the buffered wrapper is closing, so flush() can leave the waiting to close()
        self._waits = False  # write() returns only when the servers have the bytes, as no buffered wrapper flushes them
        self._flags = flags
        self._position = 0
        self._moving = threading.RLock()  # guards the position; a signal handler may run while it is held
        self.fs = fs  # keeps the file system connected while this file exists
        self.name = os.fspath(path)
        arguments = named(path), signed(flags, 32), signed(mode, 32) & 0o7777
        self._file = Handle(lib.open(fs.connection(), *arguments), lib.close)
        self._process = self._file.process
        if self.writable():
            _exit.remember(self)

    def _call(self, function: Any, *arguments: Any) -> Any:
        file = self._file
        if file is None:
            raise ValueError("I/O operation on closed file")
        try:
            return function(file, *arguments)
        except OSError as error:
            error.filename = self.name
            raise
        finally:
            del file, arguments  # or the traceback would keep the file open

    def _lock(self) -> threading.RLock:
        self._checkClosed()
        if self._process != os.getpid():  # after a fork, a thread of the parent may have left the lock held
            raise OSError(errno.ENOTCONN, "the file is the parent's: open it again after a fork", self.name)
        return self._moving

    @property
    def mode(self) -> str:
        """As that of io.FileIO."""
        plus = "+" if self._flags & os.O_ACCMODE == os.O_RDWR else ""
        kind = ("x" if self._flags & os.O_EXCL else "a" if self._flags & os.O_APPEND else
                "w" if self._flags & os.O_ACCMODE == os.O_WRONLY else "r")
        return f"{kind}b{plus}"

    def readable(self) -> bool:
        self._checkClosed()
        return self._flags & os.O_ACCMODE != os.O_WRONLY

    def writable(self) -> bool:
        self._checkClosed()
        return self._flags & os.O_ACCMODE != os.O_RDONLY

    def seekable(self) -> bool:
        self._checkClosed()
        return True

    def _check(self, able: bool, what: str) -> None:
        if not able:
            raise io.UnsupportedOperation(f"the file is not open to be {what}")

    # ---- reading ----

    def pread_into(self, buffer: Any, offset: int) -> int:
        """Reads into a buffer and leaves the position as it is. Fewer bytes than fit only at the end of the file."""
        offset = signed(offset)
        with Buffer(buffer, writable=True) as memory:
            return int(self._call(lib.pread, memory.address, memory.size, offset)) if memory.size else 0

    def readinto(self, buffer: Any, /) -> int:
        self._check(self.readable(), "read")
        with self._lock():
            count = self.pread_into(buffer, self._position)
            self._position += count
            return count

    def read(self, size: Optional[int] = -1, /) -> bytes:
        if size is None or signed(size) < 0:
            return self.readall()
        if size > _LARGE:  # don't allocate more than the file has left
            size = min(size, max(self.size - self._position, 0))
        return super().read(size) or b""

    def readall(self) -> bytes:
        with self._lock():
            return self._read_rest()

    def _read_rest(self) -> bytes:
        # Most files are small, so try one short read first: if it reaches the end, no stat is needed.
        start = bytearray(_SMALL)
        count = self.readinto(start)
        if count < _SMALL:
            return bytes(memoryview(start)[:count])
        # Read into a BytesIO of the exact size, because its getvalue() then returns the bytes without a copy.
        rest = max(self.size - self._position, 0)
        whole = io.BytesIO(bytes(_SMALL + rest))
        with whole.getbuffer() as memory:
            memory[:_SMALL] = start
            count += self.readinto(memory[_SMALL:])
        if count < _SMALL + rest:
            return whole.getvalue()[:count]
        return whole.getvalue() + (super().readall() or b"")  # it may have grown

    # ---- writing ----

    def write(self, data: Any, /) -> int:
        self._check(self.writable(), "written")
        with Buffer(data, writable=False) as memory, self._lock():
            if memory.size:
                self._call(lib.pwrite, memory.address, memory.size, self._position)
                self._position = self.size if self._flags & os.O_APPEND else self._position + memory.size
            if self._waits or _exit.begun:
                self._write_out()
            return int(memory.size)

    def flush(self) -> None:
        """Sends buffered writes to the servers, so that they outlive this process."""
        super().flush()
        if self._file is not None and not self._closing and self.writable() and self._process == os.getpid():
            self._call(lib.flush)

    def _write_out(self) -> None:
        """Flushes the file after an unbuffered write, and when the process exits."""
        file = self._file
        if file is not None and self.fs._fs is not None:  # if it is disconnected, that has flushed the file
            self._naming(lib.flush, file)

    def _naming(self, function: Any, *arguments: Any) -> None:
        try:
            function(*arguments)
        except OSError as error:
            error.filename = self.name
            raise

    def append(self, record: Any, /) -> int:
        """Appends a record of up to 16 MiB and returns its offset. Other clients may append at the same time.

        The record appears whole and once, or not at all, even if a process or server dies.
        """
        self._check(self.writable(), "written")
        with Buffer(record, writable=False) as memory:
            return int(self._call(lib.append, memory.address, memory.size))

    def truncate(self, size: Optional[int] = None, /) -> int:
        self._check(self.writable(), "written")
        size = self._position if size is None else signed(size)
        self._call(lib.ftruncate, size)
        return size

    def sync(self) -> None:
        """Makes the written data survive a power cut of the whole cluster. Flush any buffered wrapper first."""
        self._call(lib.fsync)

    # ---- the rest ----

    def flock(self, operation: int) -> None:
        """Like fcntl.flock, with the same constants. The lock applies across the whole cluster."""
        self._call(lib.flock, signed(operation, 32))

    def seek(self, offset: int, whence: int = os.SEEK_SET, /) -> int:
        with self._lock():
            self._position = self._find(signed(offset), signed(whence, 32))
            return self._position

    def _find(self, offset: int, whence: int) -> int:
        if whence in (os.SEEK_DATA, os.SEEK_HOLE):
            if offset < 0:
                raise OSError(errno.ENXIO, f"negative seek position {offset}", self.name)
            return int(self._call(lib.seek_data if whence == os.SEEK_DATA else lib.seek_hole, offset))
        if whence not in (os.SEEK_SET, os.SEEK_CUR, os.SEEK_END):
            raise OSError(errno.EINVAL, f"invalid whence ({whence}, should be 0, 1 or 2)", self.name)
        position = offset + (0 if whence == os.SEEK_SET else self._position if whence == os.SEEK_CUR else self.size)
        if not 0 <= position < 1 << 63:
            raise OSError(errno.EINVAL, f"seek position {position} is out of range", self.name)
        return position

    def tell(self) -> int:
        self._checkClosed()
        return self._position

    def stat(self) -> Stat:
        stat = Stat()
        self._call(lib.fstat, ctypes.byref(stat))
        return stat

    @property
    def size(self) -> int:
        return int(self.stat().size)

    def close(self) -> None:
        file, self._file = getattr(self, "_file", None), None
        super().close()
        if file is not None:
            ended = file.ending(lib.flush)
            del file
            self._naming(ended)
            if self._flags & os.O_ACCMODE != os.O_RDONLY:
                self.fs._closed_file()


def copy_bytes(source: RawFile, target: RawFile) -> None:
    """Copies `source` into the empty file `target`, skipping holes. Where possible, the servers copy the bytes."""
    at = 0
    while True:
        count = source._call(lib.copy_range, at, target._file, at, _COPY_STEP)
        if count < _COPY_STEP:
            return
        try:
            at = source.seek(at + count, os.SEEK_DATA)
        except OSError as error:
            if error.errno != errno.ENXIO:
                raise
            target.truncate(source.size)
            return


class Reader(io.BufferedReader):
    """A buffered reader. It can be pickled: unpickling reopens the same file at the same position."""
    raw: RawFile

    @property
    def size(self) -> int:
        return self.raw.size

    def __reduce_ex__(self, _: Any) -> tuple[Any, ...]:
        return _reopen, (self.raw.fs, self.name, int(self.raw.stat().inode), self.tell())


def _reopen(fs: FileSystem, path: StrPath, inode: int, position: int) -> Reader:
    raw = RawFile(fs, path, os.O_RDONLY)
    if raw.stat().inode != inode:
        raise OSError(errno.ESTALE, "another file has this name now", path)
    reader = Reader(raw, BUFFER)
    reader.seek(position)
    return reader


class _Positioning(threading.local):
    buffer: Any = None  # of the text file whose tell or seek this thread is in


_positioning = _Positioning()


class _Flushing:
    """Makes flush() reach the servers. io's buffered classes only write to the raw file, but libshoal buffers too."""
    raw: Any

    def flush(self) -> None:
        super().flush()  # type: ignore[misc]  # of the buffer that this is mixed with
        if _positioning.buffer is not self:
            self.raw.flush()

    def close(self) -> None:
        self.raw._closing = True
        super().close()  # type: ignore[misc]

    @property
    def size(self) -> int:
        """The file's size, not counting what is still in this buffer."""
        return int(self.raw.size)


class Writer(_Flushing, io.BufferedWriter):
    """A file that is written through a buffer."""


class Updater(_Flushing, io.BufferedRandom):
    """A file that is read and written through a buffer."""


class Text(io.TextIOWrapper):
    """A text file that is written."""
    buffer: Any

    def _without_waiting(self, call: Callable[..., int], *arguments: int) -> int:
        """Runs tell or seek. io flushes to learn the position; this keeps that flush from waiting for the servers."""
        before, _positioning.buffer = _positioning.buffer, self.buffer
        try:
            return call(*arguments)
        finally:
            _positioning.buffer = before

    def tell(self) -> int:
        return self._without_waiting(super().tell)

    def seek(self, cookie: int, whence: int = os.SEEK_SET, /) -> int:
        return self._without_waiting(super().seek, cookie, whence)

    def close(self) -> None:
        self.buffer.raw._closing = True
        super().close()
