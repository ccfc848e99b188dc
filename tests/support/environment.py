"""What a run of the tests is told through environment variables, and the marks that skip tests."""

import os
import pathlib
import unittest

SOURCE = pathlib.Path(__file__).resolve().parents[2]
PROGRAMS = pathlib.Path(os.environ.get("SHOAL_BIN") or SOURCE / "build/bin").resolve()
LONG = bool(os.environ.get("SHOAL_LONG"))
SEED = int(os.environ.get("SHOAL_SEED", "1"))
SLOWNESS = 2 if os.environ.get("SHOAL_EMULATED") else 1  # stretches timeouts under tests/platforms/with_kernel

NOT_LONG = "only in tools/test long"  # tests/skips accepts this reason
long_only = unittest.skipUnless(LONG, NOT_LONG)
needs_root = unittest.skipUnless(os.geteuid() == 0, "needs root")
_partly_skipped: set[str] = set()


def runs_long_part(case: unittest.TestCase, part: str) -> bool:
    """Whether to run a part of a test that is only for long runs. If not, the test reports a skip, once."""
    # pytest 7 reports only two outcomes of a test, so a second skip would hide a failure that follows it.
    if not LONG and case.id() not in _partly_skipped:
        _partly_skipped.add(case.id())
        with case.subTest(part):
            case.skipTest(f"{part}: {NOT_LONG}")
    return LONG
