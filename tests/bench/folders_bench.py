"""The subcommands run, turns, apps and compare of tools/bench: they run workloads in given directories, and print
tables.
"""
import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from app_rows import AppRows
from bench_parts import Failed, chosen, in_turn, positive, save_json
from file_rows import CACHED_ROW, FileRows
from row_timing import Action, Side, Stopwatch, Workload


def declare_rows(parser: argparse.ArgumentParser, many_barriers: bool = False) -> None:
    """Adds the options that the usage text of tools/bench calls "the options of run"."""
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--seconds", type=positive,
                        help="of each row, at least (default: 3, and 10 for random I/O; with --quick 0 and 5)")
    parser.add_argument("--files", type=positive,
                        help="of each row of many files (default: 4000, with --quick 1000), and the most of the source tree")
    parser.add_argument("--mib", type=positive, help="of the large file (default: 1024, with --quick 256)")
    parser.add_argument("--rounds", type=positive, default=1)
    parser.add_argument("--barrier", action="append" if many_barriers else "store")
    parser.add_argument("--only")
    parser.add_argument("--json")


def declare_run(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("folder", metavar="DIR")
    declare_rows(parser)


def declare_turns(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("folders", metavar="DIR", nargs="+")
    declare_rows(parser, many_barriers=True)


def declare_compare(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("ours")
    parser.add_argument("peer")


def empty(folder: str) -> None:
    for name in os.listdir(folder):
        path = os.path.join(folder, name)
        if os.path.isdir(path) and not os.path.islink(path):
            shutil.rmtree(path, ignore_errors=True)
        else:
            os.unlink(path)


def empty_folder(path: str) -> str:
    folder = os.path.abspath(path)
    if os.listdir(folder):
        sys.exit("bench: %s is not empty" % folder)
    return folder


def measure(bench: Workload, name: str, unit: str) -> float | None:
    """Runs one workload, and prints and returns its rate. If it fails, prints the error and returns None."""
    try:
        with Stopwatch() as watch, bench.as_user():
            rate, processor, switches = bench.rate(name)
        print("%-20s %12.1f %-9s each %7.0f us of processor, %6.1f switches; took %.1f s"
              % (name, rate, unit, processor * 1e6, switches, watch.seconds), flush=True)
        return rate
    except (Failed, OSError, subprocess.SubprocessError) as error:
        print("%-20s %12s %s" % (name, "FAILED", str(error)[:160]), flush=True)
        return None


def measure_rounds(sides: Sequence[Side], options: argparse.Namespace, headings: bool, before_row: Action | None = None,
                   before_turn: Action | None = None) -> dict[str, list[list[float]]]:
    """Returns rates[workload][round][side]. A workload that failed in any round or directory has an empty list."""
    sides = [replace(side, folder=empty_folder(side.folder)) for side in sides]
    kind: type[Workload] = AppRows if options.verb == "apps" else FileRows
    rates: dict[str, list[list[float]]] = {name: [] for name in chosen(options.only, list(kind.UNITS))}
    for number in range(options.rounds):
        if headings:
            print("-- round %d of %d" % (number + 1, options.rounds))
        benches = [kind(side, options) for side in sides]
        try:
            for name, rounds in rates.items():
                if before_row:
                    before_row(name)
                measured = {}
                for bench in in_turn(benches, number):
                    if before_turn:
                        before_turn(bench.folder)
                    if (rate := measure(bench, name, kind.UNITS[name])) is not None:
                        measured[bench] = rate
                if len(measured) == len(benches):
                    rounds.append([measured[bench] for bench in benches])
        finally:
            for bench in benches:
                bench.close()
                empty(bench.folder)
    return {name: rounds if len(rounds) == options.rounds else [] for name, rounds in rates.items()}


def alone(side: Side, options: argparse.Namespace) -> int:
    """Measures one directory and reports its rates. Returns the exit code."""
    result = {name: statistics.median(r[0] for r in rounds) if rounds else None
              for name, rounds in measure_rounds([side], options, headings=options.rounds > 1).items()}
    if options.rounds > 1:
        print("-- medians")
        for name, rate in result.items():
            print("%-20s %12s %s" % (name, "FAILED" if rate is None else "%.1f" % rate, FileRows.UNITS[name]))
    save_json(options.json, result)
    return 1 if None in result.values() else 0


def by_turns(sides: Sequence[Side], options: argparse.Namespace, before_row: Action | None = None,
             before_turn: Action | None = None) -> int:
    """Measures several directories alternately, and prints their rates and the ratios of the first to the others.

    `before_row` is called with each workload's name, and `before_turn` with each directory before the workload runs
    there. Returns the exit code.
    """
    rates = measure_rounds(sides, options, True, before_row, before_turn)
    result = {name: {"rates": [statistics.median(r) for r in zip(*rounds, strict=True)],
                     "ratios": [statistics.median(r[0] / r[i] for r in rounds) for i in range(1, len(sides))]}
              for name, rounds in rates.items() if rounds}
    print("%-20s" % "-- medians" + "".join("%12s" % side.name[-11:] for side in sides) + "   ratios")
    for name, row in result.items():
        print("%-20s" % name + "".join("%12.1f" % r for r in row["rates"]) + "".join("%9.2f" % r for r in row["ratios"]))
    if not result:
        sys.exit("bench: no row worked in all directories")
    means = {"geometric means": list(result)}
    if CACHED_ROW in result and len(result) > 1:
        means["without stat_warm"] = [name for name in result if name != CACHED_ROW]
    for title, rows in means.items():
        columns = zip(*(result[name]["ratios"] for name in rows), strict=True)
        print("%-20s" % title + " " * 12 * len(sides) + "".join("%9.2f" % statistics.geometric_mean(c) for c in columns))
    save_json(options.json, result)
    return 0 if len(result) == len(rates) else 1


def run(options: argparse.Namespace) -> int:
    return alone(Side("", options.folder, options.barrier), options)


def run_turns(options: argparse.Namespace) -> int:
    barriers = iter(options.barrier or [])
    return by_turns([Side(Path(os.path.abspath(folder)).parent.name, folder, next(barriers, None))
                     for folder in options.folders], options)


def compare(options: argparse.Namespace) -> int:
    ours, peer = (json.loads(Path(file).read_text()) for file in (options.ours, options.peer))
    ratios = []
    print("%-20s %12s %12s %8s" % ("row", "ours", "peer", "ratio"))
    for name in FileRows.UNITS:
        if name not in ours and name not in peer:
            continue
        a, b = ours.get(name), peer.get(name)
        ratio = "-"
        if a and b:
            ratios.append(a / b)
            ratio = "%.2f" % ratios[-1]
        print("%-20s %12s %12s %8s" % (name, "%.1f" % a if a else "failed", "%.1f" % b if b else "failed", ratio))
    if ratios:
        mean = statistics.geometric_mean(ratios)
        print("%-20s %34.2f (geometric mean of %d)" % ("ours/peer", mean, len(ratios)))
    return 0
