"""Process 1 of a simulation's namespaces. Runs in real time: starts the scenario, watches it, and merges the logs.

Its argument is a file with launch.py's request in JSON. It overwrites that file with the fields of a launch.Run.
"""

import ctypes
import json
import mmap
import os
import resource
import select
import signal
import struct
import sys

import mounts

sys.path.append(os.path.dirname(sys.path[0]))
from support import linux  # noqa: E402

ROOT, PRIVATE = "/run/sim", "/run/simulator"
ADDR_NO_RANDOMIZE = 0x40000
NEVER = 1 << 62
TICK = 0.25  # real seconds between the watchdog's checks


class Header(ctypes.Structure):
    """The start of the simulation's shared memory. It must match struct Header in preload/world.h."""

    _fields_ = [
        *((name, ctypes.c_int64) for name in ("seed", "time_limit", "stop_at", "tracing")),
        *((name, ctypes.c_int64) for name in ("now", "events", "switches", "running_pid", "running_tid", "stopped")),
        *((name, ctypes.c_int64) for name in ("marks_offset", "marks_size", "trace_offset", "trace_size")),
        ("hash", ctypes.c_uint64),
        ("problem", ctypes.c_char * 512),
    ]


def read(path: str) -> bytes:
    try:
        with open(path, "rb") as file:
            return file.read()
    except OSError:
        return b""


def text(path: str) -> str:
    return read(path).decode(errors="replace")


def isolate(core: int | None) -> None:
    """Hides from the simulation what differs between hosts and between runs, such as /sys and random addresses.

    Also pins all threads to one core, which makes thread switches cheapest.
    """
    mounts.proc()
    for folder in ("/run", "/sys", "/dev/shm", "/etc/shoal", "/var/lib/shoal", "/var/lib/shoal-marks"):
        if os.path.isdir(folder):
            mounts.tmpfs(folder, 16 << 30)
    os.mkdir(PRIVATE)
    os.mkdir(ROOT)
    mounts.tmpfs(ROOT, 64 << 30)
    os.chdir(ROOT)
    os.umask(0o022)
    libc, cores = ctypes.CDLL(None), sorted(os.sched_getaffinity(0))
    if libc.personality(ADDR_NO_RANDOMIZE) < 0:
        sys.exit("the simulator can't turn off address space randomization")
    os.sched_setaffinity(0, [libc.sched_getcpu() if core is None else cores[core % len(cores)]])
    # Under SCHED_BATCH, a woken thread doesn't preempt the thread that woke it, which can then go to sleep first.
    os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    descriptors = min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 65536)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


