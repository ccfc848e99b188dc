"""Tests upgrades of a mount, take-overs between supervised keepers, and failures of both. The keeper is the process
that starts and replaces the mount's worker process."""

import fcntl
import os
import pathlib
import resource
import shutil
import signal
import socket
import subprocess
import unittest
from collections.abc import Sequence

from handover_site import HandoverTest
from support.dev_cluster import has_ended
from support.users import ROOT
from support.wait import await_that


class Keepers(HandoverTest):
    key, user = "cluster", ROOT  # one test needs mounts that share a worker, which takes the cluster key

    def test_the_old_program_stays_if_the_new_one_fails(self) -> None:
        here = self.mount()
        file, device = self.open(here / "file"), here.stat().st_dev
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as keeper:
            keeper.connect(f"\0shoal/keeper/{os.major(device)}:{os.minor(device)}")
            socket.send_fds(keeper, [b"upgrade"], [self.open(pathlib.Path("/bin/false"), os.O_PATH)])
            self.assertRegex(keeper.recv(999), b"^failed ")
        with self.site.cluster.frozen("metaserver"):
            done = self.site.cluster.shoal("mount", "--upgrade", str(here))
        self.assertEqual((done.returncode, "was not upgraded" in done.stdout), (1, True), done.stdout)
        os.write(file, b"still")
        self.assertEqual((self.there / "file").read_text(), "still")

    def test_the_new_program_is_restarted_after_its_removal(self) -> None:
        here = self.mount()
        new = shutil.copy(self.site.shoal, self.site.top / "new")
        subprocess.run([new, "mount", "--upgrade", here], check=True, stdout=subprocess.DEVNULL)
        os.unlink(new)
        self.site.crash(here)
        self.assertEqual(os.readlink(f"/proc/{self.site.worker(here)}/exe"), f"{new} (deleted)")
        (here / "file").write_text("last")
        keeper = self.site.keeper(here)
        os.kill(keeper, signal.SIGTERM)
        await_that("the keeper ends", lambda: has_ended(keeper))
        self.assertEqual((os.listdir(here), (self.there / "file").read_text()), ([], "last"))

    def test_the_key_in_use_stays(self) -> None:
        key = pathlib.Path(shutil.copy(self.site.top / "cluster/cluster.key", self.site.top))
        here = self.site.mount("", self.source, key)
        file = self.open(here / "file")
        key.write_text("5" * 64)
        for _ in self.replacements(here):
            os.write(file, b"x")
            key.unlink(missing_ok=True)
        self.assertEqual((self.there / "file").read_text(), "xx")

    @unittest.skipUnless(os.geteuid() == 0, "only root's mounts share a process")
    def test_mounts_go_on_sharing_a_worker(self) -> None:
        first, second = self.site.place(), self.site.place()
        for place in (first, second):
            self.site.cluster.shoal("mount", self.source, str(place), "--log-file", f"{first}.log").check_returncode()
            self.site.upgrade(place)
        self.assertEqual(self.site.worker(first), self.site.worker(second))
        for place in (first, second):
            self.site.cluster.shoal("umount", str(place)).check_returncode()

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_the_root_of_a_container_is_refused(self) -> None:
        here = self.site.place()
        self.site.cluster.shoal("mount", self.source, str(here), "-onosharecache").check_returncode()
        self.addCleanup(self.site.cluster.shoal, "umount", str(here))
        for confined in (["setpriv", "--bounding-set=-sys_admin", "--inh-caps=-all"], ["unshare", "--map-root-user"]):
            upgrade = [*confined, str(self.site.shoal), "mount", "--upgrade"]
            done = subprocess.run([*upgrade, here], env=self.site.environment, capture_output=True, text=True)
            self.assertIn("outside of a container", done.stdout + done.stderr)

    def supervise(self, at: pathlib.Path, held: Sequence[int] = (), leave_out: str = "") -> subprocess.Popen[bytes]:
        moves = " ".join(f"{3 + index}<&{file}" for index, file in enumerate(held))
        command = ["bash", "-c", f'exec "$0" "$@" {moves}', str(self.site.shoal), "mount", "-f", self.source, str(at)]
        keeper = subprocess.Popen(
            [*command, f"--socket={at}.socket", f"--log-file={at}.log", f"--inherit={len(held)}"],
            env={**self.site.environment, "SHOAL_TEST_LEAVE_OUT": leave_out},
            stdout=subprocess.PIPE,
            pass_fds=held,
        )
        self.addCleanup(keeper.communicate)
        self.addCleanup(keeper.kill)
        assert keeper.stdout
        self.assertEqual(keeper.stdout.readline(), b"" if leave_out else b"ready\n")
        return keeper

    def test_supervised_keepers_succeed_each_other(self) -> None:
        here = self.site.place()
        first = self.supervise(here)
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as keeper:
            keeper.connect(f"{here}.socket")
            keeper.send(b"hold")
            held = []
            for file in socket.recv_fds(keeper, 99, 8)[1]:
                held.append(fcntl.fcntl(file, fcntl.F_DUPFD_CLOEXEC, 100))
                os.close(file)
                self.addCleanup(os.close, held[-1])
        # Keep the file open in a separate process. If the test held it, each child would close the inherited
        # descriptor, and block there while no keeper serves the mount.
        tee = subprocess.Popen(["tee", here / "file"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, bufsize=0)

        def write(digit: int) -> None:
            assert tee.stdin
            tee.stdin.write(b"%d" % digit)
            await_that("it is written", lambda: (here / "file").exists() and (here / "file").stat().st_size == digit)

        write(1)
        bound = os.stat(f"{here}.socket").st_ino
        self.assertNotEqual(self.supervise(here, leave_out="mount:take-over").wait(30), 0)
        other = self.site.cluster.shoal("mount", "-f", f"--socket={here}.socket", "-oro", self.source, str(here))
        self.assertIn("give the same flags", other.stdout)
        self.assertEqual(os.stat(f"{here}.socket").st_ino, bound, "while it is bound anew, nobody listens")
        write(2)
        second = self.supervise(here, held)
        self.assertEqual(first.wait(30), 0)
        write(3)
        second.kill()
        second.wait()
        syncfs = subprocess.Popen(["sync", "--file-system", f"/proc/{tee.pid}/fd/3"])
        third = self.supervise(here, held)
        self.assertEqual(syncfs.wait(60), 0)
        self.site.cluster.assert_all_synced()
        tee.communicate(b"4", 30)
        third.terminate()
        self.assertEqual((tee.returncode, third.wait(30), (self.there / "file").read_text()), (0, 0, "1234"))

    def test_a_limit_on_file_sizes_costs_only_the_upgrade(self) -> None:
        limits = resource.getrlimit(resource.RLIMIT_FSIZE)
        for limit in (100 << 10, 32 << 20):
            resource.setrlimit(resource.RLIMIT_FSIZE, (limit, limits[1]))
            try:
                here = self.mount()
            finally:
                resource.setrlimit(resource.RLIMIT_FSIZE, limits)
            self.assertEqual(self.site.cluster.shoal("mount", "--upgrade", str(here)).returncode, 1)
            data = os.urandom(3 << 20)
            (here / "file").write_bytes(data)
            self.assertTrue((self.there / "file").read_bytes() == data)
            self.assertIn("ulimit -f", here.with_suffix(".log").read_text())

    def test_wrong_usage(self) -> None:
        at = str(self.site.top)
        for words, said in [
            (["--upgrade", at], "is not a mount point"),
            (["--upgrade", "-o", "ro", str(self.rival)], "keeps a mount's source and options"),
            (["--socket", f"{at}/s", at], "needs -f"),
            (["-f", "--socket", f"{at}/s", "--inherit", "3", at], "descriptor 3"),
        ]:
            self.assertIn(said, self.site.cluster.shoal("mount", *words).stdout)
