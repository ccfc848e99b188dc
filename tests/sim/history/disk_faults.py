"""Faults of disks: those that pass, and those that destroy data."""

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
    """Step by step through the reserves."""
    disk, megabytes = strike.disk, (4000, 400, 100, 70, 40, 16)
    strike.reached()
    for free in megabytes:
        disk.leave_free(free << 20)
        time.sleep(strike.fault.lasts / len(megabytes))
    disk.leave_free(64 << 30)


def no_overwrites(strike: Strike) -> None:
    """Other files fill a disk that copies on write, and the operator may try a restart."""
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
    """The disk is mounted read-only at a start. The operator may drain it, before it is mounted properly."""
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
    """Of two disks, the one that stays may have all the data."""
    disk = strike.chance.choice([strike.disk, strike.rack.second_disks.get(strike.name, strike.disk)])
    strike.rack.hung_disks.append(disk)
    _suffer(strike, disk.hang, disk)
    strike.rack.hung_disks.remove(disk)


def disk_away(strike: Strike) -> None:
    """The directory vanishes under the running server and returns. Then the server is restarted, as health advises."""
    strike.reached()
    with strike.rack.unplugged(strike.name):
        strike.wait()
    strike.rack.restart(strike.name)


def unmounted(strike: Strike) -> None:
    """The server starts without its disk."""
    rack = strike.rack
    strike.reached()
    with contextlib.ExitStack() as away:
        with rack.stopped(strike.name):
            away.enter_context(rack.unplugged(strike.name))
        strike.wait()
        with rack.stopped(strike.name):
            away.close()


def covered_copy(strike: Strike) -> Prepared:
    """The disk is mounted over the directory from which its data was copied. Later the server starts without it."""
    rack, path = strike.rack, strike.disk.path
    with rack.stopped(strike.name), rack.unplugged(strike.name):
        subprocess.run(["cp", "-aT", "--sparse=always", strike.disk.contents, path], check=True)
    yield
    unmounted(strike)


def _replace_dead_disk(strike: Strike) -> None:
    """Destroys the disk. When the fault has lasted, the operator puts in an empty one."""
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
    """In half of the cases the server goes down with it, so that nobody reports the loss."""
    with strike.rack.stopped(*strike.chance.choice([[], [strike.name]]), how=signal.SIGKILL):
        _replace_dead_disk(strike)


def flipped_bytes(strike: Strike) -> None:
    """Damages the first or second block of each replica and part, so that damage on several disks often coincides."""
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
    """The disk goes back to an image that was taken while the server ran. The mistake may be undone later."""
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
    """The server starts with an index that is stale, another server's, damaged or gone."""
    rack, chance = strike.rack, strike.chance
    strike.reached()

    def index_of(server: str) -> bytes:
        with contextlib.suppress(OSError):
            return (rack.disks[server].contents / "index").read_bytes()
        return b""

    with rack.stopped(strike.name):  # which saves it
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
    """The disk confirms syncs that it has not done. A power cut then takes all or some of those writes."""
    rack, name, disk = strike.rack, strike.name, strike.disk
    stream = world.stream(f"lost {strike.fault.number} {name}")
    survival = strike.chance.choice([None, stream, MostlyLast(stream.random()), MostlyLast(stream.random())])
    _suffer(strike, lambda: disk.fail(Calls.SYNC, IGNORE))
    with rack.held_down(name), rack.starting:
        if not rack.unpowered[name]:
            with strike.checker.harming(name):
                strike.machine.cut_power(survival)
            strike.machine.boot()
