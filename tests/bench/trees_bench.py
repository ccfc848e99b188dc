"""Measures how commands on whole trees scale: each runs on a tree, and on one with ten times the files.

Each size runs in a new cluster with one chunkserver. Times are those of whole commands.
"""
import argparse
import datetime
import os
import time

from bench_cluster import BenchCluster, builds_of, declare_builds, running
from bench_parts import call, positive, save_json, scratch


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--files", type=positive, default=2000, help="of the smaller tree, with 100 bytes each")
    parser.add_argument("--per-directory", type=positive, default=100)
    parser.add_argument("--snapshots", type=int, default=4700, help="of other directories, beside a diff")
    parser.add_argument("--json")


def timed(cluster: BenchCluster, *words: object) -> float:
    call(cluster.build.shoal, "sync", cluster.mnt)
    begin = time.perf_counter()
    call(cluster.build.shoal, *words, "--config", cluster.folder / "shoal.conf")
    return time.perf_counter() - begin


def measure_tree(cluster: BenchCluster, files: int, per_directory: int) -> dict[str, float]:
    paths = [cluster.mnt / f"top/tree/{number // per_directory}/{number}" for number in range(files)]

    def write_all() -> None:
        for path in paths:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.with_suffix(".new").write_bytes(os.urandom(100))
            path.with_suffix(".new").rename(path)

    tree, rows = "shoal:/top/tree", {}
    write_all()
    timed(cluster, "snapshot", "create", "shoal:/top", "first")
    since = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    rows["cp -r"] = timed(cluster, "cp", "-r", tree, "shoal:/copy")
    rows["clone"] = timed(cluster, "clone", tree, "shoal:/clone")
    rows["mirror, first round"] = timed(cluster, "mirror", "shoal:/top", "shoal:/mirror")
    write_all()
    rows["diff, all changed"] = timed(cluster, "snapshot", "diff", tree, "first")
    rows["mirror, all changed"] = timed(cluster, "mirror", "shoal:/top", "shoal:/mirror")
    rows["undo, all changed"] = timed(cluster, "undo", tree, "--user", os.geteuid(), "--since", since)
    timed(cluster, "trash", "on", "shoal:/top")
    timed(cluster, "rm", "-r", tree)
    rows["trash list"] = timed(cluster, "trash", "list", "shoal:/top")
    rows["undelete"] = timed(cluster, "undelete", tree)
    timed(cluster, "rm", "-r", tree)
    rows["restore, all removed"] = timed(cluster, "restore", tree, "--from", "first")
    return rows


def measure_diff(cluster: BenchCluster, snapshots: int) -> tuple[float, float]:
    """Returns the seconds of a snapshot diff with one changed file, before and after other directories get `snapshots`
    snapshots, each with a change.
    """
    for name in ("own", "other-0", "other-1"):
        (cluster.mnt / name).mkdir()
    timed(cluster, "snapshot", "create", "shoal:/own", "first")
    (cluster.mnt / "own/file").touch()
    alone = min(timed(cluster, "snapshot", "diff", "shoal:/own", "first") for _ in range(5))
    for number in range(snapshots):
        (cluster.mnt / f"other-{number % 2}/file").touch()
        call(cluster.build.shoal, "snapshot", "create", f"shoal:/other-{number % 2}", number, "--config",
             cluster.folder / "shoal.conf")
    return alone, min(timed(cluster, "snapshot", "diff", "shoal:/own", "first") for _ in range(5))


def run(options: argparse.Namespace) -> int:
    results: dict[str, dict[str, tuple[float, float]]] = {}
    for build in builds_of(options.bin):
        sizes = []
        for files in (options.files, 10 * options.files):
            with scratch() as own, running(build, own / "cluster", single=True) as cluster:
                sizes.append(measure_tree(cluster, files, options.per_directory))
        rows = results[str(build.shoal)] = {row: (seconds, sizes[1][row]) for row, seconds in sizes[0].items()}
        if options.snapshots:
            with scratch() as own, running(build, own / "cluster", single=True) as cluster:
                rows[f"diff beside {options.snapshots} snapshots"] = measure_diff(cluster, options.snapshots)
        print(f"-- {build.shoal}: seconds for {options.files} files, for ten times as many, and their ratio")
        for row, (small, large) in rows.items():
            print(f"{row:<32}{small:10.3f}{large:10.3f}{large / small:8.1f}", flush=True)
    save_json(options.json, results)
    return 0
