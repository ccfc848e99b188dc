"""Checks that new replicas or parts replace a chunk's old ones only if they still exist when the slowest is done."""

import contextlib
import signal
import time
from collections.abc import Iterator

import world
from support.wait import await_that
from history import verdict
from stage import FILE, Stage, main


@contextlib.contextmanager
def _rolling_back_the_fast_servers(stage: Stage) -> Iterator[None]:
    """Wraps a block that starts making new replicas or parts of a chunk on three chunkservers.

    One server's syncs hang. The other two finish, and then lose their new files by going back to earlier disk images.
    """
    slow, *fast = stage.chunkservers
    images = {server: stage.image_of(server) for server in fast}
    stage.disks[slow].hang(world.Calls.SYNC)
    yield
    await_that("they have their new pieces", lambda: len(stage.pieces(*fast)) == 4)
    time.sleep(0.5)
    with stage.stopped(*fast):
        for server, image in images.items():
            with stage.unplugged(server):
                stage.disks[server] = image
    time.sleep(1)  # lets the restarted servers report which replicas and parts they have


def _expect_all_pieces(stage: Stage, count: int) -> None:
    await_that("the file is readable", stage.is_readable)
    await_that("all is well", stage.is_well)
    await_that(f"the disks have {count} pieces", lambda: len(stage.pieces()) == count)
    stage.must("scrub")


def test_a_private_copy_outlives_servers_that_lose_it_early() -> None:
    stage = Stage(3)
    stage.write()
    stage.must("clone", f"shoal:{FILE}", "shoal:/clone")
    with _rolling_back_the_fast_servers(stage):
        truncation = verdict.start_thread(lambda: stage.connect(stage.clients[0], 120).truncate(FILE, 50_000))
    # Make the slow server's copy fail. The other two would be enough to go on with, so the metaserver must notice that
    # they are lost.
    with stage.stopped(slow := stage.chunkservers[0], how=signal.SIGKILL):
        stage.disks[slow].heal()
    truncation.join()
    stage.contents[FILE] = stage.contents[FILE][:50_000]
    _expect_all_pieces(stage, 6)


def test_coding_outlives_servers_that_lose_their_parts_early() -> None:
    stage = Stage(3)
    stage.write(size=2 << 20)
    with _rolling_back_the_fast_servers(stage):
        stage.must("policy", "set", "shoal:/", "--code", "2+1", "--less-safe", "--after", "0s", "--recursive")
    stage.disks[stage.chunkservers[0]].heal()
    await_that("it is coded", lambda: stage.ask("stat", f"shoal:{FILE}")["chunks"][0].get("parts"))
    _expect_all_pieces(stage, 3)


if __name__ == "__main__":
    main(globals())
