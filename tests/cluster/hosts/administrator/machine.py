"""A simulated machine with systemd and two disks. It can be copied, switched off, and given other disks."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import tempfile
import uuid
from typing import NamedTuple

from hosts import ENVIRONMENT, SPACE, Network, outside
from support.wait import await_that
from systemd_host import SystemdHost

DISKS = SPACE / "disks"
MOUNT_POINTS = ("/disk1", "/disk2")
KEY = "/etc/shoal/cluster.key"
DROP_INS = "/etc/systemd/system/shoal-.service.d"
WRONG_CLOCK = f"{DROP_INS}/clock.conf"
# A stand-in for timedatectl. All machines share the kernel's clock, so a wrong clock is faked by a library that is
# preloaded into the servers. This script removes that setting and restarts them.
TIMEDATECTL = f"""#!/bin/sh
test -e {WRONG_CLOCK} || exit 0
rm {WRONG_CLOCK} && systemctl daemon-reload && systemctl --no-block try-restart 'shoal-*'
"""


class Said(NamedTuple):
    """The outcome of a command."""

    succeeded: bool
    text: str


class Image(NamedTuple):
    """A copy of a machine's system files and disks at one moment."""

    system: pathlib.Path
    disks: dict[str, pathlib.Path]


def new_disk(copy_of: pathlib.Path | None = None) -> pathlib.Path:
    """Creates a disk as a new tmpfs, and returns its directory. Only machines that boot afterwards can mount it."""
    DISKS.mkdir(exist_ok=True)
    disk = pathlib.Path(tempfile.mkdtemp(dir=DISKS))
    outside("mount", "-t", "tmpfs", "-o", "size=4G,mode=755", "disk", str(disk))
    if copy_of:
        outside("cp", "-aT", "--sparse=always", str(copy_of), str(disk))
    return disk


class Machine(SystemdHost):
    """A machine's `name` is unique. Its `hostname` need not be: a replacement or a clone has that of another
    machine."""

    BINDS = (*SystemdHost.BINDS, f"{DISKS}:/media/disks")

    def __init__(self, network: Network, name: str, hostname: str, address: str, image: Image | None) -> None:
        self.hostname, self.image = hostname, image
        self.first_address = address
        self.is_gone = False  # the administrator believes that it is lost for good
        self.is_clone = False
        self.is_stray = False  # it was meant to join the cluster, but has not joined yet
        self.is_outdated = False  # it has come back after it was given up, so its state is outdated
        self.own_disks = {at: new_disk(image.disks.get(at) if image else None) for at in MOUNT_POINTS}
        self.disks = dict(self.own_disks)  # the disks to mount at the next boot, by mount point
        self.typed: list[str] = []  # the commands from the manual that were run on it
        if image:
            (SPACE / name).mkdir()
            outside("cp", "-aT", str(image.system), str(SPACE / name / "changes"))
        super().__init__(network, name, address)

    def __str__(self) -> str:
        return self.name

    @property
    def host(self) -> str:
        """Returns the address in the form that HOST[:PORT] needs: an IPv6 address gets brackets."""
        return f"[{self.address}]" if ":" in self.address else self.address

    @property
    def is_on(self) -> bool:
        return self.anchor.poll() is None

    def _forget_this_system(self) -> None:
        if not self.image:
            super()._forget_this_system()
        shutil.rmtree(self.root / "var/log/journal", ignore_errors=True)
        self.write("/etc/hostname", self.hostname + "\n")
        self.write("/usr/local/bin/timedatectl", TIMEDATECTL)
        (self.root / "usr/local/bin/timedatectl").chmod(0o755)

    def boot(self) -> None:
        if not (SPACE / self.name / "console").exists():
            self._forget_this_system()
            (SPACE / self.name / "console").touch()
        others = [line for line in self.read("/etc/fstab").splitlines() if not line.startswith("/media/disks")]
        mounts = [f"/media/disks/{disk.name} {at} none bind,nofail" for at, disk in self.disks.items()]
        self.write("/etc/fstab", "\n".join([*mounts, *others, ""]))
        for at in MOUNT_POINTS:
            (self.root / at[1:]).mkdir(exist_ok=True)
        self.write("/etc/boot_id", f"{uuid.uuid4()}\n")
        super().boot()

    def read(self, path: str) -> str:
        """Returns the text of the machine's file `path`, or "" if there is no such file."""
        with contextlib.suppress(FileNotFoundError):
            return (self.root / path[1:]).read_text()
        return ""

    def has_enabled(self, unit: str) -> bool:
        return os.path.lexists(self.root / f"etc/systemd/system/multi-user.target.wants/{unit}.service")

    def attempt(self, command: str, seconds: float = 90) -> Said:
        """Runs a shell command on the machine, ends it after `seconds`, and returns its success and output."""
        words = self.command("exec timeout -k 2 $0 bash -c \"$1\"") + [str(seconds), command]
        with tempfile.TemporaryFile("w+", errors="replace") as output:  # not a pipe, which a daemon would hold open
            status = subprocess.call(words, env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
            output.seek(0)
            return Said(status == 0, output.read())

    def mount_missing_disks(self) -> None:
        for at in self.own_disks.keys() - self.disks.keys():
            self.disks[at] = self.own_disks[at]
            self.run(f"mount --bind /media/disks/{self.disks[at].name} {at}")

    def snapshot(self) -> Image:
        """Returns a copy of the machine's files and disks. Like a hypervisor, it freezes a running machine
        meanwhile."""
        system = pathlib.Path(tempfile.mkdtemp(dir=SPACE))
        was_on = self.is_on
        if was_on:
            (self.group / "cgroup.freeze").write_text("1")
            await_that("the machine stands still", lambda: "frozen 1" in (self.group / "cgroup.events").read_text())
        outside("cp", "-aT", str(SPACE / self.name / "changes"), str(system))
        disks = {at: new_disk(disk) for at, disk in self.own_disks.items()}
        if was_on:
            (self.group / "cgroup.freeze").write_text("0")
        return Image(system, disks)
