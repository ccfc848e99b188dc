"""The settings that the tests read from environment variables, and the decorators that skip tests."""

import os
import pathlib
import unittest

SOURCE = pathlib.Path(__file__).resolve().parents[2]
PROGRAMS = pathlib.Path(os.environ.get("SHOAL_BIN") or SOURCE / "build/bin").resolve()
LONG = bool(os.environ.get("SHOAL_LONG"))
SEED = int(os.environ.get("SHOAL_SEED", "1"))
SLOWNESS = 2 if os.environ.get("SHOAL_EMULATED") else 1  # multiplies timeouts under tests/platforms/with_kernel

NOT_LONG = "only in tools/test long"  # a reason for skipping that the list in tests/skips allows
long_only = unittest.skipUnless(LONG, NOT_LONG)
needs_root = unittest.skipUnless(os.geteuid() == 0, "needs root")
_partly_skipped: set[str] = set()


def runs_long_part(case: unittest.TestCase, part: str) -> bool:
    """Returns whether to run a part of a test that is only for long runs. If not, reports a skip, once per test."""
    # pytest 7 reports only two outcomes of a test, so a second skip would hide a failure that follows it.
    if not LONG and case.id() not in _partly_skipped:
        _partly_skipped.add(case.id())
        with case.subTest(part):
            case.skipTest(f"{part}: {NOT_LONG}")
    return LONG
