"""File contents that describe themselves, so that a block can be recognized wherever it is found.

Files are written in cells of half a block. Each written cell repeats a stamp, a number that no other write uses.
"""

import functools
from collections.abc import Iterable

SECTOR, CELL, BLOCK = 512, 2048, 4096
CELLS_PER_BLOCK = BLOCK // CELL
CELLS_PER_CHUNK = (64 << 20) // CELL
ZEROS, GARBAGE = 0, -1  # in place of a stamp: bytes that are all zero, and bytes that no write has produced
_WIDTH = 16


def encode(stamp: int) -> bytes:
    return b"stamp %09d\n" % stamp * (CELL // _WIDTH)


def _stamp_of(data: bytes) -> int:
    unit = data[:_WIDTH]
    if data != unit * (len(data) // _WIDTH):
        return GARBAGE
    if unit.startswith(b"stamp "):
        return int(unit[6:])
    return GARBAGE if any(unit) else ZEROS


def decode(cell: bytes) -> set[int]:
    """Returns the stamps in a cell's bytes. There are several if a torn write has left sectors of different writes."""
    if (stamp := _stamp_of(cell)) != GARBAGE:
        return {stamp}
    return {_stamp_of(cell[at : at + SECTOR]) for at in range(0, len(cell), SECTOR)}


@functools.cache
def decode_block(block: bytes) -> frozenset[int]:
    return frozenset(decode(block[:CELL]) | decode(block[CELL:])) - {ZEROS}


def runs(cells: Iterable[int]) -> list[range]:
    """Joins ascending numbers into ranges of consecutive ones."""
    found: list[range] = []
    for cell in cells:
        first = found.pop().start if found and found[-1].stop == cell else cell
        found.append(range(first, cell + 1))
    return found
