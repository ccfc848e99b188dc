"""Measures processor time by thread, to show which thread would be the bottleneck on a machine with many cores.

All connections are encrypted; there is one chunkserver and one copy.

write, read: parallel streams through one mount. Shows the processor seconds per GiB of the mount and of the
chunkserver, and the busiest thread of each.

create, lookup: each client has its own mount and directory. Shows the time per request of the metaserver's main
(namespace) thread. The time of other requests in the same period is included, and they are listed. Look-ups are made by
new mounts, once for each name.

'limit' is the rate at which that one thread would be fully busy. It is extrapolated, not measured. A thread's time
includes its polling before it sleeps, so the limit of a thread that often waits is too low.
"""
import argparse
import json
import multiprocessing
import os
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from bench_cluster import BenchCluster, Build, builds_of, declare_builds, running
from bench_parts import Failed, call, chosen, fio_jobs, in_turn, make_empty, positive, scratch
from processor_time import ProcessMeter
from support.dev_cluster import worker_of

# The name of the metaserver's main thread. Threads that it starts inherit the name, so use the oldest one.
NAMESPACE_THREAD = "metaserver"
# For each workload, the workload that creates its files and so must run first.
MADE_BY = {"write": "write", "read": "write", "create": "create", "lookup": "create"}

Figures = dict[str, Any]


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--processors", type=positive, default=16,
                        help="the programs start threads as for so many, by SHOAL_PROCESSORS (default: 16)")
    parser.add_argument("--streams", type=positive, default=16, help="(default: 16)")
    parser.add_argument("--mib", type=positive, default=128, help="of each stream (default: 128)")
    parser.add_argument("--clients", type=positive, default=16, help="(default: 16)")
    parser.add_argument("--files", type=positive, default=2000, help="of each client (default: 2000)")
    parser.add_argument("--rounds", type=positive, default=1, help="each on new clusters; a line is its median round")
    parser.add_argument("--only", metavar="ROW,...", help="of " + ", ".join(MADE_BY))
    parser.add_argument("--json", type=Path, metavar="FILE")


def streams(cluster: BenchCluster, row: str, options: argparse.Namespace) -> dict[str, Figures]:
    parts, gib = cluster.parts(), options.streams * options.mib / 1024
    meters = {"mount": ProcessMeter(worker_of(parts["mount"]["pid"])),
              "chunkserver": ProcessMeter(parts["chunkserver-1"]["pid"])}
    mib_s, _ = fio_jobs(cluster.mnt, options.streams, options.mib, f"--rw={row}", "--bs=1M", "--end_fsync=1")
    result = {}
    for part, meter in meters.items():
        total, threads = meter.spent()
        threads.sort(key=lambda thread: -thread[1])
        name, most = threads[0]
        result[f"{row} {part}"] = {"mib_s": mib_s, "seconds_per_gib": total / gib, "busiest": name,
                                   "share": most / total, "limit": gib / most, "threads": threads}
    return result


def create(folder: Path, files: int) -> None:
    for number in range(files):
        make_empty(f"{folder}/f{number:06}")
    handle = os.open(folder, os.O_RDONLY)
    os.fsync(handle)  # wait for the metaserver, since the mount sends creates to it in the background
    os.close(handle)


def look_up(folder: Path, files: int) -> None:
    for number in range(files):
        os.stat(f"{folder}/f{number:06}")


def in_each(folders: list[Path], work: Callable[[Path, int], None], files: int) -> None:
    with multiprocessing.get_context("fork").Pool(len(folders)) as pool:
        pool.starmap(work, [(folder, files) for folder in folders], chunksize=1)
        pool.close()
        pool.join()


