"""Bytes that a program stores into a shared mapping under a lock must be seen by the next lock holder, on any mount."""

import unittest

from support.program import Program
from support.user_site import UserSite, home

TAKE = {"posix": "posix(fd)", "ofd": "ofd(fd)", "flock": "flock(fd)"}
OFD = 'fcntl.fcntl(fd, fcntl.F_OFD_SETLKW, struct.pack("hhqqi4x", fcntl.F_{}, 0, 0, 0, 0))'
SHARE = {"posix": "fcntl.lockf(fd, fcntl.LOCK_SH)", "ofd": OFD.format("RDLCK"), "flock": "fcntl.flock(fd, fcntl.LOCK_SH)"}
UNLOCK = {"posix": "fcntl.lockf(fd, fcntl.LOCK_UN)", "ofd": OFD.format("UNLCK"), "flock": "fcntl.flock(fd, fcntl.LOCK_UN)"}
MAP = "fd = opened('{}'); os.ftruncate(fd, 8192); pages = mmap.mmap(os.open('{}', os.O_RDWR), 0); pages[:]"


class LockedMappings(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        # Use noatime, because updating an access time would recall the leases on the file.
        self.a, self.b = (self.site.new_mount("-o", "noatime") for _ in range(2))
        self.on_a, self.on_b = (self.site.program(home(mount)) for mount in (self.a, self.b))

    def map_on(self, name: str, *programs: Program) -> None:
        for program in programs:
            program.do(MAP.format(name, name))
        for program in programs:
            program.do("pages[:]")

    def store_and_evict(self, lock: str) -> None:
        """Takes the lock and stores a byte into the mapping on mount `a`, then ends that mount's session. The mount is
        frozen from before the store until then, so that the kernel can't write the page back."""
        session = self.site.session_of(self.a)
        self.on_a.do(f"{lock}; pages[0]")
        with self.site.frozen(self.a.name):
            self.on_a.do("pages[0] = 65")
            self.site.run("evict", session)

    def read_bytes(self) -> float:
        return self.site.metric("chunkserver-1", "shoal_chunkserver_read_bytes_total")

    def test_each_way_to_release_each_kind_of_lock(self) -> None:
        for kind in TAKE:
            for way, release in ("unlock", UNLOCK[kind]), ("lower", SHARE[kind]), ("close", "os.close(fd)"):
                with self.subTest(kind=kind, way=way):
                    self.map_on(f"{kind}-{way}", self.on_a, self.on_b)
                    self.on_a.do(f"{TAKE[kind]}; pages[5000] = 65; {release}")
                    self.assertEqual(self.on_b.run(f"{SHARE[kind]}; value = pages[5000]"), "65")

    def test_the_death_of_the_holder(self) -> None:
        for kind, take in TAKE.items():
            holder = self.site.program(home(self.a))
            self.map_on(kind, holder, self.on_b)
            holder.do(f"{take}; pages[0] = 65")
            holder.end()
            self.assertEqual(self.on_b.run(f"{take}; value = pages[0]"), "65", kind)

    def test_a_lone_user_writes_nothing_until_another_opens_the_file(self) -> None:
        """After a few requests, the metaserver delegates the file's locks to its only user. Unlocking then writes
        nothing back until another mount opens the file."""
        self.map_on("file", self.on_a)
        written = "chunkserver-1", "shoal_chunkserver_written_bytes_total"
        before = self.site.metric(*written)
        self.on_a.do(f"for _ in range(200): posix(fd); pages[0] += 1; {UNLOCK['posix']}")
        self.assertEqual(self.site.metric(*written), before)
        self.assertEqual(self.on_b.run("fd = opened('file'); posix(fd); value = os.pread(fd, 1, 0)[0]"), "200")

    def test_it_is_alone_again_after_a_look_by_another_mount(self) -> None:
        self.map_on("file", self.on_a)
        count = f"for _ in range(50): posix(fd); pages[0]; {UNLOCK['posix']}"
        self.on_a.do("pages[:] = b'x' * 8192; pages.flush()")
        self.on_a.do(count)
        self.on_b.do("os.stat('file')")
        before = self.read_bytes()
        self.on_a.do(count)
        self.assertLessEqual(self.read_bytes() - before, 3 * 8192)

    def test_the_stores_outlast_the_mount_if_another_has_the_file_open(self) -> None:
        self.map_on("file", self.on_a, self.on_b)
        for _ in range(5):  # by the last round, the other mount has lost its lease
            self.on_a.do(f"posix(fd); pages[0] += 1; {UNLOCK['posix']}")
        self.site.kill_mount(self.a)
        self.assertEqual(self.on_b.run("posix(fd); value = pages[0]"), "5")

    def test_an_unlock_costs_an_unmapped_file_no_pages(self) -> None:
        self.on_a.do("fd = opened('file'); os.write(fd, b'x' * 99999); os.fsync(fd)")
        self.on_b.do("fd = opened('file')")
        read = f"{SHARE['posix']}; os.pread(fd, 99999, 0); {UNLOCK['posix']}"
        self.on_a.do(read)
        before = self.read_bytes()
        self.on_a.do(f"for _ in range(5): {read}")
        self.assertEqual(self.read_bytes(), before)

    def test_nor_a_reader_that_maps_it_read_only(self) -> None:
        self.on_a.do("fd = opened('file'); os.write(fd, b'x' * 99999); os.fsync(fd)")
        self.on_a.do("pages = mmap.mmap(fd, 0, prot=mmap.PROT_READ)")
        self.on_b.do("fd = opened('file')")
        read = f"{SHARE['posix']}; pages[:]; {UNLOCK['posix']}"
        self.on_a.do(read)
        before = self.read_bytes()
        self.on_a.do(f"for _ in range(5): {read}")
        self.assertEqual(self.read_bytes(), before)

    def test_a_store_is_published_although_the_mapping_has_become_read_only(self) -> None:
        self.map_on("file", self.on_a, self.on_b)
        self.on_a.do("import ctypes as c; start = c.c_void_p(c.addressof(c.c_char.from_buffer(pages)))")
        self.on_a.do(f"posix(fd); pages[0] = 65; c.CDLL(None).mprotect(start, 8192, mmap.PROT_READ); {UNLOCK['posix']}")
        self.assertEqual(self.on_b.run("posix(fd); value = pages[0]"), "65")

    def test_the_first_unlock_of_a_lone_user_costs_no_pages(self) -> None:
        self.on_a.do("fd = opened('file'); os.write(fd, b'x' * 999999); os.fsync(fd)")
        self.on_b.do("os.stat('file')")  # a second client makes the first mount's lease a shared one
        self.on_a.do(f"pages = mmap.mmap(fd, 0); flock(fd); pages[:]; {UNLOCK['flock']}")
        before = self.read_bytes()
        self.on_a.do("pages[:]")
        self.assertEqual(self.read_bytes(), before)

    def test_an_unlock_says_that_the_stores_are_lost(self) -> None:
        self.map_on("file", self.on_a, self.on_b)
        neighbour = self.site.program(home(self.a))
        self.store_and_evict("flock(fd)")
        self.assertEqual(self.on_b.run("flock(fd); value = pages[0]; os.close(fd)"), "0")
        self.assertEqual(self.on_a.run(UNLOCK["flock"]), "EIO")
        self.assertEqual(neighbour.run("flock(opened('file'))"), "EIO", "it would share its pages with the other")
        self.on_a.end()
        neighbour.await_answer("flock(opened('file'))", "ok")
