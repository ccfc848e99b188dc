"""Tests what a cluster meets now and then: power cuts, new and failing disks, and machines that half work."""

import contextlib
import errno
import os
import re
import signal
import subprocess
import time
import unittest

import world
from support.wait import await_that, holds_within
from history import verdict
from history.stamps import BLOCK
from stage import FILE, Stage, main


def _tear_unsynced(stage: Stage) -> None:
    """Writes FILE without syncing, and cuts the power of all chunkservers, whose disks keep most of the writes.

    The first replica loses both state pages (its mutable metadata), and each other one gets a torn block.
    """
    data = os.urandom(300_000)
    fs = stage.connect(stage.clients[0])
    writer = fs.open(FILE, "xb", buffering=0)
    stage.kept_open.append(writer)
    writer.write(data)
    writer.flush()
    for server in stage.chunkservers:
        stage.disks[server].sync()
        stage.machines[server].cut_power()
        stage.machines[server].boot()
    (piece,) = stage.pieces("chunkserver-1")
    stage.disks[piece.server].rot(piece.path, BLOCK, bytes(2 * BLOCK))
    for server in stage.chunkservers[1:]:
        stage.flip(server, 0)
    stage.contents[FILE] = bytes([data[0] ^ 1]) + data[1:]


def test_a_replica_that_a_power_cut_has_ruined_is_not_awaited() -> None:
    stage = Stage(3)
    _tear_unsynced(stage)
    stage.start(*stage.chunkservers)
    await_that("the file is readable", stage.is_readable)
    await_that("all is well", stage.is_well)


def test_a_torn_block_waits_only_until_the_last_server_is_back() -> None:
    stage = Stage(2, replicas=2)
    _tear_unsynced(stage)
    stage.start("chunkserver-2")
    assert not stage.is_readable() and not stage.is_readable()
    stage.start("chunkserver-1")
    await_that("the file is readable", stage.is_readable)
    await_that("all is well", stage.is_well)


def test_damage_to_a_synced_file_is_not_taken_for_a_torn_write() -> None:
    stage = Stage(2, replicas=2)
    stage.write()
    with stage.stopped(*stage.chunkservers, how=signal.SIGKILL):
        stage.disks["chunkserver-1"].rot(stage.pieces("chunkserver-1")[0].path, BLOCK, bytes(2 * BLOCK))
        stage.flip("chunkserver-2", 0)
    assert not stage.is_readable() and not stage.is_well()


def _crash_and_damage(stage: Stage) -> None:
    with stage.stopped("chunkserver-1", how=signal.SIGKILL):
        stage.flip("chunkserver-1", 0)
    assert not stage.is_readable()
    await_that("the damage is reported", lambda: "CHUNKS_LOST" in str(stage.ask("health")))


def test_a_clean_stop_leaves_no_region_dirty() -> None:
    stage = Stage(1, replicas=1)
    stage.write()
    stage.restart("chunkserver-1")
    await_that("it serves", stage.is_readable)
    _crash_and_damage(stage)


def test_a_start_cleans_the_regions_that_a_clean_stop_has_left() -> None:
    stage = Stage(1, replicas=1)
    stage.write()
    with stage.stopped("chunkserver-1"):
        stage.disks["chunkserver-1"].lose_unsynced()
    time.sleep(35)
    _crash_and_damage(stage)


def _disk_with_file(stage: Stage, server: str) -> world.Disk:
    stage.prefer_disk_of(stage.pieces(server)[0])
    return stage.disks[server]


def _rescue(stage: Stage, how: signal.Signals) -> None:
    stage.write()
    dead, last = stage.holders()
    stage.stop(dead, how=signal.SIGKILL)
    with stage.stopped(last, how=how):
        (disk := _disk_with_file(stage, last)).make_read_only()
    await_that("the disk is reported", lambda: "DISK_FAILED" in str(stage.ask("health")))
    stage.must("drain", f"{last}:{disk.path}", "--wait")
    with stage.stopped(last):
        disk.fail(world.Calls.ALL)
    assert stage.is_readable()


