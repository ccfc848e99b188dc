"""Tests a client's disk cache: the traffic it saves, what it keeps when it is full, and its options and commands."""

import json
import os
import pathlib
import shutil
import subprocess
import sys

from cached_mount import BLOCK, CacheCase, CachedMount, read
from support.cluster_site import CHUNK, MIB, content, write
from support.environment import SOURCE, needs_root

NOBODY = 65534


class Counts(CacheCase):
    def fill(self, folder: str, files: int, size: int) -> list[str]:
        (self.here / folder).mkdir()
        for number in range(files):
            (self.here / folder / str(number)).write_bytes(content(size, number))
        return [f"{self.name}/{folder}/{number}" for number in range(files)]

    def scan(self, mount: CachedMount, names: list[str]) -> float:
        """Reads the files, and returns the fraction of their bytes that did not have to come from the chunkservers."""
        before = mount.fetched()
        size = sum(len(read(mount.at / name)) for name in names)
        mount.settle()
        return 1 - (mount.fetched() - before) / size

    def test_a_remount_moves_only_checksums(self) -> None:
        data, start = content(24 * MIB + 999), CHUNK - 8 * MIB
        write(self.here / "file", data, start)
        mount = self.mount()
        self.assertTrue(read(mount.at / self.name / "file", start) == data)
        mount.remount()
        with open(mount.at / self.name / "file", "rb") as file:
            self.assertTrue(os.pread(file.fileno(), len(data), start) == data)
        self.assertLess(mount.received(), len(data) * 0.005)
        self.assertEqual(mount.metric("cache_misses_total"), 0)

        mount.remount()
        self.assertEqual(read(mount.at / self.name / "file", start + 5 * MIB + 1, 9), data[5 * MIB + 1 :][:9])
        self.assertEqual(mount.metric("cache_checksum_bytes_total"), 2048)
        self.assertEqual(mount.fetched(), 0)

    def test_scans_of_twice_the_size_hit_until_another_set_is_read(self) -> None:
        old, new = self.fill("old", 16, 2 * MIB), self.fill("new", 4, 2 * MIB)
        mount = self.mount("16M")
        self.assertEqual(self.scan(mount, old), 0)
        # Unused data may be evicted after reads of eight times the cache's size. Read more than that: data that is
        # still being reread must stay.
        for _ in range(5):
            self.assertGreaterEqual(self.scan(mount, old), 0.45)
        self.assertLessEqual(mount.disk_bytes(), 16 * MIB)
        self.assertLess(self.scan(mount, new * 2), 0.1)
        self.scan(mount, new * 17)
        self.assertEqual(self.scan(mount, new), 1)

    def test_a_smaller_size_and_old_segments_make_room(self) -> None:
        old, new = self.fill("old", 10, 2 * MIB), self.fill("new", 2, 2 * MIB)
        mount = self.mount()
        self.scan(mount, old)
        (self.cache / "notes").write_text("mine")
        copy = shutil.copy(mount.segments()[0], f"{mount.segments()[0]}.copy")
        mount.remount("16M")
        self.assertGreater(mount.ask("show", self.name)["cached_bytes"], 14 * MIB)
        os.unlink(copy)
        self.assertLessEqual(mount.disk_bytes(), 16 * MIB)
        mount.unmount()
        for segment in mount.segments():
            write(segment, (1).to_bytes(8, sys.byteorder), 16)  # set the cache file's "last used" time to 1970
        mount.mount("16M")
        self.scan(mount, new)
        self.assertEqual(self.scan(mount, new), 1)
        self.assertEqual((self.cache / "notes").read_text(), "mine")

    def test_warm_show_and_drop(self) -> None:
        names = self.fill("small", 30, 5000) + self.fill("large", 1, 17 * MIB + 1)
        size, site, mount = 30 * 5000 + 17 * MIB + 1, self.site, self.mount()
        shown = mount.ask("show", self.name)
        self.assertEqual((shown["files"], shown["bytes"], shown["cached_bytes"], mount.fetched()), (31, size, 0, 0))
        self.assertEqual(mount.ask("warm", self.name)["fetched_bytes"], size)
        mount.remount()
        warmed = mount.ask("warm", self.name)
        self.assertEqual((warmed["cached_bytes"], warmed["fetched_bytes"]), (size, 0))
        tables = mount.metric("cache_checksum_bytes_total")
        asked = [f'shoal_metaserver_calls_total{{method="{method}"}}' for method in ("LOOKUP", "GET_EXTENTS")]
        before = [site.metric("metaserver", name) for name in asked]
        for name in names:
            read(mount.at / name)
        self.assertEqual([site.metric("metaserver", name) for name in asked], before)
        self.assertEqual((mount.fetched(), mount.metric("cache_checksum_bytes_total")), (0, tables))

        write(self.plain / names[-1], b"new")
        self.assertEqual(mount.ask("show", self.name, "--verify")["cached_bytes"], size - BLOCK)
        self.assertEqual(mount.ask("warm", self.name)["fetched_bytes"], BLOCK)
        self.assertEqual(mount.ask("drop", names[-1])["dropped_bytes"], 17 * MIB + 1)
        self.assertEqual(mount.ask("drop", names[0])["dropped_bytes"], 5000)
        self.assertLess(mount.disk_bytes(), MIB)
        mount.remount()
        self.assertEqual(mount.ask("show", self.name)["cached_bytes"], 29 * 5000)
        self.assertIn("has no cache", site.shoal("cache", "show", str(self.here)).stdout)
        self.assertIn("not under a Shoal mount", site.shoal("cache", "warm", str(self.cache)).stdout)

    def test_warm_replaces_older_data_and_says_what_does_not_fit(self) -> None:
        self.fill("old", 4, 5 * MIB)
        self.fill("new", 2, 5 * MIB)
        mount = self.mount("16M")
        done = self.site.shoal("cache", "warm", str(mount.at / self.name / "old"))
        self.assertEqual(done.returncode, 1)
        self.assertIn("do not fit into a cache of 16", done.stdout)
        self.assertGreater(mount.ask("show", f"{self.name}/old")["cached_bytes"], 14 * MIB)
        self.site.run("cache", "warm", mount.at / self.name / "new")
        shutil.rmtree(self.here / "new")
        self.assertEqual(mount.ask("drop", "", "--all")["cache"]["used_bytes"], 0)
        self.assertEqual(mount.segments(), [])

    @needs_root
    def test_other_users_cannot_empty_the_cache(self) -> None:
        self.fill("roots", 4, 4 * MIB)
        own, secret = self.fill("own", 2, 2 * MIB)
        os.chown(self.plain / own, NOBODY, NOBODY)
        os.chmod(self.plain / secret, 0o600)
        mount = self.mount("16M")
        mount.ask("warm", f"{self.name}/roots")
        self.site.top.chmod(0o755)
        program = shutil.copy(self.site.programs / "shoal", self.site.top)

        def as_nobody(verb: str, name: str) -> tuple[int, str]:
            line = [program, "cache", verb, mount.at / name]
            done = subprocess.run(line, user=NOBODY, group=NOBODY, extra_groups=[], capture_output=True, text=True)
            return done.returncode, done.stdout + done.stderr

        self.assertEqual(as_nobody("show", f"{self.name}/roots")[0], 0)
        for verb, name, why in (("drop", own, "only root"), ("warm", own, "the cache is full"),
                                ("show", secret, "denied"), ("warm", f"{self.name}/own", "denied")):
            status, text = as_nobody(verb, name)
            self.assertEqual(status, 1, text)
            self.assertIn(why, text)
        self.assertGreater(mount.ask("show", f"{self.name}/roots")["cached_bytes"], 14 * MIB)

    def test_wrong_sizes_and_paths(self) -> None:
        point, used, foreign, shared = (self.disk / name for name in ("point", "used", "foreign", "shared"))
        for folder in (point, used, foreign, shared):
            folder.mkdir(0o755)
        shared.chmod(0o1777)
        (used / "file").touch()
        (foreign / "shoal-cache-00000000-0000-0000-0000-000000000000").touch()
        (self.disk / "link").symlink_to(self.here)
        mount = self.mount()
        for words, why in (
            (f"cache={self.disk}/new", "need each other"),
            ("cache_size=1G", "need each other"),
            (f"cache={self.disk}/new,cache_size=800", "at least 16M"),
            (f"cache={self.disk}/new,cache_size=much", "such as 800G"),
            (f"cache={self.disk}/no/parent,cache_size=1G", "directory above it does not exist"),
            (f"cache={used}/file,cache_size=1G", "Not a directory"),
            (f"cache={used},cache_size=1G", "has other files"),
            (f"cache={foreign},cache_size=1G", "another cluster"),
            (f"cache={point}/below,cache_size=1G", "below the mount point"),
            (f"cache={self.disk}/link/below,cache_size=1G", "lies in a Shoal mount"),
            (f"cache={shared},cache_size=1G", "shared by all users"),
            (f"cache={mount.cache},cache_size=1G", f"(process {mount.worker()})"),
        ):
            done = self.site.shoal("mount", str(point), "-o", f"{words},log={self.site.top}/refused.log")
            self.addCleanup(subprocess.run, ["fusermount3", "-uzq", str(point)])
            self.assertIn(why, done.stdout)
            self.assertNotEqual(done.returncode, 0)
        self.assertEqual((os.listdir(used), used.stat().st_mode & 0o777), (["file"], 0o755))

    @needs_root
    def test_mounts_of_one_process_share_a_relative_directory(self) -> None:
        self.cache.mkdir(0o755)
        names = self.fill("files", 1, 5000)
        for verb, place in (("warm", self.site.top / "first"), ("show", self.site.top / "second")):
            place.mkdir()
            words = f"cache={self.name},cache_size=16M,log={self.site.top}/shared.log"
            line: list[str | pathlib.Path] = [self.site.programs / "shoal", "mount", place, "-o", words]
            subprocess.run(line, cwd=self.disk, env=self.site.environment, check=True)
            self.addCleanup(self.site.run, "umount", place)
            self.assertEqual(self.site.ask("cache", verb, place / names[0])["paths"][0]["cached_bytes"], 5000)
        self.assertEqual(self.cache.stat().st_mode & 0o777, 0o700)

    def test_the_library_has_a_cache_but_its_forks_have_none(self) -> None:
        library = os.environ.setdefault("SHOAL_LIBRARY", str(self.site.programs.parent / "client/libshoal.so.0"))
        if b"san_init" in pathlib.Path(library).read_bytes():
            self.skipTest("Python can't load a library that has a sanitizer")
        (name,) = self.fill("files", 1, 2 * MIB)
        program = """if True:
            import json, os, shoal, sys
            with shoal.FileSystem(cache=sys.argv[1], cache_size=16 << 20) as files:
                sizes = [len(files.open(sys.argv[2], "rb").read())]
                if (child := os.fork()) == 0:
                    os._exit(files.stat(sys.argv[2]).st_size != sizes[0])
                print(json.dumps([*sizes, os.waitpid(child, 0)[1]]))"""
        environment = self.site.environment | {"PYTHONPATH": str(SOURCE / "client/python"), "SHOAL_LIBRARY": library}
        said = subprocess.check_output([sys.executable, "-c", program, self.cache, f"/{name}"], env=environment)
        self.assertEqual(json.loads(said), [2 * MIB, 0])
        self.assertEqual(self.scan(self.mount(), [name]), 1)
