"""Tests erasure-coded chunks under several faults at once. The metaserver must keep track of which parts are bad, and
must not declare data lost while a server or disk that has it may come back."""

import contextlib
import os
import unittest

from erasure_survey_test import DATA, FILE, await_state, checks, falsify, states
from support.cluster_site import DATA_OFFSET, MIB, Site, content, write
from support.environment import long_only
from support.wait import await_that, holds_within


class Damage(unittest.TestCase):
    """Each test starts with one file, coded as 2 data and 2 parity parts on four chunkservers."""

    def setUp(self) -> None:
        self.site = site = self.enterContext(Site(4, settings={"grace": "1s"}))
        site.put(FILE, DATA)
        site.code(FILE, "2+2")
        site.run("policy", "pause")
        site.run("rebalance", "stop")
        self.holders = site.parts(FILE)
        self.files = {number: site.part_file(FILE, number) for number in self.holders}

    def stopped_spares(self, count: int) -> list[str]:
        spares = [self.site.add_server() for _ in range(count)]
        self.site.stop(*spares)
        return spares

    def await_whole(self) -> None:
        await_state(self.site, "safe")
        self.assertTrue(self.site.read(FILE) == DATA)
        self.site.run("scrub")

    def test_blocks_that_wait_for_a_server_are_unavailable(self) -> None:
        site = self.site
        site.kill(self.holders[3], self.holders[4])
        site.damage(FILE, 1)
        site.shoal("scrub", "--wait=0s")
        await_state(site, "unavailable")
        self.assertIn("CHUNKS_UNAVAILABLE", checks(site))
        self.assertIn("damaged or out of reach", site.shoal("health").stdout)
        site.restart(self.holders[3], self.holders[4])
        self.await_whole()

    def test_parts_that_can_be_read_again_count_again(self) -> None:
        site = self.site
        site.kill(self.holders[4])  # so that the three parts that fail below can't be rebuilt
        for number in (1, 2, 3):  # swap each file for a copy, which a running chunkserver refuses to read
            (site.top / "other").write_bytes(self.files[number].read_bytes())
            (site.top / "other").rename(self.files[number])
        site.shoal("scrub", "--wait=0s")
        await_state(site, "lost")
        site.restart(*site.chunkservers)
        self.await_whole()

    @long_only
    def test_a_wrong_part_is_remembered_over_a_restart(self) -> None:
        site, server = self.site, self.holders[4]
        for name in site.chunkservers:
            site.configure(name, {"scrub-rate": "0"})
        site.restart(*site.chunkservers)
        falsify(site, 4)
        site.run("drain", server)  # leaves no server that could store a replacement for the wrong part
        self.assertEqual([one["what"] for one in site.ask("scrub", "--wait=0s")["findings"]], ["different"])
        site.restart("metaserver")
        site.run("undrain", server)
        await_that("it is replaced", lambda: site.part_file(FILE, 4) != self.files[4])
        self.await_whole()

    @long_only
    def test_a_chunk_whose_parts_are_beyond_healing_is_lost(self) -> None:
        for number in (1, 3, 4):
            write(self.files[number], content(DATA_OFFSET + 2 * MIB))
        self.site.shoal("scrub", "--wait=0s")
        await_state(self.site, "lost")
        self.assertIn("CHUNKS_LOST", checks(self.site))

    def damage_while_two_disks_are_away(self, state: str) -> None:
        site, servers = self.site, [self.holders[3], self.holders[4]]
        spares = self.stopped_spares(2)
        for server in servers:
            (site.folder / server).rename(site.top / server)
        await_that("both disks have failed", lambda: site.shoal("health").stdout.count("is failed") >= 2)
        await_state(site, state)
        site.damage(FILE, 1)
        site.shoal("scrub", "--wait=0s")
        site.restart(*spares)
        holds_within(20, lambda: not set(servers) & set(site.parts(FILE).values()))
        # This write turns the chunk back into replicas. That may fail here, and must fail unless every block can be
        # read.
        with contextlib.suppress(OSError):
            write(site.new_mount("--timeout=5s") / "cold", DATA[8192:12288], 8192)
        site.stop(*servers)
        for server in servers:
            (site.top / server).rename(site.folder / server)
        site.restart(*servers)

    @long_only
    def test_no_block_is_given_up_while_a_disk_may_return(self) -> None:
        self.damage_while_two_disks_are_away("short_one_server")
        self.await_whole()

    @long_only
    def test_no_further_block_is_given_up_while_a_disk_may_return(self) -> None:
        site, last = self.site, MIB // 4096 - 1
        for number in (2, 3, 4):
            site.damage(FILE, number, block=last)
        site.shoal("scrub", "--wait=0s")
        await_that("it is given up", lambda: all(site.part_file(FILE, n) != self.files[n] for n in (2, 3, 4)))
        self.damage_while_two_disks_are_away("lost")
        with open(site.new_mount("--timeout=10s") / "cold", "rb") as file:
            self.assertTrue(os.pread(file.fileno(), 4096, 0) == DATA[:4096])

    @long_only
    def test_a_replaced_part_is_kept_while_too_many_others_are_bad(self) -> None:
        site = self.site
        spare = site.add_server()
        site.kill(self.holders[1])
        await_that("it is rebuilt", lambda: site.parts(FILE)[1] == spare)
        for number in (1, 2, 3):
            site.part_file(FILE, number).unlink()
        site.restart(*site.parts(FILE).values())
        await_state(site, "lost")
        site.restart(self.holders[1])
        self.assertFalse(holds_within(8, lambda: not self.files[1].exists()))

    @long_only
    def test_repairs_go_on_after_a_late_maintenance(self) -> None:
        site, server = self.site, self.holders[1]
        spares = self.stopped_spares(1)
        site.kill(server)
        await_that("it is given up", lambda: f"({server}) has been down longer" in site.log("metaserver"))
        site.run("maintenance", server, "--for", "1h")
        site.restart(*spares)
        self.assertFalse(holds_within(3, lambda: states(site) == ["safe"]))
        site.run("maintenance", server, "--end")
        self.await_whole()
