#!/usr/bin/env -S PYTHONPATH=tests python3
"""Checks whether a file system with millions of files is as fast as one with 100,000: files_bench.py BUILD

Fills a new cluster with --files empty files and --small files of 4 KiB, half of each kind in a tree and half in one
directory. A second cluster stays at 100,000 empty files. When the first has 100,000, 300,000, 1,000,000 ... files, and
at the end, both run the same workloads in new mounts. They alternate, so that a temporary slowdown of the machine
affects both. A ratio is the large cluster's rate divided by the small one's, as the median of the rounds.

Creating ten million files takes most of an hour. With --made-up N the large cluster starts with N additional files,
which the target make_up_files writes straight into its database, a thousand to a directory. The clusters are then
compared only at the end.
"""
import argparse
import contextlib
import itertools
import multiprocessing
import os
import random
import select
import signal
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from bench_cluster import BenchCluster, Build
from bench_parts import call
from processor_time import memory_of
from support import linux

WORKERS = 4
FIRST = 100_000
PER_FOLDER = 1000
SAMPLE = 4000  # the number of files that one measurement uses
PAGE = os.urandom(4096)


def name_of(kind: str, number: int) -> str:
    """Returns a file's path. Except for synthetic files ("m"), even numbers are in a tree and odd ones in flat/."""
    if kind == "m":
        return f"from-{number - number % PER_FOLDER}/document-{number:07}.txt"  # as in made_up_layout.h
    folder = number // (2 * PER_FOLDER)
    return f"flat/{kind}{number}" if number % 2 else f"tree/{folder // 100}/{folder % 100}/{kind}{number}"


def make(path: str) -> None:
    flags = os.O_CREAT | os.O_EXCL | os.O_WRONLY
    try:
        fd = os.open(path, flags, 0o644)
    except FileNotFoundError:
        os.makedirs(os.path.dirname(path), exist_ok=True)
        fd = os.open(path, flags, 0o644)
    if os.path.basename(path).startswith("s"):
        os.write(fd, PAGE)
    os.close(fd)


def look_up(path: str) -> None:
    os.stat(path)


def read(path: str) -> None:
    if Path(path).read_bytes() != PAGE:
        raise OSError(f"{path} does not hold what was written")


