"""Tests the stat(2) fields that archivers and clean-up jobs rely on: the block count, inode number and access time."""

import functools
import os
import pathlib
import time
import unittest

from support.user_site import HOMES, UserSite, home
from support.users import ANN, acting_as
from support.wait import await_that

HOME = f"shoal:/{HOMES[ANN]}"
LONG_AGO = 1_000_000_000


class Archivers(unittest.TestCase):
    site: UserSite
    mount: pathlib.Path
    home: pathlib.Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = cls.enterClassContext(UserSite())
        cls.mount = cls.site.new_mount()
        cls.home = home(cls.mount)

    def test_tar_stores_a_byte_that_only_a_mapping_has(self) -> None:
        program = self.site.program(self.home)
        for name, reopen in ("new", ""), ("old", "os.close(fd); os.stat('old'); fd = opened('old')"):
            program.do(f"fd = opened('{name}'); os.ftruncate(fd, 4096); {reopen}")
            self.assertEqual(program.run("pages = mmap.mmap(fd, 0); value = os.fstat(fd).st_blocks"), "0")
            program.do("pages[0] = 65")
            self.assertEqual(self.site.do(ANN, f"cd {self.home}; tar -cSf - {name} | tar -xOf - | head -c 1"), "A")

    def test_inode_numbers_below_snapshots_fit_a_double(self) -> None:
        self.site.do(ANN, f"cd {self.home}; mkdir tree; touch tree/a tree/b; ln tree/a tree/link")
        for name in "one", "two":
            self.site.run("snapshot", "create", f"{HOME}/tree", name)
        listed = self.site.do(ANN, f"cd {self.home}/tree; find . .snapshots -printf '%i\\n'")
        numbers = [int(number) for number in listed.split()]
        self.assertLess(max(numbers), 2**53)
        self.assertEqual(len(set(numbers)), len(numbers) - 3, "only the hard links are alike")

    def make_unused(self, name: str) -> None:
        self.site.do(ANN, f"cd {self.home}; echo text > {name}; touch -a -d @{LONG_AGO} {name}; ls -l {name}")

    @acting_as(ANN)
    def is_used(self, name: str) -> bool:
        return os.stat(self.home / name).st_atime > time.time() - 3600

    def test_commands_and_cached_reads_count_as_access(self) -> None:
        key = self.site.make_key("ann", "--root-squash")
        commands = ("shoal cat {path}", "shoal cp {path} {path}.copy", "shoal cp {path} {home}/download",
                    "cat {home}/{name}", "cp {home}/{name} {home}/copy")
        for name, command in enumerate(commands):
            self.make_unused(f"read{name}")
            line = command.format(path=f"{HOME}/read{name}", home=self.home, name=f"read{name}")
            self.assertEqual(self.site.shell(ANN, line, key).returncode, 0, line)
            await_that(f"'{command}' counts", functools.partial(self.is_used, f"read{name}"), 10)

    def test_a_frozen_mount_delays_no_access_time(self) -> None:
        self.make_unused("held")
        self.site.run("ls", "-l", f"{HOME}/held")  # a second client turns the mount's exclusive leases into shared ones
        with self.site.frozen(self.mount.name):
            self.site.read(f"{HOME}/held")
        self.assertEqual(self.site.metric("metaserver", "shoal_metaserver_lease_evictions_total"), 0)
        await_that("the read counts", lambda: self.is_used("held"), 10)

    def test_read_only_keys_count_and_mere_opens_do_not(self) -> None:
        for name in "read", "unused", "witness":
            self.make_unused(name)
        key = self.site.make_key("reader", "--read-only", "--root-squash")
        self.assertEqual(self.site.shell(ANN, f"shoal cat {HOME}/read", key).stdout, "text\n")
        self.assertTrue(self.is_used("read"))
        self.site.do(ANN, f"cd {self.home}; true < unused; cat witness; shoal sync .")
        self.assertTrue(self.is_used("witness"))
        self.assertFalse(self.is_used("unused"))
