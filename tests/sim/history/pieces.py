"""Reads the replicas and parts in a chunkserver's directory. It follows docs/internals/formats.md, not Shoal's code."""

import errno
import os
import struct
from collections.abc import Iterator
from typing import NamedTuple

from history.stamps import BLOCK

DATA_OFFSET = 256 << 10
SLOT_SIZE, SLOTS_END = 256, 4 << 20
HEADER = struct.Struct("<8s16xQQI44xBxBBI")
SLOT = struct.Struct("<QQI4xHH")
EMPTY = bytes(BLOCK)
EMPTY_TMPFS_DIRECTORY = 40  # the st_size of an empty directory on tmpfs


class Piece(NamedTuple):
    """A replica, or a part of an erasure-coded chunk, as found on a disk."""

    server: str
    path: str
    offset: int  # the byte offset of block 0 in the file `path`
    chunk: int
    instance: int
    version: int
    blocks: dict[int, bytes]  # by block number; blocks of only zeros are left out
    part: int = 0  # the part's number, counted from 1; 0 for a replica
    k: int = 0
    rows: int = 0  # for a part: how many of the chunk's blocks each data part holds


def _pages(path: str) -> dict[int, bytes]:
    """Returns the pages of a sparse file that are not all zeros, by their offsets."""
    pages, end = {}, 0
    descriptor = os.open(path, os.O_RDONLY)
    try:
        while True:
            begin = os.lseek(descriptor, end, os.SEEK_DATA)
            end = os.lseek(descriptor, begin, os.SEEK_HOLE)
            data = os.pread(descriptor, end - begin, begin)
            for at in range(0, len(data), BLOCK):
                if (page := data[at : at + BLOCK].ljust(BLOCK, b"\0")) != EMPTY:
                    pages[begin + at] = page
    except OSError as error:
        if error.errno != errno.ENXIO:
            raise
    finally:
        os.close(descriptor)
    return pages


def _in_file(server: str, path: str) -> Iterator[Piece]:
    pages = _pages(path)
    magic, chunk, instance, version, part, k, _, entries = HEADER.unpack_from(pages.get(0, EMPTY))
    if magic == b"SHOALREP":
        blocks = {(at - DATA_OFFSET) // BLOCK: page for at, page in pages.items() if at >= DATA_OFFSET}
        yield Piece(server, path, DATA_OFFSET, chunk, instance, version, blocks, part, k, k and -(-entries // k))


def _in_pack(server: str, path: str) -> Iterator[Piece]:
    pages = _pages(path)
    slots = b"".join(page for at, page in pages.items() if at < SLOTS_END)
    for at in range(0, len(slots), SLOT_SIZE):
        chunk, instance, version, first, count = SLOT.unpack_from(slots, at)
        if chunk:
            blocks = {block: page for block in range(count) if (page := pages.get((first + block) * BLOCK))}
            yield Piece(server, path, first * BLOCK, chunk, instance, version, blocks)


def _entries(directory: str) -> list[str]:
    """Returns the sorted paths in a directory, or [] if it is missing.

    Most of a disk's 256 chunk folders are empty, and checking the size for that is faster than listing them.
    """
    try:
        names = os.listdir(directory) if os.stat(directory).st_size != EMPTY_TMPFS_DIRECTORY else []
    except FileNotFoundError:
        return []
    return [f"{directory}/{name}" for name in sorted(names)]


def pieces_in(server: str, directory: os.PathLike[str]) -> list[Piece]:
    packed = [piece for path in _entries(f"{directory}/packs") for piece in _in_pack(server, path)]
    packed.sort(key=lambda piece: piece.version)
    paths = [path for folder in _entries(f"{directory}/chunks") for path in _entries(folder)]
    single = [piece for path in paths for piece in _in_file(server, path)]
    # If a replica is found twice, its own file wins over a pack, and among packs the higher version.
    return list({(piece.chunk, piece.instance): piece for piece in packed + single}.values())
