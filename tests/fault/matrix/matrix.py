#!/usr/bin/env -S PYTHONPATH=tests python3
"""The fault matrix: injects one fault at a time into a server's data directory, while a program writes to the cluster.

Each case, or "cell", is named ROLE/FILE/FAULT/TIME. In no cell may Shoal lose acknowledged data silently, return wrong
bytes, or wrongly say "All is well". A fault that the cluster's redundancy covers must not even cause an error. Each
cell runs on a real cluster, in namespaces of its own. Needs root.

    matrix.py build/bin --list
    matrix.py build/bin 'chunkserver/directory/older/*' 'lone/table/*/stopped'
    matrix.py build/bin --sample 2        so many cells of each role, chosen by SHOAL_SEED; all with SHOAL_LONG=1
"""

import argparse
import collections
import concurrent.futures
import fnmatch
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import time
import traceback

from cells import FILES, PART, Cell, all_cells
from trial import OUTCOMES, Trial

LIMIT = 400  # seconds after which a cell's run is killed, and fails
FAILED = "FAILED"


def inside(programs: pathlib.Path, cell: Cell, seed: int, snapshots: bool, code: bool, folder: pathlib.Path) -> None:
    """Runs one cell, inside its new namespaces. Prints the outcome as the last line of output, and exits."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8G", "matrix", folder], check=True)
    trial = Trial(programs, folder, cell, seed, snapshots, code)
    try:
        outcome = trial.run()
    except Exception:
        failure = traceback.format_exc(limit=-3)
        for log in sorted((trial.cluster.folder / "log").glob("*.log")):
            lines = log.read_text(errors="replace").splitlines()[-30 if log.stem == trial.victim else -8 :]
            print(f"--- {log.name}", *(line[:400] for line in lines), sep="\n")
        print("--- shoal health", trial.cluster.shoal("health").stdout, failure, sep="\n")
        outcome = FAILED
    print(outcome, flush=True)
    os._exit(0)  # the servers and mounts end with the namespace


def variant(cell: Cell, seed: int, share: float, code_share: float) -> tuple[bool, bool]:
    """Decides from the seed whether the cell runs with snapshots, and whether with erasure-coded files."""
    snapshots = random.Random(f"{seed} {cell} snapshots").random() < share
    code = cell.target == PART or random.Random(f"{seed} {cell} code").random() < code_share
    return snapshots, code


def outside(programs: pathlib.Path, cell: Cell, seed: int, share: float, code_share: float) -> str:
    snapshots, code = variant(cell, seed, share, code_share)
    begin = time.monotonic()
    with (
        tempfile.TemporaryDirectory(prefix="shoal-") as folder,
        tempfile.TemporaryFile("w+", errors="replace") as output,
    ):
        # Start the cell through bash, which becomes PID 1 of the new namespace, and reaps the servers that exit.
        subprocess.run(
            [
                "timeout",
                "--signal=KILL",
                str(LIMIT),
                "unshare",
                "--mount",
                "--pid",
                "--net",
                "--kill-child",
                "--mount-proc",
                "bash",
                "-c",
                '"$@"; exit',
                "-",
                sys.executable,
                "-B",
                __file__,
                str(programs),
                str(cell),
                "--seed",
                str(seed),
                f"--snapshots={int(snapshots)}",
                f"--code={int(code)}",
                "--inside",
                folder,
            ],
            stdout=output,
            stderr=output,
        )
        ended = time.monotonic() - begin < LIMIT
        output.seek(0)
        text = output.read()
    outcome = text.splitlines()[-1] if ended and text else FAILED
    outcome = outcome if outcome in OUTCOMES else FAILED
    name = f"{cell}{' with snapshots' * snapshots}{', coded' * code}"
    print(f"{text if outcome == FAILED else ''}{name}: {outcome} ({time.monotonic() - begin:.0f} s)", flush=True)
    return outcome


def chosen(patterns: list[str], sample: int, seed: int) -> list[Cell]:
    cells = [cell for cell in all_cells() if any(fnmatch.fnmatchcase(str(cell), pattern) for pattern in patterns)]
    if not sample or os.environ.get("SHOAL_LONG"):
        return cells
    chance = random.Random(seed)
    by_role = ([cell for cell in cells if cell.role == role] for role in FILES)
    return [cell for some in by_role for cell in chance.sample(some, min(sample, len(some)))]


def add_choices(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("cells", nargs="*", default=["*"], help="shell patterns")
    parser.add_argument("--sample", type=int, default=0)
    parser.add_argument("--snapshots", type=float, default=0.5, metavar="SHARE",
                        help="of the cells that use trash, quotas, clones and snapshots: 0 to 1")
    parser.add_argument("--code", type=float, default=0.25, metavar="SHARE",
                        help="of the cells that have erasure-coded files, besides those that harm a part: 0 to 1")
    parser.add_argument("--list", action="store_true")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=pathlib.Path, help="the folder with shoal and the servers")
    add_choices(parser)
    parser.add_argument("--jobs", type=int, default=2, help="cells at once; they mostly wait")
    parser.add_argument("--seed", type=int, default=os.environ.get("SHOAL_SEED", random.getrandbits(32)))
    parser.add_argument("--inside", type=pathlib.Path, help=argparse.SUPPRESS)
    options = parser.parse_intermixed_args()
    programs = options.programs.resolve()
    if options.inside:
        cell = Cell(*options.cells[0].split("/"))
        inside(programs, cell, options.seed, options.snapshots > 0, options.code > 0, options.inside)
    cells = chosen(options.cells, options.sample, options.seed)
    if not cells:
        parser.error("no cell has such a name; --list shows them")
    if options.list:
        print(*cells, sep="\n")
        return 0
    if os.geteuid() != 0:
        print("this needs root, for namespaces and loop devices")
        return 77
    print(f"SHOAL_SEED={options.seed}", flush=True)
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        outcomes = collections.Counter(
            pool.map(lambda cell: outside(programs, cell, options.seed, options.snapshots, options.code), cells)
        )
    print(f"{len(cells)} cells:", ", ".join(f"{count} {outcome}" for outcome, count in outcomes.most_common()))
    return 1 if outcomes[FAILED] else 0


if __name__ == "__main__":
    sys.exit(main())
