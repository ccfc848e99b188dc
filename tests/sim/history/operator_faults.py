"""Operators' actions, injected as faults: reboots, drains, new policies and keys, failovers, restores and upgrades."""

import signal
import time

import world
from support.dev_cluster import etcd_of
from support.wait import holds_within
from history import verdict
from history.census import by_chunk, spare_machines
from history.kinds import HARMFUL_KINDS, LONG
from history.model import Backup
from history.plan import BACKUP_EVERY
from history.rack import Rack
from history.strike import Prepared, Strike

NOTICED_WITHIN = 10  # seconds after which `safe-to-stop` must know that a server has stopped serving
# A disk delay that makes a metaserver's takeover long enough for a fault to hit it, and about how long the takeover
# then takes. Both are in seconds.
SLOW_DISK, TAKE_OVER_TAKES = 0.1, 0.4
UPGRADE_TAKES = 40  # seconds over which the upgrades of all servers are spread
DESTROYING = HARMFUL_KINDS - {"restore", "force"}
# The seconds for which a failing command is retried. It must exceed the ten minutes for which a key rotation waits for
# a server that is down.
PATIENCE = 900


def reboot(strike: Strike) -> None:
    """Reboots the server if `shoal safe-to-stop` agrees. First checks that answer against the replicas on the disks."""
    rack, promise, asked = strike.rack, strike.checker.promise, world.now()
    before = rack.pieces()
    if not rack.operate("safe-to-stop", strike.name):
        return
    useless = promise.disabled(since=asked - NOTICED_WITHIN) | {strike.name}
    untouched = {strike.checker.chunks[file] for file in strike.checker.model.untouched}
    if not promise.struck & {"dead-disk", "old-image"}:  # Shoal may not have noticed these two faults yet
        for chunk, pieces in by_chunk(before + rack.pieces()).items():
            newest = max(piece.version for piece in pieces)
            holders = {piece.server for piece in pieces if piece.version == newest}
            if chunk in untouched and strike.name in holders:
                spare = spare_machines([piece for piece in pieces if piece.server not in useless])
                enough = spare >= min(1, rack.drawn.copies - 2)
                verdict.expect(enough, "unsafe stop", f"without {sorted(useless)}, chunk {chunk:x} can spare {spare}")
    strike.reached()
    with rack.stopped(strike.name):
        strike.wait()


def drain(strike: Strike) -> None:
    strike.reached(strike.rack.operate("drain", strike.name))
    strike.wait()
    strike.rack.operate("undrain", strike.name)


def _insist(strike: Strike, *words: str) -> None:
    rack = strike.rack

    def succeeds() -> bool:
        if rack.operate(*words):
            return True
        if "restart the metaserver" in rack.ask("mode").get("reason", ""):
            rack.restart(*rack.metaservers)
        return False

    verdict.expect(holds_within(PATIENCE, succeeds), "failed command", " ".join(words))


def new_policy(strike: Strike) -> None:
    """Changes the policy of all files to four copies, or from erasure coding to plain copies, and later back."""
    code = strike.workload.plan.shape.code
    change = ("policy", "set", "shoal:/", "--recursive", "--code" if code else "--copies")
    strike.reached(strike.rack.operate(*change, "none" if code else "4"))
    strike.wait()
    if not holds_within(LONG, lambda: strike.rack.operate(*change, code or str(strike.rack.drawn.copies))):
        for server in strike.rack.ask("servers").get("servers", []):
            if server["draining"]:
                # The erasure code may need this server, which is still draining, or draining again after a restore.
                strike.rack.operate("undrain", str(server["id"]))
        _insist(strike, *change, code or str(strike.rack.drawn.copies))


def new_key(strike: Strike) -> None:
    """Rotates the cluster key. All machines share one key file, so no step has to distribute it."""
    with strike.rack.rotating_key:
        for step in ("add", "use", "drop"):
            _insist(strike, "key", step, f"--key={strike.rack.folder}/cluster.key")
            time.sleep(strike.fault.lasts / 3)
    strike.reached()


def switch(strike: Strike) -> None:
    others = [name for name in strike.rack.metaservers if name != strike.name]
    strike.reached(strike.rack.operate("meta", "switch-to", strike.chance.choice(others)))


