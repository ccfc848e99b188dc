"""While several mounts change a directory by turns, they recall nothing from each other, and yet see every change."""

import itertools
import struct
import unittest

from support.environment import needs_root
from support.user_site import PUBLIC, UserSite
from support.users import ANN, BOB
from support.wait import await_that

TURNS = 30
BACKGROUND = 6  # lookups that may fall into a count, since each mount checks its working directories now and then


def acl_that_gives_bob(permissions: int) -> bytes:
    entries = [(1, 7, -1), (2, permissions, BOB), (4, 7, -1), (16, 7, -1), (32, 7, -1)]  # tag, permissions, id
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


class ContendedDirectories(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.folders = [self.site.new_mount() / PUBLIC / "project" for _ in range(3)]
        self.site.do(ANN, f"mkdir -m 777 {self.folders[0]}; mkdir -m 777 {self.folders[0]}/below")
        self.ann = self.site.program(self.folders[0])
        self.bobs = [self.site.program(folder, BOB) for folder in self.folders[1:]]
        self.names = itertools.count()
        self.contend()

    def contend(self, turns: int = 9) -> None:
        for program in itertools.islice(itertools.cycle([self.ann, *self.bobs]), turns):
            program.do(f"os.close(opened('{next(self.names)}'))")

    @needs_root  # a user's mount may be unable to see the system call that a request serves
    def test_a_new_file_costs_two_requests_and_no_recall(self) -> None:
        cost = self.site.cost_of(lambda: self.contend(TURNS))
        self.assertEqual([cost[method] for method in ("CREATE", "GET_XATTR", "RECALL")], [TURNS, 0, 0])
        self.assertLessEqual(cost["LOOKUP"], TURNS + BACKGROUND)
        self.assertLess(cost["GET_ATTR"], TURNS / 3)

    def test_a_neighbour_reads_moves_and_removes_new_files_without_recalls(self) -> None:
        maker, taker = self.bobs
        for number in range(TURNS):
            maker.do(f"fd = opened('new{number}'); os.write(fd, b'x'); os.close(fd)")
            self.contend(3)
        await_that("the maker has handed its leases back", lambda: not self.site.cost_of(
            lambda: taker.do(f"os.stat('new{TURNS - 1}')"))["RECALL"])

        def take() -> None:
            for number in range(TURNS):
                self.assertEqual(taker.run(f"value = open('new{number}').read()"), "x")
                taker.do(f"os.rename('new{number}', 'taken'); os.unlink('taken')")
                self.contend(3)

        self.assertLess(self.site.cost_of(take)["RECALL"], TURNS / 3)

    def test_a_neighbours_file_is_synced_before_it_replaces_another(self) -> None:
        maker, mover = self.bobs
        maker.do("fd = opened('new'); os.write(fd, b'x'); os.close(fd)")
        await_that("the chunkserver reports the write", self.site.unsynced_bytes)
        mover.do("os.rename('new', '1')")
        self.site.assert_all_synced()

    def test_a_lock_brings_its_file_along(self) -> None:
        def count(turns: int) -> None:
            for program in itertools.islice(itertools.cycle(self.bobs), turns):
                program.do("flock(fd); os.pwrite(fd, b'%9d' % (int(os.pread(fd, 9, 0) or 0) + 1), 0); "
                           "fcntl.flock(fd, fcntl.LOCK_UN)")

        for program in self.bobs:
            program.do("fd = opened('counter')")
        count(4)
        cost = self.site.cost_of(lambda: count(TURNS))
        self.assertLess(cost["ACQUIRE_LEASE"], 1.5 * TURNS)
        self.assertLess(cost["GET_EXTENTS"], TURNS / 2)
        self.assertEqual(int(self.ann.run("value = open('counter').read()")), TURNS + 4)

    def test_mounts_that_begin_to_change_a_directory_at_once_use_no_outdated_name(self) -> None:
        for number in range(20):
            self.ann.do(f"os.mkdir('d{number}'); os.chmod('d{number}', 0o777)")
            self.ann.do(f"for name in 'ab': os.close(opened('d{number}/' + name))")
            for program in self.bobs:
                program.do(f"for name in 'ab': os.stat('d{number}/' + name)")
            for program, name in zip(self.bobs, "ab", strict=True):
                program.begin(f"os.unlink('d{number}/{name}')")
            self.assertEqual([program.answer() for program in self.bobs], ["ok", "ok"])
            for program, name in zip(self.bobs, "ba", strict=True):
                self.assertEqual(program.run(f"os.open('d{number}/{name}', os.O_PATH)"), "ENOENT")

    def test_names_and_times_are_current(self) -> None:
        times = "value = os.stat('.').st_mtime_ns, os.stat('.').st_nlink, sorted(os.listdir())"
        for change in "os.close(opened('new'))", "os.rename('new', 'other')", "os.unlink('other')", "os.mkdir('new')":
            self.contend()
            self.bobs[0].do("os.path.exists('new'), os.path.exists('other'), os.stat('.')")
            self.ann.do(change)
            for line in times, "value = os.path.exists('new'), os.path.exists('other')":
                self.assertEqual(self.bobs[0].run(line), self.ann.run(line), change)

    @needs_root
    def test_permissions_are_current(self) -> None:
        access = "'.', 'system.posix_acl_access'"
        closed, opened = acl_that_gives_bob(0), acl_that_gives_bob(7)
        for close, reopen in (("os.chmod('.', 0o700)", "os.chmod('.', 0o777)"),
                              (f"os.setxattr({access}, {closed!r})", f"os.setxattr({access}, {opened!r})")):
            self.contend()
            self.ann.do(close)
            # The kernel alone refuses O_PATH of ".", so this shows the permissions that it has.
            self.assertEqual(self.bobs[0].run("os.open('.', os.O_PATH)"), "EACCES", close)
            self.ann.do(reopen)
            self.bobs[0].do("os.close(os.open('.', os.O_PATH))")

    def test_a_working_directory_follows_a_move(self) -> None:
        shell = self.site.program(self.folders[1] / "below", BOB)
        shell.do("pass")  # it has entered the directory
        self.contend(TURNS)
        self.ann.do("os.rename('below', 'moved')")
        shell.await_answer("value = os.getcwd()", str(self.folders[1] / "moved"))

    def test_a_name_that_a_rename_brings_along_is_not_kept(self) -> None:
        poster, taker = self.bobs
        for _ in range(5):
            self.contend()
            poster.do("os.close(opened('below/made')); os.stat('below/made'); os.rename('below/made', 'task')")
            taker.do("os.unlink('task')")
            self.assertEqual(poster.run("os.open('task', os.O_PATH)"), "ENOENT")

    def test_names_are_cached_again_when_the_changes_end(self) -> None:
        look = "for _ in range(100): os.path.exists('missing'), os.close(os.open('0', os.O_PATH))"
        self.bobs[0].do(look)
        cost = self.site.cost_of(lambda: self.bobs[0].do(look))
        self.assertLessEqual(cost["LOOKUP"] + cost["GET_ATTR"], BACKGROUND)
