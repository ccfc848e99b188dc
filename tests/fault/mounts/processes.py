"""Runs the processes of one round of the checker of mounts, and collects their failures."""

import multiprocessing
import os
import pathlib
import signal
import time
import traceback
from collections.abc import Callable, Mapping

from actor import Actor, Flag, Harm
from support.users import become

FORK = multiprocessing.get_context("fork")


class Processes:
    """A group of child processes. The checker uses mounts through these, since such calls may hang or get SIGBUS."""

    def __init__(self, environments: Mapping[int, Mapping[str, str]]) -> None:
        self.environments = environments  # the environment variables for each user id
        self.complaints = FORK.SimpleQueue()
        self.running: list[tuple[str, multiprocessing.process.BaseProcess, bool]] = []

    def start(self, who: str, user: int, work: Callable[[], object], may_fault: bool = False) -> None:
        def run() -> None:
            try:
                os.environ.update(self.environments.get(user, {}))
                become(user)
                work()
            except Exception as error:
                place = traceback.extract_tb(error.__traceback__)[-1]
                self.complaints.put(f"{who}: {type(error).__name__}: {str(error)[:700]} ({place.name}:{place.lineno})")

        process = FORK.Process(target=run, daemon=True)
        process.start()
        self.running.append((who, process, may_fault))

    def has_failed(self) -> bool:
        return not self.complaints.empty()

    def join(self, seconds: float) -> list[str]:
        """Waits up to `seconds` for all processes, and returns a message for each that has failed, crashed or hung."""
        found, end = [], time.monotonic() + seconds
        for who, process, may_fault in self.running:
            process.join(max(end - time.monotonic(), 0))
            if process.exitcode is None:
                found.append(f"{who} hangs in {pathlib.Path(f'/proc/{process.pid}/wchan').read_text()}")
                process.kill()
            elif process.exitcode and not (may_fault and process.exitcode == -signal.SIGBUS):
                found.append(f"{who} has ended with {process.exitcode}")
        self.running = []
        while not self.complaints.empty():
            found.append(self.complaints.get())
        return found

    def run(self, who: str, user: int, work: Callable[[], object], seconds: float) -> list[str]:
        self.start(who, user, work)
        return self.join(seconds)


def in_child(actor: Actor, work: Callable[[], object]) -> None:
    """Runs `work` in a child process, and asserts that it has ended in an allowed way.

    A child is needed since `work` may kill itself, or get SIGBUS if a fault loses its writes to a mapping.
    """
    reading, writing = os.pipe()
    if not (child := os.fork()):
        try:
            actor.attempt(work)
        except Exception as error:
            os.write(writing, f"{type(error).__name__}: {error}".encode())
        os._exit(0)
    os.close(writing)
    with open(reading, "rb") as complaints:
        complaint = complaints.read().decode()
    end = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    assert not complaint, complaint
    is_allowed = end in (0, -signal.SIGKILL) or (end == -signal.SIGBUS and actor.harm >= Harm.LEASES)
    assert is_allowed, f"a program has ended with {end}"
    if end == -signal.SIGBUS:
        actor.round.flags[Flag.FAILED] = 1
    if actor.harm == Harm.MOUNT:
        os.statvfs(actor.folder)  # fails once the mount is dead
