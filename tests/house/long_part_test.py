"""Checks that a test which skips its slow parts (runs_long_part) reports the skip, and can still fail in the rest."""

import os
import pathlib
import subprocess
import tempfile
import unittest

TESTS = pathlib.Path(__file__).resolve().parents[1]
SAMPLE = """
import unittest
from support.environment import runs_long_part

class Sample(unittest.TestCase):
    def test(self):
        for part in range({parts}):
            runs_long_part(self, str(part))
        assert {holds}, "the rest is wrong"
"""


def run_sample(parts: int, holds: bool) -> subprocess.CompletedProcess[str]:
    with tempfile.TemporaryDirectory() as folder:
        sample = pathlib.Path(folder, "sample_test.py")
        sample.write_text(SAMPLE.format(parts=parts, holds=holds))
        return subprocess.run(["pytest-3", "-c", TESTS / "pytest.ini", sample], env={**os.environ, "SHOAL_LONG": ""},
                              capture_output=True, text=True, check=False)


class LongParts(unittest.TestCase):
    def test_a_failure_after_them_is_reported(self) -> None:
        for parts in (1, 2):
            run = run_sample(parts, holds=False)
            self.assertEqual(run.returncode, 1, run.stdout)
            self.assertIn("the rest is wrong", run.stdout)

    def test_they_are_reported_as_skipped(self) -> None:
        run = run_sample(2, holds=True)
        self.assertEqual(run.returncode, 0, run.stdout)
        self.assertIn("only in tools/test long", run.stdout)


if __name__ == "__main__":
    unittest.main()
