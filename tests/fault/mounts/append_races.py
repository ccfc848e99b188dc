"""A workload in which all mounts append records to one file at full speed, in every way that Linux has.

Each record is appended by one call, and must be whole, in its writer's order, and there only once.
Shared numbers[4 * R + N] is the size of actor N's record number R, once that is confirmed.
"""

import ctypes
import errno
import fcntl
import os
import re
import time

import left_out
from actor import MOUNTS, Actor, Flag, Round, Workload, difference, make, record
from support.environment import SLOWNESS

KIB, MIB = 1 << 10, 1 << 20
WAYS = ("open", "fcntl", "RWF_APPEND")  # how the writer asks for an append
HEADER = re.compile(rb"<(\d) (\d+) ([\w ]+)>")  # the writer, the record's number, and how it was written
SMALLEST, LARGEST = 40, 16 * MIB
# For each class of records: the least and the greatest size, and how many an actor appends in a row.
SIZES = {
    "small": (SMALLEST, 300, 40),
    "page": (900, 9 * KIB, 40),
    "large": (100 * KIB, 3 * MIB, 2),
    "huge": (3 * MIB, LARGEST, 1),
}
WEIGHTS = (4, 8, 4, 1)  # of SIZES
BUDGET = 8 * MIB // SLOWNESS**2  # an actor that has written this much goes on with the first two classes
MAX_RECORDS = 30_000  # of an actor: as many as fit into the shared numbers
STALL = 2  # seconds for which an append must have kept other machines waiting, before a mount may cut it short
RWF_APPEND = 0x10
LIBC = ctypes.CDLL(None, use_errno=True)


class Part(ctypes.Structure):
    _fields_ = (("data", ctypes.c_char_p), ("size", ctypes.c_size_t))  # struct iovec


def pwritev2(fd: int, parts: list[bytes], offset: int, flags: int) -> int:
    """Like os.pwritev, which takes no flags in a Python that was built for an old glibc."""
    vector = (Part * len(parts))(*(Part(part, len(part)) for part in parts))
    if (written := int(LIBC.pwritev2(fd, vector, len(parts), ctypes.c_long(offset), flags))) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return written


def record_of(writer: int, number: int, size: int, how: str) -> bytes:
    header = f"<{writer} {number} {how}>".encode()
    return header + record(MOUNTS * number + writer, size - len(header))


def race(actor: Actor) -> None:
    chance, number, spent = actor.random, 0, 0

    def append(fd: int, way: str, is_vector: bool, size: int) -> bool:
        """Returns whether the call has written the whole record."""
        data = record_of(actor.number, number, size, way + " writev" * is_vector)
        cuts = [0, *sorted(chance.sample(range(1, size), 3 * is_vector)), size]
        parts = [data[begin:end] for begin, end in zip(cuts, cuts[1:], strict=False)]
        start = time.monotonic()
        if way == "RWF_APPEND":
            written = pwritev2(fd, parts, chance.choice((0, -1)), RWF_APPEND)
        else:
            written = os.writev(fd, parts) if is_vector else os.write(fd, data)
        if written < size:  # the kernel reports an error in a later request of one write only as a short count
            if time.monotonic() < start + STALL:
                raise OSError(errno.EIO, f"an append by {way} has ended after {written} of {size} bytes")
            actor.round.flags[Flag.FAILED] = 1
        return written == size

    def step(_: int) -> None:
        nonlocal number, spent
        classes = len(SIZES) if spent < BUDGET else 2
        least, most, count = chance.choices([*SIZES.values()][:classes], WEIGHTS[:classes])[0]
        way, is_vector, sizes = chance.choice(WAYS), chance.random() < 0.3, {}
        if number + count >= MAX_RECORDS:
            actor.round.holds_soon(lambda: False)
            return
        if way == "RWF_APPEND" and left_out.rwf_append(actor):
            return
        with actor.open("log", chance.choice((os.O_WRONLY, os.O_RDWR)) | os.O_APPEND * (way == "open")) as fd:
            if way == "fcntl":
                fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND)
            for _ in range(count):
                number += 1
                spent += (size := most if chance.random() < 0.2 else chance.randint(least, most))
                if append(fd, way, is_vector, size):
                    sizes[number] = size
                if not actor.round.is_running():
                    break
            actor.settle(fd)
        for one, size in sizes.items():
            actor.numbers[MOUNTS * one + actor.number] = size

    actor.repeat(step)


def verify(round: Round) -> None:
    data = round.read("log")
    missing = {place: size for place, size in enumerate(round.numbers[: MOUNTS * MAX_RECORDS]) if size}
    total, last = sum(missing.values()), [0] * MOUNTS
    for header in HEADER.finditer(data):
        writer, number, at = int(header[1]), int(header[2]), header.start()
        assert number > last[writer], f"{header[0]!r} at {at} follows that writer's record {last[writer]}"
        last[writer] = number
        if size := missing.pop(MOUNTS * number + writer, 0):
            got, wanted = data[at : at + size], record_of(writer, number, size, header[3].decode())
            assert got == wanted, f"{header[0]!r} at {at} is torn or overwritten: {difference(got, wanted)}"
    lost = [f"{place // MOUNTS} of actor {place % MOUNTS}" for place in missing]
    assert not lost, f"{len(lost)} records are lost, such as {', '.join(lost[:3])}"
    assert len(data) == total or round.had_errors(), f"the log has {len(data)} bytes for records of {total}"
    (round.folders[0] / "log").unlink()  # or a long run would fill the disk


WORKLOADS = {"append-races": Workload(make("log"), race, verify, fears=("calm",))}
