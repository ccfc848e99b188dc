"""Decides which skipped tests are acceptable in CI: those that match a pattern in tests/skips."""

import fnmatch
import os
import pathlib

PATH = pathlib.Path(__file__).resolve().parents[1] / "skips"


def is_listed(skip: str) -> bool:
    """Returns whether tests/skips accepts a skip, which is given as "TEST/SUITE.CASE: reason"."""
    patterns = [line.partition(" # ")[0].strip() for line in PATH.read_text().splitlines() if not line.startswith("#")]
    who = "root" if os.geteuid() == 0 else "user"
    return any(fnmatch.fnmatchcase(f"{who} {skip}", one) for one in patterns)


def fails(skip: str) -> bool:
    """Returns whether a skip fails the run: in CI, unless tests/skips lists it."""
    return bool(os.environ.get("CI")) and not is_listed(skip)
