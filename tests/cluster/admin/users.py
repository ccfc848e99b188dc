"""A cluster on a machine with two ordinary users, who can't read its key."""

import os
import pathlib
import shutil
import subprocess

from support.cluster_site import Site

ANN, BOB = 4001, 4002


class SharedMachine(Site):
    def __init__(self) -> None:
        super().__init__(1)
        self.top.chmod(0o755)
        shutil.copy(self.programs / "shoal", self.top)  # the users may not reach the build
        self.at = self.new_mount()

    def make_key(self, name: str, *rights: str, user: int = ANN) -> pathlib.Path:
        file = pathlib.Path(self.top / f"{name}.key")
        file.touch(0o600)
        file.write_text(self.run("key", "client", name, *rights))
        os.chown(file, user, user)
        return file

    def shell(self, user: int, script: str, key: object = "") -> subprocess.CompletedProcess[str]:
        environment = {"PATH": f"{self.top}:/usr/bin:/bin", "HOME": "/nonexistent"} | ({"SHOAL_KEY": str(key)} if key else {})
        return subprocess.run(
            ["sh", "-ec", script], user=user, group=user, extra_groups=[], env=environment, cwd="/",
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120,
        )  # fmt: skip

    def do(self, user: int, script: str) -> str:
        done = self.shell(user, script)
        assert done.returncode == 0, (script, done.stdout)
        return done.stdout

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
