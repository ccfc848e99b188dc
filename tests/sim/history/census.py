"""Decides, from what is on the chunkservers' disks, which data the injected faults have destroyed.

Each write consists of a unique number, its "stamp". The disks are read just before and just after each destructive
fault, and a stamp counts as destroyed if the fault took its last good copy. Data that vanishes at any other time is
Shoal's fault, with one exception: Shoal may delete a surplus replica while all the others have damage that nobody has
read yet.

A good copy is an undamaged block in a replica that has missed no write, or in a data part of an erasure-coded chunk, or
a block that can be reconstructed from k parts.
"""

import collections
from collections.abc import Iterable

from history.pieces import Piece
from history.stamps import GARBAGE, ZEROS, decode_block

Content = dict[int, frozenset[int]]  # for each block of a chunk, the ids (stamps) of the writes that it contains
NOTHING: frozenset[int] = frozenset()


def by_chunk(pieces: Iterable[Piece]) -> dict[int, list[Piece]]:
    chunks = collections.defaultdict(list)
    for piece in pieces:
        chunks[piece.chunk].append(piece)
    return chunks


def content_of(piece: Piece) -> Content:
    if piece.part > piece.k:
        return {}
    first = (piece.part - 1) * piece.rows
    return {first + block: decode_block(data) for block, data in piece.blocks.items()}


def spare_machines(pieces: list[Piece]) -> int:
    """Returns how many more of the servers that hold these replicas or parts can fail with the chunk still readable.

    `pieces` must belong to one chunk that was never changed. A negative result means that it is unreadable already.
    """
    forms = collections.defaultdict(set)
    for piece in pieces:
        forms[piece.k or 1].add(piece.server)
    return max((len(servers) - needed for needed, servers in forms.items()), default=-1)


class Census:
    def __init__(self) -> None:
        self.destroyed: set[int] = set()  # the ids (stamps) of the writes whose last good copy a fault has destroyed
        # For each chunk and write id (stamp): the largest number of replicas in which that write was damaged at one
        # time.
        self._damaged: dict[int, collections.Counter[int]] = collections.defaultdict(collections.Counter)
        self.flipped: set[bytes] = set()  # contents of the blocks that faults have damaged, to recognize damaged parity
        # The path, instance and version of each outdated replica that a fault has put back from an old disk image.
        self._outdated: set[tuple[str, int, int]] = set()
        # By chunk and version: the data of an erasure-coded chunk, as seen undamaged in its data parts.
        self._coded: dict[tuple[int, int], Content] = {}

    def note_fault(self, before: list[Piece], after: list[Piece]) -> set[int]:
        """Compares the replicas and parts before and after a fault. Returns the ids of the writes it has destroyed."""
        left, destroyed = by_chunk(after), set()
        for chunk, pieces in by_chunk(before).items():
            if pieces == left[chunk]:
                continue
            newest = self._newest(pieces)
            destroyed |= self._right_stamps(pieces, newest) - self._right_stamps(left[chunk], newest)
            blocks = (stamps for piece in left[chunk] if not piece.part for stamps in content_of(piece).values())
            self._damaged[chunk] |= collections.Counter(one for stamps in blocks if GARBAGE in stamps for one in stamps)
            for piece in left[chunk]:
                if piece not in pieces and not self._is_current(piece, newest):
                    self._outdated.add((piece.path, piece.instance, piece.version))
        self.destroyed |= destroyed
        return destroyed

    def note_deleted_surplus(self, pieces: list[Piece], wanted: int) -> None:
        """Marks as destroyed the writes that were damaged in `wanted` replicas at once, and are intact in no `pieces`.

        Shoal may have deleted the last good replica as surplus, since it did not know of the damage.
        """
        chunks = by_chunk(pieces)
        for chunk, damaged in self._damaged.items():
            blocks = (stamps for piece in chunks[chunk] for stamps in content_of(piece).values())
            whole = {GARBAGE, ZEROS}.union(*(stamps for stamps in blocks if GARBAGE not in stamps))
            self.destroyed |= {stamp for stamp, copies in damaged.items() if copies >= wanted} - whole

    def _newest(self, pieces: list[Piece]) -> list[Content]:
        """Returns the contents of a chunk's newest version: a list, since replicas differ during a write."""
        contents = collections.defaultdict(list)
        for piece in pieces:
            if piece.part:
                known = self._coded.setdefault((piece.chunk, piece.version), {})
                known |= {at: stamps for at, stamps in content_of(piece).items() if GARBAGE not in stamps}
            elif (piece.path, piece.instance, piece.version) not in self._outdated:
                contents[piece.version].append(content_of(piece))
        for version, parts in _stripes(pieces).items():
            # Fewer than k parts may be leftovers of a conversion, so use them only if there is nothing
            # else.
            if len({part.part for part in parts}) >= parts[0].k or not contents:
                contents[version].append(self._coded[parts[0].chunk, version])
        return contents[max(contents)] if contents else []

    def _is_current(self, piece: Piece, newest: list[Content]) -> bool:
        own = self._coded.get((piece.chunk, piece.version), {}) if piece.part else content_of(piece)
        return any(_agree(own, content) for content in newest)

    def _right_stamps(self, pieces: list[Piece], newest: list[Content]) -> set[int]:
        current = [piece for piece in pieces if self._is_current(piece, newest)]
        blocks = [stamps for piece in current for stamps in content_of(piece).values() if GARBAGE not in stamps]
        for version, parts in _stripes(current).items():
            for at, stamps in self._coded.get((parts[0].chunk, version), {}).items():
                good = {part.part for part in parts if part.blocks.get(at % part.rows) not in self.flipped}
                if len(good) >= parts[0].k:
                    blocks.append(stamps)
        return set().union(*blocks)


def _stripes(pieces: list[Piece]) -> dict[int, list[Piece]]:
    """Groups the erasure-coded parts among `pieces` by their chunk version."""
    stripes = collections.defaultdict(list)
    for piece in pieces:
        if piece.part:
            stripes[piece.version].append(piece)
    return stripes


def _agree(one: Content, other: Content) -> bool:
    """Returns whether two copies of a chunk contain the same writes, ignoring damaged sectors."""
    blocks = ((one.get(at, NOTHING), other.get(at, NOTHING)) for at in one.keys() | other.keys())
    return one == other or all(first - {GARBAGE} == second - {GARBAGE} for first, second in blocks)
