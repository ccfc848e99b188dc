#!/usr/bin/env python3
"""Checks four real mounts: a call that begins after another has returned must see its effect, on any mount.

In each round, one of two ordinary users runs a workload, mostly in a private home directory, while one fault strikes.
Meanwhile the other user checks that untouched files keep their paths. Every call must return, and may fail only with an
errno that the fault allows. Synced data must survive, a sync must leave nothing unsynced, and no lock may outlive its
holder. The seed chooses the rounds, the cluster's configuration, and the mounts' keys and sight of their callers,
but not how the calls interleave. left_out.py has the few cases that no mount can get right.
Without root, the current user plays both users.
Exit status: 0 no finding, 1 a finding. --without-drops reverses the two.
"""

import argparse
import collections
import os
import pathlib
import random
import sys
import time
from collections.abc import Iterator

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2]))
import append_races  # noqa: E402
import claim_races  # noqa: E402
import data_work  # noqa: E402
import lock_races  # noqa: E402
import locked_work  # noqa: E402
import mapped_work  # noqa: E402
import meetings  # noqa: E402
import name_work  # noqa: E402
import place_work  # noqa: E402
import replace_work  # noqa: E402
import rights_work  # noqa: E402
import sync_work  # noqa: E402
from actor import MOUNTS, Sight  # noqa: E402
from confinement import SIGHTS, share_mounts  # noqa: E402
from play import Play  # noqa: E402
from scene import Scene  # noqa: E402
from strikes import FAULTS  # noqa: E402
from support.environment import PROGRAMS, SLOWNESS  # noqa: E402
from support.mutation import mutated  # noqa: E402
from support.user_site import KEYS  # noqa: E402

MODULES = (meetings, data_work, mapped_work, locked_work, sync_work, name_work, place_work, replace_work, rights_work)
RACES = (lock_races, append_races, claim_races)
WORKLOADS = {name: workload for module in MODULES + RACES for name, workload in module.WORKLOADS.items()}


def shuffled(chance: random.Random, names: list[str]) -> Iterator[str]:
    while True:
        yield from chance.sample(names, len(names))


def check(options: argparse.Namespace) -> collections.Counter[str]:
    """Runs rounds of workloads under faults. Returns, for each workload, how many rounds have found a violation."""
    chance, rounds = random.Random(options.seed), 0
    found: collections.Counter[str] = collections.Counter()
    workloads = shuffled(chance, options.workloads + ["meetings"] * 2 * ("meetings" in options.workloads))
    faults = shuffled(chance, options.faults + ["calm"] * 3 * ("calm" in options.faults))
    standbys = chance.random() < 0.4 if options.standbys is None else options.standbys
    environment = mutated(PROGRAMS, "mount:drop") if options.without_drops else {}
    start = time.monotonic()

    def is_over() -> bool:
        is_done = rounds >= options.rounds and time.monotonic() > start + options.seconds
        return is_done or (bool(found) and not options.go_on)

    while not is_over():  # start a new cluster after each finding, since that may have left a mount hanging
        with Scene(chance, options.programs, standbys, options.key, options.sights, environment) as scene:
            print(f"== {'three metaservers' if standbys else 'one metaserver'}; mounts: {'; '.join(scene.told)}")
            while not is_over():
                workload = next(workloads)
                feared = [one for one in WORKLOADS[workload].fears if one in options.faults]
                fault = chance.choice(feared) if feared and chance.random() < 0.5 else next(faults)
                victims = [mount for mount in range(MOUNTS) if FAULTS[fault].fits(scene, mount)]
                fault, victim = (fault, chance.choice(victims)) if victims else ("calm", 0)
                rounds, began = rounds + 1, time.monotonic()
                name = f"{options.seed}-{rounds}"
                play = Play(scene, name, WORKLOADS[workload], FAULTS[fault], victim, options.patience)
                findings = play.run(options.round_seconds)
                print(f"tried: {workload} under {fault} of mount {victim}, {time.monotonic() - began:.1f} s")
                if findings:
                    found[workload] += 1
                    print(*(f"FOUND in {workload} under {fault}: {one}" for one in findings), sep="\n")
                    scene.show_logs(time.monotonic() - began)
                    break
    summary = f"== {rounds} rounds in {time.monotonic() - start:.0f} s, {found.total()} with findings"
    print(summary, *(f"{name}: {count}" for name, count in found.items()), sep="; ")
    return found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=0, help="go on for so long")
    parser.add_argument("--rounds", type=int, default=len(WORKLOADS) + 2, help="and for so many rounds")
    parser.add_argument("--round-seconds", type=float, default=2 * SLOWNESS, help="without its fault")
    parser.add_argument("--patience", type=float, default=60 * SLOWNESS, help="seconds after which a call hangs")
    parser.add_argument("--seed", type=int, default=int(os.environ.get("SHOAL_SEED") or random.randrange(1 << 31)))
    parser.add_argument("--workloads", nargs="+", choices=list(WORKLOADS), default=list(WORKLOADS))
    parser.add_argument("--faults", nargs="+", choices=list(FAULTS), default=list(FAULTS))
    parser.add_argument("--standbys", action=argparse.BooleanOptionalAction, help="default: by the seed")
    parser.add_argument("--key", choices=KEYS, default="", help="of all mounts; default: each draws one")
    parser.add_argument("--sights", nargs="+", type=Sight, choices=list(SIGHTS), default=list(SIGHTS),
                        help="what mounts can learn from /proc; each draws one")
    parser.add_argument("--programs", type=pathlib.Path, default=PROGRAMS, help="such as those of a release")
    parser.add_argument("--go-on", action="store_true", help="after a finding, with a new cluster")
    parser.add_argument("--without-drops", action="store_true", help="break the mounts: then it must find something")
    options = parser.parse_args()
    # line-buffered, so that a forked child inherits no unwritten output.
    sys.stdout = open(sys.stdout.fileno(), "w", buffering=1, closefd=False)
    os.umask(0o022)
    if Sight.NOTHING in options.sights:
        share_mounts()
    print(f"== seed {options.seed}")
    return int(bool(check(options)) != options.without_drops)


if __name__ == "__main__":
    sys.exit(main())
