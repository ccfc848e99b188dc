"""Tests the order of repairs and conversions, and how many parts a chunkserver rebuilds at once."""

import re
import unittest

from support.cluster_site import MIB, Site, content
from support.environment import long_only
from support.wait import await_that

REBUILT = "shoal_metaserver_rebuilt_parts_total"


class Priority(unittest.TestCase):
    def test_the_weakest_chunks_go_first_two_at_a_time_and_conversions_last(self) -> None:
        with Site(4, settings={"grace": "1s", "copy-rate": "2MiB/s"}) as site:
            mount = site.new_mount()
            # Losing a server leaves the "weak" 3+1 chunks without redundancy, so they must be repaired first. They are
            # created after the "strong" ones, so that id order would be wrong, and there are more chunks than the
            # repairer starts at once.
            for name, count, shape in ("strong", 10, "2+2"), ("weak", 4, "3+1"), ("later", 1, "none"):
                (mount / name).mkdir()
                for i in range(count):
                    (mount / name / str(i)).write_bytes(content(MIB, i))
                site.code(mount / name, shape, "--less-safe")
            weak = {f"{site.chunks(file)[0]['chunk']:016x}" for file in (mount / "weak").iterdir()}
            later = {replica["name"] for replica in site.chunks(mount / "later/0")[0]["replicas"]}
            site.run("rebalance", "stop")
            (gone,) = set(site.chunkservers) - later
            spare = site.add_server()
            site.kill(spare, gone)
            await_that("it is given up", lambda: f"({gone}) has been down longer" in site.log("metaserver"))
            site.run("policy", "set", mount / "later", "--code", "2+2", "--after", "0", "--recursive")
            site.restart(spare)

            building = set()

            def rebuilt() -> bool:
                # Count the parts being built in tmp/. Only their names have a dot; the other files there are disk
                # probes.
                building.add(sum(file.match(f"{spare}/tmp/*.*") for file in site.files_on_disks()))
                return site.metric("metaserver", REBUILT) == 14

            await_that("all are rebuilt", rebuilt)
            self.assertEqual(max(building), 2)
            await_that("the last is coded", lambda: site.shapes(mount / "later/0") == ["2+2"])
            events = re.findall(r"chunk (\w{16}).* (rebuilt|stored as) ", site.run("events", "--all", "--since", "1h"))[-15:]
            self.assertEqual([what for _, what in events], ["rebuilt"] * 14 + ["stored as"])
            self.assertLessEqual(weak, {chunk for chunk, _ in events[:7]})

    @long_only
    def test_the_weakest_go_first_also_if_the_queue_holds_only_some_chunks(self) -> None:
        with Site(4, settings={"grace": "1h", "copy-rate": "4KiB/s"}) as site:
            site.run("rebalance", "stop")
            first, second, third, _ = site.chunkservers
            for spared, count in (first, 11000), (second, 11000), (third, 1):
                site.run("drain", spared)
                (site.top / spared).mkdir()
                for i in range(count):
                    (site.top / spared / str(i)).write_bytes(content(4096))
                site.run("cp", "-r", site.top / spared, f"shoal:/{spared}", seconds=600)
                site.run("undrain", spared)
            site.run("sync")
            site.add_server()
            site.stop("metaserver")
            site.kill(first, second)
            site.configure("metaserver", {"grace": "1s"})
            site.restart("metaserver")
            await_that("the last gets a copy", lambda: len(site.chunks(f"shoal:/{third}/0")[0]["replicas"]) > 3)
            self.assertLess(site.metric("metaserver", "shoal_metaserver_replicated_chunks_total"), 1000)
