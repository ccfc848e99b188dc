"""Runs one scenario in the simulator, in private user, mount, process and network namespaces."""

import compileall
import dataclasses
import functools
import itertools
import json
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence

HERE = pathlib.Path(__file__).resolve().parent
SOURCE = HERE.parents[1]
MODULES = (HERE, SOURCE / "tests", SOURCE / "tests/fault/matrix", SOURCE / "client/python")
NAMESPACES = ("unshare", "--map-root-user", "--mount", "--pid", "--net", "--fork", "--kill-child")


@dataclasses.dataclass(frozen=True)
class Scenario:
    """Everything that determines a simulated run. The same Scenario gives exactly the same run."""

    script: pathlib.Path  # a program, or a .py file that imports only MODULES and the standard library
    arguments: Sequence[str]
    seed: int
    library: pathlib.Path  # libshoal-sim.so
    environment: Mapping[str, str] = dataclasses.field(default_factory=dict)  # nothing is inherited from the caller
    stdin: str = ""
    time_limit: float = 7200  # simulated seconds


@dataclasses.dataclass(frozen=True)
class Run:
    """The result of a simulated run. The run ends when the scenario's process exits; all others are then killed."""

    status: int  # the scenario's exit status; never 0 if there is a `problem`
    problem: str  # why the simulator gave up: a deadlock, the time limit, the watchdog, a full table
    output: str  # what the scenario printed
    report: str  # the text that the scenario has passed to world.report()
    log: str  # all logs, merged; each line is "SECONDS NAME TEXT"
    hash: str  # of all thread switches, messages and writes; equal if two runs were identical
    seconds: float  # the run's length in simulated time
    processor_seconds: float
    switches: int  # how often the simulator has switched between threads


def find_library(programs: pathlib.Path) -> pathlib.Path:
    """Returns the path of libshoal-sim.so: $SHOAL_SIM_LIBRARY if set, else from the programs' build or this tree's."""
    if named := os.environ.get("SHOAL_SIM_LIBRARY"):
        return pathlib.Path(named).resolve(strict=True)
    for build in (programs.resolve().parent, SOURCE / "build", SOURCE / "build-dev"):
        if (library := build / "tests/sim/libshoal-sim.so").exists():
            return library
    raise FileNotFoundError("libshoal-sim.so is missing: build the target shoal-sim, or set SHOAL_SIM_LIBRARY")


def find_client_library(programs: pathlib.Path) -> pathlib.Path:
    """Returns the path of the libshoal that was built or installed with these programs."""
    for folder in ("client", "lib", "bin"):
        if (library := programs.resolve().parent / folder / "libshoal.so.0").exists():
            return library
    raise FileNotFoundError(f"there is no libshoal.so.0 for {programs}: build the target libshoal")


def run(
    scenario: Scenario,
    *,
    core: int | None = None,
    stop_at: float | None = None,
    keep: pathlib.Path | None = None,
    trace: pathlib.Path | None = None,
    patience: float = 20,
) -> Run:
    """Runs the scenario in the simulator. Thread-safe. No option changes what happens in the run.

    core: the processor to run on, as an index into the usable ones. Give each parallel run its own.
    stop_at: at this simulated time, lists the processes for gdb and waits for Enter.
    keep: a directory that receives a copy of world.ROOT at the end.
    trace: a file that receives one line for each hashed event.
    patience: the real seconds for which a thread may block in the kernel or compute, before the watchdog ends the run.
    """
    _compile_modules()
    with tempfile.NamedTemporaryFile("w+", prefix="shoal-sim-") as exchange:
        request = {
            "command": [*_program(scenario.script), *scenario.arguments],
            "environment": _environment(scenario),
            "stdin": scenario.stdin,
            "seed": scenario.seed,
            "time_limit": scenario.time_limit,
            "core": core,
            "stop_at": stop_at,
            "keep": keep and str(keep.resolve()),
            "trace": trace and str(trace.resolve()),
            "patience": patience,
        }
        json.dump(request, exchange)
        exchange.flush()
        subprocess.run([*NAMESPACES, sys.executable, "-S", HERE / "supervisor.py", exchange.name], check=True)
        return Run(**json.loads(pathlib.Path(exchange.name).read_text()))


def _program(script: pathlib.Path) -> list[str]:
    """Returns the command that runs `script`.

    A symlink to a program is not resolved, because a combined test program chooses its tests by the name it is run as.
    """
    return [sys.executable, "-S", "-u", str(script.resolve())] if script.suffix == ".py" else [str(script.absolute())]


@functools.cache
def _compile_modules() -> None:
    """Compiles the modules in advance. That saves time in each run, and gives the first run the same heap as others."""
    for folder in MODULES:
        compileall.compile_dir(folder / "support" if folder == SOURCE / "tests" else folder, quiet=2)


def _environment(scenario: Scenario) -> dict[str, str]:
    return {
        "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
        "HOME": "/run/sim",
        "TMPDIR": "/run/sim",
        "TZ": "UTC0",
        # The next three settings save page faults and library initialization at each program's start.
        "GLIBC_TUNABLES": "glibc.malloc.arena_max=1:glibc.malloc.top_pad=16777216",
        "GNUTLS_NO_IMPLICIT_INIT": "1",
        "OPENSSL_CONF": "",
        "PYTHONUTF8": "1",
        "PYTHONHASHSEED": "0",
        "PYTHONDONTWRITEBYTECODE": "1",
        "PYTHONPATH": ":".join(map(str, MODULES)),
        "SHOAL_PROCESSORS": "2",
        "SHOAL_SEED": str(scenario.seed),
        "LD_PRELOAD": str(scenario.library.resolve(strict=True)),
        **scenario.environment,
    }


def run_twice(scenario: Scenario, *, core: int | None = None) -> tuple[Run, str]:
    """Runs the scenario twice. Returns the first run, and a description of the first difference ("" if none)."""
    with tempfile.TemporaryDirectory(prefix="shoal-sim-") as folder:
        traces = [pathlib.Path(folder, name) for name in ("first", "second")]
        runs = [run(scenario, core=core, trace=trace) for trace in traces]
        if (runs[0].hash, runs[0].log) == (runs[1].hash, runs[1].log):
            return runs[0], ""
        with open(traces[0]) as first, open(traces[1]) as second:
            for what, sides in (("event", (first, second)), ("log line", [one.log.splitlines() for one in runs])):
                for number, (one, other) in enumerate(itertools.zip_longest(*sides, fillvalue="the end"), 1):
                    if one != other:
                        return runs[0], f"{what} {number} differs:\n  {one.strip()}\n  {other.strip()}"
    return runs[0], "the hashes differ"
