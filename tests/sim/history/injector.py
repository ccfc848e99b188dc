"""Injects the faults of a plan, each in threads of its own."""

import functools
import inspect
import time
from collections.abc import Callable

import world
from history import client_faults, disk_faults, fleet_faults, machine_faults, operator_faults, verdict
from history.census import content_of
from history.checker import SETTLED_AFTER, SURVIVORS_ANSWER_WITHIN
from history.kinds import KINDS
from history.model import File
from history.pieces import Piece
from history.plan import CHUNKSERVER, CLIENT, METASERVER, OUTSIDER, Fault
from history.stamps import CELLS_PER_CHUNK
from history.strike import Prepared, Strike
from history.workload import Workload

LOOK_AHEAD = 1  # seconds before a fault at which the cluster is asked for its primary and its health


def _function(kind: str) -> Callable[[Strike], Prepared | None]:
    functions = vars(machine_faults) | vars(disk_faults) | vars(operator_faults)
    functions |= vars(client_faults) | vars(fleet_faults)
    function: Callable[[Strike], Prepared | None] = functions[kind.replace("-", "_")]
    return function


def _pieces_of(file: File, pieces: list[Piece]) -> list[Piece]:
    """Returns the replicas or parts, in their newest version, of the only chunk of `file`."""
    chunk = next(one.chunk for one in pieces if file.values[0] <= content_of(one).get(0, frozenset()))
    newest = max(one.version for one in pieces if one.chunk == chunk)
    return [one for one in pieces if (one.chunk, one.version) == (chunk, newest)]


class Injector:
    def __init__(self, workload: Workload, focus: File) -> None:
        self.workload, self.rack, self.promise = workload, workload.rack, workload.checker.promise
        rack, pieces = self.rack, self.rack.pieces()
        for file in workload.model.files + workload.model.untouched:
            if file.cells[-1] < CELLS_PER_CHUNK:
                workload.checker.chunks[file] = _pieces_of(file, pieces)[0].chunk
        held = {piece.server: piece for piece in _pieces_of(focus, pieces)}
        shuffled = world.stream("holders").sample(rack.chunkservers, len(rack.chunkservers))
        self._chunkservers = sorted(shuffled, key=lambda name: name not in held)
        for piece in held.values():
            rack.prefer_disk_of(piece)

    def run(self, faults: list[Fault], origin: float) -> None:
        """Injects each fault at its time after `origin`, and returns when all have ended."""
        for thread in [verdict.start_thread(functools.partial(self._inject, fault, origin)) for fault in faults]:
            thread.join()

    def _targets(self, fault: Fault) -> list[str]:
        rack = self.rack
        if fault.role == METASERVER:
            primary = rack.ask("meta", "standby", "status").get("primary") if rack.etcds else None
            names = sorted(rack.metaservers, key=lambda name: name != primary)
        elif fault.role in (CHUNKSERVER, CLIENT):
            names = self._chunkservers if fault.role == CHUNKSERVER else rack.clients
        elif fault.role == OUTSIDER:
            return [f"{OUTSIDER}-{fault.number}"]
        else:
            return rack.metaservers + rack.chunkservers
        return [names[index % len(names)] for index in fault.targets]

    def _read_when_settled(self) -> None:
        time.sleep(SETTLED_AFTER + 0.1)
        with self.workload.guest():
            self.workload.checker.read_survivors()

    def _inject(self, fault: Fault, origin: float) -> None:
        function = _function(fault.kind)
        prepares = inspect.isgeneratorfunction(function)
        verdict.sleep_until(origin + (fault.prepared_at if prepares else fault.at - LOOK_AHEAD))
        names = self._targets(fault)
        if fault.kind == "covered-copy":
            # Preparing this fault restarts its servers, so it counts as active from now on.
            self.promise.begin(fault, names, world.now())
        steps: list[Callable[[], object]] = []
        for name in names:
            chance = world.stream(f"fault {fault.number}")
            strike = Strike(fault, name, chance, self.rack, self.workload.checker, self.workload)
            if prepares and (prepared := function(strike)):
                verdict.say(f"preparing fault {fault.number} on {name}")
                next(prepared)
                steps.append(functools.partial(next, prepared, None))
            else:
                steps.append(functools.partial(function, strike))
        verdict.sleep_until(origin + fault.at - LOOK_AHEAD)
        if self.promise.may_be_renewed(world.now()) and self.rack.is_whole():
            self.promise.renew(world.now())
        verdict.sleep_until(origin + fault.at)
        verdict.say(f"{fault}: {', '.join(names)}")
        self.promise.begin(fault, names, world.now())
        if KINDS[fault.kind].holds_up:
            self.rack.held_up.update(names)
        if fault.lasts > SETTLED_AFTER + SURVIVORS_ANSWER_WITHIN:
            verdict.start_thread(self._read_when_settled)
        for thread in [verdict.start_thread(step) for step in steps]:
            thread.join()
        self.promise.end(fault, world.now())
        verdict.say(f"fault {fault.number} has passed")
