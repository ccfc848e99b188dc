"""Tests the locks that end with their open file, those of flock and F_OFD_SETLK, when they are taken again at once."""

import unittest

from support.program import Program
from support.user_site import UserSite, home

ROUNDS = 150
# Each of these takes an exclusive lock without waiting.
TRIES = {
    "flock": "fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)",
    "ofd": "fcntl.fcntl(fd, fcntl.F_OFD_SETLK, struct.pack('hhqqi4x', fcntl.F_WRLCK, 0, 0, 0, 0))",
}


def loop(*steps: str, rounds: int = ROUNDS) -> str:
    return f"for _ in range({rounds}): " + "; ".join(steps)


class ClosedLocks(unittest.TestCase):
    here: Program
    there: Program

    @classmethod
    def setUpClass(cls) -> None:
        site = cls.enterClassContext(UserSite())
        cls.here, cls.there = (site.program(home(site.new_mount())) for _ in range(2))

    def test_no_update_is_lost(self) -> None:
        for lock in TRIES:
            with self.subTest(lock):
                self.here.do(f"fd = opened('{lock}'); os.write(fd, b'%9d' % 0); os.close(fd)")
                add = "os.pwrite(fd, b'%9d' % (int(os.pread(fd, 9, 0)) + 1), 0)"
                for program in self.here, self.there:
                    program.begin(loop(f"fd = opened('{lock}')", f"{lock}(fd)", add, "os.close(fd)"))
                self.assertEqual([self.here.answer(), self.there.answer()], ["ok", "ok"])
                self.assertEqual(self.here.run(f"value = int(open('{lock}').read())"), str(2 * ROUNDS))

    def test_it_is_free_once_close_has_returned(self) -> None:
        """The other mount has the file open, so that each unlock takes a round trip. Read-ahead that is under way makes
        the kernel hold the release back."""
        self.there.do("other = opened('large'); os.write(other, bytes(4 << 20)); os.fsync(other)")
        read_ahead = "[os.posix_fadvise(fd, 0, 0, how) for how in (os.POSIX_FADV_DONTNEED, os.POSIX_FADV_WILLNEED)]"
        for lock, take in TRIES.items():
            for work in "pass", read_ahead:
                with self.subTest(lock=lock, work=work):
                    # The file is opened before the last one is closed, so that the kernel names another owner.
                    self.here.do("fd = opened('large')")
                    steps = take, "following = opened('large')", work, "os.close(fd)", "fd = following"
                    answer = self.here.run(loop(*steps, rounds=30))
                    self.here.do("os.close(fd)")
                    self.assertEqual(answer, "ok")

    def test_a_duplicate_keeps_it(self) -> None:
        for lock, take in TRIES.items():
            with self.subTest(lock):
                self.here.do(f"fd = opened('kept-{lock}'); {take}; duplicate = os.dup(fd); os.close(fd)")
                for program in self.here, self.there:
                    self.assertEqual(program.run(f"fd = opened('kept-{lock}'); {take}"), "EAGAIN")
                self.here.do(f"os.close(duplicate); {take}; os.close(fd)")
