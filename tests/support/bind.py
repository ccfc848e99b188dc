"""Bind-mounts a user's file, as a container runtime does."""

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
    """Bind-mounts `file` at `place` for the block. Needs root, but looks the paths up as `user`.

    mount(8) would look them up as root, which a Shoal mount with root squashing keeps out of a user's directory.
    """
    with acting_as(user):
        _check(_libc.mount(os.fsencode(file), os.fsencode(place), None, ctypes.c_ulong(_MS_BIND), None), file)
    try:
        yield
    finally:
        with acting_as(user):
            _check(_libc.umount2(os.fsencode(place), _MNT_DETACH), place)
