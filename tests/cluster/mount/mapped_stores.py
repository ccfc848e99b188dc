"""Mounts that store into the same page through shared mappings must not overwrite each other's bytes."""

import array
import ctypes
import functools
import mmap
import os
import pathlib
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from support.counted_mount import CountedMount
from support.environment import SLOWNESS
from support.program import Program
from support.user_site import HOMES, UserSite, home
from support.users import ANN, acting_as
from support.wait import await_that

MS_SYNC = 4


def sync_at_once(*mappings: mmap.mmap) -> None:
    """Calls msync on all mappings at the same time. It uses ctypes, because mmap.flush() holds the GIL."""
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
        # Use noatime, because updating an access time would recall the leases on the file.
        cls.mounts = [cls.site.new_mount("-o", "noatime") for _ in range(3)]

    def map_everywhere(self, data: bytes, offset: int = 0) -> list[mmap.mmap]:
        """Creates a file with `data` at `offset`, and maps that part on each mount. Each mount reads all pages, and so
        gets a shared lease."""
        self.paths = [home(mount) / self._testMethodName for mount in self.mounts]
        mappings = []
        with acting_as(ANN):
            with open(self.paths[0], "wb") as file:
                file.seek(offset)
                file.write(data)
            for path in self.paths:
                with open(path, "r+b") as file:
                    mappings.append(self.enterContext(mmap.mmap(file.fileno(), 0, offset=offset)))
        self.assertTrue(all(mapping[:] == data for mapping in mappings * 2))
        return mappings

    def check(self, mappings: list[mmap.mmap], wanted: bytes, offset: int = 0) -> None:
        self.assertTrue(self.site.read(f"shoal:/{HOMES[ANN]}/{self._testMethodName}")[offset:] == wanted)
        self.assertTrue(all(mapping[:] == wanted for mapping in mappings))

    @unittest.skipIf(tuple(map(int, os.uname().release.split(".")[:2])) < (6, 16), "munmap does not wait for the mount")
    def test_munmap_waits_where_close_does(self) -> None:
        mount = self.site.new_mount("-o", "flush_on_close")
        program = self.site.program(home(mount))
        program.do("import ctypes; libc = ctypes.CDLL(None); libc.mmap.restype = ctypes.c_void_p")
        program.do("fd = opened('unmapped'); os.ftruncate(fd, 4)")
        program.do("at = ctypes.c_void_p(libc.mmap(None, 4, mmap.PROT_WRITE, mmap.MAP_SHARED, fd, 0)); os.close(fd)")
        with self.site.frozen("chunkserver-1"):
            program.begin("ctypes.memmove(at, b'late', 4); libc.munmap(at, 4)")
            self.assertFalse(program.answers_within(0.5))
        self.assertEqual(program.answer(), "ok")
        self.site.kill_mount(mount)
        self.assertEqual(self.site.read(f"shoal:/{HOMES[ANN]}/unmapped"), b"late")

    def test_neighbouring_bytes(self) -> None:
        mappings = self.map_everywhere(b"...")
        for number, mapping in enumerate(mappings):
            mapping[number] = b"ABC"[number]
        for mapping in mappings:
            mapping.flush()
        self.check(mappings, b"ABC")

    def test_the_bytes_between_many_stores_are_not_written(self) -> None:
        # The kernel may write a dirty page back at any time. If no recall has begun, the mount then takes the exclusive
        # lease and rightly writes the whole page. So keep the mount frozen from the stores until the recall.
        mount, path = CountedMount(self.site, "noatime"), f"shoal:/{HOMES[ANN]}/{self._testMethodName}"
        a, b = (self.site.program(home(top)) for top in (mount.top, self.mounts[0]))
        b.do(f"fd = opened('{self._testMethodName}'); os.write(fd, b'.' * 4000); os.fsync(fd)")
        a.do(f"mapping = mmap.mmap(opened('{self._testMethodName}'), 0); mapping[:]")
        written = self.site.metric("chunkserver-1", "shoal_chunkserver_written_bytes_total")
        recalls = functools.partial(self.site.metric, "metaserver", "shoal_metaserver_lease_recalls_total")
        before = recalls()
        with self.site.frozen(mount.top.name):
            a.do("mapping[::40] = b'A' * 100")
            b.begin("os.pwrite(fd, b'.', 1); os.fsync(fd)")
            await_that("a recall", lambda: recalls() > before)
        self.assertEqual(b.answer(), "ok")
        self.assertEqual(self.site.read(path), (b"A" + b"." * 39) * 100)
        self.assertEqual(mount.requests()["WRITE"], 1, "write-backs by the kernel")
        self.assertEqual(self.site.metric("chunkserver-1", "shoal_chunkserver_written_bytes_total") - written, 101)

    def test_a_program_that_never_stops_storing(self) -> None:
        a, b = (self.site.program(home(mount)) for mount in self.mounts[:2])
        name, pages, writes = self._testMethodName, 64, 20
        b.do(f"fd = opened('{name}'); os.write(fd, bytes({pages} * mmap.PAGESIZE)); os.fsync(fd)")
        a.do(f"mapping = mmap.mmap(opened('{name}'), 0); over = threading.Event()")
        a.do("def store(byte): mapping[:: mmap.PAGESIZE] = bytes([byte]) * (len(mapping) // mmap.PAGESIZE)")
        a.do("def work(): [store(count % 251) for count, _ in enumerate(iter(over.is_set, True))]")
        a.do("store(1); thread = threading.Thread(target=work); thread.start()")
        for at in range(1, writes + 1):
            b.do(f"os.pwrite(fd, b'B', {at}); os.fsync(fd)")
            a.do("mapping[-1]")  # waits until this mount has the lease again
        a.do("over.set(); thread.join(); store(ord('A')); mapping.flush()")
        stored = self.site.read(f"shoal:/{HOMES[ANN]}/{name}")
        self.assertEqual((stored[:: mmap.PAGESIZE], stored[1 : writes + 1]), (b"A" * pages, b"B" * writes))

    def test_columns_of_an_array_that_are_synced_at_once(self) -> None:
        numbers = array.array("d", range(3 * 200_000))
        offset = 62 << 20  # so that the array lies in two chunks
        mappings = self.map_everywhere(bytes(len(numbers) * numbers.itemsize), offset)
        for column, mapping in enumerate(mappings):
            with memoryview(mapping) as view, view.cast("d") as cells:
                cells[column::3] = memoryview(numbers)[column::3]
        sync_at_once(*mappings)
        self.check(mappings, numbers.tobytes(), offset)

    def test_who_waits_for_a_silent_holder_keeps_its_session(self) -> None:
        a, b, _ = mappings = self.map_everywhere(b"..")
        silent = self.site.new_mount("-o", "noatime")
        with acting_as(ANN):
            (home(silent) / self._testMethodName).read_bytes()
        evictions = "metaserver", "shoal_metaserver_lease_evictions_total"
        before = self.site.metric(*evictions)  # another test may have killed a mount
        with self.site.frozen(silent.name):
            a[0], b[1] = b"AB"
            a.flush()
        b.flush()
        self.check(mappings, b"AB")
        self.assertLessEqual(self.site.metric(*evictions), before + 1)

    def test_a_later_write_wins_and_leaves_the_other_stores(self) -> None:
        a, b, _ = mappings = self.map_everywhere(b"....")
        a[0], b[1:3] = ord("A"), b"BB"
        with acting_as(ANN), open(self.paths[2], "r+b") as file:
            os.pwrite(file.fileno(), b"cc", 2)
        self.check(mappings, b"ABcc")


