"""Tests several mounts that use the same name or the same file at the same time."""

import contextlib
import os
import pathlib
import threading
import time
import unittest
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from support.cluster_site import Site
from support.dev_cluster import worker_of
from support.wait import await_that

DAY = 86_400


def save(path: pathlib.Path, by: object = "") -> None:
    temporary = path.with_name(f"tmp.{by}")
    temporary.write_bytes(b"saved")
    temporary.rename(path)


class TwoAtOnce(unittest.TestCase):
    site: Site
    mounts: list[pathlib.Path]

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = cls.enterClassContext(Site(1))
        cls.mounts = [cls.site.new_mount("-o", "nosharecache") for _ in range(4)]

    def setUp(self) -> None:
        self.at = [mount / self._testMethodName for mount in self.mounts]
        self.at[0].mkdir()
        self.pool = self.enterContext(ThreadPoolExecutor(4))

    def test_a_name_that_is_replaced_can_always_be_opened(self) -> None:
        def work(number: int) -> None:
            path = self.at[number % 2] / "f"
            for _ in range(150):
                save(path, number)
                self.assertEqual(path.read_bytes(), b"saved")

        list(self.pool.map(work, range(4)))

    @contextlib.contextmanager
    def saving(self, path: pathlib.Path) -> Iterator[None]:
        over = threading.Event()

        def work() -> None:
            while not over.is_set():
                temporary = self.at[0] / "tmp"
                temporary.write_bytes(b"saved")
                temporary.rename(path)

        path.write_bytes(b"saved")
        saver = self.pool.submit(work)
        try:
            yield
        finally:
            over.set()
            saver.result()

    def test_commands_leave_out_no_name_that_is_replaced(self) -> None:
        (self.at[0] / "tree").mkdir()
        top = f"shoal:/{self.at[0].name}"
        with self.saving(self.at[0] / "tree/state"):
            for i in range(15):
                self.assertIn("state", self.site.run("ls", f"{top}/tree"))
                self.site.run("clone", f"{top}/tree", f"{top}/clone-{i}")
                self.site.run("cp", "-r", f"{top}/tree", self.site.top / f"copy-{i}")
                self.assertEqual((self.at[1] / f"clone-{i}/state").read_bytes(), b"saved")
                self.assertEqual((self.site.top / f"copy-{i}/state").read_bytes(), b"saved")

    def test_one_mount_claims_a_job(self) -> None:
        jobs, together = range(150), threading.Barrier(4, timeout=60)
        for job in jobs:
            (self.at[0] / str(job)).touch()

        def claim(at: pathlib.Path) -> list[int]:
            claimed = []
            for job in jobs:
                together.wait()
                with contextlib.suppress(FileNotFoundError):
                    (at / str(job)).rename(at / f"{job}.claimed")
                    claimed.append(job)
            return claimed

        self.assertEqual(sorted(job for claimed in self.pool.map(claim, self.at) for job in claimed), list(jobs))

    def test_a_read_shows_in_the_access_time_elsewhere(self) -> None:
        here, old = self.at[0] / "f", time.time() - 100 * DAY
        here.write_bytes(b"bytes")
        os.utime(here, (old, old))
        (self.at[1] / "f").read_bytes()
        await_that("the access time is new", lambda: here.stat().st_atime > old + 99 * DAY, 20)

    def test_strided_writes_collect_no_threads(self) -> None:
        def work(number: int) -> None:
            fd = os.open(self.at[number] / "f", os.O_RDWR | os.O_CREAT)
            for i in range(number, 600, 4):
                os.pwrite(fd, bytes([1 + number]) * 600, i * 600)
            os.close(fd)

        list(self.pool.map(work, range(4)))
        self.assertEqual((self.at[0] / "f").read_bytes(), b"".join(bytes([1 + i]) * 600 for i in range(4)) * 150)
        # Threads must not pile up in a mount. If it has no thread left to invalidate the kernel's cached pages, it
        # can't return its leases, and the metaserver evicts it.
        for mount in self.mounts:
            self.assertLess(len(os.listdir(f"/proc/{worker_of(self.site.pid(mount.name))}/task")), 20)
