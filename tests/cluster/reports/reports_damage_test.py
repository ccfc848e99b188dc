"""Checks that reports go on showing known data damage after restarts, and stop once the data is repaired or deleted."""

import unittest

from support.cluster_site import DATA_OFFSET, MIB, Site, content, write
from support.wait import await_that


def damage_replicas(site: Site, path: str, blocks: range) -> None:
    chunk = site.chunks(path)[0]
    for replica in chunk["replicas"]:
        with open(site.file_of(chunk, replica), "r+b") as file:
            for block in blocks:
                file.seek(DATA_OFFSET + 4096 * block)
                file.write(b"damaged on purpose")


def lost_files(site: Site) -> set[str]:
    return {file["path"] for file in site.ask("fsck").get("not_safe", []) if file["state"] == "lost"}


def lose(site: Site, *paths: str, blocks: range = range(3, 4)) -> None:
    for path in paths:
        site.put(path, content(MIB))
    site.run("sync")
    for path in paths:
        damage_replicas(site, path, blocks)
    site.shoal("scrub", "--wait=0s")
    await_that("the loss is found", lambda: lost_files(site) == set(paths))


class Damage(unittest.TestCase):
    def expect_lost(self, site: Site, *paths: str) -> None:
        """Waits until `fsck` and `status` report exactly `paths` as lost. Neither may ever say that all is well."""

        def is_reported() -> bool:
            self.assertNotIn("All files are safe", site.shoal("fsck").stdout)
            status = site.ask("status")
            self.assertFalse(status.get("healthy"))
            return lost_files(site) == set(paths) and status.get("files_lost") == len(paths)

        await_that("the loss is reported", is_reported)

    def restart_in_every_way(self, site: Site, *paths: str) -> None:
        for servers in site.servers, site.metaservers, site.chunkservers:
            site.restart(*servers)
            self.expect_lost(site, *paths)
        site.kill(*site.servers)
        site.restart(*site.servers, SHOAL_TEST_CAPS="1")
        self.expect_lost(site, *paths)
        await_that("the metric is set", lambda: site.metric("metaserver", "shoal_metaserver_data_lost ") == 1)

    def test_a_block_lost_in_all_replicas(self) -> None:
        with Site(3) as site:
            paths = "shoal:/overwritten", "shoal:/healed", "shoal:/deleted"
            lose(site, *paths)
            self.restart_in_every_way(site, *paths)

            write(site.new_mount() / "overwritten", content(4096), 3 * 4096)
            site.run("rm", "shoal:/deleted")
            await_that("only one is left", lambda: lost_files(site) == {"shoal:/healed"})
            chunk = site.chunks("shoal:/healed")[0]
            write(site.file_of(chunk, chunk["replicas"][0]), content(MIB), DATA_OFFSET)
            site.restart(*site.servers)
            site.await_sound()
            self.assertEqual(site.read("shoal:/healed"), content(MIB))

    def test_a_block_lost_in_too_many_parts(self) -> None:
        with Site() as site:
            site.put("shoal:/coded", content(8 * MIB))
            site.code("shoal:/coded")
            for part in 1, 2, 3:
                site.damage("shoal:/coded", part)
            site.shoal("scrub", "--wait=0s")
            await_that("the loss is found", lambda: lost_files(site))
            self.restart_in_every_way(site, "shoal:/coded")
            write(site.new_mount() / "coded", content(8 * MIB, "new"))
            site.await_sound()

    def test_damage_that_waits_for_another_server(self) -> None:
        with Site(3) as site:
            site.put("shoal:/file", content(MIB))
            site.run("sync")
            chunk = site.chunks("shoal:/file")[0]
            damaged, *others = chunk["replicas"]
            site.stop(*(replica["name"] for replica in others))
            file = site.file_of(chunk, damaged)
            write(file, b"damaged on purpose", DATA_OFFSET)
            site.shoal("scrub", "--wait=0s")
            site.restart(*site.servers)
            site.await_well()
            site.run("scrub")

    def test_a_take_over(self) -> None:
        with Site(3, 3) as site:
            site.await_well()
            lose(site, "shoal:/file")
            primary = next(one["name"] for one in site.standbys()["members"] if one["state"] == "primary")
            site.stop(*site.chunkservers)
            site.kill(primary)
            site.restart(*site.chunkservers)
            self.expect_lost(site, "shoal:/file")

    def test_many_lost_ranges_are_listed(self) -> None:
        with Site(3) as site:
            lose(site, "shoal:/file", blocks=range(0, 240, 2))
            file = site.ask("fsck")["not_safe"][0]
            self.assertEqual((len(file["ranges"]), file["ranges_left_out"]), (100, 20))

    def test_missing_replicas_are_never_called_safe(self) -> None:
        with Site(3) as site:
            site.put("shoal:/file", content(MIB))
            # After its restart, the metaserver waits for this mount, which is frozen below. Until then it does not ask
            # the chunkservers which replicas they have, so it has not noticed the missing ones.
            site.new_mount()
            site.run("sync")
            with site.frozen("mount-1"):
                site.kill("metaserver")
                site.stop(*site.chunkservers)
                for file in site.files_on_disks():
                    file.unlink()
                site.restart(*site.servers)
                status = site.ask("status")
                self.assertFalse(status["healthy"])
                self.assertTrue(status["chunks_lost"] + status["chunks_unavailable"] or not status["complete"])
            self.assertNotIn("All files are safe", site.shoal("fsck").stdout)
