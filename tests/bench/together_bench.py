"""Times several mounts that work in one directory or file, in Shoal and in MooseFS 4 by turns. Needs root.

One process works in each mount, as an ordinary user who does not own the directory. A rate counts the steps of all
processes. A wrong result fails its row.

  create_together     write small files
  read_neighbours     read the 500 small files that another mount has just written
  remove_neighbours   remove them
  array_job           now and then, read the settings and save a result by rename; the pauses don't count
  build_cache         look a key up in one of 16 directories; after a miss, write it and rename it into place
  work_queue          post a task by rename; list the tasks, claim one by rename, read it and remove it
  watched             one mount writes small files; the others stat the newest ten, ten times a second
  heartbeats          touch the own file, and stat those of all others
  pipeline            by turns, read the file that the mount before has written, and write the next
  shared_log          open a log, append a line, and close it
  locked_counter      open, lock, read a number, write the next, and close
  strided_file        write interleaved records of 47,008 bytes into one file, and sync it
  checkpoint          write 128 MiB each into one file, a MiB at a time, and sync it
  *_apart             for comparison, in a directory or file for each mount; the mean leaves these out
"""
import argparse
import shutil
import statistics
from collections.abc import Collection, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

import barriers
from bench_cluster import builds_of, declare_builds
from bench_parts import USER, Failed, chosen, in_turn, need_root, positive, save_json, scratch
from peer_clusters import MooseFS, Peer
from peer_systems import start_systems
from shoal_peer import Shoal
from together_rows import ROWS, SHARED_ROWS, Outcome, Row, run_row


def declare(parser: argparse.ArgumentParser) -> None:
    declare_comparison(parser)
    parser.add_argument("--mounts", type=positive, default=4, help="of each system (default: 4)")


def declare_comparison(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--moosefs", metavar="DIR[:DIR]", help="where the programs of MooseFS 4 are (default: PATH)")
    parser.add_argument("--no-peers", action="store_true", help="only the builds of --bin")
    parser.add_argument("--real", action="store_true",
                        help="behind a link that adds 0.6 ms; Shoal encrypted, and with standbys")
    parser.add_argument("--seconds", type=positive, default=3, help="of a row that has no fixed length (default: 3)")
    parser.add_argument("--rounds", type=positive, default=1)
    parser.add_argument("--requests", action="store_true", help="also show Shoal's requests and recalls for each step")
    parser.add_argument("--only", metavar="ROW,...")
    parser.add_argument("--json", metavar="FILE")


def mount_more(system: Peer, count: int) -> list[Path]:
    """Mounts `system` until it has `count` mounts, each with a process of its own. Returns them all."""
    points = [system.folder / f"mnt{number}" for number in range(1, count)]
    for point in points:
        system.mount_at(point)
        system.stack.callback(system.unmount_at, point)
    return [system.mount, *points]


def measure(system: Peer, points: Sequence[Path], name: str, row: Row, options: argparse.Namespace) -> Outcome:
    folder = points[0] / name
    folder.mkdir()
    folder.chmod(0o777)
    counted = system if options.requests and isinstance(system, Shoal) else None
    before = counted.requests() if counted else None
    try:
        outcome = run_row(row, [point / name for point in points], options.seconds, USER)
        print(f"{name:20}{system.name:12}{outcome.rate:10.1f} steps/s; slowest {outcome.slowest * 1000:7.1f} ms", flush=True)
        if counted and before:
            print("    " + ", ".join(f"{method} {count / outcome.steps:.2f}"
                                     for method, count in (counted.requests() - before).most_common(12)))
        return outcome
    finally:
        shutil.rmtree(folder)


def report(names: Sequence[str], outcomes: dict[str, list[list[Outcome]]], in_mean: Collection[str], file: str | None) -> None:
    """Prints a table of `outcomes[row][round][system]`. Ratios are those of the first system to the others."""
    result = {row: {"rates": [statistics.median(one.rate for one in side) for side in zip(*rounds, strict=True)],
                    "ratios": [statistics.median(r[0].rate / r[i].rate for r in rounds) for i in range(1, len(names))],
                    "slowest_ms": [max(one.slowest for one in side) * 1000 for side in zip(*rounds, strict=True)]}
              for row, rounds in outcomes.items()}
    print(f"{'-- medians':20}" + "".join(f"{name[-11:]:>12}" for name in names) + "   ratios; slowest steps in ms")
    for row, figures in result.items():
        print(f"{row:20}" + "".join(f"{rate:12.1f}" for rate in figures["rates"])
              + "".join(f"{ratio:9.2f}" for ratio in figures["ratios"])
              + "".join(f"{slowest:9.0f}" for slowest in figures["slowest_ms"]))
    shared = [figures["ratios"] for row, figures in result.items() if row in in_mean]
    print(f"{'geometric means':20}" + " " * 12 * len(names)
          + "".join(f"{statistics.geometric_mean(column):9.2f}" for column in zip(*shared, strict=True)))
    save_json(file, result)


def compare(table: Mapping[str, Row], in_mean: Collection[str], mounts: int, options: argparse.Namespace) -> int:
    """Runs the chosen rows of `table` on each system, and returns the exit status."""
    builds, rows = builds_of(options.bin), chosen(options.only, list(table))
    need_root("makes network namespaces")
    outcomes: dict[str, list[list[Outcome]]] = {}
    with scratch() as own, ExitStack() as stack:
        systems = start_systems(builds, options, own, stack, [MooseFS])
        points = {system: mount_more(system, mounts) for system in systems}
        for name in rows:
            rounds = []
            try:
                for number in range(options.rounds):
                    measured = {}
                    for system in in_turn(systems, number):
                        for other in systems:
                            other.set_idle(other is not system)
                        barriers.of_disk(own)()  # so that no system is timed syncing what another one wrote
                        measured[system] = measure(system, points[system], name, table[name], options)
                    rounds.append([measured[system] for system in systems])
                outcomes[name] = rounds
            except (Failed, OSError) as error:
                print(f"{name:20}{system.name:12}FAILED: {error}", flush=True)
    report([system.name for system in systems], outcomes, in_mean, options.json)
    return int(len(outcomes) < len(rows))


def run(options: argparse.Namespace) -> int:
    return compare(ROWS, [row.__name__ for row in SHARED_ROWS], options.mounts, options)
