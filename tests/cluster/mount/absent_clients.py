"""Tests what a mount keeps while it is silent for longer than its session lasts, as on a laptop that sleeps."""

import contextlib
import unittest
from collections.abc import Iterator

from support.user_site import UserSite, home
from support.wait import await_that

SHARED = "fcntl.lockf(file, fcntl.LOCK_SH | fcntl.LOCK_NB, 10)"
EXCLUSIVE = "fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 10, {})"
READ = "value = os.pread(file, 4, 0)"
# Asks the metaserver, so it returns only once the mount has a new session.
WAKE = "os.mkdir('awake')"


class AbsentClients(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite(settings={"session-timeout": "3s"}))
        self.laptop, desktop = self.site.new_mount(), self.site.new_mount()
        self.sleeper, self.other = self.site.program(home(self.laptop)), self.site.program(home(desktop))
        self.other.do("file = opened('file'); os.write(file, b'data'); os.fsync(file)")
        self.sleeper.do(f"file = opened('file'); {SHARED}")

    @contextlib.contextmanager
    def asleep(self) -> Iterator[None]:
        with self.site.frozen(self.laptop.name):
            await_that("the mount is absent", lambda: self.site.ask("clients", "--absent")["clients"])
            yield
        self.sleeper.do(WAKE)
        self.assertEqual(self.site.ask("clients")["absent"], 0)

    def lock_states(self) -> list[str]:
        return sorted(lock["state"] for lock in self.site.ask("locks")["locks"])

    def test_a_lock_outlasts_requests_that_do_not_conflict(self) -> None:
        with self.asleep():
            self.assertEqual(self.lock_states(), ["absent"])
            self.other.do(f"{SHARED}; fcntl.lockf(file, fcntl.LOCK_UN); {EXCLUSIVE.format(10)}")
            self.assertEqual(self.lock_states(), ["absent", "held"])
        self.assertEqual(self.sleeper.run(READ), "data")
        self.assertEqual(self.other.run(EXCLUSIVE.format(0)), "EAGAIN")

    def test_a_request_that_conflicts_gets_the_lock_at_once(self) -> None:
        with self.asleep():
            self.other.do(EXCLUSIVE.format(0))
            self.assertEqual(self.lock_states(), ["held"])
        self.assertEqual(self.sleeper.run(READ), "EIO")

    def test_an_open_file_outlasts_its_removal(self) -> None:
        self.sleeper.do("scratch = opened('tmp'); os.write(scratch, b'mine'); os.fsync(scratch); os.unlink('tmp')")
        with self.asleep():
            self.other.do("os.close(file); os.unlink('file')")
        self.assertEqual(self.sleeper.run("value = os.pread(scratch, 4, 0) + os.pread(file, 4, 0)"), "minedata")

    def test_eviction_takes_everything(self) -> None:
        inodes = self.site.ask("status")["inodes"]
        with self.asleep():
            self.other.do("os.close(file); os.unlink('file')")
            self.site.run("evict", self.site.ask("locks")["locks"][0]["session_hex"])
            self.assertEqual(self.lock_states(), [])
            await_that("the removed file is deleted", lambda: self.site.ask("status")["inodes"] == inodes - 1)
        self.assertEqual(self.sleeper.run(READ), "EIO")
