"""The cluster and the mounts of one run, in a shape that follows from the seed, and the faults that strike them."""

import contextlib
import os
import pathlib
import random
import re
import signal
import time
from collections.abc import Callable
from typing import NamedTuple

from actor import MOUNTS, Harm
from support.cluster_site import Site
from support.dev_cluster import has_ended, worker_of
from support.relay import Relay
from support.wait import await_that

SESSION_TIMEOUT, BRIEF_TRUST = 10, 3  # seconds; the second with standbys
KERNELS = ("", "", "mount:epoch", "mount:expiry", "mount:resend")  # what is left out to imitate older ones
QUIET = re.compile("session .* (opened|by the client)|inventory of|is listening|registered from")
BALLAST = 20_000  # files that a mount has cached, so that it takes a while to drop them all


class Scene(contextlib.ExitStack):
    def __init__(self, chance: random.Random, programs: pathlib.Path, standbys: bool, environment: dict[str, str]):
        super().__init__()
        self.chance, self.standbys = chance, standbys
        self.relays: list[Relay] = []
        self.mounts: list[pathlib.Path] = []
        self.shapes: list[str] = []
        self.crashes: dict[int, list[float]] = {mount: [] for mount in range(MOUNTS)}
        try:
            settings = {"session-timeout": f"{SESSION_TIMEOUT}s"}
            self.site = self.enter_context(Site(3, 3 if standbys else 1, settings=settings, programs=programs))
            for _ in range(MOUNTS):
                self.mount(environment)
            if chance.random() < 0.5:  # from then on, a write without a grant waits for the chunkservers
                self.site.run("snapshot", "create", "shoal:/", "first")
                self.shapes.append("a snapshot")
        except BaseException:
            self.close()
            raise

    def mount(self, environment: dict[str, str]) -> None:
        flags = ["-o", "nosharecache"]
        shape = {
            "SHOAL_TEST_LEAVE_OUT": self.chance.choice(KERNELS),
            "SHOAL_TEST_CAPS": self.chance.choice(("", "2")),
            **environment,
        }
        if has_cache := self.chance.random() < 0.4:
            flags += ["-o", f"cache={self.site.top}/cache-{len(self.mounts)},cache_size=256M"]
        if not self.standbys and not self.mounts:  # a standby would tell the mount the way around it
            self.relays.append(Relay(int(self.site.setting("metaserver", "listen").rpartition(":")[2])))
            flags += ["--meta", self.relays[0].address]
        self.mounts.append(self.site.new_mount(*flags, programs=None, **shape))
        self.shapes.append(" ".join([*filter(None, shape.values()), "cache" * has_cache]).strip() or "plain")

    def load_ballast(self, mount: int) -> None:
        folder = self.mounts[mount] / "ballast"
        if not folder.exists():
            folder.mkdir()
            for name in range(BALLAST):
                os.close(os.open(f"{folder}/{name}", os.O_RDONLY | os.O_CREAT))
            self.site.run("sync", folder)
        for entry in os.scandir(folder):
            entry.stat()

    def await_healed(self, victim: int) -> None:
        """A lock makes the mount drop what is outdated."""
        self.site.await_well()
        for mount in self.mounts:
            os.statvfs(mount)
        (self.mounts[victim] / "healed").touch()
        with open(self.mounts[victim] / "healed", "r+b") as file:
            os.lockf(file.fileno(), os.F_LOCK, 0)

    def evictions(self) -> int:
        return sum(self.site.log(name).count("did not return a lease") for name in self.site.metaservers)

    def show_logs(self, seconds: float) -> None:
        """The last lines of these seconds."""
        since = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(time.time() - seconds))
        for name in [*self.site.metaservers, *(mount.name for mount in self.mounts)]:
            lines = [line for line in self.site.log(name).splitlines() if line >= since and not QUIET.search(line)]
            print(*(f"    {name}: {line[:260]}" for line in lines[-12:]), sep="\n", end="\n" * bool(lines))

    # ---- faults; the pauses are the faults themselves ----

    def stall(self, victim: int, least: float, most: float) -> None:
        with self.site.frozen(self.mounts[victim].name):
            time.sleep(self.chance.uniform(least, most))

    def cut(self, least: float, most: float) -> None:
        with self.relays[0].cut():
            time.sleep(self.chance.uniform(least, most))

    def evict(self, victim: int) -> None:
        clients = self.site.ask("clients")["clients"]
        session = next(one["session_hex"] for one in clients if str(self.mounts[victim]) in one["name"])
        with self.site.frozen(self.mounts[victim].name):
            self.site.run("evict", session)
            time.sleep(self.chance.uniform(0, 0.5))

    def restart(self, _: int) -> None:
        self.site.stop("metaserver", how=self.chance.choice((signal.SIGTERM, signal.SIGKILL)))
        self.site.start("metaserver", seconds=60)

    def take_over(self, _: int) -> None:
        def primary() -> str:
            members = self.site.standbys().get("members", [])
            address = next((one["address"] for one in members if one["state"] == "primary"), "")
            return next((one for one in self.site.metaservers if self.site.setting(one, "listen") == address), "")

        old = primary()
        if self.chance.random() < 0.5:
            self.site.kill(old)
        with self.site.frozen(old):
            await_that("a standby has taken over", lambda: primary() not in (old, ""))
        self.site.start(*(one for one in self.site.metaservers if not self.site.pid(one)), seconds=60)

    def may_crash(self, victim: int) -> bool:
        """A mount gives up at the third crash in a minute."""
        return sum(at > time.monotonic() - 70 for at in self.crashes[victim]) < 2

    def crash(self, victim: int) -> None:
        keeper = self.site.pid(self.mounts[victim].name)
        worker = worker_of(keeper)
        self.crashes[victim].append(time.monotonic())
        os.kill(worker, signal.SIGKILL)
        await_that("another worker runs", lambda: has_ended(worker) or worker_of(keeper) != worker)

    def upgrade(self, victim: int) -> None:
        self.site.shoal("mount", "--upgrade", str(self.mounts[victim]))  # it may refuse while programs wait

    def silence(self, meanwhile: Callable[[], object]) -> None:
        one, other = self.chance.sample(self.site.chunkservers, 2)
        with self.site.frozen(one), self.site.frozen(other):
            time.sleep(self.chance.uniform(0.1, 1))
            meanwhile()
            time.sleep(self.chance.uniform(0.1, 3))


