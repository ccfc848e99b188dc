"""Flushes libshoal's buffered writes when the process exits.

Destructors are not enough: a worker of multiprocessing runs none, and a daemon thread keeps its module's objects.
"""
from __future__ import annotations

import atexit
import os
import sys
import weakref
from typing import Any, Protocol


class Gathering(Protocol):
    def _write_out(self) -> None: ...


begun = False  # exit-time flushing has started, so later writes must flush themselves
_gathering: weakref.WeakValueDictionary[int, Gathering] = weakref.WeakValueDictionary()
_finalizer: Any = None


def remember(owner: Gathering) -> None:
    """Arranges for owner._write_out() to be called when this process exits, if `owner` still exists then."""
    global _finalizer
    _gathering[id(owner)] = owner
    util = sys.modules.get("multiprocessing.util")  # its workers end without atexit
    if hasattr(util, "Finalize") and not (_finalizer and _finalizer.still_active()):
        _finalizer = sys.modules["multiprocessing.util"].Finalize(None, _write_out, exitpriority=-1000)


def _write_out() -> None:
    global begun
    begun = True
    errors = []
    for reference in _gathering.valuerefs():  # iterates over a copy, since daemon threads may still add files
        owner = reference()
        try:
            if owner is not None:
                owner._write_out()
        except OSError as error:
            errors.append(error)
    if errors:
        raise errors[0]


def _after_fork() -> None:
    global begun, _gathering, _finalizer
    begun, _gathering, _finalizer = False, weakref.WeakValueDictionary(), None


atexit.register(_write_out)
os.register_at_fork(after_in_child=_after_fork)
