"""The workloads of `tools/bench together`: what several machines do in one directory or file.

A workload is a function that one process runs for each mount, all at once. `run_row` starts those processes.
"""
import fcntl
import multiprocessing
import os
import random
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench_parts import Failed, become_for_good

SMALL, RECORD = 3901, 47008  # the sizes of a file and of a record in IO500's "hard" tests
MIB = 1 << 20
PATIENCE = 300  # seconds that a process waits for the others
FORK = multiprocessing.get_context("fork")


@dataclass
class Outcome:
    steps: int = 0
    seconds: float = 0  # that the steps took
    slowest: float = 0  # seconds of the longest step

    @property
    def rate(self) -> float:
        return self.steps / self.seconds


class Team:
    """What the processes of one workload share in memory, apart from the file system that is measured."""

    def __init__(self, size: int) -> None:
        self.size = size
        self.barrier = FORK.Barrier(size, timeout=PATIENCE)
        self.progress = FORK.RawArray("q", size)  # the steps that each process has finished
        self.batons = [FORK.Semaphore(0) for _ in range(size)]


class Member:
    """One process of a workload. Its working directory is the shared one, seen through its own mount."""

    def __init__(self, rank: int, team: Team, seconds: float) -> None:
        self.rank, self.team, self.seconds = rank, team, seconds
        self.neighbour, self.random = (rank + 1) % team.size, random.Random(rank)
        self.outcome = Outcome()

    def steps(self, count: int | None = None, pause: float = 0) -> Iterator[int]:
        """Yields the numbers of `count` steps, or of as many as fit into the time, and times each one.

        All processes begin and end together. With `pause`, each sleeps about that long before a step, and only the
        steps themselves count as time.
        """
        outcome, busy = self.outcome, 0.0
        with self.timed():
            end = time.monotonic() + self.seconds
            while time.monotonic() < end if count is None else outcome.steps < count:
                if pause:
                    time.sleep(self.random.uniform(0, 2 * pause))
                begin = time.monotonic()
                yield outcome.steps
                took = time.monotonic() - begin
                busy, outcome.slowest = busy + took, max(outcome.slowest, took)
                self.team.progress[self.rank] = outcome.steps = outcome.steps + 1
        if pause:
            outcome.seconds = busy

    def time_steps(self, steps: Iterator[object]) -> None:
        """Times the steps that `steps` takes, until it ends or the time is over. Its clean-up counts too."""
        with self.timed():
            last = time.monotonic()
            end = last + self.seconds
            for _ in steps:
                began, last = last, time.monotonic()
                self.outcome.steps += 1
                self.outcome.slowest = max(self.outcome.slowest, last - began)
                if last > end:
                    break
            if isinstance(steps, Generator):
                steps.close()

    @contextmanager
    def timed(self) -> Iterator[None]:
        """Counts the time from when all processes have come to the block until all have left it."""
        self.team.barrier.wait()
        begin = time.monotonic()
        yield
        self.team.barrier.wait()
        self.outcome.seconds += time.monotonic() - begin

    def provide(self, folders: Sequence[object] = (), files: Sequence[object] = (), data: bytes = b"") -> None:
        """Makes the folders and files once for all processes."""
        if self.rank == 0:
            for name in folders:
                os.mkdir(str(name))
            for name in files:
                put(name, data)
        self.team.barrier.wait()


def put(name: object, data: bytes, flag: int = os.O_TRUNC) -> None:
    descriptor = os.open(str(name), os.O_WRONLY | os.O_CREAT | flag, 0o644)
    os.write(descriptor, data)
    os.close(descriptor)


def get(name: object) -> bytes:
    with open(str(name), "rb", buffering=0) as file:
        return file.read()


def expect(found: object, wanted: object, what: object) -> None:
    if found != wanted:
        raise Failed(f"wrong result for {what}: {found!r:.40} instead of {wanted!r:.40}")


def create_apart(me: Member) -> None:
    os.mkdir(str(me.rank))
    for i in me.steps():
        put(f"{me.rank}/{i}", bytes(SMALL))


def create_together(me: Member) -> None:
    for i in me.steps():
        put(f"{me.rank}.{i}", bytes(SMALL))


def neighbours_files(me: Member) -> Iterator[str]:
    """Writes 500 small files, untimed, and then yields the name of one of the neighbour's for each step."""
    for i in range(500):
        put(f"{me.rank}.{i}", bytes([me.rank]) * SMALL)
    return (f"{me.neighbour}.{i}" for i in me.steps(500))


def read_neighbours(me: Member) -> None:
    for name in neighbours_files(me):
        expect(get(name), bytes([me.neighbour]) * SMALL, name)


def remove_neighbours(me: Member) -> None:
    for name in neighbours_files(me):
        os.unlink(name)


def array_job(me: Member) -> None:
    me.provide(files=["settings"], data=b"x")
    for i in me.steps(round(8 * me.seconds), pause=0.5):
        expect(get("settings"), b"x", "settings")
        put(f"{me.rank}.{i}.part", bytes(SMALL))
        os.rename(f"{me.rank}.{i}.part", f"{me.rank}.{i}")


def build_cache(me: Member) -> None:
    me.provide(folders=range(16))
    for i in me.steps():
        key = me.random.randrange(50 + 2 * i)
        name, data = f"{key % 16}/{key}", b"%8d" % key * 500
        try:
            expect(get(name), data, name)
        except FileNotFoundError:
            put(f"{name}.{me.rank}", data)
            os.rename(f"{name}.{me.rank}", name)


