"""The workload's call by which several clients write one file at once, each its own cells, as under range leases."""

import contextlib
import time
from collections.abc import Iterator

from history import verdict
from history.file_calls import Busy, Turn, stamped
from history.model import SIZE, File, only
from history.plan import CLIENTS
from history.stamps import CELL, encode

SHARED_CELLS = 48  # the last ones of the file, so that some lie beyond its end


@contextlib.contextmanager
def _lane(turn: Turn) -> Iterator[int]:
    """Claims the file for a team, or joins the team that has it. Yields a number that no other member has."""
    file, claims = turn.file, turn.claims

    def free() -> list[int]:
        return [lane for lane in range(CLIENTS) if (file, lane) not in claims]

    if (file in claims and len(free()) == CLIENTS) or not file.has_one_name():
        raise Busy
    lane = turn.chance.choice(free())
    claims.update((file, (file, lane)))
    try:
        yield lane
    finally:
        claims.remove((file, lane))
        if len(free()) == CLIENTS:
            claims.remove(file)


def _has_reached(file: File, size: int) -> None:
    file.values[SIZE] = frozenset(one for one in file.values[SIZE] if one >= size)


def interleave(turn: Turn) -> None:
    """Writes every third cell, or a third of the cells in a row, and leaves them buffered until the end."""
    file, chance, promise = turn.file, turn.chance, turn.checker.promise
    shared = file.cells[-SHARED_CELLS:]
    with _lane(turn) as lane, turn.fs.open(file.path(), "r+b", buffering=0) as opened:
        opened._waits = False  # the binding would flush after each write
        in_a_row = shared[lane * len(shared) // CLIENTS : (lane + 1) * len(shared) // CLIENTS]
        cells = in_a_row if len(file.cells) % 8 else shared[lane::CLIENTS]
        pause, synced = chance.choice([0.001, 0.02, 0.2]), chance.random() < 0.7
        verdict.say(f"call {turn.number} has lane {lane}")
        durable = synced or promise.keeps_unsynced
        with contextlib.ExitStack() as pending:
            for cell in cells:
                new = stamped(turn.model, [cell])
                pending.enter_context(file.changing(new, durable=durable))
                longer = {SIZE: only(cell + 1)} if cell >= min(file.values[SIZE]) else {}
                pending.enter_context(file.changing(longer, durable=False))
                opened.seek(cell * CELL)
                opened.write(encode(min(new[cell])))
                time.sleep(chance.uniform(0, pause))
            if synced:
                opened.sync()
            else:
                opened.flush()
        if durable:
            _has_reached(file, cells[-1] + 1)
