"""Measures the speed, processor time and system calls per MiB of a large file, with and without encryption.

One program writes a file in pieces of 1 MiB and syncs it, with three copies on loopback. Then it reads the file
through a new mount, with the servers' files out of the page cache. The builds take turns, and each figure is the
median of the rounds. 'last flush' is the share of the time that the program spends in its fsync. 'over cipher' divides
the processor time that encryption adds by the time that AES-GCM needs for those bytes, by `openssl speed`. System calls
are counted by perf(1), if it is installed and allowed.
"""
import argparse
import os
import re
import shutil
import signal
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from bench_cluster import BenchCluster, builds_of, declare_builds, running
from bench_parts import Failed, call, forget, in_turn, need_root, positive, save_json, scratch, unmount
from processor_time import ProcessMeter
from support.dev_cluster import worker_of

MIB = 1 << 20
# How often each byte passes through the cipher: twice per hop, with three hops for a write and one for a read.
CIPHER_PASSES = {"write": 6, "read": 2}
THROTTLE = Path("/sys/fs/cgroup/blkio")
Figures = dict[str, float]


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--mib", type=positive, default=1024, help="(default: 1024)")
    parser.add_argument("--rounds", type=positive, default=6, help="(default: 6)")
    parser.add_argument("--disk-rate", type=positive, metavar="MB/S",
                        help="let the servers share a loop device that the kernel limits to this rate; needs root")
    parser.add_argument("--only", choices=("plain", "encrypted"))
    parser.add_argument("--json", type=Path, metavar="FILE")


def cipher_microseconds() -> float:
    """Returns the microseconds that AES-128-GCM takes for one MiB in records of 16 KiB, according to `openssl speed`.
    """
    said = call("openssl", "speed", "-seconds", 1, "-bytes", 16384, "-mr", "-evp", "aes-128-gcm")
    return MIB / float(said.strip().rpartition(":")[2]) * 1e6


