#!/usr/bin/env -S PYTHONPATH=tests python3
"""How well rebalancing does: fills 3 chunkservers with files of mixed sizes, adds 2 empty ones, and reports

 - the bytes moved against the least possible,
 - the speed against the rate that was set,
 - the error of the time left that was told at 25 %,
 - whether `shoal fsck` ever found a file short of copies (asked all the time, while files are written and read).

Usage: balance_bench.py [--bin build/bin] [--dir DIR] [--files N] [--rate 16MiB/s] [--capacity 4GiB]
"""
import argparse
import collections
import json
import os
import random
import sys
import threading
import time

from bench_cluster import builds_of, running
from bench_parts import scratch


def parse():
    parser = argparse.ArgumentParser()
    parser.add_argument("--bin", default="build/bin")
    parser.add_argument("--dir", default="")
    parser.add_argument("--files", type=int, default=3000)
    parser.add_argument("--rate", default="16MiB/s")
    parser.add_argument("--capacity", default="4GiB")
    return parser.parse_args()


def ask(cluster, *arguments):
    try:
        return json.JSONDecoder().raw_decode(cluster.shoal(*arguments, "--json").stdout)[0]
    except json.JSONDecodeError:
        return {}


def size_of(i, rng):
    """Most files are small, most bytes are in large ones."""
    if i % 20 == 0:
        return rng.randrange(1 << 20, 12 << 20)
    return rng.randrange(1 << 16, 1 << 20) if i % 4 == 0 else rng.randrange(100, 1 << 16)


def fill(cluster, count):
    rng = random.Random(1)
    block = os.urandom(12 << 20)
    total = 0
    for i in range(count):
        if i % 500 == 0:
            os.mkdir("%s/%d" % (cluster.mnt, i // 500))
        size = size_of(i, rng)
        with open("%s/%d/%d" % (cluster.mnt, i // 500, i), "wb") as f:
            f.write(block[:size])
        total += size
    return total


class Work(threading.Thread):
    """Reads and writes files, and asks fsck, until it is told to stop."""

    def __init__(self, cluster, files):
        super().__init__()
        self.cluster, self.files, self.stop = cluster, files, False
        self.short, self.samples, self.calls, self.worst = 0, 0, 0, 0.0

    def run(self):
        rng = random.Random(2)
        while not self.stop:
            states = ask(self.cluster, "fsck").get("files_by_state", {})
            self.samples += bool(states)
            self.short += sum(states.get(s, 0) for s in ("short", "short_one_rack", "short_one_server", "unavailable", "lost"))
            for _ in range(50):
                i = rng.randrange(self.files)
                begin = time.monotonic()
                with open("%s/%d/%d" % (self.cluster.mnt, i // 500, i), "rb") as f:
                    f.read(1 << 16)
                with open("%s/new-%d" % (self.cluster.mnt, rng.randrange(100)), "wb") as f:
                    f.write(b"x" * 4096)
                self.worst = max(self.worst, time.monotonic() - begin)
                self.calls += 1
                time.sleep(0.005)


def watch(cluster):
    """Samples of (seconds, status) while something moves, how long that was, and the status when nothing is left to do."""
    samples, moving, last = [], 0.0, time.monotonic()
    while True:
        status = ask(cluster, "rebalance", "status")
        now = time.monotonic()
        if status.get("state") == "moving":
            moving += now - last
            samples.append((moving, status))
        elif samples and status.get("settled"):
            return samples, moving, status
        last = now
        time.sleep(0.25)


def main():
    options = parse()
    (build,) = builds_of([options.bin])
    with scratch(options.dir or None) as own, running(build, own / "c", "--capacity", options.capacity) as cluster:
        total = fill(cluster, options.files)
        cluster.run("rebalance", "set", "--rate", options.rate)
        cluster.run("rebalance", "stop")
        for _ in range(2):
            cluster.dev("add-chunkserver")
        work = Work(cluster, options.files)
        work.start()
        cluster.run("rebalance", "start")
        samples, took, last = watch(cluster)
        work.stop = True
        work.join()
        first = samples[0][1]
        moved = last["moved_bytes"]
        rate = first["rate_bytes_per_second"] * 2  # two servers take
        quarter = next(s for s in samples if s[1]["moved_bytes"] >= moved / 4 and "seconds_left" in s[1])
        limits = collections.Counter(s[1]["limited_by"].split(":")[-1].strip().split(" of ")[0] for s in samples)
        told, rest = quarter[1]["seconds_left"], took - quarter[0]
        result = {"files": options.files, "file_bytes": total, "moved_bytes": moved, "least_bytes": last["least_bytes"],
                  "moved_to_least": round(moved / last["least_bytes"], 3), "seconds": round(took, 1),
                  "bytes_per_second": int(moved / took), "speed_to_rate": round(moved / took / rate, 3), "limited_by": dict(limits),
                  "eta_at_quarter_seconds": told, "took_from_quarter_seconds": round(rest, 1),
                  "eta_error": round(abs(told - rest) / rest, 3), "farthest_points": last["farthest_points"],
                  "failed_moves": last["failed_moves"], "fsck_samples": work.samples, "short_files": work.short,
                  "calls": work.calls, "worst_call_seconds": round(work.worst, 3)}
        print(json.dumps(result, indent=2))
        return 0 if work.short == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
