"""Tests the verdicts of `tools/test kernels`, with toy suites, and a shell script in place of the emulator."""

import contextlib
import io
import os
import pathlib
import sys
import tempfile
import time
import unittest
from unittest import mock

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from runner import kernels, passes, suites  # noqa: E402
from runner.inputs import SOURCE, Inputs  # noqa: E402

# Its arguments are --share DIR VERSION bash -c SCRIPT. A suite can end the "machine" by killing $MACHINE.
EMULATOR = """#!/bin/bash
echo >>"$2/../../../boots"
MACHINE=$$ exec bash -c "${6//\\/run\\/shared/$2}"
"""
CASES = """
import unittest

class Mixed(unittest.TestCase):
    def test_good(self): pass
    def test_bad(self): self.fail("wrong bytes")
    def test_bad_part(self):
        for part in range(3):
            with self.subTest(part): self.assertNotEqual(part, 1)
    def test_old(self): self.skipTest("this kernel can't")
    def test_unlisted(self): self.skipTest("no reason")

class Crashed(unittest.TestCase):
    @classmethod
    def setUpClass(cls): cls.addClassCleanup(lambda: 1 / 0)
    def test_first(self): pass
    def test_last(self): pass
"""


class Kernels(unittest.TestCase):
    def setUp(self) -> None:
        self.build = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (emulator := self.build / "emulator").write_text(EMULATOR)
        emulator.chmod(0o755)
        self.enterContext(mock.patch.object(kernels, "WITH_KERNEL", str(emulator)))
        self.enterContext(mock.patch.dict(os.environ, {"CI": "", passes.BEGAN: str(time.time())}))
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.passes = passes.Passes(self.build, Inputs({}))

    def batches(self, table: str) -> list[kernels.Batch]:
        (path := self.build / "table").write_text(table)
        found = [kernels.Batch("6.1", suite, suite.cases(self.build)) for suite in suites.read(path)]
        for batch in found:
            for case in batch.cases:
                self.passes.declare(batch.name_of(case), frozenset(["LICENSE"]), [])
        return found

    def failures(self, batches: list[kernels.Batch]) -> dict[str, str]:
        failed = kernels.run(self.build, batches, self.passes)
        return {name.removeprefix("linux-6.1/"): cause for name, cause in (one.split(": ", 1) for one in failed)}

    def boots(self) -> int:
        return (self.build / "boots").read_text().count("\n")

    def test_each_case_has_its_verdict_and_only_the_missing_ones_run_again(self) -> None:
        (self.build / "toy.py").write_text(CASES)
        batches = self.batches(f"tier toy pytest {self.build}/toy.py\ntier fine script true")
        failed = self.failures(batches)
        bad = ["Crashed::test_first", "Crashed::test_last", "Mixed::test_bad", "Mixed::test_bad_part"]
        self.assertEqual(sorted(failed), [f"toy/{case}" for case in bad])
        self.assertIn("wrong bytes", failed["toy/Mixed::test_bad"])
        self.assertEqual(self.boots(), 1)

        (left,) = kernels.missing(batches, self.passes)
        self.assertEqual(sorted(left.cases), [*bad, "Mixed::test_unlisted"])
        os.environ["CI"] = "1"
        self.assertIn("not listed in tests/skips", self.failures([left])["toy/Mixed::test_unlisted"])
        self.assertNotIn("test_good", (self.build / "Testing/kernels/6.1/toy.xml").read_text())

    def test_a_crash_of_the_machine_fails_only_the_suite_that_was_running(self) -> None:
        rows = ["tier a script true", "tier b script sh -c 'kill $MACHINE'", "tier c script false", "all d script true"]
        failed = self.failures(self.batches("\n".join(rows)))
        self.assertEqual([*failed], ["b", "c"])
        self.assertIn("the machine has hung or crashed", failed["b"])
        self.assertEqual(self.boots(), 2)

    def test_a_machine_that_never_answers_is_ended_and_not_tried_again(self) -> None:
        (self.build / "emulator").write_text("#!/bin/sh\nexec sleep 1000\n")
        with mock.patch.multiple(kernels, SUITE_SECONDS=0, SPARE_SECONDS=0.3):
            failed = self.failures(self.batches("tier a script true\ntier b script true"))
        self.assertEqual([cause.partition(":")[0] for cause in failed.values()], ["the machine does not boot"] * 2)

    def test_a_failure_voids_an_earlier_pass(self) -> None:
        batches = self.batches(f"tier once script mkdir {self.build}/once")
        self.assertEqual((self.failures(batches), kernels.missing(batches, self.passes)), ({}, []))
        self.assertEqual(([*self.failures(batches)], kernels.missing(batches, self.passes)), (["once"], batches))

    def test_a_report_counts_only_if_the_exit_status_agrees(self) -> None:
        suite, report = suites.Suite("tier", "a", "gtest", (), "a_test", ()), self.build / "a.xml"

        def failing(status: int) -> list[str]:
            verdicts = suite.judge(["P/S.C/0", "P/S.Absent/0"], status, report)
            return [case for case, verdict in verdicts.items() if verdict.failure]

        self.assertEqual(len(failing(0)), 2)
        report.write_text("<testsuites><testcase classname='P/S' name='C/0'/></testsuites>")
        self.assertEqual(failing(0), ["P/S.Absent/0"])
        self.assertEqual([len(failing(status)) for status in (1, 124, 139)], [2, 2, 2])

    def test_the_table_names_files_that_exist_and_no_suite_twice(self) -> None:
        table = suites.read()
        self.assertEqual(len({suite.name for suite in table}), len(table))
        self.assertEqual([one.name for one in table if one.kind != "gtest" and not (SOURCE / one.program).exists()], [])


if __name__ == "__main__":
    unittest.main()
