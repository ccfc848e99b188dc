#!/usr/bin/env python3
"""While a right copy exists, it is neither deleted, overwritten nor ignored: good_copies.py BIN [unittest's arguments]"""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from dev_cluster import Cluster, await_that  # noqa: E402

PROGRAMS = pathlib.Path(sys.argv[1]).absolute()
BLOCK = 4096
TABLE = 3 * BLOCK  # in a replica file


class Site(Cluster):
    """A cluster with one file, d/f, until the end of the `with`."""

    def __init__(self, chunkservers: int, replicas: int = 3, **settings: str) -> None:
        self.own = pathlib.Path(tempfile.mkdtemp(prefix="shoal-good-"))
        super().__init__(PROGRAMS, self.own / "cluster", 1, chunkservers)
        self.replicas, self.settings, self.content = replicas, settings, b""

    def __enter__(self) -> "Site":
        self.create(replicas=self.replicas)
        config = self.folder / "etc/metaserver.conf"
        for name, value in self.settings.items():
            key = name.replace("_", "-")
            config.write_text(re.sub(f"(?m)^{key} =.*$", "", config.read_text()) + f"{key} = {value}\n")
        self.restart("metaserver")
        await_that("all is well", self.is_well)
        self.must("mkdir", "shoal:/d")
        return self

    def __exit__(self, failure: object, *unused: object) -> None:
        if failure:
            print(self.shoal("health").stdout, *self.log("metaserver").splitlines()[-40:], sep="\n")
        self.shoal("dev", "wipe", "--dir", str(self.folder))
        shutil.rmtree(self.own)

    def must(self, *words: object) -> str:
        done = self.shoal(*map(str, words))
        assert done.returncode == 0, done.stdout
        return done.stdout

    def json(self, *words: str) -> Any:
        return json.loads(self.shoal(*words, "--json").stdout)

    def restart(self, *servers: str) -> None:
        self.stop(*servers)
        self.start(*servers)

    def write(self, size: int, at: int = 0) -> None:
        mount, new = self.mount("30s"), os.urandom(size)
        assert mount
        try:
            with open(mount / "d/f", "r+b" if self.content else "wb", buffering=0) as file:
                os.pwrite(file.fileno(), new, at)
                os.fsync(file.fileno())
        finally:
            self.must("umount", mount)
        self.content = self.content[:at] + new + self.content[at + size :]

    def read(self, path: str = "d/f") -> bytes | None:
        """None if the read fails or waits."""
        words = ["cat", f"shoal:/{path}", f"--config={self.folder}/shoal.conf"]
        try:
            done = subprocess.run([self.programs / "shoal", *words], capture_output=True, timeout=3)
        except subprocess.TimeoutExpired:
            return None
        assert done.returncode in (0, 1), done.stderr
        return done.stdout if done.returncode == 0 else None

    def await_content(self, content: bytes | None = None, path: str = "d/f") -> None:
        def is_readable() -> bool:
            read = self.read(path)
            assert read in (None, content or self.content), f"{path} has wrong bytes"
            return read is not None

        await_that(f"{path} can be read", is_readable)

    def holders(self, kind: str = "replicas") -> list[str]:
        return [one["name"] for one in self.json("stat", "shoal:/d/f")["chunks"][0].get(kind, [])]

    def await_replacements(self, gone: list[str], count: int, kind: str = "replicas") -> list[str]:
        await_that("the repair", lambda: len(now := self.holders(kind)) == count and not set(now) & set(gone))
        return self.holders(kind)

    def files(self, server: str) -> list[pathlib.Path]:
        return list((self.folder / server).glob("chunks/*/*"))

    def flip(self, server: str, block: int) -> None:
        with open(self.files(server)[0], "rb") as file:
            offset = file.read(4 << 20).index(self.content[block * BLOCK :][:BLOCK])
        self.damage(server, offset, bytes([self.content[block * BLOCK] ^ 1]))

    def damage(self, server: str, offset: int, data: bytes) -> None:
        """As a disk does it: the file's modification time stays."""
        (path,) = self.files(server)
        before = path.stat()
        with open(path, "r+b") as file:
            os.pwrite(file.fileno(), data, offset)
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    def unplug(self, *servers: str) -> None:
        for server in servers:
            (self.folder / server).rename(self.own / f"{server}.away")

    def plug(self, *servers: str) -> None:
        self.stop(*servers)
        for server in servers:
            shutil.rmtree(self.folder / server, ignore_errors=True)
            (self.own / f"{server}.away").rename(self.folder / server)

    def restore(self, backup: str) -> None:
        self.stop("metaserver")
        self.must("meta", "restore", self.own / backup, "--to", self.folder / "metaserver", "--move-aside")
        self.start("metaserver")

    def await_deletions(self) -> None:
        """Those that were ordered before, as a later one shows."""
        before = set(self.files("chunkserver-1"))
        (self.own / "marker").write_bytes(os.urandom(100_000))
        self.must("cp", self.own / "marker", "shoal:/marker")
        (marker,) = set(self.files("chunkserver-1")) - before
        self.must("rm", "shoal:/marker")
        await_that("the marker is deleted", lambda: not marker.exists())


