"""The part of FileSystem for trash, quotas, clones, snapshots and change feeds."""
from __future__ import annotations

import abc
import ctypes
import enum
import errno
import operator
import os
from datetime import datetime, timedelta, timezone
from typing import Callable, Optional, Union

from shoal import _library, _values
from shoal._feed import ChangeFeed
from shoal._library import Handle, StrPath, encoded, lib, named, signed
from shoal._results import calling, taken
from shoal._values import (Change, ChangeFeedInfo, Mirrored, Quota, Reverted, Schedule, Snapshot, Trash, TrashEntry,
                           Undeleted)

Duration = Union[timedelta, float]  # a number is seconds
Time = Union[datetime, float]  # a number is as from time.time(); a naive datetime is local time


class _Limit(enum.Enum):
    UNCHANGED = _library.UNCHANGED


def _to_limit(limit: Union[int, None, _Limit]) -> int:
    if isinstance(limit, _Limit):
        return limit.value
    if limit is None:
        return _library.UNLIMITED
    if signed(limit) < 0:
        raise ValueError(f"the limit {limit} is negative: None means unlimited")
    return signed(limit)


def _to_seconds(duration: Duration) -> int:
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if seconds < 1 or seconds != int(seconds):
        raise ValueError(f"{duration!r} is not a positive whole number of seconds")
    return signed(int(seconds))


