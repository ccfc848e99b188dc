"""A test actor that uses the trash, quotas, clones and snapshots on the tree that the test's other actors write.

It checks that a snapshot or an unmodified clone never changes. Python tests import it; tests/fault/historian.h runs it
as a program, one step at a time. An AssertionError says which guarantee was broken.
"""

import argparse
import errno
import hashlib
import json
import os
import pathlib
import random
import stat
import subprocess
import time

from support.mounted import drop_page_cache, fsync, remove_tree

CHUNK = 64 << 20
EDGE = 512 << 10
SMALL = 4 << 20
KEPT_ROUNDS = 2
PATIENCE = 120  # seconds for which a command is retried while no metaserver is reachable
UNREACHABLE = 3  # the exit status of `shoal` when it can't reach the cluster
HOME = "historian"

Sums = dict[str, str]  # each entry's mode and a summary of its content, by its path relative to the tree's top


def checksum(path: pathlib.Path, size: int, whole: bool) -> str:
    """Returns a hash of the file's content.

    Unless `whole`, a large file is read only near its end and its chunk boundaries, which is where the tests write.
    """
    starts = [*range(0, size, EDGE)]
    if size > SMALL and not whole:
        starts = [at for at in starts if at % CHUNK in (0, EDGE, CHUNK - EDGE) or at + 2 * EDGE >= size]
    digest = hashlib.sha256()
    with path.open("rb") as file:
        drop_page_cache(file)
        for at in starts:
            file.seek(at)
            digest.update(file.read(EDGE))
    return digest.hexdigest()[:16]


def sums_of(top: pathlib.Path, whole: bool = False) -> Sums:
    sums, pending = {}, [top]
    while pending:
        path = pending.pop()
        found, content = path.lstat(), ""
        if stat.S_ISDIR(found.st_mode):
            pending += [one for one in path.iterdir() if one.name != HOME]
        elif stat.S_ISLNK(found.st_mode):
            content = os.readlink(path)
        elif stat.S_ISREG(found.st_mode):
            content = f"{found.st_size} {checksum(path, found.st_size, whole)}"
        sums[str(path.relative_to(top))] = f"{stat.filemode(found.st_mode)} {content}"
    return sums


def expect_sums(top: pathlib.Path, wanted: Sums, whole: bool = False) -> None:
    found = sums_of(top, whole)
    wrong = [f"{name}: {found.get(name)}, not {wanted.get(name)}"
             for name in sorted({*found, *wanted}) if found.get(name) != wanted.get(name)]
    assert not wrong, "\n  ".join([f"{top} differs:", *wrong[:10]])


