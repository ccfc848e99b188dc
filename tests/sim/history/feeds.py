"""Follows the change feeds of a simulated run, as a program that mirrors a directory would, and checks them."""

import contextlib
import errno
import math
import os
import random
import stat
from collections.abc import Iterator
from typing import NamedTuple

import shoal
import world
from support.wait import holds_within
from history import verdict
from history.checker import Checker
from history.feed_tree import BY_INODE, DIRECTORY, FILE, FeedTree, Misfit, Node, Record
from history.kinds import KINDS
from history.plan import CHUNKSERVER, EVERY_SERVER, INNER, Plan

LOOKED_AT = 128 << 10  # bytes at the start of each file that are compared to detect a change
CLOSED_WITHIN = 300  # seconds to wait for `closed` records; a dead writer's session ends within this time
GONE = (errno.ENOENT, errno.ENOTDIR, errno.EISDIR, errno.ESTALE, errno.ELOOP)
TYPES = {stat.S_IFREG: FILE, stat.S_IFDIR: DIRECTORY, stat.S_IFLNK: "symlink"}
LONGEST_JUMP = 2 * 3600  # seconds: the wrong-clock fault can move a clock by up to an hour, in either direction
TAKE_RECORDS_BACK = ("restore", "force")  # the kinds of fault that can lose feed records, and so excuse a gap


def _scan(fs: shoal.FileSystem, path: str) -> dict[str, Node]:
    names = {}
    for entry in list(fs.scandir(path or "/")):
        kind = TYPES[stat.S_IFMT(entry.stat(follow_symlinks=False).st_mode)]
        names[entry.name] = Node(kind, entry.inode(), _scan(fs, entry.path) if kind == DIRECTORY else None)
    return names


def _content(fs: shoal.FileSystem, path: str) -> tuple[int, int, int]:
    """Returns the file's inode number, its size, and a hash of its first LOOKED_AT bytes."""
    with fs.open(path, "rb", buffering=0) as opened:
        buffer = bytearray(min(opened.size, LOOKED_AT))
        opened.pread_into(buffer, 0)
        return opened.stat().inode, opened.size, hash(bytes(buffer))


def _record(event: shoal.ChangeEvent) -> Record:
    assert event.path is not None, f"{event} has no path"
    return Record(event.kind, event.path, TYPES[event.type], event.inode, event.old_path or "", event.host)


class Delivered(NamedTuple):
    before: str  # the feed's cursor just before this event
    event: shoal.ChangeEvent
    any_name: bool  # the file may have several names, so a reread may report another one in the same directory

    def equals(self, again: shoal.ChangeEvent) -> bool:
        if self.any_name and os.path.dirname(again.path or "") == os.path.dirname(self.event.path or ""):
            again = again._replace(path=self.event.path)
        return bool(again == self.event)


