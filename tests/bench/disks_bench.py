"""Measures how much of a disk's speed Shoal delivers: fio runs alternately on a slow disk (O_DIRECT) and in a mount.

The raw runs and each build have their own simulated disk with ext4, kept in memory (--jobs times --mib each). Shoal has
one chunkserver on that disk, and one copy; its metaserver is in the temporary directory. The kernel's caches are
dropped before each fio run. 'busy' is the load of all processors: near 100 % they are the limit, so slow the disk down.

In the rows beside_readers and beside_writers, a second mount reads 64 KiB at random with one thread. That reader and
the jobs each run alone, and then together. A 'share' is the fraction of its speed that each keeps; on a spinning disk
the two should add up to about 1. These rows are not run on the raw disk.

Needs root. tests/bench/draw_disks.py draws the --json.
"""
import argparse
import os
from contextlib import ExitStack
from dataclasses import asdict
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

import disk_neighbours
import slow_disk
from bench_cluster import BenchCluster, Build, builds_of, declare_builds, running
from bench_parts import call, chosen, fio_jobs, in_turn, need_root, positive, save_json, scratch
from disk_neighbours import LoneReader, Shares
from processor_time import MachineMeter

CORES_LIMIT = 0.85  # above this processor load, the results may show the limit of the processors, not the disk


class Row(NamedTuple):
    title: str
    unit: str
    fio: str


class Sample(NamedTuple):
    rate: float
    busy: float


# `write` creates the files that the other workloads use, so it always runs, with no time limit. `read` gets a generous
# 30 s to reach the end of its files: if it is cut short, the time spent reading ahead is wasted and lowers the result.
ROWS = {
    "write": Row("write 1 MiB, fsync at the end", "MiB/s", "--rw=write --bs=1M --end_fsync=1"),
    "read": Row("read 1 MiB", "MiB/s", "--rw=read --bs=1M --runtime=30"),
    "rand_read": Row("read 4 KiB at random, direct", "io/s", "--rw=randread --bs=4k --direct=1 --runtime={seconds}"),
    "fdatasync": Row("write 4 KiB at random, fdatasync each", "io/s",
                     "--rw=randwrite --bs=4k --fdatasync=1 --end_fsync=1 --time_based --runtime={seconds}"),
}


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--spinning", action="store_true",
                        help="one request at a time, with the delay as seek time unless it follows the last one")
    parser.add_argument("--delay", type=positive, metavar="US",
                        help="microseconds for each request (default: 10000; spinning: 8000)")
    parser.add_argument("--rate", type=positive, metavar="MIB_S",
                        help="MiB/s within one request (default: 8; spinning: 150)")
    parser.add_argument("--jobs", type=positive, default=32, help="each has a file (default: 32)")
    parser.add_argument("--mib", type=positive, help="size of each file (default: 32; spinning: 8)")
    parser.add_argument("--seconds", type=positive, default=5, help="of each timed row (default: 5)")
    parser.add_argument("--rounds", type=positive, default=1, help="each on new disks; figures are medians")
    parser.add_argument("--only", metavar="ROW,...", help="of " + ", ".join([*ROWS, *disk_neighbours.ROWS]))
    parser.add_argument("--json", type=Path, metavar="FILE")


def measure(row: Row, folder: Path, raw: bool, options: argparse.Namespace) -> Sample:
    os.sync()
    Path("/proc/sys/vm/drop_caches").write_text("3")
    call("fio", "--version")  # load fio back into the page cache before the measurement starts
    machine = MachineMeter()
    mib_s, io_s = fio_jobs(folder, options.jobs, options.mib, f"--direct={int(raw)}",
                           *row.fio.format(seconds=options.seconds).split())
    return Sample(mib_s if row.unit == "MiB/s" else io_s, machine.busy())


def measure_neighbours(cluster: BenchCluster, disk: Path, rows: list[str],
                       options: argparse.Namespace) -> dict[str, Shares]:
    files, result = sorted(cluster.mnt.glob("job.*")), {}
    with cluster.another_mount(cluster.folder / "lone") as mount:
        lone = LoneReader(mount, disk)
        for name in rows:
            result[name] = disk_neighbours.measure(name, lone, files, disk, options.seconds)
            print(f"{name} {cluster.build.name:12}", *(f"{rate:9.1f}" for rate in result[name]), flush=True)
    return result


