"""Plans that combine each two kinds of fault. Such a pair is named FIRST/SECOND/PLACEMENT/FORM."""

import collections
import itertools
import random
import zlib
from collections.abc import Mapping

from history.draw import FIRST_FAULT, OTHER_CALLS, PLAIN_CALLS, draw_calls
from history.fault_points import draw_point
from history.kinds import BRIEF, KINDS, STORAGE_KINDS
from history.plan import CHUNKSERVER, METASERVER, Call, Fault, Plan, Shape

# The seconds between the starts of the two faults. The second then strikes during a long first fault, or during the
# repair after a brief one.
GAP = BRIEF + 2
# For each placement: the machines that the first and the second fault strike, and the seconds between their starts.
# Chunkservers 0 to 2 hold the same chunk.
PLACEMENTS = {
    "same": ([0], [0], GAP),
    "different": ([0], [1], GAP),
    "1+2": ([0], [1, 2], GAP),
    "2+1": ([0, 1], [2], GAP),
    "together": ([0], [1, 2], 0),
}
BEYOND_THE_PROMISE = ("1+2", "2+1", "together")
FORMS = ("copies", "4+2")


def _needs_standbys(kinds: set[str]) -> bool:
    return any(KINDS[kind].group == "standbys" for kind in kinds)


def all_pairs() -> list[str]:
    names = []
    for first, second in itertools.product(KINDS, repeat=2):
        if "restore" in (first, second) and _needs_standbys({first, second}):
            continue  # in a pair, `restore` works only on a metaserver without standbys
        both_on_chunkservers = all(KINDS[kind].roles[0] == CHUNKSERVER for kind in (first, second))
        placements = ["same", "different"] if both_on_chunkservers else ["different"]
        if first in STORAGE_KINDS and second in STORAGE_KINDS:
            placements += BEYOND_THE_PROMISE
        names += [f"{first}/{second}/{placement}/{form}" for placement in placements for form in FORMS]
    return names


def one_of_each(names: list[str], seed: int) -> list[str]:
    """For each two kinds of fault, picks one pair name, with a random order, placement and form."""
    shuffled = random.Random(seed).sample(names, len(names))
    return list({frozenset(name.split("/")[:2]): name for name in shuffled}.values())


def plan_of_pair(name: str) -> Plan:
    first, second, placement, form = name.split("/")
    seed = zlib.crc32(name.encode())
    code, quiet = "" if form == "copies" else form, placement in BEYOND_THE_PROMISE
    settings = {
        METASERVER: {"grace": "15s", "copy-rate": "256KiB/s" if code else "16KiB/s"},
        CHUNKSERVER: {"scrub-rate": "0"},
    }
    # When three holders of a chunk are struck, add no spare chunkservers, as a repair onto them would finish before the
    # second fault. The exception is an outage (without a hung disk), which matters only if its replicas are replaced.
    kinds = {first, second}
    spares = 0 if quiet and ("outage" not in kinds or "hung-disk" in kinds) else 1 if code else 2
    # These faults need a second disk, since a server without any working disk is simply down.
    two_disks = bool(kinds & {"unmounted", "hung-disk", "disk-drain"})
    metaservers = 3 if _needs_standbys(kinds) else 1
    shape = Shape(metaservers, (6 if code else 3) + spares, code, settings, {"SHOAL_TEST_CAPS": "3"}, two_disks)
    *machines, gap = PLACEMENTS[placement]
    faults = [
        Fault(index + 1, kind, KINDS[kind].roles[0], targets, FIRST_FAULT + index * gap, KINDS[kind].lasts, index + 1)
        for index, (kind, targets) in enumerate(zip((first, second), machines, strict=True))
    ]
    chance = random.Random(seed)
    faults = [fault._replace(point=draw_point(chance, fault.kind, fault.role, shape)) for fault in faults]
    calls = draw_calls(chance, faults, PLAIN_CALLS if quiet else PLAIN_CALLS | OTHER_CALLS, quiet)
    # Write once after the disk images and backups have been taken, so that those are outdated.
    calls.append(Call(len(calls) + 1, "write", 0, 0, 3))
    return Plan(seed, shape, faults, calls)


def table(passed: Mapping[str, bool]) -> str:
    """Returns a Markdown table of how many pairs have passed, by the groups of their first and second fault."""
    cells = collections.defaultdict(list)
    for name, good in passed.items():
        first, second = (KINDS[kind].group for kind in name.split("/")[:2])
        cells[first, second].append(good)
    groups = list(dict.fromkeys(kind.group for kind in KINDS.values()))
    rows = [["first, then", *groups], ["---"] * (len(groups) + 1)]
    for first in groups:
        rows.append([first, *(f"{sum(cells[first, then])} of {len(cells[first, then])}" for then in groups)])
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)
