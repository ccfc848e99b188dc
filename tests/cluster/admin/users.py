"""A cluster on a machine with two ordinary users, who can't read its key."""

import os
import pathlib

from support.user_site import UserSite
from support.users import ANN


class SharedMachine(UserSite):
    def __init__(self) -> None:
        super().__init__(key="cluster")
        self.at = self.new_mount()

    def make_home(self, path: str) -> pathlib.Path:
        """Ann's and private. It has `f`, a removed `gone`, the snapshot `daily`, a quota and a feed."""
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
