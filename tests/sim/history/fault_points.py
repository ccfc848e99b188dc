"""The FAULT_POINTs in the servers' sources."""

import functools
import pathlib
import random
import re

from history.plan import Shape

SOURCE = pathlib.Path(__file__).resolve().parents[3]
OF_CODES = ("convert:", "part:", "build:")
COUNTS_OWNERS = "quota:counted-some-owners"
PASSED_IN_TAKE_OVERS = ("standby:before-swap", "standby:term-kept")
PASSED_BY_NEW_MEMBERS = ("standby:copying", "standby:switched")  # the member's database is deleted for these
# Each start passes these, so a later pass is armed.
PASSES = {
    "commit:logged": 20,
    "commit:synced": 5,
    "standby:written": 20,
    "standby:committed": 20,
    "standby:record-changed": 2,
}


@functools.cache
def points_of(role: str) -> list[str]:
    texts = (path.read_text() for path in (SOURCE / role).rglob("*.cc"))
    return sorted({point for text in texts for point in re.findall(r'FAULT_POINT\("([^"]+)"', text)})


def with_pass(point: str) -> str:
    """As SHOAL_TEST_KILL_AT takes it."""
    return f"{point}*{PASSES[point]}" if point in PASSES else point


def draw_point(chance: random.Random, kind: str, role: str, shape: Shape) -> str:
    """Empty for other kinds of fault. A new point in the sources changes only the plans that then get it."""
    if kind != "fault-point":
        return ""
    salt = chance.random()
    # Beside other faults, a deleted database may be the only one that is current.
    unused = PASSED_BY_NEW_MEMBERS + ("standby:",) * (shape.metaservers == 1) + OF_CODES * (not shape.code)
    points = [point for point in points_of(role) if not point.startswith(unused)]
    return with_pass(min(points, key=lambda point: random.Random(f"{salt} {point}").random()))
