"""Measures what backing up the metadata to chunkservers costs the metaserver. Needs the target make_up_files.

The cluster starts with synthetic files, and encrypts all connections. Each line describes one backup: its duration, the
metaserver's processor time, that time as a share of the default three minutes between backups, and the bytes sent to
the three chunkservers. The last line is the duration of a restore.
"""
import argparse
import os
import random
import re
import shutil
import subprocess
import tempfile
import time
import urllib.request
from pathlib import Path

from support.dev_cluster import Cluster

EVERY = 180  # the default time between two backups, in seconds


def spent(cluster: Cluster) -> tuple[float, float, float]:
    """Returns the monotonic time, the metaserver's processor seconds, and the backup bytes it has sent so far."""
    fields = Path(f"/proc/{cluster.pid('metaserver')}/stat").read_text().rpartition(")")[2].split()
    address = re.findall(r"^http = (.*)", (cluster.folder / "etc/metaserver.conf").read_text(), re.MULTILINE)[0]
    with urllib.request.urlopen(f"http://{address}/metrics") as page:
        sent = re.findall(r"^shoal_metaserver_cluster_backup_bytes_total (.*)", page.read().decode(), re.MULTILINE)[0]
    return time.monotonic(), (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), float(sent)


def measure(cluster: Cluster, what: str) -> None:
    before = spent(cluster)
    cluster.shoal("meta", "backup", "--to-cluster").check_returncode()
    seconds, processor, sent = (now - then for now, then in zip(spent(cluster), before, strict=True))
    print(f"{what:32} {seconds:6.1f} s {processor:6.2f} s {100 * processor / EVERY:5.2f} % {sent / 1e6:7.0f} MB", flush=True)


def declare(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--bin", type=Path, default=Path("build/bin"))
    parser.add_argument("--files", type=int, default=1_000_000)


def run(options: argparse.Namespace) -> int:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as top:
        cluster = Cluster(options.bin.resolve(), Path(top, "cluster"), 1, 3)
        subprocess.run([cluster.programs / "make_up_files", cluster.folder / "metaserver", str(options.files)], check=True)
        try:
            cluster.dev("start", "--replicas", "1")
            cluster.dev("stop")
            with open(cluster.folder / "cluster.key", "a") as key, open(cluster.folder / "etc/metaserver.conf", "a") as config:
                key.write("plain = none\n")
                config.write("cluster-backup-every = 1d\nscrub-rate = 0\n")
            cluster.dev("start")
            cluster.shoal("meta", "backup", "--to-cluster").check_returncode()
            measure(cluster, "idle")
            for folder in cluster.folder.glob("chunkserver-*/metadata"):
                shutil.rmtree(folder)
            measure(cluster, "everything")
            folders = list((cluster.folder / "mnt").iterdir())
            for number in range(50_000):
                (random.choice(folders) / f"new-{number}").touch()
            cluster.shoal("sync")
            measure(cluster, "after 50,000 new files")
            cluster.stop("metaserver")
            begun = time.monotonic()
            cluster.shoal("meta", "restore", "--from-cluster", "--to", f"{top}/restored").check_returncode()
            print(f"{'restore':32} {time.monotonic() - begun:6.1f} s")
        finally:
            cluster.dev("stop", "--force")
    return 0
