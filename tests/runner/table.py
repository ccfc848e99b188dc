"""Reads and updates tests/tiers, the table of each test's tiers and duration, and estimates the tiers' times.

tests/support/schedule.cmake parses the same file.
"""

import dataclasses
import os
import pathlib
import shlex
from collections.abc import Iterable, Mapping

PATH = pathlib.Path(__file__).resolve().parents[1] / "tiers"
TIERS = ("default", "full")  # those with a column
# Seconds on two cores. The default tier must pass on a machine of any speed, so only its recorded times are held to a
# budget. tools/test holds the full tier to its budget by the clock.
DEFAULT_BUDGET = 10 * 60
SLOTS = 10  # the parallelism (ctest -j) that tools/test uses on two cores


@dataclasses.dataclass(frozen=True)
class Row:
    """One test's row in tests/tiers. The comment at the top of that file explains the fields."""

    name: str
    seconds: Mapping[str, int] = dataclasses.field(default_factory=dict)  # its duration in each tier that runs it
    load: int = 50
    traits: tuple[str, ...] = ()
    default_arguments: str = ""

    def share(self) -> float:
        """Returns the fraction of a two-core machine that the test occupies. Even an idle test takes one ctest slot."""
        return 1 if "alone" in self.traits else max(self.load / 200, 1 / SLOTS)

    def arguments(self, tier: str) -> list[str]:
        return shlex.split(self.default_arguments) if tier == "default" else []

    def line(self) -> str:
        seconds = "".join(f"{self.seconds.get(tier, '-'):>8}" for tier in TIERS)
        traits = ",".join(self.traits) or "-"
        return f"{self.name:<40}{seconds}{self.load:>6}  {traits:<24} {self.default_arguments}".rstrip()


def current_tier() -> str:
    """Returns the tier that tools/test has set in SHOAL_TIER, or "full" if ctest was started by hand."""
    return os.environ.get("SHOAL_TIER", "full")


def _is_row(line: str) -> bool:
    return bool(line.strip()) and not line.startswith("#")


def _parse(line: str) -> Row:
    try:
        name, default, full, load, traits, *arguments = line.split(maxsplit=5)
        seconds = {tier: int(text) for tier, text in zip(TIERS, (default, full), strict=True) if text != "-"}
        return Row(name, seconds, int(load), () if traits == "-" else tuple(traits.split(",")), *arguments)
    except ValueError:
        raise SystemExit(f"tests/tiers: this is not TEST DEFAULT FULL LOAD TRAITS [ARGUMENTS]: {line}") from None


def read(path: pathlib.Path = PATH) -> dict[str, Row]:
    return {row.name: row for row in map(_parse, filter(_is_row, path.read_text().splitlines()))}


def record(tier: str, costs: Mapping[str, tuple[float, float]], path: pathlib.Path = PATH) -> None:
    """Writes measured costs into the table. `costs` maps test names to their elapsed seconds and CPU seconds.

    Tests that are not in `tier` are left unchanged. Only the full tier updates the LOAD column.
    """
    lines = path.read_text().splitlines()
    for number, line in enumerate(lines):
        if _is_row(line) and (row := _parse(line)).name in costs and tier in row.seconds:
            elapsed, processor = costs[row.name]
            load = round(100 * processor / elapsed) if tier == "full" else row.load
            seconds = {**row.seconds, tier: max(1, round(elapsed))}
            lines[number] = dataclasses.replace(row, seconds=seconds, load=load).line()
    path.write_text("\n".join([*lines, ""]))


def duration(tier: str, rows: Iterable[Row]) -> int:
    return round(sum(row.seconds.get(tier, 0) * row.share() for row in rows))


def overdrafts(rows: Iterable[Row]) -> list[str]:
    if (seconds := duration("default", rows)) <= DEFAULT_BUDGET:
        return []
    return [f"the tier 'default' takes {seconds} s, and may take {DEFAULT_BUDGET} s: shorten a test, or leave it out"]