class Resizes(unittest.TestCase):
    """The kernel or the mount holds dirty pages back during a truncation or fallocate, also from a lease recall."""

    ROUNDS = 40
    RESIZES = {
        "grow": "os.ftruncate(fd, (round + 3) * mmap.PAGESIZE)",
        "shrink": "os.ftruncate(fd, 2 * mmap.PAGESIZE - round)",
        "allocate": "os.posix_fallocate(fd, 0, (round + 3) * mmap.PAGESIZE)",
        "punch": "assert libc.fallocate64(fd, 3, ctypes.c_int64(mmap.PAGESIZE), ctypes.c_int64(round + 1)) == 0",
    }
    site: UserSite
    mounts: list[pathlib.Path]

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = cls.enterClassContext(UserSite())
        cls.mounts = [cls.site.new_mount("-o", "noatime") for _ in range(2)]

    def map_twice(self, name: str) -> list[Program]:
        """Returns a program on each mount that has the first page of a new file in its `mapping`."""
        programs = [self.site.program(home(mount)) for mount in self.mounts]
        programs[0].do(f"fd = opened('{name}'); os.write(fd, b'.' * 2 * mmap.PAGESIZE); os.fsync(fd); os.close(fd)")
        for program in programs:
            program.do("import ctypes; libc = ctypes.CDLL(None)")
            program.do(f"fd = opened('{name}'); mapping = mmap.mmap(fd, mmap.PAGESIZE); mapping[:]")
        return programs

    def race(self, write: str) -> None:
        """One mount stores into the even bytes and resizes the file, while the other does `write` to the odd ones."""
        for kind, resize in self.RESIZES.items():
            name = f"{self._testMethodName}-{kind}"
            a, b = programs = self.map_twice(name)
            a.begin(f"for round in range({self.ROUNDS}): mapping[2 * round] = ord('A'); {resize}")
            b.begin(f"for round in range({self.ROUNDS}): {write}")
            self.assertEqual([program.answer() for program in programs], ["ok", "ok"], kind)
            self.assertEqual([program.run("mapping.flush()") for program in programs], ["ok", "ok"], kind)
            stored = self.site.read(f"shoal:/{HOMES[ANN]}/{name}")
            self.assertEqual(stored[: 2 * self.ROUNDS], b"AB" * self.ROUNDS, kind)

    def test_beside_writes(self) -> None:
        self.race("os.pwrite(fd, b'B', 2 * round + 1); os.fsync(fd)")

    def test_beside_stores(self) -> None:
        self.race("mapping[2 * round + 1] = ord('B'); mapping.flush()")

    def test_beside_stores_and_truncations(self) -> None:
        self.race("mapping[2 * round + 1] = ord('B'); os.ftruncate(fd, 2 * mmap.PAGESIZE + round)")

    def test_a_mapping_fills_no_hole_that_another_mount_punches(self) -> None:
        a, b = self.map_twice("punched")
        holes = 1000 // SLOWNESS**3
        b.do("over = threading.Event()")
        b.do("def store(): mapping[0] ^= 1; mapping.flush()")
        b.do("def work(): [store() for _ in iter(over.is_set, True)]")
        b.do("thread = threading.Thread(target=work); thread.start()")
        a.do("def punch(at): assert libc.fallocate64(fd, 3, ctypes.c_int64(at), ctypes.c_int64(1)) == 0")
        a.do(f"for at in range({holes}): punch(at + 1)")
        b.do("over.set(); thread.join(); mapping.flush()")
        self.assertEqual(self.site.read(f"shoal:/{HOMES[ANN]}/punched")[1 : holes + 1].count(b"."), 0)

    def test_truncations_that_wait_for_each_other_lose_nothing_and_bring_nothing_back(self) -> None:
        for sizes in (10_000, 20_000), (10_000, 10_000), (100, 20_000), (200, 100), (100, 100):
            name = f"both-{sizes[0]}-{sizes[1]}"
            programs = self.map_twice(name)
            for number, program in enumerate(programs):
                program.do(f"mapping[{number}] = ord('X')")
            with self.site.frozen("metaserver"):
                for size, program in zip(sizes, programs, strict=True):
                    program.begin(f"os.ftruncate(fd, {size})")
                    program.await_blocked()
            self.assertEqual([program.answer() for program in programs], ["ok", "ok"], sizes)
            self.assertEqual([program.run("mapping.flush()") for program in programs], ["ok", "ok"], sizes)
            kept = (b"XX" + b"." * (2 * mmap.PAGESIZE - 2))[: min(sizes)]
            self.assertIn(self.site.read(f"shoal:/{HOMES[ANN]}/{name}"), [kept.ljust(size, b"\0") for size in sizes])