def _to_ns(time: Time) -> int:
    """Converts a time to Unix nanoseconds, clamped to 1..2**63-1. The library reads 0 as "not given"."""
    when = time.astimezone(timezone.utc) if isinstance(time, datetime) else datetime.fromtimestamp(time, timezone.utc)
    return max(1, min((when - _values.EPOCH) // timedelta(microseconds=1) * 1000, (1 << 63) - 1))


def _to_uid(uid: int) -> int:
    uid = operator.index(uid)
    if not 0 <= uid < 1 << 32:
        raise OverflowError(f"{uid} is no id of a user")
    return uid


def _to_name(name: Optional[str]) -> Optional[bytes]:
    return None if name is None else encoded(name)


class Areas:
    """FileSystem's methods for trash, quotas, clones, snapshots and change feeds. Only a directory's owner or root may
    change its settings or snapshots, and only with the cluster's key or a client key with the right to manage."""

    @abc.abstractmethod
    def connection(self) -> Handle: ...

    # ---- trash ----

    def set_trash(self, directory: StrPath, on: bool = True, *, keep: Optional[Duration] = None) -> None:
        """Sets whether names removed below a directory are kept in a trash, and for how long. Without `keep`, the time
        stays unchanged; the default is seven days."""
        lib.set_trash(self.connection(), named(directory), bool(operator.index(on)),
                      -1 if keep is None else _to_seconds(keep))

    def get_trash(self, path: StrPath) -> Trash:
        return taken(lib.get_trash(self.connection(), named(path)), _library.Trash, _values.to_trash)

    def list_trash(self, directory: StrPath) -> list[TrashEntry]:
        entries: list[TrashEntry] = []
        with calling(entries.append, _library.TrashEntry, _values.to_trash_entry) as each:
            lib.list_trash(self.connection(), named(directory), *each)
        return entries

    def empty_trash(self, directory: StrPath) -> int:
        """Deletes for good what was removed below a directory. Returns how many names."""
        return int(lib.empty_trash(self.connection(), named(directory)))

    def undelete(self, path: StrPath, *, to: Optional[StrPath] = None, since: Optional[Time] = None,
                 before: Optional[Time] = None) -> Undeleted:
        """Brings back what was last removed at this path, or below it if it is a directory. Nothing is replaced.

        Without `since`, it restores the latest burst of removals, going back until two are five seconds apart.
        """
        times = [0 if time is None else _to_ns(time) for time in (since, before)]
        options, done = _library.UndeleteOptions(None if to is None else named(to), *times), _library.Undeleted()
        lib.undelete(self.connection(), named(path), ctypes.byref(options), ctypes.byref(done))
        return Undeleted(done.names, done.bytes, done.earlier, done.taken)

    # ---- quotas and clones ----

    def set_quota(self, directory: StrPath, *, max_bytes: Union[int, None, _Limit] = _Limit.UNCHANGED,
                  max_files: Union[int, None, _Limit] = _Limit.UNCHANGED) -> None:
        """Sets a directory's quota. An omitted limit is unchanged, and None means unlimited. Calls that would exceed a
        limit raise OSError with errno.EDQUOT."""
        lib.set_quota(self.connection(), named(directory), _to_limit(max_bytes), _to_limit(max_files))

    def remove_quota(self, directory: StrPath) -> None:
        lib.remove_quota(self.connection(), named(directory))

    def get_quota(self, path: StrPath) -> Optional[Quota]:
        """Returns the quota of the nearest directory at or above `path` that has one, or None."""
        try:
            return taken(lib.get_quota(self.connection(), named(path)), _library.Quota, _values.to_quota)
        except OSError as error:
            if error.errno != errno.ENODATA:
                raise
            return None

    def clone(self, source: StrPath, target: StrPath) -> None:
        """Copies a file, a link or a tree, sharing the data until either is written. `target` must not exist."""
        lib.clone(self.connection(), named(source), named(target))

    # ---- snapshots ----

    def create_snapshot(self, directory: StrPath, name: Optional[str] = None) -> Snapshot:
        """Takes a snapshot of the directory, readable as .snapshots/NAME. By default it is named after the time."""
        made = lib.create_snapshot(self.connection(), named(directory), _to_name(name))
        return taken(made, _library.Snapshot, _values.to_snapshot)

    def delete_snapshot(self, directory: StrPath, name: str) -> None:
        lib.delete_snapshot(self.connection(), named(directory), encoded(name))

    def rename_snapshot(self, directory: StrPath, name: str, new_name: str) -> None:
        lib.rename_snapshot(self.connection(), named(directory), encoded(name), encoded(new_name))

    def list_snapshots(self, directory: StrPath) -> list[Snapshot]:
        """Returns the snapshots that contain the directory, oldest first."""
        snapshots: list[Snapshot] = []
        with calling(snapshots.append, _library.Snapshot, _values.to_snapshot) as each:
            lib.list_snapshots(self.connection(), named(directory), *each)
        return snapshots

    def set_snapshot_schedule(self, directory: StrPath, *, every: Duration, keep: Duration) -> None:
        schedule = _library.Schedule(_to_seconds(every), _to_seconds(keep))
        lib.set_snapshot_schedule(self.connection(), named(directory), ctypes.byref(schedule))

    def remove_snapshot_schedule(self, directory: StrPath) -> None:
        lib.set_snapshot_schedule(self.connection(), named(directory), ctypes.byref(_library.Schedule()))

    def get_snapshot_schedule(self, directory: StrPath) -> Optional[Schedule]:
        """Returns the schedule set on this very directory, or None."""
        found = _library.Schedule()
        lib.get_snapshot_schedule(self.connection(), named(directory), ctypes.byref(found))
        if not found.every_seconds:
            return None
        return Schedule(timedelta(seconds=found.every_seconds), timedelta(seconds=found.keep_seconds))

    def diff_snapshots(self, directory: StrPath, old: Optional[str], new: Optional[str] = None) -> list[Change]:
        """Returns the differences below a directory between two snapshots, parents first. None means the live tree."""
        changes: list[Change] = []
        with calling(changes.append, _library.Change, _values.to_change) as each:
            lib.diff_snapshots(self.connection(), named(directory), _to_name(old), _to_name(new), *each)
        return changes

    def restore(self, path: StrPath, snapshot: str, *, dry_run: bool = False,
                on_change: Optional[Callable[[Change], object]] = None) -> Reverted:
        """Returns a file or tree, even a removed one, to its state in a snapshot. Later additions are removed.

        `on_change` is called for each change before any is reverted. If it raises, nothing is changed.
        """
        with calling(on_change, _library.Change, _values.to_change) as each:
            done = lib.restore(self.connection(), named(path), encoded(snapshot), bool(dry_run), *each)
            return taken(done, _library.Reverted, _values.to_reverted)

    def undo(self, directory: StrPath, uid: int, since: Time, *, dry_run: bool = False,
             on_change: Optional[Callable[[Change], object]] = None) -> Reverted:
        """Reverts what one user has changed below a directory since a time, from the last snapshot before that time.

        Anything that other users have also changed is left alone and reported as a conflict. `on_change` is called
        for each change before any is reverted.
        """
        uid = _to_uid(uid)
        with calling(on_change, _library.Change, _values.to_change) as each:
            done = lib.undo(self.connection(), named(directory), uid, _to_ns(since), bool(dry_run), *each)
            return taken(done, _library.Reverted, _values.to_reverted)

    def mirror(self, directory: StrPath, other: Areas, target: StrPath) -> Mirrored:
        """Makes `target` of another FileSystem equal to a new snapshot of `directory`, and takes a snapshot there.

        It sends what has changed since the last call. For the first call, `target` must be empty or missing.
        """
        done = lib.mirror(self.connection(), named(directory), other.connection(), named(target))
        return taken(done, _library.Mirrored, _values.to_mirrored)

    # ---- change feeds ----

    def set_change_feed(self, directory: StrPath, on: bool = True, *, keep: Optional[Duration] = None,
                        max_bytes: Optional[int] = None) -> None:
        """Sets whether the changes below a directory are recorded. Turning it off deletes the records.

        If `keep` or `max_bytes` is omitted, that limit is unchanged. The defaults are seven days and 1 GiB.
        """
        if max_bytes is not None and signed(max_bytes) < 0:
            raise ValueError(f"the limit {max_bytes} is negative")
        lib.set_change_feed(self.connection(), named(directory), bool(operator.index(on)),
                            -1 if keep is None else _to_seconds(keep),
                            _library.UNCHANGED if max_bytes is None else signed(max_bytes))

    def get_change_feed(self, path: StrPath) -> Optional[ChangeFeedInfo]:
        """Returns the change feed of the nearest directory at or above `path`, or None. The path need not exist."""
        try:
            found = lib.get_change_feed(self.connection(), named(path))
        except OSError as error:
            if error.errno != errno.ENODATA:
                raise
            return None
        return taken(found, _library.ChangeFeed, _values.to_change_feed)

    def follow_changes(self, path: StrPath, *, cursor: Optional[str] = None, since: Optional[Time] = None,
                       uid: Optional[int] = None, timeout: Optional[Duration] = None) -> ChangeFeed:
        """Returns an iterator of the changes at and below a path: after `cursor`, else from `since`, else from now.

        `uid` selects one user's changes. If changes may be missing, this call or the iteration raises ChangeGapError.
        errno.ENODATA: no change feed covers the path. errno.EINVAL: the cursor is malformed.
        """
        if cursor is not None and not cursor:  # as from a truncated file; the library would skip to the present
            raise OSError(errno.EINVAL, "the cursor is empty", os.fsdecode(path))
        options = _library.FollowOptions(_to_name(cursor), 0 if since is None else _to_ns(since), uid is not None,
                                         0 if uid is None else _to_uid(uid))
        return ChangeFeed(self, path, options, timeout)
