#!/usr/bin/env python3
"""Upgrades a cluster under programs at work: upgrade.py OLD NEW

OLD and NEW are folders with the programs of two versions. Three chunkservers, a metaserver and a mount begin with the
old ones. Then one after the other is restarted with the new ones, in the order of docs/admin/upgrades.md and in the
reverse one. After each step a mount of either version reads what all have written so far, and writes; meanwhile two
programs, in the mount that is there from the beginning to the end and in one of the new version, write and check
without a pause. No call may fail, and nothing may be missing.

If OLD has no snapshots, upgrade_features.py follows.
"""
import contextlib
import multiprocessing
import os
import pathlib
import random
import signal
import socket
import subprocess
import sys
import tempfile
import time

import upgrade_features

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "hosts"))
from hosts import await_that  # noqa: E402

ORDERS = {"the metaserver's machine first": ["metaserver", "chunkserver-1", "chunkserver-2", "chunkserver-3"],
          "the metaserver last": ["chunkserver-3", "chunkserver-2", "chunkserver-1", "metaserver"]}
LARGE = 70 << 20  # two chunks
BLOCK = 64 << 10


def free_port() -> int:
    with socket.socket() as one:
        one.bind(("127.0.0.1", 0))
        return int(one.getsockname()[1])


class Cluster:
    """Servers and mounts of this machine, each of either version."""

    def __init__(self, folder: pathlib.Path, versions: dict[str, pathlib.Path]) -> None:
        self.folder, self.versions = folder, versions
        self.key = folder / "cluster.key"
        self.shoal("old", "key", "create", str(self.key))
        self.ports = {name: free_port() for name in ORDERS["the metaserver last"]}
        self.meta = f"127.0.0.1:{self.ports['metaserver']}"
        self.mounts: dict[str, str] = {}  # the version of each

    def shoal(self, version: str, *words: str) -> str:
        done = subprocess.run([self.versions[version] / "shoal", *words], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True)
        if done.returncode != 0:
            raise AssertionError(f"{version} shoal {' '.join(words)}: exit status {done.returncode}\n{done.stdout}")
        return done.stdout

    def start(self, server: str, version: str) -> None:
        data = self.folder / server
        data.mkdir(exist_ok=True)
        kind = server.partition("-")[0]
        only = ["--replicas", "3"] if kind == "metaserver" else ["--meta", self.meta, "--name", server]
        subprocess.run([self.versions[version] / f"shoal-{kind}", "--daemon", "--data", data, "--key", self.key,
                        "--listen", f"127.0.0.1:{self.ports[server]}", "--pid-file", f"{data}.pid",
                        "--http", f"127.0.0.1:{free_port()}", "--log-file", f"{data}.log", *only], check=True)

    def stop(self, server: str) -> None:
        """As the packages do it."""
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            pid = int((self.folder / f"{server}.pid").read_text())
            os.kill(pid, signal.SIGTERM)
            await_that(f"{server} ends", lambda: not pathlib.Path(f"/proc/{pid}").exists(), 60)

    def mount(self, name: str, version: str) -> pathlib.Path:
        at = self.folder / name
        at.mkdir(exist_ok=True)
        self.shoal(version, "mount", self.meta, str(at), "--key", str(self.key), "--log-file", f"{at}.log")
        self.mounts[name] = version
        return at

    def unmount(self, name: str) -> None:
        self.shoal(self.mounts.pop(name), "umount", str(self.folder / name))

    def await_well(self) -> None:
        for version in self.versions:
            def is_well(version: str = version) -> bool:
                with contextlib.suppress(AssertionError):
                    self.shoal(version, "status", "--meta", self.meta, "--key", str(self.key))
                    return True
                return False
            await_that(f"all is well, says the {version} version", is_well, 60)

    def end(self) -> None:
        for name in list(self.mounts):
            with contextlib.suppress(AssertionError):
                self.unmount(name)
        for server in self.ports:
            self.stop(server)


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


def look(cluster: Cluster, step: int, written: dict[str, bytes]) -> None:
    """New mounts of both versions write, and read what all mounts have written so far."""
    roots = [cluster.mount(f"{version}-{step}", version) for version in cluster.versions]
    for root in roots:
        written[root.name] = os.urandom(300_000)
        (root / root.name).write_bytes(written[root.name])
    for root in roots:
        for name, content in written.items():
            assert (root / name).read_bytes() == content, f"{root / name} is wrong"
        cluster.unmount(root.name)


def upgrade(cluster: Cluster, order: list[str]) -> None:
    for server in order:
        cluster.start(server, "old")
    works = [Work(cluster.mount(f"{version}-stays", version) / f"by-{version}") for version in cluster.versions]
    cluster.await_well()
    for work in works:
        work.process.start()
    written: dict[str, bytes] = {}
    look(cluster, 0, written)
    for step, server in enumerate(order, 1):
        cluster.stop(server)
        cluster.start(server, "new")
        cluster.await_well()
        look(cluster, step, written)
        for work in works:
            work.go_on()
        print(f"  {server} is new", flush=True)
    for work in works:
        work.end()
    print(f"  the longest round took {max(work.longest for work in works):.1f} s", flush=True)
    cluster.unmount("old-stays")  # writes out what it has
    cluster.unmount("new-stays")
    for version in cluster.versions:
        for work in works:
            work.verify(cluster.mount(f"{version}-end", version))
            cluster.unmount(f"{version}-end")
        cluster.shoal(version, "fsck", "--meta", cluster.meta, "--key", str(cluster.key))


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    if os.geteuid() == 0 and "SHOAL_ALONE" not in os.environ:
        # Other programs' mount namespaces would keep copies of the mounts, which then never end.
        os.environ["SHOAL_ALONE"] = "yes"
        os.execvp("unshare", ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv])
    versions = {"old": pathlib.Path(sys.argv[1]).resolve(), "new": pathlib.Path(sys.argv[2]).resolve()}
    for name, order in ORDERS.items():
        print(name, flush=True)
        folder = pathlib.Path(tempfile.mkdtemp(prefix="shoal-upgrade-"))
        cluster = Cluster(folder, versions)
        try:
            upgrade(cluster, order)
        except BaseException:
            print(f"the logs are in {folder}", flush=True)
            raise
        finally:
            cluster.end()
        subprocess.run(["rm", "-r", "--one-file-system", folder], check=True)
    if subprocess.run([versions["old"] / "shoal", "snapshot", "--help"], capture_output=True).returncode != 0:
        folder = pathlib.Path(tempfile.mkdtemp(prefix="shoal-upgrade-"))
        print(f"trash, quotas, clones and snapshots, in {folder}", flush=True)
        upgrade_features.run(folder, versions, Work)
        subprocess.run(["rm", "-r", "--one-file-system", folder], check=True)
    print("old and new work together")


if __name__ == "__main__":
    main()
