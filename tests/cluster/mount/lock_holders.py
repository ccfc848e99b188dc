"""Tests programs that hold and lose file locks on two mounts, and the commands that show locks and evict holders.

If SHOAL_MOUNTER is set, it is the path of another release's `shoal`, with which the mounts are made.
"""

import contextlib
import json
import os
import pathlib
import signal
import socket
import unittest
from collections.abc import Iterator
from typing import Any

from support.environment import PROGRAMS
from support.program import PATIENCE, Program
from support.user_site import HOMES, UserSite, home
from support.users import ANN
from support.wait import await_that

WAITERS = 4200
HOME = f"/{HOMES[ANN]}"


class TwoMounts(unittest.TestCase):
    """A cluster with the mounts `a` and `b`. Programs run as the test user Ann, in Ann's home directory."""

    session_timeout = "30s"

    def setUp(self) -> None:
        self.site = self.enterContext(UserSite(settings={"session-timeout": self.session_timeout}))
        mounter = pathlib.Path(os.environ.get("SHOAL_MOUNTER", PROGRAMS / "shoal"))
        self.a, self.b = (self.site.new_mount(programs=mounter.parent) for _ in range(2))

    def program(self, mount: pathlib.Path) -> Program:
        return self.site.program(home(mount))

    @contextlib.contextmanager
    def frozen(self, mount: pathlib.Path) -> Iterator[None]:
        group = os.getpgid(self.site.pid(mount.name))  # contains both of the mount's processes
        os.killpg(group, signal.SIGSTOP)
        try:
            yield
        finally:
            os.killpg(group, signal.SIGCONT)

    def shoal(self, *words: str, status: int = 0) -> str:
        done = self.site.command(words, PATIENCE)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return str(done.stdout + done.stderr)

    def ask(self, *words: str) -> Any:
        answer = json.loads(self.shoal(*words, "--json"))
        self.assertEqual(answer["schema"], f"shoal.{words[0]}/1")
        return answer


class Frozen(TwoMounts):
    session_timeout = "3s"

    def test_descriptors_whose_lock_was_lost_fail(self) -> None:
        holders = {kind: self.program(self.a) for kind in ("posix", "ofd", "flock")}
        bystander, successor = self.program(self.a), self.program(self.b)
        for kind, holder in holders.items():
            holder.do(f"fd = opened('{kind}'); second = opened('{kind}'); {kind}(fd)")
            holder.do("os.write(fd, b'0' * 8192); os.fsync(fd); os.pread(fd, 8192, 0); pages = mmap.mmap(fd, 8192)")
        bystander.do("fd = opened('posix')")
        for holder in holders.values():
            holder.do("os.pwrite(fd, b'1', 0); pages[4096] = ord('1')")
        with self.frozen(self.a):
            holders["posix"].begin("os.pwrite(second, b'2', 1)")
            read = "value = os.pread(fd, 9000, 0); os.close(fd)"
            seen = {kind: successor.run(f"fd = opened('{kind}'); {kind}(fd); {read}") for kind in holders}
        self.assertEqual(holders["posix"].answer(), "EIO")
        for kind, holder in holders.items():
            holder.await_answer("os.pread(fd, 1, 5000)", "EIO")  # wait until the kernel has dropped the cached pages
            for line in ("os.pread(fd, 1, 0)", "os.pwrite(fd, b'3', 0)", "os.ftruncate(fd, 0)", "os.fsync(fd)",
                         "os.posix_fallocate(fd, 0, 9000)", "pages.flush()", f"{kind}(fd)"):
                self.assertEqual(holder.run(line), "EIO", f"{kind}: {line}")
            self.assertEqual(successor.run(f"value = open('{kind}').read()"), seen[kind], kind)
            self.assertEqual(holder.run(f"anew = opened('{kind}'); value = os.pread(anew, 9000, 0)"), seen[kind], kind)
            self.assertEqual(holder.run("os.pread(fd, 1, 0)"), "EIO", f"{kind}: what the new open has read")
            holder.do(f"{kind}(anew); os.pwrite(anew, b'4', 0); os.fsync(anew); os.close(anew)")
            self.assertEqual(successor.run(f"value = open('{kind}').read(1)"), "4")
        self.assertEqual(holders["posix"].run("os.pread(second, 1, 0)"), "EIO")
        self.assertEqual(holders["flock"].run("value = os.pread(second, 1, 0)"), "4")
        self.assertEqual(bystander.run("value = os.pread(fd, 1, 0)"), "4")


