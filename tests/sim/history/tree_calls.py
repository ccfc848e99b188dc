"""The workload's calls that change a directory tree at random, to give the change feeds records of every kind.

No model tracks this tree, so any outcome of a call is accepted. Only the feeds are checked against the tree.
"""

import contextlib
import errno
import subprocess
import sys
import time
from collections.abc import Iterator

import shoal
import world
from history import stamps, verdict
from history.file_calls import Busy, Turn
from history.plan import INNER, TREE
from history.stamps import CELL

NAMES = "uvwxyz"  # few, so that renames often replace a name, and concurrent calls collide
MOST_PATHS = 24  # if the tree has more paths than this, the next step is a removal
REFUSALS = (errno.ENOENT, errno.EEXIST, errno.ENOTDIR, errno.EISDIR, errno.ENOTEMPTY, errno.EINVAL, errno.ESTALE)
STEPS = {
    "mkdir": 3,
    "create": 4,
    "overwrite": 3,
    "truncate": 1,
    "rename": 6,
    "link": 2,
    "symlink": 1,
    "clone": 2,
    "chmod": 1,
    "remove": 2,
    "undelete": 1,
}
# The program of the writer that killed_overwrite kills. It writes each cell (2 KiB) of its input over the start of the
# file.
OVERWRITER = f"""
import shoal, sys
config, path = sys.argv[1:]
file = shoal.FileSystem(config=config, name="overwriter", timeout=10).open(path, "r+b", buffering=0)
while cell := sys.stdin.buffer.read({CELL}):
    file.seek(0)
    file.write(cell)
    file.flush()
    print("written", flush=True)
"""


@contextlib.contextmanager
def _refusable() -> Iterator[None]:
    """Ignores the errors in REFUSALS, since a concurrent call may have changed the tree after it was listed."""
    try:
        yield
    except OSError as error:
        if error.errno not in REFUSALS:
            raise
        verdict.say(f"refused: {error}")


def _cells(turn: Turn, count: int) -> bytes:
    return b"".join(stamps.encode(turn.model.new_stamp()) for _ in range(count))


def _list(fs: shoal.FileSystem) -> tuple[list[str], list[str]]:
    """Returns the tree's directories, beginning with TREE and INNER, and its regular files."""
    directories = [TREE, INNER]
    files: list[str] = []
    for directory in directories:
        with _refusable():
            for entry in fs.scandir(directory):
                if not entry.is_symlink() and entry.path != INNER:
                    (directories if entry.is_dir() else files).append(entry.path)
    return directories, files


def _step(turn: Turn, held: contextlib.ExitStack) -> None:
    fs, chance = turn.fs, turn.chance
    directories, files = _list(fs)
    step = chance.choices(list(STEPS), list(STEPS.values()))[0] if files else "create"
    if len(directories + files) > MOST_PATHS:
        step = "remove"
    new = f"{chance.choice([*directories, TREE, INNER])}/{chance.choice(NAMES)}"
    file = chance.choice(files or [new])
    either = chance.choice([file, chance.choice(directories[2:] or [file])])
    verdict.say(f"{step}, of the file {file}, or {either}, and the name {new}")
    if step in ("create", "overwrite"):
        opened = held.enter_context(fs.open(*((new, "xb") if step == "create" else (file, "r+b")), buffering=0))
        opened.write(_cells(turn, chance.randint(1, 3)))
        # Unless `close` is chosen, the file stays open during the next steps. `tell` stands for doing nothing.
        chance.choice([opened.close, opened.flush, opened.sync, opened.tell])()
    elif step == "mkdir":
        fs.mkdir(new)
    elif step == "truncate":
        fs.truncate(file, chance.randrange(4) * CELL)
    elif step == "rename":
        fs.rename(either, new)
    elif step == "link":
        fs.link(file, new)
    elif step == "symlink":
        fs.symlink("nowhere", new)
    elif step == "clone":
        fs.clone(either, new)
    elif step == "chmod":
        fs.chmod(either, chance.choice([0o755, 0o775]))
    else:
        fs.rmtree(either)
        if step == "undelete":
            fs.undelete(either)
    verdict.count("steps in the tree", step)


def shuffle(turn: Turn) -> None:
    with _refusable(), contextlib.ExitStack() as held:
        for _ in range(turn.chance.randint(2, 8)):
            with _refusable():
                _step(turn, held)


def killed_overwrite(turn: Turn) -> None:
    """Starts a process that overwrites a file, and kills it during its second overwrite.

    Between the two, the file may be moved into or out of INNER, a directory whose changes are followed.
    """
    fs, chance, rack = turn.fs, turn.chance, turn.checker.rack
    path, later = (f"{chance.choice([TREE, INNER])}/overwritten-{turn.number}" for _ in range(2))
    with _refusable(), fs.open(path, "xb", buffering=0) as opened:
        opened.write(_cells(turn, 2))
        opened.sync()
    with world.Machine("overwriter").enter():
        words = [sys.executable, "-S", "-c", OVERWRITER, str(rack.config), path]
        writer = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    assert writer.stdin and writer.stdout
    try:
        writer.stdin.write(_cells(turn, 1))
        if not writer.stdout.readline():
            raise Busy
        with _refusable():
            fs.rename(path, later)
        time.sleep(1)  # gives the change feeds' reader time to read the file
        writer.stdin.write(_cells(turn, 1))
        time.sleep(chance.uniform(0, 0.0015))  # up to about the time that the overwrite takes
    finally:
        writer.kill()
        writer.wait()
