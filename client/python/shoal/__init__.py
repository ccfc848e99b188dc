"""Files of a Shoal cluster, without a mount.

    fs = shoal.FileSystem()                  # the configured cluster
    with fs.open("/hello.txt", "w") as file:
        file.write("hello\\n")
    print(fs.listdir("/"))

pandas and other users of fsspec accept URLs like shoal:///hello.txt, which the module shoal.spec implements.
"""
from typing import Any

from shoal._feed import ChangeFeed, ChangeGapError
from shoal._file import RawFile
from shoal._file_system import DirEntry, FileSystem, Location, Space
from shoal._values import (Change, ChangeEvent, ChangeFeedInfo, Mirrored, Quota, Reverted, Schedule, Snapshot, Trash,
                           TrashEntry, Undeleted)

__all__ = ["Change", "ChangeEvent", "ChangeFeed", "ChangeFeedInfo", "ChangeGapError", "DirEntry", "FileSystem",
           "Location", "Mirrored", "Quota", "RawFile", "Reverted", "Schedule", "Snapshot", "Space", "Trash",
           "TrashEntry", "Undeleted"]


def __getattr__(name: str) -> Any:
    if name == "__version__":
        from importlib.metadata import version  # imported late: it loads slower than this whole package
        return version("shoal")
    raise AttributeError(f"module 'shoal' has no attribute {name!r}")
