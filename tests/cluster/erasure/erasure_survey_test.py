"""Tests what status, health, fsck, stat, why, df, scrub, safe-to-stop and the metrics report about coded chunks."""

import unittest

from support.cluster_site import MIB, Site, content, write
from support.wait import await_that

FILE = "shoal:/cold"
DATA = content(2 * MIB)
TABLE_OFFSET = 12 << 10
# The three bytes in the first page of a part's checksum table that identify the part to which the page belongs.
SEAL_OWNER = slice(TABLE_OFFSET + 4088, TABLE_OFFSET + 4091)


def states(site: Site) -> list[str]:
    return [state for state, count in site.ask("fsck")["chunks_by_state"].items() if count]


def await_state(site: Site, state: str) -> None:
    await_that(state, lambda: states(site) == [state])


def checks(site: Site) -> set[str]:
    return {check["code"] for check in site.ask("health")["checks"]}


def falsify(site: Site, part: int) -> None:
    """Overwrites part number `part` with the data and checksums of the previous part. The result passes its own
    checksums, so only a comparison with the rest of the chunk can show that it is wrong."""
    server, file, other = site.parts(FILE)[part], site.part_file(FILE, part), site.part_file(FILE, part - 1)
    site.stop(server)
    with open(other, "rb") as source, open(file, "rb") as own:
        wrong = bytearray(source.read(2 * MIB))
        wrong[SEAL_OWNER] = own.read(MIB)[SEAL_OWNER]
    write(file, bytes(wrong[TABLE_OFFSET:]), TABLE_OFFSET)
    site.configure(server, {"scrub-rate": "0"})
    site.restart(server)
    site.await_well()


def findings(site: Site) -> list[tuple[int, str, bool]]:
    return sorted((one["part"], one["what"], one["repaired"]) for one in site.ask("scrub")["findings"])


class OneFile(unittest.TestCase):
    site: Site

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = cls.enterClassContext(Site(capacity="1G", settings={"grace": "1h", "policy-every": "500ms"}))
        cls.site.put(FILE, DATA)
        cls.site.code("shoal:/")
        cls.site.run("policy", "pause")  # keeps the file coded as 4+2, whatever the tests do to the servers

    def setUp(self) -> None:
        self.site.await_well()

    def test_whole(self) -> None:
        site = self.site
        self.assertEqual(states(site), ["safe"])
        stat = site.ask("stat", FILE)
        self.assertEqual((stat["policy"]["code"], stat["chunks"][0]["replicas"]), ("4+2", []))
        self.assertIn("4+2: " + ", ".join(site.parts(FILE).values()), site.run("stat", FILE))
        self.assertIn("coded 4+2: safe", site.run("why", FILE))
        self.assertIn("6 parts verified", site.run("scrub"))
        site.run("placement", "check")
        df = site.ask("df")
        self.assertAlmostEqual(df["cold"]["capacity_bytes"] / df["capacity_bytes"], 2, delta=0.1)
        await_that("the gauges", lambda: site.metric("metaserver", "shoal_metaserver_coded_bytes") == len(DATA))
        self.assertAlmostEqual(site.ask("status")["policies"]["saved_bytes"] / len(DATA), 1.5, delta=0.1)

    def test_safe_to_stop(self) -> None:
        for count, expected in {1: (True, 0, 0), 2: (False, 1, 0), 3: (False, 0, 1)}.items():
            said = self.site.ask("safe-to-stop", *self.site.chunkservers[:count])
            self.assertEqual((said["safe"], said["files_one_copy"], said["files_unreadable"]), expected)

    def test_servers_stop_one_by_one(self) -> None:
        site = self.site
        self.addCleanup(site.restart, *site.chunkservers[:3])
        for down, state in enumerate(["short", "short_one_server", "unavailable"], 1):
            site.stop(f"chunkserver-{down}")
            await_state(site, state)
            status = site.ask("status")
            counts = [status[f"chunks_{kind}"] for kind in ("short", "unavailable", "lost")]
            self.assertEqual(counts, [down < 3, down == 3, 0])

            def counted(down: int = down) -> bool:
                now = site.ask("status")
                rows = [(row["wanted"], row["present"]) for row in now["copies"] + now["parts"]]
                return rows == [(3, 3 - down), (6, 6 - down)]

            await_that("the count", counted)
        site.run("sync", seconds=30)  # must not wait for the stopped servers: parts never need a sync

    def test_scrub_finds_damaged_and_wrong_parts(self) -> None:
        falsify(self.site, 6)
        self.site.damage(FILE, 1)
        self.assertEqual(findings(self.site), [(1, "bad", True), (6, "different", True)])
        self.assertEqual(findings(self.site), [])

    def test_crowded_parts(self) -> None:
        site = self.site
        site.run("rack", "chunkserver-1", "other")
        self.assertEqual(states(site), ["misplaced"])
        self.assertIn("5 parts in one rack", site.shoal("placement", "check").stdout)
        await_that("the warning", lambda: {"PARTS_CROWDED", "POLICY_PAUSED", "POLICY_STUCK"} <= checks(site))
        site.run("rack", "chunkserver-1", "--reset")
        for host, state in ((site.ask("servers")["servers"][1]["host"], "misplaced"), ("alone", "safe")):
            first = site.ask("servers")["servers"][0]["name"]
            site.configure(first, {"host": host})
            site.restart(first)
            await_state(site, state)


class Restored(unittest.TestCase):
    def test_digests_are_not_taken_on_trust_and_too_few_parts_are_lost(self) -> None:
        with Site() as site:
            site.put(FILE, DATA)
            site.run("meta", "backup", site.top / "backup")
            site.code(FILE)
            site.await_nothing_left_over(FILE)
            falsify(site, 6)
            site.stop("metaserver")
            site.run("meta", "restore", site.top / "backup", "--to", site.folder / "metaserver", "--move-aside")
            site.restart("metaserver")
            site.await_well()
            self.assertEqual(findings(site), [(6, "different", True)])
            built = site.metric("metaserver", "shoal_metaserver_built_bytes_total")
            self.assertEqual(findings(site), [])
            self.assertEqual(site.metric("metaserver", "shoal_metaserver_built_bytes_total"), built)
            self.assertEqual(site.read(FILE), DATA)

            site.stop(*site.chunkservers[:3])
            # `remove` needs the servers to count as dead. A server that exits with unread data resets its connection,
            # and then counts as dead only when its lease has expired.
            await_that("all are dead", lambda: sum(s["state"] == "dead" for s in site.ask("servers")["servers"]) == 3)
            for server in site.chunkservers[:3]:
                await_state(site, "unavailable")
                site.run("remove", server, "--force")
            self.assertEqual(states(site), ["lost"])
            await_that("the error", lambda: "CHUNKS_LOST" in checks(site))
            site.restart("metaserver")
            await_that("the error after a restart", lambda: "CHUNKS_LOST" in checks(site))
