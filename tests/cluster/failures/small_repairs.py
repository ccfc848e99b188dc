"""Checks that many small replicas are repaired in batches, and that none is forgotten if the repair queue overflows."""

import pathlib
import unittest

from support.cluster_site import Site, content
from support.wait import await_that

PAGE = 4096
COPIED = "shoal_metaserver_replicated_chunks_total"


def fill(site: Site, files: int) -> pathlib.Path:
    folder = site.top / "small"
    folder.mkdir()
    for number in range(files):
        (folder / str(number)).write_bytes(content(PAGE, number))
    site.run("cp", "-r", folder, "shoal:/small")
    site.run("sync")
    return folder


def total(site: Site, servers: list[str], name: str) -> float:
    return sum(site.metric(server, f"shoal_chunkserver_{name}") for server in servers)


class SmallRepairs(unittest.TestCase):
    def expect_intact(self, site: Site, folder: pathlib.Path) -> None:
        site.run("cp", "-r", "shoal:/small", site.top / "back")
        for file in folder.iterdir():
            self.assertEqual((site.top / "back" / file.name).read_bytes(), file.read_bytes())
        site.run("meta", "check")

    def test_repairs_share_messages_and_syncs(self) -> None:
        with Site(4, settings={"grace": "1s"}) as site:
            folder = fill(site, 2000)
            *others, victim = site.chunkservers
            # `shoal dev start` writes a trial file, whose replicas are deleted only after a delay. Wait for that, so
            # that the counts below are exact.
            assert site.deletes_until(lambda: total(site, site.chunkservers, "replicas") == 3 * 2000), "others are left"
            lost = site.metric(victim, "shoal_chunkserver_replicas")
            syncs_before = total(site, others, "disk_syncs_total")
            # On a busy machine, some files may have needed a repair already.
            copied_before, bytes_before = site.metric("metaserver", COPIED), total(site, others, "copied_bytes_total")
            site.kill(victim)
            await_that("all is copied", lambda: site.metric("metaserver", COPIED) >= copied_before + lost, 120)
            syncs = total(site, others, "disk_syncs_total") - syncs_before
            batches = total(site, others, "order_batches_total")
            print(f"for each of {lost:.0f} repairs: {syncs / lost:.3f} syncs, {batches / lost:.3f} messages")
            # Each repair takes six orders: freeze the two remaining replicas, make one copy, and raise the version of
            # all three.
            self.assertGreaterEqual(total(site, others, "batched_orders_total"), 6 * lost)
            self.assertEqual(total(site, others, "copied_bytes_total") - bytes_before, PAGE * lost)
            self.assertLessEqual(max(syncs, batches), lost / 4, "[timing] ")
            self.expect_intact(site, folder)

    def test_chunks_that_the_queue_has_left_out_are_found_again(self) -> None:
        with Site(4) as site:
            site.configure("metaserver", {"grace": "1s"})
            site.restart("metaserver", SHOAL_TEST_CAPS="2")
            site.await_well()
            site.stop("chunkserver-4")
            folder = fill(site, 100)
            site.kill("chunkserver-3")  # chunkserver-4 is down too, so the repairs have no target and pile up
            await_that("the queue overflows", lambda: "too many chunks wait for a repair" in site.log("metaserver"))
            site.start("chunkserver-4")
            await_that("all is copied", lambda: site.metric("metaserver", COPIED) >= 100)
            self.expect_intact(site, folder)
