"""Less common system calls must have the same effect on an erasure-coded file as on a local file."""

import ctypes
import fcntl
import mmap
import os
import unittest
from collections.abc import Callable

from support.cluster_site import MIB, Site, content, write

DATA = content(MIB + 4097)
PUNCH_HOLE = 3  # FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE


def store_in_mapping(fd: int) -> None:
    with mmap.mmap(fd, 0) as mapping:
        mapping[-6:] = b"mapped"
        mapping.flush()


def write_with(fd: int, flag: int) -> None:
    fcntl.fcntl(fd, fcntl.F_SETFL, flag)
    with mmap.mmap(-1, 8192) as aligned:
        aligned.write(b"written")
        os.write(fd, aligned)
    fcntl.fcntl(fd, fcntl.F_SETFL, 0)


def punch_hole(fd: int) -> None:
    assert ctypes.CDLL(None).fallocate(fd, PUNCH_HOLE, ctypes.c_int64(777), ctypes.c_int64(MIB // 2)) == 0


CALLS: dict[str, Callable[[int], object]] = {
    "mmap": store_in_mapping,
    "direct": lambda fd: write_with(fd, os.O_DIRECT),
    "append": lambda fd: write_with(fd, os.O_APPEND),
    "punch": punch_hole,
    "allocate": lambda fd: os.posix_fallocate(fd, MIB, MIB),
    "copy": lambda fd: os.copy_file_range(fd, fd, 9000, 5, MIB),
    "truncate": lambda fd: os.ftruncate(fd, MIB - 1),
}


class Calls(unittest.TestCase):
    def test_on_files_opened_before_coding_and_unlinked_after(self) -> None:
        with Site(4) as site:
            here, there = site.new_mount(), site.new_mount()
            files = {}
            for name in CALLS:
                write(site.top / name, DATA)
                write(there / name, DATA)
                files[name] = [site.enter_context((top / name).open("r+b")) for top in (site.top, here)]
                os.pread(files[name][1].fileno(), 1, 0)  # makes the mount cache the replica locations before coding
            site.code(there, "2+2")
            for name, (local, coded) in files.items():
                with self.subTest(name), open(there / name, "rb") as reader:
                    self.assertEqual(site.shapes(there / name), ["2+2"])
                    (there / name).unlink()
                    for file in local, coded:
                        CALLS[name](file.fileno())
                    self.assertTrue(reader.read() == (site.top / name).read_bytes())
