"""Lists the cases ("cells") of the fault matrix.

Each names a server's role, a file in its data directory, a fault, and whether the server runs when the fault strikes.
"""

import itertools
from typing import NamedTuple

WHOLE = "directory"
PART = "part"  # the target that stands for one part of an erasure-coded chunk
DATABASE = {
    "lock": "lock",
    "db-log": "db/*.log",
    "table": "db/*.ldb",
    "manifest": "db/MANIFEST-*",
    "current": "db/CURRENT",
    "events": "events*",
    "notes": "check.*",
}
MEMBER = {**DATABASE, "member": "standby/member", "standby-log": "standby/log.*"}
# For each server role: the kinds of file in its data directory, each with a glob pattern that finds them.
FILES = {
    "chunkserver": {
        "lock": "lock",
        "identity": "identity",
        "run": "run",
        "history": "history",
        "durable": "check.durable",
        "intent": "intent",
        "scrub": "scrub",
        "index": "index",
        "replica": "chunks/*/*",
        PART: "chunks/*/*",
        "pack": "packs/*",
    },
    "lone": DATABASE,
    "primary": MEMBER,
    "standby": MEMBER,
    "etcd": {"settings": "etcd.json", "wal": "data/member/wal/*.wal", "db": "data/member/snap/db"},
}
OF_BOTH = ("missing", "empty", "older", "other-server", "other-cluster", "read-only")
OF_LOCKS = ("missing", "read-only")  # the faults for lock files, which have no content to damage
OF_FILES = ("cut-short", "bit-flipped")
# Faults only for a whole data directory. "snapshot" puts back an older copy that was made while the server ran.
OF_DISKS = ("snapshot", "no-bytes", "no-inodes")
# When the fault strikes: while the victim server runs, while only the victim is stopped, or while all servers are
# stopped. In the last case, the victim stops after the others (except for the etcds) and starts first.
TIMES = ("running", "stopped", "all-stopped")


class Cell(NamedTuple):
    role: str
    target: str
    fault: str
    time: str

    def __str__(self) -> str:
        return "/".join(self)


def all_cells() -> list[Cell]:
    cells = []
    for role, files in FILES.items():
        for target in (WHOLE, *files):
            faults = OF_LOCKS if target == "lock" else OF_BOTH + (OF_DISKS if target == WHOLE else OF_FILES)
            cells += [
                Cell(role, target, fault, time)
                for fault, time in itertools.product(faults, TIMES)
                if (role, fault) != ("lone", "other-server")
            ]
    return cells
