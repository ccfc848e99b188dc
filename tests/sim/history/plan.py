"""What happens in one history. A plan is made outside the simulator, so that parts of it can be left out."""

import json
from typing import NamedTuple

CHUNKSERVER, METASERVER, CLIENT = "chunkserver", "metaserver", "client"
EVERY_SERVER = "every server"
OUTSIDER = "outsider"  # the operator, or a client that only this fault has
CLIENTS = 3
WATCHER = CLIENTS  # the number of a further client, which follows the change feeds
TREE, INNER = "/tree", "/tree/inner"  # directories of the histories that have feeds
RETAINED = 60  # seconds
BACKUP_EVERY = "SHOAL_METASERVER_CLUSTER_BACKUP_EVERY"  # a variable, as older releases would refuse the setting


class Shape(NamedTuple):
    metaservers: int
    chunkservers: int
    code: str  # of the cold files; empty: there are none
    settings: dict[str, dict[str, str]]  # by kind of server
    environment: dict[str, str]
    two_disks: bool = False
    tls: bool = False
    ext4: bool = True
    preemption: int = 200
    short_transfers: int = 0
    mount_model: bool = False  # the first client reads through it
    previous: str = ""  # the folder of the programs on which the servers begin, if not on those under test
    feeds: dict[str, int] = {}  # by directory: the seconds after which records expire; 0: the default
    caches: int = 0  # so many clients have a disk cache, from the first on
    copies: int = 3
    racks: int = 0
    classes: bool = False  # the first three chunkservers are of the class that new files want
    crowd: int = 0  # further small files, which nobody changes
    aged: bool = False  # every retention time is RETAINED, and the history outlasts it
    distant: bool = False  # the clients are so far from the metaservers that they keep spare chunks
    owners: bool = False  # users and groups have limits in a directory
    keep_small: str = ""  # with `classes`: files of up to this size stay in the hot class


class Fault(NamedTuple):
    """Times are seconds since the files were created."""

    number: int
    kind: str
    role: str
    targets: list[int]  # chunkservers are counted from the holders of the focus file, metaservers from the primary
    at: float
    lasts: float
    prepared_at: float = 0  # when the image or backup is made
    point: str = ""  # a FAULT_POINT

    def __str__(self) -> str:
        targets = "+".join(map(str, self.targets))
        kind = f"{self.kind} {self.point}".strip()
        return f"fault {self.number}: {kind} of {self.role} {targets} at {self.at:g} s for {self.lasts:g} s"


class Call(NamedTuple):
    number: int
    kind: str
    client: int
    file: int  # taken modulo the number of files; 0 is the focus file
    at: float

    def __str__(self) -> str:
        return f"call {self.number}: {self.kind} by client {self.client} at {self.at:g} s"


class Plan(NamedTuple):
    seed: int
    shape: Shape
    faults: list[Fault]
    calls: list[Call]


def parse(text: str) -> Plan:
    """The reverse of json.dumps(plan)."""
    seed, shape, faults, calls = json.loads(text)
    return Plan(seed, Shape(*shape), [Fault(*one) for one in faults], [Call(*one) for one in calls])
