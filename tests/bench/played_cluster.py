"""Runs real metaservers with synthetic files, and play_cluster, which simulates their chunkservers and clients."""
import argparse
import json
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from bench_cluster import BenchCluster, Build
from bench_parts import Failed, call
from support.dev_cluster import etcd_of, free_address

SERVERS_PER_RACK, PER_DIRECTORY, COPIES = 10, 1000, 3  # as in made_up_layout.h


class PlayedCluster(BenchCluster):
    """Three real metaservers, and simulated chunkservers and clients. playing() starts only the first metaserver."""

    def __init__(self, build: Build, folder: Path) -> None:
        super().__init__(build, folder, metaservers=3, chunkservers=0)
        self.primary = self.metaservers[0]
        self.player: subprocess.Popen[str]

    def program(self, name: str) -> Path:
        if not (self.programs / name).exists():
            raise Failed(f"there is no {name} in {self.programs}: run 'ninja -C build make_up_files play_cluster'")
        return self.programs / name

    def configure(self) -> str:
        """Writes the key and the configuration files. Returns the metaservers' addresses, separated by commas."""
        for name in ("etc", "log", "run"):
            (self.folder / name).mkdir(parents=True)
        key = self.folder / "cluster.key"
        call(self.build.shoal, "key", "create", key)
        addresses = {name: free_address() for name in self.metaservers}
        for name, address in addresses.items():
            settings = {"name": name, "data": self.folder / name, "listen": address, "http": free_address(), "key": key,
                        "log-file": self.folder / f"log/{name}.log", "pid-file": self.folder / f"run/{name}.pid",
                        "etcd-data": self.folder / etcd_of(name), "grace": "30s"}
            if name != self.primary:
                settings["join"] = addresses[self.primary]
            (self.folder / f"etc/{name}.conf").write_text("".join(f"{k} = {v}\n" for k, v in settings.items()))
        meta = ",".join(addresses.values())
        (self.folder / "shoal.conf").write_text(f"meta = {meta}\nkey = {key}\n")
        return meta

    def tell(self, *words: object) -> dict[str, Any]:
        """Sends one command to the simulator process, play_cluster, and returns the counters that it answers with."""
        assert self.player.stdin and self.player.stdout
        print(*words, file=self.player.stdin, flush=True)
        line = self.player.stdout.readline()
        if not line:
            raise Failed(f"play_cluster has ended: {self.log('player')[-600:]}")
        return dict(json.loads(line))


@contextmanager
def playing(build: Build, folder: Path, options: argparse.Namespace) -> Iterator[PlayedCluster]:
    cluster = PlayedCluster(build, folder)
    player = cluster.program("play_cluster")
    meta = cluster.configure()
    subprocess.run([cluster.program("make_up_files"), folder / cluster.primary, str(options.files),
                    str(options.servers)], check=True)
    sizes = [f"--{name}={getattr(options, name)}" for name in ("files", "servers", "disks", "clients", "writers")]
    try:
        cluster.start(cluster.primary, etcd_of(cluster.primary), seconds=120)
        if not cluster.pid(cluster.primary):
            raise Failed(f"the metaserver has not started: {cluster.log(cluster.primary)[-600:]}")
        with (folder / "log/player.log").open("w") as log, subprocess.Popen(
                [player, f"--key={folder}/cluster.key", f"--meta={meta}", *sizes],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True) as cluster.player:
            yield cluster
    finally:
        cluster.stop(*cluster.metaservers, how=signal.SIGKILL)
        cluster.stop(*cluster.etcds)
