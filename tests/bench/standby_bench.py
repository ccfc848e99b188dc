#!/usr/bin/env -S PYTHONPATH=tests python3
"""Measures standby metaservers on this machine: standby_bench.py BUILD take-over|cost|join [--rounds N] [--files N]

take-over  the time from kill -9 or SIGSTOP of the primary, or from `meta switch-to`, until an fsync returns
cost       the rate of creates, renames and synced creates, alternately with two standbys and with none
join       the time for an empty metaserver to catch up with --files files, under load; needs the target make_up_files
"""
import argparse
import contextlib
import multiprocessing
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

from bench_cluster import BenchCluster, builds_of, running
from bench_parts import scratch

PROCESSES = 4


def standby_of(cluster: BenchCluster) -> str:
    return "metaserver-3" if cluster.standbys()["primary"] == "metaserver-2" else "metaserver-2"


@contextlib.contextmanager
def cluster_of(build: pathlib.Path, metaservers: int, files: int = 0) -> Iterator[BenchCluster]:
    """Runs a cluster with `files` synthetic files. One chunkserver is enough, since no workload writes file data."""
    with scratch() as own:
        if files:
            subprocess.run([build / "bin/make_up_files", own / "c/metaserver", str(files)], check=True)
        with running(builds_of([f"{build}/bin"])[0], own / "c", single=True, metaservers=metaservers) as cluster:
            yield cluster


def make_synced(path: pathlib.Path) -> None:
    fd = os.open(path, os.O_CREAT | os.O_WRONLY)
    os.fsync(fd)
    os.close(fd)


def take_over(build: pathlib.Path, rounds: int) -> None:
    with cluster_of(build, 3) as cluster:
        for fault in ("kill -9", "SIGSTOP", "switch-to"):
            took = []
            for number in range(rounds):
                pid, standby = cluster.pid(cluster.standbys()["primary"]), standby_of(cluster)
                make_synced(cluster.mnt / "before")
                begin = time.monotonic()
                if fault == "switch-to":
                    cluster.run("meta", "switch-to", standby)
                else:
                    os.kill(pid, signal.SIGKILL if fault == "kill -9" else signal.SIGSTOP)
                make_synced(cluster.mnt / f"{fault}-{number}")
                took.append(time.monotonic() - begin)
                if fault == "SIGSTOP":
                    os.kill(pid, signal.SIGCONT)
                cluster.dev("start")
            print(f"{fault}: median {statistics.median(took):.2f} s, worst {max(took):.2f} s of {rounds}", flush=True)


def create(folder: pathlib.Path, count: int) -> None:
    for i in range(count):
        os.close(os.open(f"{folder}/{i}", os.O_CREAT | os.O_WRONLY))


def rename(folder: pathlib.Path, count: int) -> None:
    for i in range(count):
        os.rename(f"{folder}/{i}", f"{folder}/renamed-{i}")


def create_synced(folder: pathlib.Path, count: int) -> None:
    for i in range(count):
        make_synced(folder / f"synced-{i}")


def rate(work: Callable[[pathlib.Path, int], None], folders: list[pathlib.Path], count: int) -> float:
    """Runs `work` in all folders in parallel. Returns operations per second, timed until a final fsync returns."""
    begin = time.monotonic()
    with multiprocessing.Pool(PROCESSES) as pool:
        pool.starmap(work, [(folder, count) for folder in folders])
    make_synced(folders[0] / "end")
    return len(folders) * count / (time.monotonic() - begin)


def folders_in(parent: pathlib.Path, count: int) -> list[pathlib.Path]:
    folders = [parent / str(i) for i in range(count)]
    for folder in folders:
        folder.mkdir(parents=True)
    return folders


def cost(build: pathlib.Path, rounds: int) -> None:
    rows = [("create, 1 process", create, 1, 8000), ("rename, 1 process", rename, 1, 8000),
            ("create, 4 processes", create, PROCESSES, 3000), ("rename, 4 processes", rename, PROCESSES, 3000),
            ("create and fsync, 1 process", create_synced, 1, 500)]
    rates: dict[str, list[dict[int, float]]] = {name: [{} for _ in range(rounds)] for name, *_ in rows}
    with cluster_of(build, 1) as alone, cluster_of(build, 3) as three:
        for number in range(rounds):
            for count, cluster in [(1, alone), (3, three)][::-1 if number % 2 else 1]:
                made = {n: folders_in(cluster.mnt / f"{number}-{n}", n) for n in (1, PROCESSES)}
                for name, work, processes, files in rows:
                    rates[name][number][count] = rate(work, made[processes], files)
    for name, all_rounds in rates.items():
        one, several = (statistics.median(each[count] for each in all_rounds) for count in (1, 3))
        ratio = statistics.median(each[3] / each[1] for each in all_rounds)
        print(f"{name}: {one:.0f}/s alone, {several:.0f}/s with two standbys, ratio {ratio:.2f}")


def join(build: pathlib.Path, files: int) -> None:
    with cluster_of(build, 3, files) as cluster:
        name = standby_of(cluster)
        os.kill(cluster.pid(name), signal.SIGKILL)
        size = sum(file.stat().st_size for file in (cluster.folder / name / "db").iterdir())
        shutil.rmtree(cluster.folder / name)
        joined = threading.Event()
        waits: list[float] = []

        def work() -> None:
            while not joined.is_set():
                before = time.monotonic()
                make_synced(cluster.mnt / f"meanwhile-{len(waits)}")
                waits.append(time.monotonic() - before)

        make_synced(cluster.mnt / "without-it")
        worker = threading.Thread(target=work)
        worker.start()
        begin = time.monotonic()
        cluster.dev("start")
        joined.set()
        worker.join()
        print(f"{files} files, {size >> 20} MiB: in sync and with a vote after {time.monotonic() - begin:.1f} s; "
              f"meanwhile {len(waits)} synced creates, the longest {max(waits):.2f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("what", choices=["take-over", "cost", "join"])
    parser.add_argument("--rounds", type=int)
    parser.add_argument("--files", type=int, default=1_000_000)
    options = parser.parse_args()
    build = options.build.resolve()
    if options.what == "take-over":
        take_over(build, options.rounds or 50)
    elif options.what == "cost":
        cost(build, options.rounds or 5)
    else:
        join(build, options.files)


if __name__ == "__main__":
    multiprocessing.set_start_method("fork")  # as tools/bench does
    main()
