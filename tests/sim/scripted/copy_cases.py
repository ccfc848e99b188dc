"""Checks that Shoal never deletes, overwrites or ignores the last correct copy of some data."""

import contextlib
import os
import signal
import time

import world
from support.wait import await_that
from history.stamps import BLOCK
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


def test_a_recall_outlives_its_source() -> None:
    stage = Stage(3, copy_rate="1KiB/s")
    stage.write(size=2 << 20)
    returning, *others = stage.holders()
    with stage.unplugged(returning):
        await_that("it is retired", lambda: returning not in stage.holders())
        stage.stop(returning)
    version = stage.pieces(*others)[0].version
    world.set_link(stage.machines["metaserver"], stage.machines[returning], delay=0.3)
    stage.spawn(returning)
    while not (raised := [piece.server for piece in stage.pieces(*others) if piece.version > version]):
        time.sleep(0.002)
    # Wait until the second remaining replica has the new version too, while the delayed order to the returning server
    # is still on its way.
    time.sleep(0.1)
    stage.stop(raised[0], how=signal.SIGKILL)
    await_that("it rejoins, far sooner than by a copy", lambda: returning in stage.holders())


def test_a_chunk_that_is_replayed_late_is_no_longer_unknown() -> None:
    stage = Stage(3)
    # The metaserver syncs when it reserves chunk ids for the first chunk. Get that done now, so that the record of the
    # next chunk is unsynced.
    stage.write("/first")
    metaserver, writer = stage.machines["metaserver"], stage.machines[stage.clients[0]]
    with stage.client(timeout=60) as fs, fs.open(FILE, "xb", buffering=0) as file:
        file.write(bytes(100_000))
        file.flush()
        with stage.held_down("metaserver"):
            metaserver.cut_power()
            world.partition([metaserver], [writer])
            metaserver.boot()
        await_that("it is unknown", lambda: "has an unknown replica" in stage.log("metaserver"))
        world.heal_network()
        file.sync()
    stage.must("meta", "check")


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


def test_health_says_what_ends_the_wait_for_old_images() -> None:
    stage = Stage(3)
    stage.write()
    saved = dict(stage.contents)
    gone, *others = stage.holders()
    images = {server: stage.image_of(server) for server in others}
    stage.stop(gone)
    stage.write()
    stage.must("remove", gone, "--force")
    with stage.stopped(*others):
        for server in others:
            with stage.unplugged(server):
                stage.disks[server] = images[server]
    await_that("the loss is known", lambda: not stage.operate("health", "CHUNKS_LOST"))
    assert "shoal scrub --accept-old" in stage.shoal("health").stdout
    stage.operate("scrub", "--accept-old")
    stage.contents = saved
    await_that("the old copy is used", stage.is_readable)
    await_that("nothing waits", lambda: stage.operate("health", "OLD_COPY"))


def test_the_only_copy_is_not_served_from_an_old_image_unasked() -> None:
    stage = Stage(1, replicas=1)
    stage.write()
    saved, image = dict(stage.contents), stage.image_of("chunkserver-1")
    stage.write()
    time.sleep(3)
    with stage.stopped("chunkserver-1"), stage.unplugged("chunkserver-1"):
        stage.disks["chunkserver-1"] = image
    await_that("the operator is asked", lambda: "shoal scrub --accept-old" in stage.shoal("health").stdout)
    assert not stage.is_readable()
    assert stage.ask("status")["chunks_unavailable"] == 1 and not stage.operate("fsck")
    stage.operate("scrub", "--accept-old")
    stage.contents = saved
    assert stage.is_readable()
    await_that("nothing waits", lambda: stage.operate("health", "OLD_COPY"))


def test_what_was_written_long_before_a_snapshot_of_the_disk_stays_in_use() -> None:
    stage = Stage(1, replicas=1)
    stage.write("/early")
    time.sleep(400)
    stage.write()
    # A disk that ignores all syncs from now on is rolled back to this instant by a power cut, with its files' times.
    disk, machine = stage.disks["chunkserver-1"], stage.machines["chunkserver-1"]
    disk.sync()
    disk.fail(world.Calls.SYNC, world.IGNORE)
    stage.write()
    time.sleep(3)
    with stage.held_down("chunkserver-1"):
        machine.cut_power()
        disk.heal()
        machine.boot()
    assert stage.is_readable("/early") and not stage.is_readable()


def test_health_says_what_brings_back_a_file_that_was_missing_for_a_moment() -> None:
    stage = Stage(2, replicas=1)
    stage.write()
    stage.restart(*stage.holders())
    time.sleep(5)
    (piece,) = stage.pieces()
    folder = os.path.dirname(piece.path)
    os.rename(folder, f"{folder}.away")
    assert not stage.is_readable()
    os.rename(f"{folder}.away", folder)
    await_that("a restart is advised", lambda: "restart a chunkserver" in stage.shoal("health").stdout)
    stage.restart(piece.server)
    await_that("the loss is forgotten", lambda: stage.operate("health", "CHUNKS_LOST"))
    stage.write()


def test_it_is_not_safe_to_stop_a_server_whose_former_copy_has_a_lost_block() -> None:
    stage = Stage(4)
    stage.write()
    donor = stage.holders()[0]
    with stage.stopped(donor):
        _lose_a_block(stage, stage.await_replacement(donor))
        assert not stage.operate("safe-to-stop", donor)
    await_that("the block is mended", stage.is_readable)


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


