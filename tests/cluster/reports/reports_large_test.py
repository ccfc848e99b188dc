"""Tests reports on a large cluster. SHOAL_TEST_CAPS lowers the size limits, so a few servers and files count as many.
"""

import json
import os
import pathlib
import unittest
import urllib.request
from typing import Any

from support.cluster_site import Site
from support.wait import await_that

os.environ["SHOAL_TEST_CAPS"] = "2"

READ = "shoal_metaserver_surveyed_chunks_total"


def large_site(chunkservers: int) -> Site:
    """Starts a cluster. Passing any setting makes Site restart the metaserver, which then inherits SHOAL_TEST_CAPS."""
    return Site(chunkservers, settings={"grace": "1h"})


def write_files(site: Site, mount: pathlib.Path, prefix: str, count: int) -> None:
    for n in range(count):
        (mount / f"{prefix}{n}").write_bytes(b"data")
    site.run("sync", mount)


def remove_killed(site: Site, name: str) -> None:
    """Waits until the killed chunkserver `name` counts as dead, and removes it from the cluster.

    If it was killed with an answer unread, its connection was reset, and it counts as dead only once its lease expires.
    """
    await_that("it is dead", lambda: site.ask("servers", name)["servers"][0]["state"] == "dead")
    site.run("remove", name, "--force")


def page(site: Site, path: str) -> Any:
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(f"http://{site.setting('metaserver', 'http')}{path}") as answer:
        return json.load(answer)


class Large(unittest.TestCase):
    def await_counts(self, site: Site, mount: pathlib.Path, *down: str) -> None:
        """Waits until the counts in `shoal status` match the files' replicas, not counting those on `down` servers."""

        def agree() -> bool:
            present: dict[int, int] = {}
            for file in mount.iterdir():
                copies = sum(replica["name"] not in down for replica in site.chunks(file)[0]["replicas"])
                present[copies] = present.get(copies, 0) + 1
            status = site.ask("status")
            short, unavailable = present.get(1, 0) + present.get(2, 0), present.get(0, 0)
            return bool(
                status["complete"]
                and {row["present"]: row["chunks"] for row in status["copies"]} == present
                and (status["chunks_short"], status["files_unavailable"]) == (short, unavailable)
            )

        await_that("the counts are right", agree)

    def test_chunks_are_read_once_and_counters_follow(self) -> None:
        with large_site(4) as site:
            mount = site.new_mount()
            write_files(site, mount, "a", 6)
            self.await_counts(site, mount)
            read = site.metric("metaserver", READ)
            write_files(site, mount, "b", 6)
            self.await_counts(site, mount)
            holders = [replica["name"] for file in mount.iterdir() for replica in site.chunks(file)[0]["replicas"]]
            first, second, third = holders[:3]
            site.kill(first)
            self.await_counts(site, mount, first)
            for n in range(3):
                (mount / f"b{n}").unlink()
            self.await_counts(site, mount, first)
            site.run("sync")
            self.assertEqual(site.metric("metaserver", READ) - read, holders.count(first))

            site.kill(second, third)
            self.await_counts(site, mount, first, second, third)
            site.restart(second, third)
            self.await_counts(site, mount, first)
            remove_killed(site, first)
            site.await_well()
            self.await_counts(site, mount, first)

    def test_more_repairs_than_the_queue_holds(self) -> None:
        with large_site(3) as site:
            mount = site.new_mount()
            write_files(site, mount, "a", 60)
            site.kill("chunkserver-3")
            remove_killed(site, "chunkserver-3")  # with two servers left, no third replica can be made
            site.restart("metaserver")
            await_that("all is counted", lambda: site.ask("status").get("complete"))
            self.assertEqual(site.ask("status")["chunks_short"], 60)

    def test_long_lists_are_summed_up_and_can_be_had_in_full(self) -> None:
        with large_site(7) as site:
            for server in site.chunkservers[:3]:
                site.configure(server, {"reserved": "1000TiB"})
            site.restart(*site.chunkservers[:3])
            for server in site.chunkservers[3:5]:
                site.run("rack", server, "left")
            for _ in range(7):
                site.new_mount()
            await_that("the full disks are known", lambda: "1 more disk is full" in site.shoal("health").stdout)

            overview = page(site, "/api/overview")
            self.assertEqual(sum(len(server["disks"]) for server in overview["servers"]), 2)
            self.assertGreaterEqual(len(overview["clients"]) + overview["clients_left_out"], 7)
            for whole in site.ask("status"), page(site, "/api/status"):
                self.assertEqual([len(server["disks"]) for server in whole["servers"]], [1] * 7)
                self.assertGreaterEqual(len(whole["clients"]), 7)
                self.assertNotIn("left_out", json.dumps([whole["servers"], list(whole)]))
            self.assertEqual([len(server["disks"]) for server in site.ask("servers")["servers"]], [1] * 7)
            self.assertIn("more; to list them: shoal clients --all", site.run("clients"))
            self.assertEqual(site.run("clients", "--all").count("mount:"), 7)

            site.kill(*site.chunkservers[3:])
            # Until its lease has expired, a killed chunkserver is reported as "not responding", not as down. So wait.
            await_that("they are dead", lambda: site.shoal("health", "SERVER_AWAY").stdout.count(") is down\n") == 4)
            self.assertIn("3 of 7 servers live; 3 of 7 disks failed", site.run("servers"))
            text = site.shoal("status").stdout
            self.assertRegex(text, r"left +0 of 2 +0 of 2")
            self.assertIn("and 1 more; to list them: shoal health SERVER_AWAY", text)
            self.assertIn("to list them: shoal clients", text)
            self.assertEqual(site.shoal("status", "--all").stdout.count("SERVER_AWAY"), 4)
            self.assertEqual(site.shoal("health").stdout.count(") is down\n"), 3)
            self.assertEqual(len(site.ask("servers", "left", "chunkserver-1")["servers"]), 3)
            self.assertIn("no chunkserver or rack 'right'", site.shoal("servers", "right").stdout)
            self.assertIn("chunkserver-1:/", site.run("servers", "--all"))

    def test_safe_to_stop_walks_only_to_name_or_count_files(self) -> None:
        with large_site(3) as site:
            mount = site.new_mount()
            write_files(site, mount, "a", 7)
            self.assertIn("Yes: all files stay safe", site.run("safe-to-stop", "chunkserver-1"))
            self.assertEqual(site.ask("safe-to-stop", "chunkserver-1")["files"], 7)
            both = site.shoal("safe-to-stop", "chunkserver-1", "chunkserver-2")
            self.assertIn("No: 7 files would have one copy left", both.stdout)
            site.kill("chunkserver-3")
            await_that("it is missed", lambda: site.ask("status")["chunks_short"] == 7)
            self.assertIn("No: 7 files would have one copy left", site.shoal("safe-to-stop", "chunkserver-1").stdout)
