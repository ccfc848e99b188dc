"""What files cost that another mount has made, and what a mount keeps when another makes a small change."""

import contextlib
import os
import pathlib
import re
from collections import Counter
from collections.abc import Callable, Iterator

import pytest
from name_costs import Counted, cluster, create, fill

from support.cluster_site import MIB, Site, content, write

__all__ = ["cluster"]


@contextlib.contextmanager
def requests(site: Site, mount: Counted) -> Iterator[Counter[str]]:
    """Those to the metaserver, and as "waits" those that the mount has not answered by itself."""

    def so_far() -> Counter[str]:
        found = re.findall(r'^shoal_metaserver_calls_total\{method="(\w+)"\} (\d+)', site.metrics("metaserver"), re.M)
        background = "KEEP_ALIVE", "HEARTBEAT", "MARKS", "RELEASE"
        counts = Counter({method: int(count) for method, count in found if method not in background})
        counts["waits"] = counts.total() - mount.early_calls()
        return counts

    before, made = so_far(), Counter[str]()
    yield made
    made.update(so_far() - before)
    print(dict(made))


def old_folder(site: Site, name: str, files: int, size: int = 0) -> tuple[Counted, pathlib.Path]:
    maker = site.new_mount()
    fill(maker / name, files)
    for number in range(files if size else 0):
        (maker / name / str(number)).write_bytes(content(size, number))
    site.run("umount", maker)
    mount = Counted(site)
    return mount, mount.top / name


ACTS: dict[str, Callable[[pathlib.Path], object]] = {
    "stat": os.stat,
    "rename": lambda path: path.rename(f"{path}r"),
    "remove": os.unlink,
    "create": lambda path: create(path.with_suffix(".new")),
    "symlink": lambda path: path.with_suffix(".link").symlink_to(path.name),
}


@pytest.mark.parametrize("files", [1100, 4500])  # type: ignore[untyped-decorator]
@pytest.mark.parametrize("act", ACTS)  # type: ignore[untyped-decorator]
def test_few_waits(cluster: Site, act: str, files: int) -> None:
    mount, folder = old_folder(cluster, f"{act}{files}", files)
    with requests(cluster, mount) as made:
        for number in range(files):
            ACTS[act](folder / str(number))
    assert made["waits"] <= files / 10
    assert os.listdir(folder) == os.listdir(cluster.new_mount() / folder.name)
    assert "predicted" not in cluster.log(mount.top.name)


def test_a_few_lookups_list_nothing(cluster: Site) -> None:
    mount, folder = old_folder(cluster, "few", 4000)
    with requests(cluster, mount) as made:
        for number in range(30):
            (folder / str(number)).stat()
    assert made["READ_DIR"] == 0


def test_reading(cluster: Site) -> None:
    mount, folder = old_folder(cluster, "read", 1000, 4096)
    with requests(cluster, mount) as made:
        for number in range(1000):
            assert (folder / str(number)).read_bytes() == content(4096, number)
        times = [(folder / str(number)).stat().st_atime_ns for number in range(1000)]
        mount.early_calls = lambda: 0  # type: ignore[method-assign]
        cluster.run("umount", mount.top)  # which sends the access times
    assert made["waits"] <= 300
    other = cluster.new_mount() / "read"
    assert times == [(other / str(number)).stat().st_atime_ns for number in range(1000)]


def test_a_path_through_a_link(cluster: Site) -> None:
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


def test_overwrites_with_fdatasync(cluster: Site) -> None:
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


@pytest.mark.parametrize("stays_open", [False, True])  # type: ignore[untyped-decorator]
def test_attributes_change_and_pages_stay(cluster: Site, stays_open: bool) -> None:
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


def test_one_name_changes_and_the_others_stay(cluster: Site) -> None:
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
