"""A test cluster for several users: they have private homes, and the mounts have a client key that squashes root."""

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
    """A cluster with home directories. `key`, one of KEYS, is the kind of key that its mounts use.

    The commands of run() and shoal() use the cluster key. Root can't enter the homes through a mount that squashes
    root, so use shell(), program() or users.acting_as() there.
    """

    def __init__(
        self,
        chunkservers: int = 1,
        metaservers: int = 1,
        *,
        key: str = KEYS[0],
        capacity: str = "",
        settings: Mapping[str, str] | None = None,
        programs: pathlib.Path = PROGRAMS,
    ) -> None:
        super().__init__(chunkservers, metaservers, capacity=capacity, settings=settings, programs=programs)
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

    # The cluster's files and programs belong to root, so the next four methods act as root even while a test acts as a
    # user.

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
        """Creates a client key with these rights, and returns its file, which only `user` may read."""
        file = pathlib.Path(self.top / f"{name}.key")
        file.touch(0o600)
        file.write_text(self.run("key", "client", name, *rights))
        os.chown(file, user, -1)
        return file

    def key_file(self, kind: str = "") -> pathlib.Path:
        """Returns the key file that all mounts with this kind of key share. A client key is made at first use.

        Its name is "mounts-KIND".
        """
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
        """Makes a mount that shares its process with no other. It uses the site's key, unless `flags` has "--key"."""
        flags = ("-o", "nosharecache", *([] if "--key" in flags else ["--key", self.key_file()]), *flags)
        return pathlib.Path(super().new_mount(*flags, programs=programs, source=source, **environment))

    def relay(self, delay: float = 0) -> Relay:
        """Returns a TCP proxy in front of the metaserver. Pass its address to a mount with "--meta"."""
        return Relay(int(self.setting("metaserver", "listen").rpartition(":")[2]), delay)

    def kill_mount(self, mount: pathlib.Path) -> None:
        """Kills both processes of the mount, the supervisor and the worker, so that its buffered writes are lost."""
        keeper = self.pid(mount.name)
        worker = worker_of(keeper)
        os.kill(keeper, signal.SIGKILL)  # the worker process dies with its supervisor
        await_that("the mount dies", lambda: has_ended(keeper) and has_ended(worker))

    def session_of(self, mount: pathlib.Path) -> str:
        """Returns the id of the mount's newest session, in the form that `shoal evict` takes."""
        clients = [one for one in self.ask("clients")["clients"] if one["name"] == f"mount:{mount}"]
        return str(max(clients, key=lambda one: one["session"])["session_hex"])

    def sync_devices(self, mount: str) -> list[str]:
        """Returns the loop devices that the mount of this name has open in order to notice sync(2)."""
        links = pathlib.Path(f"/proc/{worker_of(self.pid(mount))}/fd").iterdir()
        return [link for link in map(os.path.realpath, links) if link.startswith("/dev/loop")]

    def unsynced_bytes(self) -> int:
        """Returns the total of unsynced bytes, according to the chunkservers' latest heartbeats."""
        return sum(one["unsynced_bytes"] for one in self.ask("servers")["servers"])

    def assert_all_synced(self) -> None:
        """Asserts that the chunkservers' next heartbeats report no unsynced bytes.

        It must not wait longer than that, because chunkservers sync by themselves after ten seconds.
        """
        # A heartbeat that arrives after this time was made after this call began.
        fresh = time.monotonic() + 2 * SLOWNESS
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
        """The path of the `shoal` program, or of a copy of it if ordinary users can't reach the original."""
        program = pathlib.Path(self.programs / "shoal")
        if all(one.stat().st_mode & stat.S_IXOTH for one in (program, *program.resolve().parents)):
            return program
        return pathlib.Path(shutil.copy(program, self.top))

    @acting_as(ROOT)
    def shell(self, user: int, script: str, key: object = "") -> subprocess.CompletedProcess[str]:
        """Runs a shell script as `user`. Without a `key`, `shoal` borrows one from the mount that its path lies in."""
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
        """Runs a shell script as `user`, which must succeed, and returns its output."""
        done = self.shell(user, script)
        assert done.returncode == 0, (script, done.stdout)
        return done.stdout

    def program(self, folder: pathlib.Path, user: int = ANN) -> Program:
        """Starts a helper process that makes file calls in `folder` as `user`. It is killed when the site is closed."""
        program = Program(folder, user)
        self.callback(program.end)
        return program

    def assert_root_is_kept_out(self, folder: pathlib.Path, file: str) -> None:
        """Asserts that root can use neither the private directory `folder` nor `file` in it.

        The kernel lets root reach names that it has cached, so the mount itself must refuse.
        """
        if ROOT == ANN:
            return
        for script in "ls {}", "touch {}/new", "cat {}/{}", "echo >> {}/{}", "flock -n {}/{} true", "unlink {}/{}":
            line = script.format(folder, file)
            assert self.shell(ROOT, line).returncode != 0, f"root may run: {line}"
