"""Draws the plan of a simulated run from a seed: the cluster's shape, the faults and the clients' calls.

Each of these has its own random stream, so that a change in how one is drawn doesn't shift the others' random numbers.
"""

import random
from collections.abc import Iterator

from history.fault_points import COUNTS_OWNERS, draw_point
from history.kinds import BRIEF, COMMON_KINDS, KINDS, STORAGE_KINDS
from history.plan import BACKUP_EVERY, CHUNKSERVER, CLIENT, CLIENTS, INNER, METASERVER, OUTSIDER, TREE, WATCHER
from history.plan import EVERY_SERVER, RETAINED, Call, Fault, Plan, Shape

FIRST_FAULT = 8  # seconds from the start of the calls to the first fault
# The seconds for which some change feeds keep their records. Expiry is tested by age, because no run makes enough
# records to fill even the smallest feed.
BRIEFLY_KEPT = 6
PLAIN_CALLS = {"write": 10, "read": 6}  # the kinds of call in every plan, with their relative frequencies
OTHER_CALLS = {
    "append": 3,
    "truncate": 2,
    "punch": 1,
    "rename": 1,
    "replace": 1,
    "scratch": 1,
    "trash": 1,
    "lock": 3,
    "quota": 1,
    "clone": 1,
    "snapshot": 2,
    "brief-snapshot": 1,
    "revert": 1,
    "contested-revert": 1,
    "mirror": 1,
    "label": 2,
    "unsynced": 1,
}
# By kind of fault: the calls to add so that the fault has something to act on. Each is a kind of call and its time in
# seconds after the fault's start (negative: before).
NEEDED_CALLS = {
    "lost-writes": [("archive", 0.1)],  # erasure-coded parts are written only once, so make new ones now
    "power-cut": [("unsynced", -2.5), ("replace", -2.5)],
    "stalled-transfers": [("stream", 0.1)],
}


def draw_shape(chance: random.Random) -> Shape:
    chunkservers, code = chance.choice(
        [(3, ""), (3, ""), (4, ""), (5, ""), (5, ""), (4, "2+2"), (6, "4+2"), (7, "4+2")]
    )
    metaserver = {
        "grace": chance.choice(["15s", "15s", "15s", "10m"]),
        "copy-rate": chance.choice(["64MiB/s", "256KiB/s" if code else "16KiB/s"]),
        "sync": chance.choice(["periodic", "periodic", "always"]),
    }
    chunkserver = {"pack-up-to": chance.choice(["64KiB", "64KiB", "0"]), "scrub-rate": chance.choice(["0", "8MiB/s"])}
    environment = {"SHOAL_PROCESSORS": chance.choice("1224")}
    if caps := chance.choice(["", "2", "3", "8"]):
        environment["SHOAL_TEST_CAPS"] = caps
    return Shape(
        metaservers=chance.choice([1, 1, 1, 3]),
        chunkservers=chunkservers,
        code=code,
        settings={METASERVER: metaserver, CHUNKSERVER: chunkserver},
        environment=environment,
        two_disks=chance.random() < 0.3,
        tls=chance.random() < 0.1,
        ext4=chance.random() < 0.7,
        preemption=chance.choice([20, 200, 200, 1000]),
        short_transfers=chance.choice([0, 0, 50]),
        mount_model=chance.random() < 0.4,
    )


def widened(chance: random.Random, shape: Shape) -> Shape:
    """Draws more of the cluster's shape: copies, racks, classes and size. Upgrade runs leave this out."""
    copies = 3 if shape.code else chance.choice([1, 2, 2, 3, 3, 3])
    crowd = chance.choice([0] * 19 + [200])
    # Copy at full speed: with fewer than three copies a writer may have to wait for a repair, and with a crowd of extra
    # files the final check waits for all of their repairs.
    if copies < 3 or crowd:
        shape.settings[METASERVER]["copy-rate"] = "64MiB/s"
    if chance.random() < 0.02:
        shape = shape._replace(chunkservers=18, two_disks=False)
    racks = 0 if shape.code else chance.choice([0, 0, 2, 3])
    return shape._replace(copies=copies, crowd=crowd, racks=racks, classes=not shape.code and chance.random() < 0.2)


def with_cold_class(chance: random.Random, shape: Shape) -> Shape:
    """May add a cold storage class to a cluster with classes. That takes six chunkservers, three for each class."""
    if not shape.classes or chance.random() < 0.4:
        return shape
    return shape._replace(chunkservers=max(shape.chunkservers, 6), keep_small=chance.choice(["64KiB", "1MiB"]))