class Fault(NamedTuple):
    strike: Callable[[Scene, int], object]  # ends when it is taken away
    harm: Harm = Harm.NONE
    fits: Callable[[Scene, int], bool] = lambda *_: True


def has_relay(scene: Scene, victim: int) -> bool:
    return victim < len(scene.relays)


AROUND_TIMEOUT = SESSION_TIMEOUT - 2, SESSION_TIMEOUT + 3
FAULTS = {
    "calm": Fault(lambda *_: None),
    "stall": Fault(lambda scene, victim: scene.stall(victim, 0.1, 1.2)),
    "stall-trust": Fault(
        lambda scene, victim: scene.stall(victim, BRIEF_TRUST - 0.5, BRIEF_TRUST + 1),
        Harm.LEASES,
        lambda scene, _: scene.standbys,
    ),
    "stall-session": Fault(lambda scene, victim: scene.stall(victim, *AROUND_TIMEOUT), Harm.SESSION),
    "cut": Fault(lambda scene, _: scene.cut(0.1, 2.5), Harm.LEASES, has_relay),
    "cut-session": Fault(lambda scene, _: scene.cut(*AROUND_TIMEOUT), Harm.SESSION, has_relay),
    "evict": Fault(Scene.evict, Harm.SESSION),
    "restart": Fault(Scene.restart, fits=lambda scene, _: not scene.standbys),
    "take-over": Fault(Scene.take_over, fits=lambda scene, _: scene.standbys),
    "crash": Fault(Scene.crash, Harm.CRASH, Scene.may_crash),
    "upgrade": Fault(Scene.upgrade),
    "silence": Fault(lambda scene, _: scene.silence(lambda: None)),
    "silence-crash": Fault(
        lambda scene, victim: scene.silence(lambda: scene.crash(victim)), Harm.CRASH, Scene.may_crash
    ),
}
