"""Runs a test with ports, processes, mounts and temporary files of its own: isolate.py NAME COMMAND...

Exits with 77 if this machine lacks something that the test needs. If namespaces are not available, the test runs
without them. If $SHOAL_RESULTS is set, that folder receives the test's CPU seconds and, if it fails, its logs.
"""

import contextlib
import fcntl
import os
import pathlib
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])
from runner import needs, table  # noqa: E402

SKIPPED = 77
INSIDE = "--inside"
SIOCSIFFLAGS, SIOCSIFADDR, IFF_UP = 0x8914, 0x8916, 1
GIB = 1 << 30
LARGEST_LOG = 16 << 20


def namespaces(row: table.Row) -> list[str]:
    """Returns the `unshare` command prefix for this test, or [] if the test must run without namespaces."""
    flags = [flag for flag in needs.NAMESPACES if flag != "--net" or "downloads" not in row.traits]
    if os.geteuid() != 0:
        if "users" in row.traits:
            return []
        flags += ["--map-current-user", "--keep-caps"]
    return ["unshare", *flags] if needs.can_unshare(*flags) else []


def suits_memory(row: table.Row) -> bool:
    """Returns whether the test's temporary files can be on a tmpfs.

    That needs enough memory, and Linux 6.6, before which tmpfs has neither user xattrs nor O_DIRECT.
    """
    kernel = tuple(int(number) for number in os.uname().release.replace("-", ".").split(".")[:2])
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    is_wanted = "disk" not in row.traits and not os.environ.get("SHOAL_KEEP")
    # Several tests may keep their files in memory at the same time.
    has_room = memory >= (6 if table.current_tier() == "default" else 20) * GIB
    return is_wanted and has_room and kernel >= (6, 6)


def cover(folder: str, size: str) -> None:
    subprocess.run(["mount", "--no-mtab", "-t", "tmpfs", "-o", f"size={size},mode=1777", "test", folder], check=True)


