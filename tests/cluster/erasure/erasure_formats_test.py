"""Checks that this build can read and change a stored cluster with erasure-coded files (../formats/README.md)."""

import os
import pathlib
import shutil
import subprocess
import unittest

from support.cluster_site import Site, write

ARCHIVE = pathlib.Path(__file__).parents[1] / "formats/v4.tar.gz"
DATA = b"".join(b"%07d\n" % block * 512 for block in range(280)) + bytes(20 * 4096) + b"after a hole"


class Formats(unittest.TestCase):
    def test_version_4_opens_whole(self) -> None:
        with Site(4, capacity="96MiB") as site:
            site.kill(*site.servers)
            for server in site.servers:
                shutil.rmtree(site.folder / server)
            subprocess.run(["tar", "-xzf", ARCHIVE, "-C", site.folder], check=True)
            site.start(*site.servers)
            site.await_sound()
            self.assertEqual(site.shapes("shoal:/cold/file"), ["2+2"])
            self.assertTrue(site.read("shoal:/cold/file") == DATA)
            if os.geteuid() != 0:
                self.skipTest("the rest changes files that belong to root")
            site.put("shoal:/cold/new", DATA)
            site.apply("shoal:/cold")
            self.assertEqual(site.shapes("shoal:/cold/new"), ["2+2"])

            parts = site.parts("shoal:/cold/file")
            site.kill(parts[1], parts[2])  # leaves only the two parity parts from the archive
            write(site.new_mount() / "cold/file", b"new")
            self.assertTrue(site.read("shoal:/cold/file") == b"new" + DATA[3:])
            self.assertTrue(site.read("shoal:/cold/.snapshots/one/file") == DATA)
