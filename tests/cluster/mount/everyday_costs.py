"""Everyday patterns of one program give the right bytes, and cost no more requests than they need."""

import collections
import unittest

from support.user_site import UserSite, home

STEPS = 100


class EverydayCosts(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.here, self.there = (self.site.program(home(self.site.new_mount())) for _ in range(2))

    def cost_of(self, line: str) -> collections.Counter[str]:
        before = self.site.calls()
        self.here.do(line)
        return self.site.calls() - before

    def test_a_truncation_that_takes_only_buffered_bytes_needs_no_request(self) -> None:
        self.here.do("fd = opened('file')")
        for written in 3, 6:
            cost = self.cost_of(f"for i in range({STEPS}): "
                                f"os.pwrite(fd, b'{written}' * {written}, 3 * i); os.ftruncate(fd, 3 * i + 3)")
            self.assertLess(cost["SET_ATTR"], STEPS / 10)
            self.assertEqual(self.there.run("value = open('file').read()"), str(written) * 3 * STEPS)
            self.here.do("os.close(fd); fd = opened('file', os.O_TRUNC)")

    def test_the_cut_bytes_do_not_return_when_the_file_grows(self) -> None:
        self.here.do("fd = opened('file'); os.write(fd, b'abcdef'); os.ftruncate(fd, 2); os.pwrite(fd, b'z', 4)")
        for program in self.here, self.there:
            self.assertEqual(program.run("value = open('file', 'rb').read().hex()"), b"ab\0\0z".hex())

    def test_a_column_is_current_after_another_mount_has_changed_it(self) -> None:
        write = "for i in range(100): os.pwrite(fd, b'%d.%03d' % ({}, i), i * 70000)"
        read = "value = all(os.pread(fd, 5, i * 70000) == b'%d.%03d' % ({}, i) for i in range({}))"
        self.there.do("fd = opened('file')")
        self.there.do(write.format(1))
        self.here.do("fd = os.open('file', os.O_RDONLY)")
        self.assertEqual(self.here.run(read.format(1, "50")), "True")
        self.there.do(write.format(2))
        self.assertEqual(self.here.run(read.format(2, "50, 100")), "True")

    def test_a_listing_of_another_mounts_new_files_is_cached(self) -> None:
        self.there.do(f"for i in range({STEPS}): os.close(opened(str(i)))")
        self.assertLess(self.cost_of(f"for _ in range(20): assert len(os.listdir()) == {STEPS}")["READ_DIR"], 5)

    def test_a_reader_that_joins_a_writer_sends_all_that_another_mount_has_added(self) -> None:
        self.here.do("writer = os.open('file', os.O_WRONLY | os.O_CREAT); os.write(writer, b'a')")
        self.there.do("os.pwrite(opened('file'), b'b' * 9999, 1)")
        self.here.do("os.pwrite(writer, b'c', 0); reader = os.open('file', os.O_RDONLY); pipe = os.pipe()")
        self.assertEqual(self.here.run("value = os.sendfile(pipe[1], reader, 0, 20000)"), "10000")
