"""What the function of a fault works with."""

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

REPORTED_WITHIN = 30  # seconds

# A fault that needs an earlier image or backup is a generator: it prepares, yields, and is resumed when it is due.
Prepared = Iterator[None]


class Strike(NamedTuple):
    """One fault on one machine. Its function returns when the fault has passed."""

    fault: Fault
    name: str  # of the server or client
    chance: random.Random  # the same numbers on all machines of the fault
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
        """Counts the fault if it had an effect."""
        if condition:
            verdict.count("faults", self.fault.kind)

    def wait(self) -> None:
        """Lets the fault last, and then expects that it is reported."""
        fault = self.fault
        time.sleep(fault.lasts)
        if KINDS[fault.kind].reported and fault.role == CHUNKSERVER and fault.lasts >= REPORTED_WITHIN:
            reported = not self.rack.is_well() or self._was_removed()
            verdict.expect(reported, "unreported fault", f"all is said to be well at the end of {fault}")

    def _was_removed(self) -> bool:
        known = [server["name"] for server in self.rack.ask("servers").get("servers", [])]
        return "removal" in self.checker.promise.struck and self.name not in known