def test_last_copies_are_rescued_from_a_read_only_disk_to_another() -> None:
    _rescue(Stage(2, replicas=2, two_disks=True, grace="10m"), signal.SIGTERM)


def test_last_copies_in_doubt_are_rescued_from_a_read_only_server() -> None:
    _rescue(Stage(3, replicas=2), signal.SIGKILL)


def test_the_good_blocks_of_a_damaged_last_copy_are_rescued() -> None:
    stage = Stage(2, replicas=1)
    stage.write()
    (last,) = stage.holders()
    with stage.stopped(last):
        stage.flip(last, 0)
        stage.disks[last].make_read_only()
    await_that("it is rescued", lambda: last not in stage.holders())
    stage.stop(last)
    assert not stage.operate("fsck") and not stage.is_readable()
    stage.overwrite(BLOCK)
    assert stage.is_readable()


def test_a_lost_chunk_is_named_and_its_file_can_be_replaced() -> None:
    stage = Stage(1, replicas=1)
    stage.write()
    with stage.stopped("chunkserver-1", how=signal.SIGKILL):
        stage.disks["chunkserver-1"].rot(stage.pieces()[0].path, 0, bytes(3 * BLOCK))
    with stage.client() as fs, fs.open(FILE, "r+b", buffering=0) as file:
        for call in (file.read, file.truncate):
            with unittest.TestCase().assertRaisesRegex(OSError, "no replica of chunk"):
                call(1000)
        file.truncate(0)
    stage.write()
    await_that("all is well", stage.is_well)


def test_a_former_copy_on_a_read_only_disk_is_kept_and_rescued() -> None:
    stage = Stage(2, replicas=2)
    stage.write()
    with stage.stopped("chunkserver-1"):
        (disk := stage.disks["chunkserver-1"]).make_read_only()
    await_that("it is left out", lambda: stage.holders() == ["chunkserver-2"])
    assert not stage.operate("drain", f"chunkserver-1:{disk.path}", "--wait")
    stage.stop("chunkserver-2", how=signal.SIGKILL)
    stage.add_chunkserver()
    await_that("the file is readable", stage.is_readable)


def test_a_write_goes_on_when_its_only_disk_has_turned_read_only() -> None:
    stage = Stage(2, replicas=1)
    stage.write()
    stage.disks[stage.holders()[0]].make_read_only()
    stage.write()
    assert stage.is_readable()


def test_a_source_that_refuses_overwrites_makes_way() -> None:
    stage = Stage(5)
    stage.write()
    full, *others = stage.holders()
    with stage.stopped(*others, how=signal.SIGKILL):
        stage.disks[full].refuse_overwrites()
    stage.write()
    assert stage.is_readable()


def test_replicas_in_doubt_are_rescued_from_disks_that_refuse_overwrites() -> None:
    stage = Stage(4, replicas=2)
    stage.write()
    with stage.stopped(*(holders := stage.holders()), how=signal.SIGKILL):
        for name in holders:
            stage.disks[name].refuse_overwrites()
    await_that("the file is readable", stage.is_readable)


def test_a_drain_names_the_bad_replica_that_holds_it_up() -> None:
    stage = Stage(1, replicas=1, two_disks=True)
    stage.write()
    with stage.stopped("chunkserver-1", how=signal.SIGKILL):
        (disk := _disk_with_file(stage, "chunkserver-1")).rot(stage.pieces()[0].path, 0, bytes(3 * BLOCK))
    assert not stage.is_readable()
    assert stage.operate_within(60, "drain", f"chunkserver-1:{disk.path}", "--wait") is False
    assert "DRAIN_STUCK" in str(stage.ask("health"))


