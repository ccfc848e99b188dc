"""Plans that start the servers on the programs of an earlier release, and upgrade them one at a time."""

import pathlib
import random

import launch
from history.draw import FIRST_FAULT, OTHER_CALLS, PLAIN_CALLS, draw_calls, draw_shape
from history.kinds import BRIEF, KINDS
from history.plan import Fault, Plan

# Every release hides these faults from its clients. Other faults would only find the old release's bugs, which have
# been fixed since.
MASKED = ("kill", "outage", "freeze", "resets", "dead-client", "reboot", "drain", "new-policy", "new-key")


def plan_of_upgrade(seed: int, previous: pathlib.Path) -> Plan:
    """Draws a plan that upgrades from the programs in `previous`. In half of them, clients keep the old library."""
    chance = random.Random(f"{seed} upgrade")
    shape = draw_shape(chance)._replace(previous=str(previous))
    if chance.random() < 0.5:
        shape.environment["SHOAL_LIBRARY"] = str(launch.find_client_library(previous))
    faults = []
    for number in (1, 2, 3):
        kind = chance.choice(MASKED + ("switch",) * 3 * (shape.metaservers > 1))
        at = FIRST_FAULT + (number - 1) * 2 * BRIEF + round(chance.uniform(0, 3), 2)
        faults.append(Fault(number, kind, chance.choice(KINDS[kind].roles), [chance.randrange(3)], at, BRIEF / 2))
    return Plan(seed, shape, faults, draw_calls(chance, faults, PLAIN_CALLS | OTHER_CALLS, quiet=False))
