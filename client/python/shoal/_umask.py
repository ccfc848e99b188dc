"""The umask, read without setting it: os.umask would change it for the files that other threads make meanwhile."""
from __future__ import annotations

import os


def umask() -> int:
    try:
        status = os.open("/proc/thread-self/status", os.O_RDONLY)
    except (FileNotFoundError, PermissionError):
        return _of_new_file()
    try:
        _, found, rest = os.read(status, 256).partition(b"\nUmask:")
    finally:
        os.close(status)
    return int(rest.split(maxsplit=1)[0], 8) if found else _of_new_file()


def _of_new_file() -> int:
    """Finds the umask by creating a file, for when /proc does not show it, as in some sandboxes."""
    import tempfile  # imported late: it loads slower than this whole package
    try:
        path = os.path.join(tempfile.gettempdir(), f"shoal-umask-{os.urandom(12).hex()}")
        file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o777)
    except OSError:
        return 0o077  # too private rather than too public
    try:
        return ~os.fstat(file).st_mode & 0o777
    finally:
        os.close(file)
        os.unlink(path)
