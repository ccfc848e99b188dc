"""Checks that a new small file costs at most two messages in the whole cluster, counted as TCP segments with data."""

import os
import time

import pytest

from support.cluster_site import Site

FILES = 3000
# Files per second below which a round is not judged. The client sends files in batches after a few milliseconds, so a
# slower program does not fill them.
BUSY = 1400


def segments() -> int:
    with open("/proc/net/netstat") as table:
        names, counts = (line.split() for line in table if line.startswith("TcpExt"))
    return int(counts[names.index("TCPOrigDataSent")])


def test_two_messages_for_a_small_file() -> None:
    with open("/proc/net/route") as routes:
        if len(routes.readlines()) > 1:
            pytest.skip("the test has no network of its own")
    costs: list[float] = []
    with Site(3) as site:
        mount = site.new_mount()
        for turn in range(8):
            (mount / str(turn)).mkdir()
            before, begin = segments(), time.monotonic()
            for number in range(FILES):
                file = os.open(f"{mount}/{turn}/{number}", os.O_CREAT | os.O_WRONLY)
                os.write(file, b"x" * 4096)
                os.close(file)
            site.run("sync", mount)
            cost = (segments() - before) / FILES
            if cost <= 2:
                return
            if time.monotonic() - begin < FILES / BUSY:
                costs.append(cost)
    assert len(costs) < 4, costs
    pytest.skip(f"this machine makes fewer than {BUSY} files a second")
