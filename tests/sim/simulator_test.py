#!/usr/bin/env python3
"""Tests of the simulator itself. Usage: simulator_test.py PROGRAMS [unittest's arguments]"""

import dataclasses
import fnmatch
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

import launch

PROGRAMS = pathlib.Path(sys.argv.pop(1)).resolve()
LIBRARY = launch.find_library(PROGRAMS)
CASES = launch.HERE / "selftest"
SEED = int(os.environ.get("SHOAL_SEED", "1"))


def symbols(which: str, *files: pathlib.Path | str) -> set[str]:
    return set(subprocess.check_output(["nm", "--dynamic", "--just-symbols", which, *files], text=True).split())


class Simulator(unittest.TestCase):
    def scenario(self, source: str) -> launch.Scenario:
        script = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "scenario.py")
        script.write_text(f"import os, signal, subprocess, threading, time\n{source}")
        return launch.Scenario(script, [], SEED, LIBRARY)

    def expect_repeatable_success(self, scenario: launch.Scenario) -> None:
        first, second = (launch.run(scenario, core=core) for core in (0, 1))
        self.assertEqual(first.status, 0, first.output + first.problem)
        if (first.hash, first.log) != (second.hash, second.log):
            self.fail(f"two runs differ; in two more, {launch.run_twice(scenario)[1]}")

    def test_kernel_cases_on_linux(self) -> None:
        done = subprocess.run([sys.executable, CASES / "kernel_cases.py"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_all_cases_in_the_simulator(self) -> None:
        for script in sorted(CASES.glob("*_cases.py")):
            with self.subTest(script.name):
                self.expect_repeatable_success(launch.Scenario(script, [], SEED, LIBRARY))

    def test_a_cluster_repeats(self) -> None:
        words = [str(PROGRAMS), "primary/lock/missing/stopped", "snapshots"]
        environment = {"SHOAL_LIBRARY": str(launch.find_client_library(PROGRAMS))}
        self.expect_repeatable_success(launch.Scenario(launch.HERE / "matrix_cell.py", words, 1, LIBRARY, environment))

    def test_every_import_is_replaced_or_classified(self) -> None:
        programs = [PROGRAMS / name for name in ("shoal", "shoal-metaserver", "shoal-chunkserver")]
        leveldb = re.findall(r"/\S+/libleveldb\S+", subprocess.check_output(["ldd", programs[1]], text=True))
        imported = symbols("--undefined-only", *programs, launch.find_client_library(PROGRAMS), *leveldb)
        left = {name.partition("@")[0] for name in imported if "@GLIBC_" in name} - symbols("--defined-only", LIBRARY)
        self.assertIn("malloc", left)
        for pattern in re.sub("#.*", "", (CASES / "imports.txt").read_text()).split():
            left -= set(fnmatch.filter(left, pattern))
        self.assertFalse(left, "replace these in tests/sim/preload, or classify them in tests/sim/selftest/imports.txt")

    def test_the_seed_decides_the_schedule(self) -> None:
        scenario = self.scenario("for n in range(20): os.fork() or os._exit(os.write(1, b'%d ' % n))\ntime.sleep(1)")
        self.assertNotEqual(*(launch.run(dataclasses.replace(scenario, seed=seed)).output for seed in (1, 2)))

    def test_a_leak_is_named(self) -> None:
        scenario = self.scenario("time.sleep(5); print(open('/proc/sys/kernel/random/uuid').read())")
        self.assertRegex(launch.run_twice(scenario)[1], r"event \d+ differs:\n  5\.0.* control, .*: write 37 ")

    def test_logs_are_merged_by_time(self) -> None:
        source = "print('a'); time.sleep(1); subprocess.run('echo b >>x.log', shell=True); time.sleep(1); print('c')"
        self.assertRegex(launch.run(self.scenario(source)).log, r"^0\S+ scenario a\n1\S+ x b\n2\S+ scenario c\n$")

    def test_a_run_that_would_never_end(self) -> None:
        for source, problem, patience in (
            ("threading.Event().wait()", "deadlock", 20),
            ("time.sleep(10000)", "not finished after 7200", 20),
            ("signal.sigwait([signal.SIGUSR1])", "watchdog: thread 2 .* blocked in system call", 1),
            ("while True: pass", "watchdog: thread 2 .* computes", 1),
        ):
            run = launch.run(self.scenario(source), patience=patience)
            self.assertRegex(run.problem, problem)
            self.assertNotEqual(run.status, 0)


if __name__ == "__main__":
    unittest.main()
