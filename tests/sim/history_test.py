#!/usr/bin/env python3
"""Tests the checks and plans of the simulator's random run: they must neither report false bugs nor miss real ones."""

import contextlib
import itertools
import json
import unittest

from history import plan, stamps
from history.census import Census
from history.draw import plan_of_seed
from history.feed_tree import DIRECTORY, FILE, FeedTree, Misfit, Node, Record
from history.model import SIZE, Backup, File, Model, only
from history.pieces import Piece
from history.runner import shrink


def block(stamp: int) -> bytes:
    return stamps.encode(stamp) * stamps.CELLS_PER_BLOCK


def replica(server: str, version: int, *content: int) -> Piece:
    return Piece(server, server, 0, 1, 1, version, dict(enumerate(map(block, content))))


def flip(census: Census, piece: Piece) -> Piece:
    damaged = b"!" + piece.blocks[0][1:]
    census.flipped.add(damaged)
    return piece._replace(blocks=piece.blocks | {0: damaged})


class CensusTest(unittest.TestCase):
    def test_a_stamp_goes_with_its_last_undamaged_copy(self) -> None:
        census, a, b = Census(), replica("a", 1, 1, 2), replica("b", 1, 1, 2)
        damaged = flip(census, a)
        self.assertEqual(census.note_fault([a, b], [damaged, b]), set())
        self.assertEqual(census.note_fault([damaged, b], [damaged]), {1})

    def test_a_lower_version_counts_unless_it_has_missed_a_write(self) -> None:
        old = replica("a", 1, 1, 2)
        self.assertEqual(Census().note_fault([old, replica("b", 2, 1, 2)], [old]), set())
        self.assertEqual(Census().note_fault([old, replica("b", 2, 1, 3)], [old]), {1, 3})

    def test_an_old_image_of_the_same_version_is_no_right_copy(self) -> None:
        census, image, b = Census(), replica("image", 1, 1, 2), replica("b", 1, 1, 3)
        self.assertEqual(census.note_fault([replica("a", 1, 1, 3), b], [image, b]), set())
        self.assertEqual(census.note_fault([image, b], [image]), {1, 3})

    def test_what_shoal_deletes_between_faults_is_not_destroyed(self) -> None:
        census, a, b = Census(), replica("a", 1, 1), replica("b", 1, 1)
        census.note_fault([a, b], [damaged := flip(census, a), b])
        self.assertEqual(census.note_fault([damaged], []), set())

    def test_a_code_survives_any_two_faults(self) -> None:
        for victims, dies in itertools.product(itertools.permutations(range(1, 7), 3), (False, True)):
            census = Census()
            parts = {n: replica(str(n), 1, n)._replace(part=n, k=4, rows=1) for n in range(1, 7)}
            for victim in victims:
                self.assertEqual(census.destroyed, set())
                before, struck = list(parts.values()), parts.pop(victim)
                if not dies:
                    parts[victim] = flip(census, struck)
                census.note_fault(before, list(parts.values()))
            self.assertEqual(census.destroyed, {victim for victim in victims if victim <= 4})


class ModelTest(unittest.TestCase):
    def test_only_a_concurrent_observer_may_see_the_old_value(self) -> None:
        file = File("/", "file", [0])
        with file.observed() as seen, file.changing({0: only(1)}):
            pass
        self.assertEqual((seen[0], file.values[0]), ({stamps.ZEROS, 1}, {1}))

    def test_a_failed_change_stays_possible(self) -> None:
        file = File("/", "file", [0])
        with contextlib.suppress(OSError), file.changing({0: only(1)}):
            raise OSError
        with file.changing({0: only(2)}):
            pass
        self.assertEqual(file.values[0], {1, 2})

    def test_a_restore_may_shorten_a_bystander_that_has_grown_since_the_backup(self) -> None:
        model, file = Model(), File("/", "file", [0])
        model.bystanders.append(file)
        backup = Backup(model)
        with file.changing({SIZE: only(1)}):
            pass
        backup.restore()
        self.assertEqual(file.values[SIZE], {0, 1})


class FeedTreeTest(unittest.TestCase):
    RECORDS = [
        Record("created", "d", DIRECTORY, 2),
        Record("created", "d/f", FILE, 3),
        Record("linked", "g", FILE, 3),
        Record("renamed", "e", DIRECTORY, 2, "d"),
        Record("removed", "g", FILE, 3),
        Record("renamed", "g", FILE, 3, "e/f"),
        Record("moved-in", "e/h", FILE, 4),
        Record("moved-out", "e/h", FILE, 4),
        Record("removed", "e", DIRECTORY, 2),
    ]

    def tree_of(self, records: list[Record]) -> FeedTree:
        tree = FeedTree()
        tree.top.names = {}
        for record in records:
            tree.apply(record)
        return tree

    def test_no_record_can_be_left_out_or_repeated(self) -> None:
        whole = self.tree_of(self.RECORDS).top.listing()
        self.assertEqual(whole, {("/g", FILE, 3)})
        for at, record in enumerate(self.RECORDS):
            for times in (0,) if record.kind == "moved-in" else (0, 2):
                records = self.RECORDS[:at] + [record] * times + self.RECORDS[at + 1 :]
                with self.subTest(records=records), contextlib.suppress(Misfit):
                    self.assertNotEqual(self.tree_of(records).top.listing(), whole)

    def test_only_what_has_moved_in_is_scanned(self) -> None:
        tree = self.tree_of([Record("moved-in", "d", DIRECTORY, 2), Record("renamed", "e", DIRECTORY, 3, "d/x/y")])
        self.assertEqual(tree.unscanned(), [("/d", Node(DIRECTORY, 2)), ("/e", Node(DIRECTORY, 3))])

    def test_a_writer_is_awaited_while_its_file_stays(self) -> None:
        tree = self.tree_of([*self.RECORDS[:3], Record("modified", "g", FILE, 3), Record("removed", "g", FILE, 3)])
        self.assertEqual(tree.writers, {(3, "")})
        tree.apply(Record("moved-out", "d", DIRECTORY, 2))
        self.assertEqual(tree.writers, set())


class PlanTest(unittest.TestCase):
    def test_a_plan_survives_json(self) -> None:
        self.assertEqual(plan.parse(json.dumps(plan_of_seed(1))), plan_of_seed(1))

    def test_shrinking_keeps_just_what_is_needed(self) -> None:
        whole = plan_of_seed(1)
        fault, calls = whole.faults[-1], [whole.calls[2], whole.calls[9]]
        small = shrink(whole, lambda tried: fault in tried.faults and {*calls} <= {*tried.calls}, 100)
        self.assertEqual((small.faults, small.calls), ([fault], calls))


if __name__ == "__main__":
    unittest.main()
