"""Counts the requests to the metaserver while programs create, replace and read files.

Fails if a file costs more requests than LIMITS allows. docs/internals/early-operations.md documents the main figures.
"""
import collections
import os
import pathlib
import random
import struct
import subprocess
from collections.abc import Callable

from support.cluster_site import Site

FILES = 20
ABOUT_ALL = 4  # extra requests allowed per method and program, such as for its directory and listing
# Requests that are not counted: they are periodic, cover many files at once, or come from `shoal sync`.
OTHERS = {"HEARTBEAT", "INVENTORY_READY", "KEEP_ALIVE", "MARKS", "RELEASE", "STAT_FS", "SYNC_ALL"}
# The most requests allowed per file, by program and method.
LIMITS = {
    "tar x": {"CREATE": 1, "SET_ATTR": 3, "COMMIT_WRITE": 1},  # SET_ATTR for owner, mode and times
    # OPEN is sent only if the source stays open for a while.
    "cp -a": {"OPEN": 1, "CREATE": 1, "SET_ATTR": 2, "COMMIT_WRITE": 1},
    "replace": {"CREATE": 1, "COMMIT_WRITE": 1, "FSYNC": 1, "RENAME": 1},
    "overwrite": {"OPEN": 1, "GRANT_WRITE": 1, "COMMIT_WRITE": 3, "FSYNC": 2},  # two writes with fsync, and a close
    "rename": {"CREATE": 1, "SET_ATTR": 1, "COMMIT_WRITE": 1, "RENAME": 1},
    "tar x below a default ACL": {"CREATE": 1, "SET_ATTR": 3, "COMMIT_WRITE": 1},
    "cp -a below a default ACL": {"CREATE": 1, "SET_ATTR": 1, "SET_XATTR": 1, "COMMIT_WRITE": 1},
    "list with attributes": {},
    "read with attributes": {"OPEN": 1, "GET_EXTENTS": 1},
}


def mode_of(number: int) -> int:
    return 0o600 | number * 23 % 0o100 | number % 2 * 0o100


def replace_all(folder: pathlib.Path) -> None:
    """Replaces each file as editors and databases do: writes a new file, syncs it, and renames it over the old one."""
    for path in sorted(folder.iterdir()):
        new = path.with_suffix(".new")
        with open(new, "xb") as file:
            file.write(b"new" * 1000)
            file.flush()
            os.fsync(file.fileno())
        new.rename(path)


def overwrite_all(folder: pathlib.Path) -> None:
    for path in sorted(folder.iterdir()):
        with open(path, "r+b") as file:
            for data in (b"one", b"two"):
                os.pwrite(file.fileno(), data, 0)
                os.fsync(file.fileno())


def rename_all(folder: pathlib.Path) -> None:
    """Replaces each file as rsync does: writes a new file, sets its times, and renames it without a sync."""
    for path in sorted(folder.iterdir()):
        new = path.with_suffix(".new")
        new.write_bytes(b"new" * 1000)
        os.utime(new, (1, 1))
        new.rename(path)


def read_quietly(path: pathlib.Path) -> bytes:
    """Reads a file with O_NOATIME. A mount reports a new access time a second later, and whether that request is
    counted would depend on the machine's speed."""
    with open(os.open(path, os.O_RDONLY | os.O_NOATIME), "rb") as file:
        return file.read()


def calls(site: Site) -> collections.Counter[str]:
    """Syncs the mount, then returns the number of requests that the metaserver has received, by method."""
    site.run("sync", site.mnt)
    return collections.Counter({method: count for method, count in site.calls().items() if method not in OTHERS})


def exceeded(site: Site, name: str, program: Callable[[], object]) -> bool:
    before = calls(site)
    program()
    asked = calls(site) - before
    print(f"{name}, {FILES} files: {dict(asked)}", flush=True)
    return any(count > FILES * LIMITS[name].get(method, 0) + ABOUT_ALL for method, count in asked.items())


