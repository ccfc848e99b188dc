"""Tests a private home directory that root mounts, as an automounter does, with a key that squashes root."""

import statistics
import time
import unittest

from support.environment import needs_root
from support.user_site import HOMES, UserSite
from support.users import ANN, acting_as


@needs_root
class PrivateTop(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.a, self.b = (self.site.new_mount(source=f"/{HOMES[ANN]}") for _ in range(2))

    def test_version_says_why_it_cannot_ask_the_mount(self) -> None:
        self.assertIn("Permission denied", self.site.shoal("version", str(self.a)).stdout)

    def test_names_expire_as_in_any_other_mount(self) -> None:
        self.site.new_mount()
        if "cached only briefly" in self.site.log("mount-3"):
            self.skipTest("this kernel can't expire names")
        waits = []
        with acting_as(ANN):
            for name in map(str, range(5)):
                (self.b / name).mkdir()
                self.assertFalse((self.a / name / "new").exists())
                began = time.monotonic()
                (self.b / name / "new").mkdir()
                waits.append(time.monotonic() - began)
        self.assertLess(statistics.median(waits), 0.08, "[timing] the other mount has waited for the names' timeout")
