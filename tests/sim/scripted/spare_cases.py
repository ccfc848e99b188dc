"""Tests spare chunks, which a client far from the metaserver gets in advance, for the files that it will create."""

import os
import time

import shoal
import world
from support.wait import await_that
from stage import Stage, main

TRIP = 0.05  # seconds for a round trip from the client to the metaserver


def _make(stage: Stage, fs: shoal.FileSystem, folder: str, files: int, sync: bool = True) -> float:
    """Creates `files` small files. Returns the average time per file, in round trips to the metaserver."""
    begin = world.now()
    for _ in range(files):
        path = f"{folder}/{len(stage.contents)}"
        stage.contents[path] = os.urandom(5000)
        with fs.open(path, "xb", buffering=0) as file:
            file.write(stage.contents[path])
            (file.sync if sync else file.flush)()
    return (world.now() - begin) / TRIP / files


def _with_spares(servers: int = 3) -> tuple[Stage, shoal.FileSystem]:
    stage = Stage(servers)
    stage.move_clients_away(TRIP)
    fs = stage.connect(stage.clients[0])
    fs.mkdir("/a")
    fs.mkdir("/two")
    stage.must("policy", "set", "shoal:/two", "--copies", "2")
    _make(stage, fs, "/two", 1)
    fs.listdir("/two")
    _make(stage, fs, "/a", 6)
    assert _chunks(stage) > len(stage.contents)
    return stage, fs


def _chunks(stage: Stage) -> int:
    return int(stage.ask("status")["chunks"])


def _expect_only_the_files(stage: Stage) -> None:
    await_that("the spares are gone", lambda: _chunks(stage) == len(stage.contents))
    assert all(map(stage.is_readable, stage.contents))
    stage.must("meta", "check")
    stage.must("fsck")


def test_a_spare_chunk_saves_a_round_trip() -> None:
    stage, fs = _with_spares()
    for server in stage.chunkservers:
        world.set_link(stage.machines[stage.clients[0]], stage.machines[server], delay=TRIP)
    assert _make(stage, fs, "/a", 40) < 2.5
    _expect_only_the_files(stage)


def test_a_spare_chunk_with_other_copies_is_refused() -> None:
    stage, fs = _with_spares()
    _make(stage, fs, "/two", 3)
    _expect_only_the_files(stage)
    await_that("its replicas are gone", lambda: len(stage.pieces()) == 6 * 3 + 4 * 2)


def test_spare_chunks_are_taken_again_after_a_power_cut() -> None:
    stage, fs = _with_spares()
    _make(stage, fs, "/a", 2, sync=False)
    _make(stage, fs, "/two", 1, sync=False)
    stage.machines["metaserver"].cut_power()
    stage.machines["metaserver"].boot()
    stage.start("metaserver")
    _make(stage, fs, "/a", 1)
    _expect_only_the_files(stage)


def test_a_snapshot_sees_no_later_write_to_a_spare_chunk() -> None:
    stage, fs = _with_spares()
    stage.must("snapshot", "create", "shoal:/a", "then")
    _make(stage, fs, "/a", 6)
    assert len(fs.listdir("/a/.snapshots/then")) == 6
    stage.must("snapshot", "delete", "shoal:/a", "then")
    _expect_only_the_files(stage)


def test_spare_chunks_end_with_their_session() -> None:
    stage, fs = _with_spares()
    stage.kept_open.append(fs)
    world.partition([stage.machines[stage.clients.pop(0)]], [stage.machines["metaserver"]])
    time.sleep(5)
    _expect_only_the_files(stage)


if __name__ == "__main__":
    main(globals())
