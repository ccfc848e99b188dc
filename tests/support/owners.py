"""Three ordinary users who fill a directory at the same time, each until a user or group quota stops them."""

import collections
import concurrent.futures
import pathlib
import subprocess
from collections.abc import Iterable

from support.users import ANN, BOB

CAT = 4003
USERS = (ANN, BOB, CAT)
LAB = 5000  # a group of which all three users are members
FILLER = """
import errno, os, sys
def until_refused(step):
    for number in range(2000):
        try:
            step(number)
        except OSError as error:
            assert error.errno == errno.EDQUOT, error
            return
    sys.exit("nothing was refused")
def create(number):
    return os.open(f"{sys.argv[1]}-{number}", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644)
files, written = [create("large-0"), create("large-1")], 0
print(flush=True)
sys.stdin.read()
def write(number, size):
    global written
    written += os.write(files[number % 2], b"x" * size)
for size in 100_000, 4096, 64, 1:
    until_refused(lambda number: write(number, size))
for file in files:
    os.fsync(file)
    os.close(file)
until_refused(lambda number: os.close(create(number)))
os.fsync(os.open(".", os.O_RDONLY))
print(written)
"""


def as_member(user: int) -> list[str]:
    """Returns the beginning of a command line that runs a program as this user, in the user's own group and in LAB."""
    return ["setpriv", f"--reuid={user}", f"--regid={user}", f"--groups={LAB}"]


def fill(folders: Iterable[pathlib.Path]) -> int:
    """Has each user write data and then create files until a quota refuses. Returns the total of bytes written.

    `folders` are paths of the same directory. Each user runs one process in each of them, all at the same time.
    """
    fillers = [
        subprocess.Popen(
            [*as_member(user), "/usr/bin/python3", "-S", "-c", FILLER, f"{user}-{number}"],
            cwd=folder,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        for number, folder in enumerate(folders)
        for user in USERS
    ]
    for filler in fillers:  # waits until all have created their first files, before any can use up the quota
        assert filler.stdout and filler.stdout.readline()
    with concurrent.futures.ThreadPoolExecutor(len(fillers)) as pool:
        outputs = list(pool.map(lambda filler: filler.communicate("", timeout=100)[0], fillers))
    assert [filler.returncode for filler in fillers] == [0] * len(fillers)
    return sum(map(int, outputs))


def found_in(folder: pathlib.Path, field: str = "st_uid") -> dict[int, tuple[int, int]]:
    """Walks `folder`, and returns the bytes and the number of inodes of each user, or with "st_gid" of each group."""
    sums: dict[int, tuple[int, int]] = collections.defaultdict(lambda: (0, 0))
    for status, is_file in {path.lstat().st_ino: (path.lstat(), path.is_file()) for path in folder.rglob("*")}.values():
        size, files = sums[owner := getattr(status, field)]
        sums[owner] = size + (status.st_size if is_file else 0), files + 1
    return dict(sums)
