"""Tests programs from a release without erasure coding in a cluster that uses it. SHOAL_OLD_BIN is their directory."""

import os
import pathlib
import subprocess
import unittest

from support.cluster_site import CHUNK, MIB, Site, content, write
from support.dev_cluster import Cluster
from support.wait import holds_within

OLD = pathlib.Path(os.environ["SHOAL_OLD_BIN"]).resolve()
DATA = content(3 * MIB + 123)
UNKNOWN = "format|which this version lacks"


def as_old(site: Site) -> Cluster:
    return Cluster(OLD, site.folder, len(site.metaservers), len(site.chunkservers))


class Clients(unittest.TestCase):
    site: Site
    mount: pathlib.Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = cls.enterClassContext(Site())
        cls.mount = cls.site.new_mount(programs=OLD)

    def setUp(self) -> None:
        self.path, self.file = f"shoal:/{self._testMethodName}", self.mount / self._testMethodName
        self.site.put(self.path, DATA)

    def code(self) -> None:
        """Codes the test's file as 4+2, and waits until its old replicas are deleted from the disks."""
        self.site.code(self.path)
        self.assertEqual(set(self.site.shapes(self.path)), {"4+2"})
        ids = {chunk["chunk_hex"] for chunk in self.site.chunks(self.path)}
        self.assertTrue(holds_within(60, lambda: not ids & {file.stem for file in self.site.left_over(self.path)}))

    def expect(self, data: bytes, suffix: str = "") -> None:
        self.assertTrue(self.site.read(self.path + suffix) == data, "a new client reads other bytes")
        self.assertTrue(pathlib.Path(f"{self.file}{suffix}").read_bytes() == data, "the old mount reads other bytes")

    def test_read_of_two_chunks(self) -> None:
        write(self.file, DATA, CHUNK)
        self.file = self.site.new_mount(programs=OLD) / self.file.name
        self.code()
        self.expect(DATA.ljust(CHUNK, b"\0") + DATA)

    def test_read_of_a_file_that_was_open_before(self) -> None:
        with open(self.file, "rb", buffering=0) as file:
            first = file.read(10)
            self.code()
            self.assertTrue(first + file.readall() == DATA)

    def test_write_append_cut_and_sync(self) -> None:
        self.code()
        write(self.file, b"new", 5)
        self.code()
        with open(self.file, "ab") as file:
            file.write(b"the end")
        self.code()
        os.truncate(self.file, len(DATA) + 3)
        self.code()
        write(self.file, b"")
        self.expect(DATA[:5] + b"new" + DATA[8:] + b"the")

    def test_cp(self) -> None:
        """Copies a coded file with cp(1), which may use SEEK_HOLE and copy_file_range instead of plain reads."""
        for number, flags in enumerate([[], ["--sparse=always"]]):
            self.code()
            subprocess.run(["cp", *flags, self.file, f"{self.file}-{number}"], check=True)
            subprocess.run(["sync", f"{self.file}-{number}"], check=True)
            self.expect(DATA, f"-{number}")

    def test_data_is_no_hole(self) -> None:
        self.code()
        with open(self.file, "rb", buffering=0) as file:
            self.assertEqual((file.seek(MIB, os.SEEK_DATA), file.seek(0, os.SEEK_HOLE)), (MIB, len(DATA)))

    def test_a_clone_stays(self) -> None:
        self.site.run("clone", self.path, f"{self.path}-clone")
        self.code()
        write(self.file, b"new")
        self.expect(b"new" + DATA[3:])
        self.expect(DATA, "-clone")

    def test_health_does_not_overlook_new_codes(self) -> None:
        self.code()
        self.site.run("policy", "pause")
        self.addCleanup(self.site.run, "policy", "resume")
        self.site.run("rack", "chunkserver-1", "other")
        self.addCleanup(self.site.run, "rack", "chunkserver-1", "--reset")
        self.assertTrue(holds_within(30, lambda: "PARTS_CROWDED" in self.site.shoal("health").stdout))
        self.assertNotIn("FEW_SERVERS", self.site.shoal("status").stdout)
        done = as_old(self.site).shoal("health")
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("PARTS_CROWDED", done.stdout)

    def test_commands(self) -> None:
        old = as_old(self.site)
        self.code()
        for words in (["fsck"], ["stat", self.path], ["scrub", self.path]):
            done = old.shoal(*words)
            self.assertEqual(done.returncode, 0, done.stdout)
        if old.shoal("cp", "--help").returncode == 0:
            for target in (str(self.site.top / "copy"), f"{self.path}-copy"):
                self.code()
                done = old.shoal("cp", self.path, target)
                self.assertEqual(done.returncode, 0, done.stdout)
            self.assertTrue((self.site.top / "copy").read_bytes() == DATA)
            self.expect(DATA, "-copy")


