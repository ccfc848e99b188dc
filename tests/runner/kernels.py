"""Runs the cases of tests/platforms/kernel_cases on Debian's kernels, in an emulator, and gives each a verdict.

A case is named like linux-6.1/SUITE/CASE. Each kernel boots once, and again only if its machine hangs or crashes.
The verdicts of a suite are recorded when it ends. Its output stays in build/Testing/kernels.
Exit status: 0 all have passed, 1 not, 2 wrong usage.
"""

import argparse
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from runner import needs, prepare, skips, suites
from runner.inputs import SOURCE, Inputs
from runner.passes import Passes
from runner.suites import Suite, Verdict

WITH_KERNEL = str(SOURCE / "tests/platforms/with_kernel")
SHARED = "/run/shared"  # where the emulated machine sees the folder for its results
SUITE_SECONDS = 1800  # after which the emulated machine interrupts a suite
SPARE_SECONDS = 300  # for a boot, and for an interrupted suite to end; after that the machine counts as hung
LONGEST_CAUSE = 900


class Batch(NamedTuple):
    """The cases of one suite that are to run on one kernel."""

    version: str
    suite: Suite
    cases: list[str]

    def name_of(self, case: str) -> str:
        return f"linux-{self.version}/{self.suite.name}/{case}".removesuffix("/")


def script(build: pathlib.Path, batches: Sequence[Batch]) -> str:
    """Returns what the emulated machine runs. It leaves SUITE.log, SUITE.xml and, last of all, SUITE.status."""
    lines = [f"uname -r | tee {SHARED}/booted"]
    for _, suite, cases in batches:
        files, command = f"{SHARED}/{suite.name}", suite.command(build, cases, f"{SHARED}/{suite.name}.xml")
        lines += [
            # Into a file rather than a pipe, which a process that the suite has left behind would keep open.
            f"timeout --signal INT --kill-after 60 {SUITE_SECONDS} {shlex.join(command)} >>{files}.log 2>&1",
            f"echo $? >{files}.status",
        ]
    return "\n".join(lines)


def boot(build: pathlib.Path, batches: Sequence[Batch], folder: pathlib.Path) -> Iterator[int]:
    """Runs the batches in one machine, and yields the exit status of each. Ends early if the machine hangs or dies."""
    # In /var/tmp, since the machine's disk is a file there, and /tmp may be in memory.
    with tempfile.TemporaryDirectory(dir=os.environ.get("SHOAL_TEST_DIR") or "/var/tmp") as scratch:
        environment = {"SHOAL_SEED": "1", **os.environ, "SHOAL_BIN": str(build / "bin"), "TMPDIR": scratch}
        command = [WITH_KERNEL, "--share", str(folder), batches[0].version, "bash", "-c", script(build, batches)]
        with open(folder / "console", "ab") as console:
            machine = subprocess.Popen(command, cwd=SOURCE, env=environment, stdout=console, stderr=console)
        try:
            for batch in batches:
                status = folder / f"{batch.suite.name}.status"
                deadline, is_over = time.monotonic() + SUITE_SECONDS + SPARE_SECONDS, False
                while not (said := status.read_text() if status.exists() else "").endswith("\n"):
                    if is_over:
                        return
                    time.sleep(0.1)  # nothing announces that the machine has written a file
                    is_over = machine.poll() is not None or time.monotonic() > deadline
                yield int(said)
        finally:
            machine.terminate()
            machine.wait()


def verdicts(
    build: pathlib.Path, batches: list[Batch], folder: pathlib.Path
) -> Iterator[tuple[Batch, dict[str, Verdict]]]:
    """Runs the batches of one kernel. If the machine hangs or dies, the running batch fails, and the others go on."""
    left = list(batches)
    while left:
        (folder / "booted").unlink(missing_ok=True)
        for status in boot(build, tuple(left), folder):
            batch = left.pop(0)
            yield batch, batch.suite.judge(batch.cases, status, folder / f"{batch.suite.name}.xml")
        has_booted = (folder / "booted").exists()
        what = "has hung or crashed" if has_booted else "does not boot"
        for batch in left[: 1 if has_booted else None]:
            left.remove(batch)
            yield batch, dict.fromkeys(batch.cases, Verdict(f"the machine {what}: see {folder}/console"))


