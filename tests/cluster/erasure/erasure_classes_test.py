"""Tests chunkserver classes, such as "ssd" and "hdd": how servers are labelled, and how data moves between classes."""

import unittest

from support.cluster_site import MIB, Site, content, write
from support.environment import runs_long_part
from support.wait import holds_within


def labels(site: Site) -> dict[str, str]:
    return {server["name"]: server["class"] for server in site.ask("servers")["servers"]}


def classes(site: Site, path: object) -> list[str]:
    chunk, label_of = site.chunks(path)[0], labels(site)
    return sorted(label_of[piece["name"]] for piece in chunk["replicas"] + chunk.get("parts", []))


class Classes(unittest.TestCase):
    def test_labels(self) -> None:
        with Site(1) as site:
            name = site.chunkservers[0]
            for wrong in [], ["a b"], ["none"], ["x" * 33], ["\x1b[2J"], ["ssd", "--reset"]:
                done = site.shoal("class", name, *wrong)
                self.assertEqual(done.returncode, 2, wrong)
                self.assertNotIn("\x1b", done.stdout)
            self.assertIn("there is no chunkserver 'other'", site.shoal("class", "other", "ssd").stdout)
            self.assertNotIn("class", site.run("servers"))

            self.assertEqual(site.run("class", name, "ssd"), f"{name} is in class 'ssd'.\n")
            site.configure(name, {"class": "hdd"})
            site.restart(name)
            site.await_well()
            self.assertIn(" ssd ", site.run("servers"))
            site.kill(name)
            site.restart(*site.metaservers)
            self.assertEqual(labels(site), {name: "ssd"})
            self.assertEqual(site.ask("class", name, "--reset")["class"], "hdd")

    def test_data_follows_its_policy(self) -> None:
        with Site(7, settings={"policy-every": "1s"}) as site:
            for i, server in enumerate(site.chunkservers):
                site.run("class", server, "ssd" if i < 3 else "hdd")
            mount = site.new_mount()
            data = content(2 * MIB)

            def make(name: str, *flags: str) -> str:
                (mount / name).mkdir()
                site.run("policy", "set", mount / name, "--hot", "ssd", "--cold", "hdd", *flags)
                write(mount / name / "file", data)
                return f"shoal:/{name}/file"

            def reaches(path: str, expected: list[str]) -> None:
                self.assertTrue(holds_within(60, lambda: classes(site, path) == expected), classes(site, path))
                self.assertTrue(site.read(path) == data)

            site.run("policy", "pause")
            aging, plain = make("aging", "--after", "2s"), make("plain", "--after", "1d")
            coded = make("coded", "--after", "1d", "--code", "2+2")
            for path in aging, plain, coded:
                self.assertEqual(classes(site, path), ["ssd"] * 3)
            site.run("policy", "resume")
            site.apply(coded)
            self.assertEqual(classes(site, coded), ["hdd"] * 4)
            reaches(aging, ["hdd"] * 3)
            self.assertEqual(classes(site, plain), ["ssd"] * 3)
            site.apply(plain)
            self.assertEqual(classes(site, plain), ["hdd"] * 3)
            if not runs_long_part(self, "writes, repairs and racks"):
                return

            write(mount / "plain/file", data[:10])
            reaches(plain, ["ssd"] * 3)
            # While a class has too few live servers, writes and repairs must use the other class. The data must move
            # back when the servers return.
            down = site.chunkservers[0], site.chunkservers[-1]
            site.kill(*down)
            site.put("shoal:/plain/new", data)
            for path in plain, "shoal:/plain/new":
                reaches(path, ["hdd", "ssd", "ssd"])
            reaches(coded, ["hdd", "hdd", "hdd", "ssd"])
            site.restart(*down)
            reaches(plain, ["ssd"] * 3)
            reaches(coded, ["hdd"] * 4)
            # Spreading over racks matters more than the class: the only server in a second rack keeps its copy,
            # although it is an SSD and the chunk belongs on HDDs.
            site.run("rack", down[0], "b")
            done = site.command(("policy", "apply", plain, "--wait"), 90)
            self.assertEqual(classes(site, plain), ["hdd", "hdd", "ssd"], done.stdout + done.stderr)
