#!/usr/bin/env -S PYTHONPATH=tests python3
"""Times mkdir in a directory whose names another mount has cached: names_bench.py PROGRAMS

It runs once for a kernel that lets the mount expire cached names, and once imitating an older one, where they must time
out. Each figure is the median, and in parentheses the maximum, in milliseconds.
"""

import concurrent.futures
import pathlib
import statistics
import sys
import tempfile
import time
from collections.abc import Callable

from support.cluster_site import Site

MODES = {"expire": "", "time out": "mount:expiry"}
ROUNDS = 15


def timed_mkdir(path: pathlib.Path) -> float:
    begin = time.monotonic()
    path.mkdir()
    return (time.monotonic() - begin) * 1000


def use(directory: pathlib.Path, seconds: float) -> None:
    end = time.monotonic() + seconds
    while (directory / "used").exists() and time.monotonic() < end:
        pass


def after_one_use(a: pathlib.Path, b: pathlib.Path) -> float:
    use(a, 0)
    return timed_mkdir(b / "new")


def in_constant_use(a: pathlib.Path, b: pathlib.Path) -> float:
    use(a, 0.15)
    return timed_mkdir(b / "new")


def at_the_same_moment(a: pathlib.Path, b: pathlib.Path) -> float:
    for directory in (b, a):
        use(directory, 0)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return max(pool.map(timed_mkdir, (a / "a", b / "b")))


def by_turns(a: pathlib.Path, b: pathlib.Path) -> float:
    return statistics.median(timed_mkdir((a, b)[number % 2] / str(number)) for number in range(20))


def measure(a: pathlib.Path, b: pathlib.Path, case: Callable[[pathlib.Path, pathlib.Path], float]) -> str:
    times = []
    for _ in range(ROUNDS):
        name = pathlib.Path(tempfile.mkdtemp(dir=b)).name
        (b / name / "used").touch()
        times.append(case(a / name, b / name))
    return f"{statistics.median(times):.1f} ({max(times):.0f})"


def main(programs: pathlib.Path) -> None:
    cases = (after_one_use, in_constant_use, at_the_same_moment, by_turns)
    print("| names |", " | ".join(case.__name__.replace("_", " ") for case in cases), "|")
    with Site(1, programs=programs) as site:
        for mode, left_out in MODES.items():
            a, b = (site.new_mount("-o", "nosharecache,timeout=1m", SHOAL_TEST_LEAVE_OUT=left_out) for _ in range(2))
            print("|", mode, "|", " | ".join(measure(a, b, case) for case in cases), "|")
            for mount in (a, b):
                site.run("umount", mount)


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]).resolve())
