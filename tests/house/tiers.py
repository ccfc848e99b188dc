"""Checks the table tests/tiers: tiers.py BUILD

Every test must have a row, the default tier must fit its budget, and a release must run what the manual cites as proof.
"""

import os
import pathlib
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from runner import prepare, release, table  # noqa: E402
from runner.inputs import SOURCE  # noqa: E402


def unproven(rows: dict[str, table.Row]) -> list[str]:
    """Returns a complaint for each test, and each command of tools/test, that the manual cites and no release runs."""
    found = []
    for page in sorted([SOURCE / "README.md", *SOURCE.glob("docs/**/*.md")]):
        text = page.read_text()
        omitted = [
            name
            for name in re.findall(r"`(\w+_test)`", text)
            if name not in rows or not ("full" in rows[name].seconds or "release" in rows[name].traits)
        ]
        omitted += [
            command
            for command in re.findall(r"`(tools/test(?: \w+)+)", text)
            if not any(f"{step} ".startswith(f"{command} ") for step in (*release.STEPS, "tools/test release"))
        ]
        found += [f"{page.relative_to(SOURCE)} cites {one}, which `tools/test release` does not run" for one in omitted]
    return found


def main(build: pathlib.Path) -> int:
    rows, tests = table.read(), prepare.selected(build, [])
    found = table.overdrafts(rows.values()) + unproven(rows)
    found += [f"{name} has no row: add one, and measure it with --record" for name in sorted({*tests} - {*rows})]
    # Look for rows without a test only in a complete build. Builds with a sanitizer, or for other machines, lack some
    # tests, such as sim_seeds_test.
    if "sim_seeds_test" in tests:
        found += [f"{row.name} is no test" for row in rows.values() if row.seconds and row.name not in tests]
    if not os.environ.get("SHOAL_LONG"):
        unpriced = [row.name for row in rows.values() if row.name in tests and "full" not in row.seconds]
        found += [f"{name} runs in the full tier, so it needs a number there" for name in unpriced]
    for tier in table.TIERS:
        print(f"{tier}: about {table.duration(tier, rows.values())} s")
    print(*(f"tests/tiers: {line}" for line in found), sep="\n")
    return 1 if found or not tests else 0


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1])))
