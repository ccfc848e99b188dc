"""A mount that has lost its leases with many files cached uses none of them, although dropping them takes a while."""

import fcntl
import os
import pathlib
import time
import unittest

from support.environment import SLOWNESS, long_only
from support.user_site import UserSite, home
from support.users import ANN, ROOT, acting_as

COUNTERS = 10
FILES = 10_000 // SLOWNESS**3  # dropping them takes about as long in the emulator
BRIEF_TRUST = 3  # seconds for which a client of a cluster with standbys trusts its caches


def raise_counter(path: pathlib.Path) -> None:
    with open(path, "r+b", buffering=0) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        os.pwrite(file.fileno(), b"%d" % (int(os.pread(file.fileno(), 1, 0)) + 1), 0)
        os.fsync(file)


class LostLeases(unittest.TestCase):
    def start(self, files: int, metaservers: int = 1) -> None:
        """Ann's home `a` has the counters cached, among so many other files."""
        self.site = self.enterContext(UserSite(1, metaservers))
        self.mount = self.site.new_mount()
        self.a, self.b = home(self.mount), home(self.site.new_mount())
        self.enterContext(acting_as(ANN))
        for counter in range(COUNTERS):
            folder, names = self.a / str(counter), f"$(seq {files // COUNTERS})"
            self.site.do(ANN, f"mkdir {folder}; for name in {names}; do :>{folder}/$name; done")
        for counter in range(COUNTERS):  # the newest leases, which tend to be dropped last
            (self.a / f"counter-{counter}").write_bytes(b"0")
        self.site.do(ANN, f"shoal sync {self.a}")
        self.assertEqual(self.read(self.a), b"0" * COUNTERS)

    @staticmethod
    def read(mount: pathlib.Path) -> bytes:
        return b"".join((mount / f"counter-{counter}").read_bytes() for counter in range(COUNTERS))

    def raise_counters(self, *mounts: pathlib.Path) -> None:
        for counter in range(COUNTERS):
            for mount in mounts:
                raise_counter(mount / f"counter-{counter}")

    def check_counters(self, *mounts: pathlib.Path) -> None:
        """These have yet to raise them."""
        self.raise_counters(*mounts)
        self.assertEqual(self.read(self.b), b"2" * COUNTERS)

    def test_a_stall(self) -> None:
        self.start(FILES, metaservers=3)
        with self.site.frozen(self.mount.name):
            time.sleep(BRIEF_TRUST + 0.3)  # the stall itself: nothing outside the mount shows that it is long enough
        self.check_counters(self.b, self.a)

    def test_an_eviction(self) -> None:
        self.start(FILES)
        session = self.site.session_of(self.mount)
        with self.site.frozen(self.mount.name):  # so that it has no time for the drops
            self.site.run("evict", session)
            self.raise_counters(self.b)
        self.check_counters(self.a)

    @long_only
    def test_a_restart_of_the_metaserver(self) -> None:
        self.start(210_000)
        for counter in range(COUNTERS):  # the kernel may have forgotten some by now
            os.listdir(self.a / str(counter))
        with acting_as(ROOT):
            self.site.restart("metaserver")
        os.statvfs(self.a)
        self.assertGreater(max(one["leases"] for one in self.site.ask("clients")["clients"]), 200_000)
        self.check_counters(self.b, self.a)