class Servers(unittest.TestCase):
    def refused(self, done: subprocess.CompletedProcess[str], why: str) -> None:
        self.assertGreater(done.returncode, 0, done.stdout)
        self.assertRegex(done.stdout, why)

    def upgraded(self, site: Site, *servers: str) -> None:
        site.programs = pathlib.Path(os.environ["SHOAL_BIN"])
        for server in servers:
            site.restart(server)
        site.await_well()

    def test_old_servers_get_no_parts_and_delete_none(self) -> None:
        with Site(5, programs=OLD) as site:
            old, data, backup = as_old(site), site.folder / "metaserver", str(site.top / "backup")
            before = str(site.top / "before")
            site.run("meta", "backup", before)
            self.upgraded(site, *site.servers[:-1])
            site.stop("chunkserver-5")
            site.put("shoal:/file", DATA)
            old.start("chunkserver-5")
            site.await_well()
            site.code("shoal:/", "2+2")
            self.assertEqual(sorted(site.parts("shoal:/file").values()), site.chunkservers[:4])
            site.await_nothing_left_over("shoal:/file")
            parts = site.files_on_disks()

            site.run("meta", "backup", backup)
            self.refused(old.shoal("meta", "restore", backup, "--to", str(site.top / "restored")), UNKNOWN)
            site.stop("chunkserver-1", "chunkserver-5", "metaserver")
            self.refused(old.try_start("chunkserver-1"), "format")
            self.refused(old.try_start("metaserver"), UNKNOWN)

            # An old metaserver accepts a backup from before the first policy. But chunkservers that have parts must
            # refuse that metaserver, ask for an upgrade, and delete nothing.
            data.rename(site.top / "current")
            self.assertEqual(old.shoal("meta", "restore", before, "--to", str(data)).returncode, 0)
            logged = len(site.log("chunkserver-2"))
            self.assertEqual(old.try_start("metaserver", "--keep-unknown=1s").returncode, 0)
            self.assertTrue(holds_within(30, lambda: "upgrade" in site.log("chunkserver-2")[logged:].lower()))
            self.assertFalse(holds_within(10, lambda: site.files_on_disks() != parts))
            site.stop(*site.servers)
            data.rename(site.top / "older")
            (site.top / "current").rename(data)
            site.start(*site.servers)
            self.assertTrue(site.read("shoal:/file") == DATA)

    @unittest.skipUnless((OLD / "shoal-etcd").exists(), "that version has no standbys")
    def test_the_first_policy_waits_for_the_standbys(self) -> None:
        with Site(4, 3, programs=OLD) as site:
            self.upgraded(site, *site.chunkservers, "metaserver")
            self.upgraded(site, "metaserver-2")
            if site.standbys()["primary"] != "metaserver":
                site.run("meta", "switch-to", "metaserver")
                site.await_well()
            self.refused(site.shoal("policy", "set", "shoal:/", "--code=2+2", "--after=1d"), "metaserver-3")
            self.upgraded(site, "metaserver-3")
            site.code("shoal:/", "2+2")
            site.stop("metaserver-3")
            self.refused(as_old(site).try_start("metaserver-3"), UNKNOWN)
