#!/usr/bin/env -S PYTHONPATH=tests python3
"""Upgrades a cluster and a mount while programs use them: running.py NEW [OLD]

NEW and OLD are folders with the programs of two builds of one wire version. By default, OLD is NEW under another
version number. A metaserver and three chunkservers start with the old build, and are restarted with the new one in
turn: once with the metaserver first, and once with it last. After each step, a new mount of each build writes a file,
and reads the files of all earlier steps. Meanwhile two programs write and verify files without a pause, one in an old
mount and one in a new mount. At last the old mount is upgraded. No call may fail, and no data may be lost.
"""
import contextlib
import json
import multiprocessing
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

from support.dev_cluster import Cluster
from support.wait import await_that

ORDERS = {"the metaserver's machine first": ["metaserver", "chunkserver-1", "chunkserver-2", "chunkserver-3"],
          "the metaserver last": ["chunkserver-3", "chunkserver-2", "chunkserver-1", "metaserver"]}
LARGE = 70 << 20  # two chunks
BLOCK = 64 << 10


def expect(done: subprocess.CompletedProcess[str]) -> str:
    """Asserts that a command has succeeded, and returns its output."""
    assert done.returncode == 0, f"{done.args}: exit status {done.returncode}\n{done.stdout}"
    return done.stdout


def version_of(programs: pathlib.Path) -> str:
    return subprocess.check_output([programs / "shoal-chunkserver", "--version"], text=True).split()[-1]


def renumber(programs: pathlib.Path, folder: pathlib.Path) -> None:
    """Copies the programs into `folder` as a build of version 0.0.0, which saves building them a second time."""
    version = version_of(programs).encode()
    earlier = version.translate(bytes.maketrans(b"123456789", b"0" * 9))
    for name in "shoal", "shoal-metaserver", "shoal-chunkserver":
        (folder / name).write_bytes((programs / name).read_bytes().replace(version + b"\0", earlier + b"\0"))
        (folder / name).chmod(0o755)


class Mixed:
    """One development cluster that the programs of two builds can run, through `old` and `new`. It starts with the old
    servers."""

    def __init__(self, folder: pathlib.Path, old: pathlib.Path, new: pathlib.Path) -> None:
        self.folder = folder
        self.old, self.new = self.versions = [Cluster(programs, folder / "cluster", 1, 3) for programs in (old, new)]
        self.mounts: list[pathlib.Path] = []

    def __enter__(self) -> "Mixed":
        self.old.create()
        return self

    def __exit__(self, *unused: object) -> None:
        for at in self.mounts:
            self.new.shoal("umount", "--force", str(at))
        self.new.stop(*self.new.servers, how=signal.SIGKILL)

    def upgrade(self, server: str) -> None:
        self.new.stop(server)
        expect(self.new.try_start(server))
        await_that(f"all is well with {server}", self.new.is_whole)

    def mount(self, version: Cluster) -> pathlib.Path:
        """Mounts the cluster with a new process of `version`, and returns the mount point."""
        at = self.folder / f"mount-{len(self.mounts)}"
        at.mkdir()
        expect(version.shoal("mount", str(at), "--log-file", f"{at}.log", "-o", "nosharecache"))
        self.mounts.append(at)
        return at

    def programs_at(self, mount: pathlib.Path) -> pathlib.Path:
        """Returns the folder of the program that serves the mount."""
        worker = json.loads(expect(self.new.shoal("version", "--json", str(mount))))["mount_pid"]
        return pathlib.Path(f"/proc/{worker}/exe").readlink().parent


class Work:
    """A workload that writes small files, and blocks of one large file that stays open, and verifies them.

    It runs in a process of its own. If the test's process had files open in a mount, starting a server would close them
    in the child process, and that close could wait for the very server that is being started.
    """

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
        """Waits until the workload has done ten more rounds. Raises AssertionError if it has failed."""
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
        """Checks everything that the workload has written, by reading it through another mount, at `root`."""
        folder = root / self.folder.name
        for name, content in self.files.items():
            assert (folder / name).read_bytes() == content, f"{folder / name} is wrong"
        with open(folder / "large", "rb") as large:
            for at, block in self.blocks.items():
                assert os.pread(large.fileno(), BLOCK, at * BLOCK) == block, f"block {at} of {folder}/large is wrong"


def look(mixed: Mixed, written: dict[str, bytes]) -> None:
    """Makes a new mount of each version. Each writes a file, adds it to `written`, and checks all those files."""
    roots = {version: mixed.mount(version) for version in mixed.versions}
    for root in roots.values():
        written[root.name] = os.urandom(300_000)
        (root / root.name).write_bytes(written[root.name])
    for version, root in roots.items():
        for name, content in written.items():
            assert (root / name).read_bytes() == content, f"{root / name} is wrong"
        expect(version.shoal("umount", str(root)))


def upgrade(mixed: Mixed, order: list[str]) -> None:
    staying = {version: mixed.mount(version) for version in mixed.versions}
    works = [Work(root / f"by-{root.name}") for root in staying.values()]
    for work in works:
        work.process.start()
    written: dict[str, bytes] = {}
    look(mixed, written)
    for server in order:
        mixed.upgrade(server)
        await_that("all is well, says the old version", mixed.old.is_well)
        look(mixed, written)
        for work in works:
            work.go_on()
        print(f"  {server} is new", flush=True)
    assert mixed.programs_at(staying[mixed.old]) == mixed.old.programs
    expect(mixed.new.shoal("mount", "--upgrade", str(staying[mixed.old])))
    assert mixed.programs_at(staying[mixed.old]) == mixed.new.programs
    print("  the mount is new", flush=True)
    for work in works:
        work.go_on()
        work.end()
    print(f"  the longest round took {max(work.longest for work in works):.1f} s", flush=True)
    for version, root in staying.items():
        expect(version.shoal("umount", str(root)))  # flushes the mount's buffered writes
    for version in mixed.versions:
        for work in works:
            root = mixed.mount(version)
            work.verify(root)
            expect(version.shoal("umount", str(root)))
        expect(version.shoal("fsck"))


@contextlib.contextmanager
def stage(title: str) -> Iterator[pathlib.Path]:
    """Prints `title`, and yields a temporary folder, which is removed only if the block succeeds."""
    print(title, flush=True)
    folder = pathlib.Path(tempfile.mkdtemp(prefix="shoal-upgrade-"))
    try:
        yield folder
    except BaseException:
        print(f"the logs are in {folder}", flush=True)
        raise
    subprocess.run(["rm", "-r", "--one-file-system", folder], check=True)


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    if os.geteuid() == 0 and "SHOAL_ALONE" not in os.environ:
        # Run in a private mount namespace. Otherwise, namespaces that other programs create would keep copies of the
        # test's mounts, and the mounts' processes would never exit.
        os.environ["SHOAL_ALONE"] = "yes"
        os.execvp("unshare", ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv])
    new = pathlib.Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory(prefix="shoal-old-") as copies:
        old = pathlib.Path(sys.argv[2] if sys.argv[2:] else copies).resolve()
        if not sys.argv[2:]:
            renumber(new, old)
        assert version_of(old) != version_of(new)
        for name, order in ORDERS.items():
            with stage(name) as folder, Mixed(folder, old, new) as mixed:
                upgrade(mixed, order)
    print("old and new work together")


if __name__ == "__main__":
    main()
