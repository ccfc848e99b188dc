"""Tests that a mount goes on serving when it can't read a process in /proc, and when its event loop stands still."""

import contextlib
import os
import pathlib
import signal
import subprocess
import unittest

from support.dev_cluster import worker_of
from support.user_site import UserSite, home
from support.users import BOB
from support.wait import await_that


class NeverHangs(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.mount = self.site.new_mount()

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_a_process_that_cannot_be_read_holds_up_nobody_else(self) -> None:
        """A pipe that is mounted over the process's status blocks its reader, as an execve or an exit can."""
        stuck, other = self.site.program(pathlib.Path("/")), self.site.program(home(self.mount, BOB), BOB)
        os.mkfifo(pipe := self.site.top / "pipe")
        stuck.do("pass")
        status = f"/proc/{stuck.process.pid}/status"
        subprocess.run(["mount", "--bind", pipe, status], check=True)
        writers = []

        def is_read() -> bool:
            with contextlib.suppress(OSError):  # ENXIO while the pipe has no reader
                writers.append(os.open(pipe, os.O_WRONLY | os.O_NONBLOCK))
            return bool(writers)

        try:
            stuck.begin(f"os.close(opened('{home(self.mount)}/file'))")
            await_that("the mount reads the status", is_read)
            other.do("os.close(opened('file'))")
        finally:
            subprocess.run(["umount", "--lazy", status], check=True)
            for writer in writers:
                os.close(writer)
        self.assertEqual(stuck.answer(), "ok")

    def test_a_worker_that_stands_still_is_replaced(self) -> None:
        program = self.site.program(home(self.mount))
        program.do("fd = opened('file'); os.write(fd, b'kept'); os.fsync(fd)")
        worker = worker_of(self.site.pid(self.mount.name))
        os.kill(worker, signal.SIGSTOP)
        program.begin("os.mkdir('new'); value = open('file').read()")
        self.assertFalse(program.answers_within(50), "a shorter stall replaces nothing")
        self.assertEqual(program.answer(), "kept")
        self.assertNotEqual(worker_of(self.site.pid(self.mount.name)), worker)
        self.assertIn("has stood still for a minute", self.site.log(self.mount.name))