def run(build: pathlib.Path, batches: list[Batch], passes: Passes) -> list[str]:
    """Runs the batches, prints each verdict and records each pass. Returns the failures, as "CASE: cause"."""
    failed = []
    for version in dict.fromkeys(batch.version for batch in batches):
        its, folder = [batch for batch in batches if batch.version == version], build / f"Testing/kernels/{version}"
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        for batch in its:
            for case in batch.cases:
                passes.forget(batch.name_of(case))
        print(f"== Linux {version}: {sum(len(batch.cases) for batch in its)} cases, logged in {folder}", flush=True)
        began = time.monotonic()
        for batch, judged in verdicts(build, its, folder):
            for case, verdict in judged.items():
                name = batch.name_of(case)
                skipped = [f"{name}: {why}" for why in verdict.skips]
                refused = [f"skipped, and not listed in tests/skips: {one}" for one in skipped if skips.fails(one)]
                if cause := verdict.failure or "; ".join(refused):
                    failed.append(f"{name}: {cause[:LONGEST_CAUSE]}")
                elif all(map(skips.is_listed, skipped)):
                    passes.record(name)
                print(f"FAILED  {failed[-1]}" if cause else f"skipped {skipped[0]}" if skipped else f"passed  {name}")
            log = folder / f"{batch.suite.name}.log"
            if any(verdict.failure for verdict in judged.values()) and log.exists():
                print(f"== the end of {log}:", *log.read_text(errors="replace").splitlines()[-40:], sep="\n   ")
            print(f"== {batch.suite.name} has ended after {time.monotonic() - began:.0f} s", flush=True)
            began = time.monotonic()
    return failed


def selected(
    build: pathlib.Path, versions: Sequence[str], table: Sequence[Suite], pattern: str
) -> tuple[list[Batch], Passes]:
    """Returns the cases whose names match `pattern`, and the passes, to which it has declared them."""
    tests = prepare.selected(build, [])
    inputs = Inputs({name: test.files for name, test in tests.items()})
    batches, passes, cases = [], Passes(build, inputs), {suite: suite.cases(build) for suite in table}
    for version in versions:
        kernel = subprocess.check_output([needs.FETCH_KERNEL, "--cached", version], text=True).strip()
        releases = os.listdir(f"{kernel}/lib/modules")
        for suite in table:
            whole = Batch(version, suite, cases[suite])
            batch = whole._replace(cases=[case for case in whole.cases if re.search(pattern, whole.name_of(case))])
            files = inputs.of(tests[suite.program].files if suite.kind == "gtest" else [suite.program])
            for case in batch.cases:
                passes.declare(batch.name_of(case), files, [*releases, *suite.command(build, [case], "")])
            batches += [batch] * bool(batch.cases)
    return batches, passes


def missing(batches: Sequence[Batch], passes: Passes) -> list[Batch]:
    left = [one._replace(cases=[case for case in one.cases if not passes.has(one.name_of(case))]) for one in batches]
    return [batch for batch in left if batch.cases]


def main() -> int:
    parser = argparse.ArgumentParser("tools/test kernels", None, __doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("versions", nargs="*", metavar="VERSION", help=f"default: {' and '.join(needs.KERNELS)}")
    parser.add_argument("--all", action="store_true", help="more suites, and by default Linux 5.10 too")
    parser.add_argument("-R", dest="pattern", default="", metavar="REGEX", help="only the cases whose names match")
    parser.add_argument("--resume", action="store_true", help="only the cases that have not passed yet")
    parser.add_argument("--list", action="store_true", help="name the cases, and run none")
    parser.add_argument("--build", type=pathlib.Path, default=SOURCE / "build", help=argparse.SUPPRESS)
    # --check only validates the arguments and installs what is needed; tools/test runs that before the build.
    parser.add_argument("--check", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_intermixed_args()
    versions = [*dict.fromkeys(options.versions or (needs.ALL_KERNELS if options.all else needs.KERNELS))]
    if unknown := [version for version in versions if version not in needs.ALL_KERNELS]:
        parser.error(f"there is no kernel '{unknown[0]}', only: {', '.join(needs.ALL_KERNELS)}")
    try:
        re.compile(options.pattern)
    except re.error as error:
        parser.error(f"-R: {error}")
    needed = [needs.NEEDS[f"linux-{version}"] for version in versions]
    if options.check:
        needs.provide(needed)
    if lacking := [need for need in needed if not need.is_met()]:
        sys.exit(f"tools/test kernels {lacking[0].reason()}")
    if options.check:
        return 0

    os.environ["SHOAL_TIER"], build, began = "kernels", options.build.resolve(), time.monotonic()
    table = [suite for suite in suites.read() if options.all or suite.when == "tier"]
    batches, passes = selected(build, versions, table, options.pattern)
    if not (total := sum(len(batch.cases) for batch in batches)):
        parser.error(f"no case matches '{options.pattern}'; --list names them")
    batches = missing(batches, passes) if options.resume else batches
    names = [batch.name_of(case) for batch in batches for case in batch.cases]
    if options.list:
        print(*names, sep="\n")
        return 0
    for ending in signal.SIGHUP, signal.SIGINT, signal.SIGTERM:
        signal.signal(ending, lambda *_: sys.exit("== interrupted; --resume runs what is missing"))
    if failed := run(build, batches, passes):
        print(f"\n== FAILED: {len(failed)} of {total} cases", *failed, sep="\n   ")
        return 1
    earlier = f"; {total - len(names)} had passed before" * options.resume
    print(f"\n== {len(names)} cases passed or were skipped in {time.monotonic() - began:.0f} s{earlier}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
