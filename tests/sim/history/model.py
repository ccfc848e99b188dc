"""The model against which reads are checked: which values each file may contain.

A file is a set of registers: its name, its size, and each of its cells (half blocks). One call at a time changes a
file, while any number read it. A reader may see any value that a register may have had during its read.
"""

import contextlib
import itertools
from collections.abc import Iterable, Iterator, Mapping

from history.stamps import ZEROS

NAME, SIZE = -1, -2  # keys of two registers; keys from 0 up are cell numbers. The size is counted in cells
ABSENT = 0  # the value of the NAME register for a file that doesn't exist
ANYWHERE = -1  # in place of an append's offset, if its call didn't return one
Values = dict[int, frozenset[int]]  # by register: the values that it may hold


def only(value: int) -> frozenset[int]:
    return frozenset([value])


def widen(values: Values, more: Mapping[int, frozenset[int]]) -> None:
    for register, added in more.items():
        values[register] = values.get(register, frozenset()) | added


class File:
    def __init__(self, directory: str, stem: str, cells: Iterable[int]) -> None:
        self.directory, self.stem = directory, stem
        self.cells = list(cells)  # the numbers of the only cells (half blocks) that are ever written
        self.values: Values = {NAME: only(1), SIZE: only(0), **dict.fromkeys(self.cells, only(ZEROS))}
        self.stamps: set[int] = set()  # the stamps (unique numbers of writes) that the file has ever held
        self.changes = 0  # incremented when a change begins, and again when it ends
        self.deletions = 0  # incremented when a change that may delete chunks begins, and when it ends
        self.shared = False  # whether the file has been cloned or included in a snapshot
        self.immutable = False
        self.only_appended = False  # written once from start to end, so its last byte is never zero
        self.forfeited = ""  # if a restore of the metadata may have lost the file's chunks: the documented reason
        self._failed: Values = {}  # the values of failed calls, which may still take effect at any later time
        self._observers: dict[object, Values] = {}

    def path(self, name: int | None = None) -> str:
        return f"{self.directory}/{self.stem}.{max(self.values[NAME]) if name is None else name}"

    def has_one_name(self) -> bool:
        return len(self.values[NAME]) == 1

    def is_as_created(self) -> bool:
        return self.changes == 2

    @contextlib.contextmanager
    def observed(self) -> Iterator[Values]:
        """Yields the values that a read during the block may see. They grow with each change that begins in it."""
        key = object()
        self._observers[key] = dict(self.values)
        try:
            yield self._observers[key]
        finally:
            del self._observers[key]

    @contextlib.contextmanager
    def changing(self, new: Values, *, durable: bool = True, deletes: bool = False) -> Iterator[None]:
        """Wraps a call that changes the file to the values `new`. During the block, old and new values are possible.

        Afterwards the old values stay possible only if the block raises OSError, or if the change is not `durable`.
        """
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
        """Returns the model of a clone of this file, or of its version in a snapshot."""
        other = File(directory, self.stem, self.cells)
        other.values, other.stamps, other.forfeited = dict(values), set(self.stamps), self.forfeited
        other.shared, other.immutable = True, immutable
        return other


class Model:
    def __init__(self) -> None:
        self.files: list[File] = []  # the files that the workload's calls change
        self.untouched: list[File] = []  # written once, before the first fault
        self.bystanders: list[File] = []  # files that only their creator writes, and only the final check reads
        self.snapshots: dict[tuple[str, str], list[File]] = {}  # by directory and name
        # The appends to the shared log file, by their unique number: the offset (or ANYWHERE), or None unless the
        # append is known to be durable.
        self.records: dict[int, int | None] = {}
        self.labels: dict[str, dict[str, bytes]] = {}  # by path: the extended attributes, with the ACL
        self.restored = False
        self._stamps = itertools.count(1)

    def new_stamp(self) -> int:
        return next(self._stamps)

    def all_files(self) -> list[File]:
        return [*self.files, *self.untouched, *self.bystanders, *itertools.chain(*self.snapshots.values())]


class Backup:
    """Tracks the files from the start of a metadata backup, so that restore() can say what they may then contain.

    docs/admin/backup.md says what a restore gives.
    """

    def __init__(self, model: Model) -> None:
        self._model = model
        self._snapshots = set(model.snapshots)
        self._files, self._bystanders = list(model.files), list(model.bystanders)
        self._observing = contextlib.ExitStack()
        # Track the write-once files too, since the call that creates one may still be writing it.
        changing = self._files + self._bystanders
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
