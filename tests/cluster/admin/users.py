"""A test cluster that root has mounted with the cluster key, for two ordinary users who can't read that key."""

import os
import pathlib

from support.user_site import UserSite
from support.users import ANN


class SharedMachine(UserSite):
    def __init__(self) -> None:
        super().__init__(key="cluster")
        self.at = self.new_mount()

    def make_home(self, path: str) -> pathlib.Path:
        """Creates a private directory for Ann, with a quota and a change feed, and returns its path.

        It has the file `f`, the file `gone` in its trash, and the snapshot `daily`, in which `f` has older content.
        """
        home = pathlib.Path(self.at / path)
        home.mkdir(0o700, parents=True)
        os.chown(home, ANN, ANN)
        self.run("trash", "on", home)
        self.run("changes", "on", home)
        self.run("quota", "set", home, "--size", "1GiB")
        self.do(ANN, f"cd {home}; echo old > f; echo gone > gone; sync f gone; rm gone")
        self.run("snapshot", "create", home, "daily")
        self.do(ANN, f"cd {home}; echo new > f; sync f")
        return home
