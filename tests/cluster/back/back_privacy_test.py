"""Checks that no way into the cluster shows a user more than the model of support/privacy_model.py allows.

Set SHOAL_SEED to repeat a run.
"""

import contextlib
import json
import os
import pathlib
import random
import shutil
import socket
import subprocess
import sys
import unittest
import urllib.error
import urllib.request
from collections.abc import Callable

from support.blind_mount import blind_mount
from support.environment import SEED, needs_root
from support.privacy_model import PrivacyModel, Tree, words_in
from support.three_users import STAFF, USERS, acting_as, groups_of
from support.user_site import UserSite
from support.users import ANN, BOB

ROUNDS = 20 if os.environ.get("SHOAL_LONG") else 4
PAGES = ("", "status", "metrics", "healthz", "api/status", "api/overview", "api/events", "api/history")
# Lists and reads each path that it is given, and prints all that it gets.
LIBRARY_READER = """
import contextlib, json, sys, shoal
with shoal.FileSystem() as files:
    for path in json.load(sys.stdin):
        with contextlib.suppress(OSError):
            print(files.listdir(path))
        with contextlib.suppress(OSError), files.open(path) as file:
            print(file.read())
"""


def list_or_read(path: str, directory: int | None = None) -> str:
    try:
        opened = os.open(path, os.O_RDONLY, dir_fd=directory)
    except OSError:
        return ""
    try:
        with contextlib.suppress(OSError):
            return " ".join(os.listdir(opened))
        with contextlib.suppress(OSError):
            return os.read(opened, 99).decode()
        return ""
    finally:
        os.close(opened)


