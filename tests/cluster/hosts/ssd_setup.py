#!/usr/bin/env -S PYTHONPATH=tests python3
"""Tests `shoal setup --ssd` as an administrator would use it: ssd_setup.py PACKAGES [--systemd]

PACKAGES is the folder with the Debian packages, or a build directory. With --systemd, each machine boots a real
systemd.
"""
import contextlib
import json
import pathlib
import re
import sys
from typing import Any

from cluster import await_well
from hosts import SPACE, Host, inside_namespaces
from installation import CLIENT, FIRST, Room, paste, refused
from junit import reported
from support.wait import await_that
from systemd_host import SystemdHost
from trio import slow_disk

INSTALL, KEY = FIRST.splitlines()[0], "ssh m1 cat /etc/shoal/cluster.key |"
SETTINGS = "cat /etc/shoal/*.conf"


class TieredRoom(Room):
    """Machines with a simulated SSD: prepare() mounts a tmpfs of 1000 MiB at /ssd."""

    advice = ""

    def prepare(self, host: Host) -> Host:
        paste(host, INSTALL)
        host.run("mkdir /ssd && mount -t tmpfs -o size=1000m,mode=755 ssd /ssd")
        return host

    def server(self, name: str) -> Any:
        return next(one for one in json.loads(self.servers[0].run("shoal servers --json"))["servers"] if one["name"] == name)

    def expect_pair(self, name: str, host: str, cold: str = "hdd") -> None:
        first, ssd = self.server(name), self.server(f"{name}-ssd")
        assert (first["class"], ssd["class"]) == (cold, "ssd")
        assert first["host"] == ssd["host"] == host and first["rack"] == ssd["rack"], (first, ssd)

    def begin_with_the_metadata_on_the_ssd(self) -> None:
        m1 = self.prepare(self.servers[0])
        m1.run("mkdir /ssd2 && mount -t tmpfs -o size=2000m,mode=755 ssd /ssd2")
        new = "shoal setup --new 10.0.0.1"
        refused(m1, f"{new} --ssd /ssd/shoal", "none of those is named")
        refused(m1, f"{new} --ssd /ssd/shoal /ssd/shoal", "name each disk once")
        refused(m1, f"{new} --ssd /ssd/shoal --metadata /ssd/shoal/meta /disk1/shoal", "can't share")
        refused(m1, f"{new} --ssd /nvme/shoal /disk1/shoal", "mount its disk")
        line = f"{new} --metadata /ssd/meta --ssd /ssd/shoal --ssd /ssd2/shoal /disk1/shoal"
        refused(m1, f"{line} --dry-run && ! ls /ssd/* && false", "systemctl enable --now shoal-chunkserver@ssd")
        print(m1.run(line))
        self.expect_pair("m1", "m1")
        assert [disk["capacity_bytes"] >> 20 for disk in self.server("m1-ssd")["disks"]] == [800, 2000]
        before = m1.run(SETTINGS)
        m1.run(f"{line} && shoal setup")
        assert m1.run(SETTINGS) == before

    def join_with_settings(self) -> None:
        m2 = self.prepare(self.servers[1])
        m2.run("printf 'rack = r2\nhost = box2\nadvertise = 10.0.0.2\n' >> /etc/shoal/chunkserver.conf")
        print(m2.run(f"{KEY} shoal setup --ssd /ssd/shoal --ssd /ssd/shoal /disk1/shoal"))
        self.expect_pair("m2", "box2")
        ssd = self.server("m2-ssd")
        assert (ssd["rack"], ssd["address"], len(ssd["disks"])) == ("r2", "10.0.0.2:7612", 1)

    def add_an_ssd_to_a_running_server(self) -> None:
        """Gives an SSD its own chunkserver after it was one of the existing server's disks. It must be drained
        first."""
        m3 = self.prepare(self.servers[2])
        m3.run(f"{KEY} shoal setup /disk1/shoal /ssd/old && shoal rack m3 r3")
        assert "m1-ssd is on the same machine" in m3.run("shoal rack m1 r1")
        assert "same machine" not in m3.run("shoal rack m1-ssd r1")
        paste(self.client, CLIENT)
        self.client.run("echo early > /mnt/shoal/early && shoal sync /mnt/shoal")
        refused(m3, "shoal setup --ssd /ssd/old", "shoal drain")
        m3.run("shoal drain m3:/ssd/old --wait && sed -i '/ssd.old/d' /etc/shoal/chunkserver.conf")
        m3.run("systemctl restart shoal-chunkserver")
        refused(m3, "shoal setup --ssd /ssd/old", "name a new directory")
        self.advice = m3.run("shoal setup --ssd /ssd/shoal")
        print(self.advice)
        self.expect_pair("m3", "m3")
        assert self.server("m3-ssd")["rack"] == "r3"

    def type_the_policy(self) -> None:
        m1 = self.servers[0]
        print(m1.run(re.findall(r"shoal policy set .*", self.advice)[0]))
        self.client.run("echo late > /mnt/shoal/late && shoal sync /mnt/shoal")

        def is_on_ssds(name: str) -> bool:
            (chunk,) = json.loads(m1.run(f"shoal stat --json shoal:/{name}"))["chunks"]
            return sorted(one["name"] for one in chunk["replicas"]) == ["m1-ssd", "m2-ssd", "m3-ssd"]

        assert is_on_ssds("late")
        await_that("the older file has moved", lambda: is_on_ssds("early"))
        await_well(m1)
        print(m1.run("shoal status; shoal servers"))

    def stop_a_machine(self) -> None:
        m1, _, m3 = self.servers
        assert "also name: m3-ssd" in m1.run("shoal safe-to-stop m3")
        assert "also name" not in m1.run("shoal safe-to-stop m3 m3-ssd")
        assert "one copy left" in m1.run("! shoal safe-to-stop m2-ssd m3-ssd")
        m3.run("systemctl stop shoal-chunkserver shoal-chunkserver@ssd")
        await_that("status names both", lambda: "m3-ssd" in m1.run("shoal health SERVER_AWAY; true"))
        print(m1.run("! shoal status"))
        self.client.run("echo meanwhile > /mnt/shoal/meanwhile && shoal sync /mnt/shoal")
        m3.run("shoal setup")
        await_well(m1, 60)

    def keep_a_class_and_warn_of_wrong_disks(self) -> None:
        program = slow_disk.compile_into(SPACE)
        with contextlib.ExitStack() as undo:
            disks = {kind: undo.enter_context(slow_disk.mounted(program, slow_disk.Model(kind, 1, 1000), SPACE / kind, 300))
                     for kind in ("spinning", "solid")}
            m4 = self.network.add("m4", "10.0.0.5")
            undo.callback(m4.destroy)
            for at, folder in {"sys": pathlib.Path("/sys"), "root/packages": self.packages[0].parent, **disks}.items():
                m4.share(folder, f"/{at}")
            paste(m4, f"cd packages; {INSTALL}")
            assert "--ssd /solid/a" in m4.run(f"{KEY} shoal setup --dry-run /spinning/a /solid/a")
            assert "says that it spins" in m4.run(f"{KEY} shoal setup --dry-run --ssd /spinning/a /solid/a")
            assert "warning" not in m4.run(f"{KEY} shoal setup --dry-run --ssd /solid/a /spinning/a")
            m4.run(f"{KEY} shoal setup /spinning/a && shoal class m4 ssd")
            refused(m4, "shoal setup --ssd /solid/a", "in the class ssd already")
            assert "--hot ssd --cold archive" in m4.run("shoal class m4 archive && shoal setup --ssd /solid/a")
            self.expect_pair("m4", "m4", "archive")

    def stay_on_loopback_on_a_lone_machine(self) -> None:
        host = self.prepare(self.blank("lone", "10.0.0.6"))
        host.run("shoal key create && systemctl enable --now shoal-metaserver shoal-chunkserver")
        host.run("shoal setup --ssd /ssd/shoal")
        assert host.run("ss -Hltn sport = 7612").split()[3] == "127.0.0.1:7612"


def main() -> None:
    room = TieredRoom(pathlib.Path(sys.argv[1]).resolve(), SystemdHost if "--systemd" in sys.argv else Host)
    room.go_through(room.begin_with_the_metadata_on_the_ssd, room.join_with_settings, room.add_an_ssd_to_a_running_server,
                    room.type_the_policy, room.stop_a_machine, room.keep_a_class_and_warn_of_wrong_disks,
                    room.stay_on_loopback_on_a_lone_machine)


if __name__ == "__main__":
    inside_namespaces()
    with reported("ssd_setup"):
        main()
