#!/usr/bin/env python3
"""Tests the versions that tools/version prints in clones and source archives, and that dpkg sorts them correctly."""

import itertools
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest
from xml.etree import ElementTree

ROOT = pathlib.Path(__file__).resolve().parents[2]


def run(*command: object, date: str = "2030-01-31T12:00:00Z") -> str:
    environment = {"PATH": os.environ["PATH"], "GIT_COMMITTER_DATE": date, "GIT_CONFIG_NOSYSTEM": "1"}
    return subprocess.check_output([str(word) for word in command], env=environment, text=True).strip()


def version(root: pathlib.Path, *flags: str) -> str:
    return run(root / "tools/version", *flags)


class Version(unittest.TestCase):
    def setUp(self) -> None:
        self.place = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root = self.place / "sources"
        (self.root / "tools").mkdir(parents=True)
        shutil.copy(ROOT / "tools/version", self.root / "tools")
        shutil.copy(ROOT / ".gitattributes", self.root)
        if not (ROOT / ".git").exists() and "Format:" not in (ROOT / "tools/version").read_text():
            self.skipTest("these sources are an archive, whose commit is filled in")
        self.git("init", "--quiet")

    def git(self, *words: object, date: str = "2030-01-31T12:00:00Z") -> str:
        return run("git", "-C", self.root, "-c", "user.name=a", "-c", "user.email=a@b.invalid", *words, date=date)

    def commit(self, release: str, date: str = "2030-01-31T12:00:00Z") -> str:
        (self.root / "CMakeLists.txt").write_text(f"project(shoal VERSION {release} LANGUAGES CXX)\n")
        self.git("add", ".")
        self.git("commit", "--quiet", "--allow-empty", "-m", release, date=date)
        return self.git("rev-parse", "HEAD")[:7]

    def copies(self, name: str) -> list[pathlib.Path]:
        """Returns the repository, a shallow clone of it, and an archive of it that is unpacked in that clone."""
        shallow = self.place / name
        self.git("clone", "--quiet", "--depth", "1", f"file://{self.root}", shallow)
        self.git("archive", "--prefix", "unpacked/", "--output", self.place / "archive.tar", "HEAD")
        run("tar", "-xmf", self.place / "archive.tar", "-C", shallow)
        return [self.root, shallow, shallow / "unpacked"]

    def test_only_the_tagged_commit_is_the_release(self) -> None:
        self.commit("1.2.3")
        self.git("tag", "-a", "-m", "release", "v1.2.3")
        for copy in self.copies("release"):
            self.assertEqual([version(copy), version(copy, "--package")], ["1.2.3", "1.2.3"], copy)
        commit = self.commit("1.2.3")
        self.git("tag", "v1.2.30")
        for copy in self.copies("later"):
            self.assertEqual(version(copy), f"1.2.3+g{commit}")
            self.assertEqual(version(copy, "--package"), f"1.2.3+20300131120000.g{commit}")
            self.assertEqual(version(copy, "--release"), "1.2.3")

    def test_sources_without_history_have_the_number(self) -> None:
        self.commit("1.2.3")
        shutil.rmtree(self.root / ".git")
        self.assertEqual(version(self.root), "1.2.3")

    def test_a_clone_that_git_cannot_read_is_no_release(self) -> None:
        self.commit("1.2.3")
        shutil.rmtree(self.root / ".git/objects")
        self.assertEqual([version(self.root), version(self.root, "--release")], ["1.2.3+0.unknown", "1.2.3"])

    def test_packages_sort_upward(self) -> None:
        versions = []
        for day, (release, tagged) in enumerate([("1.2.3", True), ("1.2.3", False), ("1.2.3", False), ("1.2.4", True)]):
            self.commit(release, f"2030-02-0{day + 1}T00:00:00Z")
            if tagged:
                self.git("tag", f"v{release}")
            versions.append(version(self.root, "--package"))
        for older, newer in itertools.pairwise(versions):
            self.assertEqual(subprocess.call(["dpkg", "--compare-versions", older, "lt", newer]), 0, versions)

    def test_the_jar_has_the_number_of_the_release(self) -> None:
        pom = ElementTree.parse(ROOT / "client/java/pom.xml")
        self.assertEqual(pom.findtext("{*}version"), version(ROOT, "--release"))

    def test_the_chart_has_the_wire_version(self) -> None:
        self.assertIn(f'wireVersion: "{version(ROOT, "--wire")}"', (ROOT / "client/csi/chart/Chart.yaml").read_text())


if __name__ == "__main__":
    unittest.main()
