"""Quotas hold across a restart of the metaserver, which forgets how much of them it has lent to clients."""

import contextlib
import errno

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


if __name__ == "__main__":
    main(globals())
