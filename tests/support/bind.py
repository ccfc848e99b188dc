"""A bind mount of a user's file, as a container gets one."""

import contextlib
import ctypes
import os
from collections.abc import Iterator

from support.users import acting_as

_MS_BIND, _MNT_DETACH = 4096, 2
_libc = ctypes.CDLL(None, use_errno=True)


def _check(result: int, path: object) -> None:
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(path))


@contextlib.contextmanager
def bound(file: os.PathLike[str], place: os.PathLike[str] | str, user: int) -> Iterator[None]:
    """Needs root, but looks the file up as `user`: mount(8) would be squashed, and not find it."""
    with acting_as(user):
        _check(_libc.mount(os.fsencode(file), os.fsencode(place), None, ctypes.c_ulong(_MS_BIND), None), file)
    try:
        yield
    finally:
        with acting_as(user):
            _check(_libc.umount2(os.fsencode(place), _MNT_DETACH), place)
