"""How a history reports: its counts, and the first finding, which ends it."""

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
    """An exception that the manual makes. It counts once in a history."""
    _counts[f"known gaps/{name}"] = 1


def end(finding: str = "", detail: str = "") -> NoReturn:
    """`finding` names the broken invariant, in words that stay the same while a history is shrunk."""
    with world.time_stopped():
        say(f"FINDING {finding}: {detail}" if finding else "no finding")
        world.report(json.dumps({"finding": finding, "detail": detail, "counts": _counts}))
        os._exit(1 if finding else 0)


def expect(condition: object, finding: str, detail: str) -> None:
    if not condition:
        end(finding, detail)


def start_thread(work: Callable[[], object]) -> threading.Thread:
    """An exception in it is a finding."""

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
