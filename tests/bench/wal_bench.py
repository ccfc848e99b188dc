#!/usr/bin/env -S PYTHONPATH=tests python3
"""Measures commits per second to one SQLite database in WAL mode, from one mount and from three: wal_bench.py PROGRAMS

Each mount has one writer. The cluster has three chunkservers on this machine's disk.
"""

import concurrent.futures
import pathlib
import statistics
import sys
import time

from support import wal
from support.cluster_site import Site

SECONDS, ROUNDS = 4, 3


def commit_for_a_while(path: pathlib.Path, synchronous: str) -> float:
    db, commits, begin = wal.connect(path, synchronous), 0, time.monotonic()
    while time.monotonic() < begin + SECONDS:
        db.execute("insert into rows values (randomblob(100))")
        commits += 1
    rate = commits / (time.monotonic() - begin)
    db.close()
    return rate


def measure(folders: list[pathlib.Path], name: str, synchronous: str) -> float:
    wal.create(folders[0] / name, "rows (filler)")
    with concurrent.futures.ProcessPoolExecutor(len(folders)) as pool:
        return sum(pool.map(commit_for_a_while, [folder / name for folder in folders], [synchronous] * len(folders)))


def main() -> None:
    with Site(3, programs=pathlib.Path(sys.argv[1]).resolve()) as site:
        mounts = [site.new_mount("-o", "nosharecache") for _ in range(3)]
        for synchronous in "full", "normal":
            for label, folders in ("the local disk", [site.top]), ("one mount", mounts[:1]), ("three mounts", mounts):
                rates = [measure(folders, f"{synchronous}-{len(folders)}-{n}", synchronous) for n in range(ROUNDS)]
                print(f"synchronous={synchronous:6} {label:14} {statistics.median(rates):7.0f} commits/s")


if __name__ == "__main__":
    main()
