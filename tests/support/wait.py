"""Waiting for a condition, with a deadline."""

import time
from collections.abc import Callable


def holds_within(seconds: float, condition: Callable[[], object]) -> bool:
    begin = time.monotonic()
    while not condition():
        waited = time.monotonic() - begin
        if waited > seconds:
            return False
        time.sleep(min(0.1 + waited / 8, 1))  # polls slowly, since most conditions start a program
    return True


def await_that(what: str, condition: Callable[[], object], seconds: float = 60) -> None:
    assert holds_within(seconds, condition), f"not within {seconds} s: {what}"
