"""Replaces a mount's worker process or the metaserver while chunkservers are frozen. Calls that need those chunkservers
must wait and then succeed. Other calls must not wait."""

import ctypes
import os
import signal
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from support.cluster_site import write
from support.dev_cluster import worker_of
from support.user_site import HOMES, UserSite, home
from support.users import ANN, acting_as
from support.wait import holds_within

PUNCH_HOLE = 3  # FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE


class SilentServers(unittest.TestCase):
    def check(self, change: Callable[[int], object], wanted: bytes) -> None:
        pool = self.enterContext(ThreadPoolExecutor(2))
        site = self.enterContext(UserSite(3))
        mount = site.new_mount()
        self.enterContext(acting_as(ANN))
        write(home(mount) / "file", b"x" * 10_000)
        fd = os.open(home(mount) / "file", os.O_RDWR)
        self.addCleanup(os.closerange, fd, fd + 1)
        os.pwrite(fd, b"x", 0)  # so that the mount already has a write grant for the chunk
        os.fsync(fd)
        with site.frozen("chunkserver-1"), site.frozen("chunkserver-2"):
            changing = pool.submit(change, fd)
            self.assertFalse(holds_within(0.5, changing.done))
            os.kill(worker_of(site.pid(mount.name)), signal.SIGKILL)
            pool.submit(os.statvfs, mount).exception(30)  # waits for the new worker; the crash may fail this call
            pool.submit((home(mount) / "other").mkdir).result(30)
        changing.result(120)
        self.assertEqual(os.pread(fd, 20_000, 0), wanted)
        self.assertEqual(site.read(f"shoal:/{HOMES[ANN]}/file"), wanted)

    def test_a_truncation(self) -> None:
        self.check(lambda fd: os.ftruncate(fd, 5000), b"x" * 5000)

    def test_fallocate_waits_until_a_restarted_metaserver_knows_its_room(self) -> None:
        pool = self.enterContext(ThreadPoolExecutor(1))
        site = self.enterContext(UserSite(3))
        path = home(site.new_mount()) / "file"
        with acting_as(ANN):
            file = self.enterContext(open(path, "wb"))
        with site.frozen("chunkserver-1"), site.frozen("chunkserver-2"):
            site.restart("metaserver")
            with acting_as(ANN):
                os.fstatvfs(file.fileno())
                growing = pool.submit(os.posix_fallocate, file.fileno(), 0, 100)
            holds_within(0.5, growing.done)
        growing.result(60)

    def test_a_punched_hole(self) -> None:
        def punch(fd: int) -> None:
            self.assertEqual(ctypes.CDLL(None).fallocate(fd, PUNCH_HOLE, ctypes.c_int64(0), ctypes.c_int64(100)), 0)

        self.check(punch, bytes(100) + b"x" * 9900)