def start(command: list[str], environment: dict[str, str], stdin: str) -> int:
    with open(f"{PRIVATE}/stdin", "w") as file:
        file.write(stdin)
    files = [
        (os.POSIX_SPAWN_OPEN, 0, file.name, os.O_RDONLY, 0),
        (os.POSIX_SPAWN_OPEN, 1, "scenario.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644),
        (os.POSIX_SPAWN_DUP2, 1, 2),
    ]
    inherited = (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP, signal.SIGTERM)
    return os.posix_spawn(command[0], command, environment, file_actions=files, setsigdef=inherited, setpgroup=0)


def others() -> list[int]:
    return sorted(int(name) for name in os.listdir("/proc") if name.isdigit() and name != "1")


def command_of(pid: int) -> str:
    return text(f"/proc/{pid}/cmdline").replace("\0", " ").strip()


def pause_for_debugger(header: Header, outer_proc: int) -> None:
    """Prints a gdb command for each simulated process, and waits for Enter.

    It prints the ids from outside the PID namespace, since a debugger inside would use up ids and change the run.
    """
    print(f"Stopped at {header.now / 1e9:.6f}. Attach to a process, then press Enter.", file=sys.stderr)
    for pid in filter(command_of, others()):
        handle = linux.pidfd_open(pid)
        outer_pid = text(f"/proc/self/fd/{outer_proc}/self/fdinfo/{handle}").partition("Pid:")[2].split()[0]
        os.close(handle)
        print(f"gdb -p {outer_pid}  # {command_of(pid)}", file=sys.stderr)
    sys.stdin.readline()
    header.stopped = 0


def watch(scenario: int, header: Header, patience: float, outer_proc: int) -> str:
    """Returns "" when the scenario exits, or else describes a thread that has stalled it for `patience` seconds.

    Time in which the thread only waits for a core is not counted.
    """
    ended = linux.pidfd_open(scenario)
    events, stuck, used_before = -1, 0.0, 0.0
    while not select.select([ended], [], [], TICK)[0]:
        if header.stopped:
            pause_for_debugger(header, outer_proc)
            patience = NEVER
        task = f"/proc/{header.running_pid or scenario}/task/{header.running_tid or scenario}"
        fields = text(f"{task}/stat").rpartition(")")[2].split() or ["Z", *"0" * 12]
        state, used = fields[0], (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
        stuck = 0 if header.events != events else stuck + (used - used_before if state in "RD" else TICK)
        events, used_before = header.events, used
        if stuck > patience:
            call = text(f"{task}/syscall").partition(" ")[0]
            what = {"R": "computes without end", "Z": "has died"}.get(state, f"is blocked in system call {call}")
            name = text(f"{task}/comm").strip()
            return f"watchdog: thread {header.running_tid} ({name}) {what}: {command_of(header.running_pid)}"
    return ""


def end_all(scenario: int) -> int:
    """Kills and reaps all other processes of the PID namespace, and returns the scenario's exit status.

    Orphans are reaped only now, because reaping them at an arbitrary real time would make runs differ.
    """
    for pid in others():
        os.kill(pid, signal.SIGKILL)
    status = os.waitstatus_to_exitcode(os.waitpid(scenario, 0)[1])
    try:
        while True:
            os.wait()
    except ChildProcessError:
        return status


def merge_logs(marks: bytes, end: int) -> str:
    logs = {}
    for folder, folders, names in os.walk(ROOT):
        folders[:] = [name for name in folders if not os.path.ismount(f"{folder}/{name}")]
        for name in names:
            if name.endswith(".log") and not name[0].isdigit():  # skips LevelDB's logs, such as 000003.log
                content = read(f"{folder}/{name}")
                logs[os.lstat(f"{folder}/{name}").st_ino] = (name.removesuffix(".log"), content)
    lines, merged = [], dict.fromkeys(logs, 0)
    for time, inode, size in [*struct.iter_unpack("3q", marks), *((end, inode, NEVER) for inode in logs)]:
        if inode in logs:
            name, content = logs[inode]
            begin = merged[inode]
            merged[inode] = size if size == NEVER else content.rfind(b"\n", begin, size) + 1 or begin
            for line in content[begin : merged[inode]].decode(errors="replace").splitlines():
                lines.append(f"{time / 1e9:.6f} {name} {line}\n")
    return "".join(lines)


def main(exchange: str) -> None:
    if os.getpid() != 1:
        sys.exit("supervisor.py runs only in the namespaces that launch.py makes")
    signal.signal(signal.SIGINT, lambda *_: os._exit(130))
    request = json.loads(read(exchange))
    answer = open(exchange, "w")  # opened now, before isolate() can mount something over its directory
    outer_proc = os.open("/proc", os.O_PATH)
    isolate(request["core"])
    world = os.open(f"{PRIVATE}/world", os.O_RDWR | os.O_CREAT)
    os.ftruncate(world, mmap.PAGESIZE)
    header = Header.from_buffer(mmap.mmap(world, mmap.PAGESIZE))
    header.seed, header.tracing = request["seed"], bool(request["trace"])
    header.time_limit = round(request["time_limit"] * 1e9)
    header.stop_at = NEVER if request["stop_at"] is None else round(request["stop_at"] * 1e9)

    scenario = start(request["command"], request["environment"], request["stdin"])
    problem = watch(scenario, header, request["patience"], outer_proc) or header.problem.decode(errors="replace")
    status = end_all(scenario)
    if status < 0 and not problem:
        problem = f"the scenario has died of {signal.Signals(-status).name}"

    if request["keep"]:
        os.spawnlp(os.P_WAIT, "cp", "cp", "-aT", "--sparse=always", ROOT, request["keep"])
    if request["trace"]:
        with open(request["trace"], "wb") as trace:
            trace.write(os.pread(world, header.trace_size, header.trace_offset))
    run = {
        "status": status,
        "problem": problem,
        "output": text("scenario.log"),
        "report": text(f"{PRIVATE}/report"),
        "log": merge_logs(os.pread(world, header.marks_size, header.marks_offset), header.now),
        "hash": f"{header.hash:016x}",
        "seconds": header.now / 1e9,
        "processor_seconds": sum(os.times()[:4]),
        "switches": header.switches,
    }
    with answer:
        answer.write(json.dumps(run))


if __name__ == "__main__":
    main(sys.argv[1])
