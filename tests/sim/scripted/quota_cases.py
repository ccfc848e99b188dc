"""Quotas hold across a restart of the metaserver, which forgets how much of them it has lent to clients."""

import contextlib
import errno
import itertools

import shoal
import world
from history import verdict
from stage import Stage, main

LIMIT, WRITE = 64 << 10, 4 << 10


def _fill(fs: shoal.FileSystem, path: str) -> None:
    with fs.open(path, "xb", buffering=0) as file:
        try:
            while True:
                file.write(bytes(WRITE))
        except OSError as error:
            assert error.errno == errno.EDQUOT, error
        file.sync()


def _come_back_late(*limit: str) -> None:
    """One client has a buffered write, and is cut off during a restart. Another client fills the quota meanwhile."""
    stage = Stage(3)
    with stage.client() as fs:
        fs.mkdir("/limited")
        fs.chmod("/limited", 0o777)
    stage.must("quota", "set", "shoal:/limited", *limit, "--size", str(LIMIT))
    with contextlib.ExitStack() as stack:
        late, other = (stack.enter_context(stage.connect(name, 60, uid=1001, gid=1001)) for name in stage.clients[:2])
        file = stack.enter_context(late.open("/limited/late", "xb", buffering=0))
        file.sync()
        file.write(bytes(WRITE))
        world.partition([world.Machine(stage.clients[0])], [stage.machines["metaserver"]])
        stage.restart("metaserver")
        filler = verdict.start_thread(lambda: _fill(other, "/limited/other"))
        filler.join(5)  # long enough to fill the quota, if the metaserver allows that
        world.heal_network()
        file.sync()
        filler.join()
        assert (late.stat("/limited/late").st_size, late.stat("/limited/other").st_size) == (WRITE, LIMIT - WRITE)


def test_a_client_that_comes_back_late_stays_within_a_quota() -> None:
    _come_back_late()


def test_a_client_that_comes_back_late_stays_within_a_limit_for_each_user() -> None:
    _come_back_late("--each-user")


def test_a_late_replay_after_a_power_cut_stays_within_a_quota() -> None:
    """The lost creates have been answered, so the late client has nothing to write out when its credit is recalled."""
    files, target = 900, "x" * 4000  # the replay of these links takes several messages of 1 MiB
    stage = Stage(3)
    with stage.client() as fs:
        fs.makedirs("/limited/late")
        fs.makedirs("/limited/other")
    stage.must("quota", "set", "shoal:/limited", "--files", str(2 * files))
    with stage.connect(stage.clients[0], 60) as late, stage.connect(stage.clients[1], 60) as other:

        def fill() -> None:
            try:
                for number in itertools.count():
                    other.mkdir(f"/limited/other/{number}")
            except OSError as error:
                assert error.errno == errno.EDQUOT, error

        late.sync()
        for number in range(files):
            late.symlink(target, f"/limited/late/{number}")
        assert len(other.listdir("/limited/late")) == files
        metaserver = stage.machines["metaserver"]
        world.partition([world.Machine(stage.clients[0])], [metaserver])
        metaserver.cut_power()
        metaserver.boot()
        stage.start("metaserver")
        filler = verdict.start_thread(fill)
        filler.join(15)  # by then the metaserver serves others without waiting for the replay
        world.heal_network()
        world.set_link(world.Machine(stage.clients[0]), metaserver, delay=0.25)
        filler.join()
        late.sync()
        assert len(other.listdir("/limited/late")) == files
        (quota,) = stage.ask("quota", "show", "shoal:/limited")["quotas"]
        assert quota["files"] <= 2 * files, quota


if __name__ == "__main__":
    main(globals())
