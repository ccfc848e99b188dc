"""An append is whole and overwrites nothing, however a program asks for it, while another mount appends too."""

import collections
import os
import pathlib
import re
import signal
import unittest

from support.blind_mount import blind_mount
from support.dev_cluster import worker_of
from support.environment import SLOWNESS, needs_root
from support.program import Program
from support.user_site import UserSite, home

MIB = 1 << 20
RWF_NOAPPEND = 0x20
BY_OPEN = "fd = opened('log', os.O_APPEND)"
BY_FCNTL = "fd = opened('log'); fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND)"
PLAIN = "fd = opened('log')"
WRITE = "os.write(fd, record)"
FLAGGED = "os.pwritev(fd, [record], 0, os.RWF_APPEND)"


class TwoAppenders(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.a, self.b = self.writers = [self.site.program(home(self.mount())) for _ in range(2)]

    def mount(self) -> pathlib.Path:
        return self.site.new_mount()

    def race(self, opening: str, call: str, size: int, count: int) -> None:
        self.a.do("os.close(opened('log', os.O_TRUNC))")
        for letter, writer in zip("ab", self.writers, strict=True):
            writer.do(f"{opening}; record = b'{letter}' * {size - 1} + b'\\n'")
        for writer in self.writers:
            writer.begin(f"value = sum({call} for _ in range({count})); os.close(fd)")
        self.assertEqual([writer.answer() for writer in self.writers], [str(size * count)] * 2)
        lines = self.site.read("shoal:/home/ann/log").split(b"\n")[:-1]
        found = collections.Counter((line[:1], len(line) + 1, line.count(line[:1]) + 1) for line in lines)
        self.assertEqual(found, {(letter, size, size): count for letter in (b"a", b"b")})


class WholeAppends(TwoAppenders):
    def test_records_that_cross_a_page(self) -> None:
        self.race(BY_FCNTL, WRITE, 3000, 300 // SLOWNESS**2)

    def test_records_of_several_requests(self) -> None:
        self.race(BY_OPEN, WRITE, 2 * MIB, 8)
        self.race(BY_FCNTL, WRITE, 2 * MIB + 1, 8)

    def test_the_largest_records(self) -> None:
        self.race(BY_OPEN, WRITE, 16 * MIB, 2)

    def test_records_of_many_segments(self) -> None:
        self.race(BY_OPEN, "os.writev(fd, [record[:1]] * 999 + [record[999:]])", 1000, 400 // SLOWNESS**2)


class StalledAppends(TwoAppenders):
    def test_one_that_another_mount_cannot_wait_for_ends_short(self) -> None:
        """The record's second half is a mapping of a file on a frozen mount, so the kernel stops before it."""
        source = home(self.site.new_mount()) / "source"
        self.a.do(f"source = opened('{source}'); os.ftruncate(source, 4096); rest = mmap.mmap(source, 0)")
        self.a.do(f"{BY_OPEN}; start = mmap.mmap(-1, {MIB}); start[:] = b'a' * {MIB}")
        self.b.do(BY_OPEN)
        worker = worker_of(self.site.pid(source.parents[2].name))
        os.kill(worker, signal.SIGSTOP)
        try:
            self.a.begin("value = os.writev(fd, [start, rest])")
            self.b.await_answer("value = os.fstat(fd).st_size", str(MIB))
            self.b.do("os.write(fd, b'b')")
        finally:
            os.kill(worker, signal.SIGCONT)
        self.assertEqual(self.a.answer(), str(MIB))
        self.assertEqual(self.site.read("shoal:/home/ann/log").lstrip(b"a"), b"b")


@needs_root
class FromAnotherPidNamespace(WholeAppends):
    def mount(self) -> pathlib.Path:
        return blind_mount(self.site)


@needs_root  # under Yama, only root's mount can read a call's flags
class FlagsOfOneCall(TwoAppenders):
    def content(self, reader: Program) -> str:
        return reader.run("value = open('log').read()")

    def test_rwf_append_at_full_speed(self) -> None:
        self.race(PLAIN, FLAGGED, 1000, 400 // SLOWNESS**2)
        self.race(PLAIN, FLAGGED, 2 * MIB, 6)

    def test_rwf_append_follows_growth_and_truncation_elsewhere(self) -> None:
        self.a.do(PLAIN + "; os.write(fd, b'first'); record = b'+'")
        self.b.do(PLAIN + "; os.ftruncate(fd, 2)")
        self.a.do(FLAGGED)
        self.b.do("os.pwrite(fd, b'more', 3)")
        self.a.do(FLAGGED)
        self.assertEqual([self.content(reader) for reader in self.writers], ["fi+more+"] * 2)

    def test_a_plain_write_at_the_former_end_stays_there(self) -> None:
        self.a.do(PLAIN + "; os.write(fd, b'12')")
        self.b.do(PLAIN + "; os.pwrite(fd, b'345', 2)")
        self.a.do("os.write(fd, b'x')")
        self.assertEqual(self.content(self.b), "12x45")

    def test_rwf_noappend(self) -> None:
        self.a.do(BY_OPEN + "; os.write(fd, b'hello')")
        answer = self.a.run(f"os.pwritev(fd, [b'J'], 0, {RWF_NOAPPEND})")
        if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) >= (6, 9):
            self.assertEqual(answer, "ok")
        self.a.do("os.write(fd, b'!')")
        self.assertEqual(self.content(self.b), "Jello!" if answer == "ok" else "hello!")  # older kernels refuse it