class Historian:
    """Takes snapshots and clones in rounds, and checks that those of earlier rounds are unchanged.

    `may_lose`: all chunkservers may lose power in this test, so fsync may fail with EIO.
    `uncloned`: a top-level directory from which nothing is cloned.
    """

    def __init__(self, program: pathlib.Path, config: pathlib.Path, mount: pathlib.Path, seed: int, *,
                 whole: bool = False, may_lose: bool = False, uncloned: str = "") -> None:
        self.program, self.config, self.mount, self.chance = program, config, mount, random.Random(seed)
        self.whole, self.may_lose, self.uncloned = whole, may_lose, uncloned
        self.kept: dict[str, dict[str, Sums]] = {}  # by round: the checksums of its snapshot and clones, by path

    def shoal(self, *words: str, unless: str = "") -> bool:
        """Runs a `shoal` command, which must succeed. But returns False if it fails with `unless` in its error text."""
        end = time.monotonic() + PATIENCE
        while True:
            done = subprocess.run([self.program, *words, "--config", self.config], capture_output=True, text=True)
            if done.returncode != UNREACHABLE or time.monotonic() > end:
                break
            time.sleep(0.2)
        assert done.returncode == 0 or (unless and unless in done.stderr), (
            f"shoal {' '.join(words)}: exit status {done.returncode}\n{done.stdout}{done.stderr}")
        return done.returncode == 0

    def begin(self) -> None:
        (self.mount / HOME).mkdir()
        self.shoal("trash", "on", "shoal:/", "--keep", "3s")  # so that entries expire during the test
        self.shoal("trash", "on", f"shoal:/{HOME}", "--keep", "1h")
        self.shoal("quota", "set", "shoal:/", "--size", "1TB", "--files", "10000000")

    def round(self) -> None:
        name = str(max(map(int, self.kept), default=0) + 1)
        snapshot, own = f".snapshots/{name}", f"{HOME}/{name}"
        (self.mount / own).mkdir()
        self.shoal("snapshot", "create", "shoal:/", name)
        seen = sums_of(self.mount / snapshot, self.whole)
        kept = {snapshot: seen}
        self.shoal("snapshot", "create", "shoal:/", "brief")
        regular = (path for path, what in seen.items() if what.startswith("-"))
        if files := sorted(path for path in regular if not path.startswith(f"{self.uncloned}/")):
            file = self.chance.choice([path for path in files if "/" not in path] or files)
            if self.shoal("clone", f"shoal:/{file}", f"shoal:/{own}/live", unless="o such file"):
                kept[f"{own}/live"] = sums_of(self.mount / own / "live", self.whole)
            self.scribble(f"{snapshot}/{file}", f"{own}/scribbled")
            top = self.chance.choice(files).partition("/")[0]
            kept[f"{own}/past"] = self.clone_and_undelete(f"{snapshot}/{top}", f"{own}/past")
            self.count_anew(top if seen[top].startswith("d") else HOME)
        # Deleting this snapshot makes the metaserver hand the old metadata that it preserved to the older snapshot.
        self.shoal("snapshot", "delete", "shoal:/", "brief")
        self.verify(self.mount)
        if len(self.kept) == KEPT_ROUNDS:
            self.forget(self.chance.choice(list(self.kept)))
        self.kept[name] = kept

    def keep_clone(self, source: str, name: str) -> None:
        """Clones `source`, and adds the clone to those of the last round, which verify() checks."""
        last = list(self.kept)[-1]
        clone = f"{HOME}/{last}/{name}"
        self.shoal("clone", f"shoal:/{source}", f"shoal:/{clone}")
        self.kept[last][clone] = sums_of(self.mount / clone, self.whole)

    def scribble(self, source: str, clone: str) -> None:
        """Clones a file and changes the clone. That must affect neither the snapshot nor the live file."""
        self.shoal("clone", f"shoal:/{source}", f"shoal:/{clone}")
        (self.mount / clone).chmod(0o600)
        try:
            with (self.mount / clone).open("r+b", buffering=0) as file:
                if self.chance.random() < 0.5:
                    file.truncate(self.chance.randrange(5000))
                file.write(b"scribbled")
                fsync(file)
        except OSError as error:
            if not (self.may_lose and error.errno == errno.EIO):
                raise

    def clone_and_undelete(self, source: str, clone: str) -> Sums:
        sums, path = sums_of(self.mount / source, self.whole), self.mount / clone
        self.shoal("clone", f"shoal:/{source}", f"shoal:/{clone}")
        remove_tree(path)
        # By default, undelete restores only the last unbroken series of removals. A fault may have put a pause into
        # this one, so use --since.
        self.shoal("undelete", f"shoal:/{clone}", "--since", "1h")
        expect_sums(path, sums, self.whole)
        return sums

    def count_anew(self, directory: str) -> None:
        """Removes the directory's quota and sets it again, which makes the metaserver recount its usage.

        Never do this for the root directory: it would hide from `meta check` that the root's counts have gone wrong.
        """
        self.shoal("quota", "remove", f"shoal:/{directory}")
        self.shoal("quota", "set", f"shoal:/{directory}", "--size", "500GB")

    def forget(self, name: str) -> None:
        del self.kept[name]
        self.shoal("snapshot", "delete", "shoal:/", name)
        remove_tree(self.mount / HOME / name)
        self.shoal("trash", "empty", f"shoal:/{HOME}")

    def verify(self, mount: pathlib.Path) -> None:
        for kept in self.kept.values():
            for path, sums in kept.items():
                expect_sums(mount / path, sums, self.whole)

    def check(self) -> None:
        self.verify(self.mount)
        listed = sorted(os.listdir(self.mount / ".snapshots"))
        assert listed == sorted(self.kept), f"the snapshots are {listed}, not {sorted(self.kept)}"
        self.shoal("meta", "check")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("step", choices=["begin", "round", "check"])
    for name in ("program", "config", "mount", "state"):
        parser.add_argument(name, type=pathlib.Path)
    parser.add_argument("seed", type=int)
    parser.add_argument("--may-lose", action="store_true")
    options = parser.parse_args()
    historian = Historian(options.program, options.config, options.mount, options.seed, may_lose=options.may_lose)
    if options.step != "begin":
        historian.kept = json.loads(options.state.read_text())
    getattr(historian, options.step)()
    options.state.write_text(json.dumps(historian.kept))


if __name__ == "__main__":
    main()
