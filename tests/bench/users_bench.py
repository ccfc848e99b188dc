"""Measures whether one user of a mount stalls another.

A busy user reads or writes 32 large files at once, or floods the mount with small files. Meanwhile a second user lists
directories that the mount has not cached, reads 4 KiB at random, and writes and syncs new small files. That user works
first in the busy mount, and then in a separate mount. Each figure is the mean time of one such operation. There is one
chunkserver, on the simulated disk of `tools/bench disks`. Needs root.
"""
import argparse
import itertools
import mmap
import multiprocessing
import os
import random
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from multiprocessing.synchronize import Event
from pathlib import Path
from typing import Any

import slow_disk
from bench_cluster import BenchCluster, builds_of, declare_builds, running
from bench_parts import USER, Failed, acting_as, call, chosen, make_empty, need_root, positive, save_json, scratch
from disk_neighbours import (MIB, REGION, at_work, keep_cold, read_again_and_again, replicas_on,
                             write_again_and_again)

LIGHT_USER = USER - 1
STREAMS, STREAM_MIB, FLOODERS = 32, 16, 8
DIRECTORIES, NAMES, RANDOM_MIB = 600, 20, 128
RAMP_SECONDS = 2


def flood(file: Path, stop: threading.Event) -> None:
    folder = file.with_suffix(f".{os.getpid()}")
    folder.mkdir()
    for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
        (folder / str(number)).write_bytes(bytes(4096))


LOADS = {"readers": (read_again_and_again, STREAMS), "writers": (write_again_and_again, STREAMS),
         "flood": (flood, FLOODERS)}


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--solid", action="store_true", help="a solid-state disk instead of a spinning one")
    parser.add_argument("--seconds", type=positive, default=2, help="for each figure (default: 2)")
    parser.add_argument("--only", metavar="LOAD,...", help="of " + ", ".join(LOADS))
    parser.add_argument("--json", type=Path, metavar="FILE")


class LightUser:
    """The user whose latency is measured. To avoid cache hits, each operation uses the next directory, offset or name.
    """

    def __init__(self, mount: Path) -> None:
        self.directories, self.files = iter(range(DIRECTORIES)), itertools.count()
        self.offsets = itertools.cycle(random.sample(range(0, RANDOM_MIB * MIB, REGION), RANDOM_MIB * MIB // REGION))
        (mount / "light").mkdir()
        os.chown(mount / "light", LIGHT_USER, LIGHT_USER)
        with acting_as(LIGHT_USER):
            (mount / "light/random").write_bytes(os.urandom(MIB) * RANDOM_MIB)
            for number in range(DIRECTORIES):
                (mount / f"light/{number}").mkdir()
                for name in range(NAMES):
                    make_empty(f"{mount}/light/{number}/{name}")

    def ls_l(self, home: Path) -> None:
        for entry in os.scandir(home / str(next(self.directories))):
            entry.stat()

    def small_read(self, home: Path) -> None:
        fd = os.open(home / "random", os.O_RDONLY | os.O_DIRECT)
        os.preadv(fd, [mmap.mmap(-1, 4096)], next(self.offsets))
        os.close(fd)

    def fsync(self, home: Path) -> None:
        with open(home / f"new{next(self.files)}", "wb", buffering=0) as file:
            file.write(bytes(4096))
            os.fsync(file.fileno())

    def milliseconds(self, operation: Callable[[Path], None], mount: Path, seconds: float) -> float:
        most = DIRECTORIES // (2 * len(LOADS))
        with acting_as(LIGHT_USER):
            began, count = time.monotonic(), 0
            while count < most and time.monotonic() - began < seconds:
                operation(mount / "light")
                count += 1
            return (time.monotonic() - began) / count * 1000


def keep_busy(load: str, folder: Path, stop: Event) -> None:
    work, jobs = LOADS[load]
    with acting_as(USER), at_work([partial(work, folder / str(number)) for number in range(jobs)]):
        stop.wait()


@contextmanager
def beside(work: Callable[[Any], None]) -> Iterator[None]:
    """Runs work(stop) in a child process during the `with` block, and then sets the event `stop`.

    A thread would not do, since this process changes its user id meanwhile.
    """
    context = multiprocessing.get_context("fork")
    stop = context.Event()
    process = context.Process(target=work, args=(stop,))
    process.start()
    try:
        yield
    finally:
        stop.set()
        process.join()
    if process.exitcode:
        raise Failed("the background work has failed")


def measure(cluster: BenchCluster, disk: Path, options: argparse.Namespace) -> dict[str, list[float]]:
    """Returns the light user's milliseconds per operation, [in the busy mount, in its own], by load and operation."""
    with cluster.another_mount(cluster.folder / "setup") as mount:
        light = LightUser(mount)
        call(cluster.build.shoal, "sync", mount)
    of_light = replicas_on(disk)
    folder = cluster.mnt / "busy"
    folder.mkdir()
    os.chown(folder, USER, USER)
    with acting_as(USER):
        for number in range(STREAMS):
            (folder / str(number)).write_bytes(bytes(STREAM_MIB * MIB))
    call(cluster.build.shoal, "sync", cluster.mnt)
    result = {}
    with cluster.another_mount(cluster.folder / "own") as own:
        for load in chosen(options.only, list(LOADS)):
            # Keep the replicas being read out of the page cache. Leave those being written alone, since dropping their
            # pages would start write-back.
            replicas = replicas_on(disk) if load == "readers" else of_light
            with beside(partial(keep_cold, replicas)), beside(partial(keep_busy, load, folder)):
                time.sleep(RAMP_SECONDS)
                for operation in (light.ls_l, light.small_read, light.fsync):
                    shared, alone = (light.milliseconds(operation, mount, options.seconds) for mount in (cluster.mnt, own))
                    result[f"{load} {operation.__name__}"] = [shared, alone]
                    print(f"{cluster.build.name:12}{load:9}{operation.__name__:12}{shared:14.1f}{alone:15.1f}"
                          f"{shared / alone:7.1f}", flush=True)
    return result


def run(options: argparse.Namespace) -> int:
    need_root("makes a loop device, and acts as two users")
    model = slow_disk.Model("solid", 10000, 8) if options.solid else slow_disk.Model("spinning", 8000, 150)
    print(f"{'':12}{'beside':21}ms: same mount      own mount  ratio")
    results = {}
    for build in builds_of(options.bin):
        with scratch() as own, ExitStack() as stack:
            own.chmod(0o755)
            disk = stack.enter_context(slow_disk.mounted(slow_disk.compile_into(own), model, own / "disk", 8192))
            cluster = stack.enter_context(running(build, own / "cluster", single=True, disk=disk))
            cluster.folder.chmod(0o755)
            results[build.name] = measure(cluster, disk, options)
    save_json(options.json, results)
    return 0
