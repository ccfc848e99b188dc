"""While one mount appends to a file, other mounts must keep their cached pages of the older data, but still see every
change to that data."""

import signal
import unittest

from support.user_site import HOMES, UserSite, home
from support.users import ANN

SIZE = 8 << 20
READ_ALL = "value = sum(pages[at] for at in range(0, len(pages), 4096))"


class AppendedFiles(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.a, self.b = self.site.new_mount(), self.site.new_mount()
        self.writer, self.reader = (self.site.program(home(mount)) for mount in (self.a, self.b))
        self.writer.do(f"log = opened('log', os.O_APPEND); os.write(log, b'.' * {SIZE + 1}); os.fsync(log)")
        self.reader.do(f"fd = opened('log'); pages = mmap.mmap(fd, {SIZE}); pages[:]")
        self.appended = 0

    def append_and_read(self) -> None:
        self.writer.do("os.write(log, b'new')")
        self.appended += 1
        self.assertEqual(self.reader.run(f"value = os.pread(fd, 999, {SIZE})"), "." + "new" * self.appended)

    def read_bytes(self) -> float:
        return self.site.metric("chunkserver-1", "shoal_chunkserver_read_bytes_total")

    def test_old_records_are_fetched_once(self) -> None:
        before = self.read_bytes()
        for _ in range(20):
            self.append_and_read()
            self.assertEqual(self.reader.run(READ_ALL), str(SIZE // 4096 * ord(".")))
        self.assertLess(self.read_bytes() - before, SIZE / 8)

    def test_other_changes_still_reach_the_reader(self) -> None:
        self.writer.do("fd = opened('log')")
        changes = {
            "os.pwrite(fd, b'w', 0)": "w",
            "own = mmap.mmap(fd, 0); own[0] = ord('m'); own.flush()": "m",
            f"os.ftruncate(fd, 0); os.write(log, b't' * {SIZE})": "t",
        }
        for change, first in changes.items():
            self.writer.do("os.write(log, b'new')")
            self.writer.do(change)
            self.assertEqual(self.reader.run("value = pages[:][:1]"), first, change)

    def test_stores_of_both_sides_into_old_pages_are_merged(self) -> None:
        self.writer.do(f"own = mmap.mmap(opened('log'), {SIZE}); own[0]")
        self.reader.do("pages[:]; pages[1] = ord('b')")
        self.writer.do("os.write(log, b'new'); own[0] = ord('a')")
        self.site.program(home(self.site.new_mount())).do("os.pwrite(opened('log'), b'c', 2)")
        for program, mapping in (self.reader, "pages"), (self.writer, "own"):
            self.assertEqual(program.run(f"value = {mapping}[:4]"), "abc.")
        self.assertEqual(self.site.read(f"shoal:/{HOMES[ANN]}/log")[SIZE:], b".new")

    def test_restarts_lose_no_append_and_no_recall(self) -> None:
        for restart in self.a, self.b, None:
            self.writer.do("os.write(log, b'new')")
            self.appended += 1
            if restart:
                self.site.run("mount", "--upgrade", restart)
            else:
                self.site.stop("metaserver", how=signal.SIGKILL)
                self.site.start("metaserver", seconds=60)
            self.append_and_read()
            self.reader.do("pages[:]")
        self.writer.do("os.write(log, b'new'); os.pwrite(opened('log'), b'w', 0)")
        self.assertEqual(self.reader.run("value = pages[:1]"), "w")
        self.assertEqual(self.site.metric("metaserver", "shoal_metaserver_lease_evictions_total"), 0)