def test_requests_for_each_file() -> None:
    with Site(3, mounted=True) as site:
        files, archive = site.top / "files", site.top / "files.tar"
        files.mkdir()
        for number in range(FILES):
            files.joinpath(str(number)).write_bytes(os.urandom(5000))
            files.joinpath(str(number)).chmod(mode_of(number))
        subprocess.run(["tar", "cf", archive, "-C", site.top, "files"], check=True)
        made, copied = site.mnt / "files", site.mnt / "copied"
        programs: dict[str, Callable[[], object]] = {
            "tar x": lambda: subprocess.run(["tar", "xpf", archive, "-C", site.mnt], check=True),
            "cp -a": lambda: subprocess.run(["cp", "-a", made, copied], check=True),
            "replace": lambda: replace_all(made),
            "overwrite": lambda: overwrite_all(made),
            "rename": lambda: rename_all(made),
        }
        wrong = [name for name, program in programs.items() if exceeded(site, name, program)]
        site.run("umount", site.mnt)
        site.dev("start")
        for number in range(FILES):
            assert copied.joinpath(str(number)).stat().st_mode & 0o7777 == mode_of(number), f"the mode of {number}"
    assert not wrong, f"more requests than {LIMITS}: {', '.join(wrong)}"


def test_requests_to_read() -> None:
    with Site(1, mounted=True) as site:
        data = os.urandom(2_000_000)
        with open(site.mnt / "pieces", "wb", buffering=0) as file:
            for at in range(0, len(data), 1000):
                file.write(data[at : at + 1000])
        assert (site.mnt / "pieces").read_bytes() == data
        reads = site.metric("chunkserver-1", "shoal_chunkserver_reads_total")
        assert reads <= 10, "[timing] requests to read back what was written in pieces"

        (site.mnt / "set").mkdir()
        for number in range(100):
            (site.mnt / f"set/{number}").write_bytes(data[number : number + 108 * 1024])
        files = sorted((site.new_mount() / "set").iterdir())  # the first mount keeps its exclusive leases
        random.Random(1).shuffle(files)
        before = calls(site)
        for path in files:
            assert read_quietly(path) == data[int(path.name) :][: 108 * 1024], path.name
        asked = calls(site) - before
        assert asked.total() <= len(files) / 2, f"[timing] {dict(asked)} to read {len(files)} listed files"


def list_with_attributes(folder: pathlib.Path) -> None:
    """Lists the folder and reads each file's extended attributes, as `ls -l` and the S3 gateway do."""
    subprocess.run(["ls", "-l", folder], stdout=subprocess.DEVNULL, check=True)
    for path in folder.iterdir():
        assert sorted(os.listxattr(path)) == ["system.posix_acl_access", "user.shoal.s3"]
        assert os.getxattr(path, "user.shoal.s3") == path.name.encode() * 100


def test_requests_with_acls_and_attributes() -> None:
    entries = [(1, 7, -1), (2, 7, 1001), (4, 5, -1), (16, 7, -1), (32, 5, -1)]  # tag, permissions, id
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    with Site(1, mounted=True) as site:
        files, archive, shared = site.top / "files", site.top / "files.tar", site.mnt / "shared"
        files.mkdir()
        for number in range(FILES):
            files.joinpath(str(number)).write_bytes(os.urandom(4096))
        subprocess.run(["tar", "cf", archive, "-C", site.top, "files"], check=True)
        shared.mkdir()
        os.setxattr(shared, "system.posix_acl_default", acl)
        made = shared / "files"
        untar, copy = ["tar", "xf", str(archive), "-C", str(shared)], ["cp", "-a", str(files), str(shared / "copied")]
        assert not exceeded(site, "tar x below a default ACL", lambda: subprocess.run(untar, check=True))
        assert not exceeded(site, "cp -a below a default ACL", lambda: subprocess.run(copy, check=True))
        for path in made.iterdir():
            os.setxattr(path, "user.shoal.s3", path.name.encode() * 100)
        site.run("umount", site.mnt)
        site.dev("start")
        made.stat()
        assert not exceeded(site, "list with attributes", lambda: list_with_attributes(made))
        assert not exceeded(site, "read with attributes", lambda: [read_quietly(path) for path in made.iterdir()])
