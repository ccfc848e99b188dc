#!/usr/bin/env -S PYTHONPATH=tests python3
"""How fast several mounts share files, all on this machine:

 - from a write on one mount to its read on another, and back (median and 99th percentile of a round trip),
 - records appended to one file by many mounts at once (each must be there, whole, once),
 - how often a lock goes from one mount to the other and back,
 - files that two mounts make, look at and remove in one directory.

Usage: mounts_bench.py [--bin build/bin] [--mounts 8] [--seconds 5]
"""
import argparse
import contextlib
import fcntl
import json
import multiprocessing
import os
import statistics
import sys
import time

from bench_cluster import builds_of, running
from bench_parts import scratch

RECORD = 64  # bytes


def ping_pong(mounts, seconds):
    """Each writes what the other has to read, by turns."""
    fds = [os.open(m + "/ball", os.O_RDWR | os.O_CREAT, 0o644) for m in mounts[:2]]
    took, wrong, n = [], 0, 0
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        begin = time.monotonic()
        for writer, reader in ((0, 1), (1, 0)):
            n += 1
            os.pwrite(fds[writer], b"%016d" % n, 0)
            wrong += int(os.pread(fds[reader], 16, 0)) != n
        took.append((time.monotonic() - begin) * 1e6)
    for fd in fds:
        os.close(fd)
    took.sort()
    return {"round_trips": len(took), "stale_reads": wrong, "median_microseconds": round(statistics.median(took)),
            "p99_microseconds": round(took[len(took) * 99 // 100])}


def append(path, who, seconds, counts):
    fd = os.open(path, os.O_WRONLY | os.O_APPEND)
    end, n = time.monotonic() + seconds, 0
    while time.monotonic() < end:
        os.write(fd, (b"%d %d" % (who, n)).ljust(RECORD - 1) + b"\n")
        n += 1
    os.close(fd)
    counts.put(n)


def appends(mounts, seconds):
    open(mounts[0] + "/log", "w").close()
    counts = multiprocessing.Queue()
    workers = [multiprocessing.Process(target=append, args=(m + "/log", i, seconds, counts)) for i, m in enumerate(mounts)]
    for worker in workers:
        worker.start()
    total = sum(counts.get() for _ in workers)
    for worker in workers:
        worker.join()
    with open(mounts[0] + "/log", "rb") as log:
        records = log.read().split(b"\n")[:-1]
    whole = {r for r in records if len(r) == RECORD - 1}
    return {"mounts": len(mounts), "records_per_second": round(total / seconds), "lost_or_torn": total - len(whole)}


def hand_over(path, seconds, counts):
    fd = os.open(path, os.O_RDWR)
    end, taken, last = time.monotonic() + seconds, 0, None
    while time.monotonic() < end:
        fcntl.flock(fd, fcntl.LOCK_EX)
        holder = os.pread(fd, 8, 0)
        taken += holder != last
        last = b"%08d" % os.getpid()
        os.pwrite(fd, last, 0)
        fcntl.flock(fd, fcntl.LOCK_UN)
    os.close(fd)
    counts.put(taken)


def locks(mounts, seconds):
    with open(mounts[0] + "/lock", "w") as f:
        f.write("0" * 8)
    counts = multiprocessing.Queue()
    workers = [multiprocessing.Process(target=hand_over, args=(m + "/lock", seconds, counts)) for m in mounts[:2]]
    for worker in workers:
        worker.start()
    total = sum(counts.get() for _ in workers)
    for worker in workers:
        worker.join()
    return {"hand_overs_per_second": round(total / seconds)}


def churn(folder: str, seconds: float, counts: "multiprocessing.Queue[int]") -> None:
    end, made = time.monotonic() + seconds, 0
    while time.monotonic() < end:
        with open(f"{folder}/{os.getpid()}-{made}", "wb") as file:
            file.write(b"x")
        os.stat(f"{folder}/{os.getpid()}-{made // 2}")
        if made % 2:
            os.unlink(f"{folder}/{os.getpid()}-{made // 2}")
        made += 1
    counts.put(made)


def one_directory(mounts: list[str], seconds: float) -> dict[str, int]:
    os.mkdir(mounts[0] + "/shared")
    counts: "multiprocessing.Queue[int]" = multiprocessing.Queue()
    workers = [multiprocessing.Process(target=churn, args=(m + "/shared", seconds, counts)) for m in mounts[:2]]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    return {"files_per_second": round(sum(counts.get(timeout=1) for _ in workers) / seconds)}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", default="build/bin")
    parser.add_argument("--mounts", type=int, default=8)
    parser.add_argument("--seconds", type=float, default=5)
    options = parser.parse_args()
    with scratch() as own, running(builds_of([options.bin])[0], own / "c") as cluster, contextlib.ExitStack() as stack:
        others = [stack.enter_context(cluster.another_mount(own / f"mnt{i}")) for i in range(1, options.mounts)]
        mounts = [str(mount) for mount in (cluster.mnt, *others)]
        result = {"ping_pong": ping_pong(mounts, options.seconds), "append": appends(mounts, options.seconds),
                  "lock": locks(mounts, options.seconds), "one_directory": one_directory(mounts, options.seconds)}
    print(json.dumps(result, indent=2))
    return 1 if result["ping_pong"]["stale_reads"] or result["append"]["lost_or_torn"] else 0


if __name__ == "__main__":
    multiprocessing.set_start_method("fork")  # as tools/bench does
    sys.exit(main())
