"""Tests `shoal mirror` between two clusters, after lost or corrupt chunks and users' mistakes."""

import json
import re
import time
import unittest
from typing import Any

from back_site import state_of
from support.cluster_site import MIB, Site, content, write
from support.environment import needs_root
from support.wait import await_that


@needs_root
class Mirror(unittest.TestCase):
    def setUp(self) -> None:
        self.first, self.second = (self.enterContext(Site(1)) for _ in range(2))
        self.source, self.target = self.first.new_mount() / "data", self.second.new_mount() / "data"
        self.source.mkdir()

    def words(self, back: bool = False) -> list[str]:
        other = self.first if back else self.second
        address = re.findall(r"^meta = (.*)", (other.folder / "shoal.conf").read_text(), re.M)[0]
        return ["mirror", "shoal:/data", f"shoal://{address}/data", "--target-key", str(other.folder / "cluster.key")]

    def mirror(self, *flags: str, back: bool = False) -> Any:
        answer = json.loads((self.second if back else self.first).run(*self.words(back), *flags, "--json"))
        self.assertEqual(state_of(self.source), state_of(self.target))
        return answer

    def rounds(self) -> list[str]:
        return sorted(path.name for path in (self.target / ".snapshots").iterdir())

    def lose(self, site: Site, path: str, index: int = 0) -> None:
        chunk = site.chunks(path)[index]
        site.stop("chunkserver-1")
        site.file_of(chunk, chunk["replicas"][0]).unlink()
        site.start("chunkserver-1")
        self.await_lost(site, path)

    def await_lost(self, site: Site, path: str) -> None:
        await_that("the loss is known", lambda: site.ask("fsck", path)["files_by_state"]["lost"] > 0)

    def test_a_lost_chunk_is_sent_again(self) -> None:
        write(self.source / "whole", content(MIB))
        for offset in (0, 64 * MIB):
            write(self.source / "file", content(2 * MIB, offset), offset)
        self.mirror()
        self.lose(self.second, "shoal:/data/file", 1)
        self.assertEqual(self.mirror()["sent_bytes"], 2 * MIB)
        self.assertTrue(self.second.read("shoal:/data/file") == self.first.read("shoal:/data/file"))
        self.lose(self.first, "shoal:/data/file")
        self.assertEqual(self.mirror("--overwrite", back=True)["sent_bytes"], 2 * MIB)
        self.assertTrue(self.first.read("shoal:/data/file") == self.second.read("shoal:/data/file"))

    def test_rot_that_a_changed_chunk_has_taken_over(self) -> None:
        write(self.source / "file", content(3 * MIB))
        self.mirror()
        chunk = self.second.chunks("shoal:/data/file")[0]
        write(self.second.file_of(chunk, chunk["replicas"][0]), b"rotten", 2_000_000)
        write(self.source / "file", b"new")
        self.first.shoal(*self.words())
        # Reading the file makes the target cluster detect the corruption, if it is still there.
        if self.second.shoal("cp", "shoal:/data/file", str(self.second.top / "read")).returncode:
            self.await_lost(self.second, "shoal:/data/file")
        self.mirror()
        self.assertTrue(self.second.read("shoal:/data/file") == self.first.read("shoal:/data/file"))

    def test_a_loss_that_only_the_last_copy_has(self) -> None:
        write(self.source / "file", content(2 * MIB))
        self.mirror()
        self.lose(self.second, "shoal:/data/file")
        write(self.source / "bad", content(2 * MIB))
        self.lose(self.first, "shoal:/data/bad")
        self.assertIn("-incomplete", self.first.shoal(*self.words()).stdout)
        (self.source / "bad").unlink()
        write(self.source / "file", b"new")
        self.mirror()

    def test_failing_back_keeps_a_round_that_was_just_replaced(self) -> None:
        # On a slow machine, retry with a longer --keep, until the last two mirror runs finish within it.
        for keep in (3, 10, 30):
            good = self.mirror("--overwrite")["snapshot"]
            time.sleep(keep)  # make the snapshot older than --keep, which must count from its replacement
            write(self.source / "file", b"%d" % keep)
            replaced = time.monotonic()
            self.mirror()
            self.mirror("--keep", f"{keep}s", "--overwrite", back=True)
            if time.monotonic() - replaced < keep:
                break
        self.assertIn(good, self.rounds())

    def test_earlier_rounds_stay_for_a_time(self) -> None:
        write(self.source / "file", b"precious")
        good = self.mirror()["snapshot"]
        (self.source / "file").unlink()
        later = [self.mirror()["snapshot"] for _ in range(3)]
        self.assertEqual(self.rounds(), [good, *later])
        self.assertEqual((self.target / ".snapshots" / good / "file").read_bytes(), b"precious")
        self.mirror("--overwrite", back=True)
        self.mirror("--overwrite")
        self.assertIn(good, self.rounds())
        await_that("it expires", lambda: self.mirror("--keep", "1s") and good not in self.rounds())
        self.assertEqual(self.first.shoal(*self.words(), "--keep", "soon").returncode, 2)

    def test_an_unreadable_file_is_named_and_the_rest_arrives(self) -> None:
        write(self.source / "bad", b"old")
        whole = self.mirror()["snapshot"]
        write(self.source / "bad", content(2 * MIB))
        self.lose(self.first, "shoal:/data/bad")
        for name in ("a", "z"):
            write(self.source / name, b"arrives")
            done = self.first.shoal(*self.words(), "--keep", "0")
            self.assertEqual(done.returncode, 1)
            self.assertIn("cannot read shoal:/data/bad:", done.stdout)
            kept, newest = self.rounds()
            self.assertEqual((kept, newest[-11:]), (whole, "-incomplete"))
            last = self.target / ".snapshots" / newest
            self.assertEqual([(last / one).read_bytes() for one in (name, "bad")], [b"arrives", b"old"])
        (self.source / "bad").unlink()
        self.assertEqual([self.mirror("--keep", "0")["snapshot"]], self.rounds())

    def test_failing_back_refuses_before_it_changes_anything(self) -> None:
        (self.source / "old").mkdir()
        write(self.source / "old/file", b"text")
        self.first.run("snapshot", "create", self.source / "old", "own")
        self.mirror()
        (self.target / "old").rename(self.target / "new")
        before = state_of(self.source)
        done = self.second.shoal(*self.words(back=True), "--overwrite")
        self.assertIn("data/old has snapshots of its own", done.stdout)
        self.assertEqual((done.returncode, state_of(self.source)), (1, before))
        (self.source / "old").rename(self.source / "new")
        self.mirror("--overwrite", back=True)
        self.assertEqual((self.source / "new/.snapshots/own/file").read_bytes(), b"text")

    def test_clones_are_sent_once(self) -> None:
        (self.source / "images").mkdir()
        write(self.source / "images/base", content(3 * MIB))
        for number in range(5):
            self.first.run("clone", self.source / "images/base", self.source / str(number))
        self.assertEqual(self.mirror()["sent_bytes"], 3 * MIB)
        self.first.run("clone", self.source / "3", self.source / "later")
        self.assertEqual(self.mirror()["sent_bytes"], 0)

    def test_clones_that_replace_files_are_sent_once(self) -> None:
        for number in range(3):
            write(self.source / str(number), content(MIB, number))
        self.mirror()
        write(self.source / "base", content(MIB, "base"))
        for number in range(3):
            (self.source / str(number)).unlink()
            self.first.run("clone", self.source / "base", self.source / str(number))
        self.assertEqual(self.mirror()["sent_bytes"], MIB)
        write(self.source / "1", b"new")
        self.assertEqual(self.mirror()["sent_bytes"], 4096)

    def test_rot_that_only_the_round_finds_at_the_source(self) -> None:
        for name in ("bad", "good"):
            write(self.source / name, content(2 * MIB, name))
        (self.source / "link").hardlink_to(self.source / "bad")
        self.first.run("sync", self.source)
        chunk = self.first.chunks("shoal:/data/bad")[0]
        write(self.first.file_of(chunk, chunk["replicas"][0]), b"rotten", 1_000_000)
        done = self.first.shoal(*self.words())
        self.assertRegex(done.stdout, "cannot read shoal:/data/(bad|link):")
        self.assertEqual((done.returncode, [path.name for path in self.target.iterdir()]), (1, ["good"]))

    def test_the_manuals_way_back_from_an_emptied_source(self) -> None:
        write(self.source / "file", b"precious")
        good = self.mirror()["snapshot"]
        (self.source / "file").unlink()
        self.mirror()
        _, _, target, _, key = self.words()
        self.assertIn(good, self.first.run("snapshot", "list", target, "--key", key))
        self.first.run("restore", target, "--from", good, "--key", key)
        self.mirror("--overwrite", back=True)
        self.assertEqual((self.source / "file").read_bytes(), b"precious")
