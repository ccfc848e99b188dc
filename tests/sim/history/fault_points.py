"""Finds and draws fault points: the FAULT_POINT macros in the servers' sources, at which a test can kill a server."""

import functools
import pathlib
import random
import re

from history.plan import Shape

SOURCE = pathlib.Path(__file__).resolve().parents[3]
OF_CODES = ("convert:", "part:", "build:")
COUNTS_OWNERS = "quota:counted-some-owners"
PASSED_IN_TAKE_OVERS = ("standby:before-swap", "standby:term-kept")
# A standby passes these fault points only when it copies the metadata, so the fault deletes its database first.
PASSED_BY_NEW_MEMBERS = ("standby:copying", "standby:switched")
# A server passes these fault points whenever it starts. So it is killed not at the first pass, but at the pass with
# this number.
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
    """Returns the value of SHOAL_TEST_KILL_AT for this point: its name, and "*N" if it must fire at the Nth pass."""
    return f"{point}*{PASSES[point]}" if point in PASSES else point


def draw_point(chance: random.Random, kind: str, role: str, shape: Shape) -> str:
    """Draws the fault point for a fault of the kind "fault-point". Returns "" for other kinds.

    The choice is by hash, so adding a point to the sources changes only the plans that then draw that point.
    """
    if kind != "fault-point":
        return ""
    salt = chance.random()
    # Leave out the points that this cluster can't reach, and those that need a standby's database deleted: after other
    # faults, that database may be the only current one.
    unused = PASSED_BY_NEW_MEMBERS + ("standby:",) * (shape.metaservers == 1) + OF_CODES * (not shape.code)
    points = [point for point in points_of(role) if not point.startswith(unused)]
    return with_pass(min(points, key=lambda point: random.Random(f"{salt} {point}").random()))
