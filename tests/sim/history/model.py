"""What each file may contain.

A file is a set of registers: its name, its size and its cells. One call at a time changes a file, while any number
observe it. An observer may see every value that a register may have had while it looked.
"""

import contextlib
import itertools
from collections.abc import Iterable, Iterator, Mapping

from history.stamps import ZEROS

NAME, SIZE = -1, -2  # registers; the others are the numbers of cells. The size is counted in cells
ABSENT = 0  # as a name
ANYWHERE = -1  # as the offset of an append
Values = dict[int, frozenset[int]]  # what each register may hold


def only(value: int) -> frozenset[int]:
    return frozenset([value])


def widen(values: Values, more: Mapping[int, frozenset[int]]) -> None:
    for register, added in more.items():
        values[register] = values.get(register, frozenset()) | added


class File:
    def __init__(self, directory: str, stem: str, cells: Iterable[int]) -> None:
        self.directory, self.stem = directory, stem
        self.cells = list(cells)  # the only ones that are ever written
        self.values: Values = {NAME: only(1), SIZE: only(0), **dict.fromkeys(self.cells, only(ZEROS))}
        self.stamps: set[int] = set()  # all that it has ever had
        self.changes = 0  # how often a change has begun or ended
        self.deletions = 0  # likewise, of the changes that may delete chunks
        self.shared = False  # it has been cloned or in a snapshot
        self.immutable = False
        self.forfeited = ""  # the known gap by which a restore of the metadata may have lost its chunks
        self._failed: Values = {}  # a failed call may take effect at any later time
        self._observers: dict[object, Values] = {}

    def path(self, name: int | None = None) -> str:
        return f"{self.directory}/{self.stem}.{max(self.values[NAME]) if name is None else name}"

    def has_one_name(self) -> bool:
        return len(self.values[NAME]) == 1

    def is_as_created(self) -> bool:
        return self.changes == 2

    @contextlib.contextmanager
    def observed(self) -> Iterator[Values]:
        """The result grows with each change that begins before the block ends."""
        key = object()
        self._observers[key] = dict(self.values)
        try:
            yield self._observers[key]
        finally:
            del self._observers[key]

    @contextlib.contextmanager
    def changing(self, new: Values, *, durable: bool = True, deletes: bool = False) -> Iterator[None]:
        """The old values stay possible if the block raises OSError, or if the change is not `durable`."""
        for values in (self.values, *self._observers.values()):
            widen(values, new)
        self.stamps.update(*(stamps for register, stamps in new.items() if register >= 0))
        self.changes += 1
        self.deletions += deletes
        try:
            yield
        except OSError:
            widen(self._failed, new)
            raise
        finally:
            self.changes += 1
            self.deletions += deletes
        if durable:
            self.values.update(new)
            widen(self.values, self._failed)

    def copy(self, directory: str, values: Values, *, immutable: bool) -> "File":
        """A clone, or the file in a snapshot."""
        other = File(directory, self.stem, self.cells)
        other.values, other.stamps, other.forfeited = dict(values), set(self.stamps), self.forfeited
        other.shared, other.immutable = True, immutable
        return other


class Model:
    def __init__(self) -> None:
        self.files: list[File] = []  # that calls change
        self.untouched: list[File] = []  # written once, before the first fault
        self.bystanders: list[File] = []  # written once, and read only in the end
        self.snapshots: dict[tuple[str, str], list[File]] = {}  # by directory and name
        self.records: dict[int, int | None] = {}  # by stamp: the offset in the log, if the append is durable
        self.labels: dict[str, dict[str, bytes]] = {}  # by path: the extended attributes, with the ACL
        self.restored = False
        self._stamps = itertools.count(1)

    def new_stamp(self) -> int:
        return next(self._stamps)

    def all_files(self) -> list[File]:
        return [*self.files, *self.untouched, *self.bystanders, *itertools.chain(*self.snapshots.values())]


class Backup:
    """Follows the model from the start of a metadata backup on. docs/admin/backup.md says what a restore gives."""

    def __init__(self, model: Model) -> None:
        self._model = model
        self._snapshots = set(model.snapshots)
        self._files, self._bystanders = list(model.files), list(model.bystanders)
        self._observing = contextlib.ExitStack()
        changing = self._files + self._bystanders  # the call that makes a bystander may not have ended
        self._since = {file: self._observing.enter_context(file.observed()) for file in changing}
        self._deletions = {file: file.deletions for file in changing}

    def restore(self) -> None:
        model = self._model
        self._observing.close()
        for file, since in self._since.items():
            if file.deletions != self._deletions[file]:
                file.forfeited = "a restored backup lacks the chunks that were deleted since"
            elif not (file.shared or model.restored):
                since |= {cell: file.values[cell] | (since[cell] & {ZEROS}) for cell in file.cells}
            file.values = since
        model.files, model.bystanders = self._files, self._bystanders
        model.snapshots = {key: files for key, files in model.snapshots.items() if key in self._snapshots}
        model.records = dict.fromkeys(model.records)
        model.restored = True
