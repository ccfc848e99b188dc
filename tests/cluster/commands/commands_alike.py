"""Runs random file commands with shoal, and the same commands with coreutils and findutils on a local directory.

Output, exit status and the resulting trees must match, except for the differences that docs/use/files.md and
docs/reference/corner-cases.md list. SHOAL_SEED seeds the choice of commands. SHOAL_ROUNDS is the number of rounds, each
of which starts with new trees.
"""
import contextlib
import fnmatch
import itertools
import os
import random
import re
import stat
import time

from command_support import Place, cluster, entries, snapshot
from support.environment import LONG

STEPS = 20  # commands per round, at most
NAMES = ["a", "b", "f"] * 5 + [".a", "r1", "r[1]", "[a,b]", "*", "a b", "a\nb", "-f", "a-", "A", "..a", "\\a", "é",
                                 "語" * 85, "\udcff\udcfe"]
PATTERNS = ["*", "*", "?", "[ab]", "r[1]", ".*", "a*", "[!a]*"]
# File ages in seconds. Each is half a minute or half a day away from the limits that `find -mmin` and `-mtime` are
# given, so that the result does not depend on when exactly find runs.
AGES = [150, 210, 43200, 129600, 734400, 3499200, -43200]
Argument = tuple[str, str]  # (letter of a tree, path within that tree), or ("", flag)


def build(seed: float, root: str, now: int) -> None:
    dice = random.Random(seed)
    os.makedirs(root)
    folders: list[str] = [root]
    others: list[str] = []
    for number in range(dice.randint(8, 25)):
        path = os.path.join(dice.choice(folders), dice.choice(NAMES))
        kind = dice.random()
        if os.path.lexists(path):
            continue
        if kind < 0.3:
            os.mkdir(path, dice.choice([0o755, 0o700, 0o750]))
            folders.append(path)
            continue
        if kind < 0.4 and others:
            os.link(dice.choice(others), path, follow_symlinks=False)
            continue
        if kind < 0.6:
            existing = os.path.relpath(dice.choice(folders + others * 3), os.path.dirname(path))
            os.symlink(dice.choice([existing, existing, existing, dice.choice(NAMES)]), path)
        else:
            with open(os.open(path, os.O_WRONLY | os.O_CREAT, dice.choice([0o644, 0o600, 0o755])), "wb") as file:
                for _ in range(dice.choice([0, 1, 1, 1, 3])):
                    file.seek(dice.choice([0] * 6 + [9000, 400000]), os.SEEK_CUR)
                    file.write(bytes(dice.choices(b"xyz\n\0", k=dice.choice([1, 30, 512, 1025]))))
                file.truncate(file.tell() + dice.choice([0] * 5 + [20000]))
        when = (now - dice.choice(AGES)) * 10**9 + number
        os.utime(path, ns=(when, when), follow_symlinks=False)
        others.append(path)


def expand(root: str, pattern: str) -> list[str]:
    """Expands the wildcards in `pattern` below `root` like a shell, except that a name which exists as typed is not
    expanded."""
    bases = [""]
    for name in pattern.split("/")[1:]:
        found = []
        for base in bases:
            if not re.search(r"[*?[]", name) or os.path.lexists(f"{root}{base}/{name}"):
                found.append(f"{base}/{name}")
            elif os.path.isdir(root + base):
                found += [f"{base}/{one}" for one in os.listdir(root + base)
                          if fnmatch.fnmatchcase(one, name) and (one[0] != "." or name[0] == ".")]
        bases = found
    return sorted((base for base in bases if os.path.lexists(root + base)), key=os.fsencode) or [pattern]


def is_loop(link: str) -> bool:
    """Returns whether following `link` fails with an error other than ENOENT: a loop, or a path through a file."""
    try:
        os.stat(link)
    except OSError as error:
        return not isinstance(error, FileNotFoundError)
    return False


