"""shoal:// for fsspec, and with it for pandas, dask, zarr, xarray, pyarrow and others."""
from __future__ import annotations

import datetime
import errno
import io
import os
import stat as modes
import sys
import threading
from collections.abc import Iterator
from typing import Any, Callable, Optional

from fsspec.callbacks import Callback
from fsspec.implementations.local import LocalFileSystem
from fsspec.spec import AbstractFileSystem
from fsspec.utils import isfilelike, stringify_path

from shoal import _patterns, _spec_plans
from shoal._file import Text, Updater, Writer
from shoal._file_system import FileSystem
from shoal._library import BUFFER, Buffer
from shoal._spec_copy import copy_file
from shoal._spec_files import CachedReader, DeferredUpdater, DeferredWriter, pending
from shoal._trees import MISSING, is_about_path, look, same_file_error, traverse

# Options that fsspec and its users pass to any file system, and which must not reach shoal.FileSystem. The `datasets`
# package also passes arguments meant for open() and for HTTP.
_GENERAL = ("asynchronous", "batch_size", "listings_expiry_time", "loop", "max_paths", "use_listings_cache",
            "block_size", "buffering", "client_kwargs", "encoding", "errors", "newline")

_MANY = (list, tuple, set, frozenset)

_Options = tuple[tuple[str, Any], ...]
_connections: dict[_Options, FileSystem] = {}  # each connects anew by itself after a fork
_connecting: dict[_Options, threading.RLock] = {}  # a lock per connection, so an unreachable cluster blocks no other
os.register_at_fork(after_in_child=_connecting.clear)


def _connect(options: _Options) -> FileSystem:
    if options not in _connections:
        with _connecting.setdefault(options, threading.RLock()):
            if options not in _connections:
                _connections[options] = FileSystem(**dict(options))
    return _connections[options]


