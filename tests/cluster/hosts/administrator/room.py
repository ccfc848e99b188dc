"""The machines of one run of day.py, and the commands from the manual that set them up."""

import itertools
import pathlib
import random
import re
import shutil
import textwrap
import time
from collections.abc import Iterable

from administrator.machine import DROP_INS, KEY, Image, Machine, Said
from cluster import blocks, packages_of, step
from hosts import Network

# The setup commands from the manual. Only each block's last line is needed, as the packages are installed already.
FIRST, FURTHER, CLIENT = (
    blocks("start/install.md", on)[0].splitlines()[-1] for on in ("the first server", "each further server", "each client")
)


class Finding(Exception):
    """Shoal has broken a promise to an administrator who follows its advice."""


def without_plan(text: str) -> str:
    """Removes the plan that `shoal setup` prints, so that the commands in it are not mistaken for advice."""
    return re.sub(r"The plan:\n(  .*\n)*", "", text)


class Room:
    """Three servers and a client. `chance` decides between IPv4 and IPv6, whether there are standby metaservers,
    whether metaservers are named by host name, and whether the client's key squashes root."""

    def __init__(self, packages: pathlib.Path, chance: random.Random) -> None:
        self.network, self.chance = Network(), chance
        self.prefix = chance.choice(["10.0.0.", "10.0.0.", "fd00::"])
        self.has_standbys = chance.random() < 0.75
        self.uses_names = chance.random() < 0.4  # host names instead of addresses for the metaservers
        self.squashes_root = chance.random() < 0.75
        self.machines: list[Machine] = []
        self.unfinished: dict[tuple[Machine, str], str] = {}  # output of failed setup steps, by machine and command
        self._numbers = itertools.count(1)
        self._installed = self._install(packages_of(packages))
        for _ in range(3):
            self.buy()
        self.client = self.buy("laptop")

    def __str__(self) -> str:
        return (f"{'IPv6' if ':' in self.prefix else 'IPv4'}, {'standbys' if self.has_standbys else 'one metaserver'}"
                f" known by {'name' if self.uses_names else 'address'}{', --root-squash' * self.squashes_root}")

    def _install(self, packages: list[pathlib.Path]) -> Image:
        template = Machine(self.network, "template", "template", self.prefix + "200", None)
        (template.root / DROP_INS[1:]).mkdir()
        for package in packages:
            shutil.copy(package, template.root / "root")
        # A systemd unit that mounts its own /proc would see the real kernel's boot id, and all servers would seem to be
        # on one machine. So bind each machine's own boot id over it.
        template.write(f"{DROP_INS}/boot-id.conf", "[Service]\nBindReadOnlyPaths=/etc/boot_id:/proc/sys/kernel/random/boot_id\n")
        template.run("dpkg -i shoal-*.deb && rm shoal-*.deb", 120)
        template.cut_power()
        return template.snapshot()

    # ---- machines ----

    @property
    def servers(self) -> list[Machine]:
        """Returns the machines that are switched on, except for clones and the client."""
        return [one for one in self.machines if one.is_on and not one.is_clone and one is not self.client]

    @property
    def members(self) -> list[Machine]:
        return [one for one in self.servers if not one.is_stray]

    @property
    def metaservers(self) -> list[Machine]:
        return [one for one in self.members if one.has_enabled("shoal-metaserver")]

    def new_address(self) -> str:
        return f"{self.prefix}{next(self._numbers)}"

    def buy(self, hostname: str = "", address: str = "", image: Image | None = None, is_clone: bool = False) -> Machine:
        """Adds and boots a machine: a new one with Shoal's packages installed, or a copy of `image`."""
        address = address or self.new_address()
        hostname = hostname or "m" + address.removeprefix(self.prefix)
        name = hostname + "b" * sum(one.hostname == hostname for one in self.machines)
        machine = Machine(self.network, name, hostname, address, image or self._installed)
        machine.is_clone = is_clone
        self.machines.append(machine)
        self.publish_names()
        return machine

    def switch_off(self, machine: Machine, for_good: bool = False) -> None:
        step(f"{machine} loses its power" + " for good" * for_good)
        machine.cut_power()
        machine.is_gone = for_good
        self.publish_names()

    def switch_on(self, machine: Machine) -> None:
        step(f"{machine} boots at {machine.address}")
        machine.is_gone = False
        machine.boot()
        self.publish_names()

    def publish_names(self) -> None:
        """Rewrites each machine's /etc/hosts, which stands in for DNS. As on Debian, a machine's own name is
        127.0.1.1."""
        named = {one.hostname: one for one in self.machines if not one.is_clone}
        for machine in self.machines:
            lines = [f"{'127.0.1.1' if name == machine.hostname else one.address} {name}" for name, one in named.items()]
            machine.write("/etc/hosts", "\n".join(["127.0.0.1 localhost", *lines, ""]))
            if machine.is_on:
                machine.run("ip neighbour flush all")  # stands in for a real machine's gratuitous ARP
        self.network.hosts = {word: one for one in named.values() if one.is_on for word in (one.hostname, one.address)}

    def word_for(self, machine: Machine) -> str:
        """Returns the host name or the address of a metaserver's machine, whichever this run uses in Shoal's
        settings."""
        return machine.hostname if self.uses_names else machine.host

    # ---- typing ----

    def type(self, machine: Machine, line: str, seconds: float = 90) -> Said:
        step(f"{machine}# {line}")
        began = time.monotonic()
        said = machine.attempt(line, seconds)
        outcome = "" if said.succeeded else f"(failed after {time.monotonic() - began:.0f} s)\n"
        print(textwrap.indent(without_plan(said.text) + outcome, "      "), end="", flush=True)
        return said

    def take_step(self, machine: Machine, line: str, seconds: float = 90) -> None:
        """Runs a setup command from the manual. If it fails, it goes into `unfinished`, to be repeated later."""
        machine.typed.append(line)
        if (said := self.type(machine, line, seconds)).succeeded:
            machine.is_stray = False
            self.unfinished.pop((machine, line), None)
        else:
            self.unfinished[machine, line] = said.text

    def with_disks(self, line: str) -> str:
        """Adapts a `shoal setup` line from the manual: adds the second disk, and --no-standby if there are no
        standbys."""
        return line.replace("/disk1/shoal", "/disk1/shoal /disk2/shoal" + " --no-standby" * (not self.has_standbys))

    def line_to_found(self, machine: Machine) -> str:
        return self.with_disks(FIRST.replace("10.0.0.1", machine.host))

    def line_to_join(self, machine: Machine) -> str:
        survivor = next(one for one in self.metaservers + self.members if one is not machine)
        return self.with_disks(FURTHER.replace("m1", survivor.hostname))

    def name_metaservers(self, machines: Iterable[Machine], metaservers: list[Machine]) -> None:
        """Writes the addresses of `metaservers` into the key files of `machines`, as docs/admin/site.md describes."""
        line = blocks("admin/site.md", "every machine")[0]
        words = ", ".join(map(self.word_for, metaservers))
        for machine in machines:
            self.type(machine, line.replace("10.0.0.11, 10.0.0.12, 10.0.0.13", words))

    def set_up(self) -> None:
        m1, *others = self.servers
        self.take_step(m1, self.line_to_found(m1))
        for machine in others:
            self.take_step(machine, self.line_to_join(machine))
        self.take_step(self.client, CLIENT.replace(" |", " --root-squash" * self.squashes_root + " |"))
        if self.uses_names:
            self.name_metaservers(self.machines, self.metaservers)
        if self.uses_names and self.has_standbys:
            self.type(m1, "shoal meta standby readdress m1 m2 m3")
        for machine in self.servers if self.uses_names else []:
            self.type(machine, "systemctl restart shoal-chunkserver")
        assert not self.unfinished, "the manual's installation fails"
        self.key = m1.read(KEY)[:64]
