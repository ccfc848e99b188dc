"""Turns Shoal's advice into the simulated administrator's actions: the commands in a message, and the steps that it
describes only in words.

The administrator runs every command, unless the message puts it under a condition that is known to be false. So if a
new message suggests a harmful command, the test runs it.
"""

import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

from administrator.machine import WRONG_CLOCK, Machine
from administrator.room import Room
from cluster import step

PROGRAMS = "shoal|systemctl|touch|chown|timedatectl|hostnamectl|rm|mv|sed"
COMMAND = re.compile(
    rf"(?:^|(?<=: )|(?<=\()|(?<=run )|(?<= '))((?:ssh \S+ [^|]+\| )?(?:{PROGRAMS}) (?:[^,()']|(?<= )'[^']*')+)"
)
OPENS_CONDITION = re.compile(r"(?:or,? |and )?(?:only )?(?:if|to|for|when|otherwise|else)\b", re.I)


class Message(NamedTuple):
    """One piece of advice, with the findings that it refers to."""

    machine: Machine  # the machine that showed the message
    about: str
    advice: str


class Deed(NamedTuple):
    """An action that a message asks for: the function `act`, described by `what`, or else the shell command `what`."""

    machine: Machine
    what: str
    act: Callable[[], object] | None = None


class Reading:
    """Interprets one message, using what the test knows has happened to the machines."""

    def __init__(self, room: Room, message: Message) -> None:
        self.room, self.here, self.about, self.advice = room, message.machine, message.about, message.advice
        self.clause = ""

    def deeds(self) -> Iterator[Deed]:
        for sentence in re.split(r"(?<=[^.])\.(?: +(?=[A-Z])|$)|(?<=\.\.\.) (?=[A-Z])", self.advice):
            applies = True
            for self.clause in re.split(r"; |, (?=or )", sentence.strip()):
                known = [holds(self) for pattern, holds in CONDITIONS if re.search(pattern, self.clause, re.I)]
                if known or OPENS_CONDITION.match(self.clause):
                    applies = all(known)
                if applies:
                    yield from self._deeds_of_clause()

    def _deeds_of_clause(self) -> Iterator[Deed]:
        where = self._place()
        found = [(one.start(), self._typing(where, one[1].strip())) for one in COMMAND.finditer(self.clause)]
        words = COMMAND.sub(lambda one: " " * len(one[0]), self.clause)
        for pattern, meaning in PHRASES:
            if match := re.search(pattern, words, re.I):
                found.append((match.start(), list(meaning(self, where))))
        for _, deeds in sorted(found, key=lambda one: one[0]):
            yield from (deed for deed in deeds if deed.machine.is_on)

    def _place(self) -> Machine:
        room = self.room
        if re.search("(that is|on) the clone", self.clause):
            return self.clone() or self.here
        if "without a metaserver" in self.clause:
            return next((one for one in room.members if one not in room.metaservers), self.here)
        if "whose clock is wrong" in self.clause:
            return next((one for one in room.servers if one.read(WRONG_CLOCK)), self.here)
        if place := re.search(r"(?:^on |' on )(\S+?)[:.]?(?: |$)", self.clause):
            return (self._named_in(place[1]) or [self.here])[-1]
        return self.here

    def _typing(self, where: Machine, command: str) -> list[Deed]:
        """Returns the action of running `command` with its placeholders filled in. Returns no action if a placeholder
        has no value, or for --watch and --help."""
        room = self.room
        moved = [one for one in room.metaservers if one.address != one.first_address]
        values = {
            "ADDRESS...": " ".join(map(room.word_for, room.metaservers)),
            "ADDRESS": " ".join(map(room.word_for, moved)),
            "HOST": next((one.hostname for one in room.members if one is not where), ""),
            "--dir DIR": "--dir /var/lib/shoal/metaserver",
            "DIR...": room.with_disks("/disk1/shoal"),
        }
        for placeholder, value in values.items():
            command = command.replace(placeholder, value or "UNKNOWN")
        is_open = re.search(r"\b[A-Z]{3,}\b", re.sub(r"^shoal health \w+", "", command))
        return [] if is_open or re.search("--watch|--help", command) else [Deed(where, command)]

    # ---- what the administrator knows ----

    def _named_in(self, text: str) -> list[Machine]:
        words = set(re.findall(r"\w+::\w+|\d+(?:\.\d+){3}|\w+", text))
        servers = [one for one in self.room.machines if not one.is_clone and one is not self.room.client]
        return [one for one in servers if one.hostname in words] or [one for one in servers if one.address in words]

    def subjects(self) -> list[Machine]:
        return self._named_in(self.clause) or self._named_in(self.about) or self._named_in(self.advice) or [self.here]

    def clone(self) -> Machine | None:
        return next((one for one in self.room.machines if one.is_clone and one.is_on), None)

    def is_gone(self) -> bool:
        if "standby force" in self.clause:
            return len(self.room.metaservers) == 1
        subjects = self.subjects()
        # A server is removed by number when a newer one has its name.
        has_number = re.search(r"shoal remove \d", self.clause)
        lives = any(not one.is_gone and not one.is_stray for one in subjects)
        return any(one.is_gone for one in subjects) and bool(has_number or not lives)

    def has_moved(self) -> bool:
        return any(one.address != one.first_address for one in self.room.metaservers)

    def has_wrong_disks(self) -> bool:
        return any(one.disks != one.own_disks for one in self.room.servers)

    # ---- actions that messages describe in words ----

    def start(self, where: Machine) -> Iterator[Deed]:
        unit = "shoal-metaserver" if re.search("standby|metaserver", self.about + self.clause) else "shoal-chunkserver"
        for machine in [where] if "the metaserver" in self.clause else self.subjects():
            if machine.is_on and machine.has_enabled(unit):
                yield Deed(machine, f"systemctl start {unit}")

    def restart(self, where: Machine) -> Iterator[Deed]:
        for machine in self.subjects() if where is self.here else [where]:
            yield Deed(machine, "systemctl restart shoal-chunkserver")

    def put_disks_right(self, _: Machine) -> Iterator[Deed]:
        def rewire() -> None:
            wrong = [one for one in self.room.servers if one.disks != one.own_disks]
            for machine in wrong:
                self.room.switch_off(machine)
            for machine in wrong:
                machine.disks = dict(machine.own_disks)
                self.room.switch_on(machine)

        if self.has_wrong_disks():
            yield Deed(self.here, "(gives each machine its own disks)", rewire)

    def add_server(self, _: Machine) -> Iterator[Deed]:
        room = self.room

        def join() -> None:
            machine = next((one for one in room.servers if one.is_stray), None) or room.buy()
            machine.is_stray = True
            room.take_step(machine, room.line_to_join(machine))

        lacks = len(room.members) < 3 or any(one.is_stray for one in room.servers)
        if lacks and not room.unfinished:
            yield Deed(self.here, "(sets another server up)", join)

    def correct_addresses(self, where: Machine) -> Iterator[Deed]:
        def rewrite() -> None:
            self.room.name_metaservers([where], [one for one in self.room.metaservers if not one.is_outdated])
            self.room.type(where, "systemctl --no-block try-restart shoal-chunkserver")

        yield Deed(where, "(writes the metaservers' addresses into the key file)", rewrite)

    def move_data_aside(self, _: Machine) -> Iterator[Deed]:
        where = (self._named_in(self.advice.rpartition(": ")[2]) or [self.here])[-1]

        def replace() -> None:
            step(f"{where} gets new data directories")
            where.run("systemctl stop shoal-chunkserver; for d in /disk?/shoal; do"
                      " mv $d $d.$RANDOM; install -d -o shoal -g shoal $d; done")
            where.attempt("systemctl start shoal-chunkserver", 20)

        yield Deed(where, "(gives the chunkserver new data directories)", replace)


