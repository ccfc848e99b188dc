"""Runs the processes of one round of the checker of mounts, and collects their failures."""

import multiprocessing
import os
import pathlib
import signal
import time
import traceback
from collections.abc import Callable, Mapping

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
