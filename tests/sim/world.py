"""The simulated world, as a scenario controls it: machines, the network, disks and processes.

A scenario is a Python program that launch.run() starts. In it and in everything that it starts, one thread runs at a
time, and time passes when all threads wait. subprocess, os.fork, threading, time, select, flock, pipes, TCP over IPv4,
Unix stream sockets and libshoal work as usual. So do os.kill and Popen.send_signal: SIGKILL crashes a process, SIGTERM
stops it, SIGSTOP freezes it and SIGCONT thaws it. A child inherits files and pipes, but no sockets.

Keep all files below ROOT. The merged log has what the scenario prints, and what is appended (O_APPEND) to any file
named *.log there that is on no Disk. Times are in seconds. The module can be imported outside a simulation.
"""

import contextlib
import ctypes
import enum
import errno
import functools
import os
import pathlib
import random
from collections.abc import Iterable, Iterator

import mounts
import power_cut

ROOT = pathlib.Path("/run/sim")
PRIVATE = pathlib.Path("/run/simulator")


@functools.cache
def _library() -> ctypes.PyDLL:
    return ctypes.PyDLL(os.environ["LD_PRELOAD"])


def _call(name: str, *arguments: int | bytes) -> int:
    """Calls the function sim_`name` of the preloaded library (preload/control.cc)."""
    function = getattr(_library(), f"sim_{name}")
    function.restype = ctypes.c_int64
    return int(function(*(ctypes.c_int64(one) if isinstance(one, int) else one for one in arguments)))


def _ns(seconds: float) -> int:
    return round(seconds * 1e9)


def seed() -> int:
    return int(os.environ["SHOAL_SEED"])


def stream(name: str) -> random.Random:
    """Returns a random generator whose numbers depend only on the run's seed and on `name`."""
    return random.Random(f"{seed()} {name}")


def now() -> float:
    """Returns the simulated seconds since the start, as in the merged log. No machine's clock affects this."""
    return _call("now") / 1e9


def report(text: str) -> None:
    """Sets the text that the launcher gets as launch.Run.report, replacing any earlier one."""
    (PRIVATE / "report").write_text(text)


def set_preemption(one_in: int) -> None:
    """Lets another thread run at one in `one_in` locks, sends and disk calls. 0 means never. The default is 200."""
    _call("set_preemption", one_in)


def set_short_transfers(one_in: int) -> None:
    """Makes one in `one_in` TCP sends and deliveries partial. 0, the default, means none."""
    _call("set_short_transfers", one_in)


def is_running(pid: int) -> bool:
    """Returns whether the process has not exited. One that SIGSTOP has frozen counts as running."""
    return bool(_call("is_running", pid))


def stall_thread(pid: int, which: int, seconds: float) -> None:
    """Keeps one thread of a process from running. `which` is taken modulo the number of its threads."""
    _call("stall_thread", pid, which, _ns(seconds))


class Port(enum.IntEnum):
    """What happens to packets that other machines send to a port, also on established connections."""

    OPEN = 0
    DROP = 1
    REFUSE = 2


