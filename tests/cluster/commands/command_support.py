"""What the tests of the commands on files share: a mounted cluster, and trees as values."""
import contextlib
import dataclasses
import hashlib
import os
import stat
import subprocess
import tempfile
from collections.abc import Iterator

LONG = os.environ.get("SHOAL_LONG") == "1"


@dataclasses.dataclass
class Cluster:
    shoal: str  # the program
    own: str  # a local directory
    mount: str
    environment: dict[str, str]

    def run(self, command: list[str], folder: str | None = None) -> subprocess.CompletedProcess[bytes]:
        """A program of this machine, or `shoal`."""
        return subprocess.run(command, env=self.environment, cwd=folder or self.own, stdin=subprocess.DEVNULL,
                              capture_output=True, timeout=600 if LONG else 100, check=False)


@contextlib.contextmanager
def cluster(shoal: str, servers: str | None = None) -> Iterator[Cluster]:
    """`servers`: another `shoal`, which starts and mounts the cluster."""
    shoal = os.path.abspath(shoal)
    os.umask(0o022)
    with tempfile.TemporaryDirectory(prefix="shoal-commands-") as own:
        where = ["--dir", own + "/cluster"]
        environment = dict(os.environ, LC_ALL="C.UTF-8", SHOAL_CONFIG=own + "/cluster/shoal.conf",
                           PATH=os.path.dirname(shoal) + ":" + os.environ["PATH"])
        try:
            subprocess.run([servers or shoal, "dev", "start", "--chunkservers", "1", "--replicas", "1", *where],
                           check=True, stdout=subprocess.DEVNULL)
            yield Cluster(shoal, own, own + "/cluster/mnt", environment)
        finally:
            subprocess.run([servers or shoal, "dev", "wipe", *where], check=True, stdout=subprocess.DEVNULL)


def entries(root: str) -> list[str]:
    """The paths below `root`, from there on."""
    found = []
    for folder, folders, files in os.walk(root):
        found += [os.path.join(folder, name)[len(root) + 1:] for name in folders + files]
    return sorted(found)


def snapshot(root: str) -> dict[str, tuple[object, ...]]:
    """All that a copy keeps, but for the times of directories."""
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
