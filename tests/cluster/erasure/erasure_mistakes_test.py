"""Tests an administrator's common mistakes with storage policies and server classes, and the advice that shoal
gives."""

import time
import unittest

from support.cluster_site import MIB, Site, content, write
from support.wait import await_that

DATA = content(2 * MIB)


class Typing(unittest.TestCase):
    site: Site

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = cls.enterClassContext(Site(4))

    def setUp(self) -> None:
        self.top = f"shoal:/{self._testMethodName}"
        self.file = f"{self.top}/file"
        self.site.run("mkdir", self.top)
        self.site.put(self.file, DATA)

    def refusal(self, flags: str) -> str:
        done = self.site.command(("policy", "set", self.top, *flags.split()), 60)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def test_a_directory_without_a_policy_leaves_those_below_alone(self) -> None:
        self.site.code(self.file)
        for words in ["show"], ["apply", "--wait"]:
            self.assertNotIn("--recursive", self.site.run("policy", *words, self.top))
        self.assertIn("no policy to pass on", self.refusal("--recursive"))
        self.assertEqual(self.site.ask("stat", self.file)["policy"]["code"], "4+2")

    def test_recursive_is_forgotten(self) -> None:
        self.site.run("policy", "set", self.top, "--code", "4+2")
        self.assertIn("policy: none", self.site.run("why", self.file))
        self.assertIn("one that has none stays", self.site.run("policy", "apply", self.top))
        self.site.run(*self.site.run("policy", "show", self.top).partition(": shoal ")[2].splitlines()[0].split())
        self.site.apply(self.top)
        self.assertEqual(self.site.shapes(self.file), ["2+2"])

    def test_an_age_without_a_unit(self) -> None:
        self.assertIn("7d is days", self.refusal("--code 4+2 --after 7"))

    def test_more_copies_than_servers(self) -> None:
        self.assertIn("the cluster has 4: add 1", self.refusal("--copies 5"))

    def test_a_mistyped_class(self) -> None:
        for server in "chunkserver-1", "chunkserver-2":
            self.assertNotIn("No other", self.site.run("class", server, "ssd"))
        self.assertIn("the others have: ssd", self.site.run("class", "chunkserver-3", "sdd"))
        self.assertIn("--copies 2, which survives 1 failure", self.refusal("--hot ssd"))
        self.assertNotIn("--copies", self.refusal("--hot sdd"))

    def test_apply_outside_the_hours(self) -> None:
        site, hour = self.site, time.localtime().tm_hour
        # Add files, so that converting them takes longer than the balancer's search for moves. `rebalance start` must
        # let all conversions finish, although it is outside the allowed hours.
        for name in "ab":
            site.put(f"{self.top}/{name}", DATA)
        site.run("rebalance", "set", "--rate=1MiB/s", f"--window={(hour + 3) % 24:02}:00-{(hour + 4) % 24:02}:00")
        self.addCleanup(site.run, "rebalance", "set", "--rate=64MiB/s", "--window=always")
        advice = self.refusal("--code 2+2 --after 0 --recursive --wait")
        site.run("rebalance", "start")
        site.apply(self.top)
        self.assertIn("shoal rebalance start", advice)
        thaw = "policy", "set", self.file, "--code=none", "--dry-run"
        await_that("the hours count again", lambda: "outside the hours" in site.run(*thaw))


class Machines(unittest.TestCase):
    def test_damaged_metadata_is_repaired(self) -> None:
        with Site(4) as site:
            site.put("shoal:/file", DATA)
            site.code("shoal:/")
            site.put("shoal:/later", DATA)
            site.restart("metaserver")  # makes LevelDB write its log into a table file, which is zeroed below
            table = max(site.folder.glob("metaserver/db/*.ldb"))
            site.run("meta", "backup", site.top / "backup")
            site.apply("shoal:/later")
            parts = {path: site.parts(path) for path in ("shoal:/file", "shoal:/later")}
            site.stop("metaserver")
            write(table, bytes(table.stat().st_size))
            said = site.run("meta", "repair", site.top / "backup", "--dir", site.folder / "metaserver")
            self.assertRegex(said, r"and [1-9]\d* records were taken")
            site.restart("metaserver")
            site.await_sound()
            for path, before in parts.items():
                self.assertEqual((site.parts(path), site.ask("stat", path)["policy"]["code"]), (before, "4+2"))
                self.assertTrue(site.read(path) == DATA)

    def test_a_dead_server_is_drained(self) -> None:
        with Site(5, settings={"grace": "1s"}) as site:
            site.put("shoal:/file", DATA)
            site.code("shoal:/")
            site.stop("chunkserver-1")
            await_that("it is short", lambda: "or add a machine" in site.shoal("health").stdout)
            advice = site.shoal("health").stdout
            forecast = site.ask("policy", "apply", "shoal:/", "--dry-run")["forecast"]
            site.run("drain", "chunkserver-1", "--wait")
            self.assertEqual(site.shapes("shoal:/file"), ["2+2"])
            states = {server["name"]: server["state"] for server in site.ask("rebalance", "status")["servers"]}
            self.assertEqual(states["chunkserver-1"], "away")
            site.run("remove", "chunkserver-1")
            self.assertIn("shoal drain", advice)
            self.assertEqual(forecast["failures_survived"], 1)