class Readers:
    """Each `through_` method returns all that a user gets in one way. The user knows every path, to try it."""

    def __init__(self, site: UserSite) -> None:
        self.site, self.mount, self.blind = site, site.new_mount(), blind_mount(site)
        top = self.mount / "public"
        for user in USERS:  # each may read the feed of a directory that the user owns
            (top / f"name{user}x").mkdir(0o777)
            (top / f"name{user}x/keeps-it").touch()
            os.chown(top / f"name{user}x", user, user)
            site.run("changes", "on", top / f"name{user}x")
        site.run("trash", "on", top)
        self.model = PrivacyModel(top, random.Random(SEED))
        self.snapshots: dict[str, Tree] = {}
        self.fruitful: set[str] = set()  # the ways through which somebody has got any word
        # A key has only one group, and a user's own group is only ever that of the user's files.
        rights = {user: f"{user}:{STAFF if groups_of(user) else user}" for user in USERS}
        self.keys = {user: site.make_key(str(user), "--squash", rights[user], user=user) for user in USERS}
        self.library = site.top / "python"
        shutil.copytree(pathlib.Path(__file__).parents[3] / "client/python/shoal", self.library / "shoal")
        shutil.copy(site.programs.parent / "client/libshoal.so.0", self.library / "libshoal.so")

    def take_snapshot(self) -> None:
        name = f"s{len(self.snapshots)}"
        self.site.run("snapshot", "create", self.model.top, name)
        self.snapshots[name] = self.model.now

    def make_some_area(self) -> None:
        """Gives a directory with a private name its own metrics, by a setting that lets files move in and out."""
        public = self.model.ever_public()
        for node in [one for one in self.model.now.values() if not one.text and one.path.name not in public][-1:]:
            self.site.run("trash", "on", node.path)

    def old_paths(self, inode: int) -> list[str]:
        """Returns the paths, relative to a directory, of all that was below it in the snapshots."""
        return [
            f".snapshots/{name}/{node.path.relative_to(tree[inode].path)}"
            for name, tree in self.snapshots.items()
            if inode in tree
            for node in tree.values()
            if inode in (*node.above, node.facts.st_ino)
        ]

    def through_snapshots_of(self, mount: pathlib.Path, user: int) -> str:
        """Reads from within each directory, as a process can that has entered it while it was open."""
        said = []
        for inode, node in self.model.now.items():
            if node.text:
                continue
            directory = os.open(mount / node.path.relative_to(self.mount), os.O_RDONLY)
            with acting_as(user):
                said += [list_or_read(path, directory) for path in self.old_paths(inode)]
            os.close(directory)
        return " ".join(said)

    def through_a_mount(self, user: int) -> str:
        return self.through_snapshots_of(self.mount, user)

    def through_a_mount_in_a_container(self, user: int) -> str:
        return self.through_snapshots_of(self.blind, user)

    def inside(self, path: pathlib.Path) -> str:
        return f"/{path.relative_to(self.mount)}"

    def through_a_library(self, user: int) -> str:
        now = self.model.now
        paths = [self.inside(node.path) for node in now.values()]
        paths += [f"{self.inside(now[inode].path)}/{path}" for inode in now for path in self.old_paths(inode)]
        environment = {"PYTHONPATH": str(self.library), "SHOAL_LIBRARY": str(self.library / "libshoal.so")}
        environment |= {name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")}
        return subprocess.run(
            [sys.executable, "-Bc", LIBRARY_READER],
            input=json.dumps(paths),
            env=environment | {"SHOAL_KEY": str(self.keys[user]), "SHOAL_META": self.site.setting("metaserver", "listen")},
            user=user,
            stdout=subprocess.PIPE,
            text=True,
            check=True,
        ).stdout

    def command(self, user: int, line: str, key: object = "") -> str:
        meta = self.site.setting("metaserver", "listen")
        return self.site.shell(user, f"shoal {line} --meta {meta}", key or self.keys[user]).stdout

    def through_a_comparison(self, user: int) -> str:
        return " ".join(self.command(user, f"snapshot diff shoal:/public {name}") for name in self.snapshots)

    def through_the_trash(self, user: int) -> str:
        return self.command(user, "trash list shoal:/public")

    def through_a_feed(self, user: int) -> str:
        own = next(node.path for node in self.model.now.values() if node.path.name == f"name{user}x")
        key = shutil.copy(self.site.key_file(), self.site.top / f"manager-{user}.key")  # a feed is for managers
        os.chown(key, user, user)
        return self.command(user, f"changes list shoal:{self.inside(own)}", key).replace(self.inside(own), "")

    def through_the_pages(self, user: int) -> str:
        direct, said = urllib.request.build_opener(urllib.request.ProxyHandler({})), []
        for address in [self.site.setting(server, "http") for server in self.site.servers]:
            for page in PAGES:
                try:
                    with acting_as(user), direct.open(f"http://{address}/{page}") as answer:
                        said.append(answer.read().decode())
                except urllib.error.HTTPError as refusal:
                    with refusal:
                        said.append(refusal.read().decode())
        return " ".join(said)

    def leaks(self, user: int) -> dict[str, set[str]]:
        model = self.model
        of_snapshots, of_all = model.may_learn(user, self.snapshots.values()), model.may_learn(user, model.past)
        ways: dict[Callable[[int], str], set[str]] = {
            self.through_a_mount: of_snapshots,
            self.through_a_mount_in_a_container: of_snapshots,
            self.through_a_library: of_snapshots,
            self.through_a_comparison: of_all,
            self.through_the_trash: of_all,
            self.through_a_feed: of_all,
            self.through_the_pages: model.ever_public(),
        }
        learnt = {way: words_in(way(user)) for way in ways}
        self.fruitful |= {way.__name__ for way in ways if learnt[way]}
        needed = {word for tree in self.snapshots.values() for word in model.must_learn(user, tree)}
        for way in self.through_a_mount, self.through_a_library:
            assert not needed - learnt[way], f"{user} is kept from {needed - learnt[way]} {way.__name__}"
        return {way.__name__: learnt[way] - allowed for way, allowed in ways.items() if learnt[way] - allowed}


@needs_root
def test_nobody_learns_more_than_the_permissions_allow() -> None:
    before = os.umask(0)
    try:
        with UserSite(key="cluster") as site:
            readers = Readers(site)
            leaks: dict[tuple[int, int], dict[str, set[str]]] = {}
            for number in range(ROUNDS):
                for step in range(60):
                    readers.model.change()
                    if step == 30:
                        readers.take_snapshot()
                        readers.make_some_area()
                        readers.model.publish()
                site.run("sync", readers.mount)
                leaks |= {(number, user): found for user in USERS if (found := readers.leaks(user))}
            assert not leaks, f"by round and user, with the seed {SEED}: {leaks}"
            assert readers.fruitful >= {"through_a_mount_in_a_container", "through_the_trash", "through_a_feed"}
    finally:
        os.umask(before)


@needs_root
def test_root_is_known_on_a_socket_that_is_bound_to_an_interface() -> None:
    with UserSite() as site, socket.socket() as asking:
        host, _, port = site.setting("metaserver", "http").rpartition(":")
        asking.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
        asking.connect((host, int(port)))
        asking.sendall(b"GET /status HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert b" 200 " in asking.recv(20)


@needs_root
class ClosedLater(unittest.TestCase):
    """Cases that the random changes above don't reach. Ann closes something after Bob could see it."""

    def setUp(self) -> None:
        self.site = self.enterContext(UserSite(key="cluster"))
        self.mount = self.site.new_mount()
        self.public = self.mount / "public"
        self.site.do(ANN, f"cd {self.public}; mkdir -p ann/inner; echo secret > ann/inner/file")

    def bob_reads(self, path: pathlib.Path) -> str:
        with acting_as(BOB):
            return list_or_read(str(path)).strip()

    def test_a_bind_mount_counts_only_while_the_user_can_reach_it(self) -> None:
        self.site.run("snapshot", "create", self.public, "then")
        (self.public / "ann").chmod(0o700)
        (bound := self.site.top / "local/bound").mkdir(parents=True)
        bound.parent.chmod(0o700)
        inside = os.open(self.public / "ann/inner", os.O_RDONLY)
        self.addCleanup(os.close, inside)

        def from_inside() -> str:
            with acting_as(BOB):
                return list_or_read(".snapshots/then/file", inside).strip()

        subprocess.run(["mount", "--bind", self.public / "ann/inner", bound], check=True)
        try:
            self.assertEqual(from_inside(), "")
            bound.parent.chmod(0o755)
            self.assertEqual(self.bob_reads(bound / ".snapshots/then/file"), "secret")
        finally:
            subprocess.run(["umount", "--internal-only", bound], check=True)
        self.assertEqual(from_inside(), "")

    def test_a_file_with_many_links_is_closed_by_a_move(self) -> None:
        self.site.do(ANN, f"cd {self.public}/ann; mkdir -m 700 closed; for n in $(seq 70); do ln inner/file inner/$n; done")
        self.site.run("snapshot", "create", self.public, "then")
        old = self.public / ".snapshots/then/ann/inner/file"
        self.assertEqual(self.bob_reads(old), "secret")
        self.site.do(ANN, f"cd {self.public}/ann; mv inner/* closed")
        self.site.run("sync", self.mount)
        self.assertEqual(self.bob_reads(old), "")
        self.assertEqual(self.site.do(ANN, f"cat {old}"), "secret\n")

    def test_removing_a_closed_directory_does_not_open_its_names_in_a_feed(self) -> None:
        self.site.do(BOB, f"mkdir -m 777 {self.public}/bob")
        self.site.run("changes", "on", self.public / "bob")
        key = shutil.copy(self.site.key_file(), self.site.top / "manager.key")
        os.chown(key, BOB, BOB)
        listing = f"shoal changes list shoal:/public/bob --meta {self.site.setting('metaserver', 'listen')}"
        for step, is_shown in ("mkdir dir; touch dir/secret", True), ("chmod 700 dir", False), ("rm -r dir", False):
            self.site.do(ANN, f"cd {self.public}/bob; {step}")
            self.site.run("sync", self.mount)
            self.assertEqual("secret" in self.site.shell(BOB, listing, key).stdout, is_shown, step)
