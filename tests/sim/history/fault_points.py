"""The FAULT_POINTs in the servers' sources."""

import functools
import pathlib
import random
import re

SOURCE = pathlib.Path(__file__).resolve().parents[3]


@functools.cache
def points_of(role: str) -> list[str]:
    texts = (path.read_text() for path in (SOURCE / role).rglob("*.cc"))
    return sorted({point for text in texts for point in re.findall(r'FAULT_POINT\("([^"]+)"', text)})


def draw_point(chance: random.Random, kind: str, role: str) -> str:
    """Empty for other kinds of fault. A new point in the sources changes only the plans that then get it."""
    if kind != "fault-point":
        return ""
    salt = chance.random()
    return min(points_of(role), key=lambda point: random.Random(f"{salt} {point}").random())
