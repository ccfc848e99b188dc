"""Tests what status, df, safe-to-stop and the library's Locate report about the location of erasure-coded data and the
room for it."""

import importlib
import os
import pathlib
import unittest

from support.cluster_site import MIB, Site, content
from support.wait import await_that

FILE = "shoal:/cold/file"
DATA = content(3 * MIB)


class FiveMachines(unittest.TestCase):
    """Six chunkservers on five machines: the first two chunkservers share a machine."""

    site: Site

    @classmethod
    def setUpClass(cls) -> None:
        site = cls.site = cls.enterClassContext(Site(capacity="1G"))
        for server in site.chunkservers[:2]:
            site.configure(server, {"host": "first"})
        site.restart(*site.chunkservers[:2])
        site.await_well()
        site.run("mkdir", "shoal:/cold")
        site.put(FILE, DATA)
        site.code("shoal:/cold")

    def test_cold_capacity(self) -> None:
        site = self.site
        self.assertNotIn("cold", site.ask("df"))
        one_server = site.ask("df")["capacity_bytes"] / 2
        site.run("mkdir", "shoal:/empty")
        for server in site.chunkservers[2:]:
            site.run("class", server, "hdd")
        for flags, code, servers in [
            # A machine stores one part of a chunk however many servers it has, so only five servers count: 5 * 3/5 = 3.
            ("--code 4+2", "3+2", 3),
            ("--cold hdd", "2+2", 2),
            ("--code none", None, 4 / 3),
        ]:
            site.run("policy", "set", "shoal:/empty", *flags.split())
            cold = site.ask("df", "shoal:/empty")["cold"]
            self.assertEqual(cold["code"], code)
            for key in "capacity_bytes", "free_bytes":
                self.assertAlmostEqual(cold[key] / one_server, servers, delta=0.1, msg=flags)

    def test_status_does_not_wait_for_the_next_sweep(self) -> None:
        self.site.put("shoal:/cold/new", DATA)
        await_that("it is counted", lambda: self.site.ask("status")["policies"]["hot_chunks"] == 1)

    def test_safe_to_stop_names_the_rest_of_the_machine(self) -> None:
        self.assertIn("also name: chunkserver-2", self.site.run("safe-to-stop", "chunkserver-1"))
        self.assertNotIn("also name", self.site.run("safe-to-stop", "chunkserver-1", "chunkserver-2"))

    def test_locate_gives_the_data_parts_of_a_range(self) -> None:
        site = self.site
        library = os.environ.setdefault("SHOAL_LIBRARY", str(site.programs.parent / "client/libshoal.so.0"))
        if b"san_init" in pathlib.Path(library).read_bytes():
            self.skipTest("Python can't load a library that has a sanitizer")
        address = {server["name"]: server["address"] for server in site.ask("servers")["servers"]}
        holders = site.parts(FILE)
        with importlib.import_module("shoal").FileSystem(config=str(site.folder / "shoal.conf")) as files:
            for offset, size, parts in (0, 9 * MIB, [1, 2, 3]), (MIB, MIB, [2]), (2 * MIB - 1, 2, [2, 3]):
                (found,) = files.locate("/cold/file", offset, size)
                self.assertCountEqual(found.addresses, [address[holders[part]] for part in parts])
        self.assertEqual(site.shapes(FILE), ["3+2"])
