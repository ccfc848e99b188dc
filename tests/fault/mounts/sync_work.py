"""Workloads that check what becomes of synced and unsynced writes when their mount is frozen, dies or is unmounted."""

import contextlib
import os
import time
from collections.abc import Iterator

from actor import MOUNTS, WORD, Actor, Round, Workload, difference, make, put, record
from support.cluster_site import CHUNK

# ---- overwrites in large files, which watchers must be able to detect by mtime and ctime, as rsync does ----
# Shared numbers[2 * FILE]: the last overwrite that has begun. numbers[2 * FILE + 1]: the last that is synced.

TABLES = 3 * MOUNTS


def make_tables(round: Round) -> None:
    """Creates files of two chunks, whose first chunk the workload overwrites.

    Such an overwrite can't change the file's size, so the client does it without waiting for the metaserver.
    """
    for table in range(TABLES):
        with open(round.folders[0] / f"table{table}", "wb", buffering=0) as file:
            for at in 0, CHUNK:
                put(file.fileno(), bytes(50_000), at)
            os.fsync(file)


def overwrite(actor: Actor, files: list[int]) -> None:
    def step(_: int) -> None:
        table = actor.random.randrange(actor.number, TABLES, MOUNTS)
        actor.numbers[2 * table] = value = actor.numbers[2 * table] + 1
        put(files[table], WORD.pack(value), 0)
        os.fdatasync(files[table])
        actor.numbers[2 * table + 1] = value

    actor.repeat(step)


def watch(actor: Actor, files: list[int]) -> None:
    seen: dict[int, tuple[os.stat_result, int]] = {}

    def look(table: int) -> None:
        value = least = actor.numbers[2 * table + 1]
        # Read only about half of the files: a read takes the file's lease from the writer, while stat alone does not,
        # and both cases must be tested.
        if actor.round.chance(f"table{table}").random() < 0.5:
            (read,) = WORD.unpack(os.pread(files[table], WORD.size, 0))
            assert read >= least, f"table {table} has overwrite {read}, although {least} was synced"
            # On the writer's own mount, the page cache shows new bytes before write(2) has returned, so the times need
            # not have changed yet.
            if table % MOUNTS != actor.mount:
                value = read
        now = os.fstat(files[table])
        before, begun = seen.get(table, (now, value))
        later = now.st_mtime_ns - before.st_mtime_ns, now.st_ctime_ns - before.st_ctime_ns
        told = f"table {table} went from overwrite {begun} to {value}, but its mtime and ctime moved by {later} ns"
        assert min(later) > 0 or value <= begun, told
        seen[table] = now, actor.numbers[2 * table]

    def step(_: int) -> None:
        look(actor.random.randrange(TABLES))
        time.sleep(actor.random.random() / 20)  # pause, so that the writer is undisturbed for a while

    actor.repeat(step)
    for table in range(TABLES):
        actor.attempt(lambda: look(table))  # noqa: B023


@contextlib.contextmanager
def all_open(actor: Actor, name: str, count: int, flags: int) -> Iterator[list[int]]:
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(actor.open(f"{name}{number}", flags)) for number in range(count)]


def overwrite_or_watch(actor: Actor) -> None:
    def act() -> None:
        with all_open(actor, "table", TABLES, os.O_RDWR if is_writer else os.O_RDONLY) as files:
            (overwrite if is_writer else watch)(actor, files)

    if (is_writer := actor.number < MOUNTS) or actor.sees_all:
        actor.attempt(act)


# ---- journals that stay open, each mostly written by one mount. Shared numbers[N]: actor N's synced entries ----


def keep_journal(actor: Actor) -> None:
    def step(journals: list[int]) -> None:
        journal = actor.random.choice(journals) if actor.random.random() < 0.1 else journals[actor.number]
        try:
            os.write(journal, b"%d %d\n" % (actor.number, actor.numbers[actor.number]))
            os.fsync(journal)
        except OSError as error:
            assert not actor.has_rested, f"an append that began after the session's end has failed: {error}"
            raise
        actor.numbers[actor.number] += 1
        time.sleep(0.005)  # pause, so that a journal is mostly idle when another mount takes its lease

    def act() -> None:
        with all_open(actor, "journal", MOUNTS, os.O_WRONLY | os.O_APPEND) as journals:
            actor.repeat(lambda _: step(journals))

    actor.attempt(act)


def verify_journals(round: Round) -> None:
    entries = b"".join(round.read(f"journal{number}") for number in range(MOUNTS)).splitlines()
    wanted = {b"%d %d" % (writer, entry) for writer in range(MOUNTS) for entry in range(round.numbers[writer])}
    assert not (lost := wanted - set(entries)), f"synced entries are lost: {sorted(lost)[:9]}"
    assert len(entries) == len(wanted) or round.had_errors(), f"{len(entries)} entries for {len(wanted)}"


# ---- output files whose writers leave the sync to somebody else. Shared numbers[N]: actor N's finished batches ----

BATCHES = 8
SHAPES = (  # the kinds of batch, as (files, chunks in each file, bytes in each chunk)
    (1, 5, 30_000),  # files with several chunks
    (1, 9, 5000),
    (40, 1, 100),  # over all batches, more than the 256 files that a client syncs one by one
    (1, 1, (1 << 20) + 5000),  # more than the kernel puts into one request
)


def batch_of(round: Round, writer: int, batch: int) -> dict[str, dict[int, bytes]]:
    """Returns what `writer` writes in this batch: for each file name, the bytes at each offset."""
    files, chunks, size = round.chance("shape").choice(SHAPES)
    pieces = {chunk * CHUNK: record(writer + batch + chunk, size) for chunk in range(chunks)}
    return {f"{writer}-{batch}-{file}": pieces for file in range(files)}


def write_output(actor: Actor) -> None:
    def step(_: int) -> None:
        if (batch := actor.numbers[actor.number]) < BATCHES:
            for name, pieces in batch_of(actor.round, actor.number, batch).items():
                with actor.open(name, os.O_WRONLY | os.O_CREAT) as fd:
                    for at, data in pieces.items():
                        put(fd, data, at)
                    actor.settle(fd)
            actor.numbers[actor.number] += 1
        time.sleep(0.2)  # spreads the batches over the round

    actor.repeat(step)


def verify_output(round: Round) -> None:
    for writer in range(MOUNTS):
        reader = Actor(round, writer, (writer + 1) % MOUNTS)
        for batch in range(round.numbers[writer]):
            for name, pieces in batch_of(round, writer, batch).items():
                with reader.open(name, os.O_RDONLY) as fd:
                    for at, wanted in pieces.items():
                        got = os.pread(fd, len(wanted), at)
                        assert got == wanted, f"{name} from {at}: {difference(got, wanted)}"


WORKLOADS = {
    "overwrites": Workload(make_tables, overwrite_or_watch, per_mount=2, fears=("kill",), frees_space=False),
    "journals": Workload(make("journal", count=MOUNTS), keep_journal, verify_journals, fears=("suspend",)),
    "output": Workload(lambda _: None, write_output, verify_output, fears=("calm",), frees_space=False),
}
