"""Defines the kinds of trial that `tools/test search` runs. A trial is a command that fails if it finds a bug."""

import contextlib
import functools
import os
import random
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from typing import NamedTuple

from runner import needs, prepare, suites, table

SOURCE = table.PATH.parents[1]
ISOLATE = "tests/runner/isolate.py"
GUIDED_SECONDS = MOUNTS_SECONDS = 120  # the longest time given to one trial of these kinds
# The ctest tests that the search repeats: those that draw their input from SHOAL_SEED, which is fixed in ordinary test
# runs, and those in which several mounts race.
MODELS = """
    alike_test back_attributes_test back_model_test cache_coherence_test chunkserver_index chunkserver_parts
    client_area_model_test client_mirror_test client_succession_test client_xattrs_test commands_alike_test
    contracts_c fuse_file_steps_test metaserver_power_cut_test metaserver_standby_log_test metaserver_standby_test
    shared_sizes_test turns_test two_at_once_test
""".split()
STORMS = (  # fault tests on real processes, as (name of the row in tests/tiers, command)
    ("storm_test", "storm --seconds 30"),
    ("standby_storm_test", "storm --seconds 30 --metaservers 3"),
    ("storm_test", "storm --seconds 30 --snapshots"),
    ("storm_test", "storm --seconds 30 --code --snapshots"),
    ("linear_test", "linear --seconds 30"),
    ("linear_test", "linear --seconds 30 --snapshots"),
    ("standby_linear_test", "linear --seconds 30 --take-overs"),
    ("corruption_test", "corruption --count 150 --files 60 --seconds 150"),
    ("power_cut_test", "power_cut_test"),
)


class Draw(NamedTuple):
    """The inputs from which a trial is generated."""

    chance: random.Random
    core: int  # the CPU of this worker thread; no other worker has the same
    seconds: float  # the time that is left for the search

    def seed(self) -> int:
        return self.chance.randrange(1000, 1 << 31)


class Trial(NamedTuple):
    """One run of a random test. `command` runs in the checkout's top directory.

    It may print lines "tried: WHAT" and "repeat: COMMAND", which then replace `what` and `repeat` in the summary.
    """

    what: str
    seed: object
    command: list[str]
    repeat: str = ""  # the command that reproduces a failure, if it differs from `command`


class Kind(NamedTuple):
    """A kind of trial. One takes about `seconds`, so it starts only if that much of the search's time is left."""

    draw: Callable[[Draw], Trial]
    share: int  # its weight when the search's time is divided among the kinds
    seconds: int
    needs: tuple[str, ...] = ()
    one_at_a_time: bool = False

    def lacks(self) -> str:
        return next((needs.NEEDS[name].reason() for name in self.needs if not needs.NEEDS[name].is_met()), "")


@contextlib.contextmanager
def scratch() -> Iterator[None]:
    """Points TMPDIR at a new folder, and removes that afterwards, since a killed trial leaves its files behind."""
    # Not /tmp, since some trials need a real disk.
    folder = tempfile.mkdtemp(prefix="s", dir=os.environ.get("SHOAL_TEST_DIR") or "/var/tmp")
    os.chmod(folder, 0o1777)
    os.environ.update(TMPDIR=folder, SHOAL_TEST_DIR=folder, SHOAL_TIER="search")
    try:
        yield
    finally:
        subprocess.run(["rm", "-rf", "--one-file-system", folder])


@functools.cache
def _all_pairs() -> list[str]:
    sys.path += [str(SOURCE / "tests/sim")]
    from history import pairs

    return list(pairs.all_pairs())


def _simulated(draw: Draw, what: str, flag: str, name: object) -> Trial:
    command = ["tools/sim", flag, str(name)]
    return Trial(what, name, ["taskset", "-c", str(draw.core), *command, "--shrink", "0"], shlex.join(command))


def _seed(draw: Draw) -> Trial:
    return _simulated(draw, "history", "--seed", draw.seed())


def _pair(draw: Draw) -> Trial:
    return _simulated(draw, "history", "--pair", draw.chance.choice(_all_pairs()))


