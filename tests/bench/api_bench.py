#!/usr/bin/env -S PYTHONPATH=tests:tests/cluster/hosts:client/python python3
"""Compares libshoal with a mount, from C, Python and Java: api_bench.py BUILD [--mib 256] [--files 2000]

The library and the mount take turns at the same work, in one new cluster with three copies. Each reads what the other
has written, so neither has it cached. A large write is timed until its fsync returns, and small ones until a sync of
everything returns. Java is left out if BUILD lacks the target shoal_jni.

--far only compares `shoal cp -r` with `cp -r` in a mount, with 1 ms of delay in each direction of the client's link (as
root; needs vde-switch and vde-wirefilter).

Prints a table; a ratio above 1 means that libshoal is faster.
"""
from __future__ import annotations

import argparse
import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
PIECE, SMALL = 1 << 20, 4096
TREE = "/usr/include/linux"
ROWS = {"write_large": "write large files", "read_large": "read large files", "write_small": "write small files",
        "write_small_behind": "write small files with flush_on_close=0", "read_small": "read small files"}


class Sides:
    """Runs the Python workloads through libshoal or the mount. Paths are relative to Shoal's root in both cases."""

    def __init__(self, mount: Path) -> None:
        import shoal
        self.mount = mount
        self.waiting = self.files = shoal.FileSystem()
        self.behind = shoal.FileSystem(flush_on_close=False)

    def open(self, side: str, path: str, mode: str) -> Any:
        return self.files.open(path, mode) if side == "shoal" else open(f"{self.mount}{path}", mode)

    def run(self, side: str, row: str, directory: str, size: int) -> float:
        self.files = self.behind if row.endswith("behind") else self.waiting
        with contextlib.suppress(FileExistsError):
            self.files.mkdir(directory) if side == "shoal" else os.mkdir(f"{self.mount}{directory}")
        begin = time.monotonic()
        if row == "write_large":
            piece = bytes(PIECE)
            with self.open(side, f"{directory}/large", "wb") as file:
                for _ in range(size // PIECE):
                    file.write(piece)
                file.flush()
                file.raw.sync() if side == "shoal" else os.fsync(file.fileno())
        elif row == "read_large":
            target = bytearray(PIECE)
            with self.open(side, f"{directory}/large", "rb") as file:
                while file.readinto(target):
                    pass
        elif row.startswith("write_small"):
            for number in range(size):
                with self.open(side, f"{directory}/{number}", "wb") as file:
                    file.write(bytes(SMALL))
            if side == "shoal":
                self.files.sync()
            else:
                subprocess.run(["shoal", "sync", self.mount], check=True, stdout=subprocess.DEVNULL)
        else:
            for number in range(size):
                with self.open(side, f"{directory}/{number}", "rb") as file:
                    assert len(file.read()) == SMALL
        return time.monotonic() - begin


def in_c(program: str, mount: Path, side: str, row: str, directory: str, size: int, threads: int) -> float:
    place = directory if side == "shoal" else f"{mount}{directory}"
    command = [program, side, row, place, str(size), str(threads)]
    return float(subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout)


class Java:
    """Runs all Java workloads in one JVM (ApiRows.java), as a long job would. The JVM exits when its stdin closes."""

    def __init__(self, build: Path, place: str, mount: Path) -> None:
        subprocess.run(["mvn", "--batch-mode", "--quiet", "-f", f"{ROOT}/client/java", f"-Dshoal.output={place}/jar",
                        "package"], check=True, env={**os.environ, "SHOAL_BUILD": str(build)}, stdout=sys.stderr)
        self.jvm = subprocess.Popen(["java", "-cp", f"{place}/jar/*", f"{HERE}/ApiRows.java", str(mount)],
                                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(self, side: str, row: str, directory: str, size: int) -> float:
        assert self.jvm.stdin and self.jvm.stdout
        print(side, row, directory, size, file=self.jvm.stdin, flush=True)
        return float(self.jvm.stdout.readline())


def compare(name: str, unit: str, size: float, rounds: int, run: Callable[[str, str, int], float]) -> None:
    """Runs a workload through the mount and through libshoal alternately, and prints the median rates and ratio.

    `run` gets the side to use ("mount" or "shoal"), the other side, and the round's number, and returns seconds.
    """
    rates: dict[str, list[float]] = {"mount": [], "shoal": []}
    for number in range(rounds):
        sides = ["mount", "shoal"] if number % 2 else ["shoal", "mount"]
        for side in sides:
            rates[side].append(size / run(side, sides[side == sides[0]], number))
    ratio = statistics.median(ours / theirs for ours, theirs in zip(rates["shoal"], rates["mount"], strict=True))
    mount, shoal = (statistics.median(rates[side]) for side in ("mount", "shoal"))
    print(f"| {name} | {unit} | {mount:.0f} | {shoal:.0f} | {ratio:.2f} |", flush=True)


def near(build: Path, mib: int, files: int, rounds: int) -> None:
    with tempfile.TemporaryDirectory() as place:
        cluster = Path(place) / "cluster"
        os.environ.update(SHOAL_CONFIG=f"{cluster}/shoal.conf", SHOAL_LIBRARY=f"{build}/client/libshoal.so.0",
                          LD_LIBRARY_PATH=f"{build}/client")
        program = f"{place}/api_rows"
        subprocess.run(["cc", "-O2", f"-I{ROOT}/client/include", f"{HERE}/api_rows.c", f"-L{build}/client", "-lshoal",
                        "-o", program], check=True)
        subprocess.run(["shoal", "dev", "start", "--dir", str(cluster)], check=True, stdout=subprocess.DEVNULL)
        try:
            mount = cluster / "mnt"
            runners = {"Python": Sides(mount).run}
            if (build / "client/java/libshoal_jni.so").exists():
                runners["Java"] = Java(build, place, mount).run
            print("| row | unit | mount | libshoal | libshoal/mount |\n|---|---|---:|---:|---:|", flush=True)
            for language in ("C", "C, 8 threads", *runners):
                threads = 8 if "8" in language else 1

                def run(row: str, size: int, side: str, owner: str, number: int,
                        language: str = language, threads: int = threads) -> float:
                    directory = f"/{language[:1]}{threads}-{owner}-{number}-{row.endswith('behind')}"
                    if language in runners:
                        return runners[language](side, row, directory, size)
                    return in_c(program, mount, side, row, directory, size, threads)

                for row, name in ROWS.items():
                    if "large" in row and threads > 1:
                        continue
                    unit, size, shown = ("MiB/s", mib << 20, mib) if "large" in row else ("files/s", files, files)

                    def one(side: str, other: str, number: int, row: str = row, size: int = size,
                            run: Callable[..., float] = run) -> float:
                        return run(row, size, side, other if row.startswith("read") else side, number)

                    compare(f"{name}, {language}", unit, shown, rounds, one)
        finally:
            subprocess.run(["shoal", "dev", "stop", "--dir", str(cluster)], check=True, stdout=subprocess.DEVNULL)


def far(build: Path, rounds: int) -> None:
    from cluster import await_well, set_up
    from hosts import inside_namespaces
    from support.wait import await_that
    inside_namespaces()
    _, _, client = set_up(build)
    await_well(client)
    client.delay(1)
    await_that("the way is long", lambda: client.succeeds("shoal status"), 30)
    count = sum(1 for path in Path(TREE).rglob("*") if path.is_file())
    print("| row | unit | mount | libshoal | libshoal/mount |\n|---|---|---:|---:|---:|", flush=True)

    def run(side: str, _: str, number: int, back: bool = False) -> float:
        begin = time.monotonic()
        remote, local = f"/{side}-{number}", f"/tmp/{side}-{number}"
        if side == "shoal":
            command = f"shoal cp -r shoal:{remote} {local}" if back else f"shoal cp -r {TREE} shoal:{remote}; shoal sync"
        else:
            command = (f"cp -r /mnt/shoal{remote} {local}" if back else
                       f"cp -r {TREE} /mnt/shoal{remote}; shoal sync /mnt/shoal")
        client.run(command, seconds=600)
        return time.monotonic() - begin

    compare("cp -r into the cluster, 1 ms away", "files/s", count, rounds, run)
    client.run("shoal umount /mnt/shoal && shoal mount /mnt/shoal")
    compare("cp -r out of it, 1 ms away", "files/s", count, rounds,
            lambda side, other, number: run(side, other, number, True))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=lambda path: Path(path).resolve())
    parser.add_argument("--mib", type=int, default=256)
    parser.add_argument("--files", type=int, default=2000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--far", action="store_true")
    options = parser.parse_args()
    os.environ["PATH"] = f"{options.build}/bin:{os.environ['PATH']}"
    if options.far:
        far(options.build, options.rounds)
    else:
        near(options.build, options.mib, options.files, options.rounds)


if __name__ == "__main__":
    main()
