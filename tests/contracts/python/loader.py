"""Reads many small files in eight processes, as an ML data loader does, and kills a chunkserver: loader.py FILES.

$SHOAL_CONFIG names the cluster's configuration file, and $SHOAL_DIR its directory.
"""
from __future__ import annotations

import hashlib
import multiprocessing
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import servers
import shoal

WORKERS = 8


def content(number: int) -> bytes:
    return hashlib.sha256(str(number).encode()).digest() * 32


def path_of(number: int) -> str:
    return f"/loader/{number // 1000}/{number}"


def make(fs: shoal.FileSystem, number: int) -> None:
    with fs.open(path_of(number), "wb", buffering=0) as file:
        file.write(content(number))


def read(fs: shoal.FileSystem, numbers: range, begun: "multiprocessing.synchronize.Event") -> int:
    """Reads the files `numbers`, and returns how many have the right content. Sets `begun` after a tenth of them."""
    right = 0
    for number in numbers:
        with fs.open(path_of(number), "rb") as file:
            right += file.read() == content(number)
        if right == len(numbers) // 10:
            begun.set()
    return right


def work(fs: shoal.FileSystem, count: int, worker: int, begun: "multiprocessing.synchronize.Event",
         results: "multiprocessing.SimpleQueue[int]") -> None:
    results.put(read(fs, range(worker, count, WORKERS), begun))


def main() -> None:
    count = int(sys.argv[1])
    fs = shoal.FileSystem()
    for directory in range(count // 1000 + 1):
        fs.makedirs(f"/loader/{directory}")
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda number: make(fs, number), range(count)))
    # Half of the workers are forked, and inherit `fs`. The others are spawned, and get it by pickle.
    spawning = multiprocessing.get_context("spawn")  # its events and queues work in both forked and spawned processes
    begun, results, workers = spawning.Event(), spawning.SimpleQueue(), []
    start = time.monotonic()
    for worker in range(WORKERS):
        context: Any = multiprocessing.get_context("fork" if worker % 2 else "spawn")
        workers.append(context.Process(target=work, args=(fs, count, worker, begun, results)))
        workers[-1].start()
    assert begun.wait(300)
    servers.kill(1)
    for process in workers:
        process.join()
        assert process.exitcode == 0, process
    right = sum(results.get() for _ in workers)
    assert right == count, f"{count - right} files are wrong"
    print(f"{count} files read by {WORKERS} processes, {count / (time.monotonic() - start):.0f} a second")
    fs.rmtree("/loader")
    servers.start()


if __name__ == "__main__":
    main()