def _storm(draw: Draw) -> Trial:
    (row, words), seed = draw.chance.choice([one for one in STORMS if _can_run(one[0])]), draw.seed()
    what = words.replace(" --seconds 30", "").partition(" --count")[0]
    command = f"build/bin/tests/{words}".split()
    return Trial(what, seed, ["env", f"SHOAL_SEED={seed}", "python3", ISOLATE, row, *command])


def _mounts(draw: Draw) -> Trial:
    # Leave 30 s, since the last round may run long.
    seed, seconds = draw.seed(), int(min(MOUNTS_SECONDS, draw.seconds - 30))
    command = ["tests/fault/mounts/check_mounts.py", "--seed", str(seed), "--seconds", str(seconds), "--rounds", "1"]
    command += [] if needs.NEEDS["etcd"].is_met() else ["--no-standbys"]
    return Trial("mounts", seed, ["python3", ISOLATE, "mounts_test", *command])


def _kernel(draw: Draw) -> Trial:
    version, seed = draw.chance.choice(needs.KERNELS), draw.seed()
    if draw.chance.random() < 0.25:
        suite = draw.chance.choice([one.name for one in suites.read() if one.kind != "script"])
        words = [version, "--all", "-R", f"/{suite}/"]
        command = ["env", f"SHOAL_SEED={seed}", "PYTHONPATH=tests", "python3", "-B", "-m", "runner.kernels", *words]
        repeat = f"SHOAL_SEED={seed} tools/test kernels {shlex.join(words)}"
        return Trial(f"linux-{version}/{suite}", seed, command, repeat)
    checker = f"tests/fault/mounts/check_mounts.py --seed {seed} --seconds {MOUNTS_SECONDS} --rounds 1 --no-standbys"
    command = ["env", "SHOAL_BIN=build/bin", "tests/platforms/with_kernel", version, *checker.split()]
    return Trial(f"linux-{version}/checker", seed, command)


def _day(draw: Draw) -> Trial:
    command = ["tests/cluster/hosts/day.py", "build", "--seed", str(seed := draw.seed())]
    return Trial("day", seed, ["python3", ISOLATE, "day_test", *command], shlex.join(command))


def _model(draw: Draw) -> Trial:
    name, seed = draw.chance.choice([*filter(_can_run, MODELS)]), draw.seed()
    words, environment, _ = _commands()[name]
    command = ["env", *environment, "SHOAL_RESULTS=", "GTEST_OUTPUT=", f"SHOAL_SEED={seed}", *words]
    return Trial(name, seed, command, f"SHOAL_SEED={seed} tools/test -R '^{name}$'")


@functools.cache
def _can_run(name: str) -> bool:
    command = _commands()[name].words if name in _commands() else []
    return all(need.is_met() for need in needs.needs_of(table.read()[name], "full", command))


@functools.cache
def _commands() -> dict[str, prepare.Command]:
    return prepare.selected(SOURCE / "build", [])


def _fuzzer(draw: Draw) -> Trial:
    name, seed = draw.chance.choice([name for name in _commands() if name.startswith("fuzz_")]), draw.seed()
    words = _commands()[name].words
    program, _, runs, *corpus = words[words.index(name) + 1 :]
    command = [os.path.relpath(program, SOURCE), "--runs", str(5 * int(runs)), "--seed", str(seed), *corpus]
    return Trial(name, seed, ["python3", ISOLATE, name, *command], shlex.join(command))


def _guided(draw: Draw) -> Trial:
    return Trial("building", draw.seed(), ["tests/fuzz/guided", str(int(min(GUIDED_SECONDS, draw.seconds - 5)))])


KINDS = {
    "seeds": Kind(_seed, 30, 5, ("simulator",)),
    "pairs": Kind(_pair, 15, 5, ("simulator",)),
    "storms": Kind(_storm, 25, 90, ("fuse",), one_at_a_time=True),
    "mounts": Kind(_mounts, 25, 60, ("fuse",)),
    "kernels": Kind(_kernel, 25, 240, tuple(f"linux-{version}" for version in needs.KERNELS), one_at_a_time=True),
    "days": Kind(_day, 25, 150, ("root", "fuse", "etcd", "full", "nspawn")),
    "models": Kind(_model, 10, 30),
    "fuzzers": Kind(_fuzzer, 5, 10),
    "guided": Kind(_guided, 15, 40, one_at_a_time=True),
}
