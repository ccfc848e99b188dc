"""Programs that hold and lose locks on two mounts, and what an operator sees of them.

SHOAL_METASERVER and SHOAL_MOUNTER name another shoal-metaserver, and another shoal to mount with.
"""
import contextlib
import json
import os
import pathlib
import select
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Iterator
from typing import Any

from support.dev_cluster import free_address
from support.environment import PROGRAMS
from support.wait import await_that

PATIENCE = 60  # seconds
WAITERS = 4200
# Runs each line, and answers with `value` or the name of the error.
PROGRAM = """
import errno, fcntl, mmap, os, resource, struct, sys, threading
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
threading.stack_size(256 << 10)
def posix(fd): fcntl.lockf(fd, fcntl.LOCK_EX)
def flock(fd): fcntl.flock(fd, fcntl.LOCK_EX)
def ofd(fd): fcntl.fcntl(fd, fcntl.F_OFD_SETLKW, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0))
def opened(path): return os.open(path, os.O_RDWR | os.O_CREAT)
def passes(path):
    fd = opened(path)
    flock(fd)
    os.close(fd)
    passed.append(fd)
passed = []
for line in sys.stdin:
    value = "ok"
    try: exec(line)
    except OSError as error: value = errno.errorcode[error.errno]
    print(value.decode() if isinstance(value, bytes) else value, flush=True)
"""


