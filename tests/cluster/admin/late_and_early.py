"""Tests disks that are mounted after their chunkserver has started, and a standby metaserver whose clock is ahead."""


from support.cluster_site import MIB, Site, content
from support.wait import await_that
from support.wrong_clock import build_wrong_clock


def add_disks(site: Site) -> None:
    for server in site.chunkservers:
        (site.top / server).mkdir()
        with open(site.folder / f"etc/{server}.conf", "a") as settings:
            print("data =", site.top / server, file=settings)
    site.restart(*site.chunkservers)
    site.await_well()


def test_a_disk_that_is_mounted_after_the_start_is_taken_into_service() -> None:
    files = {f"shoal:/{number}": content(MIB, number) for number in range(12)}
    with Site(3) as site:
        add_disks(site)
        for name, data in files.items():
            site.put(name, data)
        site.stop(*site.chunkservers)
        disks = [site.top / server for server in site.chunkservers]
        assert all(list(disk.glob("chunks/*/*")) for disk in disks)
        for disk in disks:
            disk.rename(f"{disk}.away")
        site.start(*site.chunkservers)
        await_that("the disks count as failed", lambda: site.shoal("health").stdout.count("does not exist") == 3)
        pids = list(map(site.pid, site.chunkservers))
        disks[0].mkdir()
        for disk in disks[1:]:
            disk.with_suffix(".away").rename(disk)
        await_that("two are back", lambda: site.shoal("health").stdout.count("does not exist") == 1, 60)
        assert not list(disks[0].iterdir()), "an empty directory is left alone"
        disks[0].with_suffix(".away").rename(disks[0])
        site.await_well()
        assert all(site.read(name) == data for name, data in files.items())
        assert list(map(site.pid, site.chunkservers)) == pids


def test_a_standby_whose_clock_is_ahead_is_reported_and_expires_nothing() -> None:
    with Site(3, 3) as site:
        build_wrong_clock(library := site.top / "wrong-clock.so", 8)
        ahead = {"LD_PRELOAD": str(library), "ASAN_OPTIONS": "verify_asan_link_order=0"}
        for name, keep in ("week", "7d"), ("moment", "1s"):
            site.run("mkdir", f"shoal:/{name}")
            site.run("trash", "on", f"shoal:/{name}", "--keep", keep)

        def remove_one(folder: str) -> None:
            site.put(f"shoal:/{folder}/file", b"text")
            site.run("rm", f"shoal:/{folder}/file")

        def is_in_trash(folder: str) -> bool:
            return "file" in site.run("trash", "list", f"shoal:/{folder}").replace("files", "")

        remove_one("week")
        site.restart("metaserver-2", **ahead)
        await_that("health warns", lambda: "the clock of metaserver-2 is 8d ahead" in site.shoal("health").stdout, 60)
        await_that("it is in sync", site.is_in_sync, 60)
        site.run("meta", "switch-to", "metaserver-2")
        # The clock is 8 days ahead, yet the 7-day trash must not expire. The second pass follows a restart, so the
        # metaserver must have recorded the clock jump in the metadata.
        for _ in range(2):
            remove_one("moment")
            await_that("the trash expires", lambda: not is_in_trash("moment"), 60)
            assert is_in_trash("week")
            site.restart("metaserver-2", **ahead)
            await_that("it is in sync", site.is_in_sync, 60)
            site.run("meta", "switch-to", "metaserver-2")