def one_round(number: int, builds: list[Build], model: slow_disk.Model, rows: list[str],
              options: argparse.Namespace) -> tuple[dict[str, list[Sample]], list[dict[str, Shares]]]:
    """Runs one round on new disks, and returns two results.

    The first has, for each fio workload, the raw disk's sample followed by each build's. The second has, for each
    build, the figures of the workloads in which a single reader competes with busy jobs.
    """
    with scratch() as own, ExitStack() as stack:
        program, mib = slow_disk.compile_into(own), max(8192, 4 * options.jobs * options.mib)
        raw, *disks = [stack.enter_context(slow_disk.mounted(program, model, own / f"disk{i}", mib))
                       for i in range(len(builds) + 1)]
        clusters = [stack.enter_context(running(build, own / f"cluster{i}", single=True, disk=disk))
                    for i, (build, disk) in enumerate(zip(builds, disks, strict=True))]
        sides = {raw: "disk", **{cluster.mnt: cluster.build.name for cluster in clusters}}
        result = {}
        for name in dict.fromkeys(["write", *(name for name in rows if name in ROWS)]):
            samples = {}
            for folder in in_turn(list(sides), number):
                samples[folder] = measure(ROWS[name], folder, folder == raw, options)
                print(f"{name:10} {sides[folder]:12} {samples[folder].rate:9.1f} {ROWS[name].unit}", flush=True)
            result[name] = [samples[folder] for folder in sides]
        beside = [name for name in rows if name not in ROWS]
        return result, [measure_neighbours(cluster, disk, beside, options) if beside else {}
                        for cluster, disk in zip(clusters, disks, strict=True)]


def summary(row: Row, rounds: list[list[Sample]]) -> dict[str, Any]:
    """Returns medians. `rates` and `busy` list the raw disk and then each build; `ratios` are build / raw disk."""
    sides = range(len(rounds[0]))
    return {"title": row.title, "unit": row.unit,
            "rates": [median(r[i].rate for r in rounds) for i in sides],
            "busy": [median(r[i].busy for r in rounds) for i in sides],
            "ratios": [median(r[i].rate / r[0].rate for r in rounds) for i in sides[1:]]}


def show_neighbours(result: dict[str, Any]) -> None:
    print(f"\n{'a lone reader beside jobs that':43}reads/s: alone  together  share"
          "  MiB/s: alone  together  share    sum")
    for name, builds in result["neighbours"].items():
        for build, rates in zip(result["builds"], builds, strict=True):
            lone, jobs = rates["lone"] / rates["lone_alone"], rates["jobs"] / rates["jobs_alone"]
            print(f"{disk_neighbours.ROWS[name][0]:31}{build:12}"
                  f"{rates['lone_alone']:14.1f}{rates['lone']:10.1f}{lone:7.2f}"
                  f"{rates['jobs_alone']:14.1f}{rates['jobs']:10.1f}{jobs:7.2f}{lone + jobs:7.2f}")


def show(result: dict[str, Any]) -> None:
    print("\n{kind} disk, {delay_us} us, {mib_s} MiB/s; {jobs} jobs of {mib} MiB; {cores} cores".format(**result))
    print(f"{'':44}{'disk':>9}  busy " + "".join(f"{name:>12}  of disk  busy " for name in result["builds"]))
    for row in result["rows"].values():
        busy = [f"{share:6.0%}{'*' if share > CORES_LIMIT else ' '}" for share in row["busy"]]
        builds = zip(row["rates"][1:], row["ratios"], busy[1:], strict=True)
        print(f"{row['title']:39}{row['unit']:5}{row['rates'][0]:9.1f}{busy[0]}"
              + "".join(f"{rate:12.1f}{ratio:9.2f}{share}" for rate, ratio, share in builds))
    if any(max(row["busy"]) > CORES_LIMIT for row in result["rows"].values()):
        print("* The cores may be the limit, not the disk: stop other work, raise --delay or lower --rate.")
    if result["neighbours"]:
        show_neighbours(result)


def run(options: argparse.Namespace) -> int:
    builds, rows = builds_of(options.bin), chosen(options.only, [*ROWS, *disk_neighbours.ROWS])
    need_root("makes loop devices and drops the kernel's caches")
    kind, delay, rate, mib = ("spinning", 8000, 150, 8) if options.spinning else ("solid", 10000, 8, 32)
    model = slow_disk.Model(kind, options.delay or delay, options.rate or rate)
    options.mib = options.mib or mib
    rounds, beside = zip(*(one_round(number, builds, model, rows, options) for number in range(options.rounds)),
                         strict=True)
    neighbours = {name: [{field: median(getattr(r[i][name], field) for r in beside) for field in Shares._fields}
                         for i in range(len(builds))] for name in beside[0][0]}
    result = {**asdict(model), "jobs": options.jobs, "mib": options.mib, "seconds": options.seconds,
              "cores": os.cpu_count(), "builds": [build.name for build in builds],
              "rows": {name: summary(ROWS[name], [r[name] for r in rounds]) for name in rounds[0] if name in rows},
              "neighbours": neighbours}
    show(result)
    save_json(options.json, result)
    return 0
