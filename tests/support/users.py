"""Two ordinary users, and ways to act as them.

Only root can act as somebody else. If an ordinary user runs the tests, that user stands in for Ann, Bob and root.
"""

import contextlib
import ctypes
import os
from collections.abc import Iterator
from typing import Any

_IS_ROOT = os.geteuid() == 0
ROOT, ANN, BOB = (0, 4001, 4002) if _IS_ROOT else (os.geteuid(),) * 3  # each user's group has the same number
_PR_SET_DUMPABLE = 4
_libc = ctypes.CDLL(None)


@contextlib.contextmanager
def acting_as(user: int) -> Iterator[None]:
    """Makes this thread, and threads that it starts, access files as `user`. Child programs still run as root.

    The thread keeps some of root's capabilities. So a mount that squashes root runs none of its calls asynchronously.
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
    """Makes this process `user` for good, so call it only in a forked child. Imports may fail afterwards."""
    if _IS_ROOT:
        os.setgroups([])
        os.setresgid(user, user, user)
        os.setresuid(user, user, user)
        _libc.prctl(_PR_SET_DUMPABLE, 1, 0, 0, 0)  # otherwise the process's files in /proc stay root's until an exec


def run_by(user: int) -> dict[str, Any]:
    """Returns the keyword arguments that make `subprocess` run a program as this user."""
    return {"user": user, "group": user, "extra_groups": []} if _IS_ROOT else {}
