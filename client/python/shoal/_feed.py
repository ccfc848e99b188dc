"""The reader of a change feed."""
from __future__ import annotations

import contextlib
import ctypes
import errno
import math
import os
import threading
import time
from collections.abc import Iterator
from datetime import timedelta
from typing import TYPE_CHECKING, Optional

from shoal import _library, _values
from shoal._library import Handle, StrPath, lib, named
from shoal._values import ChangeEvent

if TYPE_CHECKING:
    from shoal._areas import Areas, Duration

_ONE_WAIT = 0.5  # seconds after which a reader notices that another thread has closed its feed


class ChangeGapError(OSError):
    """Changes may be missing (errno.ESTALE). Call follow_changes again without a cursor, then rescan the tree."""


class ChangeFeed(Iterator[ChangeEvent]):
    """The changes at and below a path, in the order in which they were made: an iterator that `with` can close.

    Iteration stops when no new change arrives within `timeout`. It can be resumed after that, and also
    after KeyboardInterrupt. One thread at a time reads. Another may close it, which stops the iteration.
    """

    cursor: str  # resumes the feed after the last change returned
    pending: int  # changes buffered locally; a good time to save the cursor is when this is 0

    def __init__(self, fs: Areas, path: StrPath, options: _library.FollowOptions, timeout: Optional[Duration]) -> None:
        self.timeout = timeout  # None: it waits without end
        self._seconds()
        self._fs = fs  # keeps the file system connected while this feed exists
        self._path = os.fsdecode(path)
        self._reading = threading.RLock()  # a signal handler may run while it is held
        self._event = ctypes.c_void_p()  # keeps a fetched event if a signal handler raises before it is returned
        with self._errors():
            feed = Handle(lib.follow_changes(fs.connection(), named(path), ctypes.byref(options)), lib.close_feed)
        self._feed: Optional[Handle] = feed
        position = _library.FeedPosition.from_address(lib.tell_feed(feed))
        self.cursor, self.pending = position.cursor.decode(), position.pending
        self.complete_since = _values.to_complete_since(position)  # earlier changes had expired, or were not recorded

    def _seconds(self) -> float:
        if self.timeout is None:
            return math.inf
        seconds = self.timeout.total_seconds() if isinstance(self.timeout, timedelta) else self.timeout
        if not seconds >= 0:
            raise ValueError(f"the timeout {self.timeout!r} is not 0 or more: None means no limit")
        return seconds

    @contextlib.contextmanager
    def _errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            if error.errno != errno.ESTALE:
                raise
            raise ChangeGapError(error.errno, error.strerror, self._path) from None

    def _take(self, feed: Handle, wait: float) -> Optional[ChangeEvent]:
        if feed.process != os.getpid():  # after a fork, a thread of the parent may have left the lock held
            raise OSError(errno.ENOTCONN, "the feed is the parent's: follow from its cursor after a fork", self._path)
        with self._reading:
            if not self._event:
                with self._errors():
                    lib.next_change(feed, math.ceil(wait * 1000), ctypes.byref(self._event))
            event = _values.to_event(_library.Event.from_address(self._event.value)) if self._event.value else None
            position = _library.FeedPosition.from_address(lib.tell_feed(feed))
            self.cursor, self.pending, self._event.value = position.cursor.decode(), position.pending, None
            return event

    def __next__(self) -> ChangeEvent:
        if self._feed is None:
            raise ValueError("the change feed is closed")
        left = self._seconds()
        until = time.monotonic() + left
        while left >= 0 and (feed := self._feed) is not None:
            event = self._take(feed, min(left, _ONE_WAIT))
            if event is not None:
                return event
            left = until - time.monotonic()
        raise StopIteration

    def close(self) -> None:
        """Closes the feed. `cursor` can still be read afterwards."""
        self._feed = None

    def __enter__(self) -> ChangeFeed:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
