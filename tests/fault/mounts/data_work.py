"""Workloads in which programs on several mounts read and write the same file's data."""

import contextlib
import fcntl
import os
import sqlite3
import time

from actor import MOUNTS, WORD, Actor, Harm, Round, Workload, difference, make, put, record

# ---- counters that are incremented under locks. Shared numbers[N]: the last confirmed value of counter N ----

COUNTERS = 100


def count(actor: Actor) -> None:
    def step(steps: int) -> None:
        # Now and then read all counters on the mount that the fault will hit, so that it has many of them cached.
        if steps % 20 == 0 and actor.number == actor.round.victim:
            for which in range(COUNTERS):
                (actor.folder / f"counter{which}").read_bytes()
        which = actor.random.randrange(COUNTERS)
        with actor.open(f"counter{which}") as fd:
            (fcntl.flock if which % 2 else fcntl.lockf)(fd, fcntl.LOCK_EX)
            least = actor.numbers[which]
            (value,) = WORD.unpack(os.pread(fd, WORD.size, 0))
            put(fd, WORD.pack(value + 1), 0)
            actor.settle(fd)
            assert value >= least, f"under its lock, counter {which} went from {value}, although it was {least}"
            actor.numbers[which] = max(value + 1, actor.numbers[which])
        time.sleep(actor.random.random() / 200)  # pause, so that a fault often strikes while this actor holds no lock

    actor.repeat(step)


def verify_counters(round: Round) -> None:
    for which in range(COUNTERS):
        (value,), least = WORD.unpack(round.read(f"counter{which}")), round.numbers[which]
        assert value == least or (value > least and round.had_errors()), f"counter {which} is {value}, not {least}"


# ---- a growing file of rows, of which each actor writes a quarter under a range lock, as MPI-IO does ----
# Shared numbers[4 * ROW + N] is 1 once actor N's write to that row is confirmed. ROW counts across all files.

QUARTER, ROWS = 1001, 10  # bytes in a quarter of a row, and rows in a file


def fill_rows(actor: Actor) -> None:
    def step(name: int) -> None:
        with actor.open(name, os.O_RDWR | os.O_CREAT) as fd:
            for row in range(ROWS):
                size, at = MOUNTS * QUARTER, MOUNTS * QUARTER * row
                fcntl.lockf(fd, fcntl.LOCK_EX, size, at)
                data = bytearray(os.pread(fd, size, at).ljust(size, b"\0"))
                data[actor.number * QUARTER : (actor.number + 1) * QUARTER] = record(actor.number, QUARTER)
                put(fd, data, at)
                actor.settle(fd)
                actor.numbers[MOUNTS * (ROWS * name + row) + actor.number] = 1
                fcntl.lockf(fd, fcntl.LOCK_UN, size, at)

    actor.repeat(step)


def verify_rows(round: Round) -> None:
    for name in map(int, os.listdir(round.folders[0])):
        data = round.read(name)
        for place in range(MOUNTS * ROWS):
            got, wanted = data[place * QUARTER : (place + 1) * QUARTER], record(place % MOUNTS, QUARTER)
            if round.numbers[MOUNTS * ROWS * name + place]:
                assert got == wanted, f"record {place} of file {name}: {difference(got, wanted)}"


# ---- a log that some actors append to, and others read. Shared numbers[N]: writer N's confirmed lines ----

LINE = 100
OLD_LINES = (b"-" * (LINE - 1) + b"\n") * 1000


def line_of(writer: int, number: int) -> bytes:
    return f"{writer} {number} ".encode().ljust(LINE - 1, b"-") + b"\n"


def describe_zeros(fd: int, at: int, size: int) -> str:
    with open(os.open(f"/proc/self/fd/{fd:d}", os.O_RDONLY | os.O_DIRECT), "rb", buffering=0) as direct:
        return f"zeros at {at} of {size}; again {os.pread(fd, 8, at)!r}, directly {os.pread(direct.fileno(), 8, at)!r}"


