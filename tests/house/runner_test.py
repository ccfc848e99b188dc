"""Tests the modules of tests/runner, with shell scripts in place of real tests."""

import contextlib
import io
import os
import pathlib
import random
import socket
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.dont_write_bytecode = True
sys.path.insert(0, str(TESTS))
from runner import isolate, needs, prepare, search, table, trials  # noqa: E402


class Table(unittest.TestCase):
    def test_a_tier_over_its_budget_is_named(self) -> None:
        def rows(seconds: int) -> list[table.Row]:
            return [table.Row("a", {"default": seconds, "full": seconds}, traits=("alone",))]

        self.assertEqual(table.overdrafts(rows(600)), [])
        (found,) = table.overdrafts(rows(601))
        self.assertIn("'default' takes 601 s", found)

    def test_a_test_that_waits_costs_less_than_one_that_computes(self) -> None:
        costs = [table.duration("full", [table.Row("a", {"full": 100}, load)]) for load in (5, 100)]
        self.assertEqual(costs, [10, 50])

    def test_recording_changes_only_the_numbers_of_that_tier(self) -> None:
        with tempfile.NamedTemporaryFile("w") as file:
            path = pathlib.Path(file.name)
            path.write_text("# head\na 1 2 3 fuse,disk -k 'x or y'\nb - - 50 -\n")
            table.record("full", {"a": (20, 15), "b": (9, 9)}, path)
            a, b = table.read(path).values()
            self.assertTrue(path.read_text().startswith("# head\n"))
        self.assertEqual((a.seconds, a.load, a.traits), ({"default": 1, "full": 20}, 75, ("fuse", "disk")))
        self.assertEqual((a.arguments("default"), a.arguments("full"), b.seconds), (["-k", "x or y"], [], {}))

    def test_the_search_names_only_tests_that_exist(self) -> None:
        self.assertLessEqual({*trials.MODELS, *(row for row, _ in trials.STORMS)}, {*table.read()})


class Skips(unittest.TestCase):
    def announce(self, ci: str) -> tuple[int, str]:
        tests = {name: prepare.Command([], []) for name in ("mount_test", "base_test")}
        absent = {"fuse": needs.Need("a device", "get one", lambda: False)}
        with (
            mock.patch.object(prepare, "selected", return_value=tests),
            mock.patch.dict(needs.NEEDS, absent),
            mock.patch.dict(os.environ, CI=ci),
            contextlib.redirect_stdout(io.StringIO()) as output,
        ):
            return prepare.main(pathlib.Path(), []), output.getvalue()

    def test_they_are_announced_with_their_remedy(self) -> None:
        status, output = self.announce(ci="")
        self.assertEqual(status, 0)
        self.assertIn("1 of 2 tests will be skipped. Each needs a device: get one\n   mount_test\n", output)

    def test_they_fail_ci(self) -> None:
        self.assertEqual(self.announce(ci="1")[0], 1)


def isolated(script: str, results: str = "") -> subprocess.CompletedProcess[str]:
    command = [sys.executable, isolate.__file__, "a_test", "sh", "-c", script]
    return subprocess.run(command, env={**os.environ, "SHOAL_RESULTS": results}, capture_output=True, text=True)


class Isolation(unittest.TestCase):
    def test_a_crash_is_named_and_its_logs_are_kept(self) -> None:
        with tempfile.TemporaryDirectory() as results:
            done = isolated('mkdir "$TMPDIR/log"; echo last words >"$TMPDIR/log/a.log"; kill -SEGV $$', results)
            self.assertEqual(pathlib.Path(results, "log/a.log").read_text(), "last words\n")
        self.assertEqual(done.returncode, 139)
        self.assertIn("ended by SIGSEGV\n", done.stdout)

    def test_its_files_are_removed(self) -> None:
        self.assertFalse(os.path.exists(isolated('touch "$TMPDIR/a" && echo "$TMPDIR"').stdout.strip() or "/"))

    @unittest.skipUnless(isolate.namespaces(table.Row("")), "needs namespaces")
    def test_it_shares_no_ports_and_leaves_no_processes(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as ours:
            listen = f"import socket; socket.create_server({ours.getsockname()})"
            # If `sleep` survived, it would keep the output pipe open, and this call would hang.
            done = isolated(f'sleep 1000 & {sys.executable} -c "{listen}"')
        self.assertEqual(done.returncode, 0, done.stderr)


class Search(unittest.TestCase):
    def run_once(self, script: str, seconds: float = 600) -> str:
        def draw(_: trials.Draw) -> trials.Trial:
            run.kinds["toys"] = run.kinds["toys"]._replace(share=0)
            return trials.Trial("toy", 7, ["sh", "-c", script], "toy --seed 7")

        run = search.Search({"toys": trials.Kind(draw, 1, 0)}, seconds, random.Random(1))
        with tempfile.TemporaryDirectory() as logs, mock.patch.object(search, "LOGS", pathlib.Path(logs)):
            run.work(0)
        return run.summary()

    def test_a_finding_says_how_to_repeat_it(self) -> None:
        self.assertIn("repeat with: toy --seed 7\n== 1 trials, 1 findings", self.run_once("exit 1"))
        self.assertIn("repeat with: toy crash-1\n", self.run_once("echo repeat: toy crash-1; exit 1"))
        self.assertIn("1 trials, 0 findings", self.run_once("true"))

    def test_it_stops_on_time_and_counts_no_trial_that_was_cut_off(self) -> None:
        self.assertIn("0 trials, 0 findings", self.run_once("sleep 1000", seconds=0.5))


if __name__ == "__main__":
    unittest.main()
