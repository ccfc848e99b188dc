"""Checks that no data is lost when a server fails in the middle of repairing a batch of small replicas."""

import os
import signal

import world
from support.wait import await_that
from stage import Stage, main

FILES = 24


def _fail_in_a_batch(role: str, point: str, power: bool) -> None:
    """Kills a server when it reaches the fault point `point` for the third time during a repair, and checks all files.

    With `power`, all remaining servers' machines then lose power too.
    """
    stage = Stage(4, grace="5s")
    with stage.client() as fs:
        for number in range(FILES):
            stage.contents[f"/{number}"] = data = os.urandom(4096 * (1 + number % 3))
            with fs.open(f"/{number}", "xb", buffering=0) as file:
                file.write(data)
                file.sync()
    lost, *left = stage.chunkservers
    killed = "metaserver" if role == "metaserver" else left[0]
    stage.stop(killed)
    stage.start(killed, environment={"SHOAL_TEST_KILL_AT": f"{point}*3"})
    stage.stop(lost, how=signal.SIGKILL)
    await_that(f"{killed} has reached {point}", lambda: not stage.pid(killed))
    down = ["metaserver", *left] if power else [killed]
    if power:
        for name in down:
            stage.machines[name].cut_power(world.stream(f"power {name}"), 512)
            stage.machines[name].boot()
    stage.start(*down)
    await_that("all is repaired", lambda: stage.operate("fsck"), 300)
    assert all(sorted(stage.holders(path)) == left for path in stage.contents)
    stage.must("scrub")
    stage.must("meta", "check")
    assert all(stage.is_readable(path) for path in stage.contents)


def test_a_kill_between_the_syncs_of_a_batch_of_copies() -> None:
    _fail_in_a_batch("chunkserver", "copy:slot-written", power=False)


def test_a_power_cut_between_the_syncs_of_a_batch_of_copies() -> None:
    _fail_in_a_batch("chunkserver", "copy:slot-written", power=True)


def test_a_kill_before_the_sync_of_a_batch_of_versions() -> None:
    _fail_in_a_batch("chunkserver", "batch:version-written", power=False)


def test_a_power_cut_before_the_sync_of_a_batch_of_versions() -> None:
    _fail_in_a_batch("chunkserver", "batch:version-written", power=True)


def test_a_power_cut_before_a_batch_is_committed() -> None:
    _fail_in_a_batch("metaserver", "version-raise:all-set", power=True)


if __name__ == "__main__":
    main(globals())
