"""Tests the metadata backups that chunkservers keep, and backups to a directory."""

import os
import pathlib
import shutil
import signal
import time
from typing import Any

import world
from support.wait import await_that
from stage import FILE, Stage, main

ROUND = 12  # seconds; long enough for one round of backups, which the cases run every 10 s


def _stage(chunkservers: int = 3, **options: Any) -> Stage:
    stage = Stage(chunkservers, cluster_backup_every="10s", **options)
    stage.write()
    time.sleep(ROUND)
    return stage


def _indexes(stage: Stage) -> dict[str, pathlib.Path]:
    """Returns the index file of the metadata backup in each chunkserver data directory, by that directory's name."""
    return {path.parents[2].name: path for path in sorted(stage.folder.glob("chunkserver*/metadata/*/index"))}


def _notes(stage: Stage) -> list[str]:
    """Returns the codes of `shoal health`'s notes, except TEST_HOOKS, which SHOAL_TEST_CAPS causes in every case."""
    return [note["code"] for note in stage.ask("health")["notes"] if note["code"] != "TEST_HOOKS"]


def _destroy(stage: Stage) -> None:
    stage.stop(*stage.metaservers, how=signal.SIGKILL)
    stage.destroy_metadata()


def _expect_all_back(stage: Stage, *words: str) -> dict[str, Any]:
    answer = stage.restore_from_cluster(*words)
    assert "backup_time" in answer, answer
    stage.start("metaserver", *stage.chunkservers)
    await_that("all files are back", lambda: all(map(stage.is_readable, stage.contents)))
    stage.must("meta", "check")
    return answer


def _codes(stage: Stage) -> set[str]:
    return {check["code"] for check in stage.ask("health")["checks"]}


def test_a_restart_amid_the_reports_after_a_restore_leaves_no_chunk_unsettled() -> None:
    stage = _stage(grace="10m")
    stage.must("meta", "backup", backup := str(stage.folder / "backup"))
    stage.stop("chunkserver-3")
    stage.overwrite(10)
    stage.stop("metaserver")
    stage.restore(backup)
    stage.start("metaserver")
    time.sleep(ROUND)
    stage.stop("metaserver")
    stage.start("metaserver", "chunkserver-3")
    await_that("all is settled, though nobody reads", lambda: _codes(stage) == {"FILES_MIXED"})
    stage.accept_overwrite()
    assert stage.is_readable()


def test_with_no_setting_all_metaservers_may_be_lost_twice() -> None:
    stage = Stage(4, standbys=2)
    stage.write()
    time.sleep(200)
    for incarnation in 2, 3:
        _destroy(stage)
        assert _expect_all_back(stage)["incarnation"] == incarnation


def test_an_empty_metaserver_names_the_restore_after_the_other_ways() -> None:
    stage = _stage()
    _destroy(stage)
    said = stage.try_start("metaserver").stdout
    assert said.index("mount it") < said.index("other metaservers") < said.index("--from-cluster"), said


def test_a_served_cluster_is_not_rolled_back() -> None:
    stage = _stage()
    elsewhere = ("--meta", "127.0.0.1:7699", "--chunkserver", stage.address("chunkserver-1"))
    for words in ("--from-cluster",), ("--from-cluster", *elsewhere), (str(stage.folder / "chunkserver-1"), *elsewhere[:2]):
        assert stage.ask("meta", "restore", "--to", str(world.ROOT / "new"), *words)["error"]["code"] == "BUSY", words
    assert not list(world.ROOT.glob("new/*"))


def test_an_idle_cluster_sends_no_backup() -> None:
    stage = _stage()
    time.sleep(60)
    before = [path.read_bytes() for path in _indexes(stage).values()]
    time.sleep(700)
    assert len(before) == 3 and before == [path.read_bytes() for path in _indexes(stage).values()]
    assert stage.is_well()


def test_a_backup_is_replaced_when_its_server_goes_and_the_newest_is_found() -> None:
    stage = _stage(5)
    gone = min(_indexes(stage))
    with stage.stopped(gone):
        stage.write("/later")
        time.sleep(ROUND)
        assert len(_indexes(stage)) == 4
        _destroy(stage)
    time.sleep(5)
    _expect_all_back(stage, "--meta", "127.0.0.1:7699", "--chunkserver", stage.address(gone))


