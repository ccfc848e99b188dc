"""The mishaps that day.py inflicts on a cluster. Each returns when the administrator would start to read Shoal's
advice."""

import re
import time

from administrator.machine import WRONG_CLOCK, Machine
from administrator.obedience import Administrator
from administrator.room import Finding
from cluster import blocks, step
from support.wait import await_that, holds_within
from support.wrong_clock import build_wrong_clock

RESTORE = blocks("admin/backup.md", "the machine that restores")[0].splitlines()
DELETED_AFTER = 8  # seconds after which a replaced file's chunks would be deleted, if no backup needed them


class Mishaps:
    def __init__(self, administrator: Administrator) -> None:
        self.administrator, self.promises, self.room = administrator, administrator.promises, administrator.room
        self.chance = self.room.chance

    def _any_server(self) -> Machine:
        return self.chance.choice(self.room.members)

    def _lose_one(self, victim: Machine | None = None) -> Machine:
        """Switches off for good a machine that the cluster can do without, and checks that users can still write."""
        room = self.room
        victim = victim or self.chance.choice([one for one in room.members if room.has_standbys or one not in room.metaservers])
        room.switch_off(victim, for_good=True)
        self.promises.expect_writes()
        return victim

    def _back_up(self) -> None:
        """Backs the metadata up to the chunkservers now, instead of waiting three minutes for the automatic backup."""
        self.room.metaservers[0].run("shoal meta backup --to-cluster")

    def _restore_on(self, machine: Machine, flags: str = "") -> None:
        room = self.room
        stop, key, restore, setup = RESTORE
        room.type(machine, stop)
        room.type(machine, key.replace("m2", next(one.hostname for one in room.members if one is not machine)))
        if not (said := room.type(machine, restore + flags)).succeeded:
            raise Finding(f"the manual's restore fails\n{said.text}")
        machine.typed.append(f"{restore}{flags}")
        if flags:
            room.name_metaservers([*room.servers, room.client], [machine])
            for server in room.servers:
                room.type(server, "systemctl --no-block restart shoal-chunkserver")
        room.take_step(machine, room.with_disks(setup), 20)  # may fail, because it waits for a lost machine

    def _wipe_metadata(self) -> None:
        for machine in self.room.metaservers:
            step(f"{machine} loses its metadata")
            machine.run("systemctl stop shoal-metaserver shoal-etcd; rm -rf /var/lib/shoal/{metaserver,etcd}")
        for machine in self.room.metaservers:
            machine.run("systemctl --no-block start shoal-metaserver" + " shoal-etcd" * self.room.has_standbys)

    # ---- machines ----

    def lost(self) -> None:
        self._lose_one()

    def replaced(self) -> None:
        lost = self._lose_one()
        new = self.room.buy(lost.hostname, self.chance.choice([lost.address, ""]))
        new.is_stray = True
        self.room.take_step(new, self.room.line_to_join(new))

    def founded_anew(self) -> None:
        """A lost machine is replaced, and somebody runs the command that creates a new cluster there instead of
        joining."""
        room = self.room
        lost = self._lose_one(room.members[0] if room.has_standbys else None)
        new = room.buy(lost.hostname, lost.address)
        new.is_stray = True
        room.type(new, room.line_to_found(new))
        self.promises.expect_files()

    def cloned(self) -> None:
        room, original = self.room, self._any_server()
        if self.chance.random() < 0.6:
            line = f"echo 'advertise = {original.host}' >> /etc/shoal/chunkserver.conf"
            room.type(original, f"{line}; systemctl restart shoal-chunkserver")
        step(f"{original} is cloned")
        room.buy(original.hostname, image=original.snapshot(), is_clone=True)
        time.sleep(self.chance.uniform(2, 8))
        self.promises.expect_writes()
        if self.chance.random() < 0.3:
            room.type(original, "systemctl --no-block try-restart shoal-metaserver shoal-chunkserver")

    def readdressed(self) -> None:
        """One machine gets a new address, or two swap theirs, as by DHCP after a power cut."""
        room = self.room
        machines = self.chance.sample(room.members, self.chance.choice([1, 2]))
        addresses = [one.address for one in reversed(machines)] if len(machines) == 2 else [room.new_address()]
        for machine, address in zip(machines, addresses, strict=True):
            room.switch_off(machine)
            settings = machine.read("/etc/shoal/chunkserver.conf")
            machine.write("/etc/shoal/chunkserver.conf", settings.replace(f"advertise = {machine.host}\n", ""))
            machine.address = address
        for machine in machines:
            room.switch_on(machine)

    def back_from_the_dead(self) -> None:
        """A machine fails, and the administrator follows the advice for a lost one. Then the machine boots again."""
        victim = self._lose_one()
        self.administrator.follow_advice()
        self.promises.expect_writes()
        self.room.switch_on(victim)
        victim.is_outdated = True
        self.promises.try_write_on(victim)

    def back_after_a_restore(self) -> None:
        """A metaserver's machine dies, and the other metaservers lose their data. The metadata is restored on another
        machine, and then the dead machine boots again."""
        room = self.room
        self._back_up()
        victim = room.metaservers[0]
        room.switch_off(victim, for_good=True)
        self._wipe_metadata()
        self._restore_on(room.members[0], "".join(f" --chunkserver {one.hostname}" for one in room.members))
        self.administrator.follow_advice()
        self.promises.expect_writes()
        room.switch_on(victim)
        victim.is_outdated = True
        self.promises.try_write_on(victim)

    def metadata_lost(self) -> None:
        self._back_up()
        self.promises.save_with_sed()
        time.sleep(DELETED_AFTER)
        self._wipe_metadata()
        self._restore_on(self.chance.choice(self.room.metaservers))

    def restored_too_soon(self) -> None:
        """The backup is restored while the standbys are only switched off. Once they are back, the administrator types
        the commands that the restore has printed for that case."""
        room = self.room
        if not room.has_standbys:
            return
        self._back_up()
        self.promises.expect_writes()
        first, second, *_ = everyone = self.chance.sample(room.metaservers, len(room.metaservers))
        for machine in everyone[1:]:
            room.switch_off(machine)
        first.run("systemctl stop shoal-metaserver shoal-etcd; rm -rf /var/lib/shoal/{metaserver,etcd}")
        said = room.type(first, "shoal meta restore --from-cluster --others-are-gone && systemctl start shoal-metaserver")
        for machine in everyone[1:]:
            room.switch_on(machine)
        for machine in everyone:
            room.type(machine, "systemctl stop shoal-metaserver")
        for line in re.findall(r"^  (shoal meta .*FILE.*)", said.text, re.M):
            if not room.type(second, line.replace("FILE", "/root/newer").replace("DIR", "/var/lib/shoal/metaserver")).succeeded:
                raise Finding(f"the restore has advised a command that fails: {line}")
        for machine in everyone:
            machine.is_outdated = machine is not second
            room.type(machine, "systemctl --no-block start shoal-metaserver")

    def temporary_addresses(self) -> None:
        """A server with IPv6 joins while it prefers a temporary address, which is gone after its next boot."""
        room = self.room
        if ":" not in room.prefix:
            return
        lost = self._lose_one()
        new = room.buy(lost.hostname, lost.address)
        new.is_stray = True
        new.run("echo 2 > /proc/sys/net/ipv6/conf/eth0/use_tempaddr; echo 0 > /proc/sys/net/ipv6/conf/eth0/accept_dad;"
                f" ip address change {new.address}/64 dev eth0 mngtmpaddr nodad")
        await_that("it has a temporary address", lambda: new.run("ip -6 address show temporary -tentative"))
        room.take_step(new, room.line_to_join(new))
        self.administrator.follow_advice()
        room.switch_off(new)
        room.switch_on(new)

    # ---- disks ----

    def inherited_disk(self) -> None:
        """A machine dies, and one of its disks is put into another server."""
        room, lost = self.room, self._lose_one()
        heir = self._any_server()
        room.switch_off(heir)
        room.switch_on(heir)
        heir.run(f"mkdir /disk3; mount --bind /media/disks/{lost.disks['/disk1'].name} /disk3 && ls /disk3/shoal")
        said = room.type(heir, "shoal setup /disk3/shoal" + " --no-standby" * (not room.has_standbys), 20)
        self.administrator.obey_output(heir, said)
        if "/disk3" in heir.read("/etc/shoal/chunkserver.conf"):
            raise Finding(f"{heir} has taken another server's disk, and would not start again")

    def late_disks(self) -> None:
        """After a power cut, each server's second disk is mounted late. Service must return without any help."""
        room, servers = self.room, self.room.members
        for machine in servers:
            room.switch_off(machine)
            del machine.disks["/disk2"]
        for machine in servers:
            room.switch_on(machine)
        time.sleep(self.chance.uniform(1, 6))
        for machine in servers:
            machine.mount_missing_disks()
        if not holds_within(90, lambda: servers[0].attempt("shoal status").succeeded):
            raise Finding("service does not return after a power cut\n" + servers[0].attempt("shoal health").text)

    def swapped_disks(self) -> None:
        """Two disks swap places, within one machine or between two."""
        one, other = self._any_server(), self._any_server()
        machines = list(dict.fromkeys([one, other]))
        for machine in machines:
            self.room.switch_off(machine)
        step(f"{one}:/disk1 and {other}:/disk2 change places")
        one.disks["/disk1"], other.disks["/disk2"] = other.disks["/disk2"], one.disks["/disk1"]
        if one is other:
            one.own_disks = dict(one.disks)
        for machine in machines:
            self.room.switch_on(machine)

    def foreign_disk(self) -> None:
        room, victim = self.room, self._any_server()
        stranger = room.buy("stranger")
        stranger.run(room.line_to_found(stranger), 90)
        room.switch_off(stranger)
        room.switch_off(victim)
        at = self.chance.choice(list(victim.disks))
        step(f"{victim}:{at} is a disk of another cluster")
        victim.disks[at] = stranger.disks[at]
        room.switch_on(victim)

    # ---- clocks and steps ----

    def wrong_clock(self) -> None:
        room, victim = self.room, self.chance.choice(self.room.metaservers)
        days, library = self.chance.choice([8, 8, -8]), "/usr/local/lib/wrong-clock.so"
        step(f"the clock of {victim} jumps by {days} days")
        build_wrong_clock(victim.root / library[1:], days)
        victim.write(WRONG_CLOCK, f"[Service]\nEnvironment=LD_PRELOAD={library}\n")
        victim.run("systemctl daemon-reload; systemctl restart shoal-metaserver")
        if room.has_standbys:
            holds_within(30, lambda: victim.attempt(f"shoal meta switch-to {victim.hostname}").succeeded)
        self.promises.expect_writes()

    def repeated_step(self) -> None:
        for machine in self.chance.sample([*self.room.members, self.room.client], 3):
            line = self.chance.choice(machine.typed)
            self.administrator.obey_output(machine, self.room.type(machine, line))

    def interrupted_step(self) -> None:
        """A new server's `shoal setup` is interrupted by a signal, sometimes followed by a power cut, and is run
        again."""
        room = self.room
        lost = self._lose_one() if self.chance.random() < 0.6 else None
        new = room.buy(lost.hostname, lost.address) if lost else room.buy()
        new.is_stray = True
        room.type(new, line := room.line_to_join(new), self.chance.uniform(0.1, 2.5))
        if self.chance.random() < 0.5:
            room.switch_off(new)
            room.switch_on(new)
        room.take_step(new, line)


# Mishaps that leave the cluster all its machines and disks, so that another may follow before the administrator reacts.
MILD = ("cloned", "wrong_clock", "repeated_step")
NAMES = tuple(name for name in vars(Mishaps) if not name.startswith("_"))
