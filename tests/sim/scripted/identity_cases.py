"""Tests servers that are not where the rest of the cluster believes: cloned, moved, removed or just stopped."""

import signal
import subprocess
import time

import world
from support.dev_cluster import etcd_of
from support.wait import await_that
from stage import Stage, main


def _expect_refusal(stage: Stage, clone: "subprocess.Popen[bytes]") -> None:
    await_that("the clone has exited", lambda: not world.is_running(clone.pid), 20)
    assert "one of the two" in stage.log("clone"), stage.log("clone")
    await_that("all is well", stage.is_well)
    stage.write()


def test_a_cloned_primary_does_not_take_part() -> None:
    stage = Stage(3, standbys=2)
    _expect_refusal(stage, stage.start_clone("metaserver", "clone", stage.image_of("metaserver")))
    assert "is one of the metaservers" not in stage.log("clone")


def test_a_cloned_standby_that_cannot_reach_its_original_asks_the_others() -> None:
    stage = Stage(3, standbys=2)
    world.set_link(world.Machine("clone"), stage.machines["metaserver-2"], cut=True)
    _expect_refusal(stage, stage.start_clone("metaserver-2", "clone", stage.image_of("metaserver-2")))


def test_a_cloned_standby_gives_way_when_its_original_returns() -> None:
    stage = Stage(3, standbys=2)
    image = stage.image_of("metaserver-2")
    with stage.stopped("metaserver-2"):
        clone = stage.start_clone("metaserver-2", "clone", image)
        time.sleep(5)
        assert world.is_running(clone.pid), "it can't tell itself from a machine with a new address"
    _expect_refusal(stage, clone)


def test_a_standby_at_another_address_is_reported() -> None:
    stage, moved = Stage(3, standbys=2), "metaserver-2"
    with stage.reconfigured(moved, "listen", address := f"{stage.machines[moved].address}:7620"):
        time.sleep(10)
        assert "readdress" in stage.ask("health", "METASERVER_AWAY")["checks"][0]["next"]
        assert not stage.is_well()
        stage.must("meta", "standby", "readdress", address)
        await_that("all is well", stage.is_well)


def test_members_that_were_removed_while_they_were_down_exit() -> None:
    stage, gone = Stage(3, standbys=2), ("metaserver", "metaserver-2")
    stage.write()
    with stage.stopped(*gone, *map(etcd_of, gone), how=signal.SIGKILL):
        time.sleep(10)
        stage.must("meta", "standby", "force", "metaserver-3", "--others-are-gone")
        for name in gone:
            stage.must("meta", "standby", "remove", name)
    await_that("they have exited", lambda: not any(map(stage.pid, gone)), 20)
    assert all("was removed" in stage.log(name) for name in gone)


def test_a_standby_that_has_just_stopped_does_not_count_for_safe_to_stop() -> None:
    stage = Stage(3, standbys=2)
    stage.must("safe-to-stop", "metaserver-3")
    stage.stop("metaserver-2")
    assert not stage.operate("safe-to-stop", "metaserver-3")


def test_a_cloned_chunkserver_that_registers_first_is_refused() -> None:
    stage, server = Stage(3), "chunkserver-1"
    image = stage.image_of(server)
    with stage.reconfigured(server, "meta", "10.0.0.99"):
        # With this wrong metaserver address, the original runs but can't register, so its clone registers first.
        time.sleep(2)
        clone = stage.start_clone(server, "clone", image, f"--advertise={stage.address(server)}")
        await_that("the clone has exited", lambda: not world.is_running(clone.pid), 20)
    _expect_refusal(stage, clone)


def test_a_clone_in_the_place_of_a_lost_chunkserver_is_named() -> None:
    stage, server = Stage(5), "chunkserver-1"
    image = stage.image_of(server)
    stage.stop(server)
    stage.start_clone(server, "clone", image, f"--advertise={stage.address(server)}")
    await_that("health names it", lambda: "WRONG_ADDRESS" in [note["code"] for note in stage.ask("health")["notes"]])


if __name__ == "__main__":
    main(globals())
