#!/usr/bin/env python3
"""Writes, syncs, reads and checks files of SIZE bytes until the file STOP exists: worker.py DIR STOP SIZE

Then it prints a JSON object with the number of files written, and its longest step. Any error ends it.
"""
import json
import os
import random
import sys
import time


def content(number: int, size: int) -> bytes:
    return random.Random(number).randbytes(size)


def main() -> None:
    directory, stop, size = sys.argv[1], sys.argv[2], int(sys.argv[3])
    os.makedirs(directory, exist_ok=True)
    longest, what, count = 0.0, "", 0
    choose = random.Random(0)
    while not os.path.exists(stop):
        begin = time.monotonic()
        if count % 2 == 0 or count < 4:
            step = f"write {count}"
            with open(f"{directory}/{count}", "wb") as file:
                file.write(content(count, size))
                file.flush()
                os.fsync(file.fileno())
            count += 1
        else:
            other = choose.randrange(count)
            step = f"read {other}"
            with open(f"{directory}/{other}", "rb") as file:
                # Drop the cached pages, so that the read goes to the cluster.
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                assert file.read() == content(other, size), f"{directory}/{other} is not what was written"
            if choose.random() < 0.5:
                count += 1
                with open(f"{directory}/{count - 1}", "wb") as file:
                    file.write(content(count - 1, size))
        took = time.monotonic() - begin
        if took > longest:
            longest, what = took, step
    print(json.dumps({"files": count, "longest_seconds": round(longest, 2), "longest": what}))


if __name__ == "__main__":
    main()
