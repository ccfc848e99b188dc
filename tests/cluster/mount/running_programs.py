"""A program is not written on one mount while it runs on another, nor started while it is written (ETXTBSY)."""

import errno
import os
import shutil
import signal
import subprocess
import unittest

from support.dev_cluster import state_of, worker_of
from support.user_site import UserSite, home
from support.users import ANN, run_by
from support.wait import await_that

WRITES = ("os.close(os.open('program', os.O_WRONLY))", "os.open('program', os.O_RDWR | os.O_CREAT | os.O_TRUNC)",
          "os.truncate('program', 0)")


def await_input(job: subprocess.Popen[bytes]) -> None:
    """Waits until `cat` has copied a line, and sleeps again. It then needs none of its pages until more input comes."""
    assert job.stdin and job.stdout
    os.write(job.stdin.fileno(), b"\n")
    assert job.stdout.readline() == b"\n"
    await_that("the program waits for input", lambda: state_of(job.pid) == "S")


class RunningPrograms(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.a, self.b = self.site.new_mount(), self.site.new_mount()
        self.site.do(ANN, f"cp {shutil.which('cat')} {home(self.a)}/program")
        self.writer = self.site.program(home(self.a))

    def start(self, stdout: int | None = None) -> subprocess.Popen[bytes]:
        command = [home(self.b) / "program"]
        return self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=stdout, **run_by(ANN)))

    def assert_busy(self) -> None:
        for write in WRITES:
            self.assertEqual(self.writer.run(write), "ETXTBSY", write)

    def assert_does_not_start(self) -> None:
        with self.assertRaises(OSError) as caught:
            self.start().communicate()
        self.assertEqual(caught.exception.errno, errno.ETXTBSY)

    def assert_runs(self) -> None:
        job = self.start()
        self.assertEqual((job.communicate(), job.returncode), ((None, None), 0))

    def test_it_does_not_start_for_just_as_long_as_it_is_open_for_writing(self) -> None:
        self.writer.do("reading = os.open('program', os.O_RDONLY)")  # so the metaserver hears of no last close
        for flags in ("os.O_WRONLY", "os.O_RDWR | os.O_CREAT") * 5:
            self.assert_runs()
            self.writer.do(f"fd = os.open('program', {flags}); flock(fd); os.write(fd, b'\\x7fELF')")
            self.assert_does_not_start()
            self.site.do(ANN, f"cat {home(self.b)}/program > /dev/null")  # takes a lease, under which it could start
            self.assert_does_not_start()
            self.writer.do("os.close(fd)")

    def test_the_mode_at_the_time_of_the_open_does_not_matter(self) -> None:
        other = self.site.program(home(self.b))
        for changer in self.writer, other:
            changer.do("os.chmod('program', 0o644)")
            self.writer.do("fd = os.open('program', os.O_WRONLY)")
            changer.do("os.chmod('program', 0o755)")
            self.assert_does_not_start()
            self.writer.do("os.close(fd)")
            self.assert_runs()
            job = self.start()
            changer.do("os.chmod('program', 0o644)")
            line = "with open('program', 'r+b', 0) as file: file.write(b'damage')"
            self.assertEqual(self.writer.run(line), "ETXTBSY")
            job.communicate()

    def test_a_new_metaserver_and_a_new_worker_know_of_a_writer(self) -> None:
        self.writer.do("fd = os.open('program', os.O_WRONLY)")
        self.site.stop("metaserver", how=signal.SIGKILL)
        self.site.start("metaserver", seconds=60)
        self.assert_does_not_start()
        for mount in self.a, self.b:
            self.site.run("mount", "--upgrade", mount)
            self.assert_does_not_start()
        self.site.kill_mount(self.a)
        self.assert_runs()

    def test_writers_are_refused_for_just_as_long_as_it_runs(self) -> None:
        for _ in range(10):
            self.start().communicate()  # caches the file, so that the next run starts without asking the metaserver
            job = self.start()
            self.assert_busy()
            job.communicate()
            self.assertEqual(job.returncode, 0)
            self.writer.do(WRITES[0])

    def test_a_reader_blocks_nothing_and_the_name_can_be_replaced(self) -> None:
        self.site.program(home(self.b)).do("fd = os.open('program', os.O_RDONLY); os.read(fd, 1)")
        self.writer.do(WRITES[0])
        job = self.start()
        self.writer.do("os.close(opened('new')); os.rename('new', 'program')")
        job.communicate()
        self.assertEqual(job.returncode, 0)

    def test_a_new_metaserver_and_a_new_worker_know_of_it(self) -> None:
        self.start()
        self.site.stop("metaserver", how=signal.SIGKILL)
        self.site.start("metaserver", seconds=60)
        self.assert_busy()
        self.site.run("mount", "--upgrade", self.b)
        self.assert_busy()

    def test_a_dead_mount_blocks_nothing(self) -> None:
        self.start()
        self.assert_busy()
        self.site.kill_mount(self.b)
        self.writer.do(WRITES[0])

    def end_after_eviction(self, change: str, crashes: bool = False, upgrades: bool = False) -> int:
        """Returns the status of a program whose mount had no session while the other mount made `change`."""
        reader = self.site.program(home(self.b))
        job, session = self.start(subprocess.PIPE), self.site.session_of(self.b)
        await_input(job)
        with self.site.frozen(self.b.name):
            self.site.run("evict", "--no-wait", session)
            self.writer.do(change)
            if crashes:
                os.kill(worker_of(self.site.pid(self.b.name)), signal.SIGKILL)
        # A lock waits until the kernel has dropped all that it has cached in the old session.
        reader.await_answer("with open('lock', 'w') as lock: flock(lock)", "ok")
        if upgrades:
            self.site.run("mount", "--upgrade", self.b)
        read = reader.run("with open('program', 'rb') as file: file.read()")
        job.communicate()
        self.assertEqual(read, "EIO" if job.returncode else "ok")
        self.assert_runs()
        return job.returncode

    def test_it_gets_no_page_of_a_file_that_was_written_while_its_mount_had_no_session(self) -> None:
        for upgrades in False, True:
            change = "with open('program', 'ab') as file: file.write(b'new')"
            self.assertEqual(self.end_after_eviction(change, upgrades=upgrades), -signal.SIGBUS)

    def test_writes_that_were_accepted_in_that_time_are_stored(self) -> None:
        reader = self.site.program(home(self.b))
        job, session = self.start(subprocess.PIPE), self.site.session_of(self.b)
        await_input(job)
        with self.site.frozen(self.b.name):
            self.site.run("evict", "--no-wait", session)
            self.writer.do("fd = os.open('program', os.O_WRONLY | os.O_APPEND); os.write(fd, b'new')")
        reader.await_answer("with open('lock', 'w') as lock: flock(lock)", "ok")
        self.writer.do("os.fsync(fd)")
        self.assertEqual(reader.run("open('program', 'rb').read()"), "EIO")

    def test_it_goes_on_if_it_was_not_written_in_that_time(self) -> None:
        change = "os.chmod('program', 0o700); os.link('program', 'link'); os.rename('link', 'other')"
        self.assertEqual(self.end_after_eviction(change), 0)
        self.assertEqual(self.end_after_eviction("pass", crashes=True), 0)