class ShoalFileSystem(AbstractFileSystem):  # type: ignore[misc]  # fsspec has no types
    """The files of a cluster: shoal://HOST[:PORT]/path, or shoal:///path in the configured one.

    `host` is the HOST[:PORT] of such a URL. `auto_mkdir`: directories that are missing above a new file are made.
    Other options are those of shoal.FileSystem.
    """

    protocol = "shoal"
    root_marker = "/"

    def __init__(self, host: str = "", auto_mkdir: bool = True, **options: Any) -> None:
        super().__init__(**{name: options.pop(name) for name in _GENERAL if name in options})
        self.host = host
        self.auto_mkdir = auto_mkdir
        self._options = self._frozen({**options, "meta": host} if host else options)
        self._reach(host, self._options).connection()  # connect now, to report bad options or a dead cluster early
        # Override this per instance only: fsspec also calls _strip_protocol on the class, which has no cluster to check
        # URLs against.
        self._strip_protocol = self._own_path  # type: ignore[method-assign]

    @staticmethod
    def _frozen(options: dict[str, Any]) -> _Options:
        return tuple((name, tuple(value) if isinstance(value, list) else value)
                     for name, value in sorted(options.items()))

    @staticmethod
    def _reach(host: str, options: _Options) -> FileSystem:
        try:
            return _connect(options)
        except OSError as error:
            if not host or ":" in host:
                raise
            raise OSError(error.errno, f"{error.strerror}; if {host} is a directory, write shoal:///{host}, or "
                          f"shoalfs://{host} for a library that drops the third slash") from None

    @property
    def files(self) -> FileSystem:
        """The connection, which all threads share (fsspec makes an instance for each)."""
        return _connect(self._options)

    # ---- names of files ----

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, _MANY):
            return [cls._strip_protocol(one) for one in path]
        text = _text(path)
        if text.startswith("shoal://"):
            text = text[len("shoal://"):].partition("/")[2]
        elif text.startswith(("shoal:", "shoalfs:")):
            text = text.partition(":")[2]
        return "/" + text.strip("/")

    def _own_path(self, path: Any) -> Any:
        """Like _strip_protocol, but refuses a URL of another cluster, which would hit the file of that name in this
        one."""
        if isinstance(path, _MANY):
            return [self._own_path(one) for one in path]
        host = self._get_kwargs_from_urls(_text(path)).get("host", self.host)
        if host != self.host:
            other = self._reach(host, self._frozen({**dict(self._options), "meta": host}))
            if other.cluster != self.files.cluster:
                raise OSError(errno.EXDEV, "it is in another cluster: use fsspec.core.url_to_fs", _text(path))
        return type(self)._strip_protocol(path)

    def unstrip_protocol(self, name: str) -> str:
        return f"shoal://{self.host}{self._strip_protocol(name)}"

    @staticmethod
    def _get_kwargs_from_urls(path: str) -> dict[str, Any]:
        host = path[len("shoal://"):].partition("/")[0] if path.startswith("shoal://") else ""
        return {"host": host} if host else {}

    # ---- looking ----

    @property
    def fsid(self) -> str:
        return f"shoal-{self.files.cluster}"

    def _info(self, path: str, stat: os.stat_result, listed: bool = False) -> dict[str, Any]:
        info: dict[str, Any] = {"name": path, "islink": modes.S_ISLNK(stat.st_mode)}
        if info["islink"]:
            info["destination"] = self.files.readlink(path)
            stat = look(self.files.stat, path) or stat
        kind = "directory" if modes.S_ISDIR(stat.st_mode) else "file" if modes.S_ISREG(stat.st_mode) else "other"
        if listed and info["islink"] and kind == "directory":
            kind = "other"  # so that tree walks don't follow the link into a cycle
        size = 0 if modes.S_ISLNK(stat.st_mode) else stat.st_size  # a link that leads nowhere
        info.update(type=kind, size=size, created=stat.st_ctime, mtime=stat.st_mtime, mode=stat.st_mode,
                    uid=stat.st_uid, gid=stat.st_gid, ino=stat.st_ino, nlink=stat.st_nlink)
        return info

    def info(self, path: Any, **_: Any) -> dict[str, Any]:
        path = self._strip_protocol(path)
        return self._info(path, self.files.lstat(path))

    def _infos(self, found: _patterns.Found) -> Iterator[dict[str, Any]]:
        for path, stat in found.items():
            try:
                yield self._info(path, stat, listed=True)
            except FileNotFoundError:
                pass  # a link that was removed meanwhile

    def ls(self, path: Any, detail: bool = True, **_: Any) -> list[Any]:
        path = self._strip_protocol(path)
        if not modes.S_ISDIR(self.files.stat(path).st_mode):
            return [self.info(path) if detail else path]
        found = {entry.path: entry.stat(follow_symlinks=False) for entry in self.files.scandir(path)
                 if entry.name not in pending}
        return list(self._infos(found) if detail else found)

    def walk(self, path: Any, maxdepth: Optional[int] = None, topdown: bool = True, on_error: Any = "omit",
             detail: bool = False, **_: Any) -> Iterator[tuple[str, Any, Any]]:
        """Like fsspec's walk, but without a recursion limit. Even with on_error="omit" it raises if the cluster is
        unreachable, instead of treating directories as empty."""
        _patterns.check_depth(maxdepth)

        def visit(here: str, depth: int) -> Optional[tuple[tuple[str, Any, Any], Callable[[], list[str]]]]:
            try:
                infos = {"" if info["name"] == here else os.path.basename(info["name"]): info for info in self.ls(here)}
            except OSError as error:
                if callable(on_error):
                    on_error(error)
                elif on_error == "raise" or not is_about_path(error, self.files.stat):
                    raise
                return None
            form: Any = dict if detail else list
            directories = form({name: info for name, info in infos.items() if info["type"] == "directory"})
            others = form({name: info for name, info in infos.items() if info["type"] != "directory"})
            return (here, directories, others), lambda: [os.path.join(here, name) for name in directories
                                                         if depth != maxdepth]

        yield from traverse(self._strip_protocol(path), visit, topdown)

    def glob(self, path: Any, maxdepth: Optional[int] = None, detail: bool = False, withdirs: bool = True,
             **_: Any) -> Any:
        """Like fsspec's glob, but a path component with wildcards is taken literally if a file of that name exists."""
        _patterns.check_depth(maxdepth)
        pattern = self._strip_protocol(path)
        if not _patterns.is_pattern(self.files, pattern):
            names = [pattern] if self.exists(pattern) else []
            return {name: self.info(name) for name in names} if detail else names
        slash = _text(path).endswith("/")
        found = {name: stat for name, stat in _patterns.glob(self.files, pattern, maxdepth).items()
                 if (withdirs if modes.S_ISDIR(stat.st_mode) else not slash)}
        return {info["name"]: info for info in self._infos(found)} if detail else list(found)

    def expand_path(self, path: Any, recursive: bool = False, maxdepth: Optional[int] = None, **_: Any) -> list[str]:
        _patterns.check_depth(maxdepth)
        paths = self._paths(path)
        if paths and not recursive and not any(_patterns.is_pattern(self.files, one) for one in paths):
            return sorted(set(paths))  # fast path without a request, since cat calls this for each file
        return list(_patterns.expand(self.files, paths, recursive, maxdepth))

    def _paths(self, path: Any) -> list[str]:
        return list(self._strip_protocol(path if isinstance(path, _MANY) else [path]))

    def exists(self, path: Any, **_: Any) -> bool:
        return self.files.exists(self._strip_protocol(path))

    def lexists(self, path: Any, **_: Any) -> bool:
        return self.files.lexists(self._strip_protocol(path))

    def isdir(self, path: Any) -> bool:
        return self.files.isdir(self._strip_protocol(path))

    def isfile(self, path: Any) -> bool:
        return self.files.isfile(self._strip_protocol(path))

    def islink(self, path: Any) -> bool:
        return self.files.islink(self._strip_protocol(path))

    def created(self, path: Any) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(self.info(path)["created"], tz=datetime.timezone.utc)

    def modified(self, path: Any) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(self.info(path)["mtime"], tz=datetime.timezone.utc)

    # ---- changing names ----

    def _make_parent(self, path: str) -> None:
        if self.auto_mkdir:
            self.files.makedirs(self._parent(path), exist_ok=True)

    def mkdir(self, path: Any, create_parents: bool = True, mode: int = 0o777, **_: Any) -> None:
        path = self._strip_protocol(path)
        if create_parents:
            self.files.makedirs(path)
        else:
            self.files.mkdir(path, mode)

    def makedirs(self, path: Any, exist_ok: bool = False) -> None:
        self.files.makedirs(self._strip_protocol(path), exist_ok=exist_ok)

    def rmdir(self, path: Any) -> None:
        self.files.rmdir(self._strip_protocol(path))

    def rm_file(self, path: Any) -> None:
        self.files.remove(self._strip_protocol(path))

    _rm = rm_file

    def rm(self, path: Any, recursive: bool = False, maxdepth: Optional[int] = None) -> None:
        paths = _argument(path, self._strip_protocol)
        _spec_plans.remove(self.files, paths if isinstance(paths, list) else [paths], recursive, maxdepth,
                           literal=_is_called_by_mapper())

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: Optional[int] = None, **_: Any) -> None:
        """Renames each file atomically. If `path1` is a list or pattern, its files move into the directory `path2`, or
        to the names in `path2` if that is a list.

        A directory that leaves or enters a quota is copied, and then removed.
        """
        source, target = _argument(path1, self._strip_protocol), _argument(path2, self._strip_protocol)
        _spec_plans.Mover(self.files, self._make_parent).move(source, target, maxdepth)

    def copy(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: Optional[int] = None,
             on_error: Optional[str] = None, **kwargs: Any) -> None:
        ignoring = recursive if on_error is None else on_error != "raise"
        for source, target in _spec_plans.copies(self.files, _argument(path1, self._strip_protocol), self.files,
                                                 _argument(path2, self._strip_protocol), recursive, maxdepth):
            try:
                self.cp_file(source, target, **kwargs)
            except OSError as error:  # only a source that is gone, or a link that leads nowhere, may be left out
                if not ignoring or error.errno not in MISSING or self.files.exists(source):
                    raise

    def cp_file(self, path1: Any, path2: Any, **_: Any) -> None:
        """Like shutil.copyfile, following links on both sides. The copy is not opened to a group, or to others, who
        can't read the source."""
        source, target = self._strip_protocol(path1), self._strip_protocol(path2)
        self._make_parent(target)
        if self.files.isdir(source):
            self.files.makedirs(target, exist_ok=True)
        else:
            copy_file(self.files, source, target)

    def link(self, src: Any, dst: Any) -> None:
        self.files.link(self._strip_protocol(src), self._strip_protocol(dst))

    def symlink(self, src: Any, dst: Any) -> None:
        self.files.symlink(self._strip_protocol(src), self._strip_protocol(dst))

    def chmod(self, path: Any, mode: int) -> None:
        self.files.chmod(self._strip_protocol(path), mode)

    def touch(self, path: Any, truncate: bool = True, **_: Any) -> None:
        path = self._strip_protocol(path)
        exists = self.files.exists(path)
        if self._intrans and (truncate or not exists):
            file = self._make(path, lambda: DeferredWriter(self.files, path, "w" if truncate else "a", BUFFER))
            self.transaction.files.append(file)
            file.close()
            return
        if truncate or not exists:
            self._open(path, "wb" if truncate else "ab").close()
        if exists:
            self.files.utime(path)

    # ---- bytes ----

    def _make(self, path: str, make: Callable[[], Any]) -> Any:
        try:
            return make()
        except OSError as error:
            if not self.auto_mkdir or error.errno not in MISSING:
                raise
        self._make_parent(path)
        return make()

    def open(self, path: Any, mode: str = "rb", *arguments: Any, **options: Any) -> Any:
        file = super().open(path, mode, *arguments, **options)
        if isinstance(file, io.TextIOWrapper) and isinstance(file.buffer, (Writer, Updater)):
            encoding, errors = file.encoding, file.errors
            # Use our own text wrapper: io's flushes in tell(), which would wait for the servers.
            return Text(file.detach(), encoding, errors, options.get("newline"))
        return file

    def _open(self, path: str, mode: str = "rb", block_size: Optional[int] = None, autocommit: bool = True,
              cache_options: Any = None, **options: Any) -> Any:
        path = self._strip_protocol(path)
        kind, size = mode.strip("b+"), block_size if isinstance(block_size, int) and block_size > 1 else BUFFER
        file: Any
        if mode == "rb" and "cache_type" in options:  # as blockcache:: asks
            file = CachedReader(self.files, path, size)
        elif kind == "r":
            file = self.files.open(path, mode, size)
        elif autocommit:
            file = self._make(path, lambda: self.files.open(path, mode, size))
        elif kind in ("w", "x"):
            deferred = DeferredUpdater if "+" in mode else DeferredWriter
            file = self._make(path, lambda: deferred(self.files, path, kind, size))
        else:
            raise ValueError("a transaction can't append to a file")
        file.fs, file.path, file.blocksize = self, path, size  # as all files of fsspec have them
        return file

    def cat(self, path: Any, recursive: bool = False, on_error: str = "raise", **options: Any) -> Any:
        if not _is_called_by_mapper():
            return super().cat(path, recursive, on_error, **options)
        if not isinstance(path, list):
            return self.cat_file(path)
        values: dict[str, Any] = {}
        for one in path:
            try:
                values[one] = self.cat_file(one)
            except OSError as error:
                if on_error == "raise":
                    raise
                values[one] = error  # the mapper omits it, if it is asked to
        return values

    def cat_file(self, path: Any, start: Optional[int] = None, end: Optional[int] = None, **options: Any) -> bytes:
        if options.get("compression"):
            with self.open(path, "rb", compression=options["compression"]) as unpacked:
                return bytes(unpacked.read()[start:end])
        with self.files.open(self._strip_protocol(path), "rb", buffering=0) as file:
            if (start or 0) < 0 or (end or 0) < 0:
                start, end = slice(start, end).indices(file.size)[:2]
            file.seek(start or 0)
            return file.readall() if end is None else file.read(max(end - file.tell(), 0))

    def pipe_file(self, path: Any, value: Any, mode: str = "overwrite", **options: Any) -> None:
        with Buffer(value, writable=False):  # raises for a value that is not bytes-like before the file is truncated
            with self.open(path, "xb" if mode == "create" else "wb", compression=options.get("compression")) as file:
                file.write(value)

    # ---- to and from this machine ----

    def get(self, rpath: Any, lpath: Any, recursive: bool = False, callback: Any = None,
            maxdepth: Optional[int] = None, **kwargs: Any) -> None:
        source, target = _argument(rpath, self._strip_protocol), _argument(lpath, _local)
        _each(self.get_file, _spec_plans.copies(self.files, source, os, target, recursive, maxdepth), callback, kwargs)

    def put(self, lpath: Any, rpath: Any, recursive: bool = False, callback: Any = None,
            maxdepth: Optional[int] = None, **kwargs: Any) -> None:
        source, target = _argument(lpath, _local), _argument(rpath, self._strip_protocol)
        _each(self.put_file, _spec_plans.copies(os, source, self.files, target, recursive, maxdepth), callback, kwargs)

    def get_file(self, rpath: Any, lpath: Any = None, callback: Any = None, outfile: Any = None, **_: Any) -> None:
        source, target = self._strip_protocol(rpath), lpath if outfile is None else outfile
        if isfilelike(target):
            with self.files.open(source, "rb", buffering=0) as file:
                _copy(file, target, file.size, callback)
            return
        target = _local(target)
        if self.files.isdir(source):
            os.makedirs(target, exist_ok=True)
            return
        with self.files.open(source, "rb", buffering=0) as file:
            _refuse_mounted(self.files, source, target)
            os.makedirs(os.path.dirname(target), exist_ok=True)
            with open(target, "wb") as local:
                _copy(file, local, file.size, callback)

    def put_file(self, lpath: Any, rpath: Any, callback: Any = None, mode: str = "overwrite", **_: Any) -> None:
        source, target = _local(lpath), self._strip_protocol(rpath)
        if os.path.isdir(source):
            self.makedirs(target, exist_ok=True)
            return
        with open(source, "rb", buffering=0) as local:
            _refuse_mounted(self.files, target, source)
            with self.open(target, "xb" if mode == "create" else "wb") as file:
                _copy(local, file, os.fstat(local.fileno()).st_size, callback)


