"""The plan of one simulated run: the cluster's shape, the faults and the clients' calls.

A plan is made outside the simulator, so that a failing one can be run again with parts of it left out.
"""

import json
from typing import NamedTuple

CHUNKSERVER, METASERVER, CLIENT = "chunkserver", "metaserver", "client"
EVERY_SERVER = "every server"
OUTSIDER = "outsider"  # the role for a fault that strikes no existing machine: an operator's act or an extra client
CLIENTS = 3
WATCHER = CLIENTS  # the number of one more client, which follows the change feeds
TREE, INNER = "/tree", "/tree/inner"  # the directories that are changed in plans with change feeds
RETAINED = 60  # seconds: the retention time of the trash and of old chunks, if Shape.aged is set
# Set through the environment, because older releases would refuse this setting in a configuration file.
BACKUP_EVERY = "SHOAL_METASERVER_CLUSTER_BACKUP_EVERY"


class Shape(NamedTuple):
    metaservers: int
    chunkservers: int
    code: str  # the erasure code of cold files, such as "4+2"; empty if no file is coded
    settings: dict[str, dict[str, str]]  # configuration settings, by kind of server
    environment: dict[str, str]
    two_disks: bool = False
    tls: bool = False
    ext4: bool = True
    preemption: int = 200
    short_transfers: int = 0
    mount_model: bool = False  # after each of its calls, client 0 also reads the files through a model of a mount
    previous: str = ""  # if set, the folder of an older release's programs, on which the servers start
    # The directories that have a change feed, with the seconds after which its records expire (0: the default).
    feeds: dict[str, int] = {}
    caches: int = 0  # how many clients have a disk cache, counted from client 0
    copies: int = 3
    racks: int = 0
    classes: bool = False  # the first three chunkservers have the class "ssd", which new files use; others "hdd"
    crowd: int = 0  # the number of extra small files, which nobody changes
    aged: bool = False  # retention times are only RETAINED seconds, and the run waits until they have passed
    distant: bool = False  # the clients' links to the metaservers are so slow that they get new chunks in advance
    owners: bool = False  # one directory has per-user and per-group quotas
    keep_small: str = ""  # with `classes`: turns on the cold class, which files of up to this size never move to


class Fault(NamedTuple):
    """One fault of a plan. `at` and `prepared_at` are seconds since the workload's files were created."""

    number: int
    kind: str
    role: str
    # The indexes of the struck machines. Among chunkservers, those that hold one chosen file (the focus file) come
    # first. Among metaservers, the primary does.
    targets: list[int]
    at: float
    lasts: float
    prepared_at: float = 0  # when the disk image or backup is made, for the kinds of fault that need one
    point: str = ""  # the name of the FAULT_POINT at which the server is killed, if any

    def __str__(self) -> str:
        targets = "+".join(map(str, self.targets))
        kind = f"{self.kind} {self.point}".strip()
        return f"fault {self.number}: {kind} of {self.role} {targets} at {self.at:g} s for {self.lasts:g} s"


class Call(NamedTuple):
    number: int
    kind: str
    client: int
    file: int  # an index into the workload's files, taken modulo their number
    at: float

    def __str__(self) -> str:
        return f"call {self.number}: {self.kind} by client {self.client} at {self.at:g} s"


class Plan(NamedTuple):
    seed: int
    shape: Shape
    faults: list[Fault]
    calls: list[Call]


def parse(text: str) -> Plan:
    """Returns the plan that json.dumps(plan) has turned into `text`."""
    seed, shape, faults, calls = json.loads(text)
    return Plan(seed, Shape(*shape), [Fault(*one) for one in faults], [Call(*one) for one in calls])
