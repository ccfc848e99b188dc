"""Helpers for the subcommands of tools/bench: running programs, waiting, temporary directories and option types."""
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
    """Runs a program and returns its standard output. Raises Failed if it fails."""
    words = [str(word) for word in command]
    done = subprocess.run(words, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=900)
    if done.returncode:
        raise Failed(f"{' '.join(words)}: {(done.stderr or done.stdout).strip()[-600:]}")
    return done.stdout


def save_json(file: str | Path | None, result: object) -> None:
    """Writes `result` as JSON to `file`, the value of --json. Does nothing if that option was not given."""
    if file:
        Path(file).write_text(json.dumps(result, indent=1))


def make_empty(path: str) -> None:
    os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644))


def fio_report(said: str) -> tuple[dict[str, Any], dict[str, Any]]:
    """Parses fio's JSON. Returns the job group's figures, and its write figures (or read figures, if it only read)."""
    group = json.loads(said[said.index("{"):])["jobs"][0]
    return group, group["write"] if group["write"]["io_bytes"] else group["read"]


def fio_jobs(folder: Path, jobs: int, mib: int, *settings: str) -> tuple[float, float]:
    """Runs `jobs` fio jobs, each on its own file unless `settings` name one.

    Returns (MiB/s, operations/s), timed to the end of the last job, including any fsync.
    """
    said = call("fio", "--name=job", f"--directory={folder}", f"--numjobs={jobs}", f"--size={mib}M", "--thread",
                "--ioengine=psync", "--invalidate=1", "--randrepeat=0", "--group_reporting", "--output-format=json",
                *settings)
    _, side = fio_report(said)
    seconds = max(side["runtime"], 1) / 1000
    return side["io_bytes"] / 2 ** 20 / seconds, side["total_ios"] / seconds


def forget(files: Iterable[Path]) -> None:
    """Drops the files from the page cache, skipping any that a server has removed meanwhile."""
    os.sync()
    for path in files:
        with suppress(FileNotFoundError, IsADirectoryError), path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def wait_for(what: str, attempt: Callable[[], object], seconds: float = 60) -> None:
    """Retries `attempt` until it returns a true value, ignoring Failed and OSError. Raises Failed after `seconds`."""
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
    """Yields a temporary directory, and removes it afterwards unless something is still mounted in it."""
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


def become_for_good(user: int) -> None:
    """Makes this process one of `user`, without the capabilities that `acting_as` keeps.

    A mount reads /proc for each request of a process that has capabilities, which is not what users pay.
    """
    os.setgroups([GROUP])
    os.setgid(user)
    os.setuid(user)


@contextmanager
def acting_as(user: int) -> Iterator[None]:
    """Runs the `with` block, and the programs it starts, as `user`. May be nested. Requires a start as root."""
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
    """Returns `sides` reversed in odd rounds, since the first to run pays for work left over from the last test."""
    return sides[::-1] if round_number % 2 else sides


def chosen(only: str | None, rows: Sequence[str]) -> list[str]:
    """Returns the workloads that the --only value names (all if it is None), in the order of `rows`."""
    wanted = only.split(",") if only else rows
    if unknown := [name for name in wanted if name not in rows]:
        raise Failed(f"no such row: {', '.join(unknown)} (rows: {', '.join(rows)})")
    return [name for name in rows if name in wanted]


def positive(text: str) -> int:
    if int(text) <= 0:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)