def log(actor: Actor) -> None:
    def append(_: int) -> None:
        with actor.open("log", os.O_WRONLY | os.O_APPEND) as fd:
            for _ in range(20):
                assert os.write(fd, line_of(actor.number, actor.numbers[actor.number])) == LINE
                actor.settle(fd)
                actor.numbers[actor.number] += 1
                time.sleep(0.002)  # at this pace, the mounts take turns, so the file's lease moves with each append

    def follow(_: int) -> None:
        with actor.open("log", os.O_RDONLY) as fd:
            for _ in range(300):
                least = len(OLD_LINES) + LINE * sum(actor.numbers[:MOUNTS])
                size = os.fstat(fd).st_size
                got = os.pread(fd, min(size, 300), max(size - 300, 0))
                if actor.sees_all:
                    assert size >= least, f"the log has {size} bytes, although it had {least}"
                    assert len(got) == min(size, 300), f"the log has {size} bytes, but a read ends early"
                    assert 0 not in got, describe_zeros(fd, max(size - 300, 0) + got.index(0), size)
            old = os.pread(fd, 1 << 24, 0)  # fill the page cache; the mount keeps these pages while others append
            assert not actor.sees_all or 0 not in old, describe_zeros(fd, old.index(0), len(old))

    is_writer = actor.number < MOUNTS and (actor.number == 0 or actor.random.random() < 0.5)
    actor.repeat(append if is_writer else follow)


def verify_log(round: Round) -> None:
    data, seen = round.read("log"), [0] * MOUNTS
    assert data.startswith(OLD_LINES), difference(data, OLD_LINES)
    for at in range(len(OLD_LINES), len(data), LINE):
        line = data[at : at + LINE]
        assert line[:1].isdigit(), f"the log has {line!r} at {at}"
        writer = int(line[:1])
        # A writer whose append has failed writes that line again, so it may be there twice.
        is_repeated = round.harm_to(writer) and line == line_of(writer, seen[writer] - 1)
        assert is_repeated or line == line_of(writer, seen[writer]), f"{line!r} at {at}, for line {seen[writer]}"
        seen[writer] += not is_repeated
    assert all(lines >= round.numbers[writer] for writer, lines in enumerate(seen)), f"the log has only {seen} lines"


# ---- interleaved writes without locks. Shared numbers[N]: writer N's confirmed records ----

STRIDE = 600


def stride(actor: Actor) -> None:
    def step(_: int) -> None:
        with actor.open("file") as fd:
            done = actor.numbers[actor.number]
            for number in range(done, done + 100):
                put(fd, record(actor.number, STRIDE), STRIDE * (MOUNTS * number + actor.number))
            actor.settle(fd)
            actor.numbers[actor.number] += 100

    actor.repeat(step)


def verify_strides(round: Round) -> None:
    data = round.read("file")
    for writer in range(MOUNTS):
        for at in range(writer * STRIDE, round.numbers[writer] * MOUNTS * STRIDE, MOUNTS * STRIDE):
            got, wanted = data[at : at + STRIDE], record(writer, STRIDE)
            assert got == wanted, f"at {at}: {difference(got, wanted)}"


# ---- SQLite with a rollback journal. Shared numbers[N]: writer N's successful commits ----


def connect(folder: os.PathLike[str]) -> contextlib.closing[sqlite3.Connection]:
    return contextlib.closing(sqlite3.connect(f"{folder}/db", timeout=1, isolation_level=None))


def create_table(round: Round) -> None:
    with connect(round.folders[0]) as db:
        db.execute("create table rows (writer, number, filler, primary key (writer, number))")


def insert(actor: Actor) -> None:
    def step(_: int) -> None:
        least = sum(actor.numbers[:MOUNTS])
        try:
            with connect(actor.folder) as db:
                ((rows,),) = db.execute("select count(*) from rows").fetchall()
                assert rows >= least or actor.harm >= Harm.SESSION, f"{rows} rows, although there were {least}"
                row = actor.number, actor.numbers[actor.number], record(rows, 700)
                db.execute("insert or replace into rows values (?, ?, ?)", row)
                actor.numbers[actor.number] += 1
        except sqlite3.OperationalError as error:
            assert actor.harm or error.sqlite_errorname == "SQLITE_BUSY", f"{error.sqlite_errorname}: {error}"
        # SQLite does not queue waiters for its lock, so pause to let others get it.
        time.sleep(actor.random.random() / 20)

    actor.repeat(step)


def verify_table(round: Round) -> None:
    for folder in round.folders:
        with connect(folder) as db:
            assert (verdict := db.execute("pragma integrity_check").fetchall()) == [("ok",)], verdict
            rows = dict(db.execute("select writer, count(*) from rows group by writer"))
        for writer in range(MOUNTS):
            assert rows.get(writer, 0) >= round.numbers[writer], f"writer {writer} has only {rows.get(writer)} rows"


WORKLOADS = {
    "counters": Workload(make("counter", WORD.pack(0), COUNTERS), count, verify_counters, per_mount=2),
    "rows": Workload(lambda _: None, fill_rows, verify_rows, frees_space=False),
    "log": Workload(make("log", OLD_LINES), log, verify_log, per_mount=2, frees_space=False),
    "strides": Workload(make("file"), stride, verify_strides, frees_space=False),
    "sqlite": Workload(create_table, insert, verify_table),
}
