"""Does to a server's directory what a cell of the matrix says."""

import contextlib
import errno
import itertools
import os
import pathlib
import random
import subprocess

from cells import FILES, PART, WHOLE, Cell


class NoSuchFile(Exception):
    """The directory has no file of the cell's kind that the fault would change."""


def run(*command: str | pathlib.Path) -> None:
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def copy(source: pathlib.Path, target: pathlib.Path) -> None:
    """Of a running etcd, files may vanish meanwhile."""
    subprocess.run(["cp", "-aT", "--sparse=always", source, target], stderr=subprocess.DEVNULL)


def empty(folder: pathlib.Path) -> None:
    subprocess.run(["find", folder, "-mindepth", "1", "-delete"], stderr=subprocess.DEVNULL)


def put_on_own_disk(folder: pathlib.Path, image: pathlib.Path, before: pathlib.Path) -> None:
    """ext4 on a loop device, which goes with the namespace. The original stays as `before`."""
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
        folder.rename(folder.with_suffix(".gone"))  # a running server may have put something there already
    elif fault == "read-only":
        run("mount", "-o", "remount,abort", folder)  # as after an error of the disk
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
    """Where it has bytes other than zero: most files of servers are sparse or preallocated."""
    with open(file, "rb") as reader:
        return list(itertools.compress(itertools.count(), reader.read(2 << 20)))


def replace_file(files: list[pathlib.Path], sources: list[pathlib.Path], chance: random.Random) -> pathlib.Path:
    """By one of the same name where there is one; written over as cp does it, or renamed into place as rsync does."""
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
        run("chattr", "+i", file)  # root ignores modes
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
    """`source`: the directory that an older or foreign copy comes from. Gives what was harmed."""
    if cell.target == WHOLE:
        harm_directory(cell.fault, folder, source)
        return folder
    if source:
        return replace_file(files_in(folder, cell), files_in(source, cell), chance)
    return harm_file(cell.fault, files_in(folder, cell), chance)
