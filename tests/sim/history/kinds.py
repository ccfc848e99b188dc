"""The kinds of fault, and what Shoal promises under each. A function of the same name injects it."""

from typing import NamedTuple

from history.plan import CHUNKSERVER, CLIENT, EVERY_SERVER, METASERVER, OUTSIDER

BRIEF, LONG = 10, 40  # seconds: within the shortest grace period that is drawn, and well beyond it
SERVERS = (CHUNKSERVER, METASERVER)
ANYBODY = (*SERVERS, CLIENT)


class Kind(NamedTuple):
    group: str
    lasts: float  # in a pair; the random run also draws shorter times
    roles: tuple[str, ...] = (CHUNKSERVER,)  # whom it can strike
    masked: tuple[str, ...] = (CHUNKSERVER,)  # on one machine of these roles, it makes no call fail
    disables: bool = False  # a chunkserver serves no reads meanwhile
    reported: bool = False  # on a chunkserver, `shoal health` must notice it
    loses_unsynced: bool = False
    holds_up: bool = False  # a server may be unable to obey SIGTERM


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

# The faults that decide which copies exist. They are also aimed at all holders of a chunk together.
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
# What befalls all chunkservers alike, as they share their power, their administrator and their configuration.
COMMON_KINDS = ("power-cut", "kill", "covered-copy", "read-only", "no-overwrites", "filling-disk", "renamed", "old-image")
FILLING_KINDS = {"full-disk", "filling-disk", "no-overwrites"}
# After any other, the cluster needs nobody's consent to come back.
HARMFUL_KINDS = {name for name, kind in KINDS.items() if kind.group == "damage"} | {"restore", "force"}