def _lose_a_block(stage: Stage, holders: list[str]) -> None:
    for server in holders:
        stage.flip(server, block=0)
    assert not stage.is_readable()
    await_that("the block is given up", lambda: "the rest is readable and writable" in stage.log("metaserver"))


def _lose_a_block_and_write_another(stage: Stage, holders: list[str]) -> None:
    _lose_a_block(stage, holders)
    with contextlib.suppress(OSError), stage.client() as fs, fs.open(FILE, "r+b", buffering=0) as file:
        file.seek(50_000)
        file.write(stage.contents[FILE][50_000:60_000])
        file.sync()


def _damage_the_last_copy_in_a_power_cut() -> tuple[Stage, list[str]]:
    """Cuts all chunkservers' power, damages one replica, and restarts only its server, which must not serve the block.

    Returns the cluster and the other two chunkservers, which are still down.
    """
    stage = Stage(3)
    stage.write()
    last, *others = stage.chunkservers
    for server in stage.chunkservers:
        stage.machines[server].cut_power()
        stage.machines[server].boot()
    stage.flip(last, block=0)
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
    assert FILE in stage.shoal("events", "--kind", "unsynced-lost").stdout


def test_damage_in_every_copy_is_not_taken_for_a_torn_write_after_a_kill() -> None:
    stage = Stage(2, replicas=2)
    stage.write()
    with stage.stopped(*stage.chunkservers, how=signal.SIGKILL):
        for server in stage.chunkservers:
            stage.flip(server, block=0)
    assert not stage.is_readable()
    await_that("the loss is known", lambda: not stage.operate("health", "CHUNKS_LOST"))


def _lose_checksums_of_a_part(number: int) -> None:
    """Destroys a page of that part's checksum table, and a block of another part that only the first can replace."""
    stage = Stage(4, replicas=2)
    stage.must("policy", "set", "shoal:/", "--code", "2+1")
    stage.write(size=4 << 20)
    stage.must("policy", "apply", f"shoal:{FILE}", "--wait")
    await_that("the copies are gone", lambda: all(piece.part for piece in stage.pieces()))
    parts = {piece.part: piece for piece in stage.pieces()}
    with stage.stopped(*stage.chunkservers):
        stage.disks[parts[number].server].rot(parts[number].path, 3 * BLOCK, os.urandom(BLOCK))
        stage.flip(parts[2].server, block=5)
    assert stage.is_readable()
    stage.operate("scrub")
    await_that("both parts are rebuilt", lambda: stage.is_well() and stage.operate("scrub"))
    assert stage.is_readable()


def test_a_data_block_outlives_its_checksum() -> None:
    _lose_checksums_of_a_part(1)


def test_a_parity_block_outlives_its_checksum() -> None:
    _lose_checksums_of_a_part(3)


def test_a_mirror_sends_again_what_no_repair_has_judged_yet() -> None:
    stage = Stage(4, copy_rate="1KiB/s")
    with stage.client() as fs:
        fs.mkdir("/from")
        fs.mkdir("/to")
    stage.write("/from/file", 2 << 20)
    stage.contents["/to/file"] = stage.contents["/from/file"]
    stage.must("mirror", "shoal:/from", "shoal:/to")
    stage.must("policy", "set", "shoal:/to", "--code", "2+2", "--recursive")
    stage.must("policy", "apply", "shoal:/to", "--wait")
    for part in [piece for piece in stage.pieces() if piece.part in (1, 2, 3)]:
        stage.disks[part.server].rot(part.path, part.offset + 200 * 4096, b"damaged")
    assert not stage.is_readable("/to/file")
    await_that("the damage is reported", lambda: str(stage.ask("stat", "shoal:/to/file")).count("'damaged'") == 3)
    assert stage.operate("health", "CHUNKS_LOST") and stage.operate("health", "CHUNKS_UNAVAILABLE")
    stage.must("mirror", "shoal:/from", "shoal:/to")
    assert stage.is_readable("/to/file")


def test_a_number_of_copies_that_was_taken_back_is_not_reported_as_reached() -> None:
    stage = Stage(4)
    stage.write()
    stage.stop(*(set(stage.chunkservers) - set(stage.holders(FILE))))
    stage.must("policy", "set", "shoal:/", "--recursive", "--copies", "4")
    time.sleep(1)
    stage.must("policy", "set", "shoal:/", "--recursive", "--copies", "2")
    time.sleep(30)
    events = stage.shoal("events").stdout
    assert "now have 2 copies" in events and "now have 4 copies" not in events, events


def test_a_server_that_got_a_new_disk_counts_once_for_copies() -> None:
    stage = Stage(3)
    stage.write()
    with stage.stopped("chunkserver-3"), stage.unplugged("chunkserver-3"):
        stage.disks["chunkserver-3"] = stage.spare_disk("chunkserver-3")
    await_that("it has joined as a new server", lambda: len(stage.ask("servers").get("servers", [])) == 4)
    refusal = stage.shoal("policy", "set", "shoal:/", "--copies", "4")
    assert refusal.returncode != 0 and "the cluster has 3" in refusal.stdout, refusal.stdout
    warning = stage.shoal("replicas", "set", "4", "shoal:/").stdout
    assert "Only 3 chunkservers" in warning, warning
    stage.stop("chunkserver-3")
    stage.must("policy", "set", "shoal:/", "--copies", "3")


if __name__ == "__main__":
    main(globals())
