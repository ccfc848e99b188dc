"""Tests asynchronous changes that a mount has acknowledged just as its link to the metaserver is cut. If another mount
makes a conflicting change meanwhile, the first change is lost, and that must be reported."""

import errno
import os
import pathlib
import stat
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from support.cluster_site import Site
from support.relay import Relay
from support.wait import holds_within

Work = Callable[[pathlib.Path], object]


def sync_directory(path: pathlib.Path) -> int:
    """Calls fsync on the directory, and returns the errno, or 0 on success."""
    fd = os.open(path, os.O_RDONLY)
    try:
        os.fsync(fd)
    except OSError as error:
        return error.errno or -1
    finally:
        os.close(fd)
    return 0


class RefusedChanges(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(Site(1, settings={"session-timeout": "2s"}))
        self.relay = Relay(int(self.site.setting("metaserver", "listen").rpartition(":")[2]))
        self.a = self.site.new_mount("-o", "nosharecache", "--meta", self.relay.address)
        self.b = self.site.new_mount("-o", "nosharecache")

    def race(self, early: Work, other: Work) -> str:
        """Runs `early` on mount `a` while its link is cut, then `other` on mount `b`, and restores the link. Both work
        in a new directory that contains the file "job". Returns the directory's name."""
        for name in map(str, range(5)):  # retry: a mount that was delayed waits for the metaserver instead
            (self.a / name).mkdir(0o755)
            (self.a / name / "job").touch()
            self.assertEqual(sync_directory(self.a / name), 0)
            os.statvfs(self.a)
            with ThreadPoolExecutor(1) as pool, self.relay.cut():
                answer = pool.submit(early, self.a / name)
                was_early = holds_within(1, answer.done)
                if was_early:
                    other(self.b / name)
            if was_early:
                answer.result()
                return name
        self.fail("the mount answers nothing by itself")

    def check_loss(self, early: Work, other: Work) -> None:
        name = self.race(early, other)
        self.assertEqual(sync_directory(self.a / name), errno.EIO)
        self.assertEqual(sync_directory(self.a / name), 0, "once")
        self.assertNotEqual(self.site.shoal("sync", str(self.a)).returncode, 0)
        self.assertIn("has lost data", self.site.shoal("umount", str(self.a)).stdout)
        self.assertFalse(self.a.is_mount())

    def test_a_lock_directory_that_both_have_made(self) -> None:
        self.check_loss(lambda at: (at / "lock").mkdir(), lambda at: (at / "lock").mkdir())

    def test_a_job_that_both_have_claimed(self) -> None:
        self.check_loss(lambda at: (at / "job").rename(at / "mine"), lambda at: (at / "job").rename(at / "mine"))

    def test_a_mode_that_both_have_changed(self) -> None:
        self.check_loss(lambda at: at.chmod(0o700), lambda at: at.chmod(0o750))

    def test_a_change_that_conflicts_with_nothing_is_made(self) -> None:
        name = self.race(lambda at: at.chmod(0o700), lambda at: (at / "new").touch())
        self.assertEqual(sync_directory(self.a / name), 0)
        self.assertEqual([stat.S_IMODE((mount / name).stat().st_mode) for mount in (self.a, self.b)], [0o700] * 2)
        self.site.run("umount", self.a)
