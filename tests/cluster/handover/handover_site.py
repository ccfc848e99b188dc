"""A cluster with a mount whose worker is replaced, and a rival mount."""

import contextlib
import json
import os
import pathlib
import signal
import subprocess
import tempfile

from support.cluster_site import Site
from support.dev_cluster import state_of
from support.wait import await_that

KERNEL_RESENDS = tuple(int(part) for part in os.uname().release.split(".")[:2]) >= (6, 9)


class HandoverSite(contextlib.ExitStack):
    def __init__(self, programs: pathlib.Path) -> None:
        super().__init__()
        self.cluster = self.enter_context(Site(2, programs=programs))
        self.top, self.shoal, self.environment = self.cluster.top, programs / "shoal", self.cluster.environment

    def place(self) -> pathlib.Path:
        at = pathlib.Path(tempfile.mkdtemp(dir=self.top, prefix="mount-"))
        self.callback(subprocess.run, ["fusermount3", "-uzq", str(at)])
        return at

    def mount(self, leave_out: str = "", source: str = "/", *words: str) -> pathlib.Path:
        at = self.place()
        subprocess.run(
            [self.shoal, "mount", source, at, "--pid-file", f"{at}.pid", "--log-file", f"{at}.log", *words],
            env={**self.environment, "SHOAL_TEST_LEAVE_OUT": leave_out},
            check=True,
        )
        self.callback(self.end, os.pidfd_open(self.keeper(at)))
        return at

    @staticmethod
    def end(process: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(process, signal.SIGKILL)
        os.close(process)

    @staticmethod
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
