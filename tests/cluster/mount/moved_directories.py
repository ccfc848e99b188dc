"""Tests directories that are in use on one mount while another mount moves them."""

import ctypes
import os
import pathlib
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from support.user_site import UserSite, home
from support.users import ANN, acting_as

AT_FDCWD = -100


class CachedNames(unittest.TestCase):
    """The mount `here`, made with `options`, uses the directories. The mount `there` moves them."""

    left_out = ""
    options: tuple[str, ...] = ()
    homes: list[pathlib.Path]

    @classmethod
    def setUpClass(cls) -> None:
        site = cls.enterClassContext(UserSite())
        cls.homes = [home(site.new_mount(*options, SHOAL_TEST_LEAVE_OUT=cls.left_out)) for options in (cls.options, ())]

    def setUp(self) -> None:
        self.enterContext(acting_as(ANN))
        self.here, self.there = (top / self._testMethodName for top in self.homes)
        self.here.mkdir()

    def move_by_turns(self, top: str, below: str, rounds: int) -> None:
        """The two mounts take turns moving the directory `top`/from/dir, while its file `below` is open."""
        here, there = self.here / top, self.there / top
        file = here / "from/dir" / below
        for directory in file.parent, here / "to", here / "end":
            directory.mkdir(parents=True)
        with open(file, "wb", buffering=0) as in_use:
            for size in range(1, rounds + 1):
                (there / "from/dir").rename(there / "to/dir")
                (here / "to/dir").rename(here / "end/dir")
                in_use.write(b"x")
                self.assertEqual((here / "end/dir" / below).stat().st_size, size)
                (there / "end/dir").rename(there / "from/dir")
            file.unlink()
            for left in pathlib.Path(below).parents:
                (here / "from/dir" / left).rmdir()

    def check_followed(self) -> None:
        """Moves an open directory through the other mount, and stats its new path ten times with identical arguments.
        The open descriptor must then show the new path."""
        for name in "from/dir", "to":
            (self.here / name).mkdir(parents=True, exist_ok=True)
        in_use = os.open(self.here / "from/dir", os.O_RDONLY | os.O_DIRECTORY)
        self.addCleanup(os.close, in_use)
        (self.there / "from/dir").rename(self.there / "to/dir")
        moved, libc = bytes(self.here / "to/dir"), ctypes.CDLL(None)
        # Call fstatat with all six arguments fixed, because the mount compares them all to recognise a retried call.
        # access(2) would not do: it checks with the real user id, which is root's.
        status, zero = ctypes.create_string_buffer(256), ctypes.c_long(0)
        for _ in range(10):
            self.assertEqual(libc.fstatat(AT_FDCWD, moved, status, zero, zero, zero), 0)
        self.assertEqual(os.readlink(b"/proc/self/fd/%d" % in_use), moved)

    def test_they_can_be_moved_again(self) -> None:
        """Renames a directory that the other mount has just moved. That is hard because the kernel can't move its
        cached entry to the new place during a rename."""
        self.move_by_turns("top", "file", 3)

    def test_they_are_found_while_other_threads_rename(self) -> None:
        """The kernel can't move a directory's cached entry while another thread renames something, and the mount can't
        foresee that. Lookups must still find the directory."""

        def move(below: str) -> None:
            for number in range(9):
                self.move_by_turns(f"{len(below)}-{number}", below, 1 + number % 3)

        with ThreadPoolExecutor(3) as pool:
            list(pool.map(move, ("file", "a/file", "a/b/c/file")))

    def test_they_keep_their_users_if_a_call_is_repeated(self) -> None:
        """A repeated call looks like the kernel's retry after a failed move. If the mount mistook it for one, the open
        directory would show as "(deleted)"."""
        self.check_followed()

    def test_they_keep_their_users_if_they_replace_another(self) -> None:
        (self.here / "to/dir").mkdir(parents=True)
        self.check_followed()

    def test_they_keep_their_users_while_a_file_is_saved(self) -> None:
        def save() -> None:
            number = 0
            while not over.is_set():
                (self.here / f"other/{number}").rename(self.here / f"other/{number + 1}")
                number += 1

        (self.here / "other/0").mkdir(parents=True)
        over = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            saving = pool.submit(save)
            try:
                self.check_followed()
            finally:
                over.set()
            saving.result()


class NoExpiry(CachedNames):
    """Runs the tests as on kernels before Linux 6.2, which can't expire cached names."""

    left_out = "mount:expiry"


class HiddenCalls(CachedNames):
    """Runs the tests as under Yama, where an ordinary user's mount can't see in which system call a thread is."""

    left_out = "mount:syscall"


class NoNames(CachedNames):
    """Runs the tests without cached names, which is how the Kubernetes (CSI) driver mounts."""

    options = "-o", "entry_timeout=0,negative_timeout=0"
