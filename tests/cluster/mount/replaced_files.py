"""A file that the kernel has reached by a name must still open after that name is removed or replaced. But a mere
lookup must not keep a removed file's space from being freed."""

import pathlib
import unittest
from concurrent.futures import ThreadPoolExecutor

from support.bind import bound
from support.environment import needs_root
from support.user_site import HOMES, UserSite, home
from support.users import ANN, acting_as
from support.wait import await_that

SIZE = 1 << 20


class ReplacedFiles(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.mounts = self.site.new_mount(), self.site.new_mount()
        self.a, self.b = map(home, self.mounts)

    def check_bound_file(self, editor: pathlib.Path) -> None:
        self.site.do(ANN, f"echo old > {self.a}/file; sync {self.a}/file")
        (place := self.site.top / "bound").touch()
        self.enterContext(bound(self.a / "file", place, ANN))
        self.site.do(ANN, f"sed -i s/old/new/ {editor}/file; sync {editor}/file")
        self.assertEqual(self.site.do(ANN, f"cat {place} {self.a}/file"), "old\nnew\n")

    @needs_root
    def test_a_bound_file_outlives_its_name(self) -> None:
        self.check_bound_file(self.a)

    @needs_root
    def test_a_bound_file_outlives_a_name_that_another_mount_replaces(self) -> None:
        self.check_bound_file(self.b)

    def test_a_symbolic_link_that_is_switched_can_always_be_followed(self) -> None:
        def switch() -> None:
            for number in range(1500):
                (self.a / "next").symlink_to(str(number % 2))
                (self.a / "next").rename(self.a / "current")

        self.site.do(ANN, f"cd {self.a}; echo 0 > 0; echo 1 > 1; ln -s 0 current")
        outcomes = set()
        with acting_as(ANN), ThreadPoolExecutor(1) as pool:
            switching = pool.submit(switch)
            while not switching.done():
                try:
                    outcomes.add((self.b / "current").read_text())
                except OSError as error:
                    outcomes.add(str(error.strerror))
            switching.result()
        self.assertEqual(outcomes, {"0\n", "1\n"})

    def look_up_everywhere(self) -> None:
        self.site.run("quota", "set", f"shoal:/{HOMES[ANN]}", "--size", "1GiB")
        self.site.do(ANN, f"cd {self.a}; head -c {SIZE} /dev/zero > file; sync file; stat file {self.b}/file")
        await_that("the quota counts the file", lambda: self.quota_used() == SIZE)
        self.assertTrue(self.site.files_on_disks())

    def quota_used(self) -> int:
        return int(self.site.ask("quota", "show", f"shoal:/{HOMES[ANN]}")["quotas"][0]["used_bytes"] or 0)

    def check_removal_frees(self) -> None:
        self.site.do(ANN, f"timeout 20 rm {self.a}/file")
        await_that("the quota is freed", lambda: self.quota_used() == 0, 10)
        self.assertTrue(self.site.deletes_until(lambda: not self.site.files_on_disks(), 30), "the space is not freed")

    def test_a_file_that_was_only_looked_up_is_freed(self) -> None:
        self.look_up_everywhere()
        self.check_removal_frees()

    def test_a_file_is_freed_whatever_names_a_kernel_has_for_it(self) -> None:
        self.look_up_everywhere()
        self.site.do(ANN, f"cd {self.a}; mkdir d; ln file d/link; stat {self.b}/d/link; rm file; mv d/link file; rmdir d")
        self.site.run("mount", "--upgrade", self.mounts[1])
        self.check_removal_frees()

    def test_a_file_that_has_taken_the_name_stays_in_place(self) -> None:
        self.look_up_everywhere()
        reader = self.site.program(self.b)
        self.site.do(ANN, f"cd {self.a}; mv file old; touch file")
        reader.do("new = os.open('file', os.O_RDONLY)")
        self.site.do(ANN, f"rm {self.a}/old")
        await_that("the quota is freed", lambda: self.quota_used() == 0, 10)
        self.assertEqual(reader.run("value = os.readlink(f'/proc/self/fd/{new}')"), str(self.b / "file"))

    def test_a_file_that_has_got_a_name_again_keeps_it(self) -> None:
        self.look_up_everywhere()
        maker = self.site.program(self.a)
        maker.do("fd = os.open('.', os.O_TMPFILE | os.O_RDWR, 0o600); top = os.open('.', os.O_PATH)")
        maker.do("os.link(f'/proc/self/fd/{fd}', 'new', dst_dir_fd=top); new = os.open('new', os.O_RDONLY)")
        self.site.do(ANN, f"rm {self.b}/file")
        await_that("the quota is freed", lambda: self.quota_used() == 0, 10)
        self.assertEqual(maker.run("value = os.readlink(f'/proc/self/fd/{new}')"), str(self.a / "new"))

    def test_a_writer_syncs_without_error_after_another_mount_has_removed_its_unsynced_file(self) -> None:
        for sync in "sync -f .", "shoal sync .":
            self.site.do(ANN, f"head -c {SIZE} /dev/zero > {self.a}/file; stat {self.b}/file")
            await_that("the file is stored", self.site.files_on_disks)
            self.site.do(ANN, f"rm {self.b}/file")
            self.assertTrue(self.site.deletes_until(lambda: not self.site.files_on_disks(), 30))
            self.site.do(ANN, f"cd {self.a}; {sync}")

    def test_a_file_that_a_frozen_mount_has_only_looked_up_is_freed_with_its_session(self) -> None:
        self.site.configure("metaserver", {"session-timeout": "3s"})
        self.site.restart("metaserver")
        self.look_up_everywhere()
        # These changes recall the other mount's leases, while its kernel keeps the inode cached.
        self.site.do(ANN, f"cd {self.a}; touch 1 2 3; echo >> file; sync file")
        with self.site.frozen(self.mounts[1].name):
            self.check_removal_frees()
