"""Sets up the cluster and the four mounts for the checker of mounts, in a configuration that the seed chooses."""

import contextlib
import os
import pathlib
import random
import re
import subprocess
import time
from typing import NamedTuple

from actor import MOUNTS, File, Sight
from confinement import SIGHTS, ConfinedSite
from support.environment import SLOWNESS
from support.user_site import HOMES, KEYS, PUBLIC, home
from support.users import ANN, acting_as
from support.wait import holds_within

# In seconds. BRIEF_TRUST is for how long a client trusts its caches without an answer from the metaserver, in a cluster
# with standbys.
SESSION_TIMEOUT, BRIEF_TRUST = 10 * SLOWNESS, 3
# Values for SHOAL_TEST_LEAVE_OUT, each of which makes a mount do without a feature that older kernels lack.
KERNELS = ("", "", "", "mount:expiry", "mount:resend")
KEY_WEIGHTS = (4, 1, 1)  # how often each of KEYS is drawn: root-squash, client, cluster
QUIET = re.compile("session .* (opened|by the client)|inventory of|is listening|registered from")
BALLAST = 20_000 // SLOWNESS**3  # files that a mount caches before a fault, so that invalidating them takes a while
QUIET_PLACE = "far/quiet"  # in each home: a directory with a file "program", which nothing changes


class Shape(NamedTuple):
    """The command-line flags and environment variables with which a mount is started, and what it can see."""

    flags: list[object]
    environment: dict[str, str]
    sight: Sight


