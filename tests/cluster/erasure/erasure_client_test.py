"""Tests reading and changing erasure-coded files through mounts."""

import os
import pathlib
import random
import signal
import unittest

from support.cluster_site import CHUNK, MIB, Site, content, write
from support.dev_cluster import worker_of
from support.environment import SEED
from support.wait import await_that

DATA = content(3 * MIB + 12345)


def edges(path: pathlib.Path) -> list[int]:
    """Returns 0, followed by the offsets at which each range of data begins and ends. The file must end with data."""
    found = [0]
    with open(path, "rb") as file:
        while found[-1] < path.stat().st_size:
            found.append(os.lseek(file.fileno(), found[-1], os.SEEK_DATA))
            found.append(os.lseek(file.fileno(), found[-1], os.SEEK_HOLE))
    return found


def uncached(path: pathlib.Path, offset: int = 0, size: int = len(DATA)) -> bytes:
    """Reads after dropping the file's pages from the kernel's cache. The mount may still use cached chunk locations."""
    with open(path, "rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return os.pread(file.fileno(), size, offset)


class CodedFiles(unittest.TestCase):
    site: Site
    mounts: list[pathlib.Path]

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = cls.enterClassContext(Site(6))
        cls.mounts = [cls.site.new_mount(), cls.site.new_mount()]

    def setUp(self) -> None:
        self.name = self.id().rpartition(".")[2]
        self.path = f"shoal:/{self.name}"
        self.here, self.there = (mount / self.name for mount in self.mounts)
        self.here.write_bytes(DATA)

    def code(self) -> None:
        self.site.code(self.path)
        self.assertEqual(set(self.site.shapes(self.path)), {"4+2"})

    def test_holes_stay_holes_in_reads_seeks_and_copies(self) -> None:
        write(self.here, b"island", 20 * MIB)
        write(self.here, DATA, CHUNK + 8192)
        wanted, layout = self.here.read_bytes(), edges(self.here)
        self.code()
        self.assertEqual(edges(self.there), layout)
        dice = random.Random(SEED)
        for edge in layout * 3:
            at, size = max(0, edge - dice.randrange(MIB)), dice.randrange(2 * MIB)
            self.assertTrue(uncached(self.there, at, size) == wanted[at : at + size], (at, size))
        copy = self.there.with_name("copy")
        with open(self.there, "rb") as source, open(copy, "wb") as target:
            while os.copy_file_range(source.fileno(), target.fileno(), 2 * CHUNK):
                pass
        self.assertTrue(copy.read_bytes() == wanted)
        self.assertEqual(edges(copy), layout)
        self.assertEqual(self.site.shapes(self.path), ["4+2"] * 2)

    def test_no_mount_reads_an_old_form(self) -> None:
        wanted = bytearray(DATA)
        for turn in range(4):
            self.code()
            # On odd turns, chmod makes both mounts fetch the locations of the new parts. On even turns, they still have
            # the outdated locations of the replicas.
            if turn % 2:
                os.chmod(self.here, 0o600)
                os.chmod(self.there, 0o644)
            self.assertTrue(uncached(self.here) == uncached(self.there) == wanted)
            if turn < 2:
                write(self.here, b"changed", turn * MIB)
                wanted[turn * MIB : turn * MIB + 7] = b"changed"
            else:
                cut = len(DATA) - turn * 5000
                os.truncate(self.here, cut)
                os.truncate(self.here, len(DATA))
                wanted[cut:] = bytes(len(DATA) - cut)
            self.assertTrue(uncached(self.here) == uncached(self.there) == wanted)

    def test_replicas_serve_no_reads_once_the_chunk_is_coded(self) -> None:
        """After coding, the old replica files stay on disk for some seconds. They must refuse reads, because a writer
        may change the chunk in that time."""
        self.site.run("policy", "set", self.path, "--code=4+2", "--after=1d", "--wait")
        # Keep the file open, so that the mount keeps the replica locations. It forgets those of a closed file after 30
        # s, and coding may take longer on a busy machine.
        self.enterContext(open(self.there, "rb"))
        self.assertTrue(uncached(self.there) == DATA)
        self.site.apply(self.path)
        # The replicas are told to refuse reads only once the chunk's new record is durable, so wait for the end of the
        # conversion.
        await_that("the conversion ends", lambda: "its conversion is running" not in self.site.run("why", self.path))
        self.assertTrue(uncached(self.there) == DATA)
        refusal = f"chunk {self.site.chunks(self.path)[0]['chunk_hex']} could not be read"
        await_that("the replicas have refused", lambda: refusal in self.site.log(self.there.parent.name))

    def test_a_late_fsync_thaws_nothing(self) -> None:
        self.code()
        chunk = f"{self.site.chunks(self.path)[0]['chunk']:016x}"
        await_that("the replicas are gone", lambda: all(file.stem != chunk for file in self.site.left_over(self.path)))
        write(self.here, b"")
        write(self.there, b"")
        self.assertEqual(self.site.shapes(self.path), ["4+2"])
        self.assertTrue(uncached(self.here) == DATA)

    def test_a_client_key_decodes_and_has_the_damage_repaired(self) -> None:
        self.code()
        key = self.site.top / "reader.key"
        key.touch(0o600)
        key.write_text(self.site.run("key", "client", "reader", "--read-only"))
        mount = self.site.new_mount(f"--key={key}")
        for part in range(1, 7):
            self.site.damage(self.path, part, block=part // 2)
        self.assertTrue((mount / self.name).read_bytes() == DATA)
        await_that("part 1 is repaired", lambda: DATA[:4096] in self.site.part_file(self.path, 1).read_bytes())

    def test_two_servers_hang(self) -> None:
        self.code()
        servers = self.site.parts(self.path)
        self.assertTrue(uncached(self.there) == DATA)
        with self.site.frozen(servers[1]), self.site.frozen(servers[5]):
            self.assertTrue(uncached(self.there) == DATA)
        self.site.await_well()

    def test_the_successor_of_a_crashed_mount_reads_and_thaws(self) -> None:
        self.code()
        with open(self.there, "r+b", buffering=0) as file:
            os.kill(worker_of(self.site.pid(self.there.parent.name)), signal.SIGKILL)
            self.assertTrue(file.read() == DATA)
            file.write(b"more")
        self.assertTrue(self.here.read_bytes() == DATA + b"more")
