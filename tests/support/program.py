"""A helper process that runs as an ordinary user, and makes the file calls that a test sends it as lines of Python."""

import os
import pathlib
import select
import subprocess
import sys

from support.users import ANN
from support.wait import await_that, holds_within

PATIENCE = 60  # seconds
# The helper process's program. It executes each input line, and prints the variable `value` ("ok" unless the line sets
# it), or the name of the error.
SCRIPT = """
import errno, fcntl, mmap, os, resource, signal, sqlite3, struct, sys, threading
from support import wal
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
threading.stack_size(256 << 10)
if (user := int(sys.argv[2])) != os.geteuid():
    os.setgroups([])
    os.setgid(user)
    os.setuid(user)
os.chdir(sys.argv[1])
def posix(fd): fcntl.lockf(fd, fcntl.LOCK_EX)
def flock(fd): fcntl.flock(fd, fcntl.LOCK_EX)
def ofd(fd): fcntl.fcntl(fd, fcntl.F_OFD_SETLKW, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0))
def opened(path, flags=0): return os.open(path, os.O_RDWR | os.O_CREAT | flags, 0o644)
for line in sys.stdin:
    value = "ok"
    try: exec(line)
    except OSError as error: value = errno.errorcode[error.errno]
    except sqlite3.Error as error: value = error.sqlite_errorname
    print(value.decode() if isinstance(value, bytes) else value, flush=True)
"""


class Program:
    """A helper process that executes lines of Python in `folder`.

    The test itself then needs no file open there, so it doesn't block while the mount is frozen.
    """

    def __init__(self, folder: pathlib.Path, user: int = ANN) -> None:
        command = [sys.executable, "-S", "-c", SCRIPT, str(folder), str(user)]
        environment = os.environ | {"PYTHONPATH": str(pathlib.Path(__file__).resolve().parents[1])}
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment
        )

    def begin(self, line: str) -> None:
        print(line, file=self.process.stdin, flush=True)

    def answers_within(self, seconds: float) -> bool:
        assert self.process.stdout
        return bool(select.select([self.process.stdout], [], [], seconds)[0])

    def answer(self) -> str:
        assert self.process.stdout
        assert self.answers_within(PATIENCE), "the program hangs"
        return str(self.process.stdout.readline()).rstrip("\n")

    def run(self, line: str) -> str:
        self.begin(line)
        return self.answer()

    def do(self, line: str) -> None:
        answer = self.run(line)
        assert answer == "ok", f"{line}: {answer}"

    def await_answer(self, line: str, answer: str, seconds: float = PATIENCE) -> None:
        await_that(f"{line} gives {answer}", lambda: self.run(line) == answer, seconds)

    def blocks(self, line: str) -> bool:
        """Starts the line, and returns whether it takes over a second. If so, the caller must still read answer()."""
        self.begin(line)
        return not (self.answers_within(1) and self.answer())

    def await_blocked(self) -> None:
        """Waits until the line started with begin() is blocked in a FUSE request. The mount must be frozen."""
        place = pathlib.Path(f"/proc/{self.process.pid}/wchan")
        # Not every kernel shows in wchan where a process sleeps. On those, this just waits for 5 s.
        holds_within(5, lambda: "request" in place.read_text() or "fuse" in place.read_text())

    def end(self) -> None:
        if self.process.returncode is None:
            self.process.kill()
            self.process.communicate(timeout=PATIENCE)
