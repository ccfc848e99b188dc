"""Tests kernel state that outlasts a mount's caches: working directories, nested mounts, and dirty mapped pages."""

import concurrent.futures
import os
import pathlib
import signal
import subprocess
import sys
import unittest

from support.cluster_site import Site
from support.dev_cluster import state_of
from support.environment import needs_root
from support.wait import holds_within

DIRTY = """
import mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
pages = mmap.mmap(fd, 0)
pages[0] = pages[8192] = 1
print(flush=True)
sys.stdin.read()
"""


@needs_root
class TwoMounts(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(Site(1))
        self.a, self.b = self.mount(), self.mount()

    def mount(self) -> pathlib.Path:
        at = self.cluster.mount("60s")
        assert at
        self.addCleanup(self.cluster.shoal, "umount", "--force", str(at))
        return at

    def enter(self, directory: pathlib.Path) -> None:
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(directory)

    def expect_cwd(self, path: pathlib.Path) -> None:
        holds_within(10, lambda: os.readlink("/proc/self/cwd") == str(path))
        self.assertEqual(os.getcwd(), str(path))

    def test_a_working_directory_follows_renames(self) -> None:
        (self.a / "p/q/r").mkdir(parents=True)
        (self.a / "x").mkdir()
        self.enter(self.a / "p/q/r")
        for old, new, now in (("p", "n", "n/q/r"), ("n/q", "x/m", "x/m/r"), ("x/m/r", "r", "r"), ("r", "n/s", "n/s")):
            (self.b / old).rename(self.b / new)
            self.expect_cwd(self.a / now)

    def test_a_directory_is_moved_into_its_former_subdirectory(self) -> None:
        (self.a / "outer/inner").mkdir(parents=True)
        (self.a / "outer/file").write_text("text")
        inner = os.open(self.a / "outer/inner", os.O_RDONLY)
        self.addCleanup(os.close, inner)
        (self.b / "outer/inner").rename(self.b / "inner")
        (self.b / "outer").rename(self.b / "inner/outer")
        self.assertEqual(os.stat("outer/file", dir_fd=inner).st_size, 4)
        self.assertEqual((self.a / "inner/outer/file").read_text(), "text")

    def test_a_nested_mount_stays_while_two_mounts_create_files(self) -> None:
        nested = self.a / "far/nested"
        nested.mkdir(parents=True)
        subprocess.run(["mount", "-t", "tmpfs", "nested", nested], check=True)
        self.addCleanup(subprocess.call, ["umount", str(nested)])
        (nested / "mark").touch()

        def create(directory: pathlib.Path, prefix: str) -> None:
            for number in range(20):
                (directory / f"{prefix}{number}").touch()

        with concurrent.futures.ThreadPoolExecutor() as pool:
            for name in map(str, range(25)):
                (self.a / name).mkdir()
                (self.a / name / "cached").touch()
                (self.b / name / "cached").stat()
                (self.a / name / "cached").stat()
                list(pool.map(create, (self.a / name, self.b / name), "ab"))
                self.assertEqual(len(os.listdir(self.a / name)), 41)
                self.assertTrue((nested / "mark").exists(), f"unmounted in round {name}")

    def test_a_mount_that_is_killed_while_it_drops_dirty_pages_ends(self) -> None:
        # Use a short session timeout. A mount that can't reach the metaserver drops its caches before that time is up.
        self.cluster.configure("metaserver", {"session-timeout": "5s"})
        self.cluster.restart("metaserver")
        (self.b / "file").write_bytes(bytes(65536))
        mount = self.mount()
        pid = int(subprocess.check_output(["pgrep", "--oldest", "-f", f"shoal mount {mount} "]))
        worker = int(subprocess.check_output(["pgrep", "--exact", "shoal", "--parent", str(pid)]))
        threads = pathlib.Path(f"/proc/{worker}/task")
        user = self.enterContext(
            subprocess.Popen(
                [sys.executable, "-c", DIRTY, mount / "file"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
            )
        )
        assert user.stdout
        # Wait until the pages are dirty. Freeze right afterwards, or they may be written back first.
        user.stdout.readline()
        with self.cluster.frozen("metaserver"):
            self.assertTrue(holds_within(40, lambda: any(state_of(int(one.name)) == "D" for one in threads.iterdir())))
            os.kill(pid, signal.SIGKILL)
            ended = holds_within(10, lambda: len(list(threads.glob("*"))) <= 1)
            self.cluster.shoal("umount", "--force", str(mount))
        self.assertTrue(ended)
