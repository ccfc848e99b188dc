"""New files must inherit the right storage policy even when the client replays their creation after a power cut, and
after a standby metaserver has taken over."""

import os
import pathlib
import unittest

from power import Power
from support.cluster_site import MIB, Site, content
from support.environment import long_only
from support.wait import await_that

DATA = content(MIB)
SHAPES = {"follows": "2+2", "own": "3+1", "none": ""}


def set_policies(site: Site, mount: pathlib.Path) -> None:
    for name in SHAPES:
        (mount / name).mkdir()
    site.run("policy", "set", mount, "--code", "2+2", "--after", "1d")
    site.run("policy", "set", mount / "own", "--code", "3+1", "--less-safe")
    site.run("policy", "set", mount / "none", "--code", "none")


def create(mount: pathlib.Path, folder: str) -> None:
    for name in SHAPES:
        (mount / name / folder).mkdir()
        (mount / name / folder / "file").write_bytes(DATA)


class Inheritance(unittest.TestCase):
    def check(self, site: Site, mount: pathlib.Path, before: str) -> None:
        create(mount, f"after-{before}")
        site.apply(mount)
        for name, shape in SHAPES.items():
            for path in f"shoal:/{name}/{before}/file", f"shoal:/{name}/after-{before}/file":
                self.assertEqual(site.shapes(path), [shape], path)
                self.assertTrue(site.read(path) == DATA, path)
        site.run("meta", "check")

    def test_replay(self) -> None:
        with Site(4, settings={"sync-interval": "1h"}) as site:
            power, mount = Power(site), site.new_mount()
            set_policies(site, mount)
            # Repeat until a power cut really loses the creations. The metaserver may happen to sync them first.
            for folder in map(str, range(20)):
                create(mount, folder)
                # The creations are asynchronous. This call returns only after the metaserver has executed them.
                os.setxattr(mount, "user.mark", b"")
                site.kill("metaserver")
                self.assertTrue(power.tell("metaserver", "cut", "none", "1"))
                site.restart("metaserver")
                self.check(site, mount, folder)
                self.assertEqual(site.metric("metaserver", "shoal_metaserver_handed_in_failed_total"), 0)
                if site.metric("metaserver", "shoal_metaserver_handed_in_total") > 2 * len(SHAPES):
                    return
            self.fail("the creations were never replayed")

    @long_only
    def test_take_over(self) -> None:
        with Site(4, 3) as site:
            site.await_well()
            mount = site.new_mount()
            set_policies(site, mount)
            create(mount, "before")
            (primary,) = (one["name"] for one in site.standbys()["members"] if one["state"] == "primary")
            site.kill(primary)
            await_that("a standby serves", lambda: site.shoal("fsck").returncode == 0)
            self.assertFalse(all(map(site.pid, site.metaservers)))
            self.check(site, mount, "before")
