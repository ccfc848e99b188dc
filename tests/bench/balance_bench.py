#!/usr/bin/env -S PYTHONPATH=tests python3
"""How well rebalancing and repair do. Fills 3 chunkservers with files, and then

 grow     adds 2 empty servers,
 drain    adds 2 empty servers, and drains one of the first,
 repair   adds 2 empty servers, and kills one of the first.

It reports the speed, and the error of the time left that was told at 25 % and at 50 %. Of moves, it also reports the
bytes against the least possible, and the speed against a rate that is set. Meanwhile runs one of these loads:

 light    small reads and writes, and `shoal fsck` all the time, which must find no file short of copies during moves
 busy     a reader and a writer as fast as they can; it reports the share of their speed that they keep
 none
"""
import argparse
import collections
import json
import os
import random
import signal
import sys
import threading
import time

from bench_cluster import builds_of, running, set_line
from bench_parts import Failed, scratch

GRACE = 20  # seconds: writes go on without the dead server, and are measured, before its repair begins
ALONE = 8   # seconds for which busy clients are measured alone


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", default="build/bin")
    parser.add_argument("--dir", default="")
    parser.add_argument("--event", choices=["grow", "drain", "repair"], default="grow")
    parser.add_argument("--load", choices=["light", "busy", "none"], default="light")
    parser.add_argument("--sizes", choices=["mixed", "large", "small"], default="mixed", help="large: 12 MiB; small: 4 KiB")
    parser.add_argument("--files", type=int, help="default: 3000 mixed, 150 large or 30000 small ones")
    parser.add_argument("--rate", default="auto", help="of moves, such as 16MiB/s")
    parser.add_argument("--capacity", default="4GiB")
    options = parser.parse_args()
    options.files = options.files or {"mixed": 3000, "large": 150, "small": 30000}[options.sizes]
    return options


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


