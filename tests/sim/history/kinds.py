"""The kinds of fault, and what Shoal promises under each.

The function of the same name, with underscores for hyphens, in one of the *_faults.py modules injects a kind.
"""

from typing import NamedTuple

from history.plan import CHUNKSERVER, CLIENT, EVERY_SERVER, METASERVER, OUTSIDER

# Durations of faults in seconds: BRIEF is shorter than the shortest grace period in any plan (15 s, after which an
# absent chunkserver's replicas are replaced), and LONG is well beyond it.
BRIEF, LONG = 10, 40
SERVERS = (CHUNKSERVER, METASERVER)
ANYBODY = (*SERVERS, CLIENT)


class Kind(NamedTuple):
    group: str
    lasts: float  # seconds, when run as a pair of faults; the random run also draws shorter times
    roles: tuple[str, ...] = (CHUNKSERVER,)  # the kinds of machine that it can strike
    masked: tuple[str, ...] = (CHUNKSERVER,)  # no call may fail if it strikes just one machine of these roles
    disables: bool = False  # a struck chunkserver serves no reads while the fault lasts
    reported: bool = False  # `shoal health` must report it if it strikes a chunkserver for 30 s or more
    loses_unsynced: bool = False
    holds_up: bool = False  # a struck server may be unable to exit on SIGTERM


KINDS = {
    "kill": Kind("process", BRIEF, SERVERS, SERVERS, disables=True),
    "outage": Kind("process", LONG, SERVERS, SERVERS, disables=True, reported=True),
    "crash-loop": Kind("process", LONG, SERVERS),
    "freeze": Kind("process", LONG, SERVERS, SERVERS, disables=True, reported=True, holds_up=True),
    "stalled-thread": Kind("process", BRIEF, SERVERS, SERVERS, holds_up=True),
    "slow-server": Kind("process", LONG, SERVERS, holds_up=True),
    "fault-point": Kind("process", LONG, SERVERS, SERVERS),
    "dead-client": Kind("process", BRIEF, (OUTSIDER,), (OUTSIDER,)),
    "evicted-client": Kind("process", BRIEF, (OUTSIDER,), (OUTSIDER,)),
    "power-cut": Kind("machine", BRIEF, (*SERVERS, EVERY_SERVER), disables=True, loses_unsynced=True),
    "suspension": Kind("machine", BRIEF, SERVERS, SERVERS, holds_up=True),
    "wrong-clock": Kind("machine", LONG, SERVERS, SERVERS),
    "partition": Kind("network", LONG, ANYBODY, SERVERS, disables=True, reported=True),
    "cut-link": Kind("network", LONG, ANYBODY, ()),
    "closed-port": Kind("network", LONG, SERVERS, disables=True, reported=True),
    "small-mtu": Kind("network", LONG, ANYBODY),
    "stalled-transfers": Kind("network", LONG),
    "resets": Kind("network", BRIEF, ANYBODY, ANYBODY),
    "disk-away": Kind("disk", BRIEF, loses_unsynced=True),
    "unmounted": Kind("disk", LONG, reported=True),
    "covered-copy": Kind("disk", BRIEF),
    "read-only": Kind("disk", BRIEF),
    "disk-errors": Kind("disk", BRIEF, SERVERS, loses_unsynced=True),
    "full-disk": Kind("disk", LONG, SERVERS),
    "filling-disk": Kind("disk", LONG),
    "no-overwrites": Kind("disk", BRIEF),
    "no-descriptors": Kind("disk", BRIEF),
    "hung-disk": Kind("disk", LONG, SERVERS, holds_up=True),
    "dead-disk": Kind("damage", LONG, reported=True, loses_unsynced=True),
    "flipped-bytes": Kind("damage", 0),
    "old-image": Kind("damage", 1, loses_unsynced=True),
    "bad-index": Kind("damage", BRIEF),
    "lost-writes": Kind("damage", BRIEF, loses_unsynced=True),
    "reboot": Kind("operator", BRIEF, SERVERS, SERVERS),
    "drain": Kind("operator", BRIEF),
    "disk-drain": Kind("operator", BRIEF),
    "removal": Kind("operator", BRIEF),
    "maintenance": Kind("operator", LONG, disables=True),
    "growth": Kind("operator", 0, (OUTSIDER,), (OUTSIDER,)),
    "renamed": Kind("operator", LONG, SERVERS, SERVERS),
    "readdressed": Kind("operator", BRIEF, SERVERS),
    "cloned": Kind("operator", 3, SERVERS, SERVERS),
    "new-policy": Kind("operator", BRIEF, (OUTSIDER,), (OUTSIDER,)),
    "new-key": Kind("operator", BRIEF, (OUTSIDER,), (OUTSIDER,)),
    "restore": Kind("operator", 0, (METASERVER,), (), loses_unsynced=True),
    "switch": Kind("standbys", 0, (METASERVER,), SERVERS),
    "force": Kind("standbys", BRIEF, (METASERVER,), (), loses_unsynced=True),
    "etcd-trouble": Kind("standbys", BRIEF, (METASERVER,), SERVERS),
}

# The faults that decide which copies of a chunk exist. Some plans aim these at three servers that hold the same chunk.
STORAGE_KINDS = (
    "outage",
    "power-cut",
    "disk-away",
    "unmounted",
    "hung-disk",
    "dead-disk",
    "flipped-bytes",
    "old-image",
)
# The faults that some plans aim at all chunkservers at once, since servers share their power, their administrator and
# their configuration.
COMMON_KINDS = ("power-cut", "kill", "covered-copy", "read-only", "no-overwrites", "filling-disk", "renamed", "old-image")
FILLING_KINDS = {"full-disk", "filling-disk", "no-overwrites"}
# The faults that can destroy data or metadata. After any other kind, the cluster must recover without an operator
# accepting old copies.
HARMFUL_KINDS = {name for name, kind in KINDS.items() if kind.group == "damage"} | {"restore", "force"}
