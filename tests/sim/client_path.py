"""A pathlib.Path whose methods call a Shoal client of the Python binding. It replaces a mount in the simulator."""

import os
import pathlib
from collections.abc import Generator
from typing import Any

import shoal

_clients: dict[str, shoal.FileSystem] = {}


class ClientPath(pathlib.PosixPath):
    """A path /client-N/PATH, which means PATH in the file system of registered client N.

    Only the methods below, `read_bytes` and `write_bytes` work. Functions of `os` do not find such a path, and nor do
    the methods that call them, such as `exists`.
    """

    @classmethod
    def root_of(cls, client: shoal.FileSystem) -> "ClientPath":
        name = f"client-{len(_clients)}"
        _clients[name] = client
        return cls("/", name)

    @property
    def client(self) -> shoal.FileSystem:
        return _clients[self.parts[1]]

    @property
    def inside(self) -> str:
        return "/" + "/".join(self.parts[2:])

    def open(self, mode: str = "r", buffering: int = -1) -> Any:  # type: ignore[override]
        return self.client.open(self.inside, mode, buffering)

    def stat(self, *, follow_symlinks: bool = True) -> os.stat_result:
        status: os.stat_result = self.client.stat(self.inside, follow_symlinks=follow_symlinks)
        return status

    def lstat(self) -> os.stat_result:
        return self.stat(follow_symlinks=False)

    def iterdir(self) -> Generator["ClientPath", None, None]:
        return (self / name for name in self.client.listdir(self.inside))

    def mkdir(self) -> None:  # type: ignore[override]
        self.client.mkdir(self.inside)

    def chmod(self, mode: int) -> None:  # type: ignore[override]
        self.client.chmod(self.inside, mode)

    def unlink(self) -> None:  # type: ignore[override]
        self.client.remove(self.inside)

    def rmdir(self) -> None:
        self.client.rmdir(self.inside)
