"""What ends a row that writes. They run within the benchmark's process, as starting a program takes longer than some rows."""

import ctypes
import fcntl
import os
import subprocess
from collections.abc import Callable

Barrier = Callable[[], object]
SYNC_ALL, FLUSH_ALL = 0x53A2, 0x53A3  # fuse/ioctl.h


def _on_directory(path: object, act: Callable[[int], object]) -> Barrier:
    def barrier() -> None:
        directory = os.open(str(path), os.O_DIRECTORY)
        try:
            act(directory)
        finally:
            os.close(directory)

    return barrier


def of_shoal(folder: object, synced: bool = True) -> Barrier:
    """Until the servers have all that the mount was given, and with `synced`, until their disks have."""
    return _on_directory(folder, lambda directory: fcntl.ioctl(directory, SYNC_ALL if synced else FLUSH_ALL))


def of_disk(folder: object) -> Barrier:
    """Until the disk has all that servers have written below `folder`."""
    return _on_directory(folder, ctypes.CDLL(None).syncfs)


def of_command(line: str) -> Barrier:
    return lambda: subprocess.run(line, shell=True, check=True, stdout=subprocess.DEVNULL)
