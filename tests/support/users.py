"""Two ordinary users, and ways to act as them.

Only root can act as somebody else. If an ordinary user runs the tests, that user stands in for Ann, Bob and root.
"""

import contextlib
import ctypes
import os
from collections.abc import Iterator
from typing import Any

_IS_ROOT = os.geteuid() == 0
ROOT, ANN, BOB = (0, 4001, 4002) if _IS_ROOT else (os.geteuid(),) * 3  # each has the group of the same number
_PR_SET_DUMPABLE = 4
_libc = ctypes.CDLL(None)


@contextlib.contextmanager
def acting_as(user: int) -> Iterator[None]:
    """For the file calls of this thread, and of those that it starts. Programs that it runs are still root's.

    The thread keeps some capabilities, so a mount that squashes root answers none of its calls early.
    """
    if not _IS_ROOT:
        yield
        return
    group_before, user_before = _libc.setfsgid(user), _libc.setfsuid(user)
    try:
        yield
    finally:
        _libc.setfsuid(user_before)
        _libc.setfsgid(group_before)


def become(user: int) -> None:
    """For good, so only in a forked process. It may be unable to import modules afterwards."""
    if _IS_ROOT:
        os.setgroups([])
        os.setresgid(user, user, user)
        os.setresuid(user, user, user)
        _libc.prctl(_PR_SET_DUMPABLE, 1, 0, 0, 0)  # as after an exec; else its files in /proc stay root's


def run_by(user: int) -> dict[str, Any]:
    """The arguments that make `subprocess` run a program as this user."""
    return {"user": user, "group": user, "extra_groups": []} if _IS_ROOT else {}
