"""Tests `shoal policy`, and the metaserver's background sweep that converts chunks to match their policies."""

import json
import os
import pathlib
import subprocess
import time
import unittest
from typing import Any

from support.cluster_site import DATA_OFFSET, MIB, Site, content, write
from support.environment import long_only, runs_long_part
from support.wait import await_that

DATA = content(MIB + 12345)


def waits(site: Site, *path: object) -> list[str]:
    return [wait["reason"] for wait in site.ask("policy", "show", *path)["policies"]["waits"]]


class SixMachines(unittest.TestCase):
    """Keeps the default of ten minutes between the metaserver's sweeps for chunks to convert. So these tests also show
    that a policy command starts a sweep at once."""

    site: Site
    mount: pathlib.Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = cls.enterClassContext(Site(6))
        cls.mount = cls.site.new_mount()

    def setUp(self) -> None:
        self.top = self.mount / self.id().rpartition(".")[2]
        self.top.mkdir()
        self.file = self.top / "file"
        self.file.write_bytes(DATA)

    def set(self, path: object, flags: str) -> str:
        return self.site.run("policy", "set", path, *flags.split())

    def show(self, *path: object) -> Any:
        return self.site.ask("policy", "show", *path)

    def codes(self, *paths: object) -> list[str | None]:
        return [self.show(path)["policy"]["code"] for path in paths]

    def assert_fails(self, exit_code: int, words: str, *command: object) -> None:
        done = self.site.command(command, 120)
        self.assertIn(words, done.stderr, command)
        self.assertEqual(done.returncode, exit_code, command)

    def test_forecast_coding_and_back(self) -> None:
        (self.top / "small").write_bytes(b"small")
        forecast = json.loads(self.set(self.top, "--code 4+2 --recursive --dry-run --json"))["forecast"]
        self.assertEqual((forecast["failures_survived"], forecast["failures_survived_after"]), (2, 2))
        self.assertAlmostEqual(forecast["disk_bytes_after"] / len(DATA), 1.6, delta=0.05)
        self.assertTrue(forecast["fits"])
        self.assertEqual(self.codes(self.top), [None])
        self.assertIn("shoal policy apply", self.set(self.top, "--code 4+2 --recursive --wait"))
        self.assertEqual(self.site.shapes(self.file), [""])

        before = self.show()["policies"]["saved_bytes"]
        done = json.loads(self.site.run("policy", "apply", self.top, "--wait", "--json").splitlines()[-1])
        saved = forecast["disk_bytes"] - forecast["disk_bytes_after"]
        self.assertEqual([done["policies"][key] for key in ("small_chunks", "saved_bytes")], [1, saved])
        self.assertEqual(self.show()["policies"]["saved_bytes"], before + saved)
        for flags, shape in ("--after 2d", "4+2"), ("--code 2+3", "2+3"), ("--code none", ""):
            self.set(self.top, flags + " --recursive --wait")
            self.assertEqual(self.site.shapes(self.file), [shape])
        self.assertEqual(self.site.read(f"shoal:/{self.top.name}/file"), DATA)

    def test_what_the_mount_still_buffers_counts(self) -> None:
        write(self.file, DATA)
        with open(self.top / "small", "wb", buffering=0) as small:
            small.write(b"small")
            # pass_fds keeps the file open in the child. Closing it there would make the mount flush the buffered bytes.
            done = subprocess.run([self.site.programs / "shoal", "policy", "set", self.top, "--code", "4+2",
                                   "--recursive", "--dry-run", "--json"], pass_fds=[small.fileno()],
                                  capture_output=True, check=True)
        self.assertEqual(json.loads(done.stdout)["forecast"]["policies"]["small_chunks"], 1)

    def test_a_write_ends_apply(self) -> None:
        self.site.code(self.file)
        write(self.file, b"new")
        self.assertEqual(self.show(self.file)["policies"]["hot_chunks"], 1)

    def test_inheritance(self) -> None:
        own, excluded = self.top / "own", self.top / "excluded"
        for folder, code in (own, "3+2"), (excluded, "none"):
            folder.mkdir()
            self.set(folder, f"--code {code}")
        self.set("shoal:/", "--code 4+2")
        files = [folder / "below/new" for folder in (self.top, own, excluded)]
        for file in files:
            file.parent.mkdir()
            write(file, b"")
        self.set("shoal:/", "--code none")
        self.assertEqual(self.codes(*files), ["4+2", "3+2", None])
        moved, linked = files[2].rename(own / "moved"), own / "linked"
        os.link(self.file, linked)
        self.assertEqual(self.codes(moved, linked, self.top), ["3+2", None, None])
        self.assertEqual(self.show(own)["other_files"], 1)
        self.set(own, "--recursive --wait")
        self.assertEqual(self.codes(linked), ["3+2"])

    def test_the_last_word_counts(self) -> None:
        deep = self.top.joinpath(*"d" * 200)
        deep.mkdir(parents=True)
        self.set(self.top, "--code 4+2 --recursive")
        self.set(deep, "--code none")
        await_that("all is marked", lambda: not self.show(deep)["policies"]["marking"])
        self.assertEqual(self.codes(deep.parent, deep), ["4+2", None])

    def test_wrong_input_changes_nothing(self) -> None:
        for flags, exit_code, words in [
            ("", 2, "say what to set"),
            ("--code 4", 2, "is not a code"),
            ("--code 4+0", 2, "is not a code"),
            ("--code 5+2", 1, "2, 3, 4, 6, 8"),
            ("--code 4+1", 1, "use --code 4+2"),
            ("--code 4+2 --copies 4 --dry-run", 1, "use --code 4+3"),
            ("--code 4+2 --after soon", 2, "is not a duration"),
            ("--code 4+2 --dry-run --wait", 2, "leave out --wait"),
            ("--copies 17", 1, "at most 16"),
            ("--after 1d", 1, "add --code"),
            ("--cold tape --copies 2", 1, "shoal class SERVER tape"),
        ]:
            self.assert_fails(exit_code, words, "policy", "set", self.file, *flags.split())
        self.assert_fails(2, "PATH", "policy", "set", "", "--code", "4+2", "--recursive")
        self.assert_fails(1, "does not exist", "policy", "apply", "shoal:/nothing")
        self.assertEqual((self.codes(self.file), self.show(self.file)["copies"]), ([None], 3))

    def test_more_copies_than_the_code_is_worth(self) -> None:
        self.site.code(self.file)
        self.assert_fails(1, "--copies 4 --code 4+3", "replicas", "set", 4, self.file)
        self.assertIn("1 coded chunk", self.site.run("replicas", "set", 4, self.top, "--recursive", "--wait"))
        await_that("it is thawed", lambda: len(self.site.chunks(self.file)[0]["replicas"]) == 4)
        self.assertEqual(waits(self.site, self.top), ["less_safe"])
        self.assertIn("runs as 3+3", self.set(self.file, "--copies 4 --code 4+3 --wait"))
        self.assertEqual(self.site.shapes(self.file), ["3+3"])

    def test_shared_chunks_get_no_less_safe(self) -> None:
        self.site.run("snapshot", "create", self.top, "kept")
        for name in "cloned", "alone":
            write(self.top / name, DATA)
        self.site.run("clone", self.top / "cloned", self.mount / "clone")
        self.set(self.top, "--code 4+1 --less-safe --recursive")
        self.assert_fails(1, "2 chunks waiting", "policy", "apply", self.top, "--wait")
        files = [self.top / name for name in ("file", "cloned", "alone")]
        self.assertEqual([self.site.shapes(file) for file in files], [[""], [""], ["4+1"]])
        self.site.code(self.top)
        self.assertEqual([self.site.shapes(file) for file in files], [["4+2"]] * 3)

    def test_an_open_file_waits(self) -> None:
        with self.file.open("rb+"):
            write(self.file, b"new")
            self.set(self.file, "--code 4+2 --after 0")
            await_that("it says so", lambda: waits(self.site, self.file) == ["open"])
            if runs_long_part(self, "apply --wait"):
                self.assert_fails(1, "open for writing", "policy", "apply", self.file, "--wait")
        await_that("it is coded", lambda: self.site.shapes(self.file) == ["4+2"], 120)

    def test_the_pace(self) -> None:
        self.site.run("rebalance", "set", "--rate", "2MiB/s")
        self.addCleanup(self.site.run, "rebalance", "set", "--rate", "64MiB/s")
        for name in "abcde":
            write(self.top / name, DATA)
        begin = time.monotonic()
        self.site.code(self.top)
        self.assertGreater(time.monotonic() - begin, 1)

    def test_pause_and_apply_outlast_a_restart(self) -> None:
        self.site.run("policy", "pause")
        self.addCleanup(self.site.run, "policy", "resume")
        self.set(self.top, "--code 4+2 --recursive")
        self.assert_fails(1, "shoal policy resume", "policy", "apply", self.top, "--wait")
        self.site.kill("metaserver")
        self.site.restart("metaserver")
        await_that("it is still paused", lambda: waits(self.site, self.top) == ["paused"])
        self.site.run("policy", "resume")
        await_that("it is coded", lambda: self.site.shapes(self.file) == ["4+2"])
        self.site.run("meta", "check")


