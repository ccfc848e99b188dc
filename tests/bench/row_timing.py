"""Times a workload of `tools/bench run` or `apps`: repeats it, syncs at its end, drops caches and starts workers."""
import argparse
import contextlib
import math
import multiprocessing
# Import the next three modules now: with --real, the unprivileged user may be unable to read Python's library later.
import multiprocessing.heap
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
    barrier: Barrier | str | None = None  # the sync that ends a write workload; a string is a shell command
    make_cold: Callable[[], object] | None = None  # empties the file system's own caches, in its client and its servers


def machine_counts() -> Counter[str]:
    """Returns the whole machine's busy processor ticks and context switches since boot."""
    lines = dict(line.split(None, 1) for line in Path("/proc/stat").read_text().splitlines())
    user, nice, system, _, _, interrupts, soft = map(int, lines["cpu"].split()[:7])
    return Counter(ticks=user + nice + system + interrupts + soft, switches=int(lines["ctxt"]))


class Stopwatch:
    """Measures the duration of a `with` block, and stores it in `seconds`."""

    def __enter__(self) -> "Stopwatch":
        self.start = time.perf_counter()
        return self

    def __exit__(self, *unused: object) -> None:
        self.seconds = time.perf_counter() - self.start


class Workload:
    """Runs one round of workloads ("rows") in one directory. A subclass defines the workloads.

    Its method row_NAME makes one pass and returns the rate. An optional again_NAME prepares another pass, and is not
    timed.
    """
    UNITS: dict[str, str]  # the unit of each workload, by name, in the order in which they run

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
        self.timed = 0.0  # the timed seconds of the current pass
        self.cost = Counter[str]()  # the machine's processor ticks and context switches during the timed seconds

    def close(self) -> None:
        """Removes any files that the workloads have created outside the measured directory."""

    def rate(self, name: str) -> tuple[float, float, float]:
        """Repeats a workload until it has been timed for least_seconds.

        Returns its rate, and the machine's processor seconds and context switches per unit of work.
        """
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
        """Renames `name` so that the next pass can reuse it. Deleting it would keep the servers busy during that pass.
        """
        os.rename(self.path(name), self.path("%s-%d" % (name, time.monotonic_ns())))

    def path(self, *parts: str) -> str:
        return os.path.join(self.folder, *parts)

    def as_user(self) -> contextlib.AbstractContextManager[None]:
        return acting_as(self.user) if self.user else contextlib.nullcontext()

    def as_root(self) -> contextlib.AbstractContextManager[None]:
        return acting_as(0) if self.user else contextlib.nullcontext()

    def settle(self) -> None:
        if self.barrier:
            with self.as_root():  # the unprivileged user may have no access to the barrier's program or path
                self.barrier()

    def forget_data(self) -> None:
        """Empties the file system's own caches, if it has a way to. fio itself drops its file from the page cache."""
        if self.make_cold:
            with self.as_root():
                self.make_cold()

    def forget_names(self) -> None:
        if self.make_cold:
            self.forget_data()
            return
        os.sync()
        with contextlib.suppress(OSError):  # only root can drop the dentry and inode caches; otherwise they stay warm
            Path("/proc/sys/vm/drop_caches").write_text("2\n")

    def fio(self, path: str, **settings: str | int) -> tuple[float, float]:
        """Runs fio, and returns (MiB/s, operations/s). If it writes, the time includes the final sync (the barrier)."""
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
        """Calls function(item) for all items in `workers` processes that start together. Returns the elapsed seconds.
        """
        start = multiprocessing.Barrier(workers + 1)

        def work(mine: list[str]) -> None:
            # Give up root for good. For a process that could become root again, the mount reads /proc at every request,
            # which would distort the result.
            if self.user:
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
        """Calls `function` on all items in parallel, and returns items per second, including the final sync."""
        seconds = self.spread(workers, function, items)
        with self.clock() as watch:
            self.settle()
        return len(items) / (seconds + watch.seconds)
