#!/usr/bin/env python3
"""What the kernel keeps of a mount beyond its caches: kernel_names.py PROGRAMS

PROGRAMS is the folder with `shoal` and the servers. Needs root.
"""

import concurrent.futures
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from dev_cluster import Cluster, holds_within, state_of  # noqa: E402

DIRTY = """
import mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
pages = mmap.mmap(fd, 0)
pages[0] = pages[8192] = 1
print(flush=True)
sys.stdin.read()
"""


class TwoMounts(unittest.TestCase):
    programs: pathlib.Path

    def setUp(self) -> None:
        self.cluster = Cluster(
            self.programs, pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "cluster"), 1, 1
        )
        self.cluster.create()
        self.addCleanup(self.cluster.stop, *self.cluster.servers)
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
        self.cluster.stop("metaserver")
        with open(self.cluster.folder / "etc/metaserver.conf", "a") as settings:
            settings.write("session-timeout = 5s\n")  # a mount forgets what it has cached before that
        self.cluster.start("metaserver")
        (self.b / "file").write_bytes(bytes(65536))
        mount = self.mount()
        user = self.enterContext(
            subprocess.Popen(
                [sys.executable, "-c", DIRTY, mount / "file"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
            )
        )
        assert user.stdout
        user.stdout.readline()
        pid = int(subprocess.check_output(["pgrep", "--oldest", "-f", f"shoal mount {mount} "]))
        worker = int(subprocess.check_output(["pgrep", "--exact", "shoal", "--parent", str(pid)]))
        threads = pathlib.Path(f"/proc/{worker}/task")
        with self.cluster.frozen("metaserver"):
            self.assertTrue(holds_within(40, lambda: any(state_of(int(one.name)) == "D" for one in threads.iterdir())))
            os.kill(pid, signal.SIGKILL)
            ended = holds_within(10, lambda: len(list(threads.glob("*"))) <= 1)
            self.cluster.shoal("umount", "--force", str(mount))
        self.assertTrue(ended)


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("this needs root, for mounts")
        sys.exit(77)
    TwoMounts.programs = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
