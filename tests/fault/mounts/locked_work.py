"""Workloads that share data through memory-mapped files, under locks: counters, and SQLite in WAL mode."""

import contextlib
import fcntl
import functools
import mmap
import os
import signal
import sqlite3
import time

import left_out
from actor import MOUNTS, WORD, Actor, Harm, Round, Workload, make, record
from lock_races import KINDS
from processes import in_child
from support import wal

ACTORS = 2 * MOUNTS
AT_AN_UNLOCK = ("kill", "evict", "stall-session", "crash")

# ---- a memory-mapped counter for each kind of lock ----
# Shared numbers[N] is 1 once actor N is ready. numbers[8 + 8 * C + N] is the last confirmed value that actor N has
# given counter C.

LOCKS = tuple(KINDS.values())


def counted(round: Round, which: int) -> int:
    return max(round.numbers[ACTORS * (1 + which) : ACTORS * (2 + which)])


def count(actor: Actor) -> None:
    def run(which: int, turns: int, dies: bool) -> None:
        with actor.open(f"counter{which}") as fd, mmap.mmap(fd, 0) as mapping:
            for turn in range(turns):
                LOCKS[which](fd, fcntl.LOCK_EX)
                least, (value,) = counted(actor.round, which), WORD.unpack_from(mapping)
                # A mount that loses its session may have lost the lock by now.
                is_right = value >= least or actor.harm >= Harm.SESSION
                assert is_right, f"under its lock, counter {which} is {value}, although it was {least}"
                mapping[: WORD.size] = WORD.pack(value + 1)
                actor.expose()
                if not actor.harm:
                    actor.numbers[ACTORS * (1 + which) + actor.number] = value + 1
                # In the last turn, release the lock by dying or by closing the file. Neither would report lost data, so
                # do this only on mounts that the fault does not harm.
                if turn == turns - 1 and not actor.harm:
                    if dies:
                        os.kill(os.getpid(), signal.SIGKILL)
                    return
                LOCKS[which](fd, fcntl.LOCK_SH if turn % 3 == 1 else fcntl.LOCK_UN)
                LOCKS[which](fd, fcntl.LOCK_UN)
                actor.numbers[ACTORS * (1 + which) + actor.number] = value + 1

    def step(_: int) -> None:
        chance = actor.random
        in_child(actor, functools.partial(run, chance.randrange(len(LOCKS)), chance.randint(1, 20), chance.random() < 0.3))

    def keep_open(which: int) -> None:
        stack.enter_context(actor.open(f"counter{which}", os.O_RDONLY))

    with contextlib.ExitStack() as stack:
        # Keep every counter open on every mount. An unlock then has to write the mapped data to the chunkservers at
        # once, so that the data survives the death of its mount.
        for which in range(len(LOCKS)):
            actor.attempt(functools.partial(keep_open, which))
        actor.numbers[actor.number] = 1
        actor.round.holds_soon(lambda: all(actor.numbers[:ACTORS]))
        actor.repeat(step)
        actor.attempt(stack.close)


def verify_counters(round: Round) -> None:
    for which in range(len(LOCKS)):
        (value,), least = WORD.unpack(round.read(f"counter{which}")), counted(round, which)
        assert value == least or (value > least and round.harm), f"counter {which} is {value}, not {least}"


# ---- SQLite in WAL mode. Shared numbers[N]: writer N's confirmed commits ----

TABLES = ("rows (writer, number, filler, primary key (writer, number))", "total as select 0 as rows")
CHECKPOINTS = ("passive", "full", "restart", "truncate")


def check_rows(db: sqlite3.Connection, least: list[int]) -> None:
    db.execute("begin")
    rows = dict(db.execute("select writer, count(*) from rows group by writer"))
    ((total,),) = db.execute("select rows from total").fetchall()
    db.execute("commit")
    assert total == sum(rows.values()), f"the total is {total} for the rows {rows}"
    assert all(rows.get(writer, 0) >= one for writer, one in enumerate(least)), f"the rows are {rows}, not {least}"


def commit(actor: Actor, db: sqlite3.Connection, counts: bool) -> None:
    db.execute("begin immediate")
    ((number,),) = db.execute("select count(*) from rows where writer = ?", [actor.number]).fetchall()
    db.execute("insert into rows values (?, ?, ?)", [actor.number, number, record(number, number * 997 % 9000)])
    db.execute("update total set rows = rows + 1")
    db.execute("commit")
    # SQLite ignores an unlock that fails on a dead mount, so a commit may return although it is lost
    # (docs/reference/posix.md). So check that the mount is alive before recording the commit.
    if actor.harm == Harm.MOUNT:
        os.statvfs(actor.folder)
    if counts and not left_out.lost_commit(actor):
        actor.numbers[actor.number] = number + 1


def use_database(actor: Actor, seed: float) -> None:
    chance = actor.round.chance(seed)
    synchronous, writes = chance.choice(("full", "full", "normal")), chance.choice((0, 0.5, 0.9))

    def before_unlock() -> None:
        actor.expose()
        if (fate := chance.random()) < 0.02:
            os.kill(os.getpid(), signal.SIGKILL)
        time.sleep(0.2 * (fate > 0.99))

    wal.before_each_unlock(before_unlock)
    try:
        with contextlib.closing(wal.connect(actor.folder / "db", synchronous, timeout=1)) as db:
            db.execute("pragma wal_autocheckpoint = 40")
            for _ in range(chance.choice((1, 3, 40))):
                if not actor.round.is_running():
                    break
                if chance.random() < writes:
                    commit(actor, db, counts=synchronous == "full" or not actor.harm)
                elif chance.random() < 0.1:
                    db.execute(f"pragma wal_checkpoint({chance.choice(CHECKPOINTS)})").fetchall()
                elif actor.sees_all:
                    check_rows(db, list(actor.numbers[:ACTORS]))
                time.sleep(chance.random() / 50)  # SQLite does not queue waiters for its locks, so let others get them
    except sqlite3.Error as error:
        waited = error.sqlite_errorname.startswith(("SQLITE_BUSY", "SQLITE_PROTOCOL"))
        failed = actor.harm and error.sqlite_errorname.startswith(("SQLITE_IOERR", "SQLITE_CANTOPEN"))
        assert waited or failed, f"{error.sqlite_errorname}: {error}"


def transact(actor: Actor) -> None:
    """Keeps starting short-lived programs that use the database.

    Some rounds pause for long between them, so that at times only one mount uses the database, or the last user to
    close it removes the WAL file.
    """
    pause = actor.round.chance("pause").choice((0, 0.1, 1))

    def step(_: int) -> None:
        in_child(actor, functools.partial(use_database, actor, actor.random.random()))
        time.sleep(actor.random.random() * pause)

    actor.repeat(step)


def verify_database(round: Round) -> None:
    for folder in round.folders:
        with contextlib.closing(wal.connect(folder / "db")) as db:
            assert (verdict := db.execute("pragma integrity_check").fetchall()) == [("ok",)], verdict
            check_rows(db, list(round.numbers[:ACTORS]))


def create_database(round: Round) -> None:
    wal.create(round.folders[0] / "db", *TABLES)


WORKLOADS = {
    "mapped-counters": Workload(
        make("counter", WORD.pack(0), len(LOCKS)), count, verify_counters, 2, AT_AN_UNLOCK, aims=True
    ),
    "wal": Workload(create_database, transact, verify_database, 2, AT_AN_UNLOCK, aims=True),
}