def _begin_switch(rack: Rack, successor: str, seconds: float) -> None:
    """Starts a switch of the primary to `successor`, whose disk is slowed down meanwhile.

    Returns `seconds` after a metaserver has logged the new primary. It waits about 2 s at most for that log line.
    """

    def announcements() -> int:
        return sum(rack.log(name).count(f" {successor} is the primary of term ") for name in rack.metaservers)

    disk, before = rack.disks[successor], announcements()
    with rack.condition(lambda: disk.set_delay(SLOW_DISK), lambda: disk.set_delay(0)):
        verdict.start_thread(lambda: rack.operate("meta", "switch-to", successor))
        holds_within(2, lambda: announcements() > before)
        time.sleep(seconds)


def force(strike: Strike) -> None:
    """Kills all metaservers but one, and makes the survivor the primary with `standby force`.

    If that works, empty metaservers replace the others. The kill may come in the middle of a switch to the survivor,
    and the survivor may be restarted before the command.
    """
    rack, chance = strike.rack, strike.chance
    survivor = chance.choice(rack.metaservers)
    others = [name for name in rack.metaservers if name != survivor]
    if chance.random() < 0.7:
        _begin_switch(rack, survivor, chance.uniform(0, TAKE_OVER_TAKES))
    with rack.stopped(*others, *map(etcd_of, others), how=signal.SIGKILL):
        strike.wait()
        if chance.random() < 0.7:
            rack.restart(survivor)
            time.sleep(1)
        if rack.operate("meta", "standby", "force", survivor, "--others-are-gone"):
            strike.reached()
            for name in others:
                rack.replace_metaserver(name, joining=survivor)


def _lose_all_metadata(strike: Strike) -> Prepared:
    """Backs the metadata up to the chunkservers, and later destroys all metaservers' disks and restores from there.

    The restore is repeated until it finds a backup at least as new as the one that was made here.
    """
    rack = strike.rack
    backup = Backup(strike.checker.model)
    known = rack.ask("status").get("durable_transaction", 0)
    made = rack.operate("meta", "backup", "--to-cluster")
    yield
    # Only three disks hold the backup. So skip the restore if the plan's faults may destroy data on three or more.
    if not made or sum(len(fault.targets) for fault in strike.workload.plan.faults if fault.kind in DESTROYING) > 2:
        return

    def is_restored() -> bool:
        time.sleep(3)
        return bool(rack.restore_from_cluster("--move-aside").get("backup_transaction", -1) >= known)

    with strike.workload.disconnected(), rack.stopped(*rack.metaservers, how=signal.SIGKILL):
        rack.destroy_metadata()
        verdict.expect(holds_within(PATIENCE, is_restored), "failed restore", "from the cluster")
        backup.restore()
        strike.reached()
    if rack.etcds:
        _insist(strike, "meta", "standby", "enable")


def restore(strike: Strike) -> Prepared:
    """Takes a backup of the metadata, and later restores it.

    The backup is either a file, for a lone metaserver, or on the chunkservers, for when all metaservers are lost.
    """
    if BACKUP_EVERY in strike.rack.drawn.environment and (strike.rack.etcds or strike.chance.random() < 0.6):
        yield from _lose_all_metadata(strike)
        return
    rack, path = strike.rack, str(world.ROOT / f"backup-{strike.fault.number}")
    backup = Backup(strike.checker.model)
    made = rack.operate("meta", "backup", path)
    yield
    if made:
        with strike.workload.disconnected(), rack.stopped(strike.name), rack.starting:
            restored = rack.operate("meta", "restore", path, "--to", str(strike.disk.path), "--move-aside")
            verdict.expect(restored, "failed restore", path)
            backup.restore()
            strike.reached()


def upgrade_all(rack: Rack) -> None:
    """Upgrades the servers one at a time, in random order. But the original primary comes after its standbys."""
    order = world.stream("upgrade").sample(rack.metaservers + rack.chunkservers, len(rack.previous_programs))
    metaservers = reversed(rack.metaservers)
    for name in order:
        server = next(metaservers) if name in rack.metaservers else name
        time.sleep(UPGRADE_TAKES / len(order))
        with rack.stopped(server):
            verdict.say(f"upgrading {server}")
            del rack.previous_programs[server]
