"""Histories that begin on the programs of an earlier release, and upgrade one server at a time."""

import pathlib
import random

import launch
from history.draw import plan_of_seed
from history.plan import Plan

# Every release masks these. Other faults would find the bugs that have been mended since.
KINDS = ("kill", "outage", "freeze", "resets", "dead-client", "switch", "reboot", "drain", "new-policy", "new-key")


def plan_of_upgrade(seed: int, previous: pathlib.Path) -> Plan:
    """The seed's plan with fewer faults. In half of the plans, the clients stay on the old library."""
    plan, chance = plan_of_seed(seed), random.Random(f"{seed} upgrade")
    library = {"SHOAL_LIBRARY": str(launch.find_client_library(previous))} if chance.random() < 0.5 else {}
    shape = plan.shape._replace(previous=str(previous), environment=plan.shape.environment | library)
    faults, free_from = [], 0.0
    for fault in plan.faults:
        if fault.kind in KINDS and len(fault.targets) == 1 and fault.at > free_from:
            faults.append(fault)
            free_from = fault.at + fault.lasts
    return plan._replace(shape=shape, faults=faults)