def with_retention(chance: random.Random, plan: Plan) -> Plan:
    """Adds regular metadata backups, and in some plans short retention times.

    Plans with a `restore` fault get neither, because both would delete old chunks that the restore needs.
    """
    if any(fault.kind == "restore" for fault in plan.faults):
        return plan
    settings = plan.shape.settings[METASERVER]
    settings |= {"backup": "/run/sim/backups", "backup-every": f"{RETAINED // 2}s"}
    if aged := chance.random() < 0.15:
        settings |= {"backup-keep": "2", "keep-unknown": f"{RETAINED}s", "narrow-after": f"{RETAINED}s"}
    return plan._replace(shape=plan.shape._replace(aged=aged))


def _fault(chance: random.Random, kind: str, role: str, targets: list[int], at: float) -> Fault:
    lasts = KINDS[kind].lasts * chance.choice([1, 1, chance.random()])
    prepared_at = round(chance.uniform(0, at - 4), 2)
    return Fault(0, kind, role, targets, round(at, 2), round(lasts, 2), prepared_at)


def _any_fault(chance: random.Random, shape: Shape, at: float, masked: bool) -> Fault:
    standbys = shape.metaservers > 1
    choices = [
        (name, role)
        for name, kind in KINDS.items()
        for role in kind.roles
        if name != "restore" and (standbys or kind.group != "standbys") and (role in kind.masked or not masked)
    ]
    # Give fault points extra weight, since this one kind of fault stands for many points in the source.
    choices += [("fault-point", CHUNKSERVER)] * 2 + [("fault-point", METASERVER)] * 5
    # Give `force` extra weight, since only plans with standbys and overlapping faults can have it.
    choices += [("force", METASERVER)] * 2 * (standbys and not masked)
    weights = {CHUNKSERVER: 3, METASERVER: 6 if standbys else 1, CLIENT: 2, OUTSIDER: 4}
    name, role = chance.choices(choices, [weights.get(role, 8) for _, role in choices])[0]
    machines = {CHUNKSERVER: shape.chunkservers, METASERVER: shape.metaservers, CLIENT: CLIENTS}.get(role, 1)
    targets = {min(chance.randrange(machines), chance.randrange(machines))}
    # Sometimes strike a second machine too. `force` needs no second target, since it strikes all metaservers.
    if not masked and chance.random() < 0.25 and name != "force":
        targets.add(chance.randrange(machines))
    return _fault(chance, name, role, sorted(targets), at)._replace(point=draw_point(chance, name, role, shape))


def _one_at_a_time(chance: random.Random, shape: Shape) -> Iterator[Fault]:
    """Yields faults that don't overlap and each strike one machine, of kinds that Shoal must hide from clients."""
    at: float = FIRST_FAULT
    while at < 55:
        fault = _any_fault(chance, shape, at, masked=True)
        yield fault
        at += fault.lasts + BRIEF


def _soon_after(chance: random.Random, fault: Fault) -> float:
    """Returns a time for the next fault, at which a failover or recovery caused by `fault` is likely to be running.

    That is just after `fault` begins, after a lease or the grace period expires, or after `fault` ends.
    """
    return fault.at + chance.choice([0, 1.5, 5.5, 20, fault.lasts, fault.lasts]) + chance.expovariate(2)


def _overlapping(chance: random.Random, shape: Shape) -> Iterator[Fault]:
    at: float = FIRST_FAULT
    for _ in range(chance.randint(2, 6)):
        fault = _any_fault(chance, shape, at, masked=False)
        yield fault
        if (at := _soon_after(chance, fault)) > 60:
            return


def _on_all_holders(chance: random.Random, _: Shape) -> Iterator[Fault]:
    """Yields faults on three servers that hold the same chunk, which is one more than Shoal promises to survive."""
    at: float = FIRST_FAULT
    kinds = chance.sample(STORAGE_KINDS, 3)
    for targets in chance.choice([[[0], [1, 2]], [[0, 1], [2]], [[0], [1], [2]]]):
        fault = _fault(chance, chance.choice(kinds), CHUNKSERVER, targets, at)
        yield fault
        at = _soon_after(chance, fault)


def _everywhere(chance: random.Random, shape: Shape) -> Iterator[Fault]:
    """Yields a fault on all chunkservers at once. Half of the time, a kill or outage of all but one of them follows."""
    kind, everybody = chance.choice(COMMON_KINDS + ("power-cut",) * 2), list(range(shape.chunkservers))
    fault = _fault(chance, kind, EVERY_SERVER if kind == "power-cut" else CHUNKSERVER, everybody, FIRST_FAULT)
    yield fault
    if chance.random() < 0.5:
        yield _fault(chance, chance.choice(["kill", "outage"]), CHUNKSERVER, everybody[1:], _soon_after(chance, fault))


