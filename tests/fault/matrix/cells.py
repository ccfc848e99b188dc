"""The cells of the fault matrix: whose directory, which file in it, what happens to it, and when."""

import itertools
from typing import NamedTuple

WHOLE = "directory"
PART = "part"  # of an erasure-coded chunk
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
# By role: the kinds of files, and the pattern of their names.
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
OF_LOCKS = ("missing", "read-only")  # they have no bytes
OF_FILES = ("cut-short", "bit-flipped")
OF_DISKS = ("snapshot", "no-bytes", "no-inodes")  # snapshot: older, and copied while the server ran
# stopped: only that server. all-stopped: every server; it stops last and starts first.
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
