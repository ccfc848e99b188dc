"""Runs a QEMU guest at 10.0.0.2, and controls it by ssh. The guest reaches the test's network namespace at 10.0.0.1."""

import pathlib
import re
import subprocess
import time

from support.wait import await_that

BEGIN = time.monotonic()
DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"


def step(what: str) -> None:
    print(f"== {time.monotonic() - BEGIN:4.0f} s: {what}", flush=True)


def typed(page: str, machine: str) -> str:
    """Returns the commands of the code block in docs/`page` that begins with the comment "# on `machine`"."""
    block = re.search(rf"^```\n# on {machine}\n(.+?)\n```$", (DOCS / page).read_text(), re.MULTILINE | re.DOTALL)
    assert block, f"docs/{page} has no commands for {machine}"
    return block.group(1)


def make_link() -> None:
    steps = ("link set lo up", "tuntap add tap0 mode tap", "address add 10.0.0.1/24 dev tap0", "link set tap0 up")
    for command in steps:
        subprocess.run(["ip", *command.split()], check=True)


class Guest:
    """An emulated machine that boots from its own copy of the disk image in `work`.

    cut_power loses whatever the guest has not yet written to that disk.
    """

    def __init__(self, work: pathlib.Path, name: str) -> None:
        self._work, self._disk, self._console = work, work / f"{name}.disk", work / f"{name}.console"
        self._console.unlink(missing_ok=True)
        subprocess.run(["cp", "--sparse=always", work / "disk", self._disk], check=True)
        self._qemu: subprocess.Popen[bytes] | None = None
        self._ssh = [
            *("ssh", "-F", "none", "-i", str(work / "identity"), "-q", "-o", "BatchMode=yes"),
            *("-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o", "ConnectTimeout=20"),
            *("-o", f"ControlPath={work}/control", "-o", "ControlMaster=auto", "-o", "ControlPersist=yes"),
            "root@10.0.0.2",
        ]

    def boot(self) -> None:
        command = [
            *("qemu-system-x86_64", "-nodefaults", "-display", "none", "-no-reboot", "-serial", "stdio"),
            *("-accel", "tcg", "-cpu", "Westmere", "-smp", "1", "-m", "2G", "-device", "virtio-rng-pci"),
            *("-kernel", f"{self._work}/vmlinuz", "-initrd", f"{self._work}/initrd.img"),
            "-append",
            "root=/dev/vda console=ttyS0 quiet net.ifnames=0 panic=-1 mitigations=off systemd.show_status=1",
            *("-drive", f"file={self._disk},format=raw,if=virtio,cache=unsafe"),
            *("-nic", "tap,ifname=tap0,script=no,downscript=no,model=virtio-net-pci"),
        ]
        with open(self._console, "ab") as console:
            self._qemu = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=console)
        await_that("the machine boots", lambda: self.succeeds("test ! -e /run/nologin"), 600)

    def _try(self, script: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(
            [*self._ssh, f"set -eo pipefail; cd; {script}"],
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=900,
        )

    def succeeds(self, script: str) -> bool:
        return self._try(script).returncode == 0

    def run(self, script: str, stdin: bytes = b"") -> str:
        """Runs `script` as root, asserts success, and returns the output. Calls share one ssh login until `log_out`."""
        done = self._try(script, stdin)
        output = done.stdout.decode(errors="replace")
        assert done.returncode == 0, f"exit {done.returncode} from: {script}\n{output}"
        return output

    def write(self, path: str, text: str) -> None:
        self.run(f"mkdir -p $(dirname {path}); cat > {path}", text.encode())

    def receive(self, packages: pathlib.Path) -> None:
        self.run("rm -f *.deb")
        for package in packages.glob("shoal-*.deb"):
            self.run(f"cat > {package.name}", package.read_bytes())

    def log_out(self) -> None:
        subprocess.run([*self._ssh[:-1], "-O", "exit", self._ssh[-1]], stderr=subprocess.DEVNULL)

    def shut_down(self, script: str) -> str:
        """Runs `script`, which must end with `reboot` or `poweroff`, and waits until QEMU exits.

        Returns the console output of that time.
        """
        assert self._qemu
        before = self._console.stat().st_size
        with subprocess.Popen([*self._ssh, f"set -e; {script}"], stdin=subprocess.DEVNULL) as session:
            try:
                self._qemu.wait(900)
            finally:
                self.log_out()
                session.kill()
        return self._console.read_bytes()[before:].decode(errors="replace")

    def cut_power(self) -> None:
        if self._qemu:
            self._qemu.kill()
            self._qemu.wait()
        self.log_out()
