"""Mounts that write different bytes of one file recall nothing from each other, and yet every reader sees all writes."""

import unittest

from support.user_site import PUBLIC, UserSite
from support.users import ANN, BOB

RECORD, MIB = 47008, 1 << 20
WARM_UP = 8  # records; by then each mount has had its first lease recalled, and knows the stride


class ContendedFiles(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.folders = [self.site.new_mount() / PUBLIC for _ in range(3)]
        self.site.do(ANN, f"install -m 666 /dev/null {self.folders[0]}/file")
        self.writers = [self.site.program(folder, BOB) for folder in self.folders]

    def open(self, flags: str) -> None:
        for writer in self.writers:
            writer.do(f"fd = os.open('file', {flags})")

    def write(self, rounds: range, size: int, rank_apart: int, round_apart: int) -> None:
        for number in rounds:
            for rank, writer in enumerate(self.writers):
                writer.do(f"os.pwrite(fd, b'{rank}' * {size}, {(rank * rank_apart + number * round_apart) * size})")

    def assert_content(self, expression: str) -> None:
        for writer in self.writers:
            self.assertEqual(writer.run(f"value = open('file', 'rb').read() == {expression}"), "True")

    def test_strided_records(self) -> None:
        self.open("os.O_WRONLY")
        self.write(range(WARM_UP), RECORD, 1, 3)
        cost = self.site.cost_of(lambda: self.write(range(WARM_UP, 100), RECORD, 1, 3))
        self.assertEqual(cost["RECALL"], 0)
        self.assertLess(cost["ACQUIRE_LEASE"], 20)
        self.assert_content(f"b''.join(b'%d' % rank * {RECORD} for rank in range(3)) * 100")

    def test_a_part_for_each_writer(self) -> None:
        self.open("os.O_WRONLY")
        self.write(range(WARM_UP), MIB, 30, 1)
        cost = self.site.cost_of(lambda: self.write(range(WARM_UP, 30), MIB, 30, 1))
        self.assertEqual(cost["RECALL"], 0)
        self.assertLess(cost["ACQUIRE_LEASE"], 10)
        self.assert_content(f"b''.join(b'%d' % rank * {30 * MIB} for rank in range(3))")

    def test_writers_that_read_map_and_append_see_all_earlier_writes(self) -> None:
        self.open("os.O_RDWR")
        size = 0
        for look in ("os.pread(fd, 1, {size} - 1) == b'2'",
                     "mmap.mmap(fd, 0)[-1] == ord('2')",
                     "os.pwritev(fd, [b'end'], 0, os.RWF_APPEND) == 3 and os.fstat(fd).st_size == {size} + 3"):
            first = size // (3 * RECORD)
            self.write(range(first, first + WARM_UP), RECORD, 1, 3)
            size += 3 * RECORD * WARM_UP
            self.assertEqual(self.writers[1].run("value = " + look.format(size=size)), "True", look)

    def test_a_lock_brings_its_file_along(self) -> None:
        self.open("os.O_RDWR")

        def count(turns: int) -> None:
            for turn in range(turns):
                self.writers[turn % 3].do("flock(fd); os.pwrite(fd, b'%9d' % (int(os.pread(fd, 9, 0) or 0) + 1), 0); "
                                          "fcntl.flock(fd, fcntl.LOCK_UN)")

        count(6)
        cost = self.site.cost_of(lambda: count(30))
        self.assertEqual(cost["GET_EXTENTS"], 0)
        self.assertLessEqual(cost["SET_LOCK"], 2 * 30)
        self.assertLessEqual(cost["ACQUIRE_LEASE"], 2 * 30)
        self.assert_content("b'%9d' % 36")
