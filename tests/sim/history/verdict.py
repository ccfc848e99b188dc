"""How a simulated run reports its result: its counters, and the first violated invariant (finding), which ends it."""

import collections
import json
import os
import threading
import time
import traceback
from collections.abc import Callable
from typing import NoReturn

import world

_counts: collections.Counter[str] = collections.Counter()


def say(text: str) -> None:
    os.write(1, f"{text}\n".encode())


def count(group: str, name: str, times: int = 1) -> None:
    _counts[f"{group}/{name}"] += times


def known_gap(name: str) -> None:
    """Notes that a violation was excused because the manual lists it as a known gap. Each counts once per run."""
    _counts[f"known gaps/{name}"] = 1


def end(finding: str = "", detail: str = "") -> NoReturn:
    """Reports the result and exits. `finding` names the violated invariant, or is empty if the run has passed.

    It must not contain details, since a shortened plan counts as the same failure only if its `finding` is equal.
    """
    with world.time_stopped():
        say(f"FINDING {finding}: {detail}" if finding else "no finding")
        world.report(json.dumps({"finding": finding, "detail": detail, "counts": _counts}))
        os._exit(1 if finding else 0)


def expect(condition: object, finding: str, detail: str) -> None:
    if not condition:
        end(finding, detail)


def start_thread(work: Callable[[], object]) -> threading.Thread:
    """Runs `work` in a new thread. An exception from it ends the run as a failure."""

    def guarded() -> None:
        try:
            work()
        except Exception as error:
            end(f"unexpected {type(error).__name__}", traceback.format_exc())

    thread = threading.Thread(target=guarded, daemon=True)
    thread.start()
    return thread


def sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - world.now()))