def furnish(row: table.Row, scratch: str) -> None:
    if "downloads" not in row.traits:
        with socket.socket() as any_socket:
            fcntl.ioctl(any_socket, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
            # Add a second address. While 127.0.0.1 is the only one, getaddrinfo(3) with AI_ADDRCONFIG finds nothing.
            second = struct.pack("16sH2x4s16x", b"lo:1", socket.AF_INET, socket.inet_aton("127.0.0.2"))
            fcntl.ioctl(any_socket, SIOCSIFADDR, second)
    if suits_memory(row):
        cover(scratch, "256g")  # on a tmpfs of its own, the test's syncs wait for no other test's writes
    if not any(path.startswith("/dev/shm/") for path in (scratch, sys.path[0])):
        cover("/dev/shm", "50%")
    # Hide the machine's systemd. A Shoal mount would give systemd its pid in this pid namespace, which means another
    # process outside.
    if os.path.exists("/run/systemd/private"):
        subprocess.run(["mount", "--no-mtab", "--bind", "/dev/null", "/run/systemd/private"], check=True)
        cover("/run/systemd/system", "1m")


def without_privileges(row: table.Row) -> list[str]:
    """Returns a command prefix that drops the capabilities which an ordinary user gains in a new user namespace.

    FUSE tests keep CAP_SYS_ADMIN, since fusermount3 can't become root there.
    """
    kept = "-all,+sys_admin" if "fuse" in row.traits else "-all"
    return [] if os.geteuid() == 0 else ["setpriv", f"--inh-caps={kept}", f"--ambient-caps={kept}"]


def run_as_init(command: list[str]) -> int:
    """Runs the test's command as the child of PID 1, which this process must be, and returns its exit code.

    Reaps orphans meanwhile, and finally kills and reaps all other processes, so that their CPU time is counted too.
    """
    test = subprocess.Popen(command)
    while (ended := os.wait())[0] != test.pid:
        pass
    with contextlib.suppress(ProcessLookupError, ChildProcessError):
        while True:
            os.kill(-1, signal.SIGKILL)
            os.wait()
    return os.waitstatus_to_exitcode(ended[1])


def save_logs(scratch: str, results: pathlib.Path) -> None:
    for folder, folders, names in os.walk(scratch):
        folders[:] = [name for name in folders if not os.path.ismount(f"{folder}/{name}")]
        for name in names if os.path.basename(folder) == "log" else []:
            with contextlib.suppress(OSError):
                if os.path.getsize(f"{folder}/{name}") <= LARGEST_LOG:
                    (place := results / os.path.relpath(folder, scratch)).mkdir(parents=True, exist_ok=True)
                    shutil.copy(f"{folder}/{name}", place)


def run(row: table.Row, command: list[str], scratch: str, is_inside: bool) -> int:
    if is_inside:
        furnish(row, scratch)
    # A mount that the test makes counts as root's on a machine, not as a container's: see fuse/mount.cc.
    os.environ["SHOAL_TEST_PID_NAMESPACE"] = str(os.stat("/proc/self/ns/pid").st_ino)
    status = run_as_init([*without_privileges(row), *command]) if is_inside else subprocess.call(command)
    if status < 0:
        print(f"ended by {signal.Signals(-status).name}", flush=True)
    if folder := os.environ.get("SHOAL_RESULTS"):
        (results := pathlib.Path(folder)).mkdir(parents=True, exist_ok=True)
        (results / "cost").write_text(f"{sum(os.times()[:4])}\n")
        if status not in (0, SKIPPED):
            save_logs(scratch, results)
            print(f"Its logs, if it has left any, are in {results}", flush=True)
    return 128 - status if status < 0 else status


def in_simulated_time(row: table.Row, tier: str, command: list[str]) -> list[str]:
    """Wraps `command` to run in the simulator if this is the default tier and the test has the trait "simulated".

    The full tier runs such tests with real threads, which can hit races that the simulator does not. A build with a
    sanitizer has no simulator.
    """
    if tier != "default" or "simulated" not in row.traits:
        return command
    has_library = (pathlib.Path(command[0]).parents[2] / "tests/sim/libshoal-sim.so").exists()
    if not has_library or not needs.NEEDS["simulator"].is_met():
        return command
    return [sys.executable, str(table.PATH.with_name("sim") / "unit.py"), *command]


def main(arguments: list[str]) -> int:
    is_inside = arguments[0] == INSIDE and os.getpid() == 1
    name, *command = arguments[is_inside:]
    row, tier = table.read().get(name, table.Row(name)), table.current_tier()
    if is_inside:
        return run(row, command, os.environ["TMPDIR"], is_inside)
    if lacking := [need for need in needs.needs_of(row, tier, command) if not need.is_met()]:
        print(lacking[0].reason())
        return SKIPPED
    command = in_simulated_time(row, tier, [*command, *row.arguments(tier)])
    # A test that needs a real disk uses /var/tmp, since /tmp may be in memory.
    parent = os.environ.get("SHOAL_TEST_DIR") or ("/var/tmp" if "disk" in row.traits else None)
    # A short name, since paths of Unix sockets are limited in length.
    scratch = tempfile.mkdtemp(prefix="t", dir=parent)
    try:
        os.chmod(scratch, 0o1777)
        os.environ.update(dict.fromkeys(("TMPDIR", "TEST_TMPDIR", "SHOAL_TEST_DIR"), scratch))
        os.environ.setdefault("SHOAL_SEED", "1")
        os.environ["PATH"] = f"{os.path.dirname(sys.executable)}:{os.environ['PATH']}"  # for "python3", as in CMake
        if unshare := namespaces(row):
            return subprocess.call([*unshare, sys.executable, "-S", __file__, INSIDE, name, *command])
        return run(row, command, scratch, is_inside)
    finally:
        if not os.environ.get("SHOAL_KEEP"):
            subprocess.run(["rm", "-rf", "--one-file-system", scratch], stderr=subprocess.DEVNULL)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    sys.exit(main(sys.argv[1:]))
