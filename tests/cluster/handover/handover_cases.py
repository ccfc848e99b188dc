"""What passes from one worker of a mount to the next, and what happens when that fails."""

import errno
import fcntl
import mmap
import os
import pathlib
import resource
import shutil
import signal
import socket
import subprocess
import threading
import unittest
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from handover_site import KERNEL_RESENDS, HandoverSite
from support.dev_cluster import has_ended, state_of
from support.environment import PROGRAMS
from support.wait import await_that


class Handover(unittest.TestCase):
    site: HandoverSite
    rival: pathlib.Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = HandoverSite(PROGRAMS)
        cls.addClassCleanup(cls.site.close)
        cls.rival = cls.site.mount()

    def setUp(self) -> None:
        self.source = f"/{self._testMethodName}"
        self.there = self.rival / self._testMethodName
        self.there.mkdir()

    def mount(self, leave_out: str = "") -> pathlib.Path:
        return self.site.mount(leave_out, self.source)

    def open(self, path: pathlib.Path, flags: int = os.O_RDWR | os.O_CREAT) -> int:
        file = os.open(path, flags)
        self.addCleanup(os.closerange, file, file + 1)  # which ignores the errors of a dead mount
        return file

    def replacements(self, mount: pathlib.Path) -> Iterator[None]:
        for replace in (self.site.upgrade, self.site.crash):
            replace(mount)
            yield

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
        self.assertEqual(self.site.cluster.shoal("snapshot", "create", str(here), "then").returncode, 0)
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
                waiters = [subprocess.Popen(["flock", here / name, "true"]) for _ in range(2)]
                for _ in self.replacements(here):
                    with self.assertRaises(BlockingIOError):
                        fcntl.flock(self.open(self.there / name), fcntl.LOCK_EX | fcntl.LOCK_NB)
                waiters[0].terminate()
                self.assertEqual([waiters[0].wait(30), waiters[1].poll()], [-signal.SIGTERM, None])
            self.assertEqual(waiters[1].wait(30), 0)

    def test_the_old_program_stays_if_the_new_one_fails(self) -> None:
        here = self.mount()
        file, device = self.open(here / "file"), here.stat().st_dev
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as keeper:
            keeper.connect(f"\0shoal/keeper/{os.major(device)}:{os.minor(device)}")
            socket.send_fds(keeper, [b"upgrade"], [self.open(pathlib.Path("/bin/false"), os.O_PATH)])
            self.assertRegex(keeper.recv(999), b"^failed ")
        with self.site.cluster.frozen("metaserver"):
            done = self.site.cluster.shoal("mount", "--upgrade", str(here))
        self.assertEqual((done.returncode, "was not upgraded" in done.stdout), (1, True), done.stdout)
        os.write(file, b"still")
        self.assertEqual((self.there / "file").read_text(), "still")

    def test_the_new_program_is_restarted_after_its_removal(self) -> None:
        here = self.mount()
        new = shutil.copy(self.site.shoal, self.site.top / "new")
        subprocess.run([new, "mount", "--upgrade", here], check=True, stdout=subprocess.DEVNULL)
        os.unlink(new)
        self.site.crash(here)
        self.assertEqual(os.readlink(f"/proc/{self.site.worker(here)}/exe"), f"{new} (deleted)")
        (here / "file").write_text("last")
        keeper = self.site.keeper(here)
        os.kill(keeper, signal.SIGTERM)
        await_that("the keeper ends", lambda: has_ended(keeper))
        self.assertEqual((os.listdir(here), (self.there / "file").read_text()), ([], "last"))

    def test_a_crash_while_the_kernel_drops_pages(self) -> None:
        for name, how in (("nothing", signal.SIGABRT), ("mount:resend", signal.SIGKILL)):
            self.crash_while_dropping(self.mount(name), name, how)

    def crash_while_dropping(self, here: pathlib.Path, name: str, how: signal.Signals) -> None:
        (self.there / name).write_bytes(b"x" * 999_999)
        os.fsync(self.open(self.there / name))
        file, worker, cluster = self.open(here / name), self.site.worker(here), self.site.cluster
        resource.prlimit(worker, resource.RLIMIT_CORE, (0, 0))
        with cluster.frozen("chunkserver-1"), cluster.frozen("chunkserver-2"):
            os.posix_fadvise(file, 0, 0, os.POSIX_FADV_WILLNEED)  # locks the pages
            recall = subprocess.Popen(["chmod", "600", self.there / name])
            threads = f"/proc/{worker}/task"
            await_that("a thread waits", lambda: any(state_of(int(one)) == "D" for one in os.listdir(threads)))
            os.kill(worker, how)
            await_that("another serves", lambda: self.site.worker(here) != worker)
        self.assertEqual((os.pread(file, 1, 500_000), recall.wait(30)), (b"x", 0))
        await_that("the old worker ends", lambda: has_ended(worker))

    def test_a_write_that_is_being_read_outlasts_a_crash(self) -> None:
        """A new worker spends most of its time on the page faults of its first large writes."""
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
                self.site.upgrade(here)  # after which crashes are counted anew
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
        self.assertEqual((self.there / "file").read_text(), "first")  # the next write must ask for the lease
        with ThreadPoolExecutor(1) as pool, self.site.cluster.frozen("metaserver"):
            call = pathlib.Path(f"/proc/self/task/{pool.submit(threading.get_native_id).result()}/syscall")
            written = pool.submit(os.pwrite, file, bytes(0x20000), 0)
            await_that("it waits", lambda: " 0x20000 " in call.read_text())
            self.assertRaises(OSError, fcntl.ioctl, other, 0)  # requests are read in their order
            self.site.crash(here, worker)
        self.assertRaisesRegex(OSError, os.strerror(errno.EIO), written.result)
        self.assertEqual(os.pread(file, 9, 0), b"first")

    def test_the_key_in_use_stays(self) -> None:
        key = pathlib.Path(shutil.copy(self.site.top / "cluster/cluster.key", self.site.top))
        here = self.site.mount("", self.source, f"--key={key}")
        file = self.open(here / "file")
        key.write_text("5" * 64)
        for _ in self.replacements(here):
            os.write(file, b"x")
            key.unlink(missing_ok=True)
        self.assertEqual((self.there / "file").read_text(), "xx")

    def test_the_third_crash_ends_the_mount(self) -> None:
        here = self.mount()
        keeper = self.site.keeper(here)
        for _ in range(3):
            self.site.crash(here)
        await_that("the keeper ends", lambda: has_ended(keeper))
        self.assertRaisesRegex(OSError, os.strerror(errno.ENOTCONN), os.listdir, here)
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

    @unittest.skipUnless(os.geteuid() == 0, "only root's mounts share a process")
    def test_mounts_go_on_sharing_a_worker(self) -> None:
        first, second = self.site.place(), self.site.place()
        for place in (first, second):
            self.site.cluster.shoal("mount", self.source, str(place), "--log-file", f"{first}.log").check_returncode()
            self.site.upgrade(place)
        self.assertEqual(self.site.worker(first), self.site.worker(second))
        for place in (first, second):
            self.site.cluster.shoal("umount", str(place)).check_returncode()

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_the_root_of_a_container_is_refused(self) -> None:
        here = self.site.place()
        self.site.cluster.shoal("mount", self.source, str(here), "-onosharecache").check_returncode()
        self.addCleanup(self.site.cluster.shoal, "umount", str(here))
        for confined in (["setpriv", "--bounding-set=-sys_admin", "--inh-caps=-all"], ["unshare", "--map-root-user"]):
            upgrade = [*confined, str(self.site.shoal), "mount", "--upgrade"]
            done = subprocess.run([*upgrade, here], env=self.site.environment, capture_output=True, text=True)
            self.assertIn("outside of a container", done.stdout + done.stderr)

    def supervise(self, at: pathlib.Path, held: Sequence[int] = (), leave_out: str = "") -> subprocess.Popen[bytes]:
        moves = " ".join(f"{3 + index}<&{file}" for index, file in enumerate(held))
        command = ["bash", "-c", f'exec "$0" "$@" {moves}', str(self.site.shoal), "mount", "-f", self.source, str(at)]
        keeper = subprocess.Popen(
            [*command, f"--socket={at}.socket", f"--log-file={at}.log", f"--inherit={len(held)}"],
            env={**self.site.environment, "SHOAL_TEST_LEAVE_OUT": leave_out},
            stdout=subprocess.PIPE,
            pass_fds=held,
        )
        self.addCleanup(keeper.communicate)
        self.addCleanup(keeper.kill)
        assert keeper.stdout
        self.assertEqual(keeper.stdout.readline(), b"" if leave_out else b"ready\n")
        return keeper

    def test_supervised_keepers_succeed_each_other(self) -> None:
        here = self.site.place()
        first = self.supervise(here)
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as keeper:
            keeper.connect(f"{here}.socket")
            keeper.send(b"hold")
            held = []
            for file in socket.recv_fds(keeper, 99, 8)[1]:
                held.append(fcntl.fcntl(file, fcntl.F_DUPFD_CLOEXEC, 100))
                os.close(file)
                self.addCleanup(os.close, held[-1])
        # In a process of its own: a child of this one would wait for the mount when it closes the file.
        tee = subprocess.Popen(["tee", here / "file"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, bufsize=0)

        def write(digit: int) -> None:
            assert tee.stdin
            tee.stdin.write(b"%d" % digit)
            await_that("it is written", lambda: (here / "file").exists() and (here / "file").stat().st_size == digit)

        write(1)
        bound = os.stat(f"{here}.socket").st_ino
        self.assertNotEqual(self.supervise(here, leave_out="mount:take-over").wait(30), 0)
        other = self.site.cluster.shoal("mount", "-f", f"--socket={here}.socket", "-oro", self.source, str(here))
        self.assertIn("give the same flags", other.stdout)
        self.assertEqual(os.stat(f"{here}.socket").st_ino, bound, "while it is bound anew, nobody listens")
        write(2)
        second = self.supervise(here, held)
        self.assertEqual(first.wait(30), 0)
        write(3)
        second.kill()
        second.wait()
        third = self.supervise(here, held)
        tee.communicate(b"4", 30)
        third.terminate()
        self.assertEqual((tee.returncode, third.wait(30), (self.there / "file").read_text()), (0, 0, "1234"))

    def test_a_limit_on_file_sizes_costs_only_the_upgrade(self) -> None:
        limits = resource.getrlimit(resource.RLIMIT_FSIZE)
        for limit in (100 << 10, 32 << 20):
            resource.setrlimit(resource.RLIMIT_FSIZE, (limit, limits[1]))
            try:
                here = self.mount()
            finally:
                resource.setrlimit(resource.RLIMIT_FSIZE, limits)
            self.assertEqual(self.site.cluster.shoal("mount", "--upgrade", str(here)).returncode, 1)
            data = os.urandom(3 << 20)
            (here / "file").write_bytes(data)
            self.assertTrue((self.there / "file").read_bytes() == data)
            self.assertIn("ulimit -f", here.with_suffix(".log").read_text())

    def test_wrong_usage(self) -> None:
        at = str(self.site.top)
        for words, said in [
            (["--upgrade", at], "is not a mount point"),
            (["--upgrade", "-o", "ro", str(self.rival)], "keeps a mount's source and options"),
            (["--socket", f"{at}/s", at], "needs -f"),
            (["-f", "--socket", f"{at}/s", "--inherit", "3", at], "descriptor 3"),
        ]:
            self.assertIn(said, self.site.cluster.shoal("mount", *words).stdout)
