"""Checks that a replica that has left its chunk's record is kept, and used again, as long as the chunk may need it."""

import os
import time

from support.wait import await_that
from history.stamps import BLOCK
from stage import FILE, Stage, main

TABLE = 3 * BLOCK  # the offset of the checksum table in a replica file


def _await_copies_on_disks(stage: Stage, count: int) -> None:
    await_that(f"{count} copies are left", lambda: len(stage.pieces()) == count)


def _replace(stage: Stage, away: list[str]) -> None:
    await_that("the repair", lambda: len(now := stage.holders()) == 3 and not {*now} & {*away})


def test_disks_that_return_replace_the_last_one() -> None:
    stage = Stage(3, copy_rate="16KiB/s")
    stage.write(size=2 << 20)
    first, second, last = stage.chunkservers
    with stage.held_down(first, second):
        with stage.unplugged(first), stage.unplugged(second):
            await_that("they are retired", lambda: stage.holders() == [last])
            stage.stop(first, second)
        stage.stop(last)
    await_that("the copies are recalled", stage.is_readable)
    await_that("both rejoin, far sooner than by a copy", lambda: sorted(stage.holders()) == [first, second])
    stage.overwrite(10)
    assert stage.is_readable()
    stage.must("meta", "check")


def test_a_copy_that_left_during_the_first_write_can_be_accepted() -> None:
    stage = Stage(3)
    hung, *others = stage.chunkservers
    stage.disks[hung].hang()
    stage.write(size=BLOCK)
    stage.stop(*others)
    stage.disks[hung].heal()
    await_that("the disk finishes the write", lambda: stage.pieces(hung))
    await_that("it is back", lambda: "DISK_HUNG" not in stage.shoal("health").stdout)
    for server in others:
        stage.must("remove", server, "--force")
    await_that("it is accepted", lambda: stage.shoal("scrub", "--accept-old").returncode == 0 or stage.is_readable())
    assert stage.is_readable()


def test_outdated_copies_give_the_block_that_repair_has_lost() -> None:
    stage = Stage(5)
    stage.write(size=1 << 20)
    *away, last = stage.holders()
    with stage.stopped(*away):
        with stage.stopped(last):
            stage.flip(last, block=7)
        _replace(stage, away)
        stage.overwrite(BLOCK)
        stage.restart("metaserver")
        await_that("the loss is told", lambda: "CHUNKS_LOST" in stage.shoal("health").stdout)
    await_that("the block is mended", stage.is_readable)
    await_that("all is well", stage.is_well)
    _await_copies_on_disks(stage, 3)
    stage.must("scrub")


def test_copies_that_return_heal_a_lost_page_of_checksums() -> None:
    stage = Stage(5)
    stage.write(size=1 << 20)
    *away, last = stage.holders()
    with stage.stopped(*away):
        with stage.stopped(last):
            (piece,) = stage.pieces(last)
            stage.disks[last].rot(piece.path, TABLE, os.urandom(BLOCK))
        _replace(stage, away)
    await_that("the page is mended", stage.is_readable)


def _damage_the_only_copy_in_a_power_cut() -> tuple[Stage, str]:
    """Retires one of two replicas, and writes to the other, which then has a bad block after a power cut.

    Returns the cluster and the server of the retired replica, which is still down.
    """
    stage = Stage(2, replicas=2, min_copies="1")
    stage.write()
    former, last = stage.chunkservers
    stage.stop(former)
    stage.overwrite(10)
    assert stage.holders() == [last]
    stage.machines[last].cut_power()
    stage.machines[last].boot()
    stage.flip(last, block=3)
    stage.start(last)
    assert not stage.is_readable()
    assert not stage.operate("health", "OLD_COPY_WAITS")
    assert "unavailable" in stage.shoal("fsck").stdout
    assert stage.ask("status")["chunks_unavailable"] == 1
    return stage, former


def test_damage_is_not_taken_for_a_torn_write_while_a_former_copy_is_away() -> None:
    stage, former = _damage_the_only_copy_in_a_power_cut()
    stage.start(former)
    await_that("the block is mended", stage.is_readable)
    await_that("all is well", stage.is_well)


def test_a_torn_write_is_accepted_when_the_former_copy_is_given_up() -> None:
    stage, former = _damage_the_only_copy_in_a_power_cut()
    stage.must("remove", former, "--force")
    torn = bytearray(stage.contents[FILE])
    torn[3 * BLOCK] ^= 1
    stage.contents[FILE] = bytes(torn)
    await_that("the block is accepted", stage.is_readable)


def test_a_replaced_copy_is_recalled_and_its_server_is_not_removed() -> None:
    stage = Stage(3, replicas=2)
    stage.write()
    first = stage.holders()[0]
    with stage.stopped(first):
        stage.stop(*stage.await_replacement(first))
        time.sleep(10)
        assert "former copies" in stage.shoal("remove", first).stdout
    await_that("the copy is recalled", stage.is_readable)


def test_a_copy_that_has_missed_a_write_is_used_only_on_request() -> None:
    stage = Stage(3)
    stage.write()
    old, (first, *others) = dict(stage.contents), stage.chunkservers
    with stage.stopped(first):
        stage.overwrite(10)
        stage.stop(*others)
        time.sleep(10)
    time.sleep(2)
    assert "no old copy was accepted" in stage.shoal("scrub", "--accept-old", "--wait=0s").stdout
    for other in others:
        stage.must("remove", other, "--force")
    assert not stage.is_readable()
    assert "may lack the latest writes" in stage.shoal("scrub", "--accept-old").stdout
    stage.contents = old
    await_that("the old copy is used", stage.is_readable)


def test_a_replaced_part_is_recalled() -> None:
    stage = Stage(7)
    stage.write(size=4 << 20)
    stage.must("policy", "set", "shoal:/", "--code", "4+2", "--after", "0s", "--recursive")
    await_that("it is coded", lambda: len(stage.holders()) == 6)
    first, *others = stage.holders()
    with stage.stopped(first):
        (successor,) = {*stage.await_replacement(first)} - {*others}
        stage.stop(successor, *others[:2])
    await_that("the part is recalled", stage.is_readable)


def test_fewer_copies_are_kept_only_once_they_are_known_to_be_whole() -> None:
    stage = Stage(3)
    stage.write(size=1 << 20)
    for block, server in enumerate(stage.chunkservers, 3):
        stage.flip(server, block)
    stage.operate("replicas", "set", "1", f"shoal:{FILE}")
    _await_copies_on_disks(stage, 1)
    await_that("the copy is whole", stage.is_readable)


if __name__ == "__main__":
    main(globals())
