#!/usr/bin/env python3
"""Tests how tools/tidy treats changed and broken sources, in a small repository and with a fake clang-tidy."""

import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

TIDY = pathlib.Path(__file__).resolve().parents[2] / "tools/tidy"

# A fake clang-tidy. Like the real one, it prints a fatal error like any other error, and reports no warnings after an
# error.
STAND_IN = f"#!{sys.executable} -S" + r"""
import pathlib, re, sys
unit = pathlib.Path(sys.argv[sys.argv.index("--") - 1])
root, seen, names, status = unit.parents[3], set(), set(), 0
def error(place, text):
    global status
    status = 1
    print(f"{place}error: {text} [clang-diagnostic-error]")
def read(path):
    seen.add(path)
    for number, line in enumerate(path.read_text().splitlines(), 1):
        place = f"{path}:{number}:1: "
        if include := re.match('#include "(.*)"', line):
            if not (root / include[1]).exists():
                error(place, f"'{include[1]}' file not found")
                sys.exit(1)
            if root / include[1] not in seen:
                read(root / include[1])
        elif line == "WRONG":
            error(place, "unknown type name")
        elif line == "NOWHERE":
            error("", "an error without a place")
        elif line == "CRASH":
            sys.exit(139)
        elif line == "MOVED" and not status:
            print(f"{place}warning: used after it was moved [bugprone-use-after-move]", flush=True)
        elif line.startswith("DEFINE"):
            if line in names:
                error(place, "redefinition")
            names.add(line)
read(unit)
sys.exit(status)
"""


class Tidy(unittest.TestCase):
    def tidy(self, unchanged: dict[str, str], changed: dict[str, str]) -> tuple[int, str]:
        with tempfile.TemporaryDirectory() as folder:
            root = pathlib.Path(folder)
            (root / "tools").mkdir()
            (root / "build").mkdir()
            shutil.copy(TIDY, root / "tools")
            files = {".gitignore": "build", "build/compile_commands.json": "[]", "clang-tidy": STAND_IN, **unchanged}
            for name, text in files.items():
                (root / name).write_text(text)
            (root / "clang-tidy").chmod(0o755)
            git = ["git", "-C", folder, "-c", "user.name=test", "-c", "user.email=test@shoal.invalid"]
            for command in ("init --quiet", "add .", "commit --quiet --no-gpg-sign --message base"):
                subprocess.run([*git, *command.split()], check=True)
            for name, text in changed.items():
                (root / name).write_text(text)
            tidy = [sys.executable, f"{root}/tools/tidy", f"{root}/clang-tidy", "HEAD"]
            done = subprocess.run(tidy, capture_output=True, text=True)
        self.assertEqual(done.stderr, "")
        return done.returncode, done.stdout

    def test_only_changed_lines_have_findings(self) -> None:
        status, output = self.tidy({"old.h": "MOVED\n"}, {"a.cc": '#include "old.h"\n', "b.cc": "FINE\n"})
        self.assertEqual(status, 0, output)

    def test_a_source_is_not_checked_if_only_its_comments_have_changed(self) -> None:
        old = {"a.cc": 'WRONG\nuse("//", 1);  // old\n'}
        self.assertEqual(self.tidy(old, {"a.cc": 'WRONG\nuse("//", 1);  // new\n'})[0], 0)
        self.assertEqual(self.tidy(old, {"a.cc": 'WRONG\nuse("//", 2);  // old\n'})[0], 1)

    def test_an_error_fails_and_hides_no_finding_of_other_sources(self) -> None:
        for unchanged, source, error in (
            ("WRONG\n", '#include "old.h"\n', "old.h:1:1: error: unknown type name"),
            ('#include "gone.h"\n', '#include "old.h"\n', "old.h:1:1: error: 'gone.h' file not found"),
            ("", '#include "gone.h"\n', "b.cc:1:1: error: 'gone.h' file not found"),
            ("", "NOWHERE\n", "error: an error without a place"),
        ):
            with self.subTest(error):
                status, output = self.tidy({"old.h": unchanged}, {"a.cc": "MOVED\n", "b.cc": source, "c.cc": "MOVED\n"})
                self.assertEqual(status, 1)
                for expected in (error, "b.cc: does not compile", "a.cc:1:1: warning", "c.cc:1:1: warning"):
                    self.assertIn(expected, output)

    def test_the_other_users_of_a_broken_header_are_named(self) -> None:
        status, output = self.tidy({"old.h": "WRONG\n"}, dict.fromkeys(("a.cc", "b.cc"), '#include "old.h"\n'))
        self.assertEqual(status, 1)
        self.assertIn("b.cc: not checked, since old.h does not compile", output)

    def test_sources_that_only_clash_are_checked_apart(self) -> None:
        headers = {"one.h": "DEFINE(x)\n", "other.h": "DEFINE(x)\n"}
        for first, second in (("DEFINE(x)\n", "DEFINE(x)\n"), ('#include "one.h"\n', '#include "other.h"\n')):
            with self.subTest(second):
                self.assertEqual(self.tidy(headers, {"a.cc": first, "b.cc": second})[0], 0)
                status, output = self.tidy(headers, {"a.cc": first, "b.cc": second + "MOVED\n", "c.cc": "MOVED\n"})
                self.assertEqual(status, 1)
                self.assertIn("clang-tidy: 2 findings", output)
                self.assertNotIn("error", output)

    def test_a_crash_fails_also_after_a_warning(self) -> None:
        status, output = self.tidy({"old.h": "MOVED\n"}, {"a.cc": '#include "old.h"\nCRASH\n'})
        self.assertEqual(status, 1)
        self.assertIn("clang-tidy failed on a.cc", output)


if __name__ == "__main__":
    unittest.main()
