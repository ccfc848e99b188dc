"""Checks what clients read against a model of the files, allowing for data that the injected faults have destroyed."""

import collections
import contextlib
import math
from collections.abc import Iterator

import shoal
import world
from history import stamps, verdict
from history.census import Census, by_chunk, content_of, spare_machines
from history.kinds import HARMFUL_KINDS
from history.model import ABSENT, ANYWHERE, NAME, SIZE, File, Model, Values, only
from history.promise import Promise
from history.rack import Rack
from history.stamps import CELL, CELLS_PER_BLOCK, CELLS_PER_CHUNK, GARBAGE, ZEROS
from mount_model import MountModel

LOG = "/log"  # the file to which all clients append
# In seconds. Once no fault has begun or ended for the first time span, surviving data must be readable within the
# second.
SETTLED_AFTER, SURVIVORS_ANSWER_WITHIN = 10, 15


class Checker:
    def __init__(self, rack: Rack, model: Model, promise: Promise) -> None:
        self.rack, self.model, self.promise = rack, model, promise
        self.census = Census()
        self.accepted_old = False  # the operator has run `shoal scrub --accept-old`
        self.chunks: dict[File, int] = {}  # the original chunk id of each initial file that has only one chunk
        self._harmed_disks = 0

    @contextlib.contextmanager
    def harming(self, server: str) -> Iterator[None]:
        """Wrap a fault that destroys data on `server` in this, to record which writes have lost their last good copy.

        The block must not sleep or wait, since other threads would then run, and could change the disks.
        """
        with world.time_stopped():
            elsewhere = self.rack.pieces(*(name for name in self.rack.chunkservers if name != server))
            before = self.rack.pieces(server)
            yield
            destroyed = self.census.note_fault(elsewhere + before, elsewhere + self.rack.pieces(server))
        self._harmed_disks += 1
        if destroyed:
            verdict.say(f"the fault took the last right copy of the stamps {stamps.runs(sorted(destroyed))}")

    def may_have_lost_chunks(self) -> bool:
        return bool(self.census.destroyed) or self.model.restored or self._may_hide_a_power_cut()

    def _may_hide_a_power_cut(self) -> bool:
        """Returns whether another fault may have kept Shoal from seeing that a power cut explains a missing chunk."""
        return "power-cut" in self.promise.struck and len(self.promise.struck) > 1

    def expect_copies(self, stamp: int) -> None:
        """Checks that the write `stamp`, which was just synced, is on two servers (one, if one copy is wanted).

        Skips the check unless at least two machines are down, and also after faults that may destroy or duplicate data.
        """
        if len(self.promise.disabled(world.now())) < 2 or self.promise.struck & (HARMFUL_KINDS | {"cloned"}):
            return
        holders = {one.server for one in self.rack.pieces() if any(stamp in of for of in content_of(one).values())}
        verdict.expect(len(holders) >= min(2, self.rack.drawn.copies), "too few copies", f"{stamp} is on {holders}")

    def read(self, fs: shoal.FileSystem | MountModel, file: File, cells: list[int]) -> None:
        """Checks the file's name, its size and `cells`, which are 2 KiB units. Raises OSError if they can't be read."""
        changes = file.changes
        with file.observed() as allowed:
            found = _read(fs, file, cells)
        if found[NAME] == {ABSENT} and file.changes != changes and len(allowed[NAME]) > 1:
            return  # the file was renamed while _read tried its possible names, so missing it is no error
        for register, values in found.items():
            if not values <= allowed[register]:
                self._judge_wrong(file, register, values - allowed[register], allowed[register])
            elif file.immutable:
                file.values[register] = values
        if file.only_appended and found[NAME] != {ABSENT} and not self.promise.struck & HARMFUL_KINDS:
            verdict.expect(not _ends_in_zero(fs, file), "wrong bytes", f"{file.path()} ends in zeros that nobody wrote")

    def _judge_wrong(self, file: File, register: int, wrong: frozenset[int], allowed: frozenset[int]) -> None:
        destroyed = self.census.destroyed
        if register >= 0:
            may_be_old = self.accepted_old or "old-image" in self.promise.struck
            current_is_gone = file.stamps & destroyed or (file.forfeited and self.accepted_old)
            if may_be_old and current_is_gone and wrong <= file.stamps | {ZEROS}:
                return verdict.known_gap("old data is served when no current copy is left")
            if wrong == {GARBAGE} and allowed & destroyed and self.rack.unclean_stops:
                return verdict.known_gap("damage in every copy is taken for a torn write")
        elif register == SIZE and self._has_lost_only_final_zeros(file, wrong, allowed):
            return verdict.known_gap("a mixed file that was shortened is accepted without its final zeros")
        what = {NAME: "name", SIZE: "size"}.get(register, "bytes")
        where = f"{file.path()}, cell {register}," if register >= 0 else file.path()
        verdict.end(f"wrong {what}", f"{where} has {sorted(wrong)} instead of one of {sorted(allowed)}")

    def _has_lost_only_final_zeros(self, file: File, sizes: frozenset[int], allowed: frozenset[int]) -> bool:
        """Only the lost metadata knew the size of a file that was truncated after the restored backup."""
        told = f"{file.path()} was overwritten after the restored backup"
        if not any(told in self.rack.log(server) for server in self.rack.metaservers):
            return False
        first_data = min((cell for cell in file.cells if cell >= min(sizes) and ZEROS not in file.values[cell]), default=math.inf)
        return any(max(sizes) < size <= first_data for size in allowed)

    def _excused_cells(self, file: File) -> set[int]:
        """Returns the file's cells (2 KiB units) that the injected faults may have made unreadable for good."""
        # How many harmed disks the file must survive. Every acknowledged write is on at least two disks, and a file
        # that nobody writes keeps all its replicas.
        survives = min(self.rack.drawn.copies - 1, 2 if file in self.model.untouched else 1)
        destroyed = file.stamps & self.census.destroyed if self._harmed_disks > survives else set()
        if destroyed:
            destroyed.add(ZEROS)  # a hole is unreadable too if its chunk is lost
        blocks = {cell // CELLS_PER_BLOCK for cell in file.cells if file.values[cell] & destroyed}
        excused = {cell for cell in file.cells if cell // CELLS_PER_BLOCK in blocks}
        if self._may_hide_a_power_cut():
            synced = {cell // CELLS_PER_CHUNK for cell in file.cells if ZEROS not in file.values[cell]}
            excused |= {cell for cell in file.cells if cell // CELLS_PER_CHUNK not in synced}
        return excused

    def read_survivors(self) -> None:
        """Checks that, however many machines are down, a file is readable if enough of it is on the working disks."""
        rack, promise, since = self.rack, self.promise, self.promise.last_change
        if not promise.only_outages or world.now() < since + SETTLED_AFTER:
            return
        away, folders = promise.disabled(since), tuple(f"{disk.contents}/" for disk in rack.hung_disks)
        usable = by_chunk(one for one in rack.pieces() if one.server not in away and not one.path.startswith(folders))
        with contextlib.suppress(OSError), rack.connect("reader", timeout=SURVIVORS_ANSWER_WITHIN) as fs:
            for file, chunk in self.chunks.items():
                if not file.is_as_created() or spare_machines(usable[chunk]) < 0:
                    continue
                try:
                    self.read(fs, file, file.cells[:64])
                    verdict.count("calls", "read of survivors")
                except OSError as error:
                    changed = promise.last_change != since or not file.is_as_created()
                    return verdict.expect(changed, "unavailable data", str(error))

    def read_unscrubbed(self) -> None:
        """Reads all files before a scrub has repaired them. A read may still fail, but must not give wrong bytes."""
        with contextlib.suppress(OSError), self.rack.connect("reader", timeout=5) as fs:
            for file in self.model.all_files():
                with contextlib.suppress(OSError):
                    self.read(fs, file, file.cells)

    def read_everything(self, finding: str) -> list[str]:
        """Reads all files with a new client. Returns the paths that are partly unreadable, as the faults allow.

        Any other read error ends the history with `finding`.
        """
        lost = []
        fs = self.rack.connect("reader", timeout=40)
        for file in self.model.all_files():
            try:
                self.read(fs, file, file.cells)
            except OSError as error:
                verdict.say(f"unreadable: {error}")
                lost.append(file.path())
                self._read_remains(fs, file, error, finding)
        try:
            self.read_log(fs)
        except OSError as error:
            excused = self.census.destroyed & self.model.records.keys() and self._harmed_disks >= min(2, self.rack.drawn.copies)
            verdict.expect(excused, finding, str(error))
            lost.append(LOG)
        with contextlib.suppress(OSError):
            fs.close()
        return lost

    def _read_remains(self, fs: shoal.FileSystem, file: File, error: OSError, finding: str) -> None:
        if file.forfeited:
            return verdict.known_gap(file.forfeited)
        self.census.note_deleted_surplus(self.rack.pieces(), self.rack.drawn.copies)
        excused = self._excused_cells(file)
        verdict.expect(excused, finding, str(error))
        rest = [cell for cell in file.cells if cell not in excused]
        try:
            self.read(fs, file, rest)
        except OSError as again:
            verdict.end(finding, f"in the cells {stamps.runs(rest)}: {again}")

    def read_log(self, fs: shoal.FileSystem) -> None:
        """Checks the shared log: no append may be there twice, and each synced one must be at its offset."""
        with fs.open(LOG, "rb", buffering=0) as log:
            data = log.readall()
        if self.census.destroyed & self.model.records.keys():
            return
        found = {at: stamps.decode(data[at : at + CELL]) - {ZEROS} for at in range(0, len(data), CELL)}
        counts = collections.Counter(stamp for cell in found.values() for stamp in cell)
        for stamp, times in counts.items():
            verdict.expect(
                stamp in self.model.records and times == 1, "wrong append", f"{stamp} is there {times} times"
            )
        for stamp, at in self.model.records.items():
            if at == ANYWHERE:
                verdict.expect(stamp in counts, "lost append", f"{stamp} is not in the log")
            elif at is not None and data[at : at + CELL] != stamps.encode(stamp):
                verdict.end("lost append", f"offset {at} has {found.get(at)} instead of {stamp}")


def _ends_in_zero(fs: shoal.FileSystem | MountModel, file: File) -> bool:
    last = bytearray(1)
    with contextlib.suppress(FileNotFoundError), fs.open(file.path(), "rb", buffering=0) as opened:
        return opened.size > 0 and opened.pread_into(last, opened.size - 1) == 1 and last == b"\0"
    return False


def _read(fs: shoal.FileSystem | MountModel, file: File, cells: list[int]) -> Values:
    """Reads the file's name, its size and `cells`. Cells beyond the end of the file are read as zeros."""
    for name in sorted(file.values[NAME] - {ABSENT}):
        with contextlib.suppress(FileNotFoundError), fs.open(file.path(name), "rb", buffering=0) as opened:
            size = -(-opened.size // CELL)  # a power cut may leave only some sectors of the last cell
            found = {NAME: only(name), SIZE: only(GARBAGE if opened.size % stamps.SECTOR else size)}
            for run in stamps.runs(cells):
                buffer = bytearray(len(run) * CELL)
                length = opened.pread_into(buffer, run.start * CELL)
                data = bytes(buffer[:length]).ljust(len(buffer), b"\0")
                for index, cell in enumerate(run):
                    found[cell] = frozenset(stamps.decode(data[index * CELL : (index + 1) * CELL]))
            return found
    return {NAME: only(ABSENT)}