def draw_faults(chance: random.Random, shape: Shape) -> list[Fault]:
    style = chance.choice([_one_at_a_time, _overlapping, _overlapping, _on_all_holders, _everywhere])
    faults = list(style(chance, shape))
    if style is not _one_at_a_time and shape.metaservers == 1 and chance.random() < 0.35:
        restore = _fault(chance, "restore", METASERVER, [0], _soon_after(chance, faults[-1]))
        during_repair = min(FIRST_FAULT + 3, restore.at - 1)
        faults.append(restore._replace(prepared_at=chance.choice([restore.prepared_at, during_repair])))
    return [fault._replace(number=number) for number, fault in enumerate(faults, 1)]


def draw_calls(chance: random.Random, faults: list[Fault], weights: dict[str, int], quiet: bool) -> list[Call]:
    """Draws the clients' calls, whose kinds have the relative frequencies `weights`.

    With `quiet`, only reads are drawn from 2 s before the first fault on, so that absent replicas stay up to date.
    """
    end = max(fault.at + fault.lasts for fault in faults) + 3
    times = [chance.uniform(0, FIRST_FAULT - 2) for _ in range(10)]
    times += [chance.uniform(FIRST_FAULT, end) for _ in range(int(end / (6 if quiet else 1.5)))]
    # Start two calls just before each fault, so that they are in progress when it strikes.
    times += [fault.at - chance.expovariate(500) for fault in faults for _ in range(2)]
    calls = []
    for number, at in enumerate(sorted(times), 1):
        kind = "read" if quiet and at > FIRST_FAULT - 2 else chance.choices(list(weights), list(weights.values()))[0]
        file = 0 if chance.random() < 0.2 else chance.randrange(1000)
        calls.append(Call(number, kind, chance.randrange(CLIENTS), file, round(at, 4)))
    for fault in faults:
        for kind, delay in NEEDED_CALLS.get(fault.kind, []):
            calls += [Call(len(calls) + 1 + client, kind, client, 0, fault.at + delay) for client in range(CLIENTS)]
    return calls


def _adding(plan: Plan, calls: list[tuple[float, str, int]], chance: random.Random) -> Plan:
    """Returns the plan with `calls` added. Each is given as (time, kind, client), and gets a random file."""
    numbered = enumerate(sorted(calls), len(plan.calls) + 1)
    more = [Call(number, kind, client, chance.randrange(1000), round(at, 4)) for number, (at, kind, client) in numbered]
    return plan._replace(calls=plan.calls + more)


def with_feeds(chance: random.Random, plan: Plan) -> Plan:
    directories = chance.choice([["/"], ["/", INNER], [INNER], [TREE, INNER]])
    feeds = {directory: chance.choice([0, 0, 0, BRIEFLY_KEPT]) for directory in directories}
    end = max(call.at for call in plan.calls)
    times = [chance.uniform(0, FIRST_FAULT) for _ in range(2)] + [chance.uniform(0, end) for _ in range(3)]
    calls = [(chance.uniform(0, end), "follow", WATCHER) for _ in range(3)]
    for fault in plan.faults:
        if fault.role != CHUNKSERVER:
            # Just before the fault, make changes that won't be durable yet, while a feed reader is waiting for changes.
            times.append(fault.at - chance.expovariate(50))
            calls.append((fault.at - chance.uniform(0, 0.3), "await-changes", WATCHER))
    for at in times:
        calls.append((at, "shuffle", chance.randrange(CLIENTS)))
        if chance.random() < 0.5:
            calls.append((at + chance.expovariate(20), "follow", WATCHER))
    if chance.random() < 0.5:
        at = chance.uniform(0, end)
        calls += [(at, "killed-overwrite", chance.randrange(CLIENTS)), (at + 0.5, "follow", WATCHER)]
    return _adding(plan._replace(shape=plan.shape._replace(feeds=feeds)), calls, chance)


def with_caches(chance: random.Random, plan: Plan) -> Plan:
    caches, end = chance.randint(1, 2), max(call.at for call in plan.calls)
    times = [chance.uniform(0, FIRST_FAULT) for _ in range(2)] + [chance.uniform(0, end) for _ in range(4)]
    calls = [(at, "harm-cache", chance.randrange(caches)) for at in times]
    return _adding(plan._replace(shape=plan.shape._replace(caches=caches)), calls, chance)


