"""While a program runs on one mount, writing to its file through another mount must fail with ETXTBSY."""

import shutil
import signal
import subprocess
import unittest

from support.user_site import UserSite, home
from support.users import ANN, run_by

WRITES = ("os.close(os.open('program', os.O_WRONLY))", "os.open('program', os.O_RDWR | os.O_CREAT | os.O_TRUNC)",
          "os.truncate('program', 0)")


class RunningPrograms(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.a, self.b = self.site.new_mount(), self.site.new_mount()
        self.site.do(ANN, f"cp {shutil.which('cat')} {home(self.a)}/program")
        self.writer = self.site.program(home(self.a))

    def start(self) -> subprocess.Popen[bytes]:
        return self.enterContext(subprocess.Popen([home(self.b) / "program"], stdin=subprocess.PIPE, **run_by(ANN)))

    def assert_busy(self) -> None:
        for write in WRITES:
            self.assertEqual(self.writer.run(write), "ETXTBSY", write)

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
