"""Calls mount(2) and umount2(2) directly, which is cheaper than starting mount(8). Failures raise OSError."""

import ctypes
import os

MS_NOSUID_NODEV_NOEXEC = 14
MS_REMOUNT = 32
MS_BIND = 4096
MNT_DETACH = 2
_libc = ctypes.PyDLL(None, use_errno=True)
Path = str | os.PathLike[str]


def _check(result: int, path: Path) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), os.fspath(path))


def tmpfs(at: Path, size: int) -> None:
    options = f"size={size},nr_inodes=1m,mode=755".encode()
    _check(_libc.mount(b"sim", os.fsencode(at), b"tmpfs", ctypes.c_ulong(0), options), at)


def resize(at: Path, size: int) -> None:
    _check(_libc.mount(None, os.fsencode(at), None, ctypes.c_ulong(MS_REMOUNT), f"size={size}".encode()), at)


def proc() -> None:
    _check(_libc.mount(b"proc", b"/proc", b"proc", ctypes.c_ulong(MS_NOSUID_NODEV_NOEXEC), None), "/proc")


def bind(source: Path, at: Path) -> None:
    _check(_libc.mount(os.fsencode(source), os.fsencode(at), None, ctypes.c_ulong(MS_BIND), None), at)


def detach(at: Path) -> None:
    _check(_libc.umount2(os.fsencode(at), MNT_DETACH), at)
