"""Checks that a power cut leaves files that were not synced no worse than ext4 does."""

import contextlib
import os
import signal
import time

import shoal
import world
from support.wait import await_that
from stage import FILE, Stage, main

METADATA_IS_DURABLE = 4  # seconds; data is synced after ten


def _cut_power(stage: Stage, *servers: str) -> None:
    time.sleep(METADATA_IS_DURABLE)
    with stage.held_down(*servers), world.time_stopped():
        for server in servers:
            stage.machines[server].cut_power()
            stage.machines[server].boot()


def _put(fs: shoal.FileSystem, path: str, data: bytes, *, sync: bool = False) -> shoal.RawFile:
    """Appends `data` to the file, and returns it open."""
    file = fs.open(path, "ab", buffering=0)
    file.write(data)
    if sync:
        file.sync()
    else:
        file.flush()
    return file


def _read(stage: Stage, path: str = FILE) -> bytes:
    with stage.client(timeout=60) as fs, fs.open(path, "rb", buffering=0) as file:
        return file.readall()


def _stage_with_writer(copies: int = 3) -> tuple[Stage, shoal.FileSystem]:
    stage = Stage(copies, replicas=copies)
    fs = stage.connect(stage.clients[1], 60)
    stage.kept_open.append(fs)
    return stage, fs


def test_a_lost_append_leaves_no_zeros() -> None:
    stage, fs = _stage_with_writer()
    synced = {"/small": b"synced\n" * 100, "/large": b"synced\n" * 50_000, "/padded": b"synced\n" + bytes(10_000)}
    for path, data in synced.items():
        _put(fs, path, data, sync=True).close()
    for path in synced:
        stage.kept_open.append(_put(fs, path, b"later\n" * 5000 + bytes(1000)))
    _cut_power(stage, *stage.servers)
    for path, data in synced.items():
        assert _read(stage, path) == data, path

    def are_named() -> bool:
        events = stage.shoal("events", "--kind", "unsynced-lost").stdout
        return all(path in events for path in synced)

    await_that("events name the files", are_named)
    stage.must("meta", "check")


def test_final_zeros_that_were_stored_stay() -> None:
    stage, fs = _stage_with_writer()
    archive = b"member" * 20_000 + bytes(10_000)
    _put(fs, FILE, archive).close()
    time.sleep(30)
    stage.kept_open.append(_put(fs, FILE, b"later"))
    _cut_power(stage, *stage.servers)
    assert _read(stage) == archive


def test_zeros_that_overwrite_the_end_of_a_synced_file_stay() -> None:
    stage, fs = _stage_with_writer()
    file = fs.open(FILE, "x+b", buffering=0)
    stage.kept_open.append(file)
    file.write(b"data" * 50_000)
    file.flush()
    file.sync()
    file.seek(100_000)
    file.write(bytes(100_000))
    file.sync()
    _cut_power(stage, *stage.servers)
    assert _read(stage) == b"data" * 25_000 + bytes(100_000)


def test_an_end_that_spans_two_chunks_is_cut_whole() -> None:
    stage, fs = _stage_with_writer(copies=1)
    synced = b"s" * ((64 << 20) - 100_000)
    _put(fs, FILE, synced, sync=True).close()
    stage.kept_open.append(_put(fs, FILE, b"l" * 200_000))
    _cut_power(stage, *stage.servers)
    await_that("it is shortened", lambda: fs.stat(FILE).st_size == len(synced))


def test_a_writer_that_survives_hears_of_the_lost_end_race() -> None:
    stage, fs = _stage_with_writer()
    _put(fs, FILE, b"synced\n" * 50_000, sync=True).close()
    file = _put(fs, FILE, b"later\n" * 5000)
    stage.kept_open.append(file)
    _cut_power(stage, *stage.chunkservers)
    assert _read(stage) == b"synced\n" * 50_000
    with contextlib.suppress(OSError):
        file.sync()
        raise AssertionError("the sync hides the loss")


def _lose_new_files(copies: int) -> None:
    stage, fs = _stage_with_writer(copies)
    files = {f"/{size}": b"new\n" * size for size in (100, 50_000, 1_000_000)}
    for path, data in files.items():
        stage.kept_open.append(_put(fs, path, data))
    _cut_power(stage, *stage.servers)
    await_that("all is well", stage.is_well)
    for path, data in files.items():
        assert data.startswith(_read(stage, path)), path
    stage.must("fsck")
    stage.must("meta", "check")


def test_new_files_that_perish_need_no_operator() -> None:
    _lose_new_files(3)


def test_new_files_that_perish_on_the_only_server_need_no_operator() -> None:
    _lose_new_files(1)


def test_a_new_file_that_perishes_needs_no_operator_after_a_second_start() -> None:
    stage, fs = _stage_with_writer()
    stage.kept_open.append(_put(fs, FILE, b"new\n" * 50_000))
    with stage.held_down(*stage.metaservers):
        _cut_power(stage, *stage.servers)
        time.sleep(2)
        stage.restart(*stage.chunkservers)
    await_that("all is well", stage.is_well)
    stage.must("fsck")


def test_a_new_file_that_a_copied_disk_lacks_is_not_taken_for_perished() -> None:
    stage, server = Stage(1, replicas=1), "chunkserver-1"
    stage.write("/older")
    image = stage.image_of(server)
    with stage.client() as fs:
        with fs.open(FILE, "wb") as file:
            file.write(b"new\n" * 50_000)
        with stage.stopped(server, how=signal.SIGKILL), stage.unplugged(server):
            stage.disks[server] = image
        time.sleep(30)
        assert fs.stat(FILE).st_size == 200_000
        assert FILE in stage.shoal("fsck").stdout


def test_the_writer_of_a_perished_file_hears_of_it_at_once() -> None:
    stage, fs = _stage_with_writer()
    file = _put(fs, FILE, b"new\n" * 50_000)
    stage.kept_open.append(file)
    _cut_power(stage, *stage.chunkservers)
    await_that("the file is empty", lambda: fs.stat(FILE).st_size == 0)
    began = time.monotonic()
    with contextlib.suppress(OSError):
        file.sync()
        raise AssertionError("the sync hides the loss")
    assert time.monotonic() - began < 5
    file.write(b"again")
    file.sync()
    assert _read(stage) == b"again"


def test_a_synced_file_that_is_gone_after_a_power_cut_is_reported() -> None:
    stage, fs = _stage_with_writer()
    stage.kept_open.append(_put(fs, FILE, b"synced\n" * 50_000, sync=True))
    with stage.stopped(*stage.chunkservers, how=signal.SIGKILL):
        for piece in stage.pieces():
            os.unlink(piece.path)
    await_that("the loss is known", lambda: not stage.operate("health", "CHUNKS_LOST"))
    time.sleep(60)
    assert not stage.operate("fsck")


if __name__ == "__main__":
    main(globals())