def test_parts_on_read_only_disks_are_rebuilt_before_those_are_called_empty() -> None:
    stage = Stage(4, two_disks=True, copy_rate="256KiB/s")
    stage.must("policy", "set", "shoal:/", "--code", "2+2")
    stage.write(size=1_200_000)
    stage.must("policy", "apply", "shoal:/", "--wait")
    await_that("only parts are left", lambda: len(stage.pieces()) == 4)
    with stage.stopped(*stage.chunkservers):
        for name in stage.chunkservers:
            _disk_with_file(stage, name).make_read_only()
    await_that("the file is readable", stage.is_readable)
    for name in stage.chunkservers:
        stage.must("drain", f"{name}:{stage.disks[name].path}", "--wait")
        assert len(stage.pieces(name)) == 2


def test_an_unreadable_disk_with_last_copies_is_not_called_empty() -> None:
    stage = Stage(1, replicas=1, two_disks=True)
    stage.write()
    with stage.stopped("chunkserver-1"):
        (disk := _disk_with_file(stage, "chunkserver-1")).fail(world.Calls.ALL)
    await_that("the disk is reported", lambda: "DISK_FAILED" in str(stage.ask("health")))
    assert "may hold last copies" in stage.shoal("drain", f"chunkserver-1:{disk.path}", "--wait").stdout


def test_a_former_copy_on_an_unreadable_disk_holds_up_drains_and_removal() -> None:
    stage = Stage(2, replicas=2, two_disks=True)
    stage.write()
    disk = _disk_with_file(stage, "chunkserver-1")
    stage.second_disks["chunkserver-1"].fill()
    with stage.stopped("chunkserver-1"):
        disk.fail(world.Calls.ALL)
    time.sleep(20)
    stage.stop("chunkserver-2", how=signal.SIGKILL)
    for target in (f"chunkserver-1:{disk.path}", "chunkserver-1"):
        assert stage.operate_within(60, "drain", target, "--wait") is False
    assert not stage.operate("remove", "chunkserver-1")
    with stage.stopped("chunkserver-1"):
        disk.heal()
    await_that("the file is readable", stage.is_readable)


def test_drains_name_a_damaged_last_copy_and_end_with_its_file() -> None:
    stage = Stage(2, replicas=1, two_disks=True)
    stage.write()
    (last,) = stage.holders()
    disk = _disk_with_file(stage, last)
    with stage.stopped(last):
        stage.flip(last, 0)
    stage.restart("metaserver")
    for target in (f"{last}:{disk.path}", last):
        assert stage.operate_within(90, "drain", target, "--wait") is False
        assert "is damaged or lost" in str(stage.ask("health", "DRAIN_STUCK"))
        stage.must("undrain", target)
        time.sleep(20)
    assert len(stage.pieces()) == 2
    stage.write()
    await_that("it is empty", lambda: stage.operate("drain", last, "--wait"))


def test_a_truncation_that_finds_its_chunk_lost_ends() -> None:
    stage = Stage(1, replicas=1)
    stage.write()
    (piece,), disk = stage.pieces(), stage.disks["chunkserver-1"]
    with stage.stopped("chunkserver-1"):
        disk.rot(piece.path, 0, b"X")
    with stage.client() as fs:
        with fs.open(FILE, "r+b", buffering=0) as file:
            file.truncate(1000)
        with stage.stopped("chunkserver-1"):
            disk.rot(piece.path, 0, b"S")
        stage.restart("metaserver")
        with fs.open(FILE, "r+b", buffering=0) as file:
            file.truncate(2000)
    stage.contents[FILE] = stage.contents[FILE][:1000] + bytes(1000)
    assert stage.is_readable()


def _copy_beneath(disk: world.Disk) -> None:
    """Unmounts the disk and copies its files into the directory beneath its mount point. The disk stays unmounted."""
    disk.detach()
    subprocess.run(["cp", "-aT", "--sparse=always", disk.contents, disk.path], check=True)


