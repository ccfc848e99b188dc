#!/usr/bin/env -S PYTHONPATH=tests python3
"""Upgrades a cluster under programs at work: upgrade.py OLD NEW

OLD and NEW are folders with the programs of two versions. Three chunkservers, a metaserver and a mount begin with the
old ones. Then one after the other is restarted with the new ones, in the order of docs/admin/upgrades.md and in the
reverse one. After each step a mount of either version reads what all have written so far, and writes; meanwhile two
programs, in the mount that is there from the beginning to the end and in one of the new version, write and check
without a pause. No call may fail, and nothing may be missing.

If OLD has no snapshots or no quotas by owner, upgrade_features.py follows. If it has client keys, but none for
monitors, upgrade_keys.py does.
"""
import contextlib
import multiprocessing
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

import upgrade_features
import upgrade_keys
from support.wait import await_that
from upgrade_features import Mixed, expect

ORDERS = {"the metaserver's machine first": ["metaserver", "chunkserver-1", "chunkserver-2", "chunkserver-3"],
          "the metaserver last": ["chunkserver-3", "chunkserver-2", "chunkserver-1", "metaserver"]}
LARGE = 70 << 20  # two chunks
BLOCK = 64 << 10


class Work:
    """Writes small files and in one large one that stays open, and reads them again. In a process of its own: one that
    has files open there can't start a server, as that closes the files, which may wait for that server."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        self.random = random.Random(str(folder))
        self.rounds, self.longest = 0, 0.0
        self.blocks: dict[int, bytes] = {}
        self.files: dict[str, bytes] = {}
        context = multiprocessing.get_context("fork")
        self.told, self.tell = context.Pipe(False)
        self.progress = context.Value("L", 0)
        self.stopping = context.Event()
        self.process = context.Process(target=self.run, daemon=True)

    def run(self) -> None:
        error = ""
        try:
            self.folder.mkdir()
            large = os.open(self.folder / "large", os.O_RDWR | os.O_CREAT)
            while not self.stopping.is_set():
                begin = time.monotonic()
                self.write(large)
                self.check(large)
                self.rounds += 1
                self.progress.value = self.rounds
                self.longest = max(self.longest, time.monotonic() - begin)
            os.close(large)
        except (OSError, AssertionError) as why:
            error = f"{self.folder}: {why!r}"
        self.tell.send((error, self.longest, self.blocks, self.files))

    def write(self, large: int) -> None:
        at, block = self.random.randrange(LARGE // BLOCK), self.random.randbytes(BLOCK)
        assert os.pwrite(large, block, at * BLOCK) == BLOCK
        self.blocks[at] = block
        if self.rounds % 10 == 0:
            os.fsync(large)
        name = f"{self.rounds % 200}"
        self.files[name] = self.random.randbytes(self.random.randrange(20_000))
        (self.folder / "new").write_bytes(self.files[name])
        (self.folder / "new").rename(self.folder / name)

    def check(self, large: int) -> None:
        at = self.random.choice(list(self.blocks))
        os.posix_fadvise(large, 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.pread(large, BLOCK, at * BLOCK) == self.blocks[at], f"block {at} of the large file is wrong"
        name = self.random.choice(list(self.files))
        assert (self.folder / name).read_bytes() == self.files[name], f"{name} is wrong"

    def go_on(self) -> None:
        """Returns when more has been done."""
        wanted = self.progress.value + 10
        await_that(f"{self.folder} goes on", lambda: self.told.poll() or self.progress.value >= wanted, 60)
        if self.told.poll():
            self.end()

    def end(self) -> None:
        self.stopping.set()
        error, self.longest, self.blocks, self.files = self.told.recv()
        self.process.join()
        assert not error, error

    def verify(self, root: pathlib.Path) -> None:
        """All of it, through another mount."""
        folder = root / self.folder.name
        for name, content in self.files.items():
            assert (folder / name).read_bytes() == content, f"{folder / name} is wrong"
        with open(folder / "large", "rb") as large:
            for at, block in self.blocks.items():
                assert os.pread(large.fileno(), BLOCK, at * BLOCK) == block, f"block {at} of {folder}/large is wrong"


def look(mixed: Mixed, written: dict[str, bytes]) -> None:
    """New mounts of both versions write, and read what all mounts have written so far."""
    roots = {version: mixed.mount(version, shared=True) for version in mixed.versions}
    for root in roots.values():
        written[root.name] = os.urandom(300_000)
        (root / root.name).write_bytes(written[root.name])
    for version, root in roots.items():
        for name, content in written.items():
            assert (root / name).read_bytes() == content, f"{root / name} is wrong"
        expect(version.shoal("umount", str(root)))


def upgrade(mixed: Mixed, order: list[str]) -> None:
    staying = {version: mixed.mount(version, shared=True) for version in mixed.versions}
    works = [Work(root / f"by-{root.name}") for root in staying.values()]
    for work in works:
        work.process.start()
    written: dict[str, bytes] = {}
    look(mixed, written)
    for server in order:
        mixed.change(mixed.new, server)
        await_that("all is well, says the old version", mixed.old.is_well)
        look(mixed, written)
        for work in works:
            work.go_on()
        print(f"  {server} is new", flush=True)
    for work in works:
        work.end()
    print(f"  the longest round took {max(work.longest for work in works):.1f} s", flush=True)
    for version, root in staying.items():
        expect(version.shoal("umount", str(root)))  # writes out what it has
    for version in mixed.versions:
        for work in works:
            root = mixed.mount(version, shared=True)
            work.verify(root)
            expect(version.shoal("umount", str(root)))
        expect(version.shoal("fsck"))


@contextlib.contextmanager
def stage(title: str) -> Iterator[pathlib.Path]:
    """Gives a folder, which stays after a failure."""
    print(title, flush=True)
    folder = pathlib.Path(tempfile.mkdtemp(prefix="shoal-upgrade-"))
    try:
        yield folder
    except BaseException:
        print(f"the logs are in {folder}", flush=True)
        raise
    subprocess.run(["rm", "-r", "--one-file-system", folder], check=True)


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    if os.geteuid() == 0 and "SHOAL_ALONE" not in os.environ:
        # Other programs' mount namespaces would keep copies of the mounts, which then never end.
        os.environ["SHOAL_ALONE"] = "yes"
        os.execvp("unshare", ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv])
    versions = {"old": pathlib.Path(sys.argv[1]).resolve(), "new": pathlib.Path(sys.argv[2]).resolve()}
    for name, order in ORDERS.items():
        with stage(name) as folder, Mixed(folder, versions, 1, 3) as mixed:
            upgrade(mixed, order)
    if subprocess.run([versions["old"] / "shoal", "snapshot", "--help"], capture_output=True).returncode != 0:
        with stage("trash, quotas, clones and snapshots") as folder:
            upgrade_features.run(folder, versions, Work)
    elif b"--each-user" not in subprocess.run([versions["old"] / "shoal", "quota", "set", "--help"], capture_output=True).stdout:
        with stage("quotas by owner, and daily snapshots") as folder:
            upgrade_features.run_owners(folder, versions)
    key_options = subprocess.run([versions["old"] / "shoal", "key", "client", "--help"], capture_output=True).stdout
    if b"--squash" in key_options and b"--monitor" not in key_options:
        with stage("keys") as folder:
            upgrade_keys.run(folder, versions)
    print("old and new work together")


if __name__ == "__main__":
    main()
