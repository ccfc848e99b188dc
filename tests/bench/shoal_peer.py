"""Runs Shoal's servers in a network namespace, like the file systems it is compared with.

It does not use `shoal dev`, whose clusters listen on loopback only.
"""
import json
import re
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

from bench_cluster import Build
from bench_parts import call, mount_points, wait_for
from peer_clusters import SERVERS, Peer
from slow_link import ADDRESS


class Shoal(Peer):
    """A Shoal cluster. If `linked`, its mounts are behind a slow link, and encrypt as they would on another machine."""
    source, data_files = "Shoal", "chunkserver?/**/*"

    def __init__(self, build: Build, folder: Path, stack: ExitStack, linked: bool = False) -> None:
        super().__init__(str(Path(build.shoal).parent), folder, stack, linked)
        self.name, self.build, self.key = build.name, build, folder / "cluster.key"
        self.mount_options = "nosharecache,cache_root_acl"  # the second as in the installation guide
        self.metaservers = [f"{ADDRESS}:7600"]

    def command(self, *words: object) -> str:
        return call(*self.inside, self.build.shoal, *words, "--key", self.key, "--meta", ",".join(self.metaservers))

    def server(self, kind: str, number: int, port: int, *flags: str) -> None:
        self.spawn(f"{kind}{number}", port, f"shoal-{kind}", "--config=/dev/null", f"--name={kind}{number}",
                   f"--data={self.folder}/{kind}{number}", f"--listen={ADDRESS}:{port}", f"--key={self.key}", *flags)

    def start(self, standbys: bool = False, encrypted: bool = False) -> None:
        """Starts the servers, but no mount. If `encrypted`, the connections between servers are encrypted too."""
        call(self.build.shoal, "key", "create", self.key)
        if encrypted:
            self.key.write_text(self.key.read_text() + "plain = none\n")
        for i in SERVERS if standbys else ():
            self.spawn(f"etcd{i}", None, "shoal-etcd", f"--data={self.folder}/etcd{i}")
        self.server("metaserver", 1, 7600, f"--etcd-data={self.folder}/etcd1")
        if standbys:
            wait_for("Shoal's etcd", lambda: self.command("meta", "standby", "enable"))
            for i in SERVERS[1:]:
                self.server("metaserver", i, 7600 + 2 * i, f"--etcd-data={self.folder}/etcd{i}", f"--join={ADDRESS}:7600")
                self.metaservers.append(f"{ADDRESS}:{7600 + 2 * i}")
        for i in SERVERS:
            self.server("chunkserver", i, 7610 + 2 * i, f"--host=host{i}", "--meta=" + ",".join(self.metaservers),
                        *(f"--{setting}" for setting in self.build.settings))
        wait_for("Shoal's servers", lambda: self.command("status") and (not standbys or self.standbys_in_sync() == 2))

    def standbys_in_sync(self) -> int:
        members = json.loads(self.command("meta", "standby", "status", "--json"))["members"]
        return sum(member["state"] == "in_sync" for member in members)

    def mount_at(self, point: Path, key: Path | None = None) -> None:
        """Mounts the cluster at `point`, with a mount process of its own."""
        point.mkdir(exist_ok=True)
        call(*self.at_client, self.build.shoal, "mount", ",".join(self.metaservers), point, "--key", key or self.key,
             "--log-file", f"{point}.log", "-o", self.mount_options)

    def unmount_at(self, point: Path) -> None:
        if point in mount_points():
            self.tool("shoal", "umount", point)

    def start_mount(self) -> None:
        self.mount_at(self.mount)
        self.stack.callback(self.end_mount)

    def requests(self) -> Counter[str]:
        """Returns the first metaserver's request counts by method.

        Under "READ" are the reads of all chunkservers, and under "RECALL" the leases that were recalled.
        """
        pages = call(*self.inside, "curl", "-sSf", "--noproxy", "*", "http://127.0.0.1:7601/metrics",
                     *(f"http://127.0.0.1:{7611 + 2 * i}/metrics" for i in SERVERS))
        found = re.findall(r'^shoal_metaserver_calls_total\{method="(\w+)"\} (\S+)', pages, re.M)
        counts = Counter({method: int(float(count)) for method, count in found})
        for name, metric in (("READ", "chunkserver_reads"), ("RECALL", "metaserver_lease_recalls")):
            counts[name] = int(sum(map(float, re.findall(rf"^shoal_{metric}_total\S* (\S+)", pages, re.M))))
        return counts
