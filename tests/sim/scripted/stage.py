"""The cluster for scripted simulator tests.

Such a test keeps a bug that the random run has found as a regression test, since a seed repeats it on one build only.
"""

import contextlib
import os
import pathlib
import sys
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import shoal
from support.wait import await_that
from history import verdict
from history.plan import CHUNKSERVER, METASERVER, Shape
from history.rack import Rack
from history.stamps import BLOCK

FILE = "/file"


class Stage(Rack):
    def __init__(
        self,
        chunkservers: int,
        replicas: int = 3,
        two_disks: bool = False,
        standbys: int = 0,
        tls: bool = False,
        **metaserver: str,
    ) -> None:
        """Creates and starts the cluster. Other keywords are metaserver settings, with underscores for hyphens."""
        settings = {name.replace("_", "-"): value for name, value in metaserver.items()}
        both = {METASERVER: settings, CHUNKSERVER: {"scrub-rate": "0"}}
        shape = Shape(1 + standbys, chunkservers, "", both, {}, two_disks, tls=tls)
        super().__init__(pathlib.Path(sys.argv[1]), shape)
        self.create(replicas=replicas)
        self.contents: dict[str, bytes] = {}  # by path: what the file must contain, from its last successful write
        self.kept_open: list[object] = []  # files and clients to keep open until the end, since closing would sync them

    @contextlib.contextmanager
    def client(self, timeout: int = 10, **options: object) -> Iterator[shoal.FileSystem]:
        fs = self.connect(self.clients[0], timeout, **options)
        try:
            yield fs
        finally:
            with contextlib.suppress(OSError):
                fs.close()

    def write(self, path: str = FILE, size: int = 100_000) -> None:
        data = os.urandom(size)
        with self.client() as fs, fs.open(path, "r+b" if path in self.contents else "xb", buffering=0) as file:
            file.write(data)
            file.sync()
        self.contents[path] = data

    def overwrite(self, size: int) -> None:
        """Overwrites the first `size` bytes of FILE with random data."""
        rest = self.contents[FILE][size:]
        self.write(size=size)
        self.contents[FILE] += rest

    def flip(self, server: str, block: int) -> None:
        """Flips a bit in this block of the server's replica or part. The server must hold exactly one."""
        (piece,) = self.pieces(server)
        self.disks[server].rot(piece.path, piece.offset + block * BLOCK, bytes([piece.blocks[block][0] ^ 1]))

    def is_readable(self, path: str = FILE) -> bool:
        with contextlib.suppress(OSError), self.client() as fs, fs.open(path, "rb", buffering=0) as file:
            assert file.readall() == self.contents[path], f"{path} has wrong bytes"
            return True
        return False

    def must(self, *words: str) -> None:
        assert self.operate(*words), words

    def restore(self, backup: str) -> None:
        """Restores the metadata from `backup`. The metaserver must be stopped."""
        self.must("meta", "restore", backup, "--to", str(self.disks["metaserver"].path), "--move-aside")

    def accept_overwrite(self) -> None:
        """Releases FILE, which was overwritten after the backup that has just been restored."""
        await_that("the overwrite is noticed", lambda: "FILES_MIXED" in self.shoal("health").stdout)
        assert not self.is_readable()
        self.operate("scrub", "--accept-old")

    def holders(self, path: str = FILE) -> list[str]:
        chunk = self.ask("stat", f"shoal:{path}")["chunks"][0]
        return [piece["name"] for piece in chunk.get("parts") or chunk["replicas"]]

    def await_replacement(self, server: str) -> list[str]:
        """Waits until another chunkserver has replaced `server` as a holder of FILE. Returns the new holders."""
        wanted = len(self.holders())
        await_that(f"{server} is replaced", lambda: len(now := self.holders()) == wanted and server not in now)
        return self.holders()


def main(names: Mapping[str, Any]) -> None:
    """Runs the function test_CASE from `names`, a script's globals(). CASE is the second command-line argument."""
    case: Callable[[], None] = names[f"test_{sys.argv[2]}"]
    verdict.start_thread(case).join()
    verdict.end()
