"""Simulates power cuts for the servers of a test cluster (Site)."""

import subprocess

from support.cluster_site import Site
from support.wait import await_that


class Power:
    """Moves each server's data directory onto lossyfs, a FUSE file system that can discard unsynced writes. It stays
    mounted until the site is closed."""

    def __init__(self, site: Site) -> None:
        self.site, self.lossyfs = site, site.programs / "tests/lossyfs"
        site.stop(*site.servers)
        for server in site.servers:
            self.move(server)
        site.callback(site.kill, *site.servers)
        site.start(*site.servers)
        site.await_well()

    def move(self, server: str) -> None:
        at, before = self.site.folder / server, self.site.top / server
        at.rename(before)
        at.mkdir()
        process = self.site.enter_context(subprocess.Popen([self.lossyfs, at, f"{before}.socket"]))
        self.site.callback(process.terminate)  # it then removes all its mounts
        await_that("lossyfs is mounted", lambda: self.tell(server, "sync") and at.is_mount())
        subprocess.run(["cp", "-aT", before, at], check=True)
        assert self.tell(server, "sync")

    def tell(self, server: str, *words: str) -> bool:
        socket = self.site.top / f"{server}.socket"
        return subprocess.run([self.lossyfs, "do", socket, *words], capture_output=True).returncode == 0

    def cut(self, how: str, seed: int) -> None:
        """Kills all servers, and discards unsynced writes. `how` says which of those survive: "none", a "random"
        subset, or a "prefix" up to some moment."""
        self.site.kill(*self.site.servers)
        for number, server in enumerate(self.site.servers):
            assert self.tell(server, "cut", how, str(seed + number))
            assert self.tell(server, "remount")  # a server tells a cut from a kill by that
