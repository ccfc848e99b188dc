"""Checks that a report which exceeds an internal size limit is still complete, or says that it is not.

SHOAL_TEST_CAPS lowers those limits, so that a few files exceed them. With SHOAL_LONG, one test also runs with the real
limits and over 100,000 files.
"""

import contextlib
import fcntl
import os
import pathlib
import unittest
from collections.abc import Iterator

from support.cluster_site import CHUNK, DATA_OFFSET, Site, content, write
from support.environment import long_only
from support.wait import await_that

os.environ["SHOAL_TEST_CAPS"] = "2"


@contextlib.contextmanager
def capped_site(chunkservers: int) -> Iterator[Site]:
    with Site(chunkservers) as site:
        site.restart(*site.servers)  # `shoal dev start` does not pass SHOAL_TEST_CAPS on to the servers
        site.await_well()
        yield site


def make_files(folder: pathlib.Path, count: int, size: int = 1) -> list[pathlib.Path]:
    folder.mkdir(exist_ok=True)
    files = [folder / str(n) for n in range(count)]
    for file in files:
        file.write_bytes(content(size))
    return files


class Caps(unittest.TestCase):
    def expect_the_last_file_unavailable(self, site: Site, before: int) -> None:
        mount = site.new_mount()
        make_files(mount / "many", before)
        site.run("replicas", "set", 1, mount)
        write(mount / "last", b"one copy")
        site.run("sync", mount)
        holder = site.chunks("shoal:/last")[0]["replicas"][0]["name"]
        for server in holder, next(other for other in site.chunkservers if other != holder):
            site.kill(server)
            await_that("all is counted", lambda: site.ask("status").get("complete", True))
            status = site.ask("status")
            self.assertEqual((status["files_unavailable"], status["chunks_short"]), (1, before))
        self.assertNotEqual(site.shoal("sync", str(site.new_mount("-o", "timeout=2s"))).returncode, 0)

    def test_chunks_of_servers_that_are_down(self) -> None:
        with capped_site(3) as site:
            self.expect_the_last_file_unavailable(site, 11)

    @long_only
    def test_more_than_100000_chunks(self) -> None:
        with Site(3) as site:
            self.expect_the_last_file_unavailable(site, 100_500)

    def test_files_that_are_too_many_to_count(self) -> None:
        with capped_site(1) as site:
            mount = site.new_mount()
            make_files(mount, 7)
            for n in range(5):
                site.run("clone", mount / "0", mount / f"clone-{n}")
            site.run("sync", mount)
            site.stop("chunkserver-1")
            status = site.ask("status")
            self.assertEqual((status["files_unavailable"], status["files_all_counted"]), (12, True))
            site.restart("chunkserver-1")
            make_files(mount / "more", 10)
            site.run("sync", mount)
            site.stop("chunkserver-1")
            self.assertIn("17 chunks of at least 16 files unavailable", site.shoal("health").stdout)
            self.assertEqual(len(site.ask("fsck")["not_safe"]), 22)
            # If the chunkserver exited with an answer unread, its connection was reset. The metaserver then declares it
            # dead only when its lease has expired, so wait for that before removing it.
            await_that("it is dead", lambda: site.ask("servers")["servers"][0]["state"] == "dead")
            site.run("remove", "chunkserver-1", "--force")
            site.restart("metaserver")
            await_that("nobody has to ask", lambda: site.metric("metaserver", "shoal_metaserver_data_lost ") == 1)
            self.assertEqual(site.ask("status")["chunks_lost"], 17)

    def test_findings_of_a_scrub(self) -> None:
        with capped_site(3) as site:
            mount = site.new_mount()
            files = make_files(mount, 11, 128 << 10)
            site.run("sync", mount)
            for file in files:
                chunk = site.chunks(file)[0]
                write(site.file_of(chunk, chunk["replicas"][0]), b"damaged on purpose", DATA_OFFSET)
            found = site.ask("scrub")
            self.assertEqual((found["problems"], found["repaired"]), (11, 11))

    def test_lists(self) -> None:
        with capped_site(3) as site, contextlib.ExitStack() as opened:
            mount = site.new_mount()
            files = make_files(mount / "files", 5)
            for n, file in enumerate(files):
                os.link(file, f"{file}-link")
                fcntl.flock(opened.enter_context(open(file)), fcntl.LOCK_EX)
                make_files(mount / f"quota-{n}", 1)
                site.run("quota", "set", mount / f"quota-{n}", "--files", 1)
                write(mount / "long", b"x", n * CHUNK)
            self.assertIn("counted twice", site.ask("fsck")["warnings"][0])
            await_that("the quotas are counted", lambda: "3 more quotas" in site.shoal("health").stdout)
            self.assertIn("3 more chunks are safe", site.run("why", mount / "long"))
            self.assertEqual(len(site.chunks(mount / "long")), 5)
            self.assertEqual(site.run("locks").count("/files/"), 5)
            for file in files:
                site.run("replicas", "set", 4, file)
            changes = site.ask("replicas", "show")
            self.assertEqual((len(changes["changes"]), changes["changes_left_out"]), (2, 3))
            site.run("replicas", "set", 2, mount, "--recursive", "--wait")
            self.assertEqual({len(chunk["replicas"]) for chunk in site.chunks(mount / "long")}, {2})
            opened.close()
            site.run("rm", "-r", "shoal:/files", "shoal:/long")
            await_that("their chunks are gone", lambda: site.ask("status")["chunks"] == 5)
            site.run("meta", "check")

    def test_events(self) -> None:
        with capped_site(2) as site:
            mount = site.new_mount()
            for name, expected in ("first", 70), ("second", 100):
                make_files(mount / name, 70)
                site.run("replicas", "set", 1, mount / name, "--recursive", "--wait")
                answer = site.ask("events", "--since", "1h", "--all")
                self.assertGreaterEqual(len(answer["events"]), expected)
            self.assertIn("not all events", answer["warnings"][0])
