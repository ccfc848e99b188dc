"""Adds erasure-coded files to a case of the fault matrix, besides the replicated files that writer.py creates."""

import json
import pathlib
import random

from support.dev_cluster import Cluster
from support.mounted import fsync
from support.wait import await_that
from writer import Model

CODE, MACHINES = "2+2", 4


class ColdFiles:
    """Four files with a 2+2 erasure code. Each of the four chunkservers has one part of each; any two parts suffice."""

    def __init__(self, cluster: Cluster, chance: random.Random) -> None:
        self.cluster, self.chance, self.model = cluster, chance, Model()

    def shoal(self, *words: str) -> str:
        done = self.cluster.shoal(*words)
        assert done.returncode == 0, f"{words}: {done.stdout}"
        return done.stdout

    def create(self) -> None:
        self.shoal("mkdir", "shoal:/cold")
        self.shoal("policy", "set", "shoal:/cold", "--code", CODE, "--after", "1d", "--copies", "3")
        sample = self.cluster.folder.parent / "cold-sample"
        for name in (f"cold/{number}" for number in range(4)):
            self.model.files[name] = self.chance.randbytes(self.chance.randrange(1_100_000, 1_500_000))
            sample.write_bytes(self.model.files[name])
            self.shoal("cp", str(sample), f"shoal:/{name}")
        self.code()

    def code(self) -> None:
        self.shoal("policy", "apply", "shoal:/cold", "--wait")
        chunks = [json.loads(self.shoal("stat", f"shoal:/{name}", "--json"))["chunks"][0] for name in self.model.files]
        assert all(chunk["code"] == CODE for chunk in chunks), chunks
        patterns = [f"chunkserver-*/chunks/{chunk['chunk_hex'][-2:]}/{chunk['chunk_hex']}.*" for chunk in chunks]
        # Wait until the replicas that the parts replace are deleted, or the fault might hit a file that nobody needs.
        await_that(
            "the old forms are deleted",
            lambda: all(len(list(self.cluster.folder.glob(pattern))) == MACHINES for pattern in patterns),
        )

    def thaw_one(self, mount: pathlib.Path) -> None:
        name, data = self.chance.choice(list(self.model.files)), self.chance.randbytes(5000)
        with (mount / name).open("r+b", buffering=0) as file:
            file.write(data)
            fsync(file)
        self.model.files[name] = data + self.model.files[name][len(data) :]
