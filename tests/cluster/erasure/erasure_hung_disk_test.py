"""Tests writes to erasure-coded, cloned and ordinary files while a chunkserver's disk hangs, simulated by fsfreeze."""

import concurrent.futures
import contextlib
import os
import subprocess
import unittest
from collections.abc import Iterator

from erasure_survey_test import checks
from support.cluster_site import MIB, Site, content, write
from support.wait import await_that

OLD, NEW = content(2 * MIB), content(MIB, "new")
NAMES = ("plain", "clone", "coded")


def run(*words: object) -> None:
    subprocess.run(list(map(str, words)), stdout=subprocess.DEVNULL, check=True)


@unittest.skipUnless(os.geteuid() == 0, "loop devices need root")
class HungDisks(unittest.TestCase):
    """Uses only three chunkservers, so that each test file has a replica or part on the server whose disk hangs."""

    def setUp(self) -> None:
        self.writers = self.enterContext(concurrent.futures.ThreadPoolExecutor(8))
        # Give all servers the same capacity. Otherwise the victim's small loop device would get no new chunks, because
        # the other servers have far more room.
        site = Site(3, capacity="4GiB", settings={"disk-timeout": "5s", "grace": "10min"})
        self.site = self.enterContext(site)
        self.victim = site.chunkservers[0]
        site.stop(self.victim)
        self.move_to_own_disk()
        site.callback(site.kill, self.victim)
        site.start(self.victim)
        site.await_well()
        self.mount = site.new_mount("--timeout=90s")
        for name in ("plain", "original", "coded"):
            write(self.mount / name, OLD)
        site.run("clone", self.mount / "original", self.mount / "clone")
        site.code(self.mount / "coded", "2+1", "--less-safe")

    def move_to_own_disk(self) -> None:
        at, before, image = self.site.folder / self.victim, self.site.top / "before", self.site.top / "image"
        at.rename(before)
        at.mkdir()
        run("mkfs.ext4", "-q", "-J", "size=4", "-E", "lazy_itable_init,lazy_journal_init", image, "6G")
        run("mount", "-o", "loop,noinit_itable", image, at)
        self.site.callback(run, "umount", "--lazy", at)
        run("cp", "-aT", before, at)

    @contextlib.contextmanager
    def hung(self) -> Iterator[None]:
        run("fsfreeze", "--freeze", self.site.folder / self.victim)
        try:
            yield
        finally:
            run("fsfreeze", "--unfreeze", self.site.folder / self.victim)

    def victim_is(self) -> tuple[str, str]:
        server = next(one for one in self.site.ask("servers")["servers"] if one["name"] == self.victim)
        return server["state"], " ".join(disk["state"] for disk in server["disks"])

    def rewrite(self, name: str) -> concurrent.futures.Future[subprocess.CompletedProcess[bytes]]:
        """Starts overwriting the first MiB of the file with dd. If the test had the file open itself, each command that
        it starts would close the inherited descriptor, and could block there until the write ends."""
        line = ["dd", f"of={self.mount / name}", "bs=1M", "iflag=fullblock", "conv=notrunc,fsync", "status=none"]
        return self.writers.submit(lambda: subprocess.run(line, input=NEW, check=True))

    def assert_rewritten(self, *names: str) -> None:
        for name in names:
            self.assertTrue(self.site.read(f"shoal:/{name}") == NEW + OLD[MIB:], name)

    def test_writes_go_on_without_the_server_until_its_disk_answers(self) -> None:
        site = self.site
        with self.hung():
            for writer in [self.rewrite(name) for name in NAMES]:
                writer.result(60)
            await_that("it is out of service", lambda: self.victim_is() == ("dead", "hung"))
            self.assertIn("DISK_HUNG", checks(site))
            self.assertIn(self.victim, site.run("events", "--kind", "disk-hung"))
            self.assertGreater(site.metric(self.victim, "shoal_chunkserver_disk_stalled_seconds"), 5)
            self.assertNotIn(f"start {self.victim} again", site.shoal("health").stdout)
            self.assert_rewritten(*NAMES)
        site.await_sound()
        site.stop(*site.chunkservers[1:])
        self.assert_rewritten(*NAMES)
        self.assertTrue(site.read("shoal:/original") == OLD)

    def test_the_server_stays_in_service_while_another_is_down(self) -> None:
        site, other = self.site, self.site.chunkservers[1]
        site.stop(other)
        with self.hung():
            writer = self.rewrite("plain")
            await_that("it is noticed", lambda: "DISK_HUNG" in checks(site))
            self.assertEqual(self.victim_is(), ("live", "hung"))
            self.assertTrue(site.read("shoal:/coded") == OLD)
            site.start(other)
            writer.result(80)
        site.await_sound()
        self.assert_rewritten("plain")

    def test_the_server_is_taken_back_when_it_is_needed(self) -> None:
        site, other = self.site, self.site.chunkservers[1]
        with self.hung():
            for writer in [self.rewrite(name) for name in ("plain", "clone")]:
                writer.result(60)
            site.kill(other)
            for restarted in ([], ["metaserver"]):
                site.restart(*restarted)
                await_that("it serves", lambda: self.victim_is() == ("live", "hung"))
                self.assertTrue(site.read("shoal:/coded") == OLD)
                self.assert_rewritten("plain", "clone")
        site.start(other)
        site.await_sound()
        site.await_nothing_left_over(*self.mount.iterdir())

    def test_remove_names_the_disk_as_the_way_to_keep_an_only_copy(self) -> None:
        site, single = self.site, self.mount / "single"
        single.mkdir()
        site.run("replicas", "set", 1, single)
        for number in range(200):
            write(single / str(number), OLD)
            if site.chunks(single / str(number))[0]["replicas"][0]["name"] == self.victim:
                break
        else:
            self.fail("the victim gets no chunk")
        with self.hung():
            self.rewrite("plain").result(60)
            await_that("it is out of service", lambda: self.victim_is() == ("dead", "hung"))
            self.assertIn("shoal health DISK_HUNG", site.shoal("remove", self.victim).stdout)

    def test_a_hang_is_noticed_without_a_write(self) -> None:
        with self.hung():
            # A metadata change is enough: each chunkserver records the last durable metadata transaction on its disk.
            (self.mount / "folder").mkdir()
            await_that("it is noticed", lambda: "DISK_HUNG" in checks(self.site))
        self.site.await_sound()
