"""Tests what voids a recorded pass, and how `tools/test release` and its tag rely on passes, in a toy checkout."""

import contextlib
import io
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import unittest
from unittest import mock

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from runner import passes, release  # noqa: E402
from runner.inputs import Inputs  # noqa: E402

FILES = {
    ".gitignore": "/build/",
    "CHANGELOG.md": "",
    "client/engine.cc": "",
    "docs/install.md": "",
    "tests/cluster/a.py": "from helper import (\n    one,\n)",
    "tests/cluster/b.py": 'DOCS = TOP / "docs"\nrun("c_test")',
    "tests/cluster/c_test.cc": "",
    "tests/cluster/helper.py": 'run("deep.py")',
    "tests/fault/deep.py": "",
    "tests/house/rules.py": "",
    "tests/sim/d.py": 'HERE.glob("scripted/*_cases.py")',
    "tests/sim/scripted/some_cases.py": "",
    "tests/support/wait.py": "",
}
OWN = {
    "a": ["tests/cluster/a.py"],
    "b": ["tests/cluster/b.py"],
    "c_test": ["tests/cluster/c_test.cc"],
    "d": ["tests/sim/d.py"],
    "house": ["tests/house/rules.py"],
}


class Checkout(unittest.TestCase):
    def setUp(self) -> None:
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, GIT_CONFIG_GLOBAL="/dev/null", SHOAL_SEED="1"))
        self.output = self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        for path, text in FILES.items():
            self.append(path, text)
        self.git("init", "--quiet")
        self.git("config", "user.name", "A Tester")
        self.git("config", "user.email", "tester@example.com")
        self.commit()

    def append(self, path: str, text: str = "\n") -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        with open(self.root / path, "a") as file:
            file.write(text)

    def git(self, *arguments: str) -> None:
        subprocess.run(["git", "-C", self.root, *arguments], check=True, capture_output=True)

    def commit(self) -> None:
        self.git("add", ".")
        self.git("commit", "--quiet", "--allow-empty", "--message", "Change")


class Passes(Checkout):
    def declared(self, how: str = "") -> passes.Passes:
        os.environ[passes.BEGAN] = str(time.time())
        inputs = Inputs(OWN, self.root)
        found = passes.Passes(self.root / "build", inputs)
        for name, own in OWN.items():
            found.declare(name, inputs.of(own), [how])
        return found

    def pass_all(self) -> None:
        recorded = self.declared()
        for name in OWN:
            recorded.record(name)

    def missing(self, how: str = "") -> set[str]:
        recorded = self.declared(how)
        return {name for name in OWN if not recorded.has(name)}

    def test_a_change_voids_the_passes_of_the_tests_that_use_the_file(self) -> None:
        for path, voided in {
            "client/engine.cc": {*OWN},
            "client/untracked.cc": {*OWN},
            "tests/support/wait.py": {*OWN},
            "tests/cluster/a.py": {"a", "house"},
            "tests/cluster/helper.py": {"a", "house"},
            "tests/fault/deep.py": {"a", "house"},
            "tests/cluster/c_test.cc": {"b", "c_test", "house"},
            "tests/sim/scripted/new_cases.py": {"d", "house"},
            "docs/install.md": {"b", "house"},
            "CHANGELOG.md": {"house"},
            "build/ignored": set(),
        }.items():
            with self.subTest(path):
                self.pass_all()
                self.append(path)
                self.assertEqual(self.missing(), voided)

    def test_a_commit_voids_none(self) -> None:
        self.append("client/new.cc")
        self.pass_all()
        self.commit()
        self.assertEqual(self.missing(), set())

    def test_another_command_seed_filter_tier_or_build_has_its_own(self) -> None:
        self.pass_all()
        self.assertEqual(self.missing("--flag"), {*OWN})
        for name in "SHOAL_SEED", "GTEST_FILTER", "SHOAL_TIER":
            with self.subTest(name), mock.patch.dict(os.environ, {name: "2"}):
                self.assertEqual(self.missing(), {*OWN})
        self.append("build/CMakeCache.txt", "CMAKE_CXX_FLAGS:STRING=-O0\n")
        self.assertEqual(self.missing(), {*OWN})

    def test_none_is_recorded_for_a_file_that_is_newer_than_the_build(self) -> None:
        recorded = self.declared()
        os.utime(self.root / "tests/cluster/helper.py", (0, time.time() + 1))
        for name in OWN:
            recorded.record(name)
        self.assertEqual(self.missing(), {"a", "house"})
        self.assertEqual(self.output.getvalue().count("helper.py has changed during this run"), 1)


class Release(Checkout):
    STEPS = ("sh -c 'echo one >>build/ran; test ! -e build/broken'", "sh -c 'echo two$GTEST_FILTER $CI >>build/ran'")

    def ran(self) -> list[str]:
        return (self.root / "build/ran").read_text().splitlines()

    def test_it_goes_on_after_a_failure_and_then_runs_only_what_is_missing(self) -> None:
        os.environ["GTEST_FILTER"] = "Few.*"
        self.append("build/broken")
        self.assertFalse(release.run(self.STEPS, self.root))
        (self.root / "build/broken").unlink()
        self.assertTrue(release.run(self.STEPS, self.root))
        self.assertTrue(release.run(self.STEPS, self.root))
        self.assertEqual(self.ran(), ["one", "two 1", "one"])
        self.append("CHANGELOG.md")
        self.assertTrue(release.run(self.STEPS, self.root))
        self.assertEqual(self.ran()[3:], ["one", "two 1"])

    def test_a_step_with_its_own_passes_is_always_asked(self) -> None:
        for _ in range(2):
            self.assertTrue(release.run(["sh -c 'echo one >>build/ran' --resume"], self.root))
        self.assertEqual(self.ran(), ["one", "one"])

    def test_a_change_during_the_checks_fails_them(self) -> None:
        self.assertFalse(release.run(["touch --date tomorrow client/engine.cc"], self.root))

    def test_a_tag_needs_all_passes_and_a_clean_checkout(self) -> None:
        self.append("build/broken")
        self.assertFalse(release.tag("v1.0.0", self.STEPS, self.root))
        self.assertFalse(release.is_attested("v1.0.0", self.root))
        (self.root / "build/broken").unlink()
        self.append("client/engine.cc")
        self.assertRaisesRegex(SystemExit, "Commit or stash", release.tag, "v1.0.0", self.STEPS, self.root)
        self.commit()
        self.assertTrue(release.tag("v1.0.0", self.STEPS, self.root))
        self.assertTrue(release.is_attested("v1.0.0", self.root))

    def test_a_tag_that_was_made_by_hand_or_moved_is_refused(self) -> None:
        self.assertTrue(release.tag("v1.0.0", [], self.root))
        message = release.git(self.root, "for-each-ref", "--format=%(contents)", "refs/tags/v1.0.0")
        self.append("client/engine.cc")
        self.commit()
        self.git("tag", "v1.0.1")
        self.git("tag", "--message", message, "v1.0.2")
        self.assertEqual([release.is_attested(name, self.root) for name in ("v1.0.1", "v1.0.2")], [False, False])


if __name__ == "__main__":
    unittest.main()