class Round:
    """One round of commands on two random trees: "w" in the cluster, and "x" on the local disk. "m" is "w" reached
    through the mount. shoal works on the trees in `real`, and the GNU tools on local twins of them in `model`."""

    def __init__(self, place: Place, seed: str) -> None:
        self.place = place
        self.dice = random.Random(seed)
        # The trees lie deep, so that a moved symbolic link that now points above its tree finds no files there.
        deep = f"{seed}/1/2/3/4/5/6/top"
        self.model = {"w": f"{place.own}/w{deep}", "m": f"{place.own}/w{deep}", "x": f"{place.own}/x{deep}"}
        self.real = {"w": f"shoal:/{deep}", "m": f"{place.mount}/{deep}", "x": f"{place.own}/y{deep}"}
        now = int(time.time())
        for tree in "mx":
            shape = self.dice.random()
            build(shape, self.model[tree], now)
            build(shape, self.real[tree], now)

    def inside(self, tree: str, path: str) -> bool:
        parts = path.split("/")
        ways = (os.path.realpath(self.model[tree] + "/".join(parts[:end + 1])) for end in range(len(parts)))
        return all((way + "/").startswith(self.model[tree] + "/") for way in ways)

    def path(self, tree: str, wild: bool = True, folder: bool = False) -> Argument:
        dice, root = self.dice, self.model[tree]
        while True:
            known = [""] + ["/" + name for name in entries(root)]
            path = dice.choice([one for one in known if os.path.isdir(root + one)] if folder else known)
            if dice.random() < (0.05 if folder else 0.2):
                path += "/" + dice.choice(NAMES)
            parts = path.split("/")
            if wild and tree == "w" and len(parts) > 1 and dice.random() < 0.25:
                parts[dice.randrange(1, len(parts))] = dice.choice(PATTERNS)
            path = "/".join(parts) + dice.choice([""] * 16 + ["/", "/", "/.", "/..", "//", "/./"])
            if (path or folder) and all(self.inside(tree, one) for one in [path, *expand(root, path)]):
                return tree, path

    def paths(self, tree: str = "w") -> list[Argument]:
        chosen = [self.path(tree) for _ in range(self.dice.choice([1, 1, 1, 2, 3]))]
        name = os.path.basename(chosen[0][1])
        namesakes = [(tree, "/" + one) for one in entries(self.model[tree]) if os.path.basename(one) == name]
        return chosen + [self.dice.choice(chosen + namesakes * 2)] if self.dice.random() < 0.25 else chosen

    def flags(self, *choices: str) -> list[Argument]:
        return [("", word) for choice in choices if self.dice.random() < 0.3 for word in choice.split()]

    def target(self, tree: str, sources: list[Argument]) -> Argument:
        first = self.model[sources[0][0]] + sources[0][1]
        # Sometimes pick a target that is the source file itself, possibly under another name.
        if len(sources) == 1 and self.dice.random() < 0.3 and os.path.exists(first):
            root = self.model[tree]
            same = [one for one in entries(root) if os.path.exists(f"{root}/{one}") and
                    os.path.samefile(f"{root}/{one}", first)]
            if same:
                return tree, "/" + self.dice.choice(same)
        return self.path(tree, False, self.dice.random() < (0.9 if len(sources) > 1 else 0.3))

    def find(self) -> list[Argument]:
        dice = self.dice
        words = [word for _, word in self.flags(f"-maxdepth {dice.randrange(3)}", f"-mindepth {dice.randrange(3)}")]
        for _ in range(dice.randrange(4)):
            sign = dice.choice(["", "+", "-"])
            words += dice.choice([
                [dice.choice(["-name", "-iname"]), dice.choice(PATTERNS + NAMES[12:] + [""])],
                ["-path", "*/top/" + dice.choice(PATTERNS)], ["-type", dice.choice(["f", "d", "l", "f,l"])], ["-empty"],
                ["-type", "f,l", "-size", sign + dice.choice(["0", "1", "2", "30c", "1k", "2k", "1M"])],
                ["-mtime", sign + dice.choice(["0", "1", "7", "8", "30"])], ["-mmin", sign + dice.choice("234")]])
        words += dice.choice([[], [], ["-print0"], ["-print", "-print0"], ["-delete"], ["-delete", "-print"]])
        return self.paths() + [("", word) for word in words]

    def command(self) -> tuple[str, list[Argument]]:
        dice = self.dice
        verb = dice.choice(["cp"] * 6 + ["mv"] * 3 + ["find"] * 3 + ["rm", "rm", "mkdir", "ls", "cat", "tail", "du"])
        if verb in ("cp", "mv"):
            trees = dice.choice(["ww", "ww", "ww", "wx", "xw", "wm", "mw"]) if verb == "cp" else "ww"
            sources = self.paths(trees[0])
            flags = [("", dice.choice(["-r", "-R", "-a"]))] if verb == "cp" and dice.random() < 0.6 else []
            flags += [("", "-n")] if dice.random() < 0.15 else []
            return verb, flags + sources + [self.target(trees[1], sources)]
        if verb == "mkdir":
            new = [self.path("w", False)[1] + dice.choice(["", "/a", "/b/", "/a/f", "/f/."]) for _ in range(2)]
            mode = "-m " + dice.choice(["700", "777", "1777", "2750"])
            return verb, self.flags("-p", "-p", mode) + [("w", path) for path in new if self.inside("w", path)]
        if verb == "find":
            return verb, self.find()
        amount = dice.choice(["-n ", "-c "]) + dice.choice(["", "+", "-"]) + dice.choice(["1", "2", "7", "600"])
        choices = {"rm": ["-r", "-R", "-f", "-d", "-v"], "cat": [], "tail": [amount, amount, "-q"],
                   "ls": [dice.choice(["-a", "-A"]), "-d", "-R", "-r", dice.choice(["-t", "-S"])],
                   "du": [dice.choice(["-s", "-a", "-d 1"]), "-b", "-c"]}
        return verb, self.flags(*choices[verb]) + self.paths()

    def unlike(self, verb: str, flags: list[str], paths: list[str]) -> bool:
        """Returns whether to skip this command: shoal is known to differ from the GNU tool on it, or it has no path."""
        if verb == "rm":
            return any(one.endswith("/") and os.path.islink(one.rstrip("/")) and os.path.isdir(one) for one in paths)
        if verb == "find" and ("-mtime", "-0") in itertools.pairwise(flags):
            return True  # find(1) matches files changed in the last second, and shoal does not
        if verb == "ls":
            return any(os.path.islink(path) and is_loop(path) for path in paths)
        if verb == "cp" and any(os.path.islink(os.path.dirname(path)) for path in paths[:-1]):
            if len({os.path.basename(path) for path in paths[:-1]}) < len(paths) - 1:
                return True  # cp(1) misses a repeated source if its directory is a symbolic link
            if any(os.path.realpath(os.path.dirname(path)) == os.path.realpath(paths[-1]) for path in paths[:-1]):
                return True  # cp(1) misses that a source behind such a link is its own target
        if verb == "tail" and {"-c", "+1"} & set(flags):
            return any(os.path.isdir(path) for path in paths)
        if verb == "mv" and "-n" in flags:
            return any(path.endswith(("/", "/.", "/..")) for path in paths)
        # cp(1) is run with --preserve=all, so it would copy two names of one file as hard links. shoal makes two files.
        if verb == "cp" and not {"-r", "-R", "-a"} & set(flags):
            files = {(os.path.basename(path), os.stat(path).st_ino) for path in paths[:-1] if os.path.isfile(path)}
            return len({inode for _, inode in files}) < len(files)
        return not paths

    def step(self) -> bool:
        """Runs one random command with shoal and with the GNU tool, and raises AssertionError if they differ
        unexpectedly. Returns False if the round must end, because the trees may now differ or have been removed."""
        verb, arguments = self.command()
        flags = [word for tree, word in arguments if not tree]
        # Sizes and times of directories depend on the file system. So for du, `ls -t` and `ls -S`, the GNU tool reads
        # the cluster's tree through the mount instead of the local twin.
        roots = {"w": self.real["m"]} if verb == "du" or (verb == "ls" and {"-t", "-S"} & set(flags)) else self.model
        words: list[str] = []
        for number, (tree, word) in enumerate(arguments):
            wild = tree == "w" and verb != "mkdir" and (verb not in ("cp", "mv") or number < len(arguments) - 1)
            words += [roots.get(tree, "") + one for one in (expand(roots[tree], word) if wild else [word])]
        paths = [word for word in words if word.startswith("/")]
        if self.unlike(verb, flags, paths):
            return True
        known = [f"{self.model[tree]}/{name}" for tree in "wx" for name in ["", *entries(self.model[tree])]]
        modes = {path: os.lstat(path).st_mode for path in known}
        expected = self.place.run([verb, *(["--preserve=all", "-v"] if verb == "cp" else []), *words])
        command = [self.place.shoal, verb, *(self.real.get(tree, "") + word for tree, word in arguments)]
        got = self.place.run(command)
        if verb == "cp":
            if b"into itself" in got.stderr and got.returncode == 1 and (expected.returncode == 1 or "-n" in flags):
                return False  # cp(1) copies part of the tree before it fails, so the trees now differ
            if b"will not create hard link" in expected.stderr or (b"into itself" in expected.stderr and "-n" in flags):
                return False  # cp(1) gives these errors for a directory that is named twice as a source
            kept = {path: mode for path, mode in modes.items() if stat.S_ISDIR(mode) and "-a" not in flags}
            self.settle_modes(kept, len(paths) > 2)
        wrong = self.differences(verb, flags, roots["w"], b"" if verb == "cp" else expected.stdout, got.stdout)
        if got.returncode != expected.returncode or (got.returncode and not got.stderr):
            wrong.append(f"exit status {got.returncode}, not {expected.returncode}")
        if wrong and not (verb == "cp" and (self.removed_a_link(expected.stdout) or self.linked_a_link()
                                            or self.order_matters(paths))):
            raise AssertionError("\n".join([ascii(command[1:]), *wrong, f"{got.stderr=}", f"{expected.stderr=}"]))
        return not wrong and os.path.isdir(self.model["w"])

    def removed_a_link(self, said: bytes) -> bool:
        """Returns whether cp(1), whose -v output is `said`, has removed a symbolic link that shoal keeps. When it
        preserves hard links, cp(1) may do that, even to a link that it has just created."""
        return b"removed " in said and any(
            os.path.islink(f"{self.real[tree]}/{name}") and not os.path.islink(f"{self.model[tree]}/{name}")
            for tree in "mx" for name in entries(self.real[tree]))

    def linked_a_link(self) -> bool:
        """Returns whether cp(1) has written a file through a symbolic link, and then made the file's other names hard
        links to the symbolic link. shoal makes them hard links to the file instead."""
        pairs = [(f"{self.model[tree]}/{name}", f"{self.real[tree]}/{name}") for tree in "mx"
                 for name in entries(self.model[tree])]
        return any(os.path.islink(model) and os.lstat(model).st_nlink > 1 and os.path.isfile(real) and
                   not os.path.islink(real) for model, real in pairs)

    @staticmethod
    def order_matters(paths: list[str]) -> bool:
        """Returns whether the result of `cp -r` depends on the order in which directory entries are copied. It does if
        a symbolic link leads two files to the same target, or if a directory is copied onto one of its ancestors."""
        copies = [(path, os.path.join(paths[-1], os.path.basename(path.rstrip("/")).replace("..", ".")))
                  for path in paths[:-1] if os.path.isdir(path)]
        for path, copy in copies:
            places = [os.path.realpath(f"{copy}/{name}") for name in entries(path)
                      if not os.path.islink(f"{path}/{name}")]
            if len(set(places)) < len(places):
                return True
        return any(os.path.realpath(path).startswith(os.path.realpath(copy) + "/") and
                   os.path.isdir(os.path.join(path, os.path.relpath(os.path.realpath(path), os.path.realpath(copy))))
                   for path, copy in copies)

    def settle_modes(self, before: dict[str, int], merged: bool) -> None:
        """Adjusts directory modes in the local twins after cp(1), where shoal is allowed to differ. Directories in
        `before` get their old modes back. If there were several sources (`merged`), one may have changed the mode of
        another's copy, so the other directories get the modes that shoal gave them."""
        for tree in "mx":
            for name in ["", *entries(self.model[tree])]:
                path, real = f"{self.model[tree]}/{name}", f"{self.real[tree]}/{name}"
                if path in before:
                    os.chmod(path, before[path])
                elif merged and stat.S_ISDIR(os.lstat(path).st_mode):
                    with contextlib.suppress(OSError):
                        os.chmod(path, os.lstat(real).st_mode)

    def differences(self, verb: str, flags: list[str], root: str, expected: bytes, got: bytes) -> list[str]:
        wrong = []
        expected, got = expected.replace(root.encode(), b"@"), got.replace(self.real["w"].encode(), b"@")
        if verb in ("ls", "du"):
            expected, got = re.sub(b"/+", b"/", expected), re.sub(b"/+", b"/", got)
        if verb == "du" and any(kept[1:2] not in ((), (name,)) for name, kept in snapshot(self.model["w"]).items()):
            # With hard links, du counts a file under whichever name it meets first, so compare only the end of the
            # output.
            if "-s" not in flags:
                expected, got = expected.split(b"\t")[-1], got.split(b"\t")[-1]
        if verb in ("find", "du"):
            expected, got = (b"\n".join(sorted(re.split(b"[\n\0]", text))) for text in (expected, got))
        if got != expected and verb != "rm":
            wrong.append(f"output {got[:2000]!r},\n   not {expected[:2000]!r}")
        for tree in "mx" if verb in ("cp", "mv", "rm", "mkdir", "find") else "":
            model, real = snapshot(self.model[tree]), snapshot(self.real[tree])
            wrong += [f"{tree} {name!a}: {real.get(name)!a}, not {model.get(name)!a}"
                      for name in sorted(model.keys() | real.keys()) if model.get(name) != real.get(name)]
        return wrong


def test_random_commands() -> None:
    seed = os.environ.get("SHOAL_SEED", "1")
    print(f"SHOAL_SEED={seed}", flush=True)
    failed = compared = 0
    with cluster() as place:
        for number in range(int(os.environ.get("SHOAL_ROUNDS", 600 if LONG else 25))):
            this = Round(place, f"{seed}-{number}")
            try:
                for _ in range(STEPS):
                    if not this.step():
                        break
                    compared += 1
            except AssertionError as error:
                print(f"round {number}: {error}\n".replace(f"{seed}-{number}/1/2/3/4/5/6/", ""), flush=True)
                failed += 1
    assert compared and not failed, f"{compared} commands alike, {failed} not"
