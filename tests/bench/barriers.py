"""Barriers: the sync calls that end the timed part of a write benchmark.

Except for of_command, they run in the benchmark's own process, as starting a program takes longer than some workloads.
"""

import ctypes
import fcntl
import os
import subprocess
from collections.abc import Callable

Barrier = Callable[[], object]
SYNC_ALL, FLUSH_ALL = 0x53A2, 0x53A3  # the ioctl numbers of Shoal's mount, from fuse/ioctl.h


def _on_directory(path: object, act: Callable[[int], object]) -> Barrier:
    def barrier() -> None:
        directory = os.open(str(path), os.O_DIRECTORY)
        try:
            act(directory)
        finally:
            os.close(directory)

    return barrier


def of_shoal(folder: object, synced: bool = True) -> Barrier:
    """Returns a call that waits until the servers have the mount's writes, and if `synced`, have synced them too."""
    return _on_directory(folder, lambda directory: fcntl.ioctl(directory, SYNC_ALL if synced else FLUSH_ALL))


def of_disk(folder: object) -> Barrier:
    """Returns a call that syncs the local file system that holds `folder`, where the servers keep their data."""
    return _on_directory(folder, ctypes.CDLL(None).syncfs)


def of_command(line: str) -> Barrier:
    return lambda: subprocess.run(line, shell=True, check=True, stdout=subprocess.DEVNULL)
