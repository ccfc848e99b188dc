"""A cluster whose mounts can each run in their own pid namespace, where they see none of their callers."""

import ctypes
import functools
import pathlib
import shlex
import subprocess

from actor import Sight
from support.dev_cluster import worker_of
from support.user_site import UserSite
from support.users import ANN, BOB

# How often each sight is drawn. Only root can make the namespaces.
SIGHTS = {Sight.ALL: 4, Sight.NO_CALLS: 1} | ({Sight.NOTHING: 1} if ANN != BOB else {})

CLONE_NEWNS = 0x20000


def share_mounts() -> None:
    """Moves this process into a new mount namespace, whose mounts propagate to and from those of its containers."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS):
        raise OSError(ctypes.get_errno(), "can't make a mount namespace; try --sights all no-calls")
    for propagation in "--make-rprivate", "--make-rshared":  # the first cuts the ties to the rest of the machine
        subprocess.run(["mount", propagation, "/"], check=True)


class ConfinedSite(UserSite):
    """A UserSite that can also start mounts in containers. Call share_mounts() first."""

    @functools.cached_property
    def inits(self) -> dict[str, int]:
        """For each mount in a pid namespace, by name: the first process of that namespace."""
        return {}

    def confined_mount(self, sight: Sight, *flags: object, **environment: str) -> pathlib.Path:
        if sight != Sight.NOTHING:
            return self.new_mount(*flags, programs=None, **environment)
        name, init = f"mount-{self.mounts + 1}", self._start_container()
        self.inits[name] = init
        (programs := self.top / f"{name}-programs").mkdir()
        enter = ["nsenter", f"--target={init}", "--pid", "--mount", str(self.programs / "shoal")]
        (programs / "shoal").write_text(f'#!/bin/sh\nexec {shlex.join(enter)} "$@"\n')
        (programs / "shoal").chmod(0o755)
        return self.new_mount(*flags, programs=programs, **environment)

    def pid(self, server: str) -> int:
        if server not in self.inits:
            return super().pid(server)
        # The number in this mount's pid file is that of another process here.
        keeper = worker_of(init := self.inits[server])
        return keeper if keeper != init else 0

    def _start_container(self) -> int:
        """Starts a pid namespace with its own /proc, which ends with the site. Returns its first process."""
        # The shell stays as that process, and reaps orphans.
        first = ["bash", "-c", "echo; read -r _; exit"]
        command = ["unshare", "--pid", "--kill-child", "--mount-proc", "--propagation=unchanged", *first]
        outer = self.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert outer.stdout and outer.stdout.readline(), "unshare can't make a pid namespace"
        return int(subprocess.check_output(["pgrep", "--parent", str(outer.pid)]))
