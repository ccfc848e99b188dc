"""Strike: the argument of each function that injects a fault."""

import random
import time
from collections.abc import Iterator
from typing import NamedTuple

import world
from history import verdict
from history.checker import Checker
from history.kinds import KINDS
from history.plan import CHUNKSERVER, Fault
from history.rack import Rack
from history.workload import Workload

REPORTED_WITHIN = 30  # seconds after which Shoal must be reporting a lasting fault

# A fault that needs an earlier image or backup is a generator: it prepares, yields, and is resumed when it is due.
Prepared = Iterator[None]


class Strike(NamedTuple):
    """One fault on one machine. The function that injects the fault gets this, and returns when the fault has ended."""

    fault: Fault
    name: str  # of the struck server or client
    chance: random.Random  # gives the same numbers on all machines that the fault strikes
    rack: Rack
    checker: Checker
    workload: Workload

    @property
    def machine(self) -> world.Machine:
        return self.rack.machines[self.name]

    @property
    def disk(self) -> world.Disk:
        return self.rack.disks[self.name]

    def others(self) -> list[world.Machine]:
        names = self.rack.metaservers + self.rack.chunkservers + self.rack.clients
        return [self.rack.machines[name] for name in names if name != self.name]

    def reached(self, condition: object = True) -> None:
        """Counts this kind of fault as having taken effect, if `condition` is true."""
        if condition:
            verdict.count("faults", self.fault.kind)

    def wait(self) -> None:
        """Sleeps for the fault's duration. Then checks that Shoal reports a problem, if it must for such a fault."""
        fault = self.fault
        time.sleep(fault.lasts)
        if KINDS[fault.kind].reported and fault.role == CHUNKSERVER and fault.lasts >= REPORTED_WITHIN:
            reported = not self.rack.is_well() or self._was_removed()
            verdict.expect(reported, "unreported fault", f"all is said to be well at the end of {fault}")

    def _was_removed(self) -> bool:
        known = [server["name"] for server in self.rack.ask("servers").get("servers", [])]
        return "removal" in self.checker.promise.struck and self.name not in known