class SystemCallMeter:
    """Counts the system calls of some processes from now on."""

    def __init__(self, pids: list[int]) -> None:
        self.perf = None
        if not shutil.which("perf"):
            return
        self.perf = subprocess.Popen(["perf", "stat", "-x,", "-e", "raw_syscalls:sys_enter", "-D", "-1", "--control",
                                      "fd:0,1", "-p", ",".join(map(str, pids))], text=True,
                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        assert self.perf.stdin and self.perf.stdout
        print("enable", file=self.perf.stdin, flush=True)
        self.perf.stdout.readline()

    def end(self) -> float:
        """Stops counting, and returns the number of system calls, or NaN if perf could not count them."""
        if not self.perf:
            return float("nan")
        self.perf.send_signal(signal.SIGINT)
        self.perf.wait()
        found = re.search(r"^(\d+),", self.perf.communicate()[1], re.M)
        return float(found[1] if found else "nan")


@contextmanager
def limited_disk(folder: Path, mib: int, rate: int) -> Iterator[Path]:
    """Mounts ext4 on a loop device that is throttled to `rate` MB/s, and yields its root.

    The limit is set in the root cgroup, so that it also applies to the kernel's write-back.
    """
    need_root("makes a loop device")
    if not (THROTTLE / "blkio.throttle.write_bps_device").exists():
        raise Failed(f"--disk-rate needs the blkio controller of cgroup v1 at {THROTTLE}")
    image, root = folder / "image", folder / "ext4"
    with ExitStack() as undo:
        root.mkdir()
        call("fallocate", "--length", f"{mib}M", image)
        device = Path(call("losetup", "--direct-io=on", "--find", "--show", image).strip())
        undo.callback(call, "losetup", "--detach", device)
        call("mkfs.ext4", "-q", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0", "-T", "largefile", device)
        facts = Path("/sys/block", device.name)
        undo.callback((facts / "queue/rotational").write_text, (facts / "queue/rotational").read_text())
        (facts / "queue/rotational").write_text("0")
        number = (facts / "dev").read_text().strip()
        for way in ("read", "write"):
            limit = THROTTLE / f"blkio.throttle.{way}_bps_device"
            undo.callback(limit.write_text, f"{number} 0")
            limit.write_text(f"{number} {rate * 1_000_000}")
        call("mount", device, root)
        undo.callback(unmount, root)
        yield root


def write_stream(path: Path, mib: int) -> Figures:
    piece = os.urandom(MIB)
    began = time.monotonic()
    with open(path, "wb", buffering=0) as file:
        for _ in range(mib):
            file.write(piece)
        written = time.monotonic()
        os.fsync(file.fileno())
    return {"flush": (time.monotonic() - written) / (time.monotonic() - began)}


def read_stream(path: Path, mib: int) -> Figures:
    piece = bytearray(MIB)
    with open(path, "rb", buffering=0) as file:
        for _ in range(mib):
            file.readinto(piece)
    return {}


def measured(cluster: BenchCluster, stream: Callable[[Path, int], Figures], mib: int) -> Figures:
    parts = cluster.parts()
    pids = {"program": [os.getpid()], "mount": [worker_of(parts["mount"]["pid"])],
            "servers": [part["pid"] for name, part in parts.items() if name != "mount"]}
    calls = SystemCallMeter(pids["mount"] + pids["servers"])
    meters = {name: [ProcessMeter(pid) for pid in some] for name, some in pids.items()}
    began = time.monotonic()
    figures = stream(cluster.mnt / "stream", mib)
    figures["mib_s"] = mib / (time.monotonic() - began)
    for name, some in meters.items():
        figures[name] = sum(meter.spent()[0] for meter in some) / mib * 1e6
    return {**figures, "total": sum(figures[name] for name in pids), "calls": calls.end() / mib}


def one_turn(cluster: BenchCluster, mib: int) -> dict[str, Figures]:
    os.sync()
    written = measured(cluster, write_stream, mib)
    call(cluster.build.shoal, "umount", cluster.mnt)
    cluster.dev("start")
    forget(cluster.folder.glob("chunkserver-*/chunks/*/*"))
    read = measured(cluster, read_stream, mib)
    return {"write": written, "read": read}


def show(medians: dict[tuple[str, str, str], Figures], cipher: float) -> None:
    print(f"\n{'':32}  MiB/s  us/MiB: program  mount  servers  total  calls/MiB  last flush  over cipher")
    for (row, way, build), f in medians.items():
        plain = medians.get((row, "plain", build)) if way == "encrypted" else None
        flush = f"{f['flush']:.0%}" if "flush" in f else ""
        over = f"{(f['total'] - plain['total']) / (CIPHER_PASSES[row] * cipher):.1f}" if plain else ""
        print(f"{row:7}{way:11}{build:14}{f['mib_s']:7.0f}{f['program']:17.0f}{f['mount']:7.0f}{f['servers']:9.0f}"
              f"{f['total']:7.0f}{f['calls']:11.1f}{flush:>12}{over:>13}")
    print(f"The cipher takes {cipher:.0f} us for a MiB.")


def run(options: argparse.Namespace) -> int:
    builds, ways = builds_of(options.bin), [options.only] if options.only else ["plain", "encrypted"]
    sides = [(way, build) for way in ways for build in builds]
    rounds: dict[tuple[str, str, str], list[Figures]] = {
        (row, way, build.name): [] for row in CIPHER_PASSES for way, build in sides}
    cipher = cipher_microseconds()
    for number in range(options.rounds):
        for way, build in in_turn(sides, number):
            # Start a new cluster for each run, so that deleting the previous run's file does not disturb this one.
            with scratch() as own, ExitStack() as stack:
                if options.disk_rate:
                    own = stack.enter_context(limited_disk(own, 4 * options.mib + 4096, options.disk_rate))
                cluster = stack.enter_context(running(build, own / "cluster", encrypted=way == "encrypted"))
                for row, figures in one_turn(cluster, options.mib).items():
                    rounds[row, way, build.name].append(figures)
    show({line: {name: statistics.median(f[name] for f in some) for name in some[0]} for line, some in rounds.items()},
         cipher)
    for row, way in ((row, way) for row in CIPHER_PASSES for way in ways):
        for other in builds[1:]:
            pairs = list(zip(rounds[row, way, builds[0].name], rounds[row, way, other.name], strict=True))
            speed, cost = (statistics.median(a[name] / b[name] for a, b in pairs) for name in ("mib_s", "total"))
            print(f"{row} {way}, {builds[0].name}/{other.name}: speed {speed:.2f}, processor time {cost:.2f}")
    save_json(options.json, {" ".join(line): some for line, some in rounds.items()})
    return 0