class Machine:
    """A simulated host, with a name, an IPv4 address, a loopback interface, a boot id and clocks. 63 can be added.

    The scenario starts on a machine of its own, control(). Disk faults don't affect calls that are made from there.
    """

    def __init__(self, name: str) -> None:
        """Refers to the machine of this name, which is the same in all processes. Creates it if it is new."""
        self.name = name
        self.number = _call("machine", name.encode())
        self.address = f"10.0.0.{self.number + 1}"

    @contextlib.contextmanager
    def enter(self) -> Iterator[None]:
        """Moves the calling thread to this machine for the block.

        The processes, threads and sockets that it creates meanwhile stay on this machine. But clocks belong to whole
        processes, so the thread goes on reading those of the machine where its process started.
        """
        before = _call("enter", self.number)
        try:
            yield
        finally:
            _call("enter", before)

    def cut_power(self, chance: random.Random | None = None, sector: int = 4096) -> None:
        """Kills the machine's processes without closing their connections. The machine is silent until boot().

        Its disks lose everything that was not synced, or with `chance` a random part of it, in units of `sector` bytes.
        No simulated time passes, so several machines can lose power at once.
        """
        with time_stopped():
            _call("power_off", self.number)
            for disk in _disks:
                if disk.machine.number == self.number:
                    disk.lose_unsynced(chance, sector)

    def boot(self) -> None:
        """Boots the machine after cut_power(), with a new boot id and restarted monotonic clocks.

        A peer that sends on a connection from before the power cut gets a reset.
        """
        _call("boot", self.number)

    def suspend(self, seconds: float) -> None:
        """Suspends the machine for `seconds`, and returns at once.

        Meanwhile the machine is silent, and its threads and its CLOCK_MONOTONIC stand still.
        """
        _call("suspend", self.number, _ns(seconds))

    def jump_wall_clock(self, seconds: float) -> None:
        _call("jump_wall_clock", self.number, _ns(seconds))

    def set_drift(self, parts_per_million: int) -> None:
        """Makes all the machine's clocks run fast by this much, or slow if it is negative."""
        _call("set_drift", self.number, parts_per_million)

    def set_slowness(self, seconds: float) -> None:
        """Delays each thread that wakes up on this machine by a random time of up to `seconds`. 0 turns that off."""
        _call("set_slowness", self.number, _ns(seconds))

    def set_port(self, port: int, state: Port) -> None:
        _call("set_port", self.number, port, state)

    def reset_connections(self, peer: "Machine | None" = None) -> None:
        """Resets, at both ends, the machine's TCP connections to `peer`, or by default to all other machines."""
        _call("reset_connections", self.number, peer.number if peer else -1)


def control() -> Machine:
    return Machine("control")


def set_link(
    source: Machine,
    target: Machine,
    *,
    cut: bool | None = None,
    delay: float | None = None,
    largest_packet: int | None = None,
    bytes_per_second: int | None = None,
    stall_after: int | None = None,
) -> None:
    """Sets the given faults for packets from `source` to `target`. False or 0 removes a fault; None leaves it as it is.

    With `largest_packet`, a connection passes small messages, and gets stuck at its first larger one.
    With `stall_after`, each connection gets stuck after it has carried that many bytes.
    """
    values = (cut, None if delay is None else _ns(delay), largest_packet, bytes_per_second, stall_after)
    _call("set_link", source.number, target.number, *(-1 if one is None else one for one in values))


def partition(side: Iterable[Machine], other_side: Iterable[Machine], cut: bool = True) -> None:
    """Cuts the network in both directions between two groups of machines, or restores it if `cut` is False."""
    others = list(other_side)
    for one in side:
        for other in others:
            set_link(one, other, cut=cut)
            set_link(other, one, cut=cut)


def heal_network() -> None:
    """Undoes every set_link(), partition() and set_port()."""
    _call("heal_network")


def reaches(source: Machine, target: Machine, port: int = 0) -> bool:
    """Returns whether both machines are up, and a small packet from `source` would arrive at this port of `target`."""
    return bool(_call("reaches", source.number, target.number, port))


@contextlib.contextmanager
def time_stopped() -> Iterator[None]:
    """Keeps other threads from running during the block, unless the caller waits for something.

    Reading and writing files doesn't count as waiting.
    """
    _call("hold", 1)
    try:
        yield
    finally:
        _call("hold", -1)


class Calls(enum.IntFlag):
    """The kinds of disk call that a fault can affect. The values match DiskCall in preload/world.h."""

    OPEN = 1  # also listing a directory
    READ = 2
    WRITE = 4  # also truncating and punching holes
    GROW = 8  # a write that needs a new block
    SYNC = 16
    CREATE = 32
    RENAME = 64  # also removing
    OPEN_TO_WRITE = 128
    STAT = 256
    CHANGE = WRITE | CREATE | RENAME | OPEN_TO_WRITE
    ALL = 511


IGNORE = -1  # in place of an error number: a write or sync does nothing, and reports success
_disks: list["Disk"] = []


