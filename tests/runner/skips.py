"""Which skips CI accepts: those that tests/skips lists."""

import fnmatch
import os
import pathlib

PATH = pathlib.Path(__file__).resolve().parents[1] / "skips"


def fails(skip: str) -> bool:
    """Whether "TEST/SUITE.CASE: why" fails this run."""
    patterns = [line.partition(" # ")[0].strip() for line in PATH.read_text().splitlines() if not line.startswith("#")]
    who = "root" if os.geteuid() == 0 else "user"
    return bool(os.environ.get("CI")) and not any(fnmatch.fnmatchcase(f"{who} {skip}", one) for one in patterns)
