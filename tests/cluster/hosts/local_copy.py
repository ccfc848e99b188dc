#!/usr/bin/env -S PYTHONPATH=tests python3
"""Tests that a mount on a chunkserver's machine prefers the replica on that machine: local_copy.py BIN"""
import pathlib
import sys
from collections.abc import Callable

from hosts import HERE, Host, inside_namespaces
from junit import reported
from trio import MIB, Trio, slow_disk, three_machines

LARGE_MIB, READERS, READ_SECONDS = 128, 32, 2


def received(host: Host) -> int:
    """Returns the number of bytes that `host` has received from other machines."""
    return int(host.run("grep eth0: /proc/net/dev").split()[1])


def shares_of_reads(trio: Trio, work: Callable[[], object]) -> list[float]:
    before = trio.counts("hdd", "read_bytes_total")
    work()
    read = [after - earlier for earlier, after in zip(before, trio.counts("hdd", "read_bytes_total"), strict=True)]
    shares = [round(one / sum(read), 3) for one in read]
    print(f"{sum(read) / MIB:.0f} MiB were read, in these shares: {shares}", flush=True)
    return shares


def write_through_the_own_server(trio: Trio) -> None:
    """Checks that a mount's writes go to its own machine's chunkserver first. If another server came first in the write
    chain, the data would come back over the network."""
    for host in trio.servers[:2]:  # one machine with the metaserver, and one without
        trio.mount(host)
        before = received(host)
        host.run(f"head -c 2M /dev/urandom > /tmp/two; for n in {{1..{READERS // 2}}}; do "
                 f"cat /tmp/two /tmp/two > /tmp/mnt/{host.name}-$n; done; shoal sync /tmp/mnt")
        assert received(host) - before < 0.05 * (READERS // 2) * 4 * MIB


def place_evenly(trio: Trio) -> None:
    m2 = trio.servers[1]
    m2.run("mkdir /tmp/mnt/two; shoal replicas set 2 /tmp/mnt/two")
    before = trio.counts("hdd", "written_bytes_total")
    m2.run("for n in {1..90}; do head -c 128k /tmp/two > /tmp/mnt/two/$n; done; shoal sync /tmp/mnt")
    after = trio.counts("hdd", "written_bytes_total")
    files = [(one - earlier) / (128 << 10) for earlier, one in zip(before, after, strict=True)]
    print("replicas of 90 files:", files)
    assert all(45 <= count <= 75 for count in files), files


def read_alone(trio: Trio) -> None:
    m2 = trio.servers[1]
    large = f"for n in {{1..{LARGE_MIB // 2}}}; do cat /tmp/two; done"
    trio.mount(m2)
    m2.run(f"test -e /tmp/two || head -c 2M /dev/urandom > /tmp/two; {large} > /tmp/mnt/large; sync /tmp/mnt/large")
    trio.mount(m2)
    assert shares_of_reads(trio, lambda: m2.run(f"cmp /tmp/mnt/large <({large})"))[1] >= 0.95
    trio.mount(m2)
    assert shares_of_reads(trio, lambda: m2.run("dd if=/tmp/mnt/large of=/dev/null bs=1M"))[1] >= 0.95


def read_in_a_crowd(trio: Trio) -> None:
    m2 = trio.servers[1]
    for host in trio.servers:
        host.run("sync -f /tmp/hdd; find /tmp/hdd -type f -size +1M -exec dd if={} iflag=nocache count=0 status=none ';'")
    trio.mount(m2)
    crowd = f"ls /tmp/mnt/m?-* | xargs -P {READERS} -I FILE dd if=FILE of=/dev/null bs=1M status=none"
    assert min(shares_of_reads(trio, lambda: m2.run(crowd))) >= 0.15


def read_beside_a_frozen_server(trio: Trio) -> None:
    m2 = trio.servers[1]
    m2.write("/root/timed_io.py", (HERE / "timed_io.py").read_text())
    m2.run("cd /tmp/mnt; python3 /root/timed_io.py write 0 timed{1..8}")
    trio.mount(m2)
    m2.run("cd /tmp/mnt; python3 /root/timed_io.py read 0 timed1 && kill -STOP $(cat /tmp/hdd.pid)")
    seconds = [float(line) for line in m2.run("cd /tmp/mnt; python3 /root/timed_io.py read 0 timed{2..8}").split()]
    m2.run("kill -CONT $(cat /tmp/hdd.pid)")
    print("seconds for each file:", [round(one, 2) for one in seconds])
    assert sum(seconds) - len(seconds) * min(seconds) <= READ_SECONDS, "[timing] reads waited"


def main() -> None:
    with three_machines(pathlib.Path(sys.argv[1]).resolve(), slow_disk.Model("spinning", 8000, 150), 600) as trio:
        trio.go_through(write_through_the_own_server, place_evenly, read_alone, read_in_a_crowd,
                        read_beside_a_frozen_server)


if __name__ == "__main__":
    inside_namespaces()
    with reported("local_copy"):
        main()
