"""Reads a training data set over a slow link, with and without a cache on the client's disk. Needs root.

Each pass reads all files in a new random order, with several threads. Before it, the set and the cache are dropped from
the page cache, as if they were larger than the memory. The servers' disks are in memory.

  no cache       the second pass of a mount without a cache
  first pass     with an empty cache
  second pass    in the same mount
  remounted      in a new mount, which has the cached blocks but must ask again for leases and checksums
  after warm     in a new mount, after 'shoal cache warm'

'moved' is the bytes that crossed the link towards the client, as a share of the set. The last two columns are the
processor seconds per GiB of the mount and of the chunkservers.
"""
import argparse
import json
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from bench_cluster import builds_of, declare_builds
from bench_parts import call, forget, need_root, positive, save_json, scratch
from processor_time import ProcessMeter
from shoal_peer import Shoal

MIB = 1 << 20


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--dir", help="keep the cache below this directory (default: a temporary one)")
    parser.add_argument("--mib", type=positive, default=512, help="of each set (default: 512)")
    parser.add_argument("--file-kib", type=positive, nargs="+", default=[32768, 108], metavar="KIB",
                        help="the size of the files of each set (default: 32768 108)")
    parser.add_argument("--delay", type=int, default=10, metavar="MS", help="of a round trip (default: 10)")
    parser.add_argument("--threads", type=positive, default=4, help="that read (default: 4)")
    parser.add_argument("--json", metavar="FILE")


def read_file(path: Path) -> int:
    with open(path, "rb", buffering=0) as file:
        buffer = bytearray(min(MIB, os.fstat(file.fileno()).st_size))
        return sum(iter(lambda: file.readinto(buffer), 0))


def received(shoal: Shoal) -> int:
    """Returns the number of bytes that the clients' end of the slow link has received."""
    (device,) = json.loads(call(*shoal.at_client, "ip", "-j", "-s", "link", "show", "slow"))
    return int(device["stats64"]["rx"]["bytes"])


def one_pass(shoal: Shoal, folder: Path, cache: Path, threads: int) -> dict[str, float]:
    files = list(folder.iterdir())
    random.shuffle(files)
    os.sync()
    for path in files:  # drop each from the page cache; O_DIRECT keeps the open from filling the disk cache
        fd = os.open(path, os.O_RDONLY | os.O_DIRECT)
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        os.close(fd)
    forget(cache.glob("*"))
    mount = ProcessMeter(json.loads(shoal.tool("shoal", "version", "--json", shoal.mount))["mount_pid"])
    servers = [ProcessMeter(process.pid) for name, process in shoal.processes.items() if name.startswith("chunk")]
    before, begin = received(shoal), time.monotonic()
    with ThreadPoolExecutor(threads) as pool:
        size = sum(pool.map(read_file, files))
    seconds, gib = time.monotonic() - begin, size / (1 << 30)
    return {"MiB/s": size / MIB / seconds, "moved, %": 100 * (received(shoal) - before) / size,
            "mount, s/GiB": mount.spent()[0] / gib, "servers, s/GiB": sum(one.spent()[0] for one in servers) / gib}


def measure(shoal: Shoal, kib: int, cache: Path, options: argparse.Namespace) -> dict[str, dict[str, float]]:
    assert shoal.link
    folder, plain, rows = shoal.mount / str(kib), shoal.mount_options, {}

    def remount(words: str) -> None:
        shoal.end_mount()
        shoal.mount_options = words
        shoal.mount_at(shoal.mount)

    def row(name: str) -> None:
        rows[name] = one_pass(shoal, folder, cache, options.threads)
        print(f"{kib:>10} {name:14}" + "".join(f"{value:16.2f}" for value in rows[name].values()), flush=True)

    shoal.link.set_round_trip(0)
    folder.mkdir()
    for number in range(max(options.mib * 1024 // kib, 1)):
        (folder / str(number)).write_bytes(os.urandom(kib << 10))
    remount(plain)
    one_pass(shoal, folder, cache, options.threads)
    shoal.link.set_round_trip(options.delay / 1000)
    row("no cache")
    cached = f"{plain},cache={cache},cache_size={max(2 * options.mib, kib // 512, 16)}M"
    remount(cached)
    row("first pass")
    row("second pass")
    remount(cached)
    row("remounted")
    remount(cached)
    shoal.tool("shoal", "cache", "warm", folder)
    row("after warm")
    remount(plain)
    return rows


def run(options: argparse.Namespace) -> int:
    need_root("makes network namespaces")
    with scratch("/dev/shm") as own, scratch(options.dir) as caches, ExitStack() as stack:
        shoal = Shoal(builds_of(options.bin)[0], own / "shoal", stack, linked=True)
        assert shoal.link
        shoal.link.open_windows()
        shoal.start()
        shoal.start_mount()
        print(f"{'file, KiB':>10} {'':14}{'MiB/s':>16}{'moved, %':>16}{'mount, s/GiB':>16}{'servers, s/GiB':>16}")
        result = {kib: measure(shoal, kib, caches / str(kib), options) for kib in options.file_kib}
    save_json(options.json, result)
    return 0
