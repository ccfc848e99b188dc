"""Tests what commands report about disk space, and that they see the writes that a mount still buffers.

The reported usage must match that of the disk's file system, and following the advice for a full cluster must free
space.
"""

import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import time
import unittest

from support.cluster_site import MIB, Site, content, write
from support.wait import await_that


def move_to_disk(site: Site, server: str, *mount: str) -> pathlib.Path:
    """Moves a server's data directory onto a new mount, made with the mount(8) arguments `mount`. Returns its path."""
    data, saved = site.folder / server, site.top / server
    site.stop(server)
    data.rename(saved)
    data.mkdir()
    subprocess.run(["mount", *mount, data], check=True)
    site.callback(subprocess.run, ["umount", "--lazy", str(data)])
    shutil.copytree(saved, data, dirs_exist_ok=True)
    site.configure(server, {"reserved": "1M"})
    site.restart(server)
    return data


def shows_fill_of(site: Site, disk: pathlib.Path) -> bool:
    line = next(line for line in site.shoal("status").stdout.splitlines() if line.startswith("space"))
    usage = shutil.disk_usage(disk)
    return abs(float(line.partition("(")[2].partition("%")[0]) - 100 * usage.used / (usage.used + usage.free)) < 1


@unittest.skipUnless(os.geteuid() == 0, "mounts need root")
class Fill(unittest.TestCase):
    def test_a_compressing_disk(self) -> None:
        if "btrfs" not in pathlib.Path("/proc/filesystems").read_text():
            self.skipTest("this kernel has no btrfs")
        with Site(1) as site:
            image = site.top / "image"
            write(image, b"\0", 256 * MIB - 1)
            subprocess.run(["mkfs.btrfs", "--quiet", "--mixed", image], check=True)
            disk = move_to_disk(site, "chunkserver-1", "-o", "loop,compress-force=zstd:1", str(image))
            mount = site.new_mount("-o", "sync")
            with open(mount / "text", "wb", buffering=0) as file:
                for _ in range(32 * 8):
                    # Write in small pieces: larger writes may bypass the page cache, and then btrfs does not compress
                    # them.
                    file.write(b"a" * (MIB // 8))
            await_that("the fill is that of df", lambda: shows_fill_of(site, disk), 20)

    def test_subvolumes_share_their_space_and_are_read_when_it_is_gone(self) -> None:
        if "btrfs" not in pathlib.Path("/proc/filesystems").read_text():
            self.skipTest("this kernel has no btrfs")
        with Site(3) as site:
            image, top = site.top / "image", site.top / "btrfs"
            write(image, b"\0", 256 * MIB - 1)
            subprocess.run(["mkfs.btrfs", "--quiet", image], check=True)
            subprocess.run(["mount", "--mkdir", "-o", "loop", image, top], check=True)
            site.callback(subprocess.run, ["umount", "--lazy", str(top)])
            for server in site.chunkservers:
                subprocess.run(["btrfs", "--quiet", "subvolume", "create", top / server], check=True)
                move_to_disk(site, server, "--bind", str(top / server))
            await_that("all is well", site.is_well)
            self.assertEqual(json.loads(site.shoal("status", "--json").stdout)["capacity_bytes"], 256 * MIB)
            data = os.urandom(300_000)
            write(site.new_mount("-o", "sync") / "file", data)
            site.stop(*site.chunkservers)
            for size in ("1M", "4k", "4k"):
                fill = ["dd", "if=/dev/zero", f"of={top}/foreign", f"bs={size}", "oflag=append", "conv=notrunc"]
                subprocess.run(fill, stderr=subprocess.DEVNULL)
                subprocess.run(["sync", "--file-system", top], check=True)
            site.start(*site.chunkservers)
            self.assertEqual((site.new_mount("-o", "timeout=10s") / "file").read_bytes(), data)
            (top / "foreign").unlink()
            subprocess.run(["sync", "--file-system", top], check=True)
            await_that("all is well", site.is_well)

    def test_a_disk_that_others_fill(self) -> None:
        with Site(1) as site:
            disk = move_to_disk(site, "chunkserver-1", "-t", "tmpfs", "-o", "size=128m", "disk")
            write(disk / "foreign", bytes(124 * MIB))
            await_that("the fill is that of df", lambda: shows_fill_of(site, disk), 20)
            self.assertIn("not Shoal's", site.shoal("health").stdout)
            (planned,) = site.ask("rebalance", "plan")["servers"]
            self.assertEqual(planned["after_bytes"], planned["used_bytes"])

    def test_balancing(self) -> None:
        with Site(2) as site:
            disks = [move_to_disk(site, one, "-t", "tmpfs", "-o", "size=256m", "disk") for one in site.chunkservers]
            mount = site.new_mount()
            site.run("replicas", "set", 1, mount)
            for n in range(40):
                write(mount / str(n), content(2 * MIB))
            write(disks[0] / "foreign", bytes(48 * MIB))

            def is_even() -> bool:
                first, second = (shutil.disk_usage(disk).used for disk in disks)
                return abs(first - second) < 14 * MIB

            await_that("both disks are equally full", is_even)


class Commands(unittest.TestCase):
    def test_advice_when_snapshots_hold_the_space(self) -> None:
        with Site(1, capacity="128M") as site:
            mount = site.new_mount()
            write(mount / "kept", content(80 * MIB))
            site.run("snapshot", "create", mount, "before")
            (mount / "kept").unlink()
            with contextlib.suppress(OSError):
                write(mount / "rest", content(28 * MIB))
            await_that("it is full", lambda: site.shoal("health", "FULL").returncode == 1)
            self.assertIn("shoal snapshot delete", site.shoal("health").stdout)
            self.assertIn("shoal snapshot delete", site.ask("health", "FULL")["checks"][0]["next"])
            site.run("snapshot", "delete", mount, "before")
            site.await_well()

    def test_buffered_data_is_seen(self) -> None:
        with Site(3) as site, contextlib.ExitStack() as opened:
            # Each command that the test starts closes its copy of the open descriptors. That would commit a file of up
            # to 64 KiB to the metaserver at once, so use a larger size.
            size = 200_000
            mount = site.new_mount()
            files: list[pathlib.Path] = []

            def buffer_a_file() -> pathlib.Path:
                files.append(mount / str(len(files)))
                opened.enter_context(open(files[-1], "wb", buffering=0)).write(content(size))
                return files[-1]

            for path in [str(mount)], ["shoal:/"], []:
                buffer_a_file()
                self.assertEqual(site.ask("fsck", *path)["file_bytes"], size * len(files))
                buffer_a_file()
                self.assertEqual(site.ask("scrub", *path)["replicas_good"], 3 * len(files))
                buffer_a_file()
                self.assertEqual(site.ask("placement", "check", *path)["chunks"], len(files))
            self.assertEqual(site.ask("stat", buffer_a_file())["size_bytes"], size)
            self.assertIn("3 wanted: safe", site.run("why", buffer_a_file()))
            site.run("replicas", "set", 2, buffer_a_file(), "--wait")
            self.assertEqual(len(site.chunks(files[-1])[0]["replicas"]), 2)

    def test_a_stuck_file_hardly_delays_a_command(self) -> None:
        with Site(1) as site:
            mount = site.new_mount()
            with open(mount / "stuck", "wb", buffering=0) as stuck:
                stuck.write(content(200_000))
                os.fsync(stuck.fileno())
                with site.frozen("chunkserver-1"):
                    stuck.write(content(200_000))
                    began = time.monotonic()
                    self.assertIn("could not be flushed", site.ask("stat", mount)["warnings"][0])
                    # The command must give up on a stuck flush before the 10 s that it allows a flush that makes
                    # progress.
                    self.assertLess(time.monotonic() - began, 9)

    def test_a_hung_mount_is_named(self) -> None:
        with Site(1) as site:
            mount = site.new_mount()
            with site.frozen(mount.name):
                self.assertIn(str(mount), site.ask("fsck")["warnings"][0])