def test_the_original_beneath_an_unmounted_disk_is_not_used() -> None:
    stage = Stage(3)
    stage.write()
    disks = [stage.disks[name] for name in stage.chunkservers]
    with stage.stopped(*stage.chunkservers):
        for disk in disks:
            _copy_beneath(disk)
            disk.attach()
    await_that("all is well", stage.is_well)
    stage.write("/new")
    with stage.stopped(*stage.chunkservers):
        for disk in disks:
            disk.detach()
    await_that("the mistake is named", lambda: "not mounted" in str(stage.ask("health")), 10)
    assert not stage.is_readable()
    with stage.stopped(*stage.chunkservers):
        for disk in disks:
            disk.attach()
    assert stage.is_readable() and stage.is_readable("/new")
    await_that("all is well", stage.is_well)


def test_a_renamed_server_returns_after_it_has_joined_without_its_disk() -> None:
    stage, server = Stage(1, replicas=1), "chunkserver-1"
    stage.write()

    def await_names(*names: str) -> None:
        await_that(f"{names} are known", lambda: sorted(one["name"] for one in stage.ask("servers")["servers"]) == [*names])

    with contextlib.ExitStack() as away:
        with stage.reconfigured(server, "name", "former"):
            await_names("former")
            stage.stop(server)
            away.enter_context(stage.unplugged(server))
        await_names(server, "former")
        with stage.stopped(server):
            away.close()
    assert stage.is_readable()


def test_a_directory_may_move_off_its_disk() -> None:
    stage = Stage(1, replicas=1)
    stage.write()
    with stage.stopped("chunkserver-1"):
        _copy_beneath(stage.disks["chunkserver-1"])
    assert stage.is_readable()


def test_disks_that_return_after_their_old_images_have_served_are_current() -> None:
    stage = Stage(3)
    stage.write()
    stage.write("/busy")
    spares = {name: stage.image_of(name) for name in stage.chunkservers}
    stage.write("/busy")
    stage.must("rm", "shoal:/busy")
    for are_old in (True, False):
        time.sleep(2)
        with stage.stopped(*stage.chunkservers):
            for name in stage.chunkservers:
                with stage.unplugged(name):
                    stage.disks[name], spares[name] = spares[name], stage.disks[name]
        if are_old:
            await_that("the operator is asked", lambda: not stage.operate("health", "OLD_COPY_WAITS"))
            stage.operate("scrub", "--accept-old")
        await_that("the file is readable", stage.is_readable, 30)


def test_disks_that_refuse_overwrites_are_read_after_a_restart() -> None:
    stage = Stage(3)
    stage.write()
    with stage.stopped(*stage.chunkservers):
        for name in stage.chunkservers:
            stage.disks[name].refuse_overwrites()
    assert stage.is_readable()
    with contextlib.suppress(OSError):
        stage.write()
    assert stage.is_readable()
    for name in stage.chunkservers:
        stage.disks[name].heal()
    await_that("all is well", stage.is_well)
    stage.write()
    assert stage.is_readable()


def test_what_only_a_backup_needs_does_not_hold_up_a_drain() -> None:
    stage = Stage(1, replicas=1, two_disks=True)
    stage.write()
    disk = _disk_with_file(stage, "chunkserver-1")
    stage.must("meta", "backup", str(world.ROOT / "backup"))
    stage.must("snapshot", "create", "shoal:/", "one")
    stage.overwrite(10)
    stage.must("snapshot", "delete", "shoal:/", "one")
    await_that("the old chunk is kept", lambda: "backup" in stage.shoal("meta", "unknown").stdout)
    assert stage.operate_within(60, "drain", f"chunkserver-1:{disk.path}", "--wait")
    assert "take a new backup" in stage.shoal("events").stdout and stage.is_readable()


def test_a_disk_is_drained_to_other_servers_or_says_why_not() -> None:
    stage = Stage(1, replicas=1, two_disks=True)
    stage.write()
    drain = ("drain", f"chunkserver-1:{_disk_with_file(stage, 'chunkserver-1').path}", "--wait")
    stage.second_disks["chunkserver-1"].fill()
    assert stage.operate_within(60, *drain) is False
    assert "lack room" in str(stage.ask("health"))
    added = stage.add_chunkserver()
    await_that("the disk is empty", lambda: stage.operate(*drain))
    assert stage.holders() == [added]


