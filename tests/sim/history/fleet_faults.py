"""Operators' changes to the set of servers and disks, and their mistakes in that, injected as faults.

Each leaves the cluster with at least as many working servers and disks as before.
"""

import contextlib

import world
from support.wait import holds_within
from history import verdict
from history.census import content_of
from history.kinds import HARMFUL_KINDS
from history.rack import OTHER_PORT, Rack
from history.strike import Strike

DRAINS_WITHIN, STARTS_WITHIN, READDRESSES_WITHIN = 120, 5, 300  # seconds


def _is_drained(strike: Strike, target: str) -> bool:
    rack = strike.rack
    empty = rack.operate_within(DRAINS_WITHIN, "drain", target, "--wait")
    if empty is None and world.now() > strike.checker.promise.last_change + DRAINS_WITHIN / 2:
        verdict.expect(not rack.is_well(), "endless wait", f"the drain of {target} goes on, and all is said to be well")
    strike.reached(empty)
    return bool(empty)


def _destroy(strike: Strike, whole_server: bool) -> None:
    """Destroys a disk or server that `shoal drain` has called empty, and checks that no file has lost data by that.

    Then puts in empty disks.
    """
    rack, name, checker = strike.rack, strike.name, strike.checker
    before, second = set(checker.census.destroyed), rack.second_disks.get(name) if whole_server else None
    with checker.harming(name):
        for disk in filter(None, [strike.disk, second]):
            rack.dead_disks.append(disk)
            disk.fail(world.Calls.ALL)
    gone = checker.census.destroyed - before
    for piece in rack.pieces() if gone else []:
        # Data isn't lost if another chunk still has it, as the copy-on-write successor of a deleted chunk does.
        gone = gone.difference(*content_of(piece).values())
    lost = [one.path() for one in checker.model.all_files() if any(one.values[cell] <= gone for cell in one.cells)]
    verdict.expect(not lost or checker.promise.struck & HARMFUL_KINDS, "not empty", f"{name} had the last of {lost[:5]}")
    with rack.stopped(name), rack.unplugged(name):
        if whole_server:
            rack.operate("remove", name)
        rack.disks[name] = rack.spare_disk(name)
        if second and second.attached:
            with world.time_stopped():
                second.detach()
                rack.second_disks[name] = world.Disk(strike.machine, second.path, ext4=rack.ext4)


def disk_drain(strike: Strike) -> None:
    target = f"{strike.name}:{strike.disk.path}"
    if _is_drained(strike, target):
        _destroy(strike, whole_server=False)
    strike.rack.operate("undrain", target)


def removal(strike: Strike) -> None:
    """Drains a chunkserver and removes it. Its machine then joins as a new server, with empty disks."""
    if _is_drained(strike, strike.name):
        _destroy(strike, whole_server=True)
    else:
        strike.rack.operate("undrain", strike.name)


def growth(strike: Strike) -> None:
    with strike.rack.starting:
        strike.reached(strike.rack.add_chunkserver())


def maintenance(strike: Strike) -> None:
    rack = strike.rack
    strike.reached(rack.operate_within(1, "maintenance", strike.name, "--for", "2m"))
    with rack.stopped(strike.name):
        strike.wait()
    rack.operate_within(1, "maintenance", strike.name, "--end")


def renamed(strike: Strike) -> None:
    strike.reached()
    with strike.rack.reconfigured(strike.name, "name", "localhost"):
        strike.wait()


def _tell_members(rack: Rack, name: str) -> bool:
    """Tells the other metaservers the address at which metaserver `name` now listens. Returns whether that worked."""
    return rack.operate("meta", "standby", "readdress", rack.own_settings[name].get("listen", rack.address(name)))


def readdressed(strike: Strike) -> None:
    rack, name = strike.rack, strike.name
    is_member = bool(rack.etcds) and name in rack.metaservers
    strike.reached()
    with rack.reconfigured(name, "listen", f"{strike.machine.address}:{OTHER_PORT}"):
        if is_member:
            holds_within(STARTS_WITHIN, lambda: _tell_members(rack, name))
        strike.wait()
    if is_member:
        verdict.expect(holds_within(READDRESSES_WITHIN, lambda: _tell_members(rack, name)), "endless wait", "readdress")


def cloned(strike: Strike) -> None:
    """Briefly runs a second instance of the server on another machine, from a copy of its disk."""
    rack = strike.rack
    clone = rack.start_clone(strike.name, f"clone-{strike.fault.number}-of-{strike.name}", rack.image_of(strike.name))
    strike.reached()
    strike.wait()
    with contextlib.suppress(ProcessLookupError):
        clone.kill()