class Disk:
    """A simulated disk: an empty file system that is mounted at `path`. That directory is created if necessary.

    A simulation can have 127, and one process must make them all. The directory `contents` always shows the disk's
    files, even while it is detached. The scenario's own changes can be lost in a power cut like any others, so call
    sync() after them.
    """

    def __init__(self, machine: Machine, path: pathlib.Path, size: int = 64 << 30, ext4: bool = True) -> None:
        """With `ext4`, statfs reports the disk as ext4, which makes servers use syncfs. Otherwise it reports tmpfs."""
        self.machine, self.path, self.attached = machine, path, False
        self.contents = PRIVATE / f"disk-{len(_disks) + 1}"
        self.contents.mkdir()
        mounts.tmpfs(self.contents, size)
        self.number = _call("add_disk", bytes(self.contents), ext4)
        _disks.append(self)
        self.attach()

    def attach(self, machine: Machine | None = None, path: pathlib.Path | None = None) -> None:
        """Mounts a detached disk on `machine` at `path`, by default where it was before."""
        self.machine, self.path, self.attached = machine or self.machine, path or self.path, True
        self.path.mkdir(parents=True, exist_ok=True)
        mounts.bind(self.contents, self.path)
        _call("move_disk", self.number, self.machine.number)

    def remount(self) -> None:
        """Gives the disk another device number, as if it had been plugged in and mounted anew."""
        _call("remount_disk", self.number)

    def detach(self) -> None:
        """Unmounts as `umount --lazy` does, leaving an empty directory.

        Files that are open keep working, unless fail() is called too.
        """
        mounts.detach(self.path)
        self.attached = False

    def fail(self, calls: Calls, error: int = errno.EIO, one_in: int = 1, file: pathlib.Path | None = None) -> None:
        """Makes one in `one_in` of these calls fail, on the whole disk or only on `file`. Replaces any earlier fail().

        As on Linux, the pages of a failed sync stay readable, but no later sync writes them unless they are written
        again.
        """
        _call("fail_disk", self.number, calls, error, one_in, bytes(file) if file else b"")

    def fill(self) -> None:
        """Makes the disk full: writes that need a new block fail with ENOSPC, and statvfs reports no free blocks.

        To run out of inodes instead, use fail(Calls.CREATE, ENOSPC).
        """
        self.fail(Calls.GROW, errno.ENOSPC)

    def refuse_overwrites(self) -> None:
        """Makes all writes fail with ENOSPC, even overwrites, as on a full copy-on-write file system."""
        self.fail(Calls.GROW | Calls.WRITE, errno.ENOSPC)

    def leave_free(self, free: int) -> None:
        """Resizes the disk so that `free` bytes are left."""
        mounts.resize(self.contents, sum(path.stat().st_blocks * 512 for path in self.contents.rglob("*")) + free)

    def make_read_only(self) -> None:
        self.fail(Calls.CHANGE | Calls.SYNC, errno.EROFS)

    def set_delay(self, seconds: float) -> None:
        """Makes each read, write and sync take a random time between half of `seconds` and all of it."""
        _call("delay_disk", self.number, _ns(seconds))

    def hang(self, calls: Calls = Calls.ALL) -> None:
        """Makes calls of these kinds block until heal() is called."""
        _call("hang_disk", self.number, calls)

    def heal(self) -> None:
        """Ends failures, delays and hangs."""
        self.fail(Calls(0))
        self.set_delay(0)
        self.hang(Calls(0))

    def set_cache_hits(self, percent: int) -> None:
        """Sets the percentage of RWF_NOWAIT reads that find their bytes in the page cache. The default is 80."""
        _call("set_cache_hits", self.number, percent)

    def faults_hit(self) -> int:
        """Returns how many calls on this disk have failed, hung or been delayed by a fault so far."""
        return _call("disk_faults_hit", self.number)

    def rot(self, path: str | pathlib.Path, offset: int, data: bytes) -> None:
        """Overwrites bytes as bit rot does: durably, and without changing the file's times."""
        with self._rewriting(), open(path, "r+b", buffering=0) as file:
            os.pwrite(file.fileno(), data, offset)

    @contextlib.contextmanager
    def _rewriting(self) -> Iterator[None]:
        _call("set_rewriting", self.number, True)
        try:
            with control().enter():
                yield
        finally:
            _call("set_rewriting", self.number, False)

    def sync(self) -> None:
        """Makes everything on the disk durable, so that a power cut can't undo it."""
        _call("clear_journal", self.number)

    def lose_unsynced(self, chance: random.Random | None = None, sector: int = 4096) -> None:
        """Undoes the disk's unsynced changes as a power cut does: all of them, or with `chance` a random part.

        No process may have a file open on the disk.
        """
        journal = (ctypes.c_char * _call("journal_size", self.number)).from_address(_call("journal", self.number))
        with self._rewriting():
            for removed, recreated in power_cut.rewrite(self.contents, memoryview(journal), chance, sector).items():
                _call("restore_inode", self.number, removed, recreated)
        self.sync()
