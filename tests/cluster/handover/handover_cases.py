"""Checks that caches, open files, locks and writes stay correct when a mount's worker process is replaced, by an
upgrade or after a crash."""

import errno
import fcntl
import mmap
import os
import pathlib
import resource
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

from handover_site import KERNEL_RESENDS, HandoverTest
from support.dev_cluster import has_ended, state_of
from support.users import ANN, ROOT, acting_as, run_by
from support.wait import await_that


class Handover(HandoverTest):
    def test_cached_names_and_pages_are_still_recalled(self) -> None:
        here = self.mount()
        for name in "01":
            (here / name).mkdir()
            (here / name / "old").write_text("before")
            self.assertFalse((here / name / "new").exists())
            self.assertEqual((here / name / "old").read_text(), "before")
        for number, _ in enumerate(self.replacements(here)):
            (self.there / f"{number}/old").write_text("after!")
            self.assertEqual((here / f"{number}/old").read_text(), "after!")
            (self.there / f"{number}/old").rename(self.there / f"{number}/new")
            self.assertEqual([(here / f"{number}/{name}").exists() for name in ("old", "new")], [False, True])

    def test_what_is_open_goes_on(self) -> None:
        here = self.mount()
        (here / "file").write_text("first")
        self.assertEqual(self.site.cluster.shoal("snapshot", "create", f"shoal:{self.source}", "then").returncode, 0)
        frozen, file = self.open(here / ".snapshots/then/file", os.O_RDONLY | os.O_DIRECT), self.open(here / "file")
        os.mkfifo(here / "pipe")
        pipe, directory = self.open(here / "pipe"), self.open(here, os.O_RDONLY)
        (here / "pipe").unlink()
        moved = self.there.rename(self.rival / "moved")
        with mmap.mmap(file, 0) as mapping:
            mapping[:] = b"dirty"
            for _ in self.replacements(here):
                self.assertEqual(os.pread(frozen, 9, 0), b"first")
                self.assertEqual(os.fstat(pipe).st_nlink, 0)
                self.assertEqual(os.listdir(directory), ["file"])
                self.assertEqual(os.readlink(f"/proc/self/fd/{file}"), str(here / "file"))
            self.assertEqual((moved / "file").read_text(), "dirty")

    def test_locks_are_held_and_awaited(self) -> None:
        for name in ("nothing", "mount:resend"):
            here = self.mount(name)
            with open(here / name, "w") as held:
                fcntl.flock(held, fcntl.LOCK_EX)
                waiters = [subprocess.Popen(["flock", here / name, "true"], **run_by(ANN)) for _ in range(2)]
                for _ in self.replacements(here):
                    with self.assertRaises(BlockingIOError):
                        fcntl.flock(self.open(self.there / name), fcntl.LOCK_EX | fcntl.LOCK_NB)
                waiters[0].terminate()
                self.assertEqual([waiters[0].wait(30), waiters[1].poll()], [-signal.SIGTERM, None])
            self.assertEqual(waiters[1].wait(30), 0)

    def test_a_crash_while_the_kernel_drops_pages(self) -> None:
        for name, how in (("nothing", signal.SIGABRT), ("mount:resend", signal.SIGKILL)):
            self.crash_while_dropping(self.mount(name), name, how)

    def crash_while_dropping(self, here: pathlib.Path, name: str, how: signal.Signals) -> None:
        (self.there / name).write_bytes(b"x" * 999_999)
        os.fsync(self.open(self.there / name))
        file, worker, cluster = self.open(here / name), self.site.worker(here), self.site.cluster
        resource.prlimit(worker, resource.RLIMIT_CORE, (0, 0))
        with cluster.frozen("chunkserver-1"), cluster.frozen("chunkserver-2"):
            os.posix_fadvise(file, 0, 0, os.POSIX_FADV_WILLNEED)  # starts reads that hang and keep the pages locked
            recall = subprocess.Popen(["chmod", "600", self.there / name], **run_by(ANN))
            threads = f"/proc/{worker}/task"
            await_that("a thread waits", lambda: any(state_of(int(one)) == "D" for one in os.listdir(threads)))
            os.kill(worker, how)
            await_that("another serves", lambda: self.site.worker(here) != worker)
        self.assertEqual((os.pread(file, 1, 500_000), recall.wait(30)), (b"x", 0))
        await_that("the old worker ends", lambda: has_ended(worker))

    def test_a_write_that_is_being_read_outlasts_a_crash(self) -> None:
        """Kills the worker while it reads large writes from the kernel; no write may fail. That moment is easy to hit
        in a new worker, which spends most of its time on page faults while it reads its first large writes."""
        if not KERNEL_RESENDS:
            self.skipTest("this kernel can't send requests again")
        here, data = self.mount(), os.urandom(1 << 20)
        files = [self.open(here / name) for name in "0123"]

        def fill(begun: threading.Event, file: int) -> None:
            for number in range(8):
                self.assertEqual(os.pwrite(file, data, number * len(data)), len(data))
                begun.set()

        with ThreadPoolExecutor(len(files)) as pool:
            for _ in range(10):
                self.site.upgrade(here)  # resets the crash count; three crashes would end the mount
                worker, begun = self.site.worker(here), threading.Event()
                filled = [pool.submit(fill, begun, file) for file in files]
                begun.wait(60)
                self.site.crash(here, worker)
                for one in filled:
                    one.result()
        for name in "0123":
            self.assertTrue((self.there / name).read_bytes() == 8 * data)

    def test_without_resending_a_large_write_under_way_fails(self) -> None:
        here = self.mount("mount:resend")
        file, other, worker = self.open(here / "file"), self.open(here / "other"), self.site.worker(here)
        os.write(file, b"first")
        # This read takes the lease away, so the next write must wait for the metaserver.
        self.assertEqual((self.there / "file").read_text(), "first")
        with ThreadPoolExecutor(1) as pool, self.site.cluster.frozen("metaserver"):
            call = pathlib.Path(f"/proc/self/task/{pool.submit(threading.get_native_id).result()}/syscall")
            written = pool.submit(os.pwrite, file, bytes(0x20000), 0)
            with acting_as(ROOT):
                await_that("it waits", lambda: " 0x20000 " in call.read_text())
            # The worker reads requests in order, so once this one is answered, it has also read the write.
            self.assertRaises(OSError, fcntl.ioctl, other, 0)
            self.site.crash(here, worker)
        self.assertRaisesRegex(OSError, os.strerror(errno.EIO), written.result)
        self.assertEqual(os.pread(file, 9, 0), b"first")

    def test_the_third_crash_ends_the_mount(self) -> None:
        here = self.mount()
        keeper = self.site.keeper(here)
        for _ in range(3):
            self.site.crash(here)
        await_that("the keeper ends", lambda: has_ended(keeper))
        self.assertRaisesRegex(OSError, os.strerror(errno.ENOTCONN), os.listdir, here)
        with acting_as(ROOT):
            self.assertIn("third crash", here.with_suffix(".log").read_text())

    def test_a_successor_that_is_late_fails_what_has_changed(self) -> None:
        here = self.mount()
        file, keeper, worker = self.open(here / "file"), self.site.keeper(here), self.site.worker(here)
        (here / "cached").write_text("before")
        os.fsync(self.open(here / "cached"))
        fcntl.flock(file, fcntl.LOCK_EX)
        os.kill(keeper, signal.SIGSTOP)
        os.write(file, b"mine")
        self.site.crash(here, worker)
        fcntl.flock(self.open(self.there / "file"), fcntl.LOCK_EX)
        for name in ("file", "cached"):
            (self.there / name).write_text("theirs")
        os.kill(keeper, signal.SIGCONT)
        self.assertRaisesRegex(OSError, os.strerror(errno.EIO), os.fsync, file)
        self.assertEqual((self.there / "file").read_text(), "theirs")
        await_that("the cache is dropped", lambda: (here / "cached").read_text() == "theirs", 5)
