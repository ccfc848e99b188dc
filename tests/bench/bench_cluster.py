"""Parses the benchmarks' --bin option, which names builds of Shoal, and runs a development cluster of a build."""
import argparse
import json
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bench_parts import Failed, call
from support.dev_cluster import Cluster


@dataclass(frozen=True)
class Build:
    """A build of Shoal to measure: its label, the path of its `shoal`, and NAME=VALUE settings for its chunkservers."""
    name: str
    shoal: str
    settings: list[str]


def declare_builds(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--bin", action="append", default=[], metavar="[NAME=]DIR[,SETTING=VALUE...]",
                        help="Shoal's programs, and settings of the chunkserver such as disk-depth=4; repeat it to "
                             "compare builds by turns (default: build/bin, else PATH)")


def builds_of(arguments: list[str]) -> list[Build]:
    if not arguments:
        shoal = shutil.which("shoal", path=Path(__file__).resolve().parents[2] / "build/bin") or shutil.which("shoal")
        if not shoal:
            raise Failed("no shoal program: run tools/quickstart or tools/test first")
        return [Build("Shoal", shoal, [])]
    builds = []
    for number, argument in enumerate(arguments, 1):
        first, *settings = argument.split(",")
        name, _, folder = first.rpartition("=")
        shoal = shutil.which("shoal", path=os.path.abspath(folder))
        if not shoal:
            raise Failed(f"--bin: no shoal program in {folder}")
        builds.append(Build(name or ("Shoal" if len(arguments) == 1 else f"build{number}"), shoal, settings))
    if len({build.name for build in builds}) < len(builds):
        raise Failed("--bin: give each build a name of its own")
    return builds


class BenchCluster(Cluster):
    """A development cluster that runs the programs of one build. running() starts and stops one."""

    def __init__(self, build: Build, folder: Path, metaservers: int = 1, chunkservers: int = 3) -> None:
        super().__init__(Path(build.shoal).parent, folder, metaservers, chunkservers)
        self.build = build

    def dev(self, *words: object) -> str:
        return call(self.build.shoal, "dev", *words, "--dir", self.folder)

    def run(self, *words: object) -> str:
        """Runs a `shoal` command on this cluster and returns its output. Raises Failed if it fails."""
        return call(self.build.shoal, *words, "--config", self.folder / "shoal.conf")

    def parts(self) -> dict[str, Any]:
        """Returns what `shoal dev status` reports about each server and the mount, by name."""
        status = json.loads(self.dev("status", "--json"))
        return {"mount": status["mount"], **{server["name"]: server for server in status["servers"]}}

    @contextmanager
    def another_mount(self, folder: Path) -> Iterator[Path]:
        """Mounts the cluster at `folder` for the `with` block, with its own process, session and caches."""
        folder.mkdir(exist_ok=True)
        self.run("mount", folder, "-o", "nosharecache", "--log-file", f"{folder}.log")
        try:
            yield folder
        finally:
            call(self.build.shoal, "umount", folder)


def set_line(file: Path, setting: str) -> None:
    """Applies `setting`, given as NAME=VALUE, to a configuration file, replacing any line with that name."""
    name, _, value = setting.partition("=")
    others = [line for line in file.read_text().splitlines() if line.partition("=")[0].strip() != name]
    file.write_text("\n".join([*others, f"{name} = {value}", ""]))


@contextmanager
def running(build: Build, folder: Path, *flags: str, single: bool = False, servers: int = 3, metaservers: int = 1,
            encrypted: bool = False, disk: Path | None = None) -> Iterator[BenchCluster]:
    """Starts and mounts a cluster, and stops it after the `with` block.

    With `single`, it has one chunkserver and one copy. With `disk`, the first chunkserver keeps its data there.
    """
    cluster = BenchCluster(build, folder, metaservers, 1 if single else servers)
    try:
        cluster.dev("start", "--chunkservers", len(cluster.chunkservers), *flags,
                    *(["--metaservers", metaservers] if cluster.etcds else []))
        if encrypted or disk or build.settings:
            cluster.dev("stop")
            if encrypted:
                set_line(folder / "cluster.key", "plain=none")
            if disk:
                shutil.move(folder / "chunkserver-1", disk / "data")
                (folder / "chunkserver-1").symlink_to(disk / "data")
            for file in folder.glob("etc/chunkserver-*.conf"):
                for setting in build.settings:
                    set_line(file, setting)
            cluster.dev("start")
        yield cluster
    finally:
        if (folder / "dev.json").exists():
            cluster.dev("stop", "--force")
