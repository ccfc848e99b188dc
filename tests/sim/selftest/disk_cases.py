"""Runs inside the simulator, and checks that its disk faults and power cuts do what they should."""

import contextlib
import errno
import os
import pathlib
import random
import subprocess
import threading
import time
import unittest

import world
from world import Calls

Tree = dict[pathlib.Path, tuple[int, bytes | None]]


def sync(path: pathlib.Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def write(path: pathlib.Path, offset: int, data: bytes) -> None:
    with open(os.open(path, os.O_WRONLY | os.O_CREAT), "wb", buffering=0) as file:
        os.pwrite(file.fileno(), data, offset)


def tree(root: pathlib.Path) -> Tree:
    return {path: (path.stat().st_ino, path.read_bytes() if path.is_file() else None) for path in root.rglob("*")}


def change_at_random(root: pathlib.Path, chance: random.Random) -> None:
    for _ in range(40):
        one, other = (root.joinpath(*chance.choices("abc", k=chance.randint(1, 2))) for _ in range(2))
        with contextlib.suppress(OSError):
            match chance.randrange(8):
                case 0:
                    one.mkdir()
                case 1:
                    one.rmdir() if one.is_dir() else one.unlink()
                case 2 | 3:
                    one.rename(other)
                case 4:
                    os.link(one, other)
                case 5:
                    os.truncate(one, chance.randrange(20_000))
                case _:
                    write(one, chance.randrange(20_000), chance.randbytes(chance.randrange(9000)))


class Disks(unittest.TestCase):
    def setUp(self) -> None:
        machine = world.Machine("server")
        self.root = world.ROOT / self.id()
        self.disk, self.file = world.Disk(machine, self.root), self.root / "file"
        self.file.write_bytes(b"old")
        self.disk.sync()
        self.enterContext(machine.enter())

    def test_errors_spare_the_scenario(self) -> None:
        self.disk.fail(Calls.READ)
        self.assertRaisesRegex(OSError, "Input/output", self.file.read_bytes)
        self.disk.fail(Calls.OPEN, errno.EMFILE)
        self.assertRaisesRegex(OSError, "Too many open", os.listdir, self.root)
        with world.control().enter():
            self.assertEqual(self.file.read_bytes(), b"old")
        self.assertEqual(self.disk.faults_hit(), 2)

    def test_read_only(self) -> None:
        self.disk.make_read_only()
        for change in (self.file.unlink, (self.root / "new").mkdir, lambda: self.file.write_bytes(b"")):
            self.assertRaisesRegex(OSError, "Read-only", change)
        self.assertEqual(self.file.read_bytes(), b"old")

    def test_a_full_disk_takes_writes_to_its_blocks(self) -> None:
        self.disk.fill()
        write(self.file, 0, bytes(4096))
        self.assertRaisesRegex(OSError, "No space", write, self.file, 4096, b"x")
        self.assertEqual(os.statvfs(self.root).f_bavail, 0)

    def test_hung_and_slow(self) -> None:
        begin = world.now()
        self.disk.hang()
        threading.Timer(30, self.disk.heal).start()
        self.file.read_bytes()
        self.disk.set_delay(4)
        sync(self.file)
        self.assertAlmostEqual(world.now() - begin, 33, delta=1.1)

    def test_a_disk_leaves_and_returns(self) -> None:
        before = tree(self.root)
        self.disk.detach()
        self.assertEqual(tree(self.root), {})
        self.disk.attach()
        self.assertEqual(tree(self.root), before)

    def test_times(self) -> None:
        before = self.file.stat()
        time.sleep(100)
        self.disk.rot(self.file, 0, b"a")
        subprocess.run(["cp", "-p", self.file, self.root / "copy"], check=True)
        copy = (self.root / "copy").stat()
        self.assertEqual(copy.st_mtime_ns, before.st_mtime_ns)
        self.assertAlmostEqual(copy.st_ctime, before.st_ctime + 100, delta=1)

    def test_content_and_name_are_synced_separately(self) -> None:
        new = self.root / "new"
        for synced, left in (([self.file], b"old"), ([self.root], b""), ([self.file, self.root], b"new")):
            new.write_bytes(b"new")
            new.rename(self.file)
            for path in synced:
                sync(path)
            self.disk.lose_unsynced()
            self.assertEqual(self.file.read_bytes(), left)

    def test_a_sync_misses_what_is_written_meanwhile(self) -> None:
        write(self.file, 0, b"1")
        threading.Timer(1, self.disk.heal).start()
        threading.Timer(0.5, write, [self.file, 1, b"2"]).start()
        self.disk.hang(Calls.SYNC)
        sync(self.file)
        self.disk.lose_unsynced()
        self.assertEqual(self.file.read_bytes(), b"1ld")

    def test_after_a_failed_sync_pages_must_be_written_again(self) -> None:
        write(self.file, 0, b"n" * 8192)
        self.disk.fail(Calls.SYNC)
        self.assertRaises(OSError, sync, self.file)
        self.disk.heal()
        write(self.file, 4096, b"n")
        sync(self.file)
        self.disk.lose_unsynced()
        self.assertEqual(self.file.read_bytes(), b"old".ljust(4096, b"\0") + b"n" * 4096)

    def test_a_failed_sync_of_a_directory_saves_no_name(self) -> None:
        self.file.unlink()
        self.disk.fail(Calls.SYNC)
        self.assertRaises(OSError, sync, self.root)
        self.disk.lose_unsynced()
        self.assertEqual(self.file.read_bytes(), b"old")

    def test_each_sector_keeps_one_of_its_versions(self) -> None:
        size = 512 * 200
        write(self.file, 0, b"1" * size)
        sync(self.file)
        write(self.file, 0, b"2" * size)
        write(self.file, 0, b"3" * size)
        self.disk.lose_unsynced(world.stream("cut"), 512)
        left = self.file.read_bytes()
        self.assertEqual({left[at : at + 512] for at in range(0, size, 512)}, {b"1" * 512, b"2" * 512, b"3" * 512})

    def test_moved_directories_leave_no_cycle(self) -> None:
        chance = world.stream("cut")
        for number in range(20):
            top = self.root / str(number)
            (top / "outer/inner").mkdir(parents=True)
            self.disk.sync()
            (top / "outer/inner").rename(top / "inner")
            (top / "outer").rename(top / "inner/outer")
            self.disk.lose_unsynced(chance)
            self.assertEqual({path.name for path in top.rglob("*")}, {"inner", "outer"})

    def test_random_changes(self) -> None:
        chance = world.stream("changes")
        for _ in range(40):
            change_at_random(self.root, chance)
            self.disk.lose_unsynced(chance)
            change_at_random(self.root, chance)
            synced = tree(self.root)
            for path in (self.root, *synced):
                sync(path)
            change_at_random(self.root, chance)
            self.disk.lose_unsynced()
            self.assertTrue(tree(self.root) == synced)


if __name__ == "__main__":
    unittest.main()
