#!/usr/bin/env python3
"""What sync(2) and umount(8) wait for, and what they tell: sync_and_unmount.py PROGRAMS

PROGRAMS is the folder with `shoal` and the servers. Needs root, and loop devices.
"""

import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from dev_cluster import Cluster, await_that, has_ended, holds_within, worker_of  # noqa: E402

DATA = os.urandom(300_000)


class Mounted(unittest.TestCase):
    programs: pathlib.Path

    def setUp(self) -> None:
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cluster = Cluster(self.programs, self.top / "cluster", 1, 1)
        self.cluster.create()
        self.addCleanup(self.cluster.stop, *self.cluster.servers, how=signal.SIGKILL)
        self.at, self.pid_file = self.top / "mount", self.cluster.folder / "run/mount.pid"
        self.at.mkdir()
        self.addCleanup(self.cluster.shoal, "umount", "--force", str(self.at))

    def mount(self, timeout: str = "5m") -> str:
        done = self.cluster.shoal("mount", str(self.at), "-o", f"pid_file={self.pid_file},log={self.top}/log,timeout={timeout}")
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def loop_devices(self) -> list[str]:
        worker = worker_of(self.cluster.pid("mount"))
        links = (os.path.realpath(link) for link in pathlib.Path(f"/proc/{worker}/fd").iterdir())
        return [link for link in links if link.startswith("/dev/loop")]

    def unsynced_bytes(self) -> int:
        return sum(one["unsynced_bytes"] for one in json.loads(self.cluster.shoal("servers", "--json").stdout)["servers"])

    def expect_waiting(self, *command: object, seconds: float = 1.5) -> subprocess.Popen[str]:
        process = self.enterContext(
            subprocess.Popen(list(map(str, command)), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        )
        self.assertFalse(holds_within(seconds, lambda: process.poll() is not None), "it has not waited")
        return process

    def test_sync_waits_until_the_changes_are_durable(self) -> None:
        self.mount()
        self.assertEqual(self.loop_devices(), [])
        for files in (1, 300):  # one by one, and all at once
            for number in range(files):
                (self.at / str(number)).write_bytes(DATA[: len(DATA) // files])
            with self.cluster.frozen("chunkserver-1"):
                sync = self.expect_waiting("sync")
            self.assertEqual(sync.wait(120), 0)
            await_that("the server reports nothing unsynced", lambda: self.unsynced_bytes() == 0, 4)

    def test_sync_covers_names_and_what_a_crashed_worker_has_left(self) -> None:
        self.mount()
        with self.cluster.frozen("chunkserver-1"):
            (self.at / "file").write_bytes(DATA)
            self.assertEqual(len(self.loop_devices()), 1)
            os.kill(worker := worker_of(self.cluster.pid("mount")), signal.SIGKILL)
            await_that("the worker ends, though its device was dirty", lambda: has_ended(worker))
            await_that("its successor has a device", self.loop_devices)
            sync = self.expect_waiting("sync")
        self.assertEqual(sync.wait(120), 0)
        (self.at / "directory").mkdir()
        with self.cluster.frozen("metaserver"):
            sync = self.expect_waiting("sync")
        self.assertEqual(sync.wait(120), 0)

    def test_sync_depends_on_no_mount_that_has_nothing_unsynced(self) -> None:
        self.mount()
        (self.at / "file").write_bytes(DATA)
        os.sync()
        with self.cluster.frozen("mount"):
            subprocess.run(["sync"], check=True, timeout=120)
        with open(self.at / "file", "wb", buffering=0) as file:
            file.write(DATA)
            os.fsync(file.fileno())
        with self.cluster.frozen("metaserver"), self.cluster.frozen("chunkserver-1"):
            os.sync()
        self.assertNotIn("could not be synced", (self.top / "log").read_text())

    def test_sync_gives_up_on_a_dead_cluster(self) -> None:
        self.mount()
        with open(self.at / "file", "wb", buffering=0) as file:
            file.write(DATA)
            with self.cluster.frozen("metaserver"), self.cluster.frozen("chunkserver-1"):
                subprocess.run(["sync"], check=True, timeout=150)
            self.assertIn("could not be synced", (self.top / "log").read_text())
            os.fsync(file.fileno())

    def test_umount_waits_for_the_flush(self) -> None:
        self.mount()
        with self.cluster.frozen("chunkserver-1"):
            (self.at / "file").write_bytes(DATA)
            umount = self.expect_waiting(self.programs / "umount.fuse.shoal", self.at)
        self.assertEqual(umount.wait(120), 0)
        self.assertFalse(self.pid_file.exists())
        self.assertEqual(self.mount(), "")
        self.assertEqual((self.at / "file").read_bytes(), DATA)

    def test_umount_waits_for_changes_that_were_answered_early(self) -> None:
        self.mount()
        (self.at / "own").mkdir()
        for number in range(30):
            (self.at / f"own/{number}").touch()
        with self.cluster.frozen("metaserver"):
            os.close(os.open(self.at / "own/early", os.O_CREAT | os.O_WRONLY))
            umount = self.expect_waiting(self.programs / "umount.fuse.shoal", self.at, seconds=14)
        self.assertEqual(umount.wait(120), 0)
        self.assertEqual(self.cluster.shoal("ls", "shoal:/own/early").returncode, 0)

    def test_shoal_sync_tells_once_of_an_earlier_loss(self) -> None:
        self.mount("2s")
        with self.cluster.frozen("chunkserver-1"):
            (self.at / "file").write_bytes(DATA)
            await_that("the write fails", lambda: "are lost" in (self.top / "log").read_text())
        await_that("all is well", self.cluster.is_well)
        self.assertEqual([self.cluster.shoal("sync", str(self.at)).returncode for _ in range(2)], [1, 0])
        (self.at / "file").unlink()

    def test_umount_tells_of_a_dead_mount(self) -> None:
        self.mount()
        processes = (self.cluster.pid("mount"), worker_of(self.cluster.pid("mount")))
        os.kill(processes[0], signal.SIGKILL)
        await_that("the mount dies", lambda: all(map(has_ended, processes)))
        self.assertIn("has died", self.cluster.shoal("umount", str(self.at)).stdout)

    def test_umount_is_made_to_look_the_type_up(self) -> None:
        self.mount()
        said = subprocess.run(
            ["umount", "--fake", self.at], env={**os.environ, "LIBMOUNT_DEBUG": "all"}, capture_output=True, text=True
        )
        self.assertTrue("lookup by mountinfo" in said.stderr)

    def test_a_failed_flush_is_told_now_and_later(self) -> None:
        self.mount("2s")
        with self.cluster.frozen("chunkserver-1"):
            (self.at / "file").write_bytes(DATA)
            umount = subprocess.run([self.programs / "umount.fuse.shoal", self.at], capture_output=True, text=True)
        self.assertEqual(umount.returncode, 32)
        self.assertIn("has lost data", umount.stderr)
        for said in (self.mount(), self.cluster.shoal("status").stdout, self.cluster.shoal("health").stdout):
            self.assertIn(f"the mount of {self.at} ended without storing all its writes; see {self.top}/log", said)
        os.remove(re.findall(r"remove (\S+)", said)[0])
        self.assertNotIn("without storing", self.cluster.shoal("status").stdout)

    def test_shoal_umount_outwaits_a_passing_mount_namespace(self) -> None:
        self.mount()
        keeper = self.cluster.pid("mount")
        holder = ["unshare", "--mount", "sh", "-c", f"echo; while grep -q ' {self.at} ' /proc/$PPID/mounts; do :; done; sleep 0.2"]
        with subprocess.Popen(holder, stdout=subprocess.PIPE) as process:
            assert process.stdout
            process.stdout.readline()
            self.assertEqual(self.cluster.shoal("umount", str(self.at)).returncode, 0)
            self.assertTrue(holds_within(0, lambda: has_ended(keeper)) or process.poll() is None)


if __name__ == "__main__":
    if os.geteuid() != 0 or not os.path.exists("/dev/loop-control"):
        print("this needs root, and loop devices")
        sys.exit(77)
    Mounted.programs = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
