"""Counts a mount's requests for files that another mount has created, and checks that its caches survive another
mount's small changes."""

import contextlib
import os
import pathlib
import re
import signal
import sqlite3
import subprocess
from collections import Counter
from collections.abc import Callable, Iterator

import pytest
from name_costs import Counted, create, fill

from support.cluster_site import MIB, Site, content, write
from support.dev_cluster import worker_of
from support.relay import Relay
from support.wait import await_that

ROUND_TRIPS = [0, 0.0002, 0.0008]


class Distant(Site):
    def __init__(self, round_trip: float, servers: int = 1) -> None:
        super().__init__(servers)
        port = int(self.setting("metaserver", "listen").rpartition(":")[2])
        self.source = Relay(port, round_trip / 2).address if round_trip else ""


@pytest.fixture(scope="module", params=ROUND_TRIPS)  # type: ignore[untyped-decorator]
def cluster(request: pytest.FixtureRequest) -> Iterator[Distant]:
    with Distant(request.param) as site:
        yield site


@contextlib.contextmanager
def requests(site: Site, mount: Counted) -> Iterator[Counter[str]]:
    """Counts the requests to the metaserver in the `with` block, by method. The key "waits" counts those that were not
    asynchronous, so that a program had to wait for them."""

    def so_far() -> Counter[str]:
        background = "KEEP_ALIVE", "HEARTBEAT", "MARKS", "RELEASE"
        counts = Counter({method: count for method, count in site.calls().items() if method not in background})
        counts["waits"] = counts.total() - mount.early_calls()
        return counts

    before, made = so_far(), Counter[str]()
    yield made
    made.update(so_far() - before)
    print(dict(made))


def old_folder(site: Distant, name: str, files: int, size: int = 0) -> tuple[Counted, pathlib.Path]:
    maker = site.new_mount()
    fill(maker / name, files)
    for number in range(files if size else 0):
        (maker / name / str(number)).write_bytes(content(size, number))
    site.run("umount", maker)
    mount = Counted(site, source=site.source)
    return mount, mount.top / name


ACTS: dict[str, Callable[[pathlib.Path], object]] = {
    "stat": os.stat,
    "rename": lambda path: path.rename(f"{path}r"),
    "remove": os.unlink,
    "create": lambda path: create(path.with_suffix(".new")),
    "symlink": lambda path: path.with_suffix(".link").symlink_to(path.name),
}


# Pairs of round-trip time and number of files. Joining the pages of a long listing does not depend on the delay, so the
# large directory is tested only once.
SIZES = [(0, 4500), *((round_trip, 1100) for round_trip in ROUND_TRIPS)]


@pytest.mark.parametrize("cluster, files", SIZES, indirect=["cluster"], scope="module")  # type: ignore[untyped-decorator]
@pytest.mark.parametrize("act", ACTS)  # type: ignore[untyped-decorator]
def test_few_waits(cluster: Distant, act: str, files: int) -> None:
    mount, folder = old_folder(cluster, f"{act}{files}", files)
    with requests(cluster, mount) as made:
        for number in range(files):
            ACTS[act](folder / str(number))
    assert made["waits"] <= files / 10, "[timing] a mount stops answering early while the metaserver lags"
    assert os.listdir(folder) == os.listdir(cluster.new_mount() / folder.name)
    assert "predicted" not in cluster.log(mount.top.name)


def test_a_few_lookups_list_nothing(cluster: Distant) -> None:
    mount, folder = old_folder(cluster, "few", 4000)
    with requests(cluster, mount) as made:
        for number in range(30):
            (folder / str(number)).stat()
    # On a busy machine the mount may measure a round trip of 2 ms or more, and then rightly fetches the first page.
    assert made["READ_DIR"] == 0, "[timing] the mount has listed the directory"


