#!/usr/bin/env python3
"""Counts what the metaserver is asked while programs make and replace files: file_costs.py SHOAL

SHOAL is the program `shoal`. Fails if a file costs more requests than docs/internals/early-operations.md says.
"""
import collections
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Callable

FILES = 20
ABOUT_ALL = 4  # requests of a program that are about no file of its own: its directory, their listing
# Sent by the clock, for many files at once, or by `shoal sync`.
OTHERS = {"HEARTBEAT", "INVENTORY_BUCKET", "INVENTORY_DIGEST", "KEEP_ALIVE", "MARKS", "RELEASE", "STAT_FS", "SYNC_ALL"}
# Requests for each file, by program and method.
LIMITS = {
    "tar x": {"CREATE": 1, "SET_ATTR": 3, "COMMIT_WRITE": 1},  # owner, mode and times
    "cp -a": {"OPEN": 1, "CREATE": 1, "SET_ATTR": 2, "COMMIT_WRITE": 1},  # OPEN: if it stays open
    "replace": {"CREATE": 1, "COMMIT_WRITE": 1, "FSYNC": 1, "RENAME": 1},
}


def mode_of(number: int) -> int:
    return 0o600 | number * 23 % 0o100 | number % 2 * 0o100


def replace_all(folder: pathlib.Path) -> None:
    """As editors and databases do it, so that a power cut leaves the old file or the new one."""
    for path in sorted(folder.iterdir()):
        new = path.with_suffix(".new")
        with open(new, "xb") as file:
            file.write(b"new" * 1000)
            file.flush()
            os.fsync(file.fileno())
        new.rename(path)


class Cluster:
    """A cluster of `shoal dev start`, until the end of the `with`."""

    def __init__(self, shoal: str, folder: str) -> None:
        self.shoal = shoal
        self.where = ["--dir", folder]
        self.mount = pathlib.Path(folder, "mnt")

    def __enter__(self) -> "Cluster":
        subprocess.run([self.shoal, "dev", "start", *self.where], check=True, stdout=subprocess.DEVNULL)
        status = json.loads(subprocess.check_output([self.shoal, "dev", "status", "--json", *self.where]))
        self.metrics = next(server["http"] for server in status["servers"] if server["name"] == "metaserver") + "/metrics"
        return self

    def __exit__(self, *unused: object) -> None:
        subprocess.run([self.shoal, "dev", "wipe", *self.where], check=True, stdout=subprocess.DEVNULL)

    def calls(self) -> collections.Counter[str]:
        """What the metaserver was asked, by method, when all that was written has reached it."""
        subprocess.run([self.shoal, "sync", self.mount], check=True, stdout=subprocess.DEVNULL)
        with urllib.request.urlopen(self.metrics, timeout=60) as page:
            found = re.findall(r'^shoal_metaserver_calls_total\{method="(\w+)"\} (\d+)$', page.read().decode(), re.M)
        return collections.Counter({method: int(count) for method, count in found if method not in OTHERS})


def exceeded(cluster: Cluster, name: str, program: Callable[[], object]) -> bool:
    before = cluster.calls()
    program()
    asked = cluster.calls() - before
    print(f"{name}, {FILES} files: {dict(asked)}", flush=True)
    return any(count > FILES * LIMITS[name].get(method, 0) + ABOUT_ALL for method, count in asked.items())


def main(shoal: str) -> int:
    with tempfile.TemporaryDirectory(prefix="shoal-costs-") as own, Cluster(shoal, own + "/cluster") as cluster:
        files = pathlib.Path(own, "files")
        files.mkdir()
        for number in range(FILES):
            files.joinpath(str(number)).write_bytes(os.urandom(5000))
            files.joinpath(str(number)).chmod(mode_of(number))
        subprocess.run(["tar", "cf", own + "/files.tar", "-C", own, "files"], check=True)
        made, copied = cluster.mount / "files", cluster.mount / "copied"
        programs: dict[str, Callable[[], object]] = {
            "tar x": lambda: subprocess.run(["tar", "xf", own + "/files.tar", "-C", cluster.mount], check=True),
            "cp -a": lambda: subprocess.run(["cp", "-a", made, copied], check=True),
            "replace": lambda: replace_all(made),
        }
        wrong = [name for name, program in programs.items() if exceeded(cluster, name, program)]
        subprocess.run([shoal, "umount", cluster.mount], check=True)
        subprocess.run([shoal, "dev", "start", *cluster.where], check=True, stdout=subprocess.DEVNULL)
        for number in range(FILES):
            assert copied.joinpath(str(number)).stat().st_mode & 0o7777 == mode_of(number), f"the mode of {number}"
    if wrong:
        print(f"more requests than {LIMITS}: {', '.join(wrong)}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