def never(_: Reading) -> bool:
    return False


CONDITIONS: list[tuple[str, Callable[[Reading], bool]]] = [
    (r"gone for good", Reading.is_gone),
    (r"if .* new address", Reading.has_moved),
    (r"if a clone", lambda reading: reading.clone() is not None),
    (r"if .* no drill", lambda reading: reading.here.is_outdated),
    (r"if .* not mounted", Reading.has_wrong_disks),
    (r"if .*(metadata is lost|have lost their metadata)", never),  # the mishap itself restores the metadata
    (r"if .*(was a drill|is to leave|were disabled|data is lost on most|were moved there|no longer needed)", never),
    (r"start anew|first start|of a new cluster|all the same|from now on|to go on without|to get some", never),
    (r"give up the newer|are given up|ask for fewer copies|to store data on|open the port|On each \w+", never),
    (r"again, in the same way", never),  # Routine.repeat_steps repeats failed steps anyway
    (r"^or,? (to make it|replace the disk)", never),
]
PHRASES: list[tuple[str, Callable[[Reading, Machine], Iterator[Deed]]]] = [
    (r"\bstart (it|the metaserver|(m\d+,? ?(and )?)+again)", Reading.start),
    (r"\brestart (it|the chunkserver)", Reading.restart),
    (r"mount (it|its|that|or repair|the right|the missing)|own (disks|directories)|bring back .*disk", Reading.put_disks_right),
    (r"add (a chunkserver|a machine|one)|let (another one|metaservers) join", Reading.add_server),
    (r"'meta' lines", Reading.correct_addresses),
    (r"give it (a )?new data director", Reading.move_data_aside),
]
