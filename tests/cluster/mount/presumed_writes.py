"""If a mount overwrites bytes and is killed before it tells the metaserver, other mounts must still see the new bytes
and a newer mtime. Tests that across a metaserver takeover, and in a file that was erasure-coded."""

import os
import unittest
from collections.abc import Callable

from support.user_site import HOMES, UserSite, home
from support.users import ANN, acting_as
from support.wait import await_that

FILE = f"shoal:/{HOMES[ANN]}/file"


class PresumedWrites(unittest.TestCase):
    def check(self, site: UserSite, before: Callable[[], object], after: Callable[[], object]) -> None:
        """Runs the scenario. Calls `before` once the file is first written, and `after` once the writer's mount is
        dead."""
        reader, writer = site.new_mount(), site.new_mount()
        program = site.program(home(writer))
        program.do("fd = opened('file'); os.write(fd, b'first' * 500_000); os.fsync(fd); os.close(fd)")
        before()
        program.do("fd = opened('file'); os.pwrite(fd, b'older', 0); os.fsync(fd)")
        with acting_as(ANN):
            old = os.stat(home(reader) / "file")
        program.do("os.pwrite(fd, b'newer', 0); os.fdatasync(fd)")
        site.kill_mount(writer)
        after()
        with acting_as(ANN):
            self.assertEqual((home(reader) / "file").read_bytes()[:5], b"newer")
            self.assertGreater(os.stat(home(reader) / "file").st_mtime_ns, old.st_mtime_ns)

    def test_across_a_take_over(self) -> None:
        site = self.enterContext(UserSite(1, 3, settings={"session-timeout": "5s"}))

        def take_over() -> None:
            site.kill(*(one["name"] for one in site.standbys()["members"] if one["state"] == "primary"))
            await_that("a standby serves", lambda: site.shoal("fsck").returncode == 0)

        self.check(site, lambda: None, take_over)

    def test_in_a_file_that_was_coded(self) -> None:
        site = self.enterContext(UserSite(6))
        self.check(site, lambda: site.code(FILE), lambda: None)