def test_a_draining_disk_takes_a_copy_on_write_if_no_other_can() -> None:
    stage = Stage(1, replicas=1)
    stage.write()
    await_that("the replica is reported", lambda: stage.ask("servers")["servers"][0]["replicas"])
    stage.must("snapshot", "create", "shoal:/", "one")
    stage.must("drain", f"chunkserver-1:{stage.disks['chunkserver-1'].path}")
    stage.overwrite(10)
    assert stage.is_readable()


def test_a_rack_that_has_room_again_gets_its_copies() -> None:
    stage = Stage(3, replicas=2)
    for name, rack in zip(stage.chunkservers, "aab", strict=True):
        stage.must("rack", name, rack)
    stage.disks["chunkserver-3"].leave_free(70 << 20)
    time.sleep(10)
    stage.write()
    assert "chunkserver-3" not in stage.holders()
    stage.disks["chunkserver-3"].leave_free(64 << 30)
    await_that("the copies are spread", lambda: "chunkserver-3" in stage.holders())


def test_a_chunk_written_during_the_restart_of_a_rack_is_spread() -> None:
    stage = Stage(3, replicas=2)
    for name, rack in zip(stage.chunkservers, "aab", strict=True):
        stage.must("rack", name, rack)
    time.sleep(10)
    with stage.stopped("chunkserver-3"):
        stage.write()
    assert "chunkserver-3" not in stage.holders()
    await_that("the copies are spread", lambda: "chunkserver-3" in stage.holders())


def test_a_write_does_not_fail_because_the_target_of_its_repair_has_just_lost_its_disk() -> None:
    stage = Stage(3, replicas=2)
    stage.write()
    lost = stage.holders()[0]
    (target,) = set(stage.chunkservers) - set(stage.holders())
    stage.disks[target].fail(world.Calls.ALL)

    def come_back() -> None:
        time.sleep(3)
        stage.start(lost)

    stage.stop(lost)
    verdict.start_thread(come_back)
    stage.write()
    assert stage.is_readable()


def test_last_copies_overtake_the_repairs_that_wait() -> None:
    os.environ.pop("SHOAL_TEST_CAPS")
    stage, files = Stage(5, grace="10m", copy_rate="8KiB/s"), [f"/{number}" for number in range(100)]
    for path in files:
        stage.write(path, 16_000)
    holders = [set(stage.holders(path)) for path in files]
    weak = sum({"chunkserver-1", "chunkserver-2"} <= one for one in holders)
    stage.stop("chunkserver-1")
    stage.must("remove", "chunkserver-1", "--force")
    await_that("the repair has begun", lambda: " copied from " in stage.log("metaserver"))
    stage.stop("chunkserver-2")
    await_that("no chunk has one copy", lambda: not stage.ask("fsck")["chunks_by_state"]["short_one_server"], 120)
    copied = len(re.findall(" copied from ", stage.log("metaserver")))
    safer = sum("chunkserver-1" in one for one in holders) - weak
    assert copied < weak + safer * 2 / 3, (copied, weak, safer)


def test_an_only_copy_moves_off_a_server_that_stalls_its_writer() -> None:
    stage = Stage(3, replicas=1)
    stage.write()
    (bad,) = stage.holders()
    for other in stage.machines.values():
        world.set_link(other, stage.machines[bad], stall_after=2_000_000)
    with stage.client(timeout=60) as fs, fs.open(FILE, "r+b", buffering=0) as file:
        file.write(b"x" * (16 << 20))
        file.sync()
    assert bad not in stage.holders()


