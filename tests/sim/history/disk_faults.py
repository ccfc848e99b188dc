"""Disk faults: temporary ones such as errors and hangs, and ones that destroy data."""

import contextlib
import errno
import signal
import subprocess
import time
from collections.abc import Callable

import world
from history import verdict
from history.fleet_faults import disk_drain
from history.kinds import BRIEF
from history.pieces import pieces_in
from history.stamps import BLOCK
from history.strike import Prepared, Strike
from power_cut import MostlyLast
from world import IGNORE, Calls


def _suffer(strike: Strike, impose: Callable[[], None], disk: world.Disk | None = None) -> None:
    disk = disk or strike.disk
    before = disk.faults_hit()
    with strike.rack.condition(impose, disk.heal):
        strike.wait()
    strike.reached(disk.faults_hit() > before)


def disk_errors(strike: Strike) -> None:
    disk = strike.disk
    calls, error = strike.chance.choice(
        [
            (Calls.READ, errno.EIO),
            (Calls.WRITE, errno.EIO),
            (Calls.SYNC, errno.EIO),
            (Calls.OPEN | Calls.CREATE, errno.EMFILE),
            (Calls.CHANGE | Calls.SYNC, errno.EROFS),
        ]
    )
    one_in = strike.chance.choice([1, 1, 4])
    verdict.say(f"one in {one_in} of {calls!r} fails with {errno.errorcode[error]}")
    strike.rack.unclean_stops += 1
    _suffer(strike, lambda: disk.fail(calls, error, one_in))


def full_disk(strike: Strike) -> None:
    _suffer(strike, strike.disk.fill)


def filling_disk(strike: Strike) -> None:
    """Shrinks the disk's free space in steps to 16 MiB, which is below Shoal's reserve. Then restores it."""
    disk, megabytes = strike.disk, (4000, 400, 100, 70, 40, 16)
    strike.reached()
    for free in megabytes:
        disk.leave_free(free << 20)
        time.sleep(strike.fault.lasts / len(megabytes))
    disk.leave_free(64 << 30)


def no_overwrites(strike: Strike) -> None:
    """Makes even overwrites fail with ENOSPC, as on a full copy-on-write file system. May also restart the server."""
    disk = strike.disk
    strike.reached()
    with strike.rack.condition(disk.refuse_overwrites, disk.heal):
        if strike.chance.random() < 0.7:
            strike.rack.unclean_stops += 1
            strike.rack.restart(strike.name)
        strike.wait()


def no_descriptors(strike: Strike) -> None:
    disk = strike.disk
    _suffer(strike, lambda: disk.fail(Calls.OPEN | Calls.CREATE, errno.EMFILE))


def read_only(strike: Strike) -> None:
    """Restarts the server with its disk read-only. The operator may drain the disk, and then remounts it writable."""
    rack, disk = strike.rack, strike.disk
    strike.reached()
    with contextlib.ExitStack() as mounted:
        with rack.stopped(strike.name):
            mounted.enter_context(rack.condition(disk.make_read_only, disk.heal))
        strike.wait()
        if strike.chance.random() < 0.6:
            disk_drain(strike)
        with rack.stopped(strike.name):
            mounted.close()


def hung_disk(strike: Strike) -> None:
    """Makes all calls to a disk hang. If the server has two disks, either may hang, even one that holds no data."""
    disk = strike.chance.choice([strike.disk, strike.rack.second_disks.get(strike.name, strike.disk)])
    strike.rack.hung_disks.append(disk)
    _suffer(strike, disk.hang, disk)
    strike.rack.hung_disks.remove(disk)


def disk_away(strike: Strike) -> None:
    """Unmounts the disk under the running server and mounts it again. Then restarts the server, as `health` advises."""
    strike.reached()
    with strike.rack.unplugged(strike.name):
        strike.wait()
    strike.rack.restart(strike.name)


def unmounted(strike: Strike) -> None:
    """Restarts the server with its disk unmounted, and later again with the disk mounted."""
    rack = strike.rack
    strike.reached()
    with contextlib.ExitStack() as away:
        with rack.stopped(strike.name):
            away.enter_context(rack.unplugged(strike.name))
        strike.wait()
        with rack.stopped(strike.name):
            away.close()


def covered_copy(strike: Strike) -> Prepared:
    """Leaves a copy of the disk's data beneath its mount point, as a move to a new disk does.

    Later the server starts with the disk unmounted, and so finds that outdated copy.
    """
    rack, path = strike.rack, strike.disk.path
    with rack.stopped(strike.name), rack.unplugged(strike.name):
        subprocess.run(["cp", "-aT", "--sparse=always", strike.disk.contents, path], check=True)
    yield
    unmounted(strike)


