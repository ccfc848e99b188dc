"""Rewrites a simulated disk as a power cut would leave it, using the undo journal that preload/journal.cc writes.

The rules are those of tests/support/fake_files.h. Each sector and each file size ends up as it was at the last sync, or
at any time since. Each unsynced creation, rename or removal may survive or not, but if it does, so do the earlier
changes of the same names. Syncing a file does not sync its name. If a move of a directory to another parent survives,
so do all earlier such moves, because otherwise the directories could form a cycle.
"""

import collections
import contextlib
import os
import pathlib
import random
import shutil
import stat
import struct
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

HEADER = struct.Struct("7Q")  # kind, record number, inode, three values, size of the payload
OVERWRITTEN, SYNCED, SYNC_FAILED, RENAMED, REMOVED, CONTENT = range(6)
PAGE = 4096
Place = tuple[int, str]  # a directory's inode (0: no such place) and a name in it
# A pseudo-name that every move of a directory to another parent counts as changing, so that those moves stay in order.
HIERARCHY: Place = (-1, "")


class Write(NamedTuple):
    number: int
    offset: int
    size: int
    old_file_size: int
    old: memoryview  # the bytes that were overwritten; shorter than `size` if the write extended the file

    def split(self, unit: int) -> Iterator["Write"]:
        end = self.offset + self.size
        for boundary in range(self.offset // unit * unit, end, unit):
            start, stop = max(boundary, self.offset), min(boundary + unit, end)
            old = self.old[start - self.offset : stop - self.offset]
            yield Write(self.number, start, stop - start, self.old_file_size, old)


class NameChange(NamedTuple):
    number: int
    inode: int
    source: Place
    target: Place
    replaced: int
    of_directory: bool

    def places(self) -> set[Place]:
        places = {place for place in (self.source, self.target) if place[0]}
        return places | {HIERARCHY} if self.of_directory and len({parent for parent, _ in places}) == 2 else places


class Removed(NamedTuple):
    mode: int
    size: int
    link_target: bytes
    extents: list[tuple[int, memoryview]]

    def recreate(self, path: str) -> None:
        if stat.S_ISDIR(self.mode):
            os.mkdir(path, self.mode)
        elif stat.S_ISLNK(self.mode):
            os.symlink(self.link_target, path)
        else:
            os.mknod(path, self.mode)
        if stat.S_ISREG(self.mode):
            with open(path, "r+b", buffering=0) as file:
                file.truncate(self.size)
                for offset, content in self.extents:
                    os.pwrite(file.fileno(), content, offset)


class MostlyLast(random.Random):
    """A random source for power cuts that favours the newest state, so that more unsynced writes survive."""

    def randint(self, a: int, b: int) -> int:
        return b if self.random() < 0.6 else super().randint(a, b)


def without(changes: list[NameChange], durable: Callable[[NameChange], bool]) -> list[NameChange]:
    """Returns `changes` without the durable ones, and without the earlier changes of the same names that those need."""
    rest, needed = [], set[Place]()
    for change in reversed(changes):
        if durable(change) or (needed and needed & change.places()):
            needed |= change.places()
        else:
            rest.append(change)
    return rest[::-1]


def records_in(journal: memoryview) -> Iterator[tuple[list[int], memoryview]]:
    at = 0
    while at < len(journal):
        *values, size = HEADER.unpack_from(journal, at)
        at += HEADER.size + size
        yield values, journal[at - size : at]


class Unsynced:
    """The writes and name changes in a disk's journal that no sync has made durable."""

    def __init__(self, journal: memoryview, paths: dict[int, str]) -> None:
        self.writes: dict[int, list[Write]] = collections.defaultdict(list)
        # By inode: the pages whose sync has failed. No later sync makes them durable, unless they are written again.
        self.dropped: dict[int, list[Write]] = collections.defaultdict(list)
        self.names: list[NameChange] = []
        self.removed: dict[int, Removed] = {}
        self.directories = {0}
        records = list(records_in(journal))
        modes = {inode: os.lstat(path).st_mode for inode, path in paths.items()}
        modes |= {inode: mode for (kind, _, inode, mode, *_), _ in records if kind == REMOVED}
        for (kind, number, inode, a, b, c), payload in records:
            if kind == OVERWRITTEN:
                self.writes[inode].append(Write(number, a, b, c, payload))
            elif kind == RENAMED:
                source, target = os.fsdecode(bytes(payload)).split("\0")
                self.names.append(NameChange(number, inode, (a, source), (b, target), c, stat.S_ISDIR(modes.get(inode, 0))))
                self.directories |= {a, b}
            elif kind == REMOVED:
                self.removed[inode] = Removed(a, b, bytes(payload), [])
            elif kind == CONTENT:
                self.removed[inode].extents.append((a, payload))
            else:
                self._sync(inode, a, failed=kind == SYNC_FAILED)

    def _sync(self, inode: int, before: int, failed: bool) -> None:
        """Applies a sync of `inode` (0: the whole disk) that covers the journal records numbered below `before`."""
        for file in [inode] if inode else list(self.writes):
            writes = self.writes.pop(file, [])
            covered = [write for write in writes if write.number < before]
            rest = writes[len(covered) :]
            if failed and covered:
                self.dropped[file] += [page for write in covered for page in write.split(PAGE)]
                # Keep the covered writes as empty ones, since their changes of the file size are still unsynced.
                rest = [write._replace(offset=0, size=0) for write in covered] + rest
            elif file in self.dropped:
                written = {page.offset // PAGE for write in covered for page in write.split(PAGE)}
                self.dropped[file] = [page for page in self.dropped[file] if page.offset // PAGE not in written]
            if rest:
                self.writes[file] = rest
        if inode in self.directories and not failed:
            self.names = without(
                self.names, lambda one: one.number < before and inode in (0, one.source[0], one.target[0])
            )


def undo_writes(
    path: str, dropped: list[Write], writes: list[Write], chance: random.Random | None, sector: int
) -> None:
    def lost(versions: list[Write]) -> list[Write]:
        return versions[chance.randint(0, len(versions)) :] if chance else versions

    sectors = collections.defaultdict(list)
    for write in dropped + writes:
        for piece in write.split(sector):
            sectors[piece.offset // sector].append(piece)
    size = next((write.old_file_size for write in lost(writes)), os.path.getsize(path))
    with open(path, "r+b", buffering=0) as file:
        for pieces in sectors.values():
            for piece in reversed(lost(pieces)):
                os.pwrite(file.fileno(), bytes(piece.old).ljust(piece.size, b"\0"), piece.offset)
        file.truncate(size)


def undo_names(changes: list[NameChange], paths: dict[int, str], staging: str) -> None:
    """Undoes these creations, renames and removals.

    The files involved are first linked or moved into `staging`, so that the order of the changes doesn't matter.
    """
    wanted: dict[Place, int] = {}
    for change in reversed(changes):
        wanted.update({change.target: change.replaced, change.source: change.inode})
    wanted.pop((0, ""), None)
    directories = {inode for inode in wanted.values() if inode and stat.S_ISDIR(os.lstat(paths[inode]).st_mode)}
    for inode in set(wanted.values()) - directories - {0}:
        with contextlib.suppress(FileExistsError):
            os.link(paths[inode], f"{staging}/{inode}", follow_symlinks=False)
    parents = {inode: os.open(paths[inode], os.O_PATH) for inode in {parent for parent, _ in wanted}}
    for parent, name in wanted:
        try:
            os.unlink(name, dir_fd=parents[parent])
        except IsADirectoryError:
            os.rename(name, f"{staging}/{os.lstat(name, dir_fd=parents[parent]).st_ino}", src_dir_fd=parents[parent])
        except FileNotFoundError:
            pass
    for (parent, name), inode in wanted.items():
        if inode in directories:
            os.rename(f"{staging}/{inode}", name, dst_dir_fd=parents[parent])
        elif inode:
            os.link(f"{staging}/{inode}", name, dst_dir_fd=parents[parent], follow_symlinks=False)
    for descriptor in parents.values():
        os.close(descriptor)


def walk(folder: str) -> Iterable[tuple[int, str]]:
    for entry in os.scandir(folder):
        yield entry.inode(), entry.path
        if entry.is_dir(follow_symlinks=False):
            yield from walk(entry.path)


def rewrite(root: pathlib.Path, journal: memoryview, chance: random.Random | None, sector: int) -> dict[int, int]:
    """Undoes a random part of the unsynced changes below `root`, or all of them if `chance` is None.

    Returns the new inode number of each removed file that had to be recreated, by its old number.
    """
    paths = dict([(root.stat().st_ino, str(root)), *walk(str(root))])
    unsynced = Unsynced(journal, paths)
    lost_names = without(unsynced.names, lambda _: bool(chance and chance.randint(0, 1)))
    staging = f"{root}/.power-cut"
    os.mkdir(staging)
    concerned = {inode for one in lost_names for inode in (one.inode, one.replaced, one.source[0], one.target[0])}
    recreated = {}
    for inode in sorted(concerned - paths.keys() - {0}):
        paths[inode] = f"{staging}/{inode}"
        unsynced.removed[inode].recreate(paths[inode])
        recreated[inode] = os.lstat(paths[inode]).st_ino
    for inode in sorted((unsynced.writes.keys() | unsynced.dropped.keys()) & paths.keys()):
        undo_writes(paths[inode], unsynced.dropped[inode], unsynced.writes[inode], chance, sector)
    undo_names(lost_names, paths, staging)
    shutil.rmtree(staging)
    return recreated
