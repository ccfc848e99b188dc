"""Checks that every test has a row in tests/tiers, and that no tier exceeds its time budget: tiers.py BUILD"""

import os
import pathlib
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from runner import prepare, table  # noqa: E402


def main(build: pathlib.Path) -> int:
    rows, tests = table.read(), prepare.selected(build, [])
    found = table.overdrafts(rows.values())
    found += [f"{name} has no row: add one, and measure it with --record" for name in sorted({*tests} - {*rows})]
    # Look for rows without a test only in a complete build. Builds with a sanitizer, or for other machines, lack some
    # tests, such as sim_seeds_test.
    if "sim_seeds_test" in tests:
        found += [f"{row.name} is no test" for row in rows.values() if row.seconds and row.name not in tests]
    if not os.environ.get("SHOAL_LONG"):
        unpriced = [row.name for row in rows.values() if row.name in tests and "full" not in row.seconds]
        found += [f"{name} runs in the full tier, so it needs a number there" for name in unpriced]
    for tier, budget in table.BUDGETS.items():
        print(f"{tier}: {table.duration(tier, rows.values())} of {budget} s")
    print(*(f"tests/tiers: {line}" for line in found), sep="\n")
    return 1 if found or not tests else 0


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1])))
