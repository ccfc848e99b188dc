"""Checks that an up-to-date copy of a chunk is not deleted, overwritten or ignored while it is needed, when disks go
away and return or the metadata is restored."""

import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

from support.cluster_site import Site
from support.wait import await_that, holds_within


class OneFile(Site):
    """A cluster with one file, d/f."""

    def __init__(self, chunkservers: int, replicas: int = 3, **settings: str) -> None:
        super().__init__(chunkservers, replicas=replicas, settings={k.replace("_", "-"): v for k, v in settings.items()})
        self.content = b""

    def __enter__(self) -> "OneFile":
        self.run("mkdir", "shoal:/d")
        return self

    def write(self, size: int, at: int = 0) -> None:
        mount, new = self.mount("30s"), os.urandom(size)
        assert mount
        try:
            with open(mount / "d/f", "r+b" if self.content else "wb", buffering=0) as file:
                os.pwrite(file.fileno(), new, at)
                os.fsync(file.fileno())
        finally:
            self.run("umount", mount)
        self.content = self.content[:at] + new + self.content[at + size :]

    def try_read(self, path: str = "d/f") -> bytes | None:
        """Returns the file's content, or None if the read fails or takes more than 3 s."""
        words = ["cat", f"shoal:/{path}", f"--config={self.folder}/shoal.conf"]
        try:
            done = subprocess.run([self.programs / "shoal", *words], capture_output=True, timeout=3)
        except subprocess.TimeoutExpired:
            return None
        assert done.returncode in (0, 1), done.stderr
        return done.stdout if done.returncode == 0 else None

    def await_content(self, content: bytes | None = None, path: str = "d/f") -> None:
        def is_readable() -> bool:
            read = self.try_read(path)
            assert read in (None, content or self.content), f"{path} has wrong bytes"
            return read is not None

        await_that(f"{path} can be read", is_readable)

    def holders(self) -> list[str]:
        return [one["name"] for one in self.ask("stat", "shoal:/d/f")["chunks"][0]["replicas"]]

    def await_replacements(self, gone: list[str], count: int) -> list[str]:
        await_that("the repair", lambda: len(now := self.holders()) == count and not set(now) & set(gone))
        return self.holders()

    def files(self, server: str) -> list[pathlib.Path]:
        return list((self.folder / server).glob("chunks/*/*"))

    def unplug(self, *servers: str) -> None:
        for server in servers:
            (self.folder / server).rename(self.top / f"{server}.away")

    def plug(self, *servers: str) -> None:
        self.stop(*servers)
        for server in servers:
            shutil.rmtree(self.folder / server, ignore_errors=True)
            (self.top / f"{server}.away").rename(self.folder / server)

    def restore(self, backup: str) -> None:
        self.stop("metaserver")
        self.run("meta", "restore", self.top / backup, "--to", self.folder / "metaserver", "--move-aside")
        self.start("metaserver")

    def await_deletions(self) -> None:
        """Waits for the replica deletions ordered so far. To tell when they are done, it deletes a new marker file and
        waits until that file's replica is gone from chunkserver-1."""
        self.put("shoal:/marker", os.urandom(100_000))
        name = self.chunks("shoal:/marker")[0]["chunk_hex"]

        def is_stored() -> bool:
            return any(file.stem == name for file in self.files("chunkserver-1"))

        await_that("the marker is stored", is_stored)
        self.run("rm", "shoal:/marker")
        # If the cluster has just backed its metadata up, the marker is kept until the next backup.
        if not holds_within(20, lambda: not is_stored()):
            assert self.deletes_until(lambda: not is_stored()), "the marker is not deleted"


class AbsentCopies(unittest.TestCase):
    def test_disks_that_return_outlive_the_last_one(self) -> None:
        """Two unplugged disks return, and then the only other server stops. Their replicas must be used again.
        tests/sim/scripted/retired_cases.py has related cases."""
        with OneFile(3, copy_rate="16KiB") as site:
            site.write(2 << 20)
            *away, last = site.chunkservers
            site.unplug(*away)
            site.await_replacements(away, 1)
            site.plug(*away)
            site.start(*away)
            site.stop(last)
            site.await_content()
            site.await_replacements([last], 2)  # the returned replicas must be reused: a copy would take 128 s
            site.write(10)
            site.await_content()
            site.run("meta", "check")


class OldImage(unittest.TestCase):
    """One chunkserver starts from an old image of its disk. The other two start without the disks that hold the current
    version of the file."""

    def setUp(self) -> None:
        self.site = site = self.enterContext(OneFile(3))
        first, *self.others = site.chunkservers
        site.write(100_000)
        self.old = site.content
        with site.frozen(first):
            shutil.copytree(site.folder / first, site.top / f"{first}.away")
        site.write(100_000)
        for server in self.others:  # add a second disk, so that the server keeps its identity without the first
            (site.top / server).mkdir()
            with open(site.folder / f"etc/{server}.conf", "a") as config:
                config.write(f"data = {site.top / server}\n")
        site.restart(*self.others)
        site.stop(*self.others)
        site.plug(first)
        site.unplug(*self.others)
        for server in self.others:
            (site.folder / server).mkdir()
        site.start(*site.chunkservers)
        self.assertTrue(site.try_read() is None, "old bytes were read")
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
        with OneFile(3, grace="2s") as site:
            *first, third = site.chunkservers
            site.stop(third)
            site.write(100_000)
            site.run("meta", "backup", site.top / "1")
            site.start(third)
            site.await_replacements([], 3)
            site.stop(*first)
            site.restore("1")
            site.run("remove", first[0], "--force")
            site.await_content()

    def test_a_snapshot_does_not_spoil_them(self) -> None:
        for deleted_first in (True, False):
            with self.subTest(deleted_first=deleted_first), OneFile(3) as site:
                site.write(2 << 20)
                old = site.content
                site.run("snapshot", "create", "shoal:/d", "s")
                if deleted_first:
                    site.run("snapshot", "delete", "shoal:/d", "s")
                site.run("meta", "backup", site.top / "1")
                site.write(2, at=len(old))
                if not deleted_first:
                    site.run("snapshot", "delete", "shoal:/d", "s")
                site.await_deletions()
                site.run("meta", "check")
                site.restore("1")
                site.await_content(old)

    def test_chunks_are_kept_no_longer_than_scheduled_backups(self) -> None:
        backups = self.enterContext(tempfile.TemporaryDirectory())
        with OneFile(3, backup=backups, backup_every="2s", backup_keep="3", keep_unknown="5s",
                     cluster_backup_every="2s") as site:
            site.write(100_000)
            site.run("snapshot", "create", "shoal:/d", "s")
            site.run("snapshot", "delete", "shoal:/d", "s")
            site.restart("metaserver")
            site.write(2)
            self.assertIn("a metadata backup may need it", site.shoal("meta", "unknown").stdout)
            await_that("the old chunk is deleted", lambda: len(site.files("chunkserver-1")) == 1)

    def test_a_write_after_a_restore_spares_the_snapshots_of_a_newer_one(self) -> None:
        with OneFile(3) as site:
            site.write(100_000)
            old = site.content
            site.run("meta", "backup", site.top / "1")
            site.run("snapshot", "create", "shoal:/d", "s")
            site.run("meta", "backup", site.top / "2")
            site.restore("1")
            site.write(10)
            site.await_content()
            site.await_deletions()
            site.restore("2")
            site.await_content(old, "d/.snapshots/s/f")
            self.assertNotIn("a power failure lost", site.log("metaserver"))
