"""The workloads of `tools/bench rounds`. They work in the current directory."""
import os
import random
from collections.abc import Callable, Generator, Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from bench_parts import GROUP, Failed, call
from sqlite_logs import LOGS, insert, open_database

DIRECTORIES, FILES = 10, 20  # the directories in a test tree, and the files in each directory
PAGE = os.urandom(4096)
OPERATIONS = 50

# A workload, as a generator. The work before its first yield is not timed. Each later yield gives the number of files
# or operations done since the last one.
Steps = Generator[int, None, None]


@dataclass(frozen=True)
class Row:
    """One workload. `prepare` runs first, in a different mount. `steps` gets the directory that make_sources filled."""
    steps: Callable[[Path], Steps]
    prepare: Callable[[], object] = lambda: None
    buffers: bool = False  # if true, it leaves buffered writes, so a `shoal sync` is included in the time
    counts_reads: bool = False  # if true, the result is the number of read requests to chunkservers, not round trips
    long_setup: bool = False  # if true, the link gets its delay only after the untimed first step, which would be slow


def make_tree(top: Path = Path(), pages: int = 1, attribute: bool = False) -> None:
    for directory in range(DIRECTORIES):
        (top / f"d{directory}").mkdir(parents=True)
        for number in range(FILES):
            file = top / f"d{directory}/f{number:02}"
            file.write_bytes(PAGE * pages)
            if attribute:
                os.setxattr(file, "user.etag", b"0123456789abcdef" * 2)


def make_sources(sources: Path) -> None:
    make_tree(sources)
    for directory in range(DIRECTORIES):
        call("tar", "cf", sources / f"d{directory}.tar", "-C", sources, f"d{directory}")


def untar(sources: Path) -> Steps:
    yield 0
    for directory in range(DIRECTORIES):
        call("tar", "xf", sources / f"d{directory}.tar")
        yield FILES


def rsync(sources: Path) -> Steps:
    yield 0
    for directory in range(DIRECTORIES):
        call("rsync", "-a", sources / f"d{directory}", ".")
        yield FILES


def read(file: str) -> int:
    with open(file, "rb", buffering=0) as opened:
        if not opened.read().endswith(PAGE):
            raise Failed(f"{file} does not hold what was written")
    return 1


def tree_files() -> Iterator[str]:
    return (f"{folder}/{name}" for folder, _, names in os.walk(".") for name in names)


def read_in_order(_: Path) -> Steps:
    yield 0
    yield from map(read, tree_files())


def read_shuffled(_: Path) -> Steps:
    files = list(tree_files())
    random.Random(1).shuffle(files)
    yield 0
    yield from map(read, files)


def list_long(_: Path) -> Steps:
    yield 0
    for directory in range(DIRECTORIES):
        call("ls", "-l", f"d{directory}")
        yield FILES


def make_file() -> None:
    Path("file").write_bytes(PAGE * OPERATIONS)


def write_and_sync(flags: int, sync: Callable[[int], None], _: Path) -> Steps:
    with open(os.open("file", os.O_WRONLY | flags), "wb", buffering=0) as file:
        for number in range(OPERATIONS):
            file.write(PAGE)
            sync(file.fileno())
            yield min(number, 1)


def replace(_: Path) -> Steps:
    for number in range(OPERATIONS):
        with open("new", "wb", buffering=0) as file:
            file.write(PAGE)
            os.fsync(file.fileno())
        os.rename("new", "file")
        yield min(number, 1)


def transactions(log: str, _: Path) -> Steps:
    with closing(open_database("db", log)) as database:
        yield 0
        for _number in range(OPERATIONS):
            insert(database)
            yield 1


def read_back(_: Path) -> Steps:
    with open("pieces", "wb", buffering=0) as file:
        for _number in range(2000):
            file.write(PAGE[:1000])
    yield 0
    if Path("pieces").read_bytes() != PAGE[:1000] * 2000:
        raise Failed("the file does not hold what was written")
    yield 1


ROWS = {
    "untar": Row(untar, buffers=True),
    "untar_acl": Row(untar, lambda: call("setfacl", "-d", "-m", f"g:{GROUP}:rwx", "."), buffers=True),
    "rsync": Row(rsync, buffers=True),
    "ls_l": Row(list_long, make_tree),
    "read_4k": Row(read_in_order, make_tree),
    "read_4k_xattr": Row(read_in_order, partial(make_tree, attribute=True)),
    "read_108k": Row(read_in_order, partial(make_tree, pages=27)),
    "read_108k_shuffled": Row(read_shuffled, partial(make_tree, pages=27)),
    "append_fsync": Row(partial(write_and_sync, os.O_APPEND, os.fsync), make_file),
    "overwrite_fdatasync": Row(partial(write_and_sync, 0, os.fdatasync), make_file),
    "overwrite_fsync": Row(partial(write_and_sync, 0, os.fsync), make_file),
    "replace": Row(replace, make_file),
    **{f"sqlite_{log}": Row(partial(transactions, log), long_setup=log == "wal_reused") for log in LOGS},
    "read_back": Row(read_back, counts_reads=True, long_setup=True),
}