def test_a_server_that_stalls_just_after_its_return_is_left_out() -> None:
    stage = Stage(3)
    fs = stage.connect(stage.clients[0])
    stage.kept_open += (files := [fs.open(f"/{number}", "xb", buffering=0) for number in range(2)])
    for file in files:
        file.write(b"x")
        file.sync()
    bad = stage.machines["chunkserver-1"]
    others = [other for other in stage.machines.values() if other is not bad]
    world.partition([bad], others)
    files[0].write(b"x")
    files[0].flush()  # times out on the cut-off server, which the client then reports as slow
    world.heal_network()
    await_that("it is back", stage.is_well)
    time.sleep(3)  # lets a probe that is streaming test data to the server finish
    for other in others:
        world.set_link(other, bad, stall_after=2_000_000)
    files[1].write(b"x" * (8 << 20))
    assert holds_within(12, lambda: "transfers_stall" in stage.shoal("servers", "--json").stdout)


def test_a_writer_waits_for_no_more_copies_than_it_needs() -> None:
    stage = Stage(5, grace="1s", copy_rate="100KiB/s")
    stage.write(size=3 << 20)  # a repair copy takes 30 s, so the writer below has to repeat its request
    stage.stop(*stage.holders()[:2], how=signal.SIGKILL)
    time.sleep(8)
    with stage.client(timeout=40) as fs, fs.open(FILE, "r+b", buffering=0) as file:
        file.write(b"x")
        file.sync()


def test_a_server_whose_connections_stall_is_left_out() -> None:
    stage = Stage(5)
    bad = stage.machines["chunkserver-1"]
    for other in stage.machines.values():
        world.set_link(other, bad, stall_after=2_000_000)
    with stage.client(timeout=30) as fs:
        for number in range(4):
            begin = world.now()
            with fs.open(f"/{number}", "xb", buffering=0) as file:
                file.write(b"x" * (8 << 20))
                file.sync()
            assert world.now() < begin + 15
    time.sleep(20)
    assert [one["impairment"] for one in stage.ask("servers")["servers"] if one["impairment"]] == ["transfers_stall"]
    world.heal_network()
    await_that("it is taken back", stage.is_well)


def test_servers_of_one_name_count_as_several() -> None:
    stage = Stage(3)
    with stage.stopped(*stage.chunkservers):
        for name in stage.chunkservers:
            stage.own_settings[name]["name"] = "localhost"
            stage.configure(name)
    await_that("all is well", stage.is_well)
    stage.stop("chunkserver-1")
    assert not stage.operate("drain", "localhost")
    stage.stop("chunkserver-2")
    with contextlib.suppress(OSError):
        stage.write()
    assert FILE not in stage.contents


def test_a_lack_of_descriptors_does_not_empty_the_trash() -> None:
    stage = Stage(3)
    stage.must("trash", "on", "shoal:/")
    stage.write()
    stage.must("rm", f"shoal:{FILE}")
    for server in stage.chunkservers:
        stage.disks[server].fail(world.Calls.OPEN | world.Calls.CREATE, errno.EMFILE)
    time.sleep(30)
    stage.must("undelete", f"shoal:{FILE}")


def test_a_shared_chunk_is_copied_elsewhere_when_a_disk_has_just_filled_up() -> None:
    stage = Stage(3, replicas=2)
    stage.write()
    stage.must("snapshot", "create", "shoal:/", "before")
    for server in stage.chunkservers:
        # Leave so little space that clients don't buffer writes. They would retry a buffered write, and so hide its
        # failure.
        stage.disks[server].leave_free(300 << 20)
    time.sleep(5)
    stage.disks[stage.holders()[0]].fill()
    stage.write()
    assert stage.is_readable()


def test_a_ruined_replica_on_an_old_image_waits_for_no_comparison() -> None:
    stage, server = Stage(3), "chunkserver-1"
    stage.write()
    image = stage.image_of(server)
    stage.write("/later")
    time.sleep(5)
    with stage.stopped(*stage.chunkservers, how=signal.SIGKILL):
        with stage.unplugged(server):
            stage.disks[server] = image
        (old,) = stage.pieces(server)
        for piece in stage.pieces():
            if piece.chunk == old.chunk:
                stage.disks[piece.server].rot(piece.path, BLOCK, bytes(2 * BLOCK))
    time.sleep(60)
    assert not stage.is_readable()
    assert [check["code"] for check in stage.ask("health")["checks"]] == ["CHUNKS_LOST"]


