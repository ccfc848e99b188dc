"""Simulates a client's cache disk, with damage and I/O faults. None of them may affect what the client's calls return.
"""

import errno
import pathlib
import random
import time

import world
from history import verdict
from history.stamps import BLOCK
from world import Calls

SIZE = 16 << 20  # bytes; the smallest size that a disk cache may have
INDEX = 4096  # bytes at the start of a cache file (a segment), which hold its header and first records
FIRST_BLOCK = 260 << 10  # the offset of the first data block in a cache file
HARMS = ("flip", "flip", "flip-index", "truncate", "swap-files", "swap-blocks", "remove", "roll-back", "roll-back")
FAILURES = {
    "full": (Calls.GROW, errno.ENOSPC),
    "unreadable": (Calls.READ, errno.EIO),
    "dead": (Calls.ALL, errno.EIO),
    "read-only": (Calls.CHANGE, errno.EROFS),
}
HANGS = {"hung": Calls.ALL, "hung-reads": Calls.READ, "hung-writes": Calls.WRITE}


class CacheDisk:
    """A simulated disk with two cache directories: one for the library's client, and one for the model of a mount."""

    def __init__(self, machine: world.Machine) -> None:
        self._disk = world.Disk(machine, world.ROOT / f"cache-{machine.name}")
        self.of_library, self.of_mount = self._disk.path / "library", self._disk.path / "mount"
        self._copies: list[dict[pathlib.Path, bytes]] = []
        self._troubled = False

    def _segments(self) -> dict[pathlib.Path, bytes]:
        return {path: path.read_bytes() for path in sorted(self._disk.path.glob("*/*.*"))}

    def harm(self, chance: random.Random) -> str:
        """Damages, swaps, removes or rolls back cache files. Returns the kind of harm, or "" if nothing has changed."""
        with world.time_stopped():
            segments, kind = self._segments(), chance.choice(HARMS)
            if kind == "roll-back" and self._copies:
                harmed = chance.choice(self._copies)
            else:
                kind = kind.replace("roll-back", "flip")
                harmed = _harmed(kind, segments, chance)
            self._copies.append(segments)
            for path in segments.keys() - harmed.keys():
                path.unlink()
            for path, data in harmed.items():
                if data != segments.get(path):
                    path.write_bytes(data)
        verdict.say(f"{kind} in {self._disk.path}")
        return kind if harmed != segments else ""

    def trouble(self, chance: random.Random) -> None:
        """Makes the disk fail, hang or be slow for 0.5 to 40 seconds, unless it already does. Returns at once."""
        if self._troubled:
            return
        disk, kind, lasts = self._disk, chance.choice([*FAILURES, *HANGS, "slow"]), chance.choice([0.5, 3, 40])
        verdict.say(f"{disk.path} is {kind} for {lasts} s")
        self._troubled, before = True, disk.faults_hit()
        if kind in FAILURES:
            disk.fail(*FAILURES[kind], one_in=chance.choice([1, 1, 3]))
        elif kind in HANGS:
            disk.hang(HANGS[kind])
        else:
            disk.set_delay(1.5)

        def heal() -> None:
            time.sleep(lasts)
            disk.heal()
            self._troubled = False
            if disk.faults_hit() > before:
                verdict.count("cache faults", kind)

        verdict.start_thread(heal)


def _harmed(kind: str, segments: dict[pathlib.Path, bytes], chance: random.Random) -> dict[pathlib.Path, bytes]:
    if kind == "swap-files":
        return dict(zip(segments, chance.sample(list(segments.values()), len(segments)), strict=True))
    if kind == "remove":
        return {path: data for path, data in segments.items() if chance.random() < 0.3}
    return {path: _damaged(kind, bytearray(data), chance) for path, data in segments.items()}


def _damaged(kind: str, data: bytearray, chance: random.Random) -> bytes:
    blocks = range(FIRST_BLOCK, len(data) - BLOCK + 1, BLOCK)
    some = chance.sample(blocks, (len(blocks) + 3) // 4)
    if kind == "truncate":
        del data[chance.choice([0, chance.randrange(INDEX), *(at + chance.choice([0, 100]) for at in some[:4])]) :]
    elif kind == "swap-blocks":
        for at, block in zip(sorted(some), [data[at : at + BLOCK] for at in some], strict=True):
            data[at : at + BLOCK] = block
    elif kind == "flip":
        for at in some:
            data[at + chance.randrange(BLOCK)] ^= 0x01
    elif written := len(data[:INDEX].rstrip(b"\0")):
        data[chance.randrange(written)] ^= 1 << chance.randrange(8)
    return bytes(data)
