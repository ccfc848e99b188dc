"""Tests erasure-coded files while a cluster grows, shrinks and fills up."""

import collections
import errno
import itertools
import os
import unittest

from support.cluster_site import MIB, Site, content, write
from support.environment import LONG, long_only, runs_long_part
from support.wait import holds_within


def fill(site: Site, count: int, size: int = 2 * MIB) -> dict[str, bytes]:
    files = {f"shoal:/{i}": content(size, i) for i in range(count)}
    for path, data in files.items():
        site.put(path, data)
    return files


def disk_bytes(site: Site) -> int:
    return sum(file.stat().st_blocks * 512 for file in site.files_on_disks())


class Growth(unittest.TestCase):
    def check(self, site: Site, files: dict[str, bytes], shape: str) -> None:
        """Waits until all `files` have the code `shape` ("" for replicas), then checks their contents and runs fsck. It
        runs no `policy apply`, so the metaserver must convert them by itself."""
        reached = holds_within(120, lambda: all(site.shapes(path) == [shape] for path in files))
        self.assertTrue(reached, f"{shape}: {site.shoal('policy', 'show').stdout}")
        for path, data in files.items():
            self.assertTrue(site.read(path) == data, path)
        site.run("fsck")

    def test_it_grows_and_is_drained_back(self) -> None:
        with Site(3, capacity="512MiB") as site:
            files = fill(site, 12, 16 * MIB) if LONG else fill(site, 3)
            site.add_server()
            site.code("shoal:/")
            self.check(site, files, "2+2")
            for shape in "3+2", "4+2":
                site.add_server()
                self.check(site, files, shape)
            while len(site.chunkservers) < (12 if LONG else 7):
                site.add_server()
            if runs_long_part(self, "the space on twelve servers, and drains to five and four"):
                site.run("rebalance", "start", "--wait")
                self.assertEqual(len({server for path in files for server in site.parts(path).values()}), 12)
                site.await_nothing_left_over(*files)
                cost = disk_bytes(site) / sum(map(len, files.values()))
                print(f"4+2 takes {cost:.3f} times the data")
                self.assertLessEqual(cost, 1.52)

            for staying, shape in [(6, "4+2"), *([(5, "3+2"), (4, "2+2")] if LONG else []), (3, "")]:
                for flags, server in itertools.product([[], ["--wait"]], site.chunkservers[:-staying]):
                    site.run("drain", server, *flags)
                self.check(site, files, shape)
            for server in site.chunkservers[:-3]:
                site.kill(server)
                site.run("remove", server)
            self.check(site, files, "")

    def test_remove_counts_parts(self) -> None:
        with Site(4) as site:
            files = fill(site, 2)
            site.code("shoal:/", "2+2")
            site.run("policy", "pause")
            first, second, third, _ = site.chunkservers

            def refused(server: str, words: str) -> bool:
                return holds_within(30, lambda: words in site.shoal("remove", server).stdout)

            site.kill(first)
            self.assertTrue(refused(first, "2 chunks, which can be read without it"))
            site.kill(second, third)
            self.assertTrue(refused(third, "2 chunks that can't be read"))
            site.restart(second, third)
            self.assertTrue(refused(first, "can be read without it"))
            removed = site.ask("remove", first, "--force")
            self.assertEqual((removed["chunks_lost"], removed["chunks_short"]), (0, 2))
            site.run("policy", "resume")
            self.check(site, files, "")

    @long_only
    def test_a_drain_under_less_safe_crowds_no_rack_with_what_a_snapshot_holds(self) -> None:
        with Site(6) as site:
            racks = dict(zip(site.chunkservers, "aaabbc", strict=True))
            for server, rack in racks.items():
                site.run("rack", server, rack)
            top = site.new_mount() / "top"
            top.mkdir()
            write(top / "held", content(MIB))
            site.run("snapshot", "create", top, "kept")
            write(top / "alone", content(MIB))
            site.code(top, "3+2", "--less-safe")
            site.run("drain", site.chunkservers[-1], "--wait")
            for name, shape, most in ("held", "2+2", 2), ("alone", "3+2", 3):
                in_racks = collections.Counter(racks[server] for server in site.parts(top / name).values())
                self.assertEqual((site.shapes(top / name), max(in_racks.values())), ([shape], most), name)
                self.assertTrue(site.read(f"shoal:/top/{name}") == content(MIB))

    @long_only
    def test_a_full_cluster_is_coded(self) -> None:
        with Site(6, capacity="512MiB") as site:
            mount = site.new_mount()
            sizes: list[int] = []
            for size in [64 * MIB] * 12 + [8 * MIB] * 100:
                try:
                    write(mount / str(len(sizes)), content(size, len(sizes)))
                except OSError as error:
                    self.assertEqual(error.errno, errno.ENOSPC)
                    (mount / str(len(sizes))).unlink(missing_ok=True)
                    break
                sizes.append(size)
            self.assertTrue(holds_within(30, lambda: (df := os.statvfs(mount)).f_bavail <= 0.02 * df.f_blocks))
            site.run("policy", "set", mount, "--code", "4+2", "--after", "0", "--recursive", "--wait", seconds=900)
            for i, size in enumerate(sizes):
                self.assertEqual(site.shapes(f"shoal:/{i}"), ["4+2"])
                self.assertTrue(site.read(f"shoal:/{i}") == content(size, i))

    @long_only
    def test_a_drain_says_what_holds_it_up(self) -> None:
        with Site(4, capacity="96MiB") as site:
            files = fill(site, 6, 8 * MIB)
            site.code("shoal:/", "2+2")
            site.await_nothing_left_over(*files)
            for i in range(4):  # add so much data that three servers can't hold three copies of it all
                files[f"shoal:/more-{i}"] = content(8 * MIB, i)
                site.put(f"shoal:/more-{i}", files[f"shoal:/more-{i}"])
            site.apply("shoal:/")
            for action, reason in ("pause", "shoal policy resume"), ("resume", "room"):
                site.run("policy", action)
                done = site.command(("drain", "chunkserver-1", "--wait"), 180)
                self.assertEqual(done.returncode, 1)
                self.assertIn(reason, done.stderr)
            site.add_server()
            site.run("drain", "chunkserver-1", "--wait")
            self.check(site, files, "2+2")

    @long_only
    def test_a_drain_waits_for_the_room_that_it_frees(self) -> None:
        with Site(4, capacity="96MiB") as site:
            files = fill(site, 8, 8 * MIB)
            site.code("shoal:/", "2+2")
            site.await_nothing_left_over(*files)
            site.run("drain", "chunkserver-1", "--wait")
            self.check(site, files, "")

    @long_only
    def test_a_dead_server_counts_until_it_is_drained(self) -> None:
        with Site(5) as site:
            files = fill(site, 2)
            site.code("shoal:/")
            site.kill("chunkserver-1")
            site.restart(*site.metaservers)
            self.assertFalse(holds_within(25, lambda: site.shapes("shoal:/0") != ["3+2"]))
            site.run("drain", "chunkserver-1")
            self.check(site, files, "2+2")
            site.run("remove", "chunkserver-1")

    @long_only
    def test_parts_leave_a_disk_and_a_crowded_rack(self) -> None:
        with Site(3, capacity="512MiB") as site:
            name = site.add_server("--disks", "2")
            files = fill(site, 6)
            site.code("shoal:/", "2+2")
            disk = site.ask("servers")["servers"][3]["disks"][0]["path"]
            site.run("drain", f"{name}:{disk}", "--wait")
            self.assertRegex(site.run("events", "--kind", "moved"), "part . of .* another of its disks")
            site.run("policy", "pause")
            added = {site.add_server("--rack", "b") for _ in range(2)}
            self.assertTrue(holds_within(60, lambda: all(added < set(site.parts(p).values()) for p in files)))
            self.check(site, files, "2+2")
