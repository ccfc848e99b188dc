"""The program that tools/sim runs inside the simulator: it carries out one plan of faults and calls, and checks Shoal.

Its argument is the folder of Shoal's programs. It reads the plan as JSON from its standard input.
"""

import gc
import pathlib
import sys
import time

import world
from history import ending, plan, verdict
from history.checker import Checker
from history.injector import Injector
from history.model import Model
from history.operator_faults import upgrade_all
from history.promise import Promise
from history.rack import Rack
from history.workload import Workload


def main() -> None:
    planned = plan.parse(sys.stdin.read())
    verdict.say(str(planned.shape))
    world.set_preemption(planned.shape.preemption)
    world.set_short_transfers(planned.shape.short_transfers)
    rack = Rack(pathlib.Path(sys.argv[1]), planned.shape)
    rack.create(replicas=planned.shape.copies)
    verdict.start_thread(rack.supervise)
    checker = Checker(rack, Model(), Promise(planned))
    workload = Workload(planned, checker)
    injector = Injector(workload, workload.create_files())
    origin = world.now()
    workload.start(origin)
    upgrading = verdict.start_thread(lambda: upgrade_all(rack)) if planned.shape.previous else None
    injector.run(planned.faults, origin)
    if upgrading:
        upgrading.join()
    time.sleep(3)  # lets the servers that have just been restarted come up
    workload.finish()
    ending.judge(workload)


if __name__ == "__main__":
    gc.disable()  # a run is too short to need garbage collection
    # Avoid the main thread: there, Shoal's Python binding would wake ten times a second to check for signals.
    verdict.start_thread(main).join()