def fill(cluster, count, sizes):
    rng = random.Random(1)
    block = os.urandom(12 << 20)
    total = 0
    for i in range(count):
        if i % 500 == 0:
            os.mkdir("%s/%d" % (cluster.mnt, i // 500))
        size = size_of(i, rng) if sizes == "mixed" else len(block) if sizes == "large" else 4096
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


class Busy:
    """A reader of the files and a writer of synced ones, in a thread each."""

    def __init__(self, cluster, files):
        self.mnt, self.files, self.stop = cluster.mnt, files, False
        self.done = {"read": 0, "write": 0}
        self.threads = [threading.Thread(target=work) for work in (self.read, self.write)]

    def read(self):
        rng = random.Random(3)
        while not self.stop:
            i = rng.randrange(self.files)
            with open("%s/%d/%d" % (self.mnt, i // 500, i), "rb", buffering=0) as f:
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                while piece := f.read(1 << 20):
                    self.done["read"] += len(piece)

    def write(self):
        block = os.urandom(4 << 20)
        with open("%s/busy" % self.mnt, "wb", buffering=0) as f:
            while not self.stop:
                os.pwrite(f.fileno(), block, self.done["write"] % (64 << 20))
                os.fsync(f.fileno())
                self.done["write"] += len(block)

    def start(self):
        for thread in self.threads:
            thread.start()

    def join(self):
        for thread in self.threads:
            thread.join()


def sample_moves(cluster):
    """Whether work goes on, whether it is over, and what is told of it."""
    status = ask(cluster, "rebalance", "status")
    return status.get("state") == "moving", status.get("settled"), status


def sample_repair(cluster):
    status = ask(cluster, "status")
    recovery = status.get("recovery", {})
    told = {"moved_chunks": recovery.get("chunks_done", 0), "seconds_left": recovery.get("left_seconds"),
            "healing": status.get("healing")}
    return recovery.get("chunks_left", 0) > 0, status.get("complete") and status.get("chunks_short") == 0, told


def watch(cluster, sample, done):
    """Samples of (seconds, status) while work goes on, how long that was, the last status, and what `done` rose by."""
    samples, working, meanwhile = [], 0.0, collections.Counter()
    begin = last = time.monotonic()
    before = dict(done)
    while time.monotonic() - begin < 3600:
        goes_on, over, status = sample(cluster)
        now, after = time.monotonic(), dict(done)
        if goes_on:
            working += now - last
            meanwhile.update({name: after[name] - before[name] for name in after})
            samples.append((working, status))
        elif samples and over:
            return samples, working, status, meanwhile
        elif not samples and now - begin > 3 * GRACE:
            raise Failed("nothing was seen to move: use more --files")
        last, before = now, after
        time.sleep(0.25)
    raise Failed("it did not end within an hour")


def forecasts(samples, took):
    """What was told first after a quarter and after half of the time, against what it then took."""
    result = {}
    for name, part in ("quarter", 0.25), ("half", 0.5):
        for at, status in samples:
            if part * took <= at < took and status.get("seconds_left") is not None:
                told, rest = status["seconds_left"], took - at
                result[f"at_{name}"] = {"told_seconds": told, "took_seconds": round(rest, 1),
                                        "error": round(abs(told - rest) / rest, 3)}
                break
    return result


def moves(samples, took, last):
    moved, first = last["moved_bytes"], samples[0][1]
    limits = collections.Counter(s[1]["limited_by"].split(":")[-1].strip().split(" of ")[0] for s in samples)
    result = {"moved_bytes": moved, "moved_chunks": last["moved_chunks"], "least_bytes": last["least_bytes"],
              "moved_to_least": round(moved / last["least_bytes"], 3), "bytes_per_second": int(moved / took),
              "limited_by": dict(limits), "farthest_points": last["farthest_points"], "failed_moves": last["failed_moves"]}
    if not first.get("automatic_rate"):
        most = max(max(server["in_left_bytes"], server["out_left_bytes"]) for server in first["servers"])
        result["speed_to_rate"] = round(most / first["left_bytes"] * moved / took / first["rate_bytes_per_second"], 3)
    return result


def prepare(cluster, options):
    """All but the start of the work. Gives the bytes of the files."""
    if options.event == "repair":
        cluster.dev("stop")
        set_line(cluster.folder / "etc/metaserver.conf", f"grace={GRACE}s")
        cluster.dev("start")
    total = fill(cluster, options.files, options.sizes)
    cluster.run("sync")
    if options.rate != "auto":
        cluster.run("rebalance", "set", "--rate", options.rate)
    cluster.run("rebalance", "stop")
    for _ in range(2):
        cluster.dev("add-chunkserver")
    if options.event == "drain":
        cluster.run("rebalance", "set", "--threshold", "50")
        cluster.run("drain", "chunkserver-1")
    if options.event == "repair":
        cluster.stop("chunkserver-1", how=signal.SIGKILL)
    return total


def main():
    options = parse()
    (build,) = builds_of([options.bin])
    repair = options.event == "repair"
    with scratch(options.dir or None) as own, running(build, own / "c", "--capacity", options.capacity) as cluster:
        result = {"files": options.files, "file_bytes": prepare(cluster, options)}
        work, busy = Work(cluster, options.files), Busy(cluster, options.files)
        loads = {"light": [work], "busy": [busy], "none": []}[options.load]
        for load in loads:
            load.start()
        try:
            alone = {}
            if options.load == "busy":
                time.sleep(4)
                before, begin = dict(busy.done), time.monotonic()
                while time.monotonic() - begin < ALONE:  # asking costs the same as later
                    (sample_repair if repair else sample_moves)(cluster)
                    time.sleep(0.25)
                alone = {name: (busy.done[name] - before[name]) / (time.monotonic() - begin) for name in before}
            if not repair:
                cluster.run("rebalance", "start")
            samples, took, last, meanwhile = watch(cluster, sample_repair if repair else sample_moves, busy.done)
        finally:
            for load in loads:
                load.stop = True
                load.join()
        result |= {"seconds": round(took, 1), **forecasts(samples, took)}
        result |= {"healing_afterwards": last["healing"]} if repair else moves(samples, took, last)
        for name, speed in alone.items():
            result[f"{name}_alone_bytes_per_second"] = int(speed)
            result[f"{name}_share"] = round(meanwhile[name] / took / max(speed, 1), 2)
        if options.load == "light":
            result |= {"fsck_samples": work.samples, "short_files": work.short, "calls": work.calls,
                       "worst_call_seconds": round(work.worst, 3)}
        print(json.dumps(result, indent=2))
        return 0 if repair or work.short == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