def test_reading(cluster: Distant) -> None:
    mount, folder = old_folder(cluster, "read", 1000, 4096)
    with requests(cluster, mount) as made:
        for number in range(1000):
            assert (folder / str(number)).read_bytes() == content(4096, number)
        times = [(folder / str(number)).stat().st_atime_ns for number in range(1000)]
        mount.early_calls = lambda: 0  # type: ignore[method-assign]
        cluster.run("umount", mount.top)  # unmounting sends the new access times to the metaserver
    assert made["waits"] <= 300
    other = cluster.new_mount() / "read"
    assert times == [(other / str(number)).stat().st_atime_ns for number in range(1000)]


def test_a_path_through_a_link(cluster: Distant) -> None:
    mount, folder = old_folder(cluster, "linked", 2)
    other = cluster.new_mount() / "linked"
    for target in "0", "1":
        (other / "new").symlink_to(target)
        (other / "new").rename(other / "link")
        (folder / "link").stat()
        with requests(cluster, mount) as made:
            inodes = {(folder / "link").stat().st_ino for _ in range(100)}
        assert made["READLINK"] == 0 and inodes == {(other / target).stat().st_ino}


def overwrite(path: pathlib.Path) -> None:
    with open(path, "r+b") as file:
        file.write(b"x")


def test_overwrites_with_fdatasync(cluster: Distant) -> None:
    mount, folder = old_folder(cluster, "synced", 1, MIB)
    other = cluster.new_mount() / "synced"
    with open(folder / "0", "r+b", 0) as file:
        with requests(cluster, mount) as made:
            for number in range(200):
                file.write(content(4096, number))
                os.fdatasync(file)
        assert made["waits"] <= 20
        for change in lambda: overwrite(other / "0"), lambda: file.truncate(2 * MIB), lambda: os.pwrite(file.fileno(), b"x", 3 * MIB):
            os.fdatasync(file)
            change()
            os.pwrite(file.fileno(), b"y", 1)
            with requests(cluster, mount) as made:
                os.fdatasync(file)
            assert made["FSYNC"] > 0


@pytest.mark.parametrize("first", ["clone shoal:/0 shoal:/1", "snapshot create shoal:/d s"])  # type: ignore[untyped-decorator]
def test_fdatasync_after_a_clone_into_the_file(first: str) -> None:
    with Distant(0) as site:
        site.put("shoal:/0", b"x")
        site.run("mkdir", "shoal:/d")
        mount = Counted(site)
        folder = mount.top
        (folder / "unsynced").write_bytes(content(2 * MIB))
        site.run(*first.split())  # after the first clone or snapshot, copy_file_range shares chunks
        with open(folder / "unsynced", "rb") as source, open(folder / "copy", "wb", 0) as copy, open(folder / "0") as other:
            os.fsync(copy)
            with requests(site, mount) as made:
                assert os.copy_file_range(source.fileno(), copy.fileno(), 2 * MIB) == 2 * MIB
            assert made["CLONE_RANGE"] > 0
            os.fsync(other)
            with requests(site, mount) as made:
                os.fdatasync(copy)
            assert made["FSYNC"] > 0


@pytest.mark.parametrize("stays_open", [False, True])  # type: ignore[untyped-decorator]
def test_attributes_change_and_pages_stay(cluster: Distant, stays_open: bool) -> None:
    mount, folder = old_folder(cluster, f"pages{stays_open}", 1, 4 * MIB)
    here, there = folder / "0", cluster.new_mount() / folder.name / "0"
    with open(here if stays_open else os.devnull, "rb"):
        here.read_bytes()
        reads = mount.requests()["READ"]
        for change in lambda: os.link(there, f"{there}l"), lambda: there.chmod(0o600), lambda: os.system(f"touch -a {there}"):
            change()
            assert (here.stat()[:2], here.stat()[3:7], here.stat().st_ctime_ns) == (there.stat()[:2], there.stat()[3:7], there.stat().st_ctime_ns)
            assert here.read_bytes() == content(4 * MIB)
        assert mount.requests()["READ"] == reads > 0
        there.chmod(0o644)
        write(there, b"new")
        assert here.read_bytes()[:3] == b"new"


