"""Faults of clients. The workload's own clients share the scenario's process, so these start another."""

import subprocess
import sys

import world
from history import stamps, verdict
from history.checker import LOG
from history.file_calls import stamped
from history.model import SIZE
from history.stamps import CELL
from history.strike import Strike

# Holds a lock and a file with unsynced bytes, until its input ends.
WRITER = """
import fcntl, shoal, sys
config, log, path, offset, size = sys.argv[1:]
fs = shoal.FileSystem(config=config, name="doomed", timeout=10)
locked, file = fs.open(log, "rb", buffering=0), fs.open(path, "r+b", buffering=0)
locked.flock(fcntl.LOCK_SH)
file.seek(int(offset))
file.write(sys.stdin.buffer.read(int(size)))
file.flush()
print("written", flush=True)
sys.stdin.read()
"""


def dead_client(strike: Strike) -> None:
    """A writer is killed, or its machine loses power."""
    workload, machine = strike.workload, world.Machine(strike.name)
    idle = [file for file in workload.model.files if file not in workload.claims and file.has_one_name()]
    if not idle:
        return
    file = strike.chance.choice(idle)
    cell = strike.chance.choice(file.cells)
    new = stamped(workload.model, [cell]) | {SIZE: frozenset(max(size, cell + 1) for size in file.values[SIZE])}
    words = [sys.executable, "-S", "-c", WRITER, strike.rack.config, LOG, file.path(), cell * CELL, CELL]
    workload.claims.add(file)
    with file.changing(new, durable=False), machine.enter():
        writer = subprocess.Popen(list(map(str, words)), stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    assert writer.stdin and writer.stdout
    writer.stdin.write(stamps.encode(min(new[cell])))
    strike.reached(writer.stdout.readline())
    if strike.chance.random() < 0.3:
        verdict.say(f"the writer of {file.path()} loses power")
        strike.checker.promise.masks_faults = False  # the others wait until its session times out
        machine.cut_power()
    writer.kill()
    writer.wait()
    workload.claims.remove(file)
    strike.wait()