class Follower:
    """Follows the change feed of one path. It reopens the feed from a saved cursor each time.

    Its methods raise OSError if a call to Shoal fails.
    """

    def __init__(self, path: str, plan: Plan, checker: Checker) -> None:
        self._path, self._plan, self._checker = path, plan, checker
        self._top = path.rstrip("/")
        self._keep = plan.shape.feeds[max(top for top in plan.shape.feeds if path.startswith(top))] or math.inf
        self._complete_at = 0.0  # a time by which the feed had been read to its end; unread records are newer
        self._tree = FeedTree()
        self._cursor: str | None = None
        self._delivered: list[Delivered] = []  # the events received since the last gap in the feed
        self._gaps = self._setbacks = 0  # counts all gaps, and the gaps that expired records can't explain

    def _note_gap(self, error: OSError) -> None:
        verdict.say(f"{self._path} has a gap: {error}")
        self._gaps += 1
        kinds = [fault.kind for fault in self._plan.faults if fault.kind in self._checker.promise.struck]
        unread_for = world.now() - self._complete_at + (LONGEST_JUMP if "wrong-clock" in kinds else 0)
        expired = unread_for >= self._keep
        self._setbacks += not expired
        caused = self._setbacks <= sum(kind in TAKE_RECORDS_BACK for kind in kinds)
        verdict.expect(caused, "needless gap", f"{self._path}: {error}")
        verdict.count("feeds", "gaps by expiry" if expired else "gaps by restore or force")
        self._tree, self._cursor, self._delivered = FeedTree(), None, []

    def _apply(self, event: shoal.ChangeEvent) -> None:
        record = _record(event)
        verdict.say(f"{self._path} hears of {record}")
        verdict.count("feeds", record.kind)
        assert self._cursor
        any_name = record.kind in BY_INODE and self._tree.may_have_other_names(record.inode)
        self._delivered.append(Delivered(self._cursor, event, any_name))
        self._cursor = event.cursor
        try:
            self._tree.apply(record)
        except Misfit as misfit:
            verdict.end("wrong record", f"in {self._path}, {record}: {misfit}")

    def catch_up(self, fs: shoal.FileSystem, wait: float = 0) -> bool:
        """Reads and applies all new records of the feed. Returns True if there was no new record and no gap."""
        before, begin = (self._gaps, len(self._delivered)), world.now()
        try:
            with fs.follow_changes(self._path, cursor=self._cursor, timeout=wait) as feed:
                if not self._cursor:
                    self._cursor, self._complete_at = feed.cursor, begin
                for event in feed:
                    self._apply(event)
                self._cursor, self._complete_at = feed.cursor, begin
        except shoal.ChangeGapError as error:
            self._note_gap(error)
            self.catch_up(fs)
        return before == (self._gaps, len(self._delivered))

    def _metaservers(self) -> list[int]:
        return list(map(self._checker.rack.pid, self._checker.rack.metaservers))

    def _unseen(self) -> Iterator[tuple[str, int]]:
        for path, node in self._tree.top.walk(self._top):
            if node.type == FILE and node.inode not in self._tree.contents:
                yield path, node.inode

    def look(self, fs: shoal.FileSystem, with_contents: bool = True) -> None:
        """Scans the directories and reads the files that the records have left unknown. Call catch_up first.

        What it finds matches the feed's cursor only if no new record has appeared meanwhile, and no metaserver has
        restarted, which could have lost one. Otherwise it is discarded.
        """
        unscanned, unseen = self._tree.unscanned(), list(self._unseen()) if with_contents else []
        if not unscanned and not unseen:
            return
        running, contents = self._metaservers(), {}
        try:
            scans = [_scan(fs, self._top + path) for path, _ in unscanned]
        except OSError as error:
            if error.errno in GONE:
                return
            raise
        with contextlib.suppress(OSError):  # unreadable files are the business of other checks
            for path, inode in unseen:
                contents[inode] = _content(fs, path)
        if self.catch_up(fs) and running == self._metaservers():
            self._tree.contents |= contents
            for (_, node), names in zip(unscanned, scans, strict=True):
                node.names = names

    def read_again(self, fs: shoal.FileSystem, chance: random.Random | None = None) -> None:
        """Checks that rereading the feed gives the same records.

        With `chance`, rereads up to 20 from a random cursor. Otherwise rereads all since the last gap.
        """
        if not self._delivered:
            return
        delivered, gaps = self._delivered[chance.randrange(len(self._delivered)) if chance else 0 :], self._gaps
        try:
            with fs.follow_changes(self._path, cursor=delivered[0].before, timeout=0) as feed:
                for first in delivered[: 20 if chance else None]:
                    if not (again := next(feed, None)) or not first.equals(again):
                        self.catch_up(fs)
                        return verdict.expect(self._gaps > gaps, "changed record", f"{first} has become {again}")
                    verdict.count("feeds", "read again")
        except shoal.ChangeGapError as error:
            self.catch_up(fs)
            caused = self._keep < math.inf or self._gaps > gaps
            verdict.expect(caused, "needless gap", f"{self._path}, read again: {error}")

    def _keeps_contents(self) -> bool:
        """Returns False if a chunkserver's fault may have changed file contents, which the feed would not report."""
        faults = [fault for fault in self._plan.faults if fault.role in (CHUNKSERVER, EVERY_SERVER)]
        return not self._checker.census.destroyed and not any(KINDS[fault.kind].loses_unsynced for fault in faults)

    def follow(self, fs: shoal.FileSystem, chance: random.Random, wait: float) -> None:
        self.catch_up(fs, wait)
        self.look(fs, self._keeps_contents())
        if chance.random() < 0.2:
            self.read_again(fs, chance)

    def judge(self, fs: shoal.FileSystem) -> None:
        """Checks that the tree built from the feed matches the real one. Call this after all writers have gone."""

        def is_settled() -> bool:
            self.catch_up(fs)
            self.look(fs, with_contents=False)
            return not self._tree.unscanned() and not self._tree.writers

        settled = holds_within(CLOSED_WITHIN, is_settled)
        verdict.expect(settled, "missing record", f"in {self._path}, {self._tree.writers} are never closed")
        real, differences = Node(DIRECTORY, 0, _scan(fs, self._top)), {}
        for path, node in real.walk(self._top):
            with contextlib.suppress(OSError):
                if (seen := self._tree.contents.get(node.inode)) and self._keeps_contents():
                    verdict.count("feeds", "contents compared")
                    if seen != (now := _content(fs, path)):
                        differences[node.inode] = f"{path} has changed from {seen} to {now}"
        if not self.catch_up(fs):
            # A record has arrived late, from a failed call or the end of a dead writer's session. So compare again.
            return self.judge(fs)
        kept, there = self._tree.top.listing(), real.listing()
        verdict.expect(kept == there, "missing record", f"{self._path} has {there - kept} instead of {kept - there}")
        if differences and holds_within(CLOSED_WITHIN, lambda: not self.catch_up(fs)):
            return self.judge(fs)
        verdict.expect(not differences, "missing record", f"in {self._path}, {', '.join(differences.values())}")
        self.read_again(fs)
        verdict.count("feeds", "trees compared")


def turn_on(fs: shoal.FileSystem, plan: Plan, checker: Checker) -> list[Follower]:
    """Turns on the plan's change feeds, and returns a Follower for each. INNER gets one even without its own feed."""
    for directory, keep in plan.shape.feeds.items():
        fs.set_change_feed(directory, keep=keep or None)
    followers = [Follower(path, plan, checker) for path in sorted({*plan.shape.feeds, INNER})]
    for follower in followers:
        follower.catch_up(fs)
        follower.look(fs)
    return followers
