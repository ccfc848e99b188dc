"""Measures the processor time of the machine, a process or its threads, from /proc. A meter starts when it is created.
"""
import os
from contextlib import suppress
from pathlib import Path


class MachineMeter:
    """Measures the load of all processors. Waiting for a disk counts as idle; time stolen by a hypervisor, as busy."""

    def __init__(self) -> None:
        self.start = self.ticks()

    @staticmethod
    def ticks() -> list[int]:
        return [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]

    def busy(self) -> float:
        spent = [now - start for now, start in zip(self.ticks(), self.start, strict=True)]
        idle, iowait = spent[3:5]
        return 1 - (idle + iowait) / max(sum(spent), 1)


class ProcessMeter:
    """Measures one process's user and system time, from now on or, with `from_start`, since it started."""

    def __init__(self, pid: int, from_start: bool = False) -> None:
        self.folder = Path(f"/proc/{pid}")
        self.start = 0 if from_start else self.total_now()
        self.thread_starts = {} if from_start else {tid: seconds for tid, _, seconds in self.threads_now()}

    def total_now(self) -> float:
        user, system = (self.folder / "stat").read_text().rpartition(")")[2].split()[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def threads_now(self) -> list[tuple[str, str, float]]:
        found = []
        for task in (self.folder / "task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):  # the thread has exited
                nanoseconds = int((task / "schedstat").read_text().split()[0])
                found.append((task.name, (task / "comm").read_text().strip(), nanoseconds / 1e9))
        return found

    def spent(self) -> tuple[float, list[tuple[str, float]]]:
        """Returns the total seconds, including exited threads, and (name, seconds) of each live thread, oldest first.
        """
        threads = [(name, seconds - self.thread_starts.get(tid, 0)) for tid, name, seconds in self.threads_now()]
        return max(self.total_now() - self.start, sum(seconds for _, seconds in threads)), threads

    def thread(self, name: str) -> float:
        """Returns the seconds of the oldest thread with that name. Threads that it starts inherit the name."""
        return next(seconds for found, seconds in self.spent()[1] if found == name)


def memory_of(pid: int) -> int:
    """Returns the process's resident anonymous memory in bytes, which leaves out mapped files."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next((int(line.split()[1]) * 1024 for line in lines if line.startswith("RssAnon")), 0)
