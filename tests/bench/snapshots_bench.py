"""Measures snapshots, quotas and clones in a large file system, with one chunkserver. Needs the target make_up_files.

The files are empty, and written straight into the metaserver's database. Between two snapshots, random files are
written, renamed or removed. Times are those of whole commands. During each snapshot, a writer in a second mount keeps
overwriting one block with O_DIRECT. Its longest write ("a writer's pause") includes the copy-on-write of that block.
"""
import argparse
import os
import random
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from bench_cluster import BenchCluster, builds_of, declare_builds, running
from bench_parts import Failed, call, positive, save_json, scratch, wait_for

PER_DIRECTORY = 1000  # as in made_up_layout.h
PAGE = os.urandom(4096)
QUIET = 3  # after this many seconds without a write to its log, the metaserver is assumed to have finished deleting


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--files", type=positive, default=5_000_000)
    parser.add_argument("--snapshots", type=positive, default=50)
    parser.add_argument("--changes", type=positive, default=1000, help="files that change after each snapshot")
    parser.add_argument("--mib", type=positive, default=2048, help="size of the file to clone")
    parser.add_argument("--tree", type=positive, default=10_000, help="files of 4 KiB in the tree to clone")
    parser.add_argument("--json")


def seconds_of(work: Callable[[], object]) -> float:
    begin = time.perf_counter()
    work()
    return time.perf_counter() - begin


def longest_write(path: Path, working: Path) -> float:
    """Creates the flag file `working`, and overwrites `path` until the flag is removed. Returns the longest write (s).
    """
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_DIRECT), "wb") as file:
        write = partial(os.pwrite, file.fileno(), PAGE, 0)
        write()
        working.touch()
        longest = 0.0
        while working.exists():
            longest = max(longest, seconds_of(write))
            time.sleep(0.001)
    return longest


class Trial:
    def __init__(self, cluster: BenchCluster, options: argparse.Namespace) -> None:
        self.cluster, self.options = cluster, options
        self.rows: dict[str, float] = {}

    def shoal(self, *words: object) -> float:
        """Runs a `shoal` command, and returns the seconds it took."""
        return seconds_of(lambda: call(self.cluster.build.shoal, *words, "--config", self.cluster.folder / "shoal.conf"))

    def note(self, row: str, value: float) -> None:
        self.rows[row] = value
        print(f"{row:<52}{value:12.3f}", flush=True)

    def metadata_mib(self) -> float:
        """Returns the size of a metadata backup. The size of LevelDB's files would depend on when it last compacted."""
        backup = self.cluster.folder.parent / "backup"
        self.shoal("meta", "backup", backup)
        size: int = backup.stat().st_size
        backup.unlink()
        return size / 2 ** 20

    def change(self, number: int) -> None:
        path = self.cluster.mnt / f"from-{number - number % PER_DIRECTORY}/document-{number:07}.txt"
        if number % 3 == 0:
            path.write_bytes(PAGE)
        elif number % 3 == 1:
            path.rename(path.with_suffix(".old"))
        else:
            path.unlink()

    def take(self) -> None:
        count, own = self.options.snapshots, self.cluster.folder.parent
        changed = random.Random(1).sample(range(self.options.files), count * self.options.changes)
        before, times, pauses, working = self.metadata_mib(), [], [], own / "working"
        with self.cluster.another_mount(own / "second") as second, ProcessPoolExecutor(1) as pool:
            for number in range(count):
                writer = pool.submit(longest_write, second / "written", working)
                try:
                    wait_for("the writer", working.exists)
                    times.append(self.shoal("snapshot", "create", "shoal:/", number))
                finally:
                    working.unlink(missing_ok=True)
                pauses.append(writer.result())
                for file in changed[number::count]:
                    self.change(file)
        for name, values in (("snapshot", times), ("a writer's pause", pauses)):
            self.note(f"{name}, median (s)", statistics.median(values))
            self.note(f"{name}, longest (s)", max(values))
        self.note("metadata before, as a backup (MiB)", before)
        self.note("metadata with the snapshots (MiB)", self.metadata_mib())
        self.note("diff of the first two snapshots (s)", self.shoal("snapshot", "diff", "shoal:/", 0, 1))
        self.note("diff of the first and the last (s)", self.shoal("snapshot", "diff", "shoal:/", 0, count - 1))

    def delete(self) -> None:
        begin = time.monotonic()
        for number in range(self.options.snapshots):
            self.shoal("snapshot", "delete", "shoal:/", number)
        self.note("deleting all, the commands (s)", time.monotonic() - begin)
        last, written = time.monotonic(), ""
        while time.monotonic() - last < QUIET:
            now = call("find", self.cluster.folder / "metaserver/db", "-ignore_readdir_race", "-name", "*.log",
                       "-printf", "%f %s ")
            if now != written:
                last, written = time.monotonic(), now
            time.sleep(0.1)
        self.note("deleting all, until the last commit (s)", last - begin)
        self.note("metadata without them (MiB)", self.metadata_mib())

    def clone(self) -> None:
        mount = self.cluster.mnt
        with open(mount / "large", "wb") as file:
            for _ in range(self.options.mib):
                file.write(PAGE * 256)
        for number in range(self.options.tree):
            folder = mount / f"tree/{number // 100}"
            folder.mkdir(parents=True, exist_ok=True)
            (folder / str(number)).write_bytes(PAGE)
        self.shoal("sync", mount)
        self.note(f"clone of {self.options.mib} MiB (s)", self.shoal("clone", "shoal:/large", "shoal:/large2"))
        self.note(f"clone of {self.options.tree} files (s)", self.shoal("clone", "shoal:/tree", "shoal:/tree2"))


def run(options: argparse.Namespace) -> int:
    build, *others = builds_of(options.bin)
    maker = Path(build.shoal).with_name("make_up_files")
    if others:
        raise Failed("snapshots measures one build: give one --bin")
    if options.snapshots < 2 or options.snapshots * options.changes > options.files:
        raise Failed("give at least 2 --snapshots, and at least --snapshots times --changes --files")
    if not maker.exists():
        raise Failed(f"there is no {maker}: build the target make_up_files")
    print(f"-- {options.files} files, {options.snapshots} snapshots, {options.changes} changes after each", flush=True)
    with scratch() as own:
        call(maker, own / "cluster/metaserver", options.files)
        with running(build, own / "cluster", single=True) as cluster:
            trial = Trial(cluster, options)
            trial.take()
            trial.delete()
            trial.clone()
            trial.note("a quota's first count (s)", trial.shoal("quota", "set", "shoal:/", "--size", "1000TB"))
    save_json(options.json, trial.rows)
    return 0