def test_a_suspect_replica_that_was_missing_on_another_disk_is_not_taken_for_good() -> None:
    stage, server = Stage(3), "chunkserver-1"
    without = stage.image_of(server)
    stage.write()
    (chunk,) = {piece.chunk for piece in stage.pieces()}
    old = stage.image_of(server)
    stage.write("/later")
    time.sleep(5)
    others = "chunkserver-2", "chunkserver-3"
    # Freeze the other two servers, so that the recovery that would replace the missing replica can't finish.
    with stage.frozen(others[0]), stage.frozen(others[1]):
        for disk in (without, old):
            with stage.stopped(server, how=signal.SIGKILL), stage.unplugged(server):
                stage.disks[server] = disk
            time.sleep(2)
        with stage.stopped(*others, how=signal.SIGKILL):
            for piece in stage.pieces(*others):
                if piece.chunk == chunk:
                    stage.disks[piece.server].rot(piece.path, BLOCK, bytes(2 * BLOCK))
    time.sleep(60)
    assert not stage.is_readable()
    assert "OLD_COPY_WAITS" in [check["code"] for check in stage.ask("health")["checks"]]


def _repair_from_a_hung_disk(hangs_after: float) -> tuple[Stage, list[str]]:
    """Makes Shoal repair a chunk from a server whose disk hangs, while the chunk's other two holders are stopped.

    The disk hangs `hangs_after` seconds after the first holder stops, and the repair begins when that one's grace
    period of 15 s ends. Returns the cluster and the three original holders, the hung one first, once the copy exists.
    """
    stage = Stage(4, grace="15s", disk_timeout="5s")
    stage.write(size=10_000)
    hung, gone, away = holders = stage.holders()
    (spare,) = set(stage.chunkservers) - set(holders)
    time.sleep(60)  # until the replicas are no longer flagged as being written
    assert stage.is_readable()
    stage.stop(gone)
    time.sleep(hangs_after)
    stage.disks[hung].hang()
    time.sleep(14.5 - hangs_after)
    stage.stop(away)
    await_that("the chunk is copied from the page cache", lambda: stage.pieces(spare))
    time.sleep(1)
    return stage, holders


def test_a_copy_from_a_hung_disk_is_used_while_the_disk_hangs() -> None:
    stage, (hung, *down) = _repair_from_a_hung_disk(0)
    assert len(stage.holders()) == 4 and stage.is_readable()
    stage.disks[hung].heal()
    stage.start(*down)
    await_that("the surplus is gone", lambda: len(stage.holders()) == 3 and stage.is_well())


def test_a_new_copy_is_kept_when_its_source_dies_before_it_is_taken_in() -> None:
    stage, (hung, *_) = _repair_from_a_hung_disk(14.5)
    assert len(stage.holders()) == 3
    stage.stop(hung, how=signal.SIGKILL)
    assert stage.is_readable()


def test_a_moved_copy_is_kept_when_its_source_dies_before_it_is_taken_in() -> None:
    stage = Stage(2, replicas=1)
    stage.write(size=10_000)
    (source,) = stage.holders()
    (target,) = set(stage.chunkservers) - {source}
    time.sleep(60)  # until the replica is no longer flagged as being written
    assert stage.is_readable()
    stage.disks[source].hang()
    stage.must("drain", source)
    await_that("the chunk is copied from the page cache", lambda: stage.pieces(target))
    time.sleep(1)
    stage.stop(source, how=signal.SIGKILL)
    time.sleep(30)
    assert stage.pieces(target) and not stage.is_readable()
    stage.must("remove", source, "--force")
    stage.operate("scrub", "--accept-old")
    await_that("the copy is used", stage.is_readable)


if __name__ == "__main__":
    main(globals())