def names(cluster: BenchCluster, row: str, options: argparse.Namespace) -> dict[str, Figures]:
    with ExitStack() as stack:
        folders = [stack.enter_context(cluster.another_mount(cluster.folder / f"mnt{i}")) / f"client{i}"
                   for i in range(options.clients)]
        for folder in folders:
            folder.mkdir(exist_ok=True)
        call(cluster.build.shoal, "sync", folders[-1])
        before = cluster.calls()
        meter = ProcessMeter(cluster.parts()["metaserver"]["pid"])
        in_each(folders, create if row == "create" else look_up, options.files)
        total, threads = meter.spent()
        calls = cluster.calls() - before
    count, made = calls.pop(row.upper(), 0), options.clients * options.files
    if count < 0.9 * made:
        raise Failed(f"{row}: only {count} of {made} reached the metaserver, besides {dict(calls)}. Mounts list "
                     "directories ahead when the metaserver is slow to answer: stop other work, or lower --clients")
    seconds = next((seconds for name, seconds in threads if name == NAMESPACE_THREAD), None)
    if not seconds:
        raise Failed(f"no thread named {NAMESPACE_THREAD} has worked in the metaserver")
    return {row: {"requests": count, "thread_us": seconds / count * 1e6, "process_us": total / count * 1e6,
                  "limit": count / seconds, "other_requests": dict(calls), "threads": threads}}


def one_round(number: int, builds: list[Build], rows: list[str],
              options: argparse.Namespace) -> dict[str, dict[str, Figures]]:
    """Runs the workloads once on new clusters. Returns the figures by table line, and then by build name."""
    result: dict[str, dict[str, Figures]] = {}
    with scratch() as own, ExitStack() as stack:
        clusters = [stack.enter_context(running(build, own / f"cluster{i}", single=True, encrypted=True))
                    for i, build in enumerate(builds)]
        for row in dict.fromkeys(name for wanted in rows for name in (MADE_BY[wanted], wanted)):
            for cluster in in_turn(clusters, number):
                print(f"-- round {number + 1}: {row}, {cluster.build.name}", flush=True)
                lines = (streams if MADE_BY[row] == "write" else names)(cluster, row, options)
                if row in rows:
                    for line, figures in lines.items():
                        result.setdefault(line, {})[cluster.build.name] = figures
    return result


def median_round(rounds: list[Figures]) -> Figures:
    """Returns the round with the median 'limit'. Of two middle rounds, returns the one with the lower limit."""
    return sorted(rounds, key=lambda figures: figures["limit"])[(len(rounds) - 1) // 2]


def show(lines: dict[str, dict[str, Figures]], options: argparse.Namespace) -> None:
    flat = [(f"{line:19}{build:12}", figures) for line, builds in lines.items() for build, figures in builds.items()]
    if of_streams := [(label, f) for label, f in flat if "busiest" in f]:
        print(f"\n{f'{options.streams} streams':31}  MiB/s  s/GiB  busiest thread  share  limit GiB/s")
        for label, f in of_streams:
            print(f"{label}{f['mib_s']:7.0f}{f['seconds_per_gib']:7.2f}  {f['busiest']:15}{f['share']:6.0%}"
                  f"{f['limit']:13.2f}")
    if of_names := [(label, f) for label, f in flat if "requests" in f]:
        print(f"\n{f'{options.clients} clients':31}requests  namespace thread  all threads  limit /s  other requests")
        for label, f in of_names:
            others = ", ".join(f"{n} {method}" for method, n in f["other_requests"].items() if n > f["requests"] / 100)
            print(f"{label}{f['requests']:8}{f['thread_us']:15.1f} us{f['process_us']:10.1f} us{f['limit']:10.0f}"
                  f"  {others or '-'}")


def run(options: argparse.Namespace) -> int:
    builds, rows = builds_of(options.bin), chosen(options.only, list(MADE_BY))
    os.environ["SHOAL_PROCESSORS"] = str(options.processors)
    rounds = [one_round(number, builds, rows, options) for number in range(options.rounds)]
    lines = {line: {build.name: median_round([r[line][build.name] for r in rounds]) for build in builds}
             for line in rounds[0]}
    show(lines, options)
    if options.json:
        sizes = {name: getattr(options, name) for name in ("processors", "streams", "mib", "clients", "files")}
        options.json.write_text(json.dumps({**sizes, "cores": os.cpu_count(), "rows": lines}, indent=1))
    return 0