def _replace_dead_disk(strike: Strike) -> None:
    """Destroys the server's disk. After the fault's duration, replaces it with an empty one."""
    rack, disk = strike.rack, strike.disk
    if disk in rack.dead_disks:
        return
    strike.reached()
    with strike.checker.harming(strike.name):
        rack.dead_disks.append(disk)
        disk.fail(Calls.ALL)
    strike.wait()
    with rack.stopped(strike.name), rack.unplugged(strike.name):
        rack.disks[strike.name] = rack.spare_disk(strike.name)


def dead_disk(strike: Strike) -> None:
    """Destroys and later replaces the disk.

    Half of the time the server is killed first, so that it can't report the loss.
    """
    with strike.rack.stopped(*strike.chance.choice([[], [strike.name]]), how=signal.SIGKILL):
        _replace_dead_disk(strike)


def flipped_bytes(strike: Strike) -> None:
    """Flips a bit in the first or second block of each replica and part on the disk.

    Using only those two blocks makes it likely that faults on several disks damage the same block of a chunk.
    """
    block, byte = strike.chance.choice([0, 0, 0, 1]), strike.chance.randrange(BLOCK)
    with strike.checker.harming(strike.name):
        pieces = [piece for piece in pieces_in(strike.name, strike.disk.contents) if block in piece.blocks]
        for piece in pieces:
            data = bytearray(piece.blocks[block])
            data[byte] ^= 0x40
            strike.checker.census.flipped.add(bytes(data))
            strike.disk.rot(piece.path, piece.offset + block * BLOCK + byte, bytes(data[byte : byte + 1]))
    strike.reached(pieces)


def old_image(strike: Strike) -> Prepared:
    """Replaces the disk with an earlier image of it, taken while the server ran. May put the real disk back later."""
    rack, original = strike.rack, strike.disk
    image = rack.image_of(strike.name)
    yield
    with rack.stopped(strike.name, how=strike.chance.choice([signal.SIGTERM, signal.SIGKILL])):
        if strike.disk is original and original not in rack.dead_disks:
            strike.reached()
            rack.unclean_stops += 1
            with rack.unplugged(strike.name), strike.checker.harming(strike.name):
                rack.disks[strike.name] = image
        strike.wait()
    if strike.chance.random() < 0.4:
        time.sleep(BRIEF / 2)
        with rack.stopped(strike.name):
            if strike.disk is image and image not in rack.dead_disks:
                verdict.say(f"{strike.name} gets its own disk back")
                with rack.unplugged(strike.name), strike.checker.harming(strike.name):
                    rack.disks[strike.name] = original


def bad_index(strike: Strike) -> None:
    """Restarts the server with an index file that is outdated, another server's, damaged or missing."""
    rack, chance = strike.rack, strike.chance
    strike.reached()

    def index_of(server: str) -> bytes:
        with contextlib.suppress(OSError):
            return (rack.disks[server].contents / "index").read_bytes()
        return b""

    with rack.stopped(strike.name):  # a clean stop saves the index file
        stale = index_of(strike.name)
    strike.wait()
    with rack.stopped(strike.name, how=chance.choice([signal.SIGTERM, signal.SIGKILL])):
        index, now = strike.disk.contents / "index", index_of(strike.name)
        at = chance.randrange(max(1, len(now)))
        flipped = now[:at] + bytes(byte ^ 0x10 for byte in now[at : at + 1]) + now[at + 1 :]
        foreign = index_of(chance.choice(rack.chunkservers))
        content = chance.choice([stale, stale, stale, foreign, flipped, now[:at], b""])
        with contextlib.suppress(OSError):  # the disk may suffer another fault
            index.unlink(missing_ok=True)
            if content:
                index.write_bytes(content)


def lost_writes(strike: Strike) -> None:
    """Makes the disk acknowledge syncs without doing them. A power cut then loses all or some of those writes."""
    rack, name, disk = strike.rack, strike.name, strike.disk
    stream = world.stream(f"lost {strike.fault.number} {name}")
    survival = strike.chance.choice([None, stream, MostlyLast(stream.random()), MostlyLast(stream.random())])
    _suffer(strike, lambda: disk.fail(Calls.SYNC, IGNORE))
    with rack.held_down(name), rack.starting:
        if not rack.unpowered[name]:
            with strike.checker.harming(name):
                strike.machine.cut_power(survival)
            strike.machine.boot()
