"""Fixtures for tests that upgrade or crash a mount's worker process, and watch the result through a second mount."""

import contextlib
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import unittest
from collections.abc import Iterator

from support import linux
from support.dev_cluster import state_of
from support.environment import PROGRAMS
from support.user_site import KEYS, PUBLIC, UserSite
from support.users import ANN, ROOT, acting_as
from support.wait import await_that

KERNEL_RESENDS = tuple(int(part) for part in os.uname().release.split(".")[:2]) >= (6, 9)


class HandoverSite(contextlib.ExitStack):
    """A cluster whose mounts use the kind of key named by `key`. Root starts the mounts, even while the test acts as
    another user."""

    def __init__(self, programs: pathlib.Path, key: str = KEYS[0]) -> None:
        super().__init__()
        self.cluster = self.enter_context(UserSite(2, key=key, programs=programs))
        self.top, self.shoal, self.environment = self.cluster.top, programs / "shoal", self.cluster.environment

    @acting_as(ROOT)
    def place(self) -> pathlib.Path:
        at = pathlib.Path(tempfile.mkdtemp(dir=self.top, prefix="mount-"))
        self.callback(subprocess.run, ["fusermount3", "-uzq", str(at)])
        return at

    @acting_as(ROOT)
    def mount(self, leave_out: str = "", source: str = f"/{PUBLIC}", key: pathlib.Path | None = None) -> pathlib.Path:
        at = self.place()
        words = [f"--key={key or self.cluster.key_file()}", "-o", "nosharecache"]
        subprocess.run(
            [self.shoal, "mount", source, at, "--pid-file", f"{at}.pid", "--log-file", f"{at}.log", *words],
            env={**self.environment, "SHOAL_TEST_LEAVE_OUT": leave_out},
            check=True,
        )
        self.callback(self.end, linux.pidfd_open(self.keeper(at)))
        return at

    @staticmethod
    def end(process: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            linux.pidfd_send_signal(process, signal.SIGKILL)
        os.close(process)

    @staticmethod
    @acting_as(ROOT)
    def keeper(mount: pathlib.Path) -> int:
        return int(mount.with_suffix(".pid").read_text())

    def worker(self, mount: pathlib.Path) -> int:
        return int(json.loads(self.cluster.shoal("version", "--json", str(mount)).stdout)["mount_pid"])

    def upgrade(self, mount: pathlib.Path) -> None:
        before = self.worker(mount)
        done = self.cluster.shoal("mount", "--upgrade", str(mount))
        assert done.returncode == 0, done.stdout
        assert self.worker(mount) != before

    def crash(self, mount: pathlib.Path, worker: int = 0) -> None:
        worker = worker or self.worker(mount)
        os.kill(worker, signal.SIGKILL)
        await_that("the worker dies", lambda: state_of(worker) == "Z")

    def logs(self) -> str:
        logs = [*self.top.glob("*.log"), self.top / "cluster/log/metaserver.log"]
        return "\n".join(f"{log.name}: {line}" for log in logs for line in log.read_text().splitlines()[-15:])


class HandoverTest(unittest.TestCase):
    """Gives each test its own directory, owned by `user`. mount() mounts that directory, and `there` is its path in
    `rival`, a second mount that all tests share."""

    key, user = KEYS[0], ANN
    site: HandoverSite
    rival: pathlib.Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = HandoverSite(PROGRAMS, cls.key)
        cls.addClassCleanup(cls.site.close)
        cls.rival = cls.site.mount()

    def setUp(self) -> None:
        self.enterContext(acting_as(self.user))
        self.source = f"/{PUBLIC}/{self._testMethodName}"
        self.there = self.rival / self._testMethodName
        self.there.mkdir(0o744)  # others may not enter, but may read: `shoal version` opens the mount's root

    def mount(self, leave_out: str = "") -> pathlib.Path:
        return self.site.mount(leave_out, self.source)

    def open(self, path: pathlib.Path, flags: int = os.O_RDWR | os.O_CREAT) -> int:
        file = os.open(path, flags)
        self.addCleanup(os.closerange, file, file + 1)  # unlike close, closerange ignores a dead mount's errors
        return file

    def replacements(self, mount: pathlib.Path) -> Iterator[None]:
        for replace in (self.site.upgrade, self.site.crash):
            replace(mount)
            yield
