"""For each FAULT_POINT, plans in which a server must reach it and die there, named POINT/kill and POINT/power-cut."""

import itertools
import zlib

from history.draw import FIRST_FAULT, OTHER_CALLS, PLAIN_CALLS
from history.fault_points import COUNTS_OWNERS, OF_CODES, points_of, with_pass
from history.kinds import KINDS, SERVERS
from history.plan import CHUNKSERVER, CLIENTS, METASERVER, Call, Fault, Plan, Shape

ENDS = {"kill": "fault-point", "power-cut": "power-cut"}  # the kind of fault for each ending of a plan's name
CALLS, CALL_EVERY = 75, 0.2  # the number of calls in a plan, and the seconds between two of them
# By prefix of a fault point: a second fault, without which the server would not reach the point. It strikes another
# machine than the first fault does.
PROVOKED_BY = {
    "batch:": "new-policy",
    "copies:": "new-policy",
    "copy:": "new-policy",
    "version-raise:": "new-policy",
    "convert:": "new-policy",
    "build:": "new-policy",
    "part:": "outage",
    "lease-recovery:": "dead-client",
    "standby:record-changed": "switch",
}


def all_points() -> list[str]:
    return [f"{point}/{end}" for role in SERVERS for point in points_of(role) for end in ENDS]


def plan_of_point(name: str) -> Plan:
    point, end = name.split("/")
    role = CHUNKSERVER if point in points_of(CHUNKSERVER) else METASERVER
    standbys, code = point.startswith("standby:"), "2+2" if point.startswith(OF_CODES) else ""
    settings = {METASERVER: {"grace": "15s"}, CHUNKSERVER: {"scrub-rate": "0"}}
    settings[METASERVER]["cluster-backup-every"] = "5s"
    # Only three chunkservers keep the metadata backup, so with three in all, the struck one is sure to be among them.
    chunkservers = {"part": 5, "backup": 3}.get(point.partition(":")[0], 4)
    shape = Shape(3 if standbys else 1, chunkservers, code, settings, {"SHOAL_TEST_CAPS": "2"})
    faults = [Fault(1, ENDS[end], role, [int(standbys)], FIRST_FAULT, 1, point=with_pass(point))]
    faults += [
        Fault(2, kind, KINDS[kind].roles[0], [0 if standbys else 1], FIRST_FAULT + 3, KINDS[kind].lasts)
        for prefix, kind in PROVOKED_BY.items()
        if point.startswith(prefix)
    ]
    kinds = itertools.cycle([*PLAIN_CALLS, *OTHER_CALLS, *(("chown", "count-owners") if point == COUNTS_OWNERS else ())])
    calls = [
        Call(number, next(kinds), number % CLIENTS, number // 2, round(FIRST_FAULT + 2 + number * CALL_EVERY, 2))
        for number in range(1, CALLS + 1)
    ]
    return Plan(zlib.crc32(name.encode()), shape, faults, calls)
