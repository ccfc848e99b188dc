"""Runs one round of the checker of mounts: a workload under a fault, and then the checks common to all workloads."""

import contextlib
import functools
import os
import pathlib
import time

from actor import MOUNTS, Actor, Flag, Harm, Round, Workload
from place_work import stand_by
from processes import Processes
from scene import QUIET_PLACE, Scene
from strikes import Fault, calm
from support.user_site import PUBLIC, home
from support.users import ANN, BOB, ROOT

OVERTIME = 10  # a round may last this many times longer for Workload.has_enough


class Play:
    """One round: a workload under a fault. Calls that still run `patience` seconds after its end count as hung."""

    def __init__(self, scene: Scene, name: str, workload: Workload, fault: Fault, victim: int, patience: float) -> None:
        self.scene, self.site, self.workload, self.fault, self.patience = scene, scene.site, workload, fault, patience
        self.user, self.other = scene.chance.sample((ANN, BOB), 2)
        self.round = Round([shape.sight for shape in scene.shapes], self.user, victim, fault.harm, name)
        self._find_folders()
        self.processes = Processes(scene.environments)
        self.checks_sync = not workload.frees_space and not fault.harm

    def run(self, seconds: float) -> list[str]:
        """Runs the round's stages in order, and returns the violations found by the first stage that finds any."""
        evictions, run, patience = self.scene.evictions(), self.processes.run, self.patience
        found = (
            run("preparing", self.user, self._prepare_files, 3 * patience)
            or run("preparing", ROOT, self._prepare_cluster, patience)
            or self._act(seconds)
            or self._sync_or_mount_again()
            or run("healing", ROOT, self._heal, 3 * patience)
            or run("afterwards", self.user, lambda: self.workload.verify(self.round), 2 * patience)
        )
        if not found and self.fault.harm < Harm.SESSION and self.scene.evictions() != evictions:
            return ["a mount has not returned a lease"]
        return found

    def _find_folders(self) -> None:
        tops = [mount / PUBLIC if self.workload.is_public else home(mount, self.user) for mount in self.scene.mounts]
        self.round.folders = [top / self.round.seed for top in tops]

    def _prepare_files(self) -> None:
        if Harm.LEASES <= self.fault.harm < Harm.MOUNT:
            self.scene.load_ballast(self.round.victim)
        self.round.folders[0].mkdir()
        self.workload.prepare(self.round)

    def _prepare_cluster(self) -> None:
        # Ignore the exit status, since this sync may report data that the previous round has lost.
        self.site.shell(self.user, f"shoal sync {self.round.folders[0]}")
        if self.checks_sync:
            self.site.run("sync")  # syncs what earlier rounds' dead mounts and removed files have left unsynced
            for mount in self.scene.mounts:
                with contextlib.suppress(OSError):  # a device reports an earlier round's loss to its next sync
                    self._sync_by_device(mount)

    def _act(self, seconds: float) -> list[str]:
        round = self.round
        for number in range(self.workload.per_mount * MOUNTS):
            actor = Actor(round, number, number % MOUNTS)
            user = ROOT if self.workload.begins_as_root else self.user
            act = functools.partial(self.workload.act, actor)
            self.processes.start(f"actor {number} on mount {actor.mount}", user, act, actor.harm >= Harm.LEASES)
        for number, mount in enumerate(self.scene.mounts):
            if not round.harm_to(number):
                forbidden = home(mount, self.user) if self.user != self.other else None
                watch = functools.partial(stand_by, round, home(mount, self.other) / QUIET_PLACE, forbidden)
                self.processes.start(f"the bystander on mount {number}", self.other, watch)
        time.sleep(self.scene.chance.uniform(0.2, 0.6) * seconds)
        if self.workload.aims and self.scene.chance.random() < 0.5:
            round.flags[Flag.AIM] = 1
            round.holds_soon(lambda: not round.flags[Flag.AIM], seconds)
        try:
            self.fault.strike(self.scene, round)
        except AssertionError as failure:
            round.end()
            return [f"the fault has not struck: {failure}", *self.processes.join(self.patience)]
        time.sleep(0.6 * seconds)
        if not round.harm:
            round.holds_soon(lambda: self.workload.has_enough(round) or self.processes.has_failed(), OVERTIME * seconds)
        round.end()
        return list(self.processes.join(self.patience))

    def _sync_or_mount_again(self) -> list[str]:
        """In some rounds, checks that a sync or unmount leaves nothing unsynced. Remounts a dead or unmounted mount.

        Must run before anything reads the files. A mount also syncs a file when it gives up its lease to another mount,
        and that would hide an incomplete sync.
        """
        way = self.scene.chance.choice(("sync", "umount", "umount", "shoal sync")) if self.checks_sync else ""
        found = way and self.processes.run(way, ROOT, functools.partial(self._sync, way), 2 * self.patience)
        if not found and (way == "umount" or self.fault.harm == Harm.MOUNT):
            self.scene.mount_again(self.round.victim)
            self._find_folders()
        return list(found)

    def _sync(self, way: str) -> None:
        for number, mount in enumerate(self.scene.mounts):
            if way == "umount" and number == self.round.victim:
                self.site.run("umount", mount)
            elif way == "shoal sync" or not self._sync_by_device(mount):
                self.site.do(self.user, f"shoal sync {self.round.folders[number]}")
        self.site.assert_all_synced()

    def _sync_by_device(self, mount: pathlib.Path) -> bool:
        """Syncs this mount as sync(2) would, by an fsync of the loop devices through which it notices that call.

        Returns False if the mount has no such device. The real sync(2) would also reach the mounts of other tests.
        """
        devices = self.site.sync_devices(mount.name)
        for name in devices:
            with open(name, "rb") as device:
                os.fsync(device)
        return bool(devices)

    def _heal(self) -> None:
        if self.fault.strike is not calm:
            self.scene.await_healed(self.round.victim)
        self.scene.await_no_locks(self.patience)
        if self.fault.harm == Harm.MOUNT:
            self.scene.end_dead_sessions()