class ManyPages(unittest.TestCase):
    """Tests the write-back of many dirty pages. Kernels before 6.16 send only a limited number of write requests at
    once, so some may still be queued when the pages have been dropped for a lease recall."""

    def test_two_programs_that_sync_at_once(self) -> None:
        site = self.enterContext(UserSite())
        programs = [site.program(home(site.new_mount())) for _ in range(2)]
        step = 2 * mmap.PAGESIZE  # every second page, since adjacent pages would share a write request

        def together(line: str) -> None:
            for number, program in enumerate(programs):
                program.begin(f"number = {number}; {line}")
            self.assertEqual([program.answer() for program in programs], ["ok", "ok"])

        for name, pages in enumerate((400, 400, 1000, 5000)):
            programs[0].do(f"fd = opened('{name}'); os.write(fd, b'.' * {step * pages}); os.fsync(fd); os.close(fd)")
            together(f"mapping = mmap.mmap(opened('{name}'), 0); mapping[:]")
            together(f"mapping[number::{step}] = (b'A', b'B')[number] * {pages}")
            together("mapping.flush()")
            stored = site.read(f"shoal:/{HOMES[ANN]}/{name}")
            lost = sum(stored[at : at + 2] != b"AB" for at in range(0, step * pages, step))
            self.assertEqual(lost, 0, f"so many of {pages} pages have lost a store")
        self.assertEqual(site.metric("metaserver", "shoal_metaserver_lease_evictions_total"), 0)
