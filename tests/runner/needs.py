"""Lists what tests can require of a machine, such as root, FUSE or etcd, and checks whether this machine has it."""

import dataclasses
import functools
import os
import platform
import shutil
import subprocess
from collections.abc import Callable, Iterable, Sequence

from runner.table import PATH, Row

NAMESPACES = ("--mount", "--pid", "--net", "--fork", "--kill-child", "--mount-proc")
NEED = PATH.parents[1] / "tools/need"
FETCH_KERNEL = str(PATH.with_name("platforms") / "fetch_kernel")
KERNELS = ("6.1", "6.12")  # of Debian 12 and 13
ALL_KERNELS = ("5.10", *KERNELS)  # and of Debian 11


@dataclasses.dataclass(frozen=True)
class Need:
    """One requirement of a test.

    If it can be installed, `section` names the section of tools/packages that provides it, and `download` is a command
    to run afterwards, if one is needed.
    """

    what: str
    remedy: str
    is_met: Callable[[], bool]
    section: str = ""
    download: tuple[str, ...] = ()

    def reason(self) -> str:
        return f"needs {self.what}: {self.remedy}"


@functools.cache
def can_unshare(*flags: str) -> bool:
    """Returns whether `unshare` works with these flags.

    Ubuntu lets anybody create a user namespace, but not use it. So pass a flag that mounts something, as --mount-proc
    does.
    """
    return _has("unshare") and subprocess.run(["unshare", *flags, "true"], capture_output=True).returncode == 0


def _has(*programs: str) -> bool:
    return all(shutil.which(one, path=os.environ.get("PATH", "") + ":/usr/sbin:/sbin") for one in programs)


def _has_fuse() -> bool:
    try:
        os.close(os.open("/dev/fuse", os.O_RDWR))  # really open it: a container may show the device, but deny access
    except OSError:
        return False
    return _has("fusermount3") and (os.geteuid() != 0 or can_unshare("--mount"))


def _packages(section: str, what: str, *programs: str) -> Need:
    return Need(what, f"run 'tools/need {section}' as root", lambda: _has(*programs), section)


def _kernel(version: str) -> Need:
    def is_met() -> bool:
        if platform.machine() != "x86_64" or not _has("qemu-system-x86_64", "busybox", "modprobe", "mkfs.ext4", "ip"):
            return False
        return subprocess.run([FETCH_KERNEL, "--cached", version], capture_output=True).returncode == 0

    remedy = f"on x86-64, run 'tools/need kernels' as root, and then 'tests/platforms/fetch_kernel {version}'"
    return Need(f"Debian's Linux {version} and an emulator", remedy, is_met, "kernels", (FETCH_KERNEL, version))


NEEDS = {
    "root": Need(
        "root, with the right to mount",
        "run the tests as root, and a container with --privileged",
        lambda: os.geteuid() == 0 and can_unshare(*NAMESPACES),
    ),
    "fuse": Need(
        "/dev/fuse and fusermount3",
        "as root, run 'tools/need run; modprobe fuse; chmod 666 /dev/fuse'; a container also needs CAP_SYS_ADMIN",
        _has_fuse,
        "run",
    ),
    "simulator": Need(
        "user namespaces, for the simulator",
        "set the sysctl user.max_user_namespaces above 0, on Ubuntu kernel.apparmor_restrict_unprivileged_userns to 0, "
        "and run a container with --privileged",
        lambda: can_unshare("--map-root-user", *NAMESPACES),
    ),
    "pytest": _packages("test", "pytest", "pytest-3"),
    "etcd": _packages("test", "etcd", "etcd"),
    "web": _packages("web", "Chromium", "chromium"),
    "java": Need("a JDK and Maven", "run 'tools/toolchain java' as root", lambda: _has("javac", "mvn")),
    "full": _packages("full", "the full tier's programs", "ganesha.nfsd", "lintian", "mkfs.xfs", "setfattr", "smbd"),
    "nspawn": _packages("full", "systemd-nspawn", "systemd-nspawn"),
    **{f"linux-{version}": _kernel(version) for version in ALL_KERNELS},
}


def provide(wanted: Iterable[Need]) -> None:
    """Installs and downloads what it can of `wanted`. Tests can't do that themselves, since most have no network."""
    lacking = [need for need in dict.fromkeys(wanted) if need.section and not need.is_met()]
    if sections := sorted({need.section for need in lacking}):
        subprocess.run([NEED, "--if-possible", *sections], check=True)
    for need in lacking:
        if need.download:
            subprocess.run(need.download, stdout=subprocess.DEVNULL)


def needs_of(row: Row, tier: str, command: Sequence[str]) -> list[Need]:
    """Returns the requirements of a test in this tier.

    The default tier ignores the requirement "full", since it runs only those cases that do without the full tier's
    packages.
    """
    names = [*row.traits, *(["pytest"] if "pytest-3" in command else [])]
    return [NEEDS[name] for name in names if name in NEEDS and (name, tier) != ("full", "default")]
