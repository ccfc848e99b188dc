"""Counts with strace how many sends the chunkservers make for each MiB of a large file, over encrypted connections."""

import re
import signal
import subprocess
from collections.abc import Callable

from support.cluster_site import MIB, Site, content

SIZE = 32  # MiB


def sends_per_mib(site: Site, work: Callable[[], object]) -> float:
    """Runs `work`, and returns the chunkservers' sends per MiB of the file. Only sends of a full TLS record (16 KiB) or
    more count, which excludes heartbeats and acknowledgements."""
    trace, pids = site.top / "trace", [site.pid(server) for server in site.chunkservers]
    command = ["strace", "-f", "-s0", "-o", str(trace), "-e", "trace=sendto", *(f"-p{pid}" for pid in pids)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as tracer:
        assert tracer.stderr and all("attached" in tracer.stderr.readline() for _ in pids)
        try:
            work()
        finally:
            tracer.send_signal(signal.SIGINT)
            tracer.communicate()
    return sum(int(sent) >= 16384 for sent in re.findall(r"= (\d+)$", trace.read_text(), re.M)) / SIZE


def test_a_mib_takes_few_sends_on_each_hop() -> None:
    data = content(SIZE * MIB)
    with Site(3) as site:
        with open(site.folder / "cluster.key", "a") as key:
            key.write("plain = none\n")
        site.restart(*site.servers)
        site.await_well()
        forwards = sends_per_mib(site, lambda: site.put("shoal:/large", data)) / 2
        read: list[bytes] = []
        answers = sends_per_mib(site, lambda: read.append(site.read("shoal:/large")))
    assert read == [data]
    assert 1 <= forwards <= 5 and 1 <= answers <= 5, (forwards, answers)
