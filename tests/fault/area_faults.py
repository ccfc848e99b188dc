"""Tests snapshots, quotas and trash under faults.

The cases are snapshots while a mount is frozen or cut off, quotas across a metaserver takeover, and the trash in a full
cluster and after a restore. SHOAL_MOUNTER can name another release's `shoal` for the frozen or cut-off mount.
"""

import contextlib
import errno
import functools
import itertools
import json
import os
import pathlib
import signal
import time
import unittest
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor

from support.cluster_site import Site
from support.dev_cluster import Cluster
from support.environment import PROGRAMS
from support.historian import expect_sums, sums_of
from support.relay import Relay
from support.wait import await_that, holds_within

BLOCK, BLOCKS = 4096, 4096
MIB = 1 << 20
PATIENCE = 120  # seconds


def overwrite(path: pathlib.Path, flags: int, working: pathlib.Path) -> tuple[int, str]:
    """Overwrites the file block by block, each block only once, so that no later write hides a lost one.

    Creates `working` after 20 blocks, and stops when the test removes it. Returns the number of blocks written, and the
    error message or "".
    """
    done = 0
    try:
        with open(os.open(path, os.O_WRONLY | flags), "wb", buffering=0) as file:
            while done < BLOCKS and (done <= 20 or working.exists()):
                file.write(b"n" * BLOCK)
                done += 1
                if done == 10:
                    os.fsync(file.fileno())
                if done == 20:
                    working.touch()
                time.sleep(0.01)  # write slowly, so that the file's blocks last until the fault is over
            os.fsync(file.fileno())
    except OSError as error:
        return done, str(error)
    return done, ""


def fill(stem: pathlib.Path, by_size: bool, started: pathlib.Path) -> int:
    """Writes blocks (if `by_size`) or creates files until EDQUOT, and returns how many were accepted.

    The fsync and close after EDQUOT must succeed.
    """
    with open(stem, "wb", buffering=0) as file:
        for done in itertools.count():
            try:
                if by_size:
                    assert file.write(b"q" * BLOCK) == BLOCK
                else:
                    stem.with_suffix(f".{done}").touch(exist_ok=False)
            except OSError as error:
                assert error.errno == errno.EDQUOT, error
                break
            if done == 10:
                started.touch()
            if started.exists():
                time.sleep(0.05)  # slow down, so that the quota is not used up before the primary metaserver is killed
        os.fsync(file.fileno())
    return done


