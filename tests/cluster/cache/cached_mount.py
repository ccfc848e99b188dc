"""Test helpers for a mount with a disk cache: mounting it, reading through it, and counting its traffic."""

import mmap
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
import urllib.request
from typing import Any

from support.cluster_site import MIB, Site
from support.dev_cluster import free_address, worker_of

BLOCK = 4096
BLOCKS_AT = 260 << 10  # the offset at which the cached blocks begin in a cache file (a segment)


def run(*words: object) -> None:
    subprocess.run(list(map(str, words)), stdout=subprocess.DEVNULL, check=True)


def read(path: pathlib.Path, offset: int = 0, size: int = 1 << 40) -> bytes:
    """Reads with O_DIRECT, so that every byte comes from the mount and not from the kernel's page cache.

    The buffer is page-aligned, since an unaligned one would make the kernel split requests in the middle of blocks.
    """
    with open(os.open(path, os.O_RDONLY | os.O_DIRECT), "rb", buffering=0) as file, mmap.mmap(-1, MIB) as buffer:
        pieces = []
        while size and (got := os.preadv(file.fileno(), [memoryview(buffer)[:size]], offset)):
            pieces.append(buffer[:got])
            offset, size = offset + got, size - got
        return b"".join(pieces)


class CachedMount:
    def __init__(self, site: Site, cache: pathlib.Path, size: str = "64M", *flags: object) -> None:
        self.site, self.cache, self.flags = site, cache, flags
        self.mount(size)

    def mount(self, size: str) -> None:
        self.size, self.http = size, free_address()
        words = f"nosharecache,cache={self.cache},cache_size={size},http={self.http}"
        self.at = self.site.new_mount("-o", words, *self.flags)

    def unmount(self) -> None:
        self.site.run("umount", self.at, seconds=60)
        # End the process explicitly: a copy of the mount in another test's mount namespace could keep it running.
        self.site.stop(self.at.name)

    def remount(self, size: str = "") -> None:
        self.settle()
        self.unmount()
        self.mount(size or self.size)

    def ask(self, verb: str, name: str = "", *flags: str) -> Any:
        return self.site.ask("cache", verb, self.at / name, *flags)["paths"][0]

    def settle(self) -> None:
        """Waits until the blocks read so far are stored in the cache. `shoal cache show` on any file waits for that."""
        self.ask("show", "settle")

    def metric(self, name: str) -> int:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{self.http}/metrics") as page:
            return int(float(re.findall(rf"^shoal_client_{name} (\S+)", page.read().decode(), re.M)[0]))

    def fetched(self) -> int:
        """Returns the bytes of file data that the mount has read from the chunkservers."""
        return self.metric("read_bytes_total")

    def worker(self) -> int:
        return worker_of(self.site.pid(self.at.name))

    def received(self) -> int:
        """Returns all bytes, data or not, that the mount's worker process has received on its open TCP connections."""
        sockets = subprocess.check_output(["ss", "-tinpHO"], text=True).splitlines()
        own = f"pid={self.worker()},"
        return sum(int(count) for line in sockets if own in line for count in re.findall(r"bytes_received:(\d+)", line))

    def segments(self) -> list[pathlib.Path]:
        return sorted(self.cache.glob("shoal-cache-*.*"))

    def disk_bytes(self) -> int:
        return sum(file.stat().st_blocks * 512 for file in self.segments())

    def log(self) -> str:
        return self.site.log(self.at.name)


class CacheCase(unittest.TestCase):
    """A base class whose tests share a cluster, and `plain`, a mount without a disk cache."""

    site: Site
    plain: pathlib.Path
    disk: pathlib.Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.disk = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="shoal-")))
        if os.geteuid() == 0:  # use tmpfs: the cache would bypass a real disk that other tests make slow
            run("mount", "-t", "tmpfs", "none", cls.disk)
            cls.addClassCleanup(run, "umount", "--lazy", cls.disk)
        cls.site = cls.enterClassContext(Site(3))
        cls.plain = cls.site.new_mount()
        (cls.plain / "settle").write_bytes(b"x")

    def setUp(self) -> None:
        self.name = self._testMethodName
        self.cache, self.here = self.disk / self.name, self.plain / self.name
        self.here.mkdir()

    def mount(self, size: str = "64M", *flags: object) -> CachedMount:
        return CachedMount(self.site, self.cache, size, *flags)

    def assert_reads(self, mount: CachedMount, name: str, data: bytes, fetched: int | None = None) -> None:
        """Asserts that the file has `data`, and that exactly `fetched` bytes, if given, come from the chunkservers."""
        before = mount.fetched()
        self.assertTrue(read(mount.at / self.name / name) == data, name)
        if fetched is not None:
            self.assertEqual(mount.fetched() - before, fetched, name)
            mount.settle()
