"""The workloads of `tools/bench disks` in which a single reader shares a disk with the busy jobs of another mount."""
import itertools
import mmap
import os
import random
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

MIB = 1 << 20
LONE_MIB, LONE_READ = 512, 64 << 10
# A chunkserver prefetches a whole region of this size when a second read in it misses the page cache. The first 256 KiB
# of a replica's file hold its header and checksums.
REGION = 256 << 10
RAMP_SECONDS = 2

Job = Callable[[threading.Event], None]


class Shares(NamedTuple):
    """The single reader's reads per second, and the busy jobs' MiB/s on the disk: each alone, and when run together."""
    lone_alone: float
    lone: float
    jobs_alone: float
    jobs: float


def read_again_and_again(file: Path, stop: threading.Event) -> None:
    with file.open("rb", buffering=0) as source:
        while not stop.is_set():
            if not source.read(MIB):
                os.posix_fadvise(source.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                source.seek(0)


def write_again_and_again(file: Path, stop: threading.Event) -> None:
    size, piece = file.stat().st_size, os.urandom(MIB)
    with file.open("r+b", buffering=0) as target:
        while not stop.is_set():
            target.write(piece)
            if target.tell() >= size or stop.is_set():
                os.fsync(target.fileno())
                target.seek(0)


ROWS = {"beside_readers": ("read 1 MiB", read_again_and_again),
        "beside_writers": ("write 1 MiB, fsync each file", write_again_and_again)}


def replicas_on(disk: Path) -> set[Path]:
    return set(disk.glob("data/**/chunks/*/*"))


class LoneReader:
    """Reads at random, one request at a time, from a file that it makes in `mount`."""

    def __init__(self, mount: Path, disk: Path) -> None:
        self.file, self.reads = mount / "lone", 0
        others = replicas_on(disk)
        with self.file.open("wb") as target:
            target.writelines(itertools.repeat(os.urandom(MIB), LONE_MIB))
            os.fsync(target.fileno())
        self.replicas = replicas_on(disk) - others
        # All runs continue one random order of the 256 KiB regions. Otherwise a later run would soon read a region
        # again, and the chunkserver would then prefetch all of it.
        self.offsets = itertools.cycle(random.sample(range(0, LONE_MIB * MIB, REGION), LONE_MIB * MIB // REGION))

    def run(self, stop: threading.Event) -> None:
        fd, buffer = os.open(self.file, os.O_RDONLY | os.O_DIRECT), mmap.mmap(-1, LONE_READ)
        try:
            for offset in itertools.takewhile(lambda _: not stop.is_set(), self.offsets):
                os.preadv(fd, [buffer], offset)
                self.reads += 1
        finally:
            os.close(fd)


def keep_cold(replicas: set[Path], stop: threading.Event) -> None:
    """Drops the replicas' data from the page cache twice a second until `stop`, as if it far exceeded the memory."""
    while True:
        for replica in replicas:
            with replica.open("rb") as file:
                os.posix_fadvise(file.fileno(), REGION, 0, os.POSIX_FADV_DONTNEED)
        if stop.wait(0.5):
            return


def moved_mib(disk: Path) -> float:
    device = disk.stat().st_dev
    fields = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
    return (int(fields[2]) + int(fields[6])) * 512 / MIB  # sectors read and written


@contextmanager
def at_work(jobs: list[Job]) -> Iterator[None]:
    stop = threading.Event()
    with ThreadPoolExecutor(len(jobs)) as pool:
        running = [pool.submit(job, stop) for job in jobs]
        try:
            yield
        finally:
            stop.set()
        for job in running:
            job.result()


def measure(row: str, lone: LoneReader, files: list[Path], disk: Path, seconds: float) -> Shares:
    """Measures the single reader and the busy jobs, alone and together. `files` has one file for each job, in a
    different mount from the reader's.
    """

    def rates() -> tuple[float, float]:
        time.sleep(RAMP_SECONDS)
        reads, mib, began = lone.reads, moved_mib(disk), time.monotonic()
        time.sleep(seconds)
        reads, mib, passed = lone.reads - reads, moved_mib(disk) - mib, time.monotonic() - began
        return reads / passed, (mib - reads * LONE_READ / MIB) / passed

    work = ROWS[row][1]
    # Keep the replicas being read out of the page cache. Leave those being written alone, since dropping their pages
    # would start write-back.
    cold = partial(keep_cold, replicas_on(disk) if work is read_again_and_again else lone.replicas)
    with at_work([cold, lone.run]):
        lone_alone = rates()[0]
    with at_work([cold, *(partial(work, file) for file in files)]):
        jobs_alone = rates()[1]
        with at_work([lone.run]):
            together = rates()
    return Shares(lone_alone, together[0], jobs_alone, together[1])