class AbsentCopies(unittest.TestCase):
    def test_disks_that_return_outlive_the_last_one(self) -> None:
        for last_dies_first in (False, True):
            with self.subTest(last_dies_first=last_dies_first), Site(3, copy_rate="16KiB") as site:
                site.write(2 << 20)
                *away, last = site.chunkservers
                site.unplug(*away)
                site.await_replacements(away, 1)
                site.plug(*away)
                if not last_dies_first:
                    site.start(*away)
                site.stop(last)
                if last_dies_first:
                    site.start(*away)
                site.await_content()
                site.await_replacements([last], 2)  # far sooner than by a copy
                site.write(10)
                site.await_content()
                site.must("meta", "check")

    def test_outdated_copies_give_the_block_that_repair_has_lost(self) -> None:
        with Site(5, grace="2s") as site:
            site.write(1 << 20)
            *away, last = site.holders()
            site.stop(last, *away)
            site.flip(last, block=7)
            site.start(last)
            site.await_replacements(away, 3)
            site.write(BLOCK)
            site.restart("metaserver")
            await_that("the loss is told", lambda: "CHUNKS_LOST" in site.shoal("health").stdout)
            site.start(*away)
            site.await_content()
            await_that("all is well", site.is_well)
            await_that("three copies are left", lambda: sum(len(site.files(one)) for one in site.chunkservers) == 3)
            site.must("scrub")

    def test_copies_that_return_heal_a_lost_page_of_checksums(self) -> None:
        with Site(5, grace="2s") as site:
            site.write(1 << 20)
            *away, last = site.holders()
            site.stop(last, *away)
            site.damage(last, TABLE, os.urandom(BLOCK))
            site.start(last)
            site.await_replacements(away, 3)
            site.start(*away)
            site.await_content()

    def test_a_replaced_copy_is_recalled_and_its_server_is_not_removed(self) -> None:
        with Site(3, replicas=2, grace="2s") as site:
            site.write(100_000)
            first = site.holders()[0]
            site.stop(first)
            site.stop(*site.await_replacements([first], 2))
            self.assertIn("former copies", site.shoal("remove", first).stdout)
            site.start(first)
            site.await_content()

    def test_a_copy_that_has_missed_a_write_is_used_only_on_request(self) -> None:
        with Site(3) as site:
            site.write(100_000)
            old, (first, *others) = site.content, site.chunkservers
            site.stop(first)
            site.write(10)
            site.stop(*others)
            site.start(first)
            self.assertIn("no old copy was accepted", site.shoal("scrub", "--accept-old", "--wait=0s").stdout)
            for other in others:
                site.must("remove", other, "--force")
            self.assertIsNone(site.read())
            self.assertIn("may lack the latest writes", site.shoal("scrub", "--accept-old").stdout)
            site.await_content(old)

    def test_a_replaced_part_is_recalled(self) -> None:
        with Site(7, grace="2s") as site:
            site.write(4 << 20)
            site.must("policy", "set", "shoal:/d", "--code", "4+2", "--after", "0s", "--recursive")
            first, *others = site.await_replacements([], 6, "parts")
            site.stop(first)
            (successor,) = set(site.await_replacements([first], 6, "parts")) - set(others)
            site.stop(successor, *others[:2])
            site.start(first)
            site.await_content()

    def test_fewer_copies_are_kept_only_once_they_are_known_to_be_whole(self) -> None:
        with Site(3) as site:
            site.write(1 << 20)
            for block, server in enumerate(site.chunkservers):
                site.flip(server, block + 3)
            site.must("replicas", "set", "1", "shoal:/d/f")
            await_that("one copy is left", lambda: sum(len(site.files(one)) for one in site.chunkservers) == 1)
            site.await_content()


