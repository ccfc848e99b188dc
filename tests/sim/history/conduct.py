"""Checks Shoal's behaviour apart from file contents: error codes, health reports, counters, trash and log volume."""

import contextlib
import errno
import re
import signal
import time

import shoal
import world
from support.wait import holds_within
from history import verdict
from history.checker import Checker
from history.kinds import FILLING_KINDS
from history.plan import RETAINED
from history.rack import Rack

DISCARDED = "/untouched/discarded"
CLEAN_AFTER = 35  # seconds without a write, after which no replica is still flagged as being written
# The most log lines allowed per simulated second, plus per file. The limit applies to each server, and to all clients
# together.
LINES_A_SECOND, LINES_A_FILE = 20, 30
CLIENT_LINE = re.compile(rb"\d:\d\d\.\d{3}Z [WE] ")  # picks the clients' warnings and errors out of scenario.log
NEVER = {errno.EAGAIN, errno.EINVAL, errno.EPERM, errno.EDQUOT, errno.EBADF}
CAUSES = {errno.ENOSPC: FILLING_KINDS, errno.EROFS: {"full-disk", "disk-errors", "restore", "force"}}


def expect_fitting_error(checker: Checker, error: OSError) -> None:
    fits = checker.promise.struck & CAUSES[error.errno] if error.errno in CAUSES else error.errno not in NEVER
    verdict.expect(fits, "wrong error", str(error))


def expect_true_causes(warnings: dict[str, list[str]]) -> None:
    blames_servers = any("servers that are down" in text for texts in warnings.values() for text in texts)
    verdict.expect(not blames_servers or warnings.keys() & {"SERVER_AWAY", "SERVER_IMPAIRED"}, "wrong cause", str(warnings))


def discard(fs: shoal.FileSystem, rack: Rack) -> None:
    """Turns the trash on and puts a file into it, so that expect_trash_kept can check that it stays there."""
    fs.set_trash("/", keep=RETAINED if rack.drawn.aged else None)
    with fs.open(DISCARDED, "xb", buffering=0):
        fs.remove(DISCARDED)


def expect_trash_kept(checker: Checker) -> None:
    if not checker.rack.drawn.aged and not checker.promise.struck & FILLING_KINDS:
        verdict.expect(checker.rack.operate("undelete", f"shoal:{DISCARDED}"), "early purge", DISCARDED)


def expect_bounded_logs(checker: Checker) -> None:
    most = LINES_A_SECOND * world.now() + LINES_A_FILE * len(checker.model.all_files())
    for server in checker.rack.metaservers + checker.rack.chunkservers:
        lines = checker.rack.log(server).count("\n")
        verdict.expect(lines <= most, "flooded log", f"{server} has logged {lines} lines")
    lines = len(CLIENT_LINE.findall((world.ROOT / "scenario.log").read_bytes()))
    verdict.count("calls", "lines in the clients' logs", lines)
    verdict.expect(lines <= most, "flooded log", f"the clients have logged {lines} lines")


def expect_true_counts(rack: Rack) -> None:
    """Checks that the chunk counts of `shoal status` agree with those that `shoal fsck` finds by walking all files.

    Skips the comparison if the counts are incomplete, or if the walk may have counted chunks twice or missed some.
    """
    seen: list[object] = []

    def agree() -> bool:
        status, walk = rack.ask("status"), rack.ask("fsck")
        if not status.get("complete") or walk.get("may_count_twice") or status["chunks"] != walk.get("chunks"):
            return True
        found = walk["chunks_by_state"]
        recounted = [sum(found[state] for state in found if state.startswith("short")), found["unavailable"], found["lost"]]
        seen[:] = [status["chunks_short"], status["chunks_unavailable"], status["chunks_lost"]], recounted
        verdict.count("calls", "recount")
        return seen[0] == seen[1]

    verdict.expect(holds_within(10, agree), "wrong count", f"short, unavailable and lost, by status and fsck: {seen}")


def expect_damage_noticed(checker: Checker) -> None:
    """Checks that damage long after the last write is not mistaken for a torn write and served, even after a crash.

    It kills all chunkservers and damages the first block of their replicas and parts, which ruins the files.
    """
    rack = checker.rack
    settled = {(piece.chunk, piece.instance, piece.version) for piece in rack.pieces()}
    time.sleep(CLEAN_AFTER)
    with rack.stopped(*rack.chunkservers, how=signal.SIGKILL):
        for piece in rack.pieces():
            if 0 in piece.blocks and (piece.chunk, piece.instance, piece.version) in settled:
                rack.prefer_disk_of(piece)
                rack.disks[piece.server].rot(piece.path, piece.offset, b"!")
    time.sleep(3)
    fs = rack.connect("reader", timeout=2)
    for file in checker.model.files + checker.model.untouched:
        with contextlib.suppress(OSError), fs.open(file.path(), "rb", buffering=0) as opened:
            verdict.expect(opened.read(1) != b"!", "wrong bytes", f"damage to {file.path()} was accepted")
