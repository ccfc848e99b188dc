"""Helpers for the tests of shoal's file commands: a mounted cluster, and a way to compare directory trees."""
import contextlib
import dataclasses
import hashlib
import os
import pathlib
import stat
import subprocess
from collections.abc import Iterator

from support.cluster_site import Site
from support.environment import LONG, PROGRAMS


@dataclasses.dataclass
class Place:
    """The paths and the environment that a test needs to run commands against a mounted cluster."""

    shoal: str  # path of the `shoal` program
    own: str  # a local directory, outside the mount
    mount: str
    environment: dict[str, str]

    def run(self, command: list[str], folder: str | None = None) -> subprocess.CompletedProcess[bytes]:
        """Runs `command` in `folder`, by default the local directory `own`, and captures its output."""
        return subprocess.run(command, env=self.environment, cwd=folder or self.own, stdin=subprocess.DEVNULL,
                              capture_output=True, timeout=600 if LONG else 100, check=False)


@contextlib.contextmanager
def cluster() -> Iterator[Place]:
    """Starts and mounts a cluster with one chunkserver. If SHOAL_SERVERS is set, the programs in that directory start
    and mount it, while the commands under test still come from this build."""
    os.umask(0o022)
    with Site(1, mounted=True, programs=pathlib.Path(os.environ.get("SHOAL_SERVERS", PROGRAMS))) as site:
        environment = dict(site.environment, LC_ALL="C.UTF-8", PATH=f"{PROGRAMS}:{os.environ['PATH']}")
        yield Place(str(PROGRAMS / "shoal"), str(site.top), str(site.mnt), environment)


def entries(root: str) -> list[str]:
    """Returns the sorted paths of everything below `root`, relative to `root`."""
    found = []
    for folder, folders, files in os.walk(root):
        found += [os.path.join(folder, name)[len(root) + 1:] for name in folders + files]
    return sorted(found)


def snapshot(root: str) -> dict[str, tuple[object, ...]]:
    """Returns a description of each path below `root`, for comparing trees: its type and mode and, unless it is a
    directory, its first hard link, mtime, size, and content hash or link target."""
    tree: dict[str, tuple[object, ...]] = {}
    first_names: dict[int, str] = {}
    for name in entries(root):
        path = os.path.join(root, name)
        info = os.lstat(path)
        tree[name] = (stat.filemode(info.st_mode),)
        if not stat.S_ISDIR(info.st_mode):
            tree[name] += (first_names.setdefault(info.st_ino, name), info.st_mtime_ns, info.st_size)
        if stat.S_ISLNK(info.st_mode):
            tree[name] += (os.readlink(path),)
        elif stat.S_ISREG(info.st_mode):
            with open(path, "rb") as file:
                tree[name] += (hashlib.md5(file.read()).hexdigest(),)
    return tree