class Program:
    """A process that uses a mount. The test itself opens nothing there, so it goes on while a mount is frozen."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.process = subprocess.Popen([sys.executable, "-c", f"import os; os.chdir({str(folder)!r})\n{PROGRAM}"],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def begin(self, line: str) -> None:
        print(line, file=self.process.stdin, flush=True)

    def answer(self) -> str:
        assert self.process.stdout
        assert select.select([self.process.stdout], [], [], PATIENCE)[0], "the program hangs"
        return str(self.process.stdout.readline()).rstrip("\n")

    def run(self, line: str) -> str:
        self.begin(line)
        return self.answer()

    def do(self, line: str) -> None:
        answer = self.run(line)
        assert answer == "ok", f"{line}: {answer}"

    def await_answer(self, line: str, answer: str) -> None:
        await_that(f"{line} gives {answer}", lambda: self.run(line) == answer, PATIENCE)

    def end(self) -> None:
        self.process.kill()
        self.process.communicate(timeout=PATIENCE)


class TwoMounts(unittest.TestCase):
    """A cluster with the mounts `a` and `b`."""

    session_timeout = "30s"

    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        meta, key = free_address(), str(self.folder / "key")
        self.where = ["--meta", meta, "--key", key]
        subprocess.run([PROGRAMS / "shoal", "key", "create", key], check=True, stdout=subprocess.DEVNULL)
        self.serve("metaserver", os.environ.get("SHOAL_METASERVER", PROGRAMS / "shoal-metaserver"), "--listen", meta,
                   "--key", key, "--replicas", "1", "--min-copies", "1", "--session-timeout", self.session_timeout)
        self.serve("chunkserver", PROGRAMS / "shoal-chunkserver", "--listen", free_address(), *self.where)
        self.a, self.b = self.mount("a"), self.mount("b")

    def serve(self, name: str, program: str | pathlib.Path, *words: str) -> None:
        data = self.folder / name
        data.mkdir()
        subprocess.run([program, "--daemon", "--data", data, "--pid-file", f"{data}.pid", "--log-file", f"{data}.log",
                        "--http", free_address(), *words], check=True, stdout=subprocess.DEVNULL)
        self.addCleanup(os.kill, self.pid(data), signal.SIGKILL)

    def mount(self, name: str) -> pathlib.Path:
        at = self.folder / name
        at.mkdir()
        subprocess.run([os.environ.get("SHOAL_MOUNTER", PROGRAMS / "shoal"), "mount", at, "-o", "nosharecache", *self.where,
                        "--pid-file", f"{at}.pid", "--log-file", f"{at}.log"], check=True, stdout=subprocess.DEVNULL)
        self.addCleanup(subprocess.check_call, ["fusermount3", "-uz", str(at)])
        self.addCleanup(os.kill, self.pid(at), signal.SIGKILL)
        return at

    @staticmethod
    def pid(part: pathlib.Path) -> int:
        return int(part.with_suffix(".pid").read_text())

    def program(self, mount: pathlib.Path) -> Program:
        program = Program(mount)
        self.addCleanup(program.end)
        return program

    @contextlib.contextmanager
    def frozen(self, mount: pathlib.Path) -> Iterator[None]:
        group = os.getpgid(self.pid(mount))  # of keeper and worker
        os.killpg(group, signal.SIGSTOP)
        try:
            yield
        finally:
            os.killpg(group, signal.SIGCONT)

    def shoal(self, *words: str, status: int = 0) -> str:
        done = subprocess.run([PROGRAMS / "shoal", *words, *self.where], capture_output=True, text=True, timeout=PATIENCE)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout + done.stderr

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
            holder.await_answer("os.pread(fd, 1, 5000)", "EIO")  # the kernel forgets its pages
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
    def test_thousands_of_waiters_stall_nothing(self) -> None:
        holder, waiters, other = self.program(self.a), self.program(self.a), self.program(self.a)
        holder.do("fd = opened('busy'); flock(fd)")
        waiters.do(f"threads = [threading.Thread(target=passes, args=['busy']) for _ in range({WAITERS})]")
        waiters.do("for thread in threads: thread.start()")
        if "SHOAL_METASERVER" not in os.environ:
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
        held, waiting = self.ask("locks", "shoal:/d/f")["locks"]
        columns = ("path", "state", "kind", "start", "end", "host", "pid")
        self.assertEqual([held[one] for one in columns], ["/d/f", "held", "fcntl", 5, 14, host, holder.process.pid])
        self.assertEqual([waiting[one] for one in columns],
                         ["/d/f", "waiting", "fcntl", 0, None, host, waiter.process.pid])
        self.assertEqual(self.ask("locks", str(self.a / "d"))["locks"], [held, waiting])
        self.assertRegex(self.shoal("locks", str(self.b)),
                         rf"/g +held +flock +exclusive +all +{host} +{holder.process.pid}")
        self.assertEqual([(one["locks"], one["waits"]) for one in self.ask("clients")["clients"]], [(2, 0), (0, 1)])
        self.assertIn(held["session_hex"], self.shoal("clients"))
        await_that("both opens show", lambda: len(self.ask("stat", "shoal:/d/f")["open_by"]) == 2, PATIENCE)
        self.assertIn(f"open once on {host} by session {held['session_hex']}", self.shoal("stat", "shoal:/d/f"))
        self.assertEqual({one["host"] for one in self.ask("leases", "shoal:/d/f")["holders"]}, {host})

        self.assertIn("means 2 clients", self.shoal("evict", host, status=1))
        self.assertEqual(self.ask("evict", held["session_hex"])["evicted"]["session"], held["session"])
        self.assertEqual(waiter.answer(), "ok")
        self.assertEqual(holder.run("os.write(fd, b'x')"), "EIO")
        holder.do("fd = opened('g'); flock(fd); os.write(fd, b'x'); os.fsync(fd)")
        self.assertIn("no client has", self.shoal("evict", held["session_hex"], status=1))

    def test_a_waiter_that_is_evicted_waits_on(self) -> None:
        holder, waiter = self.program(self.a), self.program(self.b)
        holder.do("fd = opened('f'); flock(fd)")
        waiter.begin("fd = opened('f'); flock(fd); os.write(fd, b'x'); os.fsync(fd)")
        await_that("it waits", lambda: self.ask("locks")["waiting"] == 1, PATIENCE)
        self.shoal("evict", self.ask("locks")["locks"][1]["session_text"])
        holder.do("os.close(fd)")
        self.assertEqual(waiter.answer(), "ok")