def test_a_newer_backup_that_turns_up_after_the_restore_is_named() -> None:
    stage = _stage()
    with stage.stopped("chunkserver-1"):
        stage.write("/later")
        time.sleep(ROUND)
        _destroy(stage)
    with stage.stopped(*stage.chunkservers[1:]):
        assert stage.restore_from_cluster()["silent_servers"] == stage.chunkservers[1:]
    stage.start("metaserver")
    time.sleep(ROUND)
    assert _codes(stage) == {"NEWER_BACKUP"}
    with stage.stopped("metaserver"):
        stage.restore(str(stage.folder / "chunkserver-2/metadata/1"))
    await_that("the later file is back", lambda: stage.is_readable("/later"))


def test_standbys_that_were_only_stopped_are_reported_and_can_be_used() -> None:
    stage = _stage(standbys=2, tls=True)  # that handshake does not tell the incarnation
    stage.write("/later")
    stage.stop(*stage.metaservers, how=signal.SIGKILL)
    stage.restore_from_cluster("--move-aside")
    stage.start(*stage.metaservers)
    time.sleep(ROUND)
    assert "from before the restore" in stage.shoal("health", "--meta", stage.address("metaserver")).stdout
    stage.stop(*stage.metaservers)
    file, data = str(world.ROOT / "last"), str(stage.folder / "metaserver-2")
    stage.must("meta", "backup", file, "--dir", data)
    stage.must("meta", "set-aside", "--dir", data)  # the backup has left a note there
    stage.must("meta", "restore", file, "--to", data, "--incarnation-above", "2")
    stage.start("metaserver")
    await_that("the chunkservers join the earlier one", lambda: stage.shoal("ls", "shoal:/").returncode == 0)
    stage.start("metaserver-2")
    await_that("the later file is back", lambda: stage.is_readable("/later"))


def test_removing_a_server_that_a_restore_waits_for_reports_no_false_loss() -> None:
    stage = _stage(grace="10m")
    _destroy(stage)
    stage.stop("chunkserver-1")
    stage.restore_from_cluster()
    stage.start("metaserver")
    time.sleep(ROUND)
    assert not _notes(stage)
    assert ": 0 lost" in stage.shoal("remove", "chunkserver-1", "--force").stdout
    await_that("the file is back", stage.is_readable)


def test_one_standbys_setting_deletes_no_backup() -> None:
    stage = _stage(standbys=2)
    with stage.reconfigured("metaserver-2", "cluster-backup-every", "0"):
        await_that("it is the primary", lambda: stage.operate("meta", "switch-to", "metaserver-2"))
        time.sleep(ROUND)
        assert len(_indexes(stage)) == 3


def test_outdated_backups_and_tables_are_deleted() -> None:
    stage = _stage(4, keep_unknown="60s")
    with stage.stopped(min(_indexes(stage))):
        time.sleep(ROUND)
    for _ in range(8):  # each restart makes LevelDB write a new table file
        stage.restart("metaserver")
        time.sleep(ROUND)
    assert len(_indexes(stage)) == 3
    for index in _indexes(stage).values():
        assert len(list(index.parents[1].glob("*/*.ldb"))) <= len(list(stage.folder.glob("metaserver/db/*.ldb"))) < 8
    _destroy(stage)
    _expect_all_back(stage)
    time.sleep(ROUND)
    assert list(stage.folder.glob("*/metadata/1/index"))
    time.sleep(60)
    assert not list(stage.folder.glob("*/metadata/1"))


def _with_two_tables() -> tuple[Stage, list[str]]:
    stage = _stage()
    for _ in range(2):
        stage.restart("metaserver")
        time.sleep(ROUND)
    return stage, sorted(path.name for path in stage.folder.glob("chunkserver-1/metadata/1/*.ldb"))


def _rot(stage: Stage, server: str, name: str) -> None:
    stage.disks[server].rot(stage.folder / server / "metadata/1" / name, 150, b"rot")


def test_damaged_backups_are_sent_again() -> None:
    stage, tables = _with_two_tables()
    _rot(stage, "chunkserver-1", tables[0])
    _rot(stage, "chunkserver-2", "index")
    shutil.rmtree(stage.folder / "chunkserver-3/metadata")
    time.sleep(ROUND)
    for server in stage.chunkservers:
        stage.must("meta", "check", str(stage.folder / server), "--scratch", str(world.ROOT))


def test_three_damaged_backups_make_a_whole_one() -> None:
    stage, tables = _with_two_tables()
    _destroy(stage)
    for server, name in zip(stage.chunkservers, ["index", *tables], strict=True):
        _rot(stage, server, name)
    _expect_all_back(stage)


