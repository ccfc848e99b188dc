"""While a right copy exists, it is neither deleted, overwritten nor ignored."""

import contextlib
import os
import time

import world
from dev_cluster import await_that
from stage import FILE, Stage, main


def test_a_write_that_cannot_land_spares_the_last_copy() -> None:
    stage = Stage(3, replicas=2, two_disks=True)
    stage.write()
    first = stage.holders()[0]
    with stage.stopped(first):
        others = stage.await_replacement(first)
        with stage.stopped(*others):
            for piece in stage.pieces(*others):
                os.unlink(piece.path)
        await_that("the loss is known", lambda: not stage.operate("health", "CHUNKS_UNAVAILABLE"))
        with contextlib.suppress(OSError):
            stage.write()
    await_that("the copy is recalled", stage.is_readable)


def test_applying_a_policy_is_no_write() -> None:
    stage = Stage(3, replicas=2)
    stage.must("policy", "set", "shoal:/", "--code", "2+1")
    stage.must("policy", "pause")
    stage.write()
    first = stage.holders()[0]
    stage.stop(first)
    others = stage.await_replacement(first)
    stage.must("policy", "apply", f"shoal:{FILE}")
    time.sleep(2)
    stage.stop(*others)
    stage.start(first)
    await_that("the copy is recalled", stage.is_readable)


def test_a_restored_order_and_a_copy_that_has_rejoined_race() -> None:
    stage, backup = Stage(4, replicas=2), str(world.ROOT / "backup")
    stage.write()
    first = stage.holders()[0]
    stage.stop(first)
    others = stage.await_replacement(first)
    stage.must("meta", "backup", backup)
    stage.stop(*others)
    stage.start(first)
    await_that("the copy is recalled, and copied", lambda: first in (now := stage.holders()) and not {*now} & {*others})
    stage.write()
    (second,) = set(stage.holders()) - {first}
    stage.stop(first, second, "metaserver")
    stage.restore(backup)
    stage.start("metaserver", *others)
    time.sleep(60)
    stage.start(first)
    time.sleep(20)
    await_that("the newest copy counts", stage.is_readable)


def test_a_clock_that_was_set_back_does_not_spoil_a_backup() -> None:
    stage, backup = Stage(3), str(world.ROOT / "backup")
    stage.must("mkdir", "shoal:/d")
    stage.write("/d/file")
    saved = dict(stage.contents)
    stage.machines["metaserver"].jump_wall_clock(-3600)
    stage.must("snapshot", "create", "shoal:/d", "s")
    stage.must("snapshot", "delete", "shoal:/d", "s")
    stage.must("meta", "backup", backup)
    stage.write("/d/file")
    time.sleep(60)
    stage.stop("metaserver")
    stage.restore(backup)
    stage.start("metaserver")
    stage.contents = saved
    await_that("the file is as it was", lambda: stage.is_readable("/d/file"))


def test_a_shared_chunk_is_not_copied_without_the_block_that_absent_servers_have() -> None:
    stage = Stage(5, copy_rate="4KiB/s")
    stage.write()
    stage.must("clone", f"shoal:{FILE}", "shoal:/clone")
    damaged, *others = stage.holders()
    with stage.stopped(*others):
        _lose_a_block_and_write_another(stage, [damaged])
    await_that("the block is mended", stage.is_readable)
    stage.write()


def test_a_chunk_is_not_thawed_without_the_block_that_absent_servers_have() -> None:
    stage = Stage(8)
    stage.must("policy", "set", "shoal:/", "--code", "4+2")
    stage.write(size=2 << 20)
    stage.must("policy", "apply", f"shoal:{FILE}", "--wait")
    time.sleep(60)
    holders = stage.holders()
    with stage.stopped(*holders[:2]):
        for server in holders[:2]:
            stage.await_replacement(server)
        _lose_a_block_and_write_another(stage, stage.holders()[:3])
    await_that("the block is mended", stage.is_readable)
    stage.write(size=2 << 20)


def _lose_a_block_and_write_another(stage: Stage, holders: list[str]) -> None:
    for piece in stage.pieces(*holders):
        stage.disks[piece.server].rot(piece.path, piece.offset, bytes([piece.blocks[0][0] ^ 1]))
    assert not stage.is_readable()
    await_that("the block is given up", lambda: "the rest is readable and writable" in stage.log("metaserver"))
    with contextlib.suppress(OSError), stage.client() as fs, fs.open(FILE, "r+b", buffering=0) as file:
        file.seek(50_000)
        file.write(stage.contents[FILE][50_000:60_000])
        file.sync()


def _damage_the_last_copy_in_a_power_cut() -> tuple[Stage, list[str]]:
    """Returns the other holders, which are down."""
    stage = Stage(3)
    stage.write()
    last, *others = stage.chunkservers
    for server in stage.chunkservers:
        stage.machines[server].cut_power()
        stage.machines[server].boot()
    (piece,) = stage.pieces(last)
    stage.disks[last].rot(piece.path, piece.offset, bytes([piece.blocks[0][0] ^ 1]))
    time.sleep(40)
    stage.start(last)
    assert not stage.is_readable()
    assert not stage.operate("health", "OLD_COPY_WAITS")
    return stage, others


def test_damage_is_not_taken_for_a_torn_write_while_others_are_down() -> None:
    stage, others = _damage_the_last_copy_in_a_power_cut()
    stage.start(others[0])
    await_that("the block is mended", stage.is_readable)


def test_a_torn_write_is_accepted_when_the_others_are_removed() -> None:
    stage, others = _damage_the_last_copy_in_a_power_cut()
    for server in others:
        stage.must("remove", server, "--force")
    written = stage.contents[FILE]
    stage.contents[FILE] = bytes([written[0] ^ 1]) + written[1:]
    await_that("the block is accepted", stage.is_readable)


if __name__ == "__main__":
    main(globals())
