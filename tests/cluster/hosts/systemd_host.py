"""A simulated machine (Host in hosts.py) that boots a real systemd, in systemd-nspawn."""
import atexit
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time

from hosts import SPACE, Host, outside
from support.wait import await_that

CGROUPS = pathlib.Path("/sys/fs/cgroup")
NSPAWN = pathlib.Path("/run/systemd/nspawn")


def _remove(group: pathlib.Path) -> None:
    (group / "cgroup.kill").write_text("1")
    await_that("its processes have ended", lambda: "populated 0" in (group / "cgroup.events").read_text())
    for folder, _, _ in os.walk(group, topdown=False):
        os.rmdir(folder)


def _remove_abandoned() -> None:
    """Removes empty control groups older than an hour, which killed tests have left behind."""
    for group in CGROUPS.glob("shoal-test-*"):
        with contextlib.suppress(OSError):
            if group.stat().st_mtime < time.time() - 3600 and "populated 0" in (group / "cgroup.events").read_text():
                _remove(group)


class SystemdHost(Host):
    STAND_INS = ("ssh",)
    BINDS: tuple[str, ...] = ("/dev/fuse", f"{SPACE}/wire:/run/wire")

    def _forget_this_system(self) -> None:
        """Removes the real system's enabled services, fstab and machine id, which the overlay would pass on."""
        shutil.rmtree(self.root / "etc/systemd/system")
        outside("systemctl", "--quiet", f"--root={self.root}", "enable", "remote-fs.target")  # as Debian does
        for links in self.root.glob("etc/rc?.d"):
            shutil.rmtree(links)
        self.write("/etc/fstab", "")
        self.write("/etc/machine-id", os.urandom(16).hex() + "\n")

    def boot(self) -> None:
        console = SPACE / self.name / "console"
        if not console.exists():
            self._forget_this_system()
        if not (CGROUPS / "cgroup.controllers").exists():
            outside("mount", "-t", "cgroup2", "none", str(CGROUPS))
        _remove_abandoned()
        if not os.path.ismount(NSPAWN):  # keep nspawn's state private: other tests use the same machine names
            NSPAWN.mkdir(parents=True, exist_ok=True)
            outside("mount", "-t", "tmpfs", "nspawn", str(NSPAWN))
        self.group = group = pathlib.Path(tempfile.mkdtemp(prefix="shoal-test-", dir=CGROUPS))
        atexit.register(_remove, group)
        nspawn = ["systemd-nspawn", "--boot", f"--directory={self.root}", f"--machine={self.name}", "--register=no",
                  "--keep-unit", "--private-network", "--link-journal=no", "--resolv-conf=off", "--console=read-only",
                  *(f"--bind={one}" for one in self.BINDS), "systemd.unit=multi-user.target"]
        with open(console, "ab") as log:
            self.anchor = subprocess.Popen(["sh", "-c", f'echo $$ > {group}/cgroup.procs && exec "$@"', "sh", *nspawn],
                                           stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        await_that("systemd runs", self._find_first, 60)
        self.plug()
        await_that("it has booted", lambda: self.succeeds("systemctl is-active basic.target"), 60)

    def _find_first(self) -> bool:
        assert self.anchor.poll() is None, (SPACE / self.name / "console").read_text()
        with contextlib.suppress(FileNotFoundError):
            for child in pathlib.Path(f"/proc/{self.anchor.pid}/task/{self.anchor.pid}/children").read_text().split():
                if pathlib.Path(f"/proc/{child}/comm").read_text() == "systemd\n":
                    self.pid = int(child)
                    return True
        return False

    def command(self, command: str) -> list[str]:
        return ["nsenter", "-t", str(self.pid), "-m", "-p", "-u", "-i", "-n", "bash", "-c", "cd /root; " + command]

    def power_off(self) -> None:
        os.kill(self.pid, signal.SIGRTMIN + 4)
        self.anchor.wait(120)
        subprocess.run(["ip", "link", "delete", self.name], stderr=subprocess.DEVNULL)  # the link may be gone already
