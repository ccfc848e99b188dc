"""Runs whole clusters through random faults in the deterministic simulator. See docs/internals/simulator.md."""

import argparse
import fnmatch
import itertools
import os
import pathlib
import shlex

import launch
from history import pairs
from history.batch import Batch, describe_failure
from history.draw import plan_of_seed
from history.kinds import KINDS
from history.plan import Plan
from history.point_plans import all_points, plan_of_point
from history.runner import Runner
from history.upgrade_plans import plan_of_upgrade

DEFAULT_PROGRAMS = launch.SOURCE / "build/bin"
LONG_RUN = 1000  # a run of this many seeds fails unless every kind of fault has taken effect
FAIR_RUN = 50  # a run of this many seeds fails if one of the counters FAIR_COUNTS stays 0
FAIR_COUNTS = ("feeds/trees compared", "cache of the mount/hits", "cache of the mount/mismatched_blocks")


def numbers(text: str) -> list[int]:
    """Parses a list such as 1..5,9, or `none`."""
    found: list[int] = []
    for item in [] if text == "none" else text.split(","):
        first, dots, last = item.partition("..")
        if not (span := range(int(first), int(last if dots else first) + 1)):
            raise ValueError(item)
        found += span
    return list(dict.fromkeys(found))


def matching(names: list[str], patterns: str) -> list[str]:
    """Returns the names that match one of the comma-separated patterns, or [] if some pattern matches none."""
    found = [fnmatch.filter(names, pattern) for pattern in patterns.split(",")]
    return list(dict.fromkeys(itertools.chain(*found))) if all(found) else []


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="tools/sim", description=__doc__, epilog="Exit status: 0 no finding, 1 a finding, 2 wrong usage."
    )
    mode = parser.add_mutually_exclusive_group(required=True).add_argument
    mode("--seed", type=int, metavar="N", help="run one history; print its merged log and, last, its hash")
    mode("--seeds", type=numbers, metavar="A..B", help="run many histories; one in twenty runs twice")
    mode("--pair", metavar="NAME", help="as --seed, for one pair of faults, such as kill/dead-disk/different/4+2")
    mode("--point", metavar="NAME", help="as --seed, for one fault point, such as copy:made/power-cut")
    for flag, what in (("--pairs", "pairs, such as 'kill/*'"), ("--points", "fault points, such as '*/kill'")):
        mode(flag, nargs="?", const="*", metavar="PATTERN,...", help=f"run all or the matching {what}")
    mode("--matrix", nargs=argparse.REMAINDER, help="run the fault matrix, with the arguments that follow")
    add = parser.add_argument
    add("--bin", type=pathlib.Path, default=DEFAULT_PROGRAMS, metavar="DIR", help="the programs (default: build/bin)")
    add("--upgrade-from", type=pathlib.Path, metavar="DIR", help="seeds begin on these programs, and upgrade to --bin")
    add("--draw", type=int, metavar="SEED", help="with --pairs: only one drawn variant for each two kinds of fault")
    add("--jobs", type=int, default=len(os.sched_getaffinity(0)), metavar="N", help="default: one for each core")
    add("--shrink", type=int, default=30, metavar="N", help="runs to spend on shrinking each failure (default: 30)")
    add("--debug", action="store_true", help="servers log at debug level, which changes the history")
    add = parser.add_argument_group("with --seed, --pair or --point").add_argument
    add("--faults", type=numbers, metavar="LIST", help="keep only these faults, such as 1,3 or none")
    add("--calls", type=numbers, metavar="LIST", help="keep only these calls")
    add("--stop-at", type=float, metavar="SECONDS", help="wait for gdb at this time of the log")
    return parser


def _plan_of(options: argparse.Namespace, seed: int) -> Plan:
    return plan_of_upgrade(seed, options.upgrade_from.resolve()) if options.upgrade_from else plan_of_seed(seed)


def _run_one(options: argparse.Namespace, runner: Runner, command: str) -> int:
    if options.pair:
        plan, command = pairs.plan_of_pair(options.pair), f"{command} --pair {options.pair}"
    elif options.point:
        plan, command = plan_of_point(options.point), f"{command} --point {options.point}"
    else:
        plan, command = _plan_of(options, options.seed), f"{command} --seed {options.seed}"
    kept = plan._replace(
        faults=[one for one in plan.faults if options.faults is None or one.number in options.faults],
        calls=[one for one in plan.calls if options.calls is None or one.number in options.calls],
    )
    outcome = runner.run(kept, None, options.stop_at)
    print(outcome.run.log.rstrip("\n"), flush=True)
    if outcome.finding and kept == plan:
        print(describe_failure(runner, command, plan, outcome, options.shrink, None))
    elif outcome.finding:
        print(f"FAILED, {outcome.finding}: {outcome.detail}")
    print(outcome.run.hash)
    return 1 if outcome.finding else 0