class ChangingMachines(unittest.TestCase):
    def test_age_widening_and_narrowing(self) -> None:
        with Site(3, settings={"narrow-after": "1s", "policy-every": "500ms"}) as site:
            refusal = site.ask("policy", "set", "shoal:/", "--code", "4+2")["error"]
            self.assertIn("at least 4 machines", refusal["message"])
            site.add_server()
            site.await_well()
            site.run("policy", "set", "shoal:/", "--code", "4+2", "--after", "1s")
            site.put("shoal:/file", DATA)
            await_that("it is coded", lambda: site.shapes("shoal:/file") == ["2+2"])
            site.add_server()
            await_that("it is widened", lambda: site.shapes("shoal:/file") == ["3+2"])
            site.kill("chunkserver-1")
            await_that("it is narrowed", lambda: site.shapes("shoal:/file") == ["2+2"])
            site.run("drain", "chunkserver-2")
            await_that("it is thawed", lambda: site.shapes("shoal:/file") == [""])
            self.assertEqual(waits(site), ["too_few_machines"])
            self.assertEqual(site.read("shoal:/file"), DATA)

    def test_apply_moves_between_classes(self) -> None:
        with Site(2) as site:
            site.run("class", "chunkserver-1", "ssd")
            site.run("class", "chunkserver-2", "hdd")
            site.run("policy", "set", "shoal:/", "--copies", 1, "--hot", "ssd", "--cold", "hdd")
            site.put("shoal:/file", b"data")
            site.run("rebalance", "stop")
            self.assertIn("rebalance start", site.command(("policy", "apply", "shoal:/", "--wait"), 60).stderr)
            site.run("rebalance", "start")
            site.apply("shoal:/")
            self.assertEqual([one["name"] for one in site.chunks("shoal:/file")[0]["replicas"]], ["chunkserver-2"])