class Scene(contextlib.ExitStack):
    """A cluster with four mounts.

    Each mount gets a key of the kind `key`, or of a random kind if that is "", and draws one of `sights`.
    `environment` has extra variables for the mounts' processes.
    """

    def __init__(
        self,
        chance: random.Random,
        programs: pathlib.Path,
        standbys: bool,
        key: str,
        sights: list[Sight],
        environment: dict[str, str],
    ) -> None:
        super().__init__()
        self.chance, self.standbys, self.sights = chance, standbys, sights
        self.told: list[str] = []  # descriptions of the chosen configuration, for the output
        self.crashes: dict[int, list[float]] = {mount: [] for mount in range(MOUNTS)}
        try:
            settings = {"session-timeout": f"{SESSION_TIMEOUT}s"}
            self.site = self.enter_context(ConfinedSite(3, 3 if standbys else 1, settings=settings, programs=programs))
            # Mount 0 connects through a relay, so that faults can cut its connection. That does not work with standbys,
            # which would tell the mount the primary's direct address.
            self.relay = None if standbys else self.site.relay()
            self.shapes = [self._draw_shape(mount, key, environment) for mount in range(MOUNTS)]
            self.mounts = [self._mount(shape) for shape in self.shapes]
            self.environments = {user: self._settle_in(user) for user in HOMES}
            # Take a snapshot in half of the runs. After one, a write into an existing chunk may need a copy of it, so
            # the mount waits for the chunkservers unless it already has permission to write that chunk.
            if chance.random() < 0.5:
                self.site.run("snapshot", "create", "shoal:/", "first")
                self.told.append("a snapshot")
        except BaseException:
            self.close()
            raise

    def _draw_shape(self, mount: int, key: str, environment: dict[str, str]) -> Shape:
        key = key or self.chance.choices(KEYS, KEY_WEIGHTS)[0]
        drawn = {"SHOAL_TEST_LEAVE_OUT": self.chance.choice(KERNELS), "SHOAL_TEST_CAPS": self.chance.choice(("", "2"))}
        sight = self.chance.choices(self.sights, [SIGHTS[one] for one in self.sights])[0]
        if sight == Sight.NO_CALLS:  # in place of an older kernel, since the variable holds one name
            drawn["SHOAL_TEST_LEAVE_OUT"] = "mount:syscall"
        shape = Shape(["--key", self.site.key_file(key)], drawn | environment, sight)
        if has_cache := self.chance.random() < 0.4:
            shape.flags.extend(["-o", f"cache={self.site.top}/cache-{mount},cache_size=256M"])
        if self.relay and mount == 0:
            shape.flags.extend(["--meta", self.relay.address])
        words = [key, *shape.environment.values(), "cache" * has_cache, f"sees {sight}"]
        self.told.append(" ".join(filter(None, words)))
        return shape

    def _mount(self, shape: Shape) -> pathlib.Path:
        return self.site.confined_mount(shape.sight, *shape.flags, **shape.environment)

    def _settle_in(self, user: int) -> dict[str, str]:
        """Creates a directory in this user's home that no workload changes. Returns the user's environment."""
        place = home(self.mounts[0], user) / QUIET_PLACE
        self.site.do(user, f"mkdir -p {place}; touch {place}/program")
        key = self.site.make_key(f"user-{user}", "--root-squash", user=user)
        return {"PATH": f"{self.site.users_shoal.parent}:/usr/bin:/bin", "HOME": "/nonexistent", "SHOAL_KEY": str(key)}

    def mount_again(self, mount: int) -> None:
        """Replaces mount number `mount`, which has died or was unmounted, with a new one at a new mount point."""
        subprocess.run(["fusermount3", "-uzq", self.mounts[mount]])
        self.mounts[mount] = self._mount(self.shapes[mount])
        self.crashes[mount].clear()

    def load_ballast(self, mount: int) -> None:
        """Makes the mount cache the attributes of many files, creating them if needed. Call it as an ordinary user."""
        # A mount that can't see its callers lets the kernel cache few names. So avoid it, or at least long paths there.
        maker = min(range(MOUNTS), key=lambda one: (self.shapes[one].sight == Sight.NOTHING, one != mount))
        folder = self.mounts[maker] / PUBLIC / "ballast"
        if not folder.exists():
            folder.mkdir()
            with File(os.open(folder, os.O_RDONLY)) as fd:
                for name in range(BALLAST):
                    os.close(os.open(str(name), os.O_RDONLY | os.O_CREAT, dir_fd=fd))
            # Ignore the exit status, since this sync may report data that the previous round has lost.
            subprocess.run(["shoal", "sync", folder], capture_output=True)
        with File(os.open(self.mounts[mount] / PUBLIC / "ballast", os.O_RDONLY)) as fd:
            for entry in os.scandir(fd):
                entry.stat()

    def await_healed(self, victim: int) -> None:
        """Waits until the cluster is healthy and all mounts answer.

        Then takes a lock on the mount `victim`, since that makes it invalidate its outdated caches.
        """
        self.site.await_well()
        with acting_as(ANN):
            for mount in self.mounts:
                os.statvfs(mount)
            with open(home(self.mounts[victim]) / "healed", "ab") as file:
                os.lockf(file.fileno(), os.F_LOCK, 0)

    def await_no_locks(self, seconds: float) -> None:
        alive = {f"mount:{mount}" for mount in self.mounts}

        def are_gone() -> bool:
            # The metaserver can't know of a mount that has died while it was cut off. Its locks keep nobody out.
            return all(one["state"] == "absent" and one["name"] not in alive for one in self.site.ask("locks")["locks"])

        if not holds_within(seconds, are_gone):
            raise AssertionError(f"locks have outlived their holders: {self.site.run('locks')}")

    def end_dead_sessions(self) -> None:
        """Evicts the sessions of dead mounts now, so that the metaserver does not evict them during a later round."""
        alive = {f"mount:{mount}" for mount in self.mounts}
        for client in self.site.ask("clients")["clients"]:
            if client["name"].startswith("mount:") and client["name"] not in alive:
                self.site.shoal("evict", "--no-wait", client["session_hex"])  # ignore failure: the session may just have ended

    def evictions(self) -> int:
        return sum(self.site.log(name).count("did not return a lease") for name in self.site.metaservers)

    def show_logs(self, seconds: float) -> None:
        """Prints the last lines that the metaservers and mounts have logged within the past `seconds`."""
        since = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(time.time() - seconds))
        for name in [*self.site.metaservers, *(mount.name for mount in self.mounts)]:
            lines = [line for line in self.site.log(name).splitlines() if line >= since and not QUIET.search(line)]
            print(*(f"    {name}: {line[:260]}" for line in lines[-12:]), sep="\n", end="\n" * bool(lines))