def with_distance(chance: random.Random, plan: Plan) -> Plan:
    """Moves the clients far from the metaservers, and adds calls that are in progress when each fault strikes.

    Those calls sync one new file after another, or one append after another.
    """
    times = [fault.at - chance.uniform(0.02, 0.1) for fault in plan.faults] + [chance.uniform(0, FIRST_FAULT)]
    calls = [(at, chance.choice(["series", "series", "journal"]), chance.randrange(CLIENTS)) for at in times]
    return _adding(plan._replace(shape=plan.shape._replace(distant=True)), calls, chance)


def with_owners(chance: random.Random, plan: Plan) -> Plan:
    """Adds per-user quotas, with users who write from several clients at once.

    Also starts counts of a directory's usage by owner, timed so that some are in progress when a fault strikes.
    """
    end = max(call.at for call in plan.calls)
    calls = [(chance.uniform(0, end), "chown") for _ in range(6)] + [(chance.uniform(0, end), "count-owners")]
    for at in [chance.uniform(0, FIRST_FAULT), *(fault.at - chance.expovariate(100) for fault in plan.faults)]:
        calls += [(at, "fill"), (at, "fill"), (at, chance.choice(["fill", "chown", "count-owners"]))]
    calls += [(fault.at + 2, "count-owners") for fault in plan.faults if fault.point == COUNTS_OWNERS]
    spread = [(at, kind, number % CLIENTS) for number, (at, kind) in enumerate(calls)]
    return _adding(plan._replace(shape=plan.shape._replace(owners=True)), spread, chance)


def with_teams(chance: random.Random, plan: Plan) -> Plan:
    """Adds teams of clients that write one file at once, and are at it when a fault strikes or ends.

    Where a team has only two members, the third client reads or takes a snapshot meanwhile.
    """
    times = [chance.uniform(0, FIRST_FAULT - 2)]
    for fault in plan.faults:
        times += [fault.at - chance.expovariate(5), fault.at + chance.choice([1, fault.lasts])]
    calls = list(plan.calls)
    for at in times:
        file, third = chance.randrange(1000), chance.choice(["interleave"] * 3 + ["read", "read", "snapshot"])
        members = zip(["interleave", "interleave", third], chance.sample(range(CLIENTS), CLIENTS), strict=True)
        for kind, client in members:
            delay = chance.expovariate(200 if kind == "interleave" else 10)
            calls.append(Call(len(calls) + 1, kind, client, file, round(at + delay, 4)))
    return plan._replace(calls=calls)


def with_cluster_backups(chance: random.Random, plan: Plan) -> Plan:
    """Turns on frequent metadata backups to the chunkservers. With standbys, may also add a restore from them."""
    plan.shape.environment[BACKUP_EVERY] = chance.choice(["5s", "20s"])
    if plan.shape.metaservers == 1 or any(fault.kind == "force" for fault in plan.faults) or chance.random() < 0.5:
        return plan
    restore = _fault(chance, "restore", METASERVER, [0], _soon_after(chance, plan.faults[-1]))
    return plan._replace(faults=[*plan.faults, restore._replace(number=len(plan.faults) + 1)])


def plan_of_seed(seed: int) -> Plan:
    shape = widened(random.Random(f"{seed} size"), draw_shape(random.Random(f"{seed} shape")))
    shape = with_cold_class(random.Random(f"{seed} cold class"), shape)
    faults = draw_faults(random.Random(f"{seed} faults"), shape)
    chance = random.Random(f"{seed} calls")
    # Each seed leaves out some kinds of call, since one kind can hide the bugs that another would find.
    weights = PLAIN_CALLS | {kind: weight for kind, weight in OTHER_CALLS.items() if chance.random() < 0.6}
    quiet = all(fault.kind in (*STORAGE_KINDS, "restore") for fault in faults) and chance.random() < 0.5
    plan = Plan(seed, shape, faults, draw_calls(chance, faults, weights, quiet))
    additions = {"backups": with_cluster_backups, "feeds": with_feeds, "caches": with_caches, "retention": with_retention}
    additions |= {"distance": with_distance, "teams": with_teams}
    for name, add in additions.items():
        if (chance := random.Random(f"{seed} {name}")).random() < 0.4:
            plan = add(chance, plan)
    chance = random.Random(f"{seed} owners")
    return with_owners(chance, plan) if chance.random() < 0.7 else plan
