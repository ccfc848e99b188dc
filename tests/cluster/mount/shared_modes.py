"""A call that begins after another mount has changed a file's mode must be checked against the new mode."""

import os
import unittest

from support.environment import needs_root
from support.user_site import PUBLIC, UserSite
from support.users import ANN, BOB, acting_as


@needs_root
class SharedModes(unittest.TestCase):
    def test_the_mode_of_a_log_that_is_followed(self) -> None:
        site = self.enterContext(UserSite())
        # Delay the second mount's link, so that its own background request for the file's size overlaps Bob's access
        # check.
        a, b = site.new_mount() / PUBLIC, site.new_mount("--meta", site.relay(delay=0.002).address) / PUBLIC
        with acting_as(ANN):
            # Create the file through this mount, so that its kernel caches the name. A lookup would fetch the mode
            # again, and hide a stale one.
            (b / "log").touch()
            writer = self.enterContext(open(a / "log", "ab", buffering=0))
            follower = self.enterContext(open(b / "log", "rb", buffering=0))
        wrong = []
        for number, mode in enumerate([0o600, 0o644] * 30):
            with acting_as(ANN):
                follower.read(100)
                writer.write(b"line")
                os.fchmod(writer.fileno(), mode)
            with acting_as(BOB):
                if os.access(b / "log", os.R_OK, effective_ids=True) != (mode == 0o644):
                    wrong.append(number)
        self.assertEqual(wrong, [], "after these changes, Bob has met the old mode")

    def check_beside(self, *loops: str) -> None:
        """Checks that Bob's access() calls see each new mode while programs on Bob's mount keep using the log. Each of
        `loops` is a line that one program repeats. If the line mentions `fd`, that is the open log."""
        site = self.enterContext(UserSite())
        a, b = site.new_mount() / PUBLIC, site.new_mount() / PUBLIC
        with acting_as(ANN):
            log = self.enterContext(open(a / "log", "ab"))
        append = "fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND); os.write(fd, b'x'); os.sched_yield()"
        for folder, loop in (a, append), *((b, one) for one in loops):
            program = site.program(folder)
            program.do("fd = opened('log')" if "fd" in loop else "")
            program.begin(f"while True: {loop}")
        wrong = []
        for number, mode in enumerate([0o600, 0o644] * 60):
            with acting_as(ANN):
                os.fchmod(log.fileno(), mode)
            with acting_as(BOB):
                if os.access(b / "log", os.R_OK, effective_ids=True) != (mode == 0o644):
                    wrong.append(number)
        self.assertEqual(wrong, [], "after these changes, Bob has met the old mode")

    def test_beside_other_questions(self) -> None:
        self.check_beside("os.stat('log')")

    def test_beside_writes_that_make_the_file_longer(self) -> None:
        self.check_beside("os.lseek(fd, 0, os.SEEK_END); os.write(fd, b'y')")

    def test_beside_appends_and_reads(self) -> None:
        append = "log = os.open('log', os.O_WRONLY | os.O_APPEND); os.write(log, b'y'); os.close(log)"
        self.check_beside(append, "os.read(fd, 100)")
