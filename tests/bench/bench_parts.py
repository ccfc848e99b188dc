"""What the verbs of tools/bench share: running programs, waiting, scratch directories, and types of options."""
import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, TypeVar

from support.wait import holds_within

T = TypeVar("T")
USER, GROUP = 65534, 100  # an ordinary user, and a second group of that user


class Failed(Exception):
    """Something could not be measured; the text is for the user."""


def call(*command: object) -> str:
    """The program's output."""
    words = [str(word) for word in command]
    done = subprocess.run(words, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=900)
    if done.returncode:
        raise Failed(f"{' '.join(words)}: {(done.stderr or done.stdout).strip()[-600:]}")
    return done.stdout


def save_json(file: str | Path | None, result: object) -> None:
    """Into the file of --json, if one was given."""
    if file:
        Path(file).write_text(json.dumps(result, indent=1))


def make_empty(path: str) -> None:
    os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644))


def fio_report(said: str) -> tuple[dict[str, Any], dict[str, Any]]:
    """The figures of fio's group of jobs; and those of its writes, or of its reads if it wrote nothing."""
    group = json.loads(said[said.index("{"):])["jobs"][0]
    return group, group["write"] if group["write"]["io_bytes"] else group["read"]


def fio_jobs(folder: Path, jobs: int, mib: int, *settings: str) -> tuple[float, float]:
    """Jobs on one file each; (MiB/s, operations/s) up to the end of the last job, with its fsync."""
    said = call("fio", "--name=job", f"--directory={folder}", f"--numjobs={jobs}", f"--size={mib}M", "--thread",
                "--ioengine=psync", "--invalidate=1", "--randrepeat=0", "--group_reporting", "--output-format=json",
                *settings)
    _, side = fio_report(said)
    seconds = max(side["runtime"], 1) / 1000
    return side["io_bytes"] / 2 ** 20 / seconds, side["total_ios"] / seconds


def forget(files: Iterable[Path]) -> None:
    """Drops them from the page cache. A server may remove one meanwhile."""
    os.sync()
    for path in files:
        with suppress(FileNotFoundError, IsADirectoryError), path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def wait_for(what: str, attempt: Callable[[], object], seconds: float = 60) -> None:
    """Until `attempt` returns something true, and raises nothing."""
    why = ""

    def succeeds() -> object:
        nonlocal why
        try:
            return attempt()
        except (Failed, OSError) as error:
            why = f": {error}"
            return False

    if not holds_within(seconds, succeeds):
        raise Failed(f"waited {seconds:g} s for {what}{why}")


def mount_points() -> list[Path]:
    return [Path(line.split()[1].replace("\\040", " ")) for line in Path("/proc/mounts").read_text().splitlines()]


def unmount(folder: Path) -> None:
    if folder in mount_points():
        call("umount", "--lazy", folder)


@contextmanager
def scratch(parent: str | None = None) -> Iterator[Path]:
    """A temporary directory. It stays if something is still mounted in it."""
    if parent:
        os.makedirs(parent, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix="shoal-bench-", dir=parent)).resolve()
    try:
        yield folder
    finally:
        if any(folder in point.parents for point in mount_points()):
            print(f"bench: unmount what is left in {folder}, and remove it", file=sys.stderr)
        else:
            shutil.rmtree(folder, ignore_errors=True)


def need_root(why: str) -> None:
    if os.geteuid() != 0:
        raise Failed(f"run this as root: it {why}")


@contextmanager
def acting_as(user: int) -> Iterator[None]:
    """Meanwhile this process, and all that it starts, is that user. It can be nested, in a process that root started."""
    def become(uid: int, gid: int, groups: list[int]) -> None:
        os.setresuid(0, 0, 0)
        os.setgroups(groups)
        os.setresgid(gid, gid, gid)
        os.setresuid(uid, uid, 0)

    before = os.getuid(), os.getgid(), os.getgroups()
    become(user, user, [GROUP])
    try:
        yield
    finally:
        become(*before)


def in_turn(sides: Sequence[T], round_number: int) -> Sequence[T]:
    """Whoever comes first pays for what the row before has left to do: so that is another one in the next round."""
    return sides[::-1] if round_number % 2 else sides


def chosen(only: str | None, rows: Sequence[str]) -> list[str]:
    """The rows that --only names, in their own order."""
    wanted = only.split(",") if only else rows
    if unknown := [name for name in wanted if name not in rows]:
        raise Failed(f"no such row: {', '.join(unknown)} (rows: {', '.join(rows)})")
    return [name for name in rows if name in wanted]


def positive(text: str) -> int:
    if int(text) <= 0:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)
