"""The frozen stores with a feed, a disk cache, the cluster's own backup and limits by owner open whole (README.md)."""

import json
import os
import pathlib
import shutil
import subprocess

from support.cluster_site import Site

DATA = b"".join(b"%07d\n" % block * 512 for block in range(40))
CURSOR = "5bfdafda8bc7dc15-0-2-18f738c9d7aeb956"  # as a reader of that release has saved it


def unpack(site: Site, archive: str) -> None:
    site.kill(*site.servers)
    for server in site.servers:
        shutil.rmtree(site.folder / server)
    subprocess.run(["tar", "-xzf", pathlib.Path(__file__).with_name(archive), "-C", site.folder], check=True)


def test_a_feed_an_index_and_a_disk_cache() -> None:
    with Site(2, capacity="96MiB") as site:
        unpack(site, "v5.tar.gz")
        site.start(*site.servers)
        site.await_sound()
        mount = site.new_mount("-o", f"cache={site.folder}/cache,cache_size=16M")
        assert site.ask("cache", "show", mount / "fed/large")["paths"][0]["cached_bytes"] == len(DATA)
        assert (mount / "fed/large").read_bytes() == DATA
        assert [(mount / f"small-{number}").read_text() for number in range(20)] == list(map(str, range(20)))

        (site.top / "cursor").write_text(CURSOR)
        watch = [f"{site.programs}/shoal", "watch", "shoal:/fed", "--json", f"--cursor={site.top}/cursor"]
        if os.geteuid() == 0:  # only the directory's owner may read its feed
            with subprocess.Popen(watch, env=site.environment, stdout=subprocess.PIPE) as reader:
                assert reader.stdout
                changes = [json.loads(reader.stdout.readline()) for _ in range(2)]
                reader.terminate()
            assert [(one["change"], one["path"]) for one in changes] == [("renamed", "large"), ("closed", "large")]


def test_the_backup_that_chunkservers_keep() -> None:
    with Site(3, capacity="96MiB") as site:
        unpack(site, "v6.tar.gz")
        site.run("meta", "restore", "--from-cluster", site.folder / "chunkserver-1", "--to", site.folder / "metaserver")
        site.start(*site.servers)
        site.await_sound()
        assert site.read("shoal:/home/link") == b"second"
        assert site.read("shoal:/home/.snapshots/one/file") == b"first"


def test_limits_by_owner_and_counts_of_snapshots() -> None:
    with Site(2, capacity="96MiB") as site:
        unpack(site, "v7.tar.gz")
        site.start(*site.servers)
        site.await_sound()
        owners = site.ask("quota", "show", "shoal:/shared", "--users", "--groups")["owners"]
        assert [(one["kind"], one["id"], one["used_bytes"], one["max_bytes"], one["max_files"]) for one in owners] == [
            ("user", 4001, 3000, 2 << 20, 10),
            ("user", 4002, 1000, 1 << 20, 10),
            ("group", 5000, 4000, 3 << 20, None),
        ]
        schedule = site.ask("snapshot", "schedule", "shoal:/shared")
        assert (schedule["every_seconds"], schedule["daily"], schedule["monthly"]) == (86400, 30, 12)
        assert site.read("shoal:/shared/.snapshots/auto-20270105-120324/4001") == b"x" * 3000


def test_what_release_0_3_0_has_stored() -> None:
    with Site(2, capacity="96MiB") as site:
        unpack(site, "0.3.0.tar.gz")
        site.start(*site.servers)
        site.await_sound()
        home = site.new_mount() / "home"
        assert home.stat().st_mode & 0o777 == 0o750
        assert site.read("shoal:/home/link") == site.read("shoal:/home/private/large") == DATA
        assert site.read("shoal:/home/private/file") == b"second"
        assert site.read("shoal:/home/private/.snapshots/one/file") == b"first"
        site.run("undelete", "shoal:/home/private/removed")
        assert site.read("shoal:/home/private/removed") == b"in the trash"
        if os.geteuid() == 0:  # only root may enter the directory
            assert os.getxattr(home / "link", "user.note") == b"kept"