def test_a_stopped_chunkservers_disk_serves_after_the_key_is_lost() -> None:
    stage = _stage()
    _destroy(stage)
    stage.stop(*stage.chunkservers)
    (stage.folder / "cluster.key").write_text(os.urandom(32).hex() + "\n")
    assert _expect_all_back(stage, str(stage.folder / "chunkserver-2"))["silent_servers"] == stage.chunkservers


def test_a_power_cut_leaves_a_whole_backup() -> None:
    stage, chance = _stage(1, replicas=1), world.stream("cuts")
    (server,) = stage.chunkservers
    for cut in range(20):
        stage.restart("metaserver")  # makes LevelDB write and merge tables, so the backup must change
        time.sleep(1.5)
        stage.disks[server].set_delay(0.05)
        time.sleep(0.6 + cut * 0.04)
        stage.machines[server].cut_power(chance)
        stage.machines[server].boot()
        stage.disks[server].heal()
        stage.must("meta", "check", str(stage.folder / server), "--scratch", str(world.ROOT))
        stage.start(server)


def test_a_backup_leaves_a_drained_disk() -> None:
    stage = _stage(two_disks=True)
    disk = min(_indexes(stage))
    stage.must("drain", f"chunkserver-1:{stage.folder / disk}", "--wait")
    time.sleep(ROUND)
    assert disk not in _indexes(stage) and len(_indexes(stage)) == 3


def _replace_chunk(stage: Stage) -> None:
    stage.must("snapshot", "create", "shoal:/", "brief")
    stage.write()
    stage.must("snapshot", "delete", "shoal:/", "brief")
    time.sleep(30)


def test_old_chunks_stay_exactly_until_the_next_backup() -> None:
    stage = Stage(3)
    stage.write()
    stage.must("meta", "backup", "--to-cluster")
    _replace_chunk(stage)
    assert len(stage.pieces()) == 6
    stage.must("meta", "backup", "--to-cluster")
    time.sleep(10)
    assert len(stage.pieces()) == 3
    backed_up = dict(stage.contents)
    _replace_chunk(stage)
    _destroy(stage)
    stage.contents = backed_up
    _expect_all_back(stage)


def test_failing_cluster_backups_are_reported() -> None:
    stage = _stage()
    folders = [stage.folder / server / "metadata" for server in stage.chunkservers[1:]]
    for folder in folders:
        shutil.rmtree(folder)
        folder.touch()
    time.sleep(90)
    assert _codes(stage) == {"CLUSTER_BACKUP_LATE"}
    for folder in folders:
        folder.unlink()
    await_that("all is well", stage.is_well)


def test_a_setting_turns_cluster_backups_off() -> None:
    stage = _stage()
    with stage.reconfigured("metaserver", "cluster-backup-every", "0"):
        time.sleep(ROUND)
        assert not _indexes(stage) and stage.is_well()
        assert _notes(stage) == ["NO_BACKUP"]
        assert not stage.operate("meta", "backup", "--to-cluster")
    time.sleep(ROUND)
    assert len(_indexes(stage)) == 3 and not _notes(stage)


def test_backups_to_a_directory_go_on_after_a_switch() -> None:
    stage, folder = Stage(3, standbys=2), world.ROOT / "backups"
    folder.mkdir()
    stage.own_settings["metaserver"]["backup-every"] = "10s"
    with stage.reconfigured("metaserver", "backup", str(folder)):
        await_that("the standbys are in sync", stage.is_whole)
        stage.must("meta", "switch-to", "metaserver-2")
        before = set(folder.iterdir())
        time.sleep(3 * ROUND)
        assert len(set(folder.iterdir()) - before) >= 2
        assert f"'backup' is the default on metaserver-2, metaserver-3; {folder} on metaserver" in stage.shoal("health").stdout
        stage.must("health")
        shutil.rmtree(folder)
        time.sleep(ROUND)
        assert _codes(stage) == {"BACKUP_FAILED", "SETTINGS_DIFFER"}


def test_a_directory_of_backups_that_hangs_holds_nothing_up() -> None:
    stage = Stage(3, backup_every="10s")
    disk = world.Disk(stage.machines["metaserver"], world.ROOT / "backups")
    with stage.reconfigured("metaserver", "backup", str(disk.path)):
        time.sleep(ROUND)
        for calls in world.Calls.SYNC, world.Calls.ALL:
            disk.hang(calls)
            time.sleep(ROUND)
            stage.stop("metaserver")
            stage.start("metaserver")
        stage.write(FILE)
        time.sleep(150)
        assert "does not answer" in stage.shoal("health", "BACKUP_FAILED").stdout
        disk.heal()
        await_that("all is well", stage.is_well)


if __name__ == "__main__":
    main(globals())
