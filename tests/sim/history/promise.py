"""Tracks the faults of a simulated run, and says what Shoal must guarantee at each moment."""

from typing import NamedTuple

from history.kinds import BRIEF, KINDS
from history.plan import CHUNKSERVER, METASERVER, OUTSIDER, Fault, Plan

NOTICED_WITHIN = 6  # seconds until the metaserver has noticed a fault: a chunkserver's 5 s lease, plus a margin


class Active(NamedTuple):
    fault: Fault
    machines: list[str]
    since: float


class Promise:
    def __init__(self, plan: Plan) -> None:
        self.active: dict[int, Active] = {}  # by the number of the fault
        self.struck: set[str] = set()  # the kinds of fault that have begun so far
        self.impaired: set[str] = set()  # the machines that were struck since the cluster was last seen well
        # Whether all calls must succeed. That holds as long as only one machine at a time has been struck, and only by
        # faults that Shoal is meant to hide.
        self.masks_faults = True
        self.keeps_unsynced = not any(
            KINDS[fault.kind].loses_unsynced or fault.role != CHUNKSERVER for fault in plan.faults
        )
        self._standbys = plan.shape.metaservers > 1
        self._copies = plan.shape.copies
        self._latent: set[str] = set()  # machines with damage that may still be unnoticed
        self._last_end = 0.0
        self.last_change = 0.0  # the last time at which a fault began or ended
        self.only_outages = True  # whether all faults so far have only made chunkservers or disks unreachable

    def begin(self, fault: Fault, machines: list[str], now: float) -> None:
        self.active[fault.number] = Active(fault, machines, now)
        self.struck.add(fault.kind)
        self.last_change = now
        self.only_outages &= fault.role == CHUNKSERVER and (KINDS[fault.kind].disables or fault.kind == "hung-disk")
        self.impaired.update(machines if fault.role != OUTSIDER else [])
        if fault.kind == "flipped-bytes":
            self._latent.update(machines)
        nobody_serves = fault.role == METASERVER and not self._standbys and fault.lasts > BRIEF and not fault.point
        nobody_serves |= fault.role == CHUNKSERVER and self._copies == 1
        if len(self.impaired) > 1 or fault.role not in KINDS[fault.kind].masked or nobody_serves:
            self.masks_faults = False

    def end(self, fault: Fault, now: float) -> None:
        del self.active[fault.number]
        self._last_end = self.last_change = now

    def may_be_renewed(self, now: float) -> bool:
        """Returns whether the struck machines may count as healthy again, if the cluster reports no problem."""
        return self.masks_faults and bool(self.impaired) and not self.active and now > self._last_end + NOTICED_WITHIN

    def renew(self, now: float) -> None:
        if self.may_be_renewed(now):
            self.impaired = set(self._latent)

    def disabled(self, since: float) -> set[str]:
        """Returns the machines that an active fault has kept from serving reads ever since the time `since`."""
        faults = (one for one in self.active.values() if KINDS[one.fault.kind].disables and one.since <= since)
        return {machine for one in faults for machine in one.machines}
