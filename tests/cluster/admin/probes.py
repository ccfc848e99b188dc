"""A server that runs but cannot do its job must pass /livez, and fail /readyz with the reason."""

import contextlib
import http.client
import shutil
import unittest

from support.cluster_site import Site
from support.wait import await_that


@unittest.skipUnless(shutil.which("etcd"), "needs the package etcd-server")
def test_the_probes_tell_the_truth() -> None:
    with Site(2, 3) as cluster:
        check(cluster)


def check(cluster: Site) -> None:
    def ask(server: str, page: str) -> str:
        with contextlib.closing(http.client.HTTPConnection(cluster.setting(server, "http"), timeout=60)) as connection:
            connection.request("GET", page)
            answer = connection.getresponse()
            return f"{answer.status} {answer.read().decode()}"

    def expect(server: str, page: str, begin: str) -> None:
        await_that(f"{server}{page} says '{begin}'", lambda: ask(server, page).startswith(begin))
        assert ask(server, "/livez") == "200 ok\n"

    for server in cluster.metaservers + cluster.chunkservers:
        expect(server, "/readyz", "200")

    cluster.stop("chunkserver-1")
    assert cluster.try_start("chunkserver-1", "--advertise", cluster.setting("chunkserver-2", "listen")).returncode == 0
    expect("chunkserver-1", "/healthz", "200")
    cluster.stop("etcd-3")
    expect("metaserver-3", "/readyz", "503 its etcd has no vote")
    expect("chunkserver-1", "/readyz", "503 the metaserver has not reached")

    cluster.stop("metaserver", "metaserver-2")
    expect("metaserver-3", "/readyz", "503 no metaserver is serving")
    expect("chunkserver-2", "/readyz", "503 not registered")
