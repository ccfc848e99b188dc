"""The FAULT_POINTs in the servers' sources."""

import functools
import pathlib
import random
import re

from history.plan import Shape

SOURCE = pathlib.Path(__file__).resolve().parents[3]


@functools.cache
def points_of(role: str) -> list[str]:
    texts = (path.read_text() for path in (SOURCE / role).rglob("*.cc"))
    return sorted({point for text in texts for point in re.findall(r'FAULT_POINT\("([^"]+)"', text)})


def draw_point(chance: random.Random, kind: str, role: str, shape: Shape) -> str:
    """Empty for other kinds of fault. A new point in the sources changes only the plans that then get it."""
    if kind != "fault-point":
        return ""
    salt = chance.random()
    unused = ("standby:",) * (shape.metaservers == 1) + ("convert:", "part:", "build:") * (not shape.code)
    points = [point for point in points_of(role) if not point.startswith(unused)]
    return min(points, key=lambda point: random.Random(f"{salt} {point}").random())
