#!/usr/bin/env python3
"""Tests how tools/verdict judges, repeats and summarizes a run of ctest, with shell scripts in place of test programs.
"""

import os
import pathlib
import signal
import subprocess
import tempfile
import time
import unittest

VERDICT = pathlib.Path(__file__).resolve().parents[2] / "tools/verdict"
SLOW = "<failure message='a.cc:1 Expected: took less [timing] '/>"
WRONG = "<failure message='a.cc:2 Expected equality'/>"


def reports(case: str) -> str:
    xml = f"<testsuites><testcase classname='S' name='C'>{case}</testcase></testsuites>"
    return f'mkdir -p Testing/results/t; echo "{xml}" >Testing/results/t/t.xml\n'


def first_time(script: str) -> str:
    return f"[ -e again ] && exit 0; touch again\n{script}"


class Verdict(unittest.TestCase):
    def judge(self, script: str, ci: str = "", tier: str = "full") -> tuple[int, str]:
        with tempfile.TemporaryDirectory() as build:
            pathlib.Path(build, "t.sh").write_text(script)
            pathlib.Path(build, "CTestTestfile.cmake").write_text(
                "add_test(t /bin/sh t.sh)\nset_tests_properties(t PROPERTIES SKIP_RETURN_CODE 77)\n"
            )
            environment = {**os.environ, "CI": ci, "SHOAL_TIER": tier}
            done = subprocess.run([VERDICT, build], capture_output=True, text=True, env=environment)
        self.assertEqual(done.stderr.replace("Errors while running CTest\n", ""), "")
        return done.returncode, done.stdout

    def test_a_pass_passes(self) -> None:
        self.assertEqual(self.judge(reports(""), ci="1")[0], 0)

    def test_what_was_only_slow_is_repeated_and_reported(self) -> None:
        status, output = self.judge(first_time(reports(SLOW) + "exit 1"))
        self.assertEqual(status, 0)
        self.assertIn("too slow at first, and passed alone:\n   t\n", output)

    def test_the_summary_repeats_the_cause(self) -> None:
        self.assertIn("first:\n   t: S.C: Expected equality\n", self.judge(reports(WRONG) + "exit 1")[1])
        self.assertIn("first:\n   t: last words\n", self.judge("echo last words; exit 1")[1])

    def test_what_stays_slow_fails(self) -> None:
        self.assertEqual(self.judge(reports(SLOW) + "exit 1")[0], 1)

    def test_nothing_else_is_repeated(self) -> None:
        for script in (
            "exit 1",
            reports(WRONG) + "exit 1",
            reports(SLOW + WRONG) + "exit 1",
            reports(SLOW) + "kill -SEGV $$",
            reports(SLOW) + "echo ended by SIGSEGV; exit 139",
            reports(SLOW) + "echo WARNING: ThreadSanitizer: data race; exit 66",
        ):
            with self.subTest(script):
                status, output = self.judge(first_time(script))
                self.assertEqual(status, 1)
                self.assertNotIn("once more", output)

    def test_skips_fail_in_ci_unless_they_are_listed(self) -> None:
        for script in (reports("<skipped message='a.cc:3 no O_DIRECT here'/>"), "echo no O_DIRECT here; exit 77"):
            with self.subTest(script):
                status, output = self.judge(script)
                self.assertEqual(status, 0)
                self.assertIn(": no O_DIRECT here", output)
                self.assertEqual(self.judge(script, ci="1")[0], 1)
        self.assertEqual(self.judge(reports("<skipped message='too slow under ThreadSanitizer'/>"), ci="1")[0], 0)

    def test_the_default_tier_repeats_nothing(self) -> None:
        status, output = self.judge(first_time(reports(SLOW) + "exit 1"), tier="default")
        self.assertEqual(status, 1)
        self.assertNotIn("once more", output)

    def test_a_filter_that_leaves_no_case_fails_the_default_tier(self) -> None:
        script = "mkdir -p Testing/results/t; echo '<testsuites/>' >Testing/results/t/t.xml"
        self.assertIn("t: no case has run", self.judge(script, tier="default")[1])

    def test_a_run_ends_with_its_slowest_tests(self) -> None:
        script = "mkdir -p Testing/results/t; echo 12.5 >Testing/results/t/cost"
        self.assertRegex(self.judge(script)[1], r"slowest.*\n +\d+\.\d s +12.5 s  t\n\n== 1 tests passed in \d+ s\n$")


