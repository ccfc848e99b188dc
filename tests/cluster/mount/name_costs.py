"""Counts the kernel's requests to a mount, and the mount's to the metaserver, as names are made, listed and removed."""
import concurrent.futures
import itertools
import operator
import os
import pathlib
import re
import time
from collections.abc import Iterator

import pytest

from support.cluster_site import Site
from support.counted_mount import CountedMount
from support.wait import await_that

PAGE = 1024  # directory entries that a mount fetches in one request


class Counted(CountedMount):
    """A mount that also counts its asynchronous operations and prefetches."""

    def early_calls(self) -> int:
        return int(re.findall(r"^shoal_client_early_calls_total (\d+)$", self.metrics(), re.M)[0])

    def prefetched(self) -> int:
        return int(re.findall(r"^shoal_client_prefetched_files_total (\d+)$", self.metrics(), re.M)[0])


@pytest.fixture(scope="module")  # type: ignore[untyped-decorator]
def cluster() -> Iterator[Site]:
    with Site(1) as site:
        yield site


def calls(site: Site, method: str) -> float:
    return site.metric("metaserver", f'shoal_metaserver_calls_total{{method="{method}"}}')


def create(path: pathlib.Path) -> None:
    os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY))


def fill(folder: pathlib.Path, files: int) -> None:
    folder.mkdir()
    for number in range(files):
        create(folder / str(number))


def long_listing(folder: pathlib.Path) -> list[tuple[object, ...]]:
    """Returns the name and attributes of each entry of `folder`, in the order of readdir(3)."""
    shown = operator.attrgetter("st_ino", "st_mode", "st_nlink", "st_uid", "st_size", "st_mtime_ns", "st_ctime_ns")
    return [(entry.name, entry.inode(), entry.is_dir(), shown(entry.stat())) for entry in os.scandir(folder)]


def test_a_mount_lists_what_it_has_made_as_the_metaserver_does(cluster: Site) -> None:
    folder, other = cluster.new_mount() / "made", cluster.new_mount() / "made"
    fill(folder, PAGE + 20)
    (folder / "below").mkdir()
    (folder / "0").unlink()
    (folder / "1").rename(folder / "renamed")
    (folder / "renamed").stat()  # caches its attributes, which a synchronous rename does not return
    before = calls(cluster, "READ_DIR")
    listed = long_listing(folder)
    assert calls(cluster, "READ_DIR") == before
    assert listed == long_listing(other)

    # A change by the other mount interrupts a listing from the mount's cache. The metaserver must continue it at the
    # right place.
    (folder / "2").unlink()
    names = os.listdir(folder)
    last_file = next(name for name in reversed(names) if name != "below")
    names.remove(last_file)
    with os.scandir(folder) as entries:
        first = next(entries).name
        (other / last_file).unlink()
        assert [first, *(entry.name for entry in entries)] == names


def test_a_long_listing_recalls_the_leases_of_a_writer_together(cluster: Site) -> None:
    files = 200
    folder, other = cluster.new_mount() / "written", cluster.new_mount() / "written"
    fill(folder, files)
    recalls = "shoal_metaserver_lease_recalls_total"
    # Read the count before listing: if the metaserver has seemed slow, the listing itself recalls the leases.
    recalled = cluster.metric("metaserver", recalls)
    names = os.listdir(other)
    before = calls(cluster, "LOOKUP")
    for name in names[:10]:
        (other / name).stat()
    await_that("all are recalled", lambda: cluster.metric("metaserver", recalls) >= recalled + files, 20)
    assert long_listing(other) == long_listing(folder)
    assert calls(cluster, "LOOKUP") - before < files / 2


def test_a_writer_soon_creates_without_waiting_again_after_a_listing(cluster: Site) -> None:
    writer, other = Counted(cluster), cluster.new_mount() / "watched"
    fill(writer.top / "watched", 0)
    paths = (writer.top / f"watched/{number}" for number in itertools.count())

    def create_until_early() -> None:
        before = writer.early_calls()
        for path in itertools.islice(paths, 10_000):
            create(path)
            if writer.early_calls() > before:
                return
        pytest.fail("no create is asynchronous")

    def pause() -> float:
        create_until_early()
        begin = time.monotonic()
        os.listdir(other)
        create_until_early()
        return time.monotonic() - begin

    assert any(pause() < 1 for _ in range(20)), "the pause for directories that several clients change"


def test_requests_of_the_kernel_for_each_file(cluster: Site) -> None:
    files = 200
    mount = Counted(cluster)
    folder = mount.top / "counted"
    fill(folder, 0)
    handle = os.open(folder, os.O_RDONLY)  # avoids path lookups, whose cached names may time out
    try:
        before = mount.requests()
        for name in map(str, range(files)):
            os.close(os.open(name, os.O_CREAT | os.O_EXCL | os.O_WRONLY, dir_fd=handle))
            os.unlink(name, dir_fd=handle)
        asked = mount.requests() - before
    finally:
        os.close(handle)
    # GETATTR is allowed twice per file, since older kernels fetch the directory's attributes after each change.
    limits = {"LOOKUP": 1, "CREATE": 1, "FLUSH": 1, "RELEASE": 1, "UNLINK": 1, "GETATTR": 2}
    assert all(count <= files * (limits.get(request, 0) + 0.25) for request, count in asked.items()), asked


def test_the_page_cache_does_not_stop_prefetching_for_copies(cluster: Site) -> None:
    mount = Counted(cluster)
    sources = [mount.top / f"source-{number}" for number in range(80)]
    for source in sources:
        source.write_text(source.name)

    def read_all(suffix: str) -> None:
        for source in sources:
            assert source.with_suffix(suffix).read_text() == source.name

    def copy_all() -> None:
        for source in sources:
            with source.open("rb") as old, source.with_suffix(".copy").open("wb") as new:
                os.copy_file_range(old.fileno(), new.fileno(), 100)
                os.fsync(new.fileno())

    read_all("")
    before = mount.prefetched()
    with concurrent.futures.ThreadPoolExecutor() as other_thread:
        other_thread.submit(copy_all).result()
    for_copying = mount.prefetched()
    assert for_copying > before
    read_all(".copy")
    assert mount.prefetched() > for_copying
