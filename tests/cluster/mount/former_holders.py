"""Tests what a program may still do in a directory after it has lost an exclusive lock on a whole file there."""

import unittest

from support.user_site import UserSite, home

WRITE = "os.write(out := opened({!r}), {!r}); os.close(out)"


class FormerHolders(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.a, self.b = self.site.new_mount(), self.site.new_mount()
        self.on_a, self.on_b = (self.site.program(home(mount)) for mount in (self.a, self.b))

    def test_it_does_not_replace_the_work_of_its_successor(self) -> None:
        """Follows the pattern of Python's filelock: lock a lock file, write a new file, and rename it into place. Once
        the lock is lost, that rename must fail, so that it can't replace the next holder's work."""
        for take in "flock", "posix", "ofd":
            with self.subTest(take):
                self.on_a.do(f"os.makedirs('{take}/far'); os.chdir('{take}'); {take}(lock := opened('lock'))")
                self.on_a.do(f"{WRITE.format('new', b'first')}; os.rename('new', 'state')")
                self.site.run("evict", self.site.session_of(self.a))
                self.on_b.do(f"os.chdir('{take}'); {take}(lock := opened('lock')); {WRITE.format('state', b'later')}")
                self.on_a.do(WRITE.format("new", b"stale"))
                self.assertEqual(self.on_a.run("os.rename('new', 'state')"), "EIO")
                self.assertEqual(self.on_b.run("value = open('state').read(); os.chdir('..')"), "later")
                self.on_a.do("os.rename('new', 'unused'); opened('far/file'); os.rename('unused', 'far/file')")
                self.on_a.do(f"os.close(lock); {WRITE.format('new', b'again')}")
                self.on_a.await_answer("os.rename('new', 'state'); os.chdir('..')", "ok")

    def test_it_does_not_begin_a_log(self) -> None:
        """DuckDB locks its database, and creates and locks its log at the first commit. Once the database's lock is
        lost, locking the log must fail."""
        self.on_a.do("posix(opened('db'))")
        self.site.run("evict", self.site.session_of(self.a))
        self.on_b.do("posix(opened('db'))")
        self.assertEqual(self.on_a.run("posix(opened('db.wal', os.O_APPEND))"), "EIO")
        self.on_b.do("posix(opened('db.wal', os.O_APPEND))")
        self.on_a.do("posix(opened('other'))")
