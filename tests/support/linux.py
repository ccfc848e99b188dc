"""System calls that the module `os` lacks if Python was built for an old glibc, as conda-forge's is."""

import ctypes
import os

# These numbers are the same on all architectures.
SYS_PIDFD_SEND_SIGNAL, SYS_PIDFD_OPEN = 424, 434
_libc = ctypes.CDLL(None, use_errno=True)
_libc.copy_file_range.restype = ctypes.c_ssize_t


def _checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def pidfd_open(pid: int) -> int:
    return _checked(_libc.syscall(*map(ctypes.c_long, (SYS_PIDFD_OPEN, pid, 0))))


def pidfd_send_signal(pidfd: int, number: int) -> None:
    _checked(_libc.syscall(*map(ctypes.c_long, (SYS_PIDFD_SEND_SIGNAL, pidfd, number, 0, 0))))


def copy_file_range(source: int, target: int, count: int, source_offset: int, target_offset: int) -> int:
    at, to = (ctypes.byref(ctypes.c_int64(offset)) for offset in (source_offset, target_offset))
    return _checked(_libc.copy_file_range(source, at, target, to, ctypes.c_size_t(count), 0))
