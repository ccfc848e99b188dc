"""Checks the guarantees that an administrator relies on: files and the cluster key are not lost, service returns, and
what Shoal reports is true."""

import hashlib
import itertools
import re
import shlex
import time

from administrator.machine import KEY, Machine, Said
from administrator.room import Finding, Room
from cluster import step

HOME = "/mnt/shoal/ann"
AS_ANN = "setpriv --reuid 1000 --regid 1000 --clear-groups"
SERVES_WITHIN = 45  # seconds
QUIET_FOR = 5  # seconds for which a healthy cluster is watched for chunkservers that keep registering


def content(word: str, size: int) -> tuple[str, str]:
    """Returns a shell command that prints `size` bytes of the repeated `word`, and the SHA-256 of that output."""
    line = f"{word}\n".encode()
    return f"yes {word} | head -c {size}", hashlib.sha256((line * (size // len(line) + 1))[:size]).hexdigest()


class Promises:
    """Writes files as an ordinary user in a private home directory, and remembers those that Shoal has acknowledged."""

    def __init__(self, room: Room) -> None:
        self.room = room
        self.files: dict[str, set[str]] = {}  # the checksums that each file may have, by name
        self._numbers = itertools.count(1)
        self._keyholders: set[Machine] = set()

    def as_user(self, command: str) -> Said:
        return self.room.client.attempt(f"{AS_ANN} sh -ec {shlex.quote(f'cd {HOME}; {command}')}", SERVES_WITHIN)

    def move_in(self) -> None:
        self.room.servers[0].run(f"mkdir -p /mnt/shoal; shoal mount /mnt/shoal; install -d -m 700 -o 1000 -g 1000 {HOME}"
                                 f" {HOME}/bin && shoal trash on {HOME}/bin --keep 7d && shoal umount /mnt/shoal")
        for _ in range(6):
            self.expect_writes()
        said = self.as_user("echo precious > bin/removed; sync bin/removed; rm bin/removed; shoal sync .")
        assert said.succeeded, said.text

    def expect_writes(self) -> None:
        name = f"file-{next(self._numbers)}"
        printing, checksum = content(name, self.room.chance.choice([100, 300_000, 3_000_000]))
        said = self.as_user(f"{printing} > {name}; sync {name} .")
        if not said.succeeded:
            raise Finding(f"service does not return: a user can't write within {SERVES_WITHIN} s\n{said.text}")
        self.files[name] = {checksum}

    def try_write_on(self, machine: Machine) -> None:
        """Tries to create a file through a mount on `machine`, which uses that machine's configuration. This may fail,
        but a file that was synced must survive."""
        name = f"file-{next(self._numbers)}"
        line = f"shoal mount -o timeout=5s /mnt/own && touch /mnt/own/ann/{name} && sync /mnt/own/ann/{name}"
        if self.room.type(machine, f"mkdir -p /mnt/own; {line}", 20).succeeded:
            self.files[name] = {hashlib.sha256().hexdigest()}
        machine.attempt("shoal umount --force /mnt/own")

    def save_with_sed(self) -> None:
        """Replaces a file with `sed -i`. Both versions are accepted afterwards, since a restore may undo the change."""
        name = self.room.chance.choice([name for name in self.files if len(self.files[name]) == 1])
        said = self.as_user(f"sed -i s/file/FILE/ {name}; sync {name} .; sha256sum < {name}")
        assert said.succeeded, said.text
        self.files[name].add(said.text.split()[0])

    def remount(self) -> Said:
        return self.room.client.attempt("shoal umount --force /mnt/shoal &> /dev/null; mount -o timeout=8s /mnt/shoal"
                                        " && shoal umount /mnt/shoal && mount /mnt/shoal", 30)

    def expect_files(self) -> None:
        """Checks through a new mount that all acknowledged files are intact, and that a removed one is still in the
        trash."""
        if not (mounted := self.remount()).succeeded:
            raise Finding(f"service does not return: the client can't mount\n{mounted.text}")
        said = self.as_user("sha256sum file-*")
        found = {line[66:]: line[:64] for line in said.text.splitlines()}
        if lost := [name for name, allowed in self.files.items() if found.get(name) not in allowed]:
            raise Finding(f"synced data is lost: {', '.join(lost)}\n{said.text}")
        if "removed" not in (trash := self.as_user("shoal trash list bin").text):
            raise Finding(f"synced data is lost: a file has left the trash early\n{trash}")

    def expect_keys(self) -> None:
        """Checks that each machine that ever had the cluster key still has it, at least in a spare file in
        /etc/shoal."""
        self._keyholders |= {one for one in self.room.machines if self.room.key in one.read(KEY)}
        for machine in self._keyholders:
            if not any(self.room.key.encode() in file.read_bytes() for file in machine.root.glob("etc/shoal/*key*")):
                raise Finding(f"a key is lost: {machine} no longer has the cluster key")

    def expect_calm(self) -> None:
        """Checks that chunkservers don't keep registering anew in a cluster that reports itself healthy, as a server
        and its clone would if they kept displacing each other."""
        def registrations() -> set[str]:
            return {line for line in self.room.members[0].run("shoal events").splitlines() if "registered from" in line}

        before = registrations()
        time.sleep(QUIET_FOR)
        if len(new := registrations() - before) > 1:
            raise Finding("a promise is untrue: all is said to be well, but:\n" + "\n".join(sorted(new)))

    def expect_no_crash(self) -> None:
        """Searches the servers' journals for crashes. systemd restarts a crashed server, so no other check would
        notice."""
        for machine in self.room.servers:
            said = machine.attempt("journalctl -qo cat | grep -E -A 30 'Sanitizer|runtime error:|/(ABRT|SEGV|BUS)$'")
            if said.succeeded:
                raise Finding(f"a program has crashed on {machine}\n{said.text}")

    def expect_machine_may_fail(self) -> None:
        """If Shoal says that a machine may fail, switches one off and checks that files can still be written and
        read."""
        room = self.room
        victim, witness = room.chance.sample(room.members, 2)
        status = witness.attempt("shoal meta standby status").text
        if "any one may fail" in status:
            primary = [one for one in room.members if re.search(rf"^ *{one.hostname} +primary", status, re.M)]
            victim = room.chance.choice([victim, *primary])
        elif room.has_standbys:
            raise Finding(f"a promise is untrue: all is said to be well, but the standbys are gone\n{status}")
        elif victim in room.metaservers or not room.type(witness, f"shoal safe-to-stop {victim.hostname}").succeeded:
            return
        step("Shoal says that a machine may fail")
        room.switch_off(victim)
        self.expect_writes()
        self.expect_files()
