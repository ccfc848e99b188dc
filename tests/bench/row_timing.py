"""How a row of `tools/bench run` or `apps` is timed: its passes, its barrier, cold caches and workers."""
import argparse
import contextlib
import math
import multiprocessing
import multiprocessing.heap  # these three now: the user of --real may not be able to read Python's own files
import multiprocessing.popen_fork
import multiprocessing.synchronize
import os
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from barriers import Barrier, of_command
from bench_parts import USER, Failed, acting_as, fio_report

Action = Callable[[str], object]


@dataclass(frozen=True)
class Side:
    """A directory to measure."""
    name: str
    folder: str
    barrier: Barrier | str | None = None  # a string is a shell command
    make_cold: Callable[[], object] | None = None  # empties the caches that the file system has besides the kernel's


def machine_counts() -> Counter[str]:
    """Ticks of processor time, and context switches."""
    lines = dict(line.split(None, 1) for line in Path("/proc/stat").read_text().splitlines())
    user, nice, system, _, _, interrupts, soft = map(int, lines["cpu"].split()[:7])
    return Counter(ticks=user + nice + system + interrupts + soft, switches=int(lines["ctxt"]))


class Stopwatch:
    """Seconds inside a `with`."""

    def __enter__(self) -> "Stopwatch":
        self.start = time.perf_counter()
        return self

    def __exit__(self, *unused: object) -> None:
        self.seconds = time.perf_counter() - self.start


class Workload:
    """One round of rows in one directory. A subclass has the rows.

    row_NAME makes one pass and returns its rate. again_NAME, where there is one, prepares another pass, off the clock.
    """
    UNITS: dict[str, str]  # of the rows, in the order in which they run

    def __init__(self, side: Side, options: argparse.Namespace) -> None:
        quick = options.quick
        self.folder, self.make_cold = side.folder, side.make_cold
        self.barrier = of_command(side.barrier) if isinstance(side.barrier, str) else side.barrier
        self.synced = int(not getattr(options, "unsynced", False))
        self.user = USER if getattr(options, "real", False) else None
        self.big_mib = options.mib or (256 if quick else 1024)
        self.random_size = "%dM" % min(self.big_mib, 256)
        self.seconds = options.seconds or (5 if quick else 10)
        self.count: int = options.files or (1000 if quick else 4000)
        self.most_entries = options.files or math.inf
        self.least_seconds = options.seconds or (0 if quick else 3)
        self.timed = 0.0  # seconds on the clock in this pass
        self.cost = Counter[str]()  # machine_counts() of those seconds

    def close(self) -> None:
        """Removes what the rows have made outside the directory."""

    def rate(self, name: str) -> tuple[float, float, float]:
        """The rate, and each unit's seconds of processor and switches, over enough passes to fill least_seconds."""
        amount, seconds, cost = 0.0, 0.0, Counter[str]()
        while True:
            self.reset_clock()
            rate = getattr(self, "row_" + name)()
            amount += rate * self.timed
            seconds += self.timed
            cost += self.cost
            if seconds >= self.least_seconds:
                return amount / seconds, cost["ticks"] / os.sysconf("SC_CLK_TCK") / amount, cost["switches"] / amount
            if hasattr(self, "again_" + name):
                getattr(self, "again_" + name)()
                self.settle()

    def reset_clock(self) -> None:
        self.timed, self.cost = 0, Counter()

    @contextlib.contextmanager
    def clock(self) -> Iterator[Stopwatch]:
        before = machine_counts()
        with Stopwatch() as watch:
            yield watch
        self.cost += machine_counts() - before
        self.timed += watch.seconds

    def set_aside(self, name: str) -> None:
        """Frees the name. Removing the files would leave the servers work to do during the next pass."""
        os.rename(self.path(name), self.path("%s-%d" % (name, time.monotonic_ns())))

    def path(self, *parts: str) -> str:
        return os.path.join(self.folder, *parts)

    def as_user(self) -> contextlib.AbstractContextManager[None]:
        return acting_as(self.user) if self.user else contextlib.nullcontext()

    def as_root(self) -> contextlib.AbstractContextManager[None]:
        return acting_as(0) if self.user else contextlib.nullcontext()

    def settle(self) -> None:
        if self.barrier:
            with self.as_root():  # the user may not reach the program
                self.barrier()

    def forget_data(self) -> None:
        """fio itself drops the kernel's pages of its file."""
        if self.make_cold:
            with self.as_root():
                self.make_cold()

    def forget_names(self) -> None:
        if self.make_cold:
            self.forget_data()
            return
        os.sync()
        with contextlib.suppress(OSError):  # not root: names stay warm
            Path("/proc/sys/vm/drop_caches").write_text("2\n")

    def fio(self, path: str, **settings: str | int) -> tuple[float, float]:
        """One job of fio; (MiB/s, operations/s) over the job's whole time, with the barrier if it writes."""
        command = ["fio", "--name=job", "--filename=" + path, "--output-format=json", "--invalidate=1",
                   "--group_reporting", "--ioengine=psync", "--thread"]
        command += ["--%s=%s" % item for item in settings.items()]
        before = machine_counts()
        done = subprocess.run(command, capture_output=True, text=True, cwd="/", timeout=900)
        self.cost += machine_counts() - before
        if done.returncode:
            raise Failed("fio: " + (done.stderr or done.stdout).strip()[-200:])
        job, side = fio_report(done.stdout)
        seconds = max(job["job_runtime"] / 1000 / int(settings.get("numjobs", 1)), 1e-6)
        self.timed += seconds
        if job["write"]["io_bytes"]:
            with self.clock() as watch:
                self.settle()
            seconds += watch.seconds
        return side["io_bytes"] / 2 ** 20 / seconds, side["total_ios"] / seconds

    def spread(self, workers: int, function: Action, items: list[str]) -> float:
        """Calls function(item) for all items in `workers` processes that start together; seconds of the slowest."""
        start = multiprocessing.Barrier(workers + 1)

        def work(mine: list[str]) -> None:
            if self.user:  # a mount reads /proc for each request of a process that could become root again
                os.setresuid(self.user, self.user, self.user)
            start.wait()
            try:
                for item in mine:
                    function(item)
            except OSError as error:
                sys.exit("bench: %s" % error)

        processes = [multiprocessing.Process(target=work, args=(items[k::workers],)) for k in range(workers)]
        for process in processes:
            process.start()
        start.wait()
        with self.clock() as watch:
            for process in processes:
                process.join()
        if any(process.exitcode for process in processes):
            raise Failed("a worker failed")
        return watch.seconds

    def names(self, folder: str, count: int) -> list[str]:
        os.makedirs(self.path(folder), exist_ok=True)
        return [self.path(folder, "f%06d" % i) for i in range(count)]

    def writing(self, workers: int, function: Action, items: list[str]) -> float:
        """Items per second, the barrier included."""
        seconds = self.spread(workers, function, items)
        with self.clock() as watch:
            self.settle()
        return len(items) / (seconds + watch.seconds)