class OldImage(unittest.TestCase):
    """One server returns from an old image, while the others start without the disks that have the file."""

    def setUp(self) -> None:
        self.site = site = self.enterContext(Site(3))
        first, *self.others = site.chunkservers
        site.write(100_000)
        self.old = site.content
        with site.frozen(first):
            shutil.copytree(site.folder / first, site.own / f"{first}.away")
        site.write(100_000)
        for server in self.others:  # a second disk, which keeps the server's identity
            (site.own / server).mkdir()
            with open(site.folder / f"etc/{server}.conf", "a") as config:
                config.write(f"data = {site.own / server}\n")
        site.restart(*self.others)
        site.stop(*self.others)
        site.plug(first)
        site.unplug(*self.others)
        for server in self.others:
            (site.folder / server).mkdir()
        site.start(*site.chunkservers)
        self.assertTrue(site.read() is None, "old bytes were read")
        await_that("health says what to do", lambda: "mount the missing disks" in site.shoal("health").stdout)

    def test_it_waits_for_those_disks(self) -> None:
        self.site.plug(*self.others)
        self.site.start(*self.others)
        self.site.await_content()
        await_that("all is well", self.site.is_well)

    def test_the_operator_can_give_them_up(self) -> None:
        self.assertIn("may lack the latest writes", self.site.shoal("scrub", "--accept-old").stdout)
        self.site.await_content(self.old)
        await_that("all is well", self.site.is_well)


class Backups(unittest.TestCase):
    def test_a_copy_that_was_made_since_counts(self) -> None:
        with Site(3, grace="2s") as site:
            *first, third = site.chunkservers
            site.stop(third)
            site.write(100_000)
            site.must("meta", "backup", site.own / "1")
            site.start(third)
            site.await_replacements([], 3)
            site.stop(*first)
            site.restore("1")
            site.await_content()

    def test_a_snapshot_does_not_spoil_them(self) -> None:
        for deleted_first in (True, False):
            with self.subTest(deleted_first=deleted_first), Site(3) as site:
                site.write(2 << 20)
                old = site.content
                site.must("snapshot", "create", "shoal:/d", "s")
                if deleted_first:
                    site.must("snapshot", "delete", "shoal:/d", "s")
                site.must("meta", "backup", site.own / "1")
                site.write(2, at=len(old))
                if not deleted_first:
                    site.must("snapshot", "delete", "shoal:/d", "s")
                site.await_deletions()
                site.must("meta", "check")
                site.restore("1")
                site.await_content(old)

    def test_chunks_are_kept_no_longer_than_scheduled_backups(self) -> None:
        backups = self.enterContext(tempfile.TemporaryDirectory())
        with Site(3, backup=backups, backup_every="2s", backup_keep="3", keep_unknown="5s") as site:
            site.write(100_000)
            site.must("snapshot", "create", "shoal:/d", "s")
            site.must("snapshot", "delete", "shoal:/d", "s")
            site.restart("metaserver")
            site.write(2)
            self.assertIn("a metadata backup may need it", site.shoal("meta", "unknown").stdout)
            await_that("the old chunk is deleted", lambda: len(site.files("chunkserver-1")) == 1)

    def test_a_write_after_a_restore_spares_the_snapshots_of_a_newer_one(self) -> None:
        with Site(3) as site:
            site.write(100_000)
            old = site.content
            site.must("meta", "backup", site.own / "1")
            site.must("snapshot", "create", "shoal:/d", "s")
            site.must("meta", "backup", site.own / "2")
            site.restore("1")
            site.write(10)
            site.await_content()
            site.await_deletions()
            site.restore("2")
            site.await_content(old, "d/.snapshots/s/f")
            self.assertNotIn("a power failure lost", site.log("metaserver"))


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
