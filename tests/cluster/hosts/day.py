#!/usr/bin/env -S PYTHONPATH=tests python3
"""Tests Shoal's advice with a simulated administrator, on machines in namespaces that boot systemd. Needs root.

The administrator sets up a cluster as the manual says. After one or two mishaps, the administrator runs whatever
`shoal health`, a failed command or a server's last warning advises. The test fails if synced data or a key is lost,
service does not return, the advice goes in a circle, or Shoal reports something untrue. The seed decides the random
choices, but not the timing.
"""
import argparse
import pathlib
import random
import sys

from administrator.mishaps import MILD, NAMES, Mishaps
from administrator.obedience import Administrator
from administrator.promises import Promises
from administrator.room import Finding, Room
from cluster import await_well, step
from hosts import inside_namespaces
from junit import reported


def live_through(room: Room, names: list[str]) -> None:
    promises = Promises(room)
    administrator = Administrator(room, promises)
    room.set_up()
    await_well(room.servers[0])
    promises.move_in()
    for number, name in enumerate(names, 1):
        step(f"MISHAP: {name.replace('_', ' ')}")
        promises.expect_keys()
        getattr(Mishaps(administrator), name)()
        if name in MILD and number < len(names) and room.chance.random() < 0.5:
            continue
        administrator.follow_advice()
        promises.expect_writes()
        promises.expect_files()
    promises.expect_calm()
    promises.expect_no_crash()
    promises.expect_machine_may_fail()


def show_logs(room: Room) -> None:
    for machine in room.machines:
        if machine.is_on and machine is not room.client:
            journal = "journalctl -qb -o cat _SYSTEMD_UNIT=shoal-$unit.service | grep -v ' I session '"
            logs = f"for unit in metaserver chunkserver; do echo $unit:; {journal} | tail -n 10; done"
            logs += "; grep -sr -e ^meta -e ^given /etc/shoal/*.key* ~shoal/.local"
            print(f"--- {machine}\n{machine.attempt(logs).text}", end="")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("packages", type=pathlib.Path, help="a folder with the Debian packages, or a build directory")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 31))
    parser.add_argument("--mishaps", nargs="+", choices=NAMES, metavar="MISHAP", help="instead of drawn ones: %(choices)s")
    options = parser.parse_args()
    inside_namespaces()
    chance = random.Random(options.seed)
    drawn = chance.sample(NAMES, chance.choice([1, 2]))
    names = options.mishaps or drawn
    room = Room(options.packages.resolve(), chance)
    step(f"seed {options.seed}: {room}")
    print("".join(f"tried: {name}\n" for name in names), end="")
    try:
        with reported("day"):
            live_through(room, names)
    except Exception as error:
        show_logs(room)
        if not isinstance(error, Finding):
            raise
        print(f"{error}\n== FOUND after {' and '.join(names)}: {str(error).splitlines()[0]}")
        return 1
    step(f"the day was clean: {' and '.join(names)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