def _run_seeds(options: argparse.Namespace, runner: Runner, command: str) -> int:
    batch = Batch(runner, lambda name: _plan_of(options, int(name)), f"{command} --seed", options.shrink)
    batch.run([str(seed) for seed in options.seeds], options.jobs)
    print(batch.summary())
    unreached = [name for name in FAIR_COUNTS if len(options.seeds) >= FAIR_RUN and not batch.counts[name]]
    unreached += batch.unreached_faults() if len(options.seeds) >= LONG_RUN else []
    if unreached and not options.upgrade_from:
        print(f"FAILED: a run of this length must reach {', '.join(unreached)}")
        return 1
    return 1 if batch.failures() else 0


def _run_pairs(options: argparse.Namespace, runner: Runner, command: str) -> int:
    batch = Batch(runner, pairs.plan_of_pair, f"{command} --pair", options.shrink)
    names = matching(pairs.all_pairs(), options.pairs)
    batch.run(names if options.draw is None else pairs.one_of_each(names, options.draw), options.jobs)
    print(pairs.table(batch.passed), batch.summary(), sep="\n")
    return 1 if batch.failures() else 0


def _run_points(options: argparse.Namespace, runner: Runner, command: str) -> int:
    batch = Batch(runner, plan_of_point, f"{command} --point", options.shrink)
    batch.run(matching(all_points(), options.points), options.jobs)
    print(batch.summary())
    if missed := [name for name, points in batch.points.items() if name.partition("/")[0] not in points]:
        print(f"FAILED: these histories have not passed their points: {', '.join(missed)}")
        print("See PROVOKED_BY in tests/sim/history/point_plans.py.")
    return 1 if batch.failures() or missed else 0


def _check(parser: argparse.ArgumentParser, options: argparse.Namespace) -> None:
    single = (options.seed, options.pair, options.point) != (None, None, None)
    if not single and (options.faults, options.calls, options.stop_at) != (None, None, None):
        parser.error("--faults, --calls and --stop-at need --seed, --pair or --point")
    if options.jobs < 1 or options.seeds == []:
        parser.error("at least one job and one seed are needed")
    unmatched = options.pairs is not None and not matching(pairs.all_pairs(), options.pairs)
    if unmatched or options.pair not in (None, *pairs.all_pairs()):
        parts = (", ".join(names) for names in (KINDS, pairs.PLACEMENTS, pairs.FORMS))
        parser.error(
            "no such pair: it is KIND/KIND/PLACEMENT/FORM\nkinds: {}\nplacements: {}\nforms: {}".format(*parts)
        )
    unmatched = options.points is not None and not matching(all_points(), options.points)
    if unmatched or options.point not in (None, *all_points()):
        parser.error("no such history: it is POINT/kill or POINT/power-cut, with the name of a FAULT_POINT")
    if options.upgrade_from and (options.seed, options.seeds) == (None, None):
        parser.error("--upgrade-from needs --seed or --seeds")
    for flag, folder in (("--bin", options.bin), ("--upgrade-from", options.upgrade_from)):
        for program in ("shoal", "shoal-metaserver", "shoal-chunkserver"):
            if folder and not (folder / program).exists():
                parser.error(f"{folder / program} is missing: build it, or name a build with {flag}")


def main() -> int:
    parser = _parser()
    options = parser.parse_args()
    _check(parser, options)
    programs = options.bin.resolve()
    try:
        runner = Runner(programs, "debug" if options.debug else "info")
        if options.upgrade_from:
            launch.find_client_library(options.upgrade_from)
    except FileNotFoundError as error:
        parser.error(str(error))
    if options.matrix is not None:
        import sim_matrix

        return sim_matrix.main(programs, options.matrix)
    words = ["tools/sim"] + ["--bin", str(programs)] * (programs != DEFAULT_PROGRAMS) + ["--debug"] * options.debug
    if options.upgrade_from:
        words += ["--upgrade-from", str(options.upgrade_from.resolve())]
    batches = ((options.seeds, _run_seeds), (options.pairs, _run_pairs), (options.points, _run_points))
    run = next((function for chosen, function in batches if chosen), _run_one)
    return run(options, runner, shlex.join(words))
