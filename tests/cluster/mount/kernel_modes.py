"""Tests the kernel's caching of names, and mounts that share a process, with the features of new and old kernels.

Old kernels are imitated by making the mount ignore a feature. If SHOAL_KERNEL_MODES is "own", the tests of names use
only the running kernel's features.
"""

import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
import unittest
import unittest.mock
import urllib.request
from collections.abc import Iterator

from support.cluster_site import Site
from support.dev_cluster import free_address
from support.environment import needs_root

MODES = ("",) if os.environ.get("SHOAL_KERNEL_MODES") == "own" else ("", "mount:expiry")
NOBODY = 65534


@contextlib.contextmanager
def as_nobody() -> Iterator[None]:
    os.seteuid(NOBODY)
    try:
        yield
    finally:
        os.seteuid(0)


def requests_of(address: str) -> int:
    with urllib.request.urlopen(f"http://{address}/metrics") as page:
        return sum(map(int, re.findall(r"^shoal_mount_request_seconds_count\S* (\d+)$", page.read().decode(), re.M)))


@needs_root
class Mounts(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(Site(1))
        self.top = self.cluster.top
        self.top.chmod(0o755)
        self.said = ""
        self.mounts = self.enterContext(contextlib.ExitStack())

    @contextlib.contextmanager
    def own_mounts(self) -> Iterator[None]:
        """Unmounts at the end of the block what was mounted in it."""
        with contextlib.ExitStack() as mounts, unittest.mock.patch.object(self, "mounts", mounts):
            yield

    def mount(self, left_out: str, options: str, source: str = "/") -> pathlib.Path:
        at = pathlib.Path(tempfile.mkdtemp(dir=self.top))
        with unittest.mock.patch.dict(os.environ, SHOAL_TEST_LEAVE_OUT=left_out):
            done = self.cluster.shoal("mount", source, str(at), "-o", f"log={self.top}/log,{options}")
        self.assertEqual(done.returncode, 0, done.stdout)
        self.mounts.callback(self.cluster.shoal, "umount", "--force", str(at))
        self.said = done.stdout
        return at

    def nest(self, directory: pathlib.Path) -> pathlib.Path:
        directory.mkdir(parents=True)
        subprocess.run(["mount", "-t", "tmpfs", "nested", directory], check=True)
        self.mounts.callback(subprocess.call, ["umount", "--quiet", str(directory)])
        (directory / "mark").touch()
        return directory / "mark"

    def test_an_ordinary_user_pays_nothing_for_a_warm_path(self) -> None:
        for mode in MODES:
            with self.subTest(mode):
                address = free_address()
                deep = self.mount(mode, f"http={address},cache_root_acl,nosharecache") / f"deep{mode}/2/3/4/5/6/7/8"
                deep.mkdir(parents=True)
                fewest = sys.maxsize
                for _ in range(10):  # take the best round, since cached names time out in some
                    before = requests_of(address)
                    with as_nobody():
                        for _ in range(100):
                            self.assertTrue(deep.exists() and not (deep / "missing").exists())
                    fewest = min(fewest, requests_of(address) - before)
                self.assertLess(fewest, 100)

    def test_names_that_are_lent_again_are_taken_back_too(self) -> None:
        for mode in MODES:
            with self.subTest(mode):
                a, b = (self.mount(mode, "nosharecache") / f"hot{mode}" for _ in range(2))
                b.mkdir()
                (b / "old").touch()
                begin = time.monotonic()
                # Outlast a name's first timeout (0.1 s), so that it is cached again.
                while time.monotonic() - begin < 0.4:
                    self.assertEqual(((a / "old").exists(), (a / "new").exists()), (True, False))
                (b / "old").rename(b / "new")
                self.assertEqual(((a / "old").exists(), (a / "new").exists()), (False, True))

    def test_collisions_are_brief_and_unmount_nothing(self) -> None:
        def make(directory: pathlib.Path, prefix: str) -> float:
            begin = time.monotonic()
            for number in range(5):
                (directory / f"{prefix}{number}").mkdir()
            return time.monotonic() - begin

        for mode in MODES:
            with self.subTest(mode), concurrent.futures.ThreadPoolExecutor() as pool:
                both = [self.mount(mode, "nosharecache") / f"collide{mode}" for _ in range(2)]
                marks = [self.nest(top / f"far/nested{number}") for number, top in enumerate(both)]
                for name in map(str, range(10)):
                    (both[0] / name / "cached").mkdir(parents=True)
                    self.assertTrue(all((top / name / "cached").exists() for top in both * 2))
                    longest = max(pool.map(make, [top / name for top in both], "ab"))
                    self.assertLess(longest, 10, "a name's full timeout")
                    self.assertEqual([len(os.listdir(top / name)) for top in both], [11, 11])
                self.assertTrue(all(mark.exists() for mark in marks))

    def test_mounts_share_a_process_with_every_kernel(self) -> None:
        (self.mount("", "nosharecache") / "x/shoal").mkdir(parents=True)
        wanted = (("ro", "/x"), ("rw", "/"), ("noexec", "/x/shoal"))
        for number, (left_out, first) in enumerate(itertools.product(("", "mount:second"), ("rw", "cache_root_acl"))):
            with self.subTest(left_out=left_out, first=first), self.own_mounts():
                part, whole, other = (
                    self.mount(left_out, f"timeout={60 + number},{first},{flag}", source) for flag, source in wanted
                )
                self.assertEqual(len({place.stat().st_dev for place in (part, whole, other)}), 1)
                (other / "file").write_text("kept")
                self.assertTrue((whole / "x/shoal/file").samefile(part / "shoal/file"))
                flags = [os.statvfs(place).f_flag & (os.ST_RDONLY | os.ST_NOEXEC) for place in (part, whole, other)]
                self.assertEqual(flags, [os.ST_RDONLY, 0, os.ST_NOEXEC])
                self.assertEqual(self.cluster.shoal("snapshot", "create", str(other), f"s{number}").returncode, 0)
                self.assertTrue((whole / f"x/shoal/.snapshots/s{number}/file").exists())

    def test_a_later_mount_unmounts_nothing_inside_the_first(self) -> None:
        rival = self.mount("", "nosharecache")
        (rival / "part").mkdir()
        for source, options in (("/", "cache_root_acl"), ("/part", "timeout=99")):
            with self.subTest(source), self.own_mounts(), concurrent.futures.ThreadPoolExecutor() as pool:
                first, other = self.mount("", options, source), rival / source[1:]
                for name in map(str, range(20)):
                    (first / name / "cached").mkdir(parents=True)
                    self.assertTrue(all((top / name / "cached").exists() for top in (other, first)))
                    list(pool.map(os.mkdir, (first / name / "a", other / name / "b")))
                mark = self.nest(first / "nested")
                self.assertEqual(self.mount("", options, source).stat().st_dev, first.stat().st_dev)
                self.assertTrue(mark.exists())

    def test_a_failed_attempt_to_share_warns_once(self) -> None:
        self.mount("", "rw")
        (at := self.top / "at").mkdir()
        done = self.cluster.shoal("mount", "/missing", str(at), "-o", f"log={self.top}/log,cache_root_acl")
        self.assertEqual((done.returncode, done.stdout.count("cache_root_acl is ignored")), (1, 1), done.stdout)

    def make_key(self, name: str, *rights: str) -> str:
        (key := self.top / name).touch(0o600)
        key.write_text(self.cluster.run("key", "client", name, *rights))
        return f"key={key}"

    def refusal(self, options: str, source: str = "/") -> str:
        at = tempfile.mkdtemp(dir=self.top)
        done = self.cluster.shoal("mount", source, at, "-o", f"log={self.top}/log,{options}")
        self.addCleanup(self.cluster.shoal, "umount", "--force", at)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertFalse(os.path.ismount(at))
        return str(done.stdout)

    def test_two_processes_do_not_show_the_same_files(self) -> None:
        self.cluster.run("mkdir", "-p", "shoal:/a/below", "shoal:/ab")
        self.cluster.run("snapshot", "create", "shoal:/a", "then")
        first = self.mount("", "rw", "/a")
        self.mount("", "ro", "/a")
        for source in ("/", "/a", "/a/below"):
            self.assertRegex(self.refusal("sync", source), f"the mount at {first}, as .*options.*-o nosharecache")
        self.assertIn("pid file", self.refusal(f"ro,pid_file={self.top}/pid"))
        self.mount("", "sync", "/ab")
        self.assertIn("nosharecache", self.refusal("rw", "/ab"))  # it would join the first process
        self.mount("", "dirsync", "/a/.snapshots/then")
        self.mount("", "nosharecache")
        self.mount("", "rw", "/a/below")

    @unittest.skipIf(tuple(map(int, os.uname().release.split(".")[:2])) < (5, 14), "/proc does not tell inode numbers")
    def test_cp_does_not_empty_a_file_that_a_link_has_brought_into_two_mounts(self) -> None:
        self.cluster.run("mkdir", "shoal:/a", "shoal:/b")
        a, b, whole = self.mount("", "rw", "/a"), self.mount("", "dirsync", "/b"), self.mount("", "nosharecache")
        for name in "file", "other":
            (a / name).write_text(name)
        os.link(whole / "a/file", whole / "b/file")
        self.assertIn("busy", subprocess.run(["cp", a / "file", b / "file"], capture_output=True, text=True).stderr)
        self.assertEqual((a / "file").read_text(), "file")
        with open(a / "file"):
            self.assertRaisesRegex(OSError, "busy", os.truncate, b / "file", 0)
        with contextlib.ExitStack() as files:  # the mount takes a shortcut for a process with many descriptors
            for path in [os.devnull] * 50 + [a / "file"]:
                files.enter_context(open(path))
            self.assertRaisesRegex(OSError, "busy", (b / "file").write_text, "")
        subprocess.run(["cp", a / "other", b / "file"], check=True)
        self.assertEqual(subprocess.run(["cp", a / "file", b / "file"]).returncode, 1, "b has the file's lease now")
        self.assertEqual((a / "file").read_text(), "other")

    def test_mounts_with_one_client_key_share_a_process(self) -> None:
        self.cluster.run("mkdir", "-p", "shoal:/one/below", "shoal:/other")
        key = self.make_key("one", "--root", "/one")
        first, second = self.mount("", key), self.mount("", key, "/below")
        self.assertTrue(second.samefile(first / "below"))
        self.cluster.run("mount", "--upgrade", first)
        self.assertEqual(os.listdir(first), ["below"])
        self.mount("", self.make_key("other", "--root", "/other"))
        self.assertIn("keys", self.refusal(self.make_key("same", "--root", "/one")))
        self.assertIn("keys", self.refusal("rw"))

    def test_the_directories_of_two_keys_may_not_lie_within_each_other(self) -> None:
        self.cluster.run("mkdir", "-p", "shoal:/outer/between/inner")
        keys = [self.make_key("outer", "--root", "/outer"), self.make_key("inner", "--root", "/outer/between/inner")]
        for first, second in keys, reversed(keys):
            with self.own_mounts():
                self.mount("", first)
                self.assertIn("keys", self.refusal(second))

    def test_of_overlapping_mounts_that_begin_at_once_only_one_succeeds(self) -> None:
        def attempt(number: int) -> int:
            (at := self.top / f"at-once-{number}").mkdir()
            self.addCleanup(self.cluster.shoal, "umount", "--force", str(at))
            return int(self.cluster.shoal("mount", str(at), "-o", f"log={self.top}/log,timeout={60 + number}s").returncode)

        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            self.assertEqual(sorted(pool.map(attempt, range(6))), [0, 1, 1, 1, 1, 1])
