"""Finds the files of the checkout on which a test's result depends, and hashes them.

Every file counts for every test, with these exceptions:
- A Python file in one of FOLDERS, or a C++ test's *_test.cc, counts only for the tests that use it. A test uses its own
  files, and whatever those import, include or name, directly or not.
- The manual counts only for the tests that read it.
- The files in NOTES count only for the tests in tests/house, which check the whole checkout.

The programs are hashed by their sources. Their binaries contain the commit's hash, and so change with each commit.
"""

import collections
import fnmatch
import hashlib
import os
import pathlib
import re
import subprocess
from collections.abc import Iterable, Mapping, Sequence

SOURCE = pathlib.Path(__file__).resolve().parents[2]
FOLDERS = tuple(f"tests/{name}/" for name in ("bench", "cluster", "fault", "house", "platforms", "sim"))
NOTES = (
    *(".ci/", ".github/", "CHANGELOG.md", "CONTRIBUTING.md", "tools/checked"),
    *("tests/platforms/kernel_cases", "tests/tiers"),  # a test's own row is hashed with its command
)
MANUAL = ("README.md", "docs/")

IMPORT = re.compile(r"(?:\bfrom\s+[\w.]+\s+)?\bimport\s+(?:\([^)]*\)|.*)")
NAMED = re.compile(r"\w+\.(?:cc|h|py|sh)\b|\w+_test\b")
PATTERN = re.compile(r"[*}]\w*\.py\b")  # a glob, or a name that the script composes
READS_MANUAL = re.compile(r"""["/]docs["/]|packaging/""")  # the packages contain the manual


class Inputs:
    """The files of a checkout that git does not ignore. There are none if `root` is not a git repository.

    `own` has each test's own files, relative to `root`: its script, or its C++ sources. A file is read when it is first
    needed, and only once.
    """

    def __init__(self, own: Mapping[str, Sequence[str]], root: pathlib.Path = SOURCE) -> None:
        self._root = root
        self.all = frozenset(_listed(root))
        self._hashes: dict[str, str] = {}
        self._mentions: dict[str, tuple[set[str], bool]] = {}
        self._scripts = {path for path in self.all if path.startswith(FOLDERS) and path.endswith(".py")}
        private = {path for path in self._scripts if not path.endswith("/conftest.py")}
        private |= {path for paths in own.values() for path in paths if path.endswith("_test.cc")}
        self._manual = {path for path in self.all if path.startswith(MANUAL)}
        self._shared = {path for path in self.all - private - self._manual if not path.startswith(NOTES)}
        self._by_name: dict[str, set[str]] = collections.defaultdict(set)
        for name, paths in own.items():
            self._by_name[name] |= self.all.intersection(paths)
        for file in map(pathlib.PurePath, self.all):
            if file.parts[0] == "tests" and file.parts[1] != "runner":  # the runner names tests, but uses none
                self._by_name[f"{file.parent.name}.py" if file.name == "__init__.py" else file.name].add(str(file))
                if file.suffix == ".cc":  # who includes a header uses its source too
                    self._by_name[f"{file.stem}.h"].add(str(file))

    def of(self, own: Iterable[str]) -> frozenset[str]:
        """Returns the files that count for a test with these own files."""
        used = set(self.all.intersection(own))
        if any(path.startswith("tests/house/") for path in used):
            return self.all
        # A shell script may run others under any name, so assume that one of those reads the manual.
        reads_manual = any(not path.endswith((".cc", ".py")) for path in used)
        for path in (queue := [*used]):
            mentioned, reads = self._mentions_of(path)
            reads_manual |= reads
            queue += mentioned - used
            used |= mentioned
        return frozenset(self._shared | used | (self._manual if reads_manual else set()))

    def digest(self, paths: Iterable[str]) -> str:
        return hashlib.sha256("".join(map(self._hash_of, sorted(paths))).encode()).hexdigest()

    def changed_since(self, when: float, paths: Iterable[str]) -> list[str]:
        """Returns those of `paths` that were written or removed after the time `when`."""

        def has_changed(path: str) -> bool:
            try:
                return os.stat(f"{self._root}/{path}").st_mtime > when
            except FileNotFoundError:
                return True

        return sorted(filter(has_changed, paths))

    def _hash_of(self, path: str) -> str:
        if path not in self._hashes:
            file = self._root / path
            head = os.fsencode(f"{path} {file.stat().st_mode & 0o100}\0")
            self._hashes[path] = hashlib.sha256(head + file.read_bytes()).hexdigest()
        return self._hashes[path]

    def _mentions_of(self, path: str) -> tuple[set[str], bool]:
        """Returns the files that `path` may use directly, and whether it reads the manual. Comments count too."""
        if path not in self._mentions:
            text = (self._root / path).read_text(errors="replace")
            names = NAMED.findall(text) + [f"{word}.py" for word in re.findall(r"\w+", " ".join(IMPORT.findall(text)))]
            files = {file for name in names for file in self._by_name.get(name, ())}
            for pattern in PATTERN.findall(text):
                files.update(fnmatch.filter(self._scripts, "*" + pattern[1:]))
            self._mentions[path] = files, bool(READS_MANUAL.search(text))
        return self._mentions[path]


def _listed(root: pathlib.Path) -> list[str]:
    if not (root / ".git").exists():
        return []
    command = ["git", "-C", str(root), "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    paths = os.fsdecode(subprocess.run(command, stdout=subprocess.PIPE).stdout).split("\0")
    return [path for path in paths if (root / path).is_file()]