class HostlessFileSystem(ShoalFileSystem):
    """shoalfs://path, in which no part is a host: for libraries that turn shoal:///a/b into shoal://a/b.

    The cluster is the configured one, or that of the option `host`.
    """

    protocol = "shoalfs"

    def unstrip_protocol(self, name: str) -> str:
        return f"shoalfs:/{self._strip_protocol(name)}"


def _is_called_by_mapper() -> bool:
    """Returns whether fsspec's FSMap called our caller. It passes keys to cat and rm, which must not glob them.

    A subclass of FSMap would not do: fsspec.get_mapper and pickle make a plain one.
    """
    caller = sys._getframe(1).f_back
    return caller is not None and caller.f_globals.get("__name__") == "fsspec.mapping"


def _text(path: Any) -> str:
    return os.fsdecode(stringify_path(path))


def _local(path: Any) -> str:
    return str(LocalFileSystem._strip_protocol(_text(path)))


def _argument(path: Any, strip: Callable[[Any], str]) -> _spec_plans.Paths:
    if isinstance(path, _MANY):
        return [_spec_plans.Path(strip(one), _text(one).endswith("/")) for one in path]
    return _spec_plans.Path(strip(path), _text(path).endswith("/") or path == ".")


def _each(transfer: Any, pairs: list[tuple[str, str]], callback: Any, options: dict[str, Any]) -> None:
    callback = Callback.as_callback(callback)
    callback.set_size(len(pairs))
    for source, target in callback.wrap(pairs):
        if hasattr(type(callback), "branched"):  # since fsspec 2024.2
            with callback.branched(source, target) as child:
                transfer(source, target, callback=child, **options)
        else:
            callback.branch(source, target, options)
            transfer(source, target, **options)


def _refuse_mounted(files: FileSystem, path: str, local: str) -> None:
    """Raises if `local` is the same file as `path`, seen through a mount. Opening the target would truncate both."""
    ours, theirs = look(files.stat, path), look(os.stat, local)
    if ours and theirs and (ours.st_ino, ours.st_mtime_ns) == (theirs.st_ino, theirs.st_mtime_ns):
        raise same_file_error(path, local)


def _copy(source: Any, target: Any, size: int, callback: Any) -> None:
    callback = Callback.as_callback(callback)
    callback.set_size(size)
    while piece := source.read(min(max(size, 64 << 10), 4 << 20)):
        written = target.write(piece)
        while isinstance(target, io.RawIOBase) and written < len(piece):  # a file without a buffer may take a part
            written += target.write(piece[written:])
        callback.relative_update(len(piece))