def test_one_name_changes_and_the_others_stay(cluster: Distant) -> None:
    mount, folder = old_folder(cluster, "names", 2000)
    other = cluster.new_mount() / "names"
    assert all((folder / str(number)).exists() for number in range(2000)) and not (folder / "new").exists()
    create(other / "new")
    with requests(cluster, mount) as made:
        assert all((folder / str(number)).exists() for number in range(2000)) and (folder / "new").exists()
    assert made["LOOKUP"] + made["READ_DIR"] <= 20 and len(os.listdir(folder)) == 2001
    for name in "0", "1":
        (other / name).unlink()
    assert not (folder / "0").exists() and not (folder / "1").exists()


def spares(mount: Counted) -> int:
    return int(re.findall(r"^shoal_client_spare_chunks_total (\d+)$", mount.metrics(), re.M)[0])


def test_rsync_and_sqlite_wait_for_no_grant() -> None:
    with Distant(0.01) as site:  # a round trip longer than these programs need per file, even on a busy machine
        mount, folder = old_folder(site, "programs", 0)
        (site.top / "tree").mkdir()
        for number in range(200):
            (site.top / "tree" / str(number)).write_bytes(content(4096, number))
        with requests(site, mount) as made:
            subprocess.run(["rsync", "-a", site.top / "tree", folder], check=True)
        # For most files, rsync may wait only for the write to the replicas, since opens and commits are sent in the
        # background. So count the files that got no chunk reserved in advance (a spare), and the lookups.
        assert 200 - spares(mount) + made["LOOKUP"] + made["GET_ATTR"] <= 0.3 * 200
        subprocess.run(["diff", "-r", site.top / "tree", site.new_mount() / "programs/tree"], check=True)

        with contextlib.closing(sqlite3.connect(folder / "db", isolation_level=None)) as database:
            database.executescript("CREATE TABLE t(v);" + 20 * "INSERT INTO t VALUES(1);")
            had, early = spares(mount), mount.early_calls()
            with requests(site, mount) as made:
                database.executescript(100 * "INSERT INTO t VALUES(1);")
        # An insert may wait for four round trips: three writes to the replicas, and one FSYNC at the metaserver.
        changes = made["CREATE"] + made["SET_ATTR"] + made["UNLINK"] - (mount.early_calls() - early)
        assert spares(mount) - had >= 90 and changes <= 20 and made["FSYNC"] <= 120 and made["SET_LOCK"] <= 10


@pytest.mark.parametrize("place", ["suits", "differs"])  # type: ignore[untyped-decorator]
def test_worker_and_metaserver_die_after_a_write_to_a_spare(place: str) -> None:
    with Distant(0.01, 3) as site:
        mount, folder = old_folder(site, "suits", 0)
        (mount.top / "differs").mkdir()
        site.run("policy", "set", "shoal:/differs", "--copies", "2")
        (mount.top / place / "own").mkdir()
        (folder / "first").mkdir()
        for number in range(10):
            write(folder / f"first/{number}", b"x")
        (mount.top / place / "own/known").mkdir()
        keeper, writes = site.pid(mount.top.name), site.metric("chunkserver-1", "shoal_chunkserver_writes_total")
        os.kill(site.pid("metaserver"), signal.SIGSTOP)
        writer = subprocess.Popen(["sh", "-c", f"echo new | dd of={mount.top}/{place}/own/f conv=fsync"])
        await_that("the spare is written", lambda: site.metric("chunkserver-1", "shoal_chunkserver_writes_total") > writes)
        os.kill(worker_of(keeper), signal.SIGKILL)
        site.kill("metaserver")
        site.restart("metaserver")
        assert writer.wait() == 0 and (site.new_mount() / place / "own/f").read_text() == "new\n"
        await_that("the spares are gone", lambda: site.ask("status")["chunks"] == 11)
