"""The open files of shoal.spec."""
from __future__ import annotations

import contextlib
import errno
import os
from typing import TYPE_CHECKING, Any

from shoal._file import RawFile, Reader, Updater, Writer
from shoal._trees import follow

if TYPE_CHECKING:
    from shoal._file_system import FileSystem

pending: set[str] = set()  # the temporary names of this process's files, which its listings leave out


def part_name() -> str:
    return f".shoal-part-{os.urandom(16).hex()}"


class _Deferred:
    """A file written in an fsspec transaction. It has a temporary name until the transaction commits.

    `kind` says what happens if the final name exists by then: "w" replaces that file, "x" fails, "a" keeps it.
    """
    raw: Any
    closed: Any

    def __init__(self, files: FileSystem, path: str, kind: str, size: int) -> None:
        target = path if kind == "x" else follow(files, path)
        with contextlib.suppress(FileNotFoundError):  # raise open()'s errors now rather than at commit
            files.lstat(target)
            if kind == "x":
                raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), path)
            if files.isdir(target):
                raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), path)
        self._name = part_name()
        self._part = os.path.join(os.path.dirname(target), self._name)
        self._files, self._target, self._kind = files, target, kind
        self._whole = False
        try:
            raw = files.open(self._part, "x+b" if isinstance(self, Updater) else "xb", buffering=0)
        except OSError as error:
            error.filename = path
            raise
        pending.add(self._name)
        raw.name, raw._waits = path, False
        super().__init__(raw, size)  # type: ignore[call-arg]  # of the buffer that this is mixed with

    def close(self) -> None:
        if self.closed:
            return
        self.raw._closing = False  # undo what a text wrapper has set, so that the flush below reaches the servers
        try:
            super().flush()  # type: ignore[misc]  # flush even with flush_on_close=False: commit needs a whole file
        finally:
            super().close()  # type: ignore[misc]
        self._whole = True

    def commit(self) -> None:
        try:
            self.close()
            if not self._whole:
                raise OSError(errno.EIO, "the file could not be written; write it again", self._target)
            (self._files.rename if self._kind == "w" else self._files.rename_noreplace)(self._part, self._target)
        except OSError as error:
            self.discard()
            if not (self._kind == "a" and isinstance(error, FileExistsError)):
                raise
        pending.discard(self._name)

    def discard(self) -> None:
        with contextlib.suppress(OSError):  # the file is being discarded, so write errors don't matter
            self.close()
        pending.discard(self._name)
        with contextlib.suppress(FileNotFoundError):
            self._files.remove(self._part)


class DeferredWriter(_Deferred, Writer):
    pass


class DeferredUpdater(_Deferred, Updater):
    pass


class _CachedRaw(RawFile):
    cache: Any = None

    def pread_into(self, buffer: Any, offset: int) -> int:
        if self.cache is None:
            return super().pread_into(buffer, offset)
        memory = memoryview(buffer).cast("B")
        data = self.cache._fetch(offset, min(offset + len(memory), self.cache.size))
        # fsspec may record a block past the end of the file. Remove it: fsspec judges by the count of blocks whether
        # its cached copy is complete.
        getattr(self.cache, "blocks", set()).discard(-(-self.cache.size // self.cache.blocksize))
        memory[:len(data)] = data
        return len(data)


class CachedReader(Reader):
    """Imitates the parts of AbstractBufferedFile that fsspec's blockcache:: uses, and reads through the cache it
    sets."""
    raw: _CachedRaw

    def __init__(self, files: FileSystem, path: str, size: int) -> None:
        super().__init__(_CachedRaw(files, path, os.O_RDONLY), size)
        self.blocksize = size

    @property
    def cache(self) -> Any:
        return self.raw.cache

    @cache.setter
    def cache(self, cache: Any) -> None:
        self.raw.cache = cache

    @property
    def closed(self) -> bool:
        return self.raw.closed

    @closed.setter
    def closed(self, _: bool) -> None:
        pass  # fsspec assigns this after close(); ignore that

    def _fetch_range(self, start: int, end: int) -> bytes:
        data = bytearray(max(end - start, 0))
        return bytes(memoryview(data)[:RawFile.pread_into(self.raw, data, start)])
