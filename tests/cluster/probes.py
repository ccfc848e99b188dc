#!/usr/bin/env python3
"""/livez and /readyz of servers that run, but cannot do their part: probes.py PROGRAMS"""

import contextlib
import http.client
import pathlib
import re
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from dev_cluster import Cluster, await_that  # noqa: E402


def check(cluster: Cluster) -> None:
    def setting(server: str, name: str) -> str:
        return str(re.findall(rf"^{name} = (.*)", (cluster.folder / f"etc/{server}.conf").read_text(), re.M)[0])

    def ask(server: str, page: str) -> str:
        with contextlib.closing(http.client.HTTPConnection(setting(server, "http"), timeout=60)) as connection:
            connection.request("GET", page)
            answer = connection.getresponse()
            return f"{answer.status} {answer.read().decode()}"

    def expect(server: str, page: str, begin: str) -> None:
        await_that(f"{server}{page} says '{begin}'", lambda: ask(server, page).startswith(begin))
        assert ask(server, "/livez") == "200 ok\n"

    for server in cluster.metaservers + cluster.chunkservers:
        expect(server, "/readyz", "200")

    cluster.stop("chunkserver-1")
    assert cluster.try_start("chunkserver-1", "--advertise", setting("chunkserver-2", "listen")).returncode == 0
    expect("chunkserver-1", "/healthz", "200")
    cluster.stop("etcd-3")
    expect("metaserver-3", "/readyz", "503 its etcd has no vote")
    expect("chunkserver-1", "/readyz", "503 the metaserver has not reached")

    cluster.stop("metaserver", "metaserver-2")
    expect("metaserver-3", "/readyz", "503 no metaserver is serving")
    expect("chunkserver-2", "/readyz", "503 not registered")


if __name__ == "__main__":
    if not shutil.which("etcd"):
        print("needs the package etcd-server")
        sys.exit(77)
    with tempfile.TemporaryDirectory() as top:
        dev = Cluster(pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(top) / "dev", 3, 2)
        try:
            dev.create()
            check(dev)
        finally:
            dev.shoal("dev", "wipe", "--force", "--dir", str(dev.folder))
    print("The probes tell the truth.")