def work_queue(me: Member) -> None:
    me.provide(folders=["new", *range(me.team.size)])
    made, taken = f"{me.rank}/made", f"{me.rank}/taken"
    for i in me.steps():
        put(made, bytes(SMALL))
        os.rename(made, f"new/{me.rank}.{i}")
        tasks = os.listdir("new")
        me.random.shuffle(tasks)
        for task in tasks:
            try:
                os.rename(f"new/{task}", taken)
            except FileNotFoundError:
                continue
            expect(get(taken), bytes(SMALL), task)
            os.unlink(taken)
            break


def watched(me: Member) -> None:
    for i in me.steps():
        if me.rank == 0:
            put(i, bytes(SMALL))
            continue
        time.sleep(0.1)
        written = me.team.progress[0]
        for name in range(max(0, written - 10), written):
            expect(os.stat(str(name)).st_size, SMALL, name)
    if me.rank:
        me.outcome.steps, me.outcome.slowest = 0, 0


def heartbeats(me: Member) -> None:
    me.provide(files=range(me.team.size))
    for _ in me.steps():
        os.utime(str(me.rank))
        for rank in range(me.team.size):
            os.stat(str(rank))


def pipeline(me: Member) -> None:
    me.provide(files=[0], data=bytes(SMALL))
    if me.rank == 0:
        me.team.batons[0].release()
    for i in me.steps(100):
        expect(me.team.batons[me.rank].acquire(timeout=PATIENCE), True, "the wait for a turn")
        number = i * me.team.size + me.rank
        expect(get(number), bytes(SMALL), number)
        put(number + 1, bytes(SMALL))
        me.team.batons[me.neighbour].release()


def shared_log(me: Member) -> None:
    me.provide(files=["log"])
    line = b"%63d\n" % me.rank
    for _ in me.steps():
        put("log", line, os.O_APPEND)
    expect(get("log").count(line), me.outcome.steps, "the number of lines")


def locked_counter(me: Member) -> None:
    me.provide(files=["counter"], data=b"%20d" % 0)
    for _ in me.steps():
        descriptor = os.open("counter", os.O_RDWR)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        os.pwrite(descriptor, b"%20d" % (int(os.pread(descriptor, 20, 0)) + 1), 0)
        os.close(descriptor)
    expect(int(get("counter")), sum(me.team.progress), "the counter")


def write_records(me: Member, name: str, size: int, count: int | None, place: Callable[[int, int], int]) -> None:
    """Writes and syncs records of `size` bytes. Record `i` of a process has the number `place(rank, i)` in the file."""
    descriptor, record = os.open(name, os.O_WRONLY), bytes([me.rank + 1]) * size
    for i in me.steps(count):
        os.pwrite(descriptor, record, place(me.rank, i) * size)
    with me.timed():
        os.fsync(descriptor)
        os.close(descriptor)


def share_file(me: Member, size: int, count: int | None, place: Callable[[int, int], int]) -> None:
    me.provide(files=["file"])
    write_records(me, "file", size, count, place)
    with open("file", "rb") as file:
        for i in range(0, me.team.progress[me.neighbour], 7):
            found = os.pread(file.fileno(), size, place(me.neighbour, i) * size)
            expect(found, bytes([me.neighbour + 1]) * size, f"record {i} of process {me.neighbour}")


def strided_file(me: Member) -> None:
    share_file(me, RECORD, None, lambda rank, i: i * me.team.size + rank)


def checkpoint(me: Member) -> None:
    share_file(me, MIB, 128, lambda rank, i: rank * 128 + i)


def checkpoint_apart(me: Member) -> None:
    put(me.rank, b"")
    write_records(me, str(me.rank), MIB, 128, lambda _, i: i)


Row = Callable[[Member], None]
SHARED_ROWS = (create_together, read_neighbours, remove_neighbours, array_job, build_cache, work_queue, watched,
               heartbeats, pipeline, shared_log, locked_counter, strided_file, checkpoint)
ROWS: dict[str, Row] = {row.__name__: row for row in (*SHARED_ROWS, create_apart, checkpoint_apart)}


def run_row(row: Row, folders: Sequence[Path], seconds: float, user: int) -> Outcome:
    """Runs `row` as `user` in `folders`, which are one empty directory seen through several mounts.

    Returns the steps of all processes, their mean time, and the slowest step. Raises Failed after a wrong result.
    """
    team, results = Team(len(folders)), FORK.SimpleQueue()

    def work(rank: int) -> None:
        member = Member(rank, team, seconds)
        try:
            os.chdir(folders[rank])
            become_for_good(user)
            row(member)
            results.put(member.outcome)
        except Exception as error:  # noqa: BLE001 (the parent reports it)
            results.put(f"{type(error).__name__}: {error}")
            team.barrier.abort()

    processes = [FORK.Process(target=work, args=(rank,), daemon=True) for rank in range(team.size)]
    for process in processes:
        process.start()
    parts = [results.get() for _ in processes]
    for process in processes:
        process.join()
    for part in parts:
        if isinstance(part, str):
            raise Failed(part)
    return Outcome(sum(part.steps for part in parts), sum(part.seconds for part in parts) / team.size,
                   max(part.slowest for part in parts))
