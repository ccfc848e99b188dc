"""Checks that metadata backups and a standby's copy are complete, although writes go on and machines fail meanwhile."""

import shutil
import signal
import time

import world
from support.wait import await_that, holds_within
from stage import Stage, main

BACKUPS = world.ROOT / "backups"


def test_backups_of_tables_survive_power_cuts() -> None:
    BACKUPS.mkdir()
    stage = Stage(1, replicas=1, backup=str(BACKUPS), backup_every="1s", backup_keep="3", backup_incremental="true")
    machine, chance = stage.machines["metaserver"], world.stream("power")
    with stage.stopped("metaserver"):
        shutil.rmtree(BACKUPS)
        world.Disk(machine, BACKUPS)
    interrupted = 0
    for number in range(12):
        stage.write(f"/{number}", 100)
        for _ in range(5000):
            if any(BACKUPS.glob("*.partial")):
                break
            time.sleep(0.001)
        time.sleep(chance.uniform(0, 0.02))
        interrupted += any(BACKUPS.glob("*.tables.partial"))
        machine.cut_power(chance, 512)
        machine.boot()
        stage.start("metaserver")
        for backup in BACKUPS.glob("*Z"):
            checked = stage.shoal("meta", "check", str(backup))
            assert checked.returncode == 0 or not backup.exists(), checked.stdout
    assert interrupted
    time.sleep(5)
    with stage.stopped("metaserver"):
        assert len(list(BACKUPS.glob("*Z/index"))) in (3, 4), "the newest may not have replaced the oldest yet"
        stage.restore(str(BACKUPS))
    await_that("the files are back", lambda: all(map(stage.is_readable, stage.contents)))


def test_a_standby_that_copies_follows_the_log() -> None:
    stage = Stage(1, replicas=1, standbys=2, copy_rate="1KiB/s", standby_log="64KiB")
    names = [f"/{number}" for number in range(20)]
    for name in names:
        stage.write(name, 100)
    # Add 2.4 MB of metadata. At the copy rate of 1 KiB/s alone, a standby could not copy that before the loop below
    # gives up.
    for number in range(60):
        stage.write(f"/large{number}", 100)
        with stage.client() as fs:
            fs.setxattr(f"/large{number}", "user.large", bytes(40_000))
    joiner = next(name for name in stage.metaservers if name != stage.standbys()["primary"])
    copies = stage.log(joiner).count("the metadata is copied")
    with stage.stopped(joiner, how=signal.SIGKILL):
        shutil.rmtree(stage.disks[joiner].path / "db")
    chance, changes = world.stream("changes"), 0
    with stage.client() as fs:
        while stage.log(joiner).count("the metadata is copied") == copies:
            name = chance.choice(names)
            # This change is larger than the 16 KiB of log that fit into one response to the standby under
            # SHOAL_TEST_CAPS.
            fs.setxattr(name, "user.large", bytes(40_000))
            fs.removexattr(name, "user.large")
            fs.remove(name)
            del stage.contents[name]
            stage.write(name, 100)
            changes += 1
            assert changes < 500
            time.sleep(0.3)
    assert changes * 40_000 > 8 * 65536, "more than the primary keeps"
    assert "could not be copied" not in stage.log(joiner)
    assert holds_within(30, lambda: stage.operate("meta", "switch-to", joiner))
    stage.must("meta", "check")
    assert all(map(stage.is_readable, names))


def test_a_lone_metaserver_serves_no_files_before_a_chunkserver_is_back() -> None:
    stage = Stage(2, replicas=2)
    stage.write()
    with stage.stopped(*stage.chunkservers):
        stage.restart("metaserver")
        refusal = stage.shoal("ls", "shoal:/")
        assert refusal.returncode != 0 and "start the chunkservers" in refusal.stdout, refusal.stdout
        assert not stage.operate("health", "NO_SERVERS")
    assert stage.is_readable()
    stage.stop(*stage.chunkservers)
    stage.restart("metaserver")
    time.sleep(10)
    for server in stage.chunkservers:
        stage.must("remove", server, "--force")
    stage.must("ls", "shoal:/")


if __name__ == "__main__":
    main(globals())