@long_only
class Faults(unittest.TestCase):
    def test_marking_goes_on_after_a_crash(self) -> None:
        with Site(4) as site:
            site.run("mkdir", "-p", "shoal:/a/b/c")
            site.put("shoal:/a/b/c/file", DATA)
            site.restart("metaserver", SHOAL_TEST_KILL_AT="copies:marked-some")
            site.shoal("policy", "set", "shoal:/a", "--code", "2+2", "--after", "0", "--recursive")
            await_that("it has crashed", lambda: not site.pid("metaserver"))
            site.restart("metaserver")
            await_that("it is coded", lambda: site.shapes("shoal:/a/b/c/file") == ["2+2"])

    def test_resume_goes_by_the_present_machines(self) -> None:
        with Site(5) as site:
            site.put("shoal:/file", DATA)
            site.code("shoal:/")
            before = site.chunks("shoal:/file")[0]["version"]
            site.run("policy", "pause")
            site.shoal("drain", "chunkserver-1")
            self.assertEqual(waits(site), ["paused"])
            site.run("undrain", "chunkserver-1")
            site.run("policy", "resume")
            site.apply("shoal:/")
            self.assertEqual(site.chunks("shoal:/file")[0]["version"], before)

    def test_a_hopeless_chunk_is_tried_ever_more_rarely(self) -> None:
        with Site(4, settings={"policy-every": "100ms"}) as site:
            for name in "bad", "good":
                site.put(f"shoal:/{name}", DATA)
            chunk = site.chunks("shoal:/bad")[0]
            for replica in chunk["replicas"]:
                write(site.file_of(chunk, replica), b"damaged on purpose", DATA_OFFSET)
            site.run("policy", "set", "shoal:/", "--code", "2+2", "--recursive")
            done = site.command(("policy", "apply", "shoal:/", "--wait"), 180)
            self.assertEqual(done.returncode, 1)
            self.assertIn("1 chunk waiting: the last attempt failed", done.stderr)
            self.assertEqual(site.shapes("shoal:/good"), ["2+2"])
            self.assertLess(site.log("metaserver").count("could not be converted"), 12)
