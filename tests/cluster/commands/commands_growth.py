"""Checks that the processor time and memory of the file commands grow about linearly with the size of the job.

Each command runs twice, the second time with ten times the tree depth, number of files or file size.
"""
import os
import subprocess
import sys
from collections.abc import Callable

from command_support import Place, cluster
from support.environment import LONG

Jobs = dict[str, list[str]]
FACTOR = 25  # a tenfold job may cost this many times as much: linear growth gives 10, quadratic 100
NOISE_SECONDS, NOISE_MIB = 0.5, 16
# A script that runs a command and prints its processor time and peak memory. Linux includes the forking process's
# memory in a child's peak, so the command is started from this small script instead of from the test.
MEASURE = ("import os, sys; child = os.spawnv(os.P_NOWAIT, sys.argv[1], sys.argv[1:]);"
           "_, status, used = os.wait4(child, 0);"
           "print(used.ru_utime + used.ru_stime, used.ru_maxrss / 1024, file=sys.stderr); sys.exit(status != 0)")


def deep(place: Place, depth: int) -> Jobs:
    top, name = f"shoal:/deep{depth}", "/directory-name"
    return {"mkdir -p": ["mkdir", "-p", top + name * depth], "du -s": ["du", "-s", top],
            "find": ["find", top, "-name", "none"], "cp -r": ["cp", "-r", top, top + "-copy"],
            "find -delete": ["find", top + "-copy", "-mindepth", "1", "-delete"], "rm -r": ["rm", "-r", top]}


def wide(place: Place, width: int) -> Jobs:
    top, local = f"shoal:/wide{width}", f"{place.own}/wide{width}"
    os.mkdir(local)
    for number in range(width):
        os.close(os.open(f"{local}/{number}", os.O_CREAT))
    return {"cp -r": ["cp", "-r", local, top], "mirror": ["mirror", top, top + "-mirror"],
            "clone": ["clone", top, top + "-clone"], "ls -l": ["ls", "-l", top], "du -a": ["du", "-a", top],
            "find": ["find", top], "cat *": ["cat", top + "/*"], "tail *": ["tail", top + "/*"],
            "mkdir": ["mkdir", top + "-to", *(f"{top}-to/d{number}" for number in range(width))],
            "mv *": ["mv", top + "/*", top + "-to"], "rm -rv": ["rm", "-rv", top + "-to"]}


def large(place: Place, mib: int) -> Jobs:
    path, local = f"shoal:/large{mib}", f"{place.own}/large{mib}"
    with open(local, "wb") as file:
        for _ in range(mib):
            file.write((b"x" * 63 + b"\n") * 16384)
    return {"cp": ["cp", local, path], "cp within": ["cp", path, path + "-copy"], "cp back": ["cp", path, local],
            "cat": ["cat", path], "tail -n +N": ["tail", "-n", f"+{mib * 16000}", path],
            "tail -n N": ["tail", "-n", str(mib * 16000), path]}


def cost(place: Place, arguments: list[str]) -> tuple[float, float]:
    """Runs shoal with `arguments`, and returns its processor time in seconds and its peak memory in MiB."""
    done = subprocess.run([sys.executable, "-S", "-c", MEASURE, place.shoal, *arguments], env=place.environment,
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, check=False)
    assert done.returncode == 0, f"{arguments[0]}: {done.stderr[-500:]!r}"
    seconds, mib = done.stderr.split()[-2:]
    return float(seconds), float(mib)


def test_growth() -> None:
    shapes: list[tuple[Callable[[Place, int], Jobs], int]] = [
        (deep, 800 if LONG else 250), (wide, 3000 if LONG else 200), (large, 50 if LONG else 3)]
    failed = 0
    with cluster() as place:
        _, idle = cost(place, ["ls", "shoal:/"])
        for shape, size in shapes:
            small, big = ({name: cost(place, job) for name, job in shape(place, n).items()} for n in (size, size * 10))
            for name, (seconds, mib) in big.items():
                fine = (seconds <= small[name][0] * FACTOR + NOISE_SECONDS and
                        mib - idle <= max(small[name][1] - idle, 0) * FACTOR + NOISE_MIB)
                failed += not fine
                print(f"{shape.__name__} {size} and {size * 10}, {name}: {small[name][0]:.2f} and {seconds:.2f} s, "
                      f"{small[name][1]:.0f} and {mib:.0f} MiB{'' if fine else ': TOO MUCH'}", flush=True)
    assert not failed, f"{failed} commands grow faster than their job"