class AreaFaults(unittest.TestCase):
    def start(self, metaservers: int = 1) -> None:
        self.cluster = self.enterContext(Site(1, metaservers))
        self.folder = self.cluster.top

    def restart(self, server: str, *words: str) -> None:
        self.cluster.stop(server)
        done = self.cluster.try_start(server, *words)
        self.assertEqual(done.returncode, 0, done.stdout)

    def shoal(self, *words: str) -> str:
        done = self.cluster.shoal(*words)
        self.assertEqual(done.returncode, 0, f"{done.stdout}\n{self.cluster.log('metaserver')[-3000:]}")
        return str(done.stdout)

    def mount(self, name: str, *words: str, programs: pathlib.Path = PROGRAMS) -> pathlib.Path:
        at, home = self.folder / name, self.cluster.folder
        at.mkdir()
        done = Cluster(programs, home, 1, 1).shoal(
            "mount", str(at), *words, *(["-o", "nosharecache"] if programs == PROGRAMS else []),
            f"--pid-file={home}/run/{name}.pid", f"--log-file={home}/log/{name}.log")
        self.assertEqual(done.returncode, 0, done.stdout)
        self.addCleanup(self.cluster.shoal, "umount", "--force", str(at))
        return at

    def pool(self, size: int) -> ProcessPoolExecutor:
        """Returns a pool of processes that do the test's file I/O.

        The test's own process must keep no file open in a mount: starting a program closes the descriptor in the child,
        and that close would hang while the mount is frozen.
        """
        pool = ProcessPoolExecutor(size)
        self.addCleanup(pool.shutdown, wait=False)
        return pool

    def beside_silence(self, silence: Callable[[Relay], contextlib.AbstractContextManager[None]]) -> None:
        self.start()
        self.restart("metaserver", "--session-timeout", "5s")
        settings = (self.cluster.folder / "shoal.conf").read_text().splitlines()
        relay = Relay(next(int(line.rpartition(":")[2]) for line in settings if line.startswith("meta")))
        self.addCleanup(relay.listener.close)
        other = self.mount("other")
        mounter = pathlib.Path(os.environ.get("SHOAL_MOUNTER", PROGRAMS / "shoal"))
        silent = self.mount("silent", "--meta", relay.address, programs=mounter.parent)
        ways = {"buffered": 0, "direct": os.O_DIRECT}
        for name in ways:
            (other / name).write_bytes(b"o" * BLOCK * BLOCKS)
        pool = self.pool(len(ways))
        writers = {name: pool.submit(overwrite, silent / name, ways[name], self.folder / name) for name in ways}
        for name in ways:
            self.addCleanup((self.folder / name).unlink, missing_ok=True)
        await_that("the writers work", lambda: all((self.folder / name).exists() for name in ways))
        with silence(relay):
            self.shoal("snapshot", "create", "shoal:/", "s")
            self.shoal("clone", "shoal:/direct", "shoal:/clone")
            sums = {path: sums_of(other / path, whole=True) for path in (".snapshots/s", "clone")}
            self.assertEqual(len(json.loads(self.cluster.shoal("status", "--json").stdout)["clients"]), 1)
        for name in ways:
            (self.folder / name).unlink()
        results = {name: writer.result(PATIENCE) for name, writer in writers.items()}
        fresh = self.mount("fresh")
        for name, (done, error) in results.items():
            print(f"{name}: {done} blocks, {error or 'no error'}")
            self.assertTrue((fresh / ".snapshots/s" / name).read_bytes().startswith(b"n" * BLOCK * 10))
            wanted = b"n" * BLOCK * 10 if error else (b"n" * BLOCK * done).ljust(BLOCK * BLOCKS, b"o")
            self.assertTrue((fresh / name).read_bytes().startswith(wanted), f"{name} has lost writes silently")
            with open(silent / name, "r+b", buffering=0) as file:
                file.write(b"back")
                os.fsync(file.fileno())
        for path, wanted_sums in sums.items():
            expect_sums(fresh / path, wanted_sums, whole=True)
        self.shoal("meta", "check")

    def test_a_frozen_mount_changes_no_snapshot(self) -> None:
        self.beside_silence(lambda _: self.cluster.frozen("silent"))

    def test_a_mount_that_is_cut_off_changes_no_snapshot(self) -> None:
        self.beside_silence(Relay.cut)

    def test_four_mounts_stop_at_the_limit_across_a_take_over(self) -> None:
        self.start(metaservers=3)
        await_that("the standbys are in sync", self.cluster.is_whole)
        mounts = [self.mount(f"m{n}") for n in range(4)]
        limits = {"size": 5000 * BLOCK, "files": 1500}
        for kind, limit in limits.items():
            (mounts[0] / kind).mkdir()
            self.shoal("quota", "set", f"shoal:/{kind}", f"--{kind}", f"{limit}B" if kind == "size" else str(limit))
        primary, pool = self.cluster.standbys()["primary"], self.pool(8)
        fillers = {kind: [pool.submit(fill, at / kind / at.name, kind == "size", self.folder / f"at-{kind}-{at.name}")
                          for at in mounts] for kind in limits}
        await_that("all write", lambda: len([*self.folder.glob("at-*")]) == 8)
        self.cluster.stop(primary, how=signal.SIGKILL)
        self.assertFalse(any(one.done() for some in fillers.values() for one in some))
        for started in self.folder.glob("at-*"):
            started.unlink()
        done = {kind: sum(one.result(PATIENCE) for one in some) for kind, some in fillers.items()}
        self.assertEqual({"size": done["size"] * BLOCK, "files": done["files"] + len(mounts)}, limits)
        for kind, limit in limits.items():
            sizes = [path.stat().st_size for path in (mounts[0] / kind).iterdir()]
            self.assertEqual(sum(sizes) if kind == "size" else len(sizes), limit)
            (quota,) = json.loads(self.shoal("quota", "show", f"shoal:/{kind}", "--json"))["quotas"]
            self.assertEqual((quota["used_bytes"], quota["files"]), (sum(sizes), len(sizes)))
        self.shoal("meta", "check")

    def test_a_full_cluster_makes_room_from_its_trash(self) -> None:
        self.start()
        self.restart("chunkserver-1", "--capacity", "400MiB")
        mount, data = self.mount("m"), os.urandom(8 * MIB)
        self.shoal("trash", "on", "shoal:/", "--keep", "7d")

        def fits(name: str) -> bool:
            try:
                with open(mount / name, "wb") as file:
                    file.write(data)
                    file.flush()
                    os.fsync(file.fileno())
            except OSError as error:
                self.assertEqual(error.errno, errno.ENOSPC)
                return False
            return True

        count = next(n for n in range(100) if not fits(f"old-{n}"))
        for n in range(count):
            (mount / f"old-{n}").unlink()
        for n in range(8):
            self.assertTrue(holds_within(30, functools.partial(fits, f"new-{n}")), self.shoal("df"))
        self.assertEqual(self.cluster.shoal("undelete", "shoal:/old-0").returncode, 1, "the oldest goes first")
        self.shoal("undelete", f"shoal:/old-{count - 1}")
        self.assertTrue((mount / f"old-{count - 1}").read_bytes() == data)
        self.shoal("meta", "check")

    def test_a_restored_trash_keeps_what_was_undeleted_since_the_backup(self) -> None:
        self.start()
        backup, keep = str(self.folder / "backup"), 8
        (self.mount("m") / "f").write_text("wanted")
        self.shoal("trash", "on", "shoal:/", "--keep", f"{keep}s")
        self.shoal("rm", "shoal:/f")
        expiry = time.monotonic() + keep
        self.shoal("meta", "backup", backup)
        self.shoal("undelete", "shoal:/f")
        self.cluster.stop("metaserver")
        self.assertTrue(holds_within(60, lambda: time.monotonic() > expiry))
        # Take the time first, since the trash's retention restarts before the restore has synced and returned.
        restoring = time.monotonic()
        self.shoal("meta", "restore", backup, "--to", str(self.cluster.folder / "metaserver"), "--move-aside")
        self.restart("metaserver")
        self.assertTrue(holds_within(60, lambda: not json.loads(self.shoal("trash", "list", "shoal:/", "--json"))["entries"]))
        self.assertGreater(time.monotonic() - restoring, keep, "it is kept for the whole time again")