class FilledCluster(BenchCluster):
    """A cluster that counts its files by kind: "e" empty, "s" small (4 KiB), "m" written by make_up_files."""

    def __init__(self, shoal: Path, folder: Path) -> None:
        super().__init__(Build("Shoal", str(shoal), []), folder)
        self.has = {"e": 0, "s": 0, "m": 0}

    def remount(self) -> None:
        self.run("sync", self.mnt)
        call(self.build.shoal, "umount", self.mnt)
        self.dev("start")

    def rate(self, function: Callable[[str], None], names: Sequence[str]) -> float:
        paths = [f"{self.mnt}/{name}" for name in names]
        with multiprocessing.Pool(WORKERS) as pool:
            begin = time.monotonic()
            pool.map(function, paths, chunksize=max(1, len(paths) // WORKERS))
            return len(paths) / (time.monotonic() - begin)

    def fill(self, kind: str, count: int) -> None:
        while self.has[kind] < count:
            end = min(count, self.has[kind] + 5 * FIRST)
            self.rate(make, [name_of(kind, number) for number in range(self.has[kind], end)])
            self.has[kind] = end
            self.remount()  # or the kernel and the mount would keep every new file in memory

    def any_of(self, kind: str) -> list[str]:
        """Returns the paths of up to SAMPLE random files of that kind. Kind "e" (empty) includes the synthetic files.
        """
        own = self.has[kind]
        count = own + (self.has["m"] if kind == "e" else 0)
        numbers = random.sample(range(count), min(SAMPLE, count))
        names = [name_of(kind, number) if number < own else name_of("m", number - own) for number in numbers]
        # Look up the files' directories now, before the timing. In the large cluster nearly every file is in a
        # different directory, and would otherwise cost two look-ups.
        self.rate(look_up, sorted({os.path.dirname(name) for name in names}))
        return names

    def listing(self) -> float:
        begin = time.monotonic()
        with os.scandir(self.mnt / "flat") as entries:
            seen = sum(1 for entry in itertools.islice(entries, 5 * SAMPLE) if entry.stat().st_mode)
        return seen / (time.monotonic() - begin)

    def cache_tables(self) -> None:
        for table in (self.folder / "metaserver" / "db").glob("*.ldb"):
            with contextlib.suppress(FileNotFoundError):  # LevelDB has just compacted it away
                table.read_bytes()

    def rows(self, cached: bool) -> dict[str, float]:
        """Measures each workload and returns its files per second. Afterwards the cluster has the same files as before.
        """
        self.remount()
        if cached:
            self.cache_tables()
        new = [name_of("n", number) for number in range(SAMPLE)]
        rates = {"look up": self.rate(look_up, self.any_of("e")), "list": self.listing(), "create": self.rate(make, new)}
        gone = self.any_of("e")
        rates["remove"] = self.rate(os.unlink, gone)
        rates["read 4 KiB"] = self.rate(read, self.any_of("s"))
        self.rate(make, gone)
        self.rate(os.unlink, new)
        return rates

    def memory(self, name: str) -> int:
        """Returns the server's resident memory in MB, not counting mapped files."""
        return memory_of(self.pid(name)) // 10**6

    def on_disk(self, name: str) -> int:
        return int(subprocess.check_output(["du", "-sB1", self.folder / name]).split()[0])

    def restart(self, name: str) -> float:
        """Kills and restarts a server. Returns the seconds until `shoal dev start` has written a file with all copies.
        """
        pid, begin = self.pid(name), time.monotonic()
        gone = linux.pidfd_open(pid)
        os.kill(pid, signal.SIGKILL)
        select.select([gone], [], [])
        os.close(gone)
        self.dev("start")
        return time.monotonic() - begin


@contextlib.contextmanager
def started(shoal: Path, folder: Path, made_up: int = 0) -> Iterator[FilledCluster]:
    cluster = FilledCluster(shoal, folder)
    if made_up:
        subprocess.run([shoal.with_name("make_up_files"), folder / "metaserver", str(made_up)], check=True)
        cluster.has["m"] = made_up
    try:
        cluster.dev("start", "--replicas", "1" if made_up else "3")  # make_up_files sets the default to one copy
        for name in ("flat", "tree"):
            (cluster.mnt / name).mkdir()
            cluster.run("replicas", "set", "3", cluster.mnt / name)
        yield cluster
    finally:
        cluster.dev("wipe")


def compare(large: FilledCluster, small: FilledCluster, rounds: int, cached: bool) -> None:
    measured = []
    for number in range(rounds):
        rates = {cluster: cluster.rows(cached) for cluster in ((large, small) if number % 2 else (small, large))}
        measured.append((rates[large], rates[small]))
    files = sum(large.has.values())
    print(f"{large.has['e'] + large.has['m']} empty files and {large.has['s']} of 4 KiB")
    for row in measured[0][0]:
        rate = statistics.median(ours[row] for ours, _ in measured)
        print(f"  {row:12}{rate:9.0f} files/s{statistics.median(ours[row] / first[row] for ours, first in measured):7.2f}")
    print(f"  metaserver: {large.memory('metaserver')} MB of memory, {large.on_disk('metaserver') // files} bytes a file on "
          f"the disk\n  chunkserver: {large.memory('chunkserver-1')} MB of memory, "
          f"{large.on_disk('chunkserver-1') // large.has['s']} bytes a replica on the disk", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=Path)
    parser.add_argument("--files", type=int, default=10_000_000)
    parser.add_argument("--small", type=int, default=500_000)
    parser.add_argument("--made-up", type=int, default=0)
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--cached", action="store_true", help="read the metadata into the page cache before each round")
    options = parser.parse_args()
    if options.files < FIRST or options.small * FIRST < options.files + options.made_up:
        parser.error(f"it takes at least {FIRST} empty files, and a small one for as many")
    shoal = options.build.resolve() / "bin" / "shoal"
    steps = [FIRST * 10**power * times for power in range(6) for times in (1, 3) if not options.made_up]
    with (tempfile.TemporaryDirectory(prefix="shoal-files-") as own, started(shoal, Path(own, "small")) as small,
          started(shoal, Path(own, "large"), options.made_up) as large):
        small.fill("e", FIRST)
        small.fill("s", options.small * FIRST // (options.files + options.made_up))
        for files in [step for step in steps if step < options.files] + [options.files]:
            large.fill("e", files)
            large.fill("s", options.small * files // options.files)
            compare(large, small, options.rounds, options.cached)
        for name in ("metaserver", "chunkserver-1"):
            print(f"from kill -9 of {name} to the next write: {large.restart(name):.2f} s", flush=True)


if __name__ == "__main__":
    multiprocessing.set_start_method("fork")  # as tools/bench does
    main()