class Running(TwoMounts):
    def test_a_lock_ends_with_its_command(self) -> None:
        # Use the file from both mounts first, so that the metaserver manages its locks instead of delegating them to
        # one.
        self.site.do(ANN, f"cd {home(self.a)}; touch lock; cat {home(self.b)}/lock; flock -n lock true")
        for mount in self.a, self.b:
            self.site.do(ANN, f"cd {home(mount)}; flock --timeout 20 lock true")

    def test_locks_end_with_their_killed_holder_and_give_root_nothing(self) -> None:
        holder = self.program(self.a)
        self.site.do(ANN, f"cd {home(self.a)}; touch posix ofd flock; cd {home(self.b)}; cat posix ofd flock")
        holder.do("for take in posix, ofd, flock: take(opened(take.__name__))")
        holder.do("os.mkdir('directory'); flock(os.open('directory', os.O_RDONLY))")
        self.site.assert_root_is_kept_out(home(self.a), "flock")
        self.assertNotEqual(self.site.shell(ANN, f"flock -n {home(self.b)}/flock true").returncode, 0)
        holder.end()
        await_that("the locks end", lambda: not self.ask("locks")["locks"], 20)
        self.site.assert_root_is_kept_out(home(self.a), "flock")

    def test_thousands_of_waiters_stall_nothing(self) -> None:
        holder, waiters, other = self.program(self.a), self.program(self.a), self.program(self.a)
        holder.do("fd = opened('busy'); flock(fd)")
        waiters.do("passed = []")
        waiters.do("def passes(): fd = opened('busy'); flock(fd); os.close(fd); passed.append(fd)")
        waiters.do(f"threads = [threading.Thread(target=passes) for _ in range({WAITERS})]")
        waiters.do("for thread in threads: thread.start()")
        await_that("all wait", lambda: self.ask("locks")["waiting"] == WAITERS, PATIENCE)
        other.do("fd = opened('other'); flock(fd); os.write(fd, b'x'); os.fsync(fd)")
        holder.do("os.write(fd, b'x'); os.close(fd)")
        waiters.do("for thread in threads: thread.join()")
        self.assertEqual(waiters.run("value = len(passed)"), str(WAITERS))

    def test_an_operator_sees_holders_and_evicts(self) -> None:
        host = socket.gethostname()
        holder, waiter = self.program(self.a), self.program(self.b)
        holder.do("os.mkdir('d'); fd = opened('d/f'); fcntl.lockf(fd, fcntl.LOCK_EX, 10, 5); flock(opened('g'))")
        waiter.begin("fd = opened('d/f'); posix(fd)")
        await_that("it waits", lambda: self.ask("locks")["waiting"] == 1, PATIENCE)
        held, waiting = self.ask("locks", f"shoal:{HOME}/d/f")["locks"]
        columns = ("path", "state", "kind", "start", "end", "host", "pid")
        self.assertEqual([held[one] for one in columns],
                         [f"{HOME}/d/f", "held", "fcntl", 5, 14, host, holder.process.pid])
        self.assertEqual([waiting[one] for one in columns],
                         [f"{HOME}/d/f", "waiting", "fcntl", 0, None, host, waiter.process.pid])
        self.assertEqual(self.ask("locks", f"shoal:{HOME}/d")["locks"], [held, waiting])
        self.assertRegex(self.shoal("locks", f"shoal:{HOME}"),
                         rf"/g +held +flock +exclusive +all +{host} +{holder.process.pid}")
        self.assertEqual([(one["locks"], one["waits"]) for one in self.ask("clients")["clients"]], [(2, 0), (0, 1)])
        self.assertIn(held["session_hex"], self.shoal("clients"))
        await_that("both opens show", lambda: len(self.ask("stat", f"shoal:{HOME}/d/f")["open_by"]) == 2, PATIENCE)
        self.assertIn(f"open once on {host} by session {held['session_hex']}", self.shoal("stat", f"shoal:{HOME}/d/f"))
        self.assertEqual({one["host"] for one in self.ask("leases", f"shoal:{HOME}/d/f")["holders"]}, {host})

        self.assertIn("means 2 clients", self.shoal("evict", host, status=1))
        self.assertEqual(self.ask("evict", held["session_hex"])["evicted"]["session"], held["session"])
        self.assertEqual(waiter.answer(), "ok")
        self.assertEqual(holder.run("os.write(fd, b'x')"), "EIO")
        holder.do("os.close(fd); fd = opened('g'); flock(fd); os.write(fd, b'x'); os.fsync(fd)")
        self.assertIn("no client has", self.shoal("evict", held["session_hex"], status=1))

    def test_a_waiter_that_is_evicted_waits_on(self) -> None:
        holder, waiter = self.program(self.a), self.program(self.b)
        holder.do("fd = opened('f'); flock(fd)")
        waiter.begin("fd = opened('f'); flock(fd); os.write(fd, b'x'); os.fsync(fd)")
        await_that("it waits", lambda: self.ask("locks")["waiting"] == 1, PATIENCE)
        self.shoal("evict", self.ask("locks")["locks"][1]["session_text"])
        holder.do("os.close(fd)")
        self.assertEqual(waiter.answer(), "ok")
