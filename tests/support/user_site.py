"""A cluster as its users meet it: they have private homes, and their mounts have a client key that squashes root."""

import functools
import os
import pathlib
import shutil
import signal
import stat
import subprocess
import time
from collections.abc import Mapping

from support.cluster_site import Site
from support.dev_cluster import has_ended, worker_of
from support.environment import PROGRAMS, SLOWNESS
from support.program import Program
from support.relay import Relay
from support.users import ANN, BOB, ROOT, acting_as, run_by
from support.wait import await_that

KEYS = ("root-squash", "client", "cluster")  # the kinds of key that a mount for several users can have
HOMES = {BOB: "home/bob", ANN: "home/ann"}
PUBLIC = "public"  # a directory in which everybody may do everything


def home(mount: pathlib.Path, user: int = ANN) -> pathlib.Path:
    return mount / HOMES[user]


class UserSite(Site):
    """Its mounts have the kind of key that `key` names. The commands of run() and shoal() have the cluster key.

    Root can't enter the homes through a mount that squashes it: use shell(), program() or users.acting_as().
    """

    def __init__(
        self,
        chunkservers: int = 1,
        metaservers: int = 1,
        *,
        key: str = KEYS[0],
        settings: Mapping[str, str] | None = None,
        programs: pathlib.Path = PROGRAMS,
    ) -> None:
        super().__init__(chunkservers, metaservers, settings=settings, programs=programs)
        self.key = key
        try:
            self.top.chmod(0o755)
            self._make_homes()
        except BaseException:
            self.close()
            raise

    def _make_homes(self) -> None:
        (at := self.top / "setup").mkdir()
        self.run("mount", at, "-o", f"nosharecache,log={self.folder}/log/setup.log")
        try:
            for name, mode in ("home", 0o755), (PUBLIC, 0o777):
                (at / name).mkdir()
                (at / name).chmod(mode)
            for user in HOMES:
                home(at, user).mkdir(0o700)
                os.chown(home(at, user), user, -1 if ROOT == ANN else user)
        finally:
            self.run("umount", at)

    # The cluster's files and programs are root's, even while a test acts as a user.

    @acting_as(ROOT)
    def command(self, words: tuple[object, ...], seconds: float) -> subprocess.CompletedProcess[str]:
        return super().command(words, seconds)

    @acting_as(ROOT)
    def shoal(self, *words: str) -> subprocess.CompletedProcess[str]:
        return super().shoal(*words)

    @acting_as(ROOT)
    def pid(self, server: str) -> int:
        return super().pid(server)

    @acting_as(ROOT)
    def read(self, path: str) -> bytes:
        return super().read(path)

    def make_key(self, name: str, *rights: str, user: int = ANN) -> pathlib.Path:
        """A client key, in a file that only this user may read."""
        file = pathlib.Path(self.top / f"{name}.key")
        file.touch(0o600)
        file.write_text(self.run("key", "client", name, *rights))
        os.chown(file, user, -1)
        return file

    def key_file(self, kind: str = "") -> pathlib.Path:
        """All mounts with one kind of key share it. A client key is named "mounts-KIND"."""
        kind = kind or self.key
        if kind == "cluster":
            return pathlib.Path(self.folder / "cluster.key")
        file = pathlib.Path(self.top / f"mounts-{kind}.key")
        if not file.exists():
            self.make_key(file.stem, *(["--root-squash"] if kind == "root-squash" else []), user=ROOT)
        return file

    def new_mount(
        self, *flags: object, programs: pathlib.Path | None = None, source: str = "", **environment: str
    ) -> pathlib.Path:
        """It has a process of its own. `flags` may name another key, with "--key"."""
        flags = ("-o", "nosharecache", *([] if "--key" in flags else ["--key", self.key_file()]), *flags)
        return pathlib.Path(super().new_mount(*flags, programs=programs, source=source, **environment))

    def relay(self, delay: float = 0) -> Relay:
        """A way to the metaserver, for a mount's "--meta"."""
        return Relay(int(self.setting("metaserver", "listen").rpartition(":")[2]), delay)

    def kill_mount(self, mount: pathlib.Path) -> None:
        """Both of its processes, so that its buffered writes are lost."""
        keeper = self.pid(mount.name)
        worker = worker_of(keeper)
        os.kill(keeper, signal.SIGKILL)  # the worker ends with it
        await_that("the mount dies", lambda: has_ended(keeper) and has_ended(worker))

    def session_of(self, mount: pathlib.Path) -> str:
        """The newest one, for `shoal evict`."""
        clients = [one for one in self.ask("clients")["clients"] if one["name"] == f"mount:{mount}"]
        return str(max(clients, key=lambda one: one["session"])["session_hex"])

    def sync_devices(self, mount: str) -> list[str]:
        """The loop devices by which the mount of this name hears of sync(2)."""
        links = pathlib.Path(f"/proc/{worker_of(self.pid(mount))}/fd").iterdir()
        return [link for link in map(os.path.realpath, links) if link.startswith("/dev/loop")]

    def unsynced_bytes(self) -> int:
        """As the chunkservers have last reported them."""
        return sum(one["unsynced_bytes"] for one in self.ask("servers")["servers"])

    def assert_all_synced(self) -> None:
        """By the chunkservers' next reports. It can't wait longer, as they sync by themselves after ten seconds."""
        fresh = time.monotonic() + 2 * SLOWNESS  # a report that arrives later was made after this call
        left = 0

        def is_known() -> bool:
            nonlocal left
            asked, servers = time.monotonic(), self.ask("servers")["servers"]
            left = sum(one["unsynced_bytes"] for one in servers)
            return all(
                not one["unsynced_bytes"] or asked - one["last_heartbeat_age_seconds"] > fresh for one in servers
            )

        await_that("the chunkservers report", is_known)
        assert not left, f"{left} bytes are still unsynced"

    # ---- what the users run ----

    @functools.cached_property
    def users_shoal(self) -> pathlib.Path:
        """The command, in a place that the users can reach."""
        program = pathlib.Path(self.programs / "shoal")
        if all(one.stat().st_mode & stat.S_IXOTH for one in (program, *program.resolve().parents)):
            return program
        return pathlib.Path(shutil.copy(program, self.top))

    @acting_as(ROOT)
    def shell(self, user: int, script: str, key: object = "") -> subprocess.CompletedProcess[str]:
        """Without a `key`, `shoal` borrows one from the mount whose path it is given."""
        environment = {"PATH": f"{self.users_shoal.parent}:/usr/bin:/bin", "HOME": "/nonexistent"}
        return subprocess.run(
            ["sh", "-ec", script],
            env=environment | ({"SHOAL_KEY": str(key)} if key else {}),
            cwd="/",
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=120,
            **run_by(user),
        )

    def do(self, user: int, script: str) -> str:
        """A script that must succeed."""
        done = self.shell(user, script)
        assert done.returncode == 0, (script, done.stdout)
        return done.stdout

    def program(self, folder: pathlib.Path, user: int = ANN) -> Program:
        """It ends with the site."""
        program = Program(folder, user)
        self.callback(program.end)
        return program

    def assert_root_is_kept_out(self, folder: pathlib.Path, file: str) -> None:
        """Of a private directory, and of a file in it, although the kernel lets root through to cached names."""
        if ROOT == ANN:
            return
        for script in "ls {}", "touch {}/new", "cat {}/{}", "echo >> {}/{}", "flock -n {}/{} true", "unlink {}/{}":
            line = script.format(folder, file)
            assert self.shell(ROOT, line).returncode != 0, f"root may run: {line}"
