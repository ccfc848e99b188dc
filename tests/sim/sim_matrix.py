"""The fault matrix of tests/fault/matrix in the simulator, without the cells that harm etcd's files."""

import argparse
import collections
import concurrent.futures
import os
import pathlib
import queue
import time

import launch
from cells import Cell
from matrix import FAILED, add_choices, chosen, variant


def run_cell(programs: pathlib.Path, cell: Cell, options: argparse.Namespace, core: int) -> tuple[str, launch.Run]:
    snapshots, code = variant(cell, options.seed, options.snapshots, options.code)
    words = [str(cell), *["snapshots"] * snapshots, *["coded"] * code]
    scenario = launch.Scenario(
        launch.HERE / "matrix_cell.py",
        [str(programs), *words],
        options.seed,
        launch.find_library(programs),
        {"SHOAL_LIBRARY": str(launch.find_client_library(programs))},
    )
    if options.twice:
        run, difference = launch.run_twice(scenario, core=core)
    else:
        run, difference = launch.run(scenario, core=core, stop_at=options.stop_at), ""
    problem = f"not deterministic: {difference}" if difference else run.problem
    outcome = FAILED if run.status or problem else run.report
    text = run.log if options.log else run.output if outcome == FAILED else ""
    if outcome == FAILED:
        choices = f"--seed {options.seed} --snapshots {snapshots:d} --code {code:d}"
        text += f"{problem}\nrepeat: tools/sim --bin {programs} --matrix {cell} {choices} --log\n"
    cost = f"{run.seconds:.0f} s in {run.processor_seconds:.1f} s, {run.hash}"
    print(f"{text}{', '.join(words)}: {outcome} ({cost})\n", end="", flush=True)
    return outcome, run


def main(programs: pathlib.Path, arguments: list[str]) -> int:
    parser = argparse.ArgumentParser("tools/sim --matrix", description=__doc__)
    add_choices(parser)
    parser.add_argument("--seed", type=int, default=os.environ.get("SHOAL_SEED", "1"))
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="cells at once")
    parser.add_argument("--log", action="store_true", help="print each cell's merged log")
    parser.add_argument("--twice", action="store_true", help="fail a cell whose second run differs")
    parser.add_argument("--stop-at", type=float, metavar="SECONDS", help="wait for a debugger at this simulated time")
    options = parser.parse_intermixed_args(arguments)
    cells = [cell for cell in chosen(options.cells, options.sample, options.seed) if cell.role != "etcd"]
    if not cells:
        parser.error("no simulated cell has such a name; --list shows them")
    if options.list:
        print(*cells, sep="\n")
        return 0
    free_cores = queue.SimpleQueue[int]()
    for number in range(options.jobs):
        free_cores.put(os.getpid() + number)

    def work(cell: Cell) -> tuple[str, float, float]:
        core = free_cores.get()
        try:
            outcome, run = run_cell(programs.resolve(), cell, options, core)
            return outcome, run.seconds, run.processor_seconds
        finally:
            free_cores.put(core)

    begin = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        outcomes, simulated, used = zip(*pool.map(work, cells), strict=True)
    print(
        f"{sum(simulated):.0f} simulated seconds in {time.monotonic() - begin:.0f} s; {sum(used):.0f} processor seconds"
    )
    counts = collections.Counter(outcomes).most_common()
    print(f"{len(cells)} cells:", ", ".join(f"{count} {outcome}" for outcome, count in counts))
    return int(FAILED in outcomes)