@unittest.skipUnless((VERDICT.parents[1] / ".git").exists(), "passes are recorded only in a git repository")
class Resuming(unittest.TestCase):
    """The tests `t` and `u` run in this order. Each notes its name in the file `ran`, and then runs its script."""

    def setUp(self) -> None:
        self.build = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = {**os.environ, "CI": "", "SHOAL_TIER": "full", "SHOAL_BUILD_BEGAN": str(time.time() + 3600)}
        (self.build / "CTestTestfile.cmake").write_text(
            "add_test(t /bin/sh t.sh)\nadd_test(u /bin/sh u.sh)\n"
            "set_tests_properties(u PROPERTIES DEPENDS t SKIP_RETURN_CODE 77)\n"
        )

    def judge(self, *flags: str, t: str = "", u: str = "") -> tuple[int, str]:
        """Returns the exit status of tools/verdict, and the names of the tests that it has run."""
        (ran := self.build / "ran").write_text("")
        for name, script in ("t", t), ("u", u):
            (self.build / f"{name}.sh").write_text(f"printf {name} >>ran\n{script}")
        command = [str(VERDICT), str(self.build), *flags]
        done = subprocess.run(command, capture_output=True, text=True, env=self.environment, start_new_session=True)
        self.assertNotIn("Traceback", done.stderr)
        self.output = done.stdout
        return done.returncode, ran.read_text()

    def test_only_what_has_not_passed_runs_again(self) -> None:
        self.assertEqual(self.judge(u="exit 1"), (1, "tu"))
        self.assertEqual(self.judge("--resume", "-R", "t"), (0, ""))
        self.assertEqual(self.judge("--resume", "-R", "t|u"), (0, "u"))
        self.assertIn("; 1 had passed before", self.output)
        self.assertNotEqual(self.judge("--resume", "-R", "neither")[0], 0)

    def test_a_failure_voids_an_earlier_pass(self) -> None:
        self.assertEqual(self.judge(), (0, "tu"))
        self.assertEqual(self.judge(u="echo '2/2 Test #2: u ...   Passed  0.1 sec'; exit 1"), (1, "tu"))
        self.assertEqual(self.judge("--resume"), (0, "u"))

    def test_a_skip_is_no_pass(self) -> None:
        self.assertEqual(self.judge(t=reports("<skipped message='no O_DIRECT here'/>"), u="exit 77"), (0, "tu"))
        self.assertEqual(self.judge("--resume"), (0, "tu"))

    def test_a_killed_run_keeps_its_passes(self) -> None:
        # The session that judge() starts has the number of tools/verdict's process group.
        kill = 'until [ "$(ls Testing/passes)" ]; do sleep 0.05; done; kill -KILL -$(cut -d " " -f 6 /proc/$PPID/stat)'
        self.assertEqual(self.judge(u=kill), (-signal.SIGKILL, "tu"))
        self.assertEqual(self.judge("--resume"), (0, "u"))

    def test_a_run_over_its_budget_fails_until_a_whole_run_fits(self) -> None:
        self.assertEqual(self.judge("--budget=0"), (1, "tu"))
        self.assertIn("FAILED: over budget:\n   this run took", self.output)
        self.assertEqual(self.judge("--budget=0", "--resume"), (1, ""))
        self.assertEqual(self.judge("--budget=1000"), (0, "tu"))


if __name__ == "__main__":
    unittest.main()
