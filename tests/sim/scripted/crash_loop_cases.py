"""Checks that Shoal reports servers that crash again and again, although they run in between."""

import signal
import time
from collections.abc import Callable

from support.wait import await_that
from stage import Stage, main


def _keep_crashing(stage: Stage, times: int, down: float) -> None:
    stage.write()
    server = stage.holders()[0]
    # Wait until the replica is no longer flagged as being written. Otherwise a single crash could get it replaced, and
    # the check below would pass for the wrong reason.
    time.sleep(35)
    for _ in range(times):
        with stage.stopped(server, how=signal.SIGKILL):
            time.sleep(down)
        time.sleep(3)
    assert "crashes again and again" in str(stage.ask("health"))
    assert server not in stage.holders() and len(stage.holders()) == 3
    await_that("it is taken back", stage.is_well)


def test_a_server_that_keeps_crashing_is_reported_and_rebuilt() -> None:
    _keep_crashing(Stage(4), 10, down=0.5)


def test_slow_reboots_do_not_hide_a_crash_loop() -> None:
    _keep_crashing(Stage(4, grace="3m"), 7, down=125)


def _expect_flapping(stage: Stage, victim: Callable[[], str], down: float, words: str) -> None:
    for crashes in range(5):
        assert "METASERVER_FLAPPING" not in str(stage.ask("health")), crashes
        with stage.stopped(victim(), how=signal.SIGKILL):
            time.sleep(down)
        time.sleep(8)
    assert f"again and again, {words}" in str(stage.ask("health")) and not stage.is_well()
    await_that("the warning ends", stage.is_well, 60)


def test_a_metaserver_that_keeps_crashing_is_reported() -> None:
    stage = Stage(3)
    for _ in range(6):
        stage.restart("metaserver")
        await_that("clean restarts are no trouble", stage.is_well, 5)
    time.sleep(1)  # lets the metaserver save its events, since a kill loses the latest ones
    for _ in range(2):  # the second round checks that crashes are counted from 0 after the warning ends
        _expect_flapping(stage, lambda: "metaserver", 0.5, "the metaserver crashes")


def test_primaries_that_keep_crashing_are_reported() -> None:
    stage = Stage(3, standbys=2)
    time.sleep(3)  # lets the standbys copy the primary's event log
    _expect_flapping(stage, lambda: stage.standbys()["primary"], 1, "the primary metaserver fails")


def test_a_standby_that_keeps_crashing_is_reported() -> None:
    stage = Stage(3, standbys=2)
    standby = next(name for name in stage.metaservers if name != stage.standbys()["primary"])
    _expect_flapping(stage, lambda: standby, 1, f"standby {standby} ")


if __name__ == "__main__":
    main(globals())
