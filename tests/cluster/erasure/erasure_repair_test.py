"""Tests the repair of erasure-coded chunks. Parts that are damaged, missing or on dead servers must be rebuilt. If that
is impossible, the loss must be reported and the remaining parts kept."""

import itertools
import os
import shutil
import subprocess
import unittest

from support.cluster_site import DATA_OFFSET, MIB, Site, content, write
from support.environment import LONG, long_only, runs_long_part
from support.wait import await_that, holds_within

FILE = "shoal:/file"
DATA = content(2 * MIB - 777)
PART = MIB // 2
REBUILT = "shoal_metaserver_rebuilt_parts_total"


class Repair(unittest.TestCase):
    """Each test starts with one file coded as 4+2 on seven chunkservers, so that one server (`free`) has no part."""

    site: Site

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = cls.enterClassContext(Site(7, settings={"grace": "2s"}))

    def setUp(self) -> None:
        self.site.put(FILE, DATA)
        self.site.code(FILE)
        self.first = self.instances()
        self.holders = self.site.parts(FILE)
        self.version = self.site.chunks(FILE)[0]["version"]
        self.files = {number: self.site.part_file(FILE, number) for number in self.holders}
        self.stored = {number: file.read_bytes()[DATA_OFFSET:] for number, file in self.files.items()}
        (self.free,) = set(self.site.chunkservers) - set(self.holders.values())

    def tearDown(self) -> None:
        site = self.site
        site.restart(*(name for name in site.servers if not site.pid(name)))
        site.run("meta", "check")
        site.run("rm", FILE)
        site.await_well()

    def instances(self) -> dict[int, int]:
        return {part["part"]: part["instance"] for part in self.site.chunks(FILE)[0]["parts"]}

    def replaced(self) -> set[int]:
        return {number for number, instance in self.instances().items() if instance != self.first[number]}

    def await_rebuilt(self, *numbers: int) -> None:
        site = self.site
        self.assertTrue(holds_within(60, lambda: self.replaced() >= set(numbers)), site.log("metaserver")[-3000:])
        for number in numbers:
            self.assertTrue(site.part_file(FILE, number).read_bytes()[DATA_OFFSET:] == self.stored[number], number)
        self.assertEqual(site.chunks(FILE)[0]["version"], self.version)
        self.assertEqual(len(set(site.parts(FILE).values())), 6)
        self.assertTrue(site.read(FILE) == DATA)

    def kill_holders(self, *numbers: int) -> list[str]:
        servers = [self.holders[number] for number in numbers]
        self.site.kill(*servers)
        return servers

    def test_all_parts_are_healed_in_place(self) -> None:
        for number in self.holders:
            self.site.damage(FILE, number, block=number // 2)
        self.assertEqual(self.site.shoal("scrub").returncode, 1)
        self.await_rebuilt(*self.holders)
        self.assertEqual(self.site.parts(FILE), self.holders)
        self.site.run("scrub")

    def test_m_machines_go_and_one_is_free(self) -> None:
        site = self.site
        # The free server gets the part of whichever server is declared dead first, and declaring that can take until
        # the server's lease expires. So wait for the first death before causing the second.
        gone = self.kill_holders(2)
        await_that("it is dead", lambda: any(one["state"] == "dead" for one in site.ask("servers")["servers"]))
        self.kill_holders(5)
        self.await_rebuilt(2)
        self.assertEqual(site.parts(FILE), self.holders | {2: self.free})
        self.assertEqual(site.shoal("fsck").returncode, 4)
        site.restart(gone[0])
        self.await_rebuilt(5)
        site.run("fsck")

    def test_bad_parts_stay_on_their_servers_if_no_other_is_free(self) -> None:
        self.site.kill(self.free)
        servers = self.kill_holders(1, 6)
        self.files[1].unlink()
        write(self.files[6], content(DATA_OFFSET))
        self.site.restart(*servers)
        self.await_rebuilt(1, 6)
        self.assertEqual(self.site.parts(FILE), self.holders)

    def test_with_one_more_gone_nothing_is_deleted_or_forgotten(self) -> None:
        site = self.site
        gone = self.kill_holders(2, 3, 6)
        site.damage(FILE, 1)
        self.assertFalse(site.can_read(FILE, 10 if LONG else 1))
        if runs_long_part(self, "a restart meanwhile"):
            site.restart("metaserver")
            self.assertFalse(holds_within(20, self.replaced))
        self.assertEqual(site.shoal("fsck").returncode, 1)
        self.assertEqual(self.replaced(), set())
        self.assertTrue(all(file.exists() for file in self.files.values()))
        site.restart(*gone)
        # A read must find the damage to trigger the repair. In a long run, the earlier can_read has had time for that.
        if not LONG:
            site.read(FILE)
        self.await_rebuilt(1)

    @long_only
    def test_any_m_machines_can_go(self) -> None:
        for numbers in itertools.combinations(range(1, 7), 2):
            self.first, self.holders = self.instances(), self.site.parts(FILE)
            gone = self.kill_holders(*numbers)
            self.assertTrue(self.site.read(FILE) == DATA, numbers)
            await_that("the free machine has a part", self.replaced)
            self.await_rebuilt(*self.replaced())
            self.site.restart(*gone)
            self.site.await_well()
        self.site.await_nothing_left_over(FILE)

    @long_only
    def test_lost_blocks_are_told_and_the_rest_stays_readable(self) -> None:
        site = self.site
        for number in (1, 2, 5):
            site.damage(FILE, number, block=7)
        site.shoal("scrub", "--wait=1s")
        await_that("the parts are as good as can be", lambda: self.replaced() == {1, 2, 5})
        (told,) = site.ask("fsck")["not_safe"]
        lost = [(one["offset_bytes"], one["length_bytes"]) for one in told["ranges"] if one["state"] == "lost"]
        self.assertEqual(lost, [(7 * 4096, 4096), (PART + 7 * 4096, 4096)])
        self.assertFalse(site.is_well())
        rebuilt = site.metric("metaserver", REBUILT)
        file = site.new_mount("--timeout=3s") / "file"
        with open(file, "rb") as opened:
            self.assertRaises(OSError, os.pread, opened.fileno(), 4096, 7 * 4096)
            self.assertTrue(os.pread(opened.fileno(), 2 * PART, 2 * PART) == DATA[2 * PART :])
        site.shoal("scrub", "--wait=1s")
        self.assertFalse(holds_within(8, lambda: site.metric("metaserver", REBUILT) != rebuilt))
        for offset, length in lost:
            write(file, DATA[offset : offset + length], offset)
        self.assertTrue(site.read(FILE) == DATA)

    @long_only
    def test_no_block_is_given_up_while_a_machine_may_return(self) -> None:
        gone = self.kill_holders(5, 6)
        self.site.damage(FILE, 1)
        self.site.shoal("scrub", "--wait=1s")
        self.assertFalse(holds_within(20, self.replaced))
        self.site.restart(gone[0])
        self.await_rebuilt(1, 6)

    @long_only
    def test_parts_that_were_only_out_of_sight_count_again(self) -> None:
        site = self.site
        servers = self.kill_holders(1, 2, 3)
        for number in (1, 2, 3):
            self.files[number].rename(site.top / str(number))
        site.restart(*servers)
        await_that("fsck misses the file", lambda: site.shoal("fsck").returncode == 1)
        self.assertFalse(holds_within(12, self.replaced))
        site.stop(servers[0])
        (site.top / "1").rename(self.files[1])
        site.restart(servers[0])
        self.await_rebuilt(2, 3)

    @long_only
    def test_a_disk_that_went_back_in_time(self) -> None:
        site, server = self.site, self.holders[3]
        with site.frozen(server):
            subprocess.run(["cp", "-a", site.folder / server, site.top / "old"], check=True)
        site.damage(FILE, 3)
        site.shoal("scrub")
        self.await_rebuilt(3)
        site.await_nothing_left_over(FILE)
        self.first = self.instances()
        site.kill(server)
        shutil.rmtree(site.folder / server)
        (site.top / "old").rename(site.folder / server)
        site.restart(server)
        self.await_rebuilt(3)
        site.await_nothing_left_over(FILE)

    @long_only
    def test_a_repair_outlives_the_metaserver(self) -> None:
        site = self.site
        for number, point in enumerate(("part:built", "part:committed"), 1):
            site.restart("metaserver", SHOAL_TEST_KILL_AT=point)
            site.await_well()
            site.damage(FILE, number)
            site.can_read(FILE, 10)
            await_that(point, lambda: not site.pid("metaserver"))
            site.restart("metaserver")
            self.await_rebuilt(number)
            site.await_nothing_left_over(FILE)
