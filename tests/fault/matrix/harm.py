"""Injects the fault of one case of the fault matrix into a server's data directory."""

import contextlib
import errno
import itertools
import os
import pathlib
import random
import subprocess

from cells import FILES, PART, WHOLE, Cell


class NoSuchFile(Exception):
    """Raised if the data directory has no file of the wanted kind that the fault would change."""


def run(*command: str | pathlib.Path) -> None:
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def copy(source: pathlib.Path, target: pathlib.Path) -> None:
    """Copies a directory tree. Ignores errors, since a running etcd may delete files during the copy."""
    subprocess.run(["cp", "-aT", "--sparse=always", source, target], stderr=subprocess.DEVNULL)


def empty(folder: pathlib.Path) -> None:
    subprocess.run(["find", folder, "-mindepth", "1", "-delete"], stderr=subprocess.DEVNULL)


def put_on_own_disk(folder: pathlib.Path, image: pathlib.Path, before: pathlib.Path) -> None:
    """Copies `folder` onto a new ext4 on a loop device, which is mounted in its place.

    The original directory is kept as `before`. The mount goes away with the test's mount namespace.
    """
    folder.rename(before)
    folder.mkdir()
    run("mkfs.ext4", "-q", "-m", "0", "-N", "4096", "-J", "size=4", image, "4G")
    run("mount", "-o", "loop,noinit_itable", image, folder)
    copy(before, folder)


def fill(folder: pathlib.Path, fault: str) -> None:
    filler = folder / "lost+found"
    if fault == "no-bytes":
        with open(filler / "large", "wb") as file:
            for size in (1 << shift for shift in range(30, 11, -1)):
                with contextlib.suppress(OSError):
                    while True:
                        os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
        return
    try:
        for number in itertools.count():
            (filler / str(number)).touch()
    except OSError as error:
        assert error.errno == errno.ENOSPC, error


def harm_directory(fault: str, folder: pathlib.Path, source: pathlib.Path | None) -> None:
    if fault == "missing":
        run("umount", "--lazy", folder)
        # Rename instead of rmdir, since a running server may already have created files there.
        folder.rename(folder.with_suffix(".gone"))
    elif fault == "read-only":
        run("mount", "-o", "remount,abort", folder)  # makes ext4 read-only, as after a disk error
    elif fault in ("no-bytes", "no-inodes"):
        fill(folder, fault)
    else:
        empty(folder)
        if source:
            copy(source, folder)


def is_part(file: pathlib.Path) -> bool:
    with contextlib.suppress(FileNotFoundError), open(file, "rb") as reader:
        return reader.read(9) == b"SHOALREP\x02"
    return False


def files_in(folder: pathlib.Path, cell: Cell) -> list[pathlib.Path]:
    pattern = FILES[cell.role][cell.target]
    found = (file for path in folder.glob(pattern) for file in (path.rglob("*") if path.is_dir() else [path]))
    return sorted(file for file in found if file.is_file() and (cell.target != PART or is_part(file)))


def used_places(file: pathlib.Path) -> list[int]:
    """Returns the offsets of the nonzero bytes in the file's first 2 MiB.

    Faults aim at those, since most files of servers are sparse or preallocated.
    """
    with open(file, "rb") as reader:
        return list(itertools.compress(itertools.count(), reader.read(2 << 20)))


def replace_file(files: list[pathlib.Path], sources: list[pathlib.Path], chance: random.Random) -> pathlib.Path:
    """Replaces one of `files` with a different file from `sources`, of the same name if possible. Returns its path.

    At random, the file is overwritten in place, as cp does, or replaced by a rename, as rsync does.
    """
    pairs = [(file, source) for file in files for source in sources if file.name == source.name]
    pairs = pairs or list(itertools.product(files, sources))
    chance.shuffle(pairs)
    for file, source in pairs:
        if file.read_bytes() == source.read_bytes():
            continue
        target = chance.choice([file, file.with_name(".incoming")])
        run("cp", "-p", "--sparse=always", source, target)
        target.rename(file)
        return file
    raise NoSuchFile


def harm_file(fault: str, files: list[pathlib.Path], chance: random.Random) -> pathlib.Path:
    if fault not in ("missing", "read-only"):
        files = [file for file in files if file.stat().st_size > 0]
    if not files:
        raise NoSuchFile
    file = chance.choice(files)
    if fault == "missing":
        file.unlink()
    elif fault == "read-only":
        run("chattr", "+i", file)  # make it immutable, since root ignores permission bits
    elif fault == "empty":
        os.truncate(file, 0)
    elif fault == "cut-short":
        os.truncate(file, chance.choice(used_places(file) or [0]))
    else:
        at = chance.choice(used_places(file) or [0])
        with open(file, "r+b", buffering=0) as writer:
            os.pwrite(writer.fileno(), bytes([os.pread(writer.fileno(), 1, at)[0] ^ 1 << chance.randrange(8)]), at)
    return file


def harm(cell: Cell, folder: pathlib.Path, source: pathlib.Path | None, chance: random.Random) -> pathlib.Path:
    """Injects the cell's fault into the data directory `folder`, and returns the path that was harmed.

    For faults that put an older or foreign copy in place, `source` is the directory that the copy comes from.
    """
    if cell.target == WHOLE:
        harm_directory(cell.fault, folder, source)
        return folder
    if source:
        return replace_file(files_in(folder, cell), files_in(source, cell), chance)
    return harm_file(cell.fault, files_in(folder, cell), chance)
