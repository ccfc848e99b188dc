"""Drives the program of mount_model.cc, and offers as much of shoal.FileSystem as the checker needs to read a file."""

import contextlib
import errno
import functools
import os
import pathlib
import subprocess
from collections.abc import Callable, Iterator

import world


class CachedFile:
    def __init__(self, read: Callable[[int, int], tuple[int, bytes]]) -> None:
        self._read = read
        self.size = read(0, 0)[0]

    def pread_into(self, buffer: bytearray, offset: int) -> int:
        data = self._read(offset, len(buffer))[1]
        buffer[: len(data)] = data
        return len(data)


class MountModel:
    """A read-only client that caches as a mount's kernel does. Not thread-safe.

    Its process starts at the first read. If that could not connect to the cluster, the next read starts a new one.
    """

    def __init__(self, machine: world.Machine, config: pathlib.Path, cache: pathlib.Path | None = None) -> None:
        self._machine = machine
        self._command = [pathlib.Path(os.environ["LD_PRELOAD"]).with_name("mount-model"), config]
        self._command += [cache] if cache else []
        self._process: subprocess.Popen[bytes] | None = None

    @contextlib.contextmanager
    def open(self, path: str, mode: str, buffering: int) -> Iterator[CachedFile]:
        assert (mode, buffering) == ("rb", 0)
        yield CachedFile(functools.partial(self._read, path))

    def _read(self, path: str, offset: int, length: int) -> tuple[int, bytes]:
        if not self._process:
            with self._machine.enter():
                self._process = subprocess.Popen(self._command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self._process.stdin and self._process.stdout
        os.write(self._process.stdin.fileno(), f"{path} {offset} {length}\n".encode())
        if not (line := self._process.stdout.readline()):
            self.close()
            raise OSError(errno.ENOTCONN, "the model of a mount could not connect")
        error, size, count = map(int, line.split())
        if error:
            raise OSError(error, os.strerror(error), path)
        return size, self._process.stdout.read(count)

    def close(self) -> dict[str, int]:
        """Ends the client's process, and returns the counters of its disk cache by name."""
        output = b""
        if process := self._process:
            self._process = None
            output = process.communicate()[0]
            assert process.returncode in (0, 1), f"the model of a mount has ended with status {process.returncode}"
        return {name: int(value) for name, value in map(str.split, output.decode().splitlines())}
