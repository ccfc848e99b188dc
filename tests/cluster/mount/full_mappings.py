"""Tests that a store into a shared mapping finds room, or gets SIGBUS."""

import contextlib
import os
import signal
import subprocess
import sys
import unittest
from collections.abc import Callable

from support.user_site import PUBLIC, UserSite

MIB = 1 << 20
# Maps a file of argv[2] bytes, and fills it once a line has come. It first reads all pages if argv[3] is "read" (before
# that line) or "protect" (after it, while the mapping is read-only).
STORE = """
import ctypes, mmap, sys
with open(sys.argv[1], "r+b") as file:
    mapping = mmap.mmap(file.fileno(), int(sys.argv[2]))
if sys.argv[3] == "read":
    mapping[:]
print(flush=True)
input()
if sys.argv[3] == "protect":
    start = ctypes.byref(ctypes.c_char.from_buffer(mapping))
    ctypes.CDLL(None).mprotect(start, len(mapping), mmap.PROT_READ)
    mapping[:]
    ctypes.CDLL(None).mprotect(start, len(mapping), mmap.PROT_READ | mmap.PROT_WRITE)
mapping[:] = b"x" * len(mapping)
"""


class FullMappings(unittest.TestCase):
    def start(self, capacity: str) -> None:
        self.site = self.enterContext(UserSite(capacity=capacity))
        self.folder = self.site.new_mount() / PUBLIC
        self.file = self.folder / "mapped"

    def make_sparse(self, size: int) -> None:
        self.file.touch()
        os.truncate(self.file, size)

    def fill(self) -> None:
        with contextlib.suppress(OSError), open(self.folder / "filler", "wb", buffering=0) as filler:
            while True:
                filler.write(bytes(MIB))

    def shrink_and_fill(self) -> None:
        self.site.configure("chunkserver-1", {"capacity": "100MiB"})
        self.site.restart("chunkserver-1")
        self.fill()

    def store(self, before: Callable[[], None], first: str = "") -> int:
        """Returns the exit status of a program that maps the file, and stores into it after `before`.

        Checks the file if that status is 0.
        """
        size = self.file.stat().st_size
        command = [sys.executable, "-c", STORE, str(self.file), str(size), first]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
            assert program.stdout
            program.stdout.readline()
            before()
            program.communicate(b"\n")
        if program.returncode == 0:
            self.site.shoal("sync", str(self.folder))
            self.assertEqual(self.site.read(f"shoal:/{PUBLIC}/mapped").count(b"x"), size)
        return program.returncode

    def test_a_mapping_that_fits_is_stored(self) -> None:
        self.start("100MiB")
        self.make_sparse(8 * MIB)
        self.assertEqual(self.store(lambda: None), 0)

    def test_holes_without_room_give_sigbus(self) -> None:
        self.start("100MiB")
        self.make_sparse(32 * MIB)
        self.file.read_bytes()  # caches the holes
        self.assertEqual(self.store(self.fill), -signal.SIGBUS)

    def test_pages_that_were_read_while_there_was_plenty_give_sigbus(self) -> None:
        self.start("4GiB")
        self.make_sparse(32 * MIB)
        self.assertEqual(self.store(self.shrink_and_fill, "read"), -signal.SIGBUS)

    def test_a_mapping_that_is_made_writable_later_gives_sigbus(self) -> None:
        self.start("100MiB")
        self.make_sparse(32 * MIB)
        self.assertEqual(self.store(self.fill, "protect"), -signal.SIGBUS)

    def test_chunks_of_a_snapshot_give_sigbus(self) -> None:
        self.start("160MiB")
        self.file.write_bytes(b"o" * 32 * MIB)
        self.site.run("snapshot", "create", f"shoal:/{PUBLIC}", "before")
        self.assertEqual(self.store(self.fill), -signal.SIGBUS)

    def test_a_reader_without_a_mapping_takes_no_room(self) -> None:
        self.start("100MiB")
        self.make_sparse(8 * MIB)
        with open(self.file, "r+b") as file:
            self.assertEqual(file.read(), bytes(8 * MIB))
        self.assertEqual(self.file.stat().st_blocks, 0)
