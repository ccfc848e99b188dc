"""Mounts that store into mappings of one page keep each other's bytes."""

import array
import ctypes
import mmap
import os
import pathlib
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from support.environment import SLOWNESS
from support.user_site import HOMES, UserSite, home
from support.users import ANN, acting_as

MS_SYNC = 4


def sync_at_once(*mappings: mmap.mmap) -> None:
    """mmap.flush() keeps the interpreter's lock, so threads that call it would take turns."""
    libc, ready = ctypes.CDLL(None, use_errno=True), threading.Barrier(len(mappings))

    def sync(mapping: mmap.mmap) -> None:
        start = ctypes.c_void_p(ctypes.addressof(ctypes.c_char.from_buffer(mapping)))
        ready.wait()
        assert libc.msync(start, ctypes.c_size_t(len(mapping)), MS_SYNC) == 0, os.strerror(ctypes.get_errno())

    with ThreadPoolExecutor(len(mappings)) as pool:
        list(pool.map(sync, mappings))


class MappedStores(unittest.TestCase):
    site: UserSite
    mounts: list[pathlib.Path]

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = cls.enterClassContext(UserSite(settings={"session-timeout": f"{8 * SLOWNESS}s"}))
        # A new access time would recall the leases.
        cls.mounts = [cls.site.new_mount("-o", "noatime") for _ in range(3)]

    def map_everywhere(self, data: bytes) -> list[mmap.mmap]:
        """All mounts have read all pages, so each has a shared lease."""
        self.paths = [home(mount) / self._testMethodName for mount in self.mounts]
        mappings = []
        with acting_as(ANN):
            self.paths[0].write_bytes(data)
            for path in self.paths:
                with open(path, "r+b") as file:
                    mappings.append(self.enterContext(mmap.mmap(file.fileno(), 0)))
        self.assertTrue(all(mapping[:] == data for mapping in mappings * 2))
        return mappings

    def check(self, mappings: list[mmap.mmap], wanted: bytes) -> None:
        self.assertTrue(self.site.read(f"shoal:/{HOMES[ANN]}/{self._testMethodName}") == wanted)
        self.assertTrue(all(mapping[:] == wanted for mapping in mappings))

    def test_neighbouring_bytes(self) -> None:
        mappings = self.map_everywhere(b"...")
        for number, mapping in enumerate(mappings):
            mapping[number] = b"ABC"[number]
        for mapping in mappings:
            mapping.flush()
        self.check(mappings, b"ABC")

    def test_the_bytes_between_many_stores_are_not_written(self) -> None:
        a, _, _ = mappings = self.map_everywhere(b"." * 4000)
        before = self.site.metric("chunkserver-1", "shoal_chunkserver_written_bytes_total")
        a[::40] = b"A" * 100
        with acting_as(ANN), open(self.paths[1], "r+b", buffering=0) as other:
            os.pwrite(other.fileno(), b".", 1)  # recalls the page
            os.fsync(other.fileno())
        self.check(mappings, (b"A" + b"." * 39) * 100)
        self.assertEqual(self.site.metric("chunkserver-1", "shoal_chunkserver_written_bytes_total") - before, 101)

    def test_columns_of_an_array_that_are_synced_at_once(self) -> None:
        numbers = array.array("d", range(3 * 200_000))
        mappings = self.map_everywhere(bytes(len(numbers) * numbers.itemsize))
        for column, mapping in enumerate(mappings):
            with memoryview(mapping) as view, view.cast("d") as cells:
                cells[column::3] = memoryview(numbers)[column::3]
        sync_at_once(*mappings)
        self.check(mappings, numbers.tobytes())

    def check_many_pages(self, pages: int) -> None:
        """Kernels before 6.16 send only so many requests at once, and keep the others queued beyond a recall."""
        step = 2 * mmap.PAGESIZE  # neighbouring pages would share a request
        evictions = self.site.metric("metaserver", "shoal_metaserver_lease_evictions_total")
        a, b, _ = mappings = self.map_everywhere(b"." * step * pages)
        a[0::step], b[1::step] = b"A" * pages, b"B" * pages
        sync_at_once(a, b)
        stored = self.site.read(f"shoal:/{HOMES[ANN]}/{self._testMethodName}")
        lost = sum(stored[at : at + 2] != b"AB" for at in range(0, len(stored), step))
        self.assertEqual(lost, 0, "so many pages have lost a store")
        self.check(mappings, b"AB".ljust(step, b".") * pages)
        self.assertEqual(self.site.metric("metaserver", "shoal_metaserver_lease_evictions_total"), evictions)

    def test_400_pages(self) -> None:
        self.check_many_pages(400)

    def test_1000_pages(self) -> None:
        self.check_many_pages(1000)

    def test_who_waits_for_a_silent_holder_keeps_its_session(self) -> None:
        a, b, _ = mappings = self.map_everywhere(b"..")
        silent = self.site.new_mount("-o", "noatime")
        with acting_as(ANN):
            (home(silent) / self._testMethodName).read_bytes()
        with self.site.frozen(silent.name):
            a[0], b[1] = b"AB"
            a.flush()
        b.flush()
        self.check(mappings, b"AB")
        self.assertLessEqual(self.site.metric("metaserver", "shoal_metaserver_lease_evictions_total"), 1)

    def test_a_later_write_wins_and_leaves_the_other_stores(self) -> None:
        a, b, _ = mappings = self.map_everywhere(b"....")
        a[0], b[1:3] = ord("A"), b"BB"
        with acting_as(ANN), open(self.paths[2], "r+b") as file:
            os.pwrite(file.fileno(), b"cc", 2)
        self.check(mappings, b"ABcc")
