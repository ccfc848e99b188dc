"""Tests servers whose disks turn read-only, or run out of space or inodes, on real ext4 and tmpfs.

One bad disk among three must cause no error. With more bad disks, each write must either fail or be stored.
"""
import contextlib
import errno
import json
import os
import pathlib
import random
import resource
import subprocess
import tempfile
import unittest
from collections.abc import Callable
from typing import Any

from support.environment import PROGRAMS, needs_root
from support.wait import holds_within

SHOAL = PROGRAMS / "shoal"
MIB = 1 << 20
ALL = ("chunkserver-1", "chunkserver-2", "chunkserver-3")
UNPACKED = 70_000  # bytes; a replica this large is not packed with others into one file, so it needs an inode


def run(*command: object) -> str:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


@needs_root
class BadDisks(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)
        self.own = pathlib.Path(self.stack.enter_context(tempfile.TemporaryDirectory(prefix="shoal-disks-")))
        self.folder = self.own / "c"
        self.mount = self.folder / "mnt"
        os.environ["SHOAL_CONFIG"] = str(self.folder / "shoal.conf")
        self.accepted: dict[str, bytes] = {}

    def disk(self, server: str, *how: object) -> pathlib.Path:
        at = self.folder / server
        at.mkdir(parents=True)
        run("mount", *how, at)
        self.stack.callback(run, "umount", "--lazy", at)
        return at

    def tmpfs(self, server: str, options: str) -> pathlib.Path:
        return self.disk(server, "-t", "tmpfs", "-o", options, "tmpfs")

    def ext4(self, server: str, *options: str) -> pathlib.Path:
        """Mounts a new ext4 as the server's data directory. Its 6 GB are enough to let clients buffer writes."""
        image = self.own / f"{server}.img"
        run("mkfs.ext4", "-q", "-J", "size=4", "-E", "lazy_itable_init,lazy_journal_init", *options, image, "6G")
        return self.disk(server, "-o", "loop,noinit_itable", image)

    def start(self, *options: str) -> None:
        self.stack.callback(run, SHOAL, "dev", "stop", "--force", "--dir", self.folder)
        run(SHOAL, "dev", "start", "--dir", self.folder, *options)

    def shoal(self, *words: object) -> str:
        return run(SHOAL, *words)

    def ask(self, *words: str) -> Any:
        return json.loads(subprocess.run([SHOAL, *words, "--json"], capture_output=True, timeout=120).stdout)

    def health(self, code: str) -> str:
        checks = self.ask("health")["checks"]
        return " ".join(text for check in checks if check["code"] == code for text in check["found"])

    def eventually(self, condition: Callable[[], object]) -> None:
        assert holds_within(30, condition), self.ask("health")

    def append(self, name: str, size: int) -> None:
        """Appends `size` random bytes to the file. If `write` and `close` succeed, records them for `verify`."""
        data = random.Random(f"{name} {len(self.accepted.get(name, b''))}").randbytes(size)
        with open(self.mount / name, "ab", buffering=0) as file:
            at = 0
            while at < size:  # a write may be short when space runs out
                at += file.write(data[at:at + MIB])
        self.accepted[name] = self.accepted.get(name, b"") + data

    def append_to_many(self, prefix: str, count: int, size: int) -> None:
        for number in range(count):
            self.append(f"{prefix}{number}", size)

    def fill(self, disk: pathlib.Path) -> None:
        with open(disk / "ballast", "wb", buffering=0) as file, contextlib.suppress(OSError):
            while True:  # write until the disk is full, since the server may also use some of the free space
                file.write(bytes(MIB))

    def use_inodes(self, disk: pathlib.Path, left: int) -> None:
        (disk / "ballast").mkdir()
        with contextlib.suppress(OSError):  # the server may use an inode meanwhile, so the last files may fail
            for number in range(os.statvfs(disk).f_favail - left):
                (disk / f"ballast/{number}").touch()

    def verify(self) -> None:
        self.shoal("umount", self.mount)
        self.shoal("mount", self.mount)
        self.stack.callback(self.shoal, "umount", self.mount)
        wrong = [name for name, data in self.accepted.items() if (self.mount / name).read_bytes() != data]
        self.assertEqual(len(wrong), 0, f"of {len(self.accepted)} files: {wrong[:5]}")

    def test_a_disk_that_turns_read_only_costs_nothing(self) -> None:
        disk = self.ext4(ALL[0])
        self.start()
        self.append_to_many("old", 20, 5000)
        self.shoal("sync", self.mount)
        self.append_to_many("unsynced", 20, UNPACKED)
        run("mount", "-o", "remount,abort", disk)
        self.append_to_many("new", 300, 3000)
        self.append_to_many("old", 20, 5000)
        self.shoal("sync", self.mount)
        self.eventually(lambda: ALL[0] in self.health("DISK_FAILED"))
        self.verify()

    def test_read_only_disks_are_noticed_before_anybody_writes(self) -> None:
        disks = [self.ext4(server) for server in ALL[:2]]
        self.start()
        for disk in disks:
            run("mount", "-o", "remount,abort", disk)
        self.eventually(lambda: "1 chunkserver with a disk that works" in self.health("WRITES_WAIT"))
        self.assertEqual(self.health("FULL"), "")

    def test_a_full_disk_costs_nothing(self) -> None:
        disk = self.tmpfs(ALL[0], "size=200m")
        self.start()
        for copies in (1, 2, 3):  # with fewer than three copies, another server must take the full one's place
            (self.mount / str(copies)).mkdir()
            self.shoal("replicas", "set", copies, self.mount / str(copies))
        for _ in range(2):
            for copies in (1, 2, 3):
                self.append_to_many(f"{copies}/", 12, UNPACKED)
            self.shoal("sync", self.mount)
            if not (disk / "ballast").exists():
                self.fill(disk)
                self.eventually(lambda: ALL[0] in self.health("DISK_FULL"))
        self.append_to_many("new", 20, UNPACKED)
        with open(self.mount / "allocated", "wb") as file:
            os.posix_fallocate(file.fileno(), 0, MIB)
        self.assertGreater(os.statvfs(self.mount).f_bavail, 0)
        self.eventually(lambda: self.health("CHUNKS_SHORT"))
        self.verify()
        (disk / "ballast").unlink()
        self.eventually(lambda: self.ask("health")["healthy"])

    def test_a_directory_that_wants_more_copies_than_there_is_room_for(self) -> None:
        self.tmpfs(ALL[0], "size=90m")
        self.start("--replicas", "2")
        (self.mount / "three").mkdir()
        self.shoal("replicas", "set", 3, self.mount / "three")
        self.append("three/file", 30 * MIB)
        self.verify()

    def test_one_copy_by_default_is_no_room_for_two(self) -> None:
        for server in ALL[:2]:
            self.tmpfs(server, "size=90m")
        self.start("--replicas", "1")
        (self.mount / "two").mkdir()
        self.shoal("replicas", "set", 2, self.mount / "two")
        with self.assertRaises(OSError) as refused:
            # Write far more than fits: between two heartbeats, even the disks' reserved space may fill.
            self.append_to_many("two/", 2 * 90, MIB)
        self.assertEqual(refused.exception.errno, errno.ENOSPC)
        self.verify()

    def test_a_disk_without_inodes_costs_nothing(self) -> None:
        disk = self.ext4(ALL[0], "-T", "largefile4")
        self.start()
        self.append_to_many("packed", 20, 1000)
        self.shoal("sync", self.mount)
        self.use_inodes(disk, left=0)
        self.append_to_many("new", 50, UNPACKED)
        self.append_to_many("packed", 20, UNPACKED)
        self.eventually(lambda: "inodes" in self.health("DISK_FULL"))
        self.verify()

    def test_without_inodes_anywhere_writes_are_refused_and_df_says_so(self) -> None:
        for server in ALL:
            self.ext4(server, "-N", "600")
        self.start()
        promised = os.statvfs(self.mount).f_favail
        with self.assertRaises(OSError) as refused:
            self.append_to_many("file", 1000, UNPACKED)
        self.assertEqual(refused.exception.errno, errno.ENOSPC)
        self.assertAlmostEqual(len(self.accepted), promised, delta=40)
        self.eventually(lambda: self.health("FULL") and "inodes" in self.health("DISK_FULL"))
        self.verify()
        space = os.statvfs(self.mount)
        self.assertEqual((space.f_bavail, space.f_favail), (0, 0))

    def test_a_server_without_descriptors_costs_nothing(self) -> None:
        self.start()
        self.append_to_many("old", 5, UNPACKED)
        self.shoal("sync", self.mount)
        pid = int((self.folder / f"run/{ALL[0]}.pid").read_text())
        limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, limits[1]))
        self.append_to_many("new", 20, UNPACKED)
        self.append_to_many("old", 5, UNPACKED)
        self.eventually(lambda: "open files" in self.health("DISK_FULL"))
        self.verify()
        resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
        self.eventually(lambda: not self.health("DISK_FULL"))

    def test_draining_too_many_servers_loses_nothing(self) -> None:
        self.start()
        for server in ALL[:2]:
            self.shoal("drain", server)
        self.append_to_many("new", 20, UNPACKED)
        self.verify()

    def test_nothing_is_gathered_when_a_key_is_about_to_expire(self) -> None:
        self.start()
        key, other = self.own / "key", self.own / "other"
        key.touch(0o600)
        key.write_text(self.shoal("key", "client", "brief", "--until", "55s"))
        other.mkdir()
        self.shoal("mount", other, "--key", key, "-o", f"nosharecache,log={self.own}/other.log")
        self.stack.callback(run, "umount", "--lazy", other)
        data = random.Random(1).randbytes(100)
        with open(other / "file", "wb", buffering=0) as file:
            file.write(data)
            self.assertTrue(any(data in pack.read_bytes() for pack in self.folder.glob("*/packs/*")))

    def test_the_metaserver_stops_changes_before_its_inodes_are_gone(self) -> None:
        disk = self.tmpfs("metaserver", "size=200m,nr_inodes=600")
        self.start()
        self.append_to_many("old", 20, 5000)
        self.use_inodes(disk, left=20)
        self.eventually(lambda: "inodes" in self.health("READ_ONLY"))
        self.verify()
        run("rm", "-r", disk / "ballast")
        self.eventually(lambda: not self.health("READ_ONLY"))
