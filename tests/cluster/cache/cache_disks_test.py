"""If the disk of a client's cache is full, hangs or fails, reads must still succeed, as cache misses."""

import contextlib
import os
import pathlib
import signal
from collections.abc import Iterator

from cached_mount import CacheCase, CachedMount, read, run
from support.cluster_site import MIB, content, write
from support.environment import needs_root
from support.mounted import drop_page_cache
from support.wait import await_that

DATA = content(3 * MIB)


@needs_root
class Disks(CacheCase):
    def on_own_disk(self, image: pathlib.Path) -> CachedMount:
        """Returns a mount whose cache is on a new ext4 in `image`. The file "cached" is in the cache; "other" is not.
        """
        self.cache.mkdir()
        run("mkfs.ext4", "-q", "-O", "^has_journal", image, "24M")
        run("mount", "-o", "loop,noinit_itable", image, self.cache)
        self.addCleanup(run, "umount", "--lazy", self.cache)
        for name in ("cached", "other"):
            write(self.here / name, DATA)
        mount = self.mount("16M")
        await_that("it is stored", lambda: not mount.ask("warm", f"{self.name}/cached")["incomplete"])
        return mount

    def assert_works(self, mount: CachedMount) -> None:
        for name in ("cached", "other"):
            self.assertTrue(read(mount.at / self.name / name) == DATA, name)

    def replace_workers(self, mount: CachedMount) -> None:
        self.site.run("mount", "--upgrade", mount.at, seconds=60)
        self.assert_works(mount)
        os.kill(mount.worker(), signal.SIGKILL)
        self.assert_works(mount)

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        run("fsfreeze", "--freeze", self.cache)
        try:
            yield
        finally:
            run("fsfreeze", "--unfreeze", self.cache)

    def test_a_full_disk_limits_the_cache(self) -> None:
        self.cache.mkdir()
        run("mount", "-t", "tmpfs", "-o", "size=5M,mode=755", "none", self.cache)
        self.addCleanup(run, "umount", "--lazy", self.cache)
        for name in ("cached", "other"):
            write(self.here / name, DATA)
        mount = self.mount("16M")
        self.assertIn("its disk has only 5 MiB", mount.log())
        self.assert_works(mount)
        self.assertIn("its disk is full", mount.ask("warm", self.name)["incomplete"])
        self.assertIn("its disk is full", mount.log())
        self.assertEqual(mount.metric("cache_healthy"), 0)
        self.assertGreaterEqual(mount.ask("show", self.name, "--verify")["cached_bytes"], MIB)
        mount.remount()
        write(self.here / "new", DATA)
        self.assertEqual(mount.ask("warm", f"{self.name}/new")["cached_bytes"], len(DATA))
        run("mount", "-o", "remount,ro", self.cache)
        self.assertEqual(self.site.shoal("cache", "drop", str(mount.at / self.name)).returncode, 1)
        self.assert_works(mount)
        self.assert_works(mount)

    def test_writes_that_hang_delay_no_read_upgrade_or_unmount(self) -> None:
        mount = self.on_own_disk(self.disk / "image")
        with self.frozen():
            self.assert_reads(mount, "other", DATA)
            self.replace_workers(mount)
            mount.unmount()
            mount.mount("16M")
            self.assertIn("its disk does not answer", mount.log())
            self.assert_works(mount)
        await_that("it is used again", lambda: not mount.ask("warm", self.name)["incomplete"])
        self.assertIn("works again", mount.log())
        with self.frozen():
            write(self.here / "other", b"new")
            self.assert_reads(mount, "other", b"new" + DATA[3:])
            mount.unmount()

    def test_reads_that_hang_or_fail_are_misses(self) -> None:
        below = self.site.new_mount()  # holds the cache disk's image, so freezing this mount hangs that disk
        mount = self.on_own_disk(below / "image")
        run("sync", "--file-system", self.cache)
        for path in (*mount.segments(), below / "image"):
            with open(path, "rb") as file:
                drop_page_cache(file)
        with self.site.frozen(below.name):
            self.assert_works(mount)
            self.assertIn("its disk is slow, or does not answer", mount.log())
            self.assertIn("does not answer", mount.ask("warm", self.name)["incomplete"])
            mount.unmount()
        mount.mount("16M")
        mount.settle()
        self.site.kill(below.name)
        for path in mount.segments():
            with open(path, "rb") as file:
                drop_page_cache(file)
        self.assert_works(mount)
        self.assertIn("can't be read", mount.log())
        mount.unmount()
