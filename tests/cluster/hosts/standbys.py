#!/usr/bin/env -S PYTHONPATH=tests python3
"""Tests three metaservers on separate machines, set up as docs/admin/standbys.md says: standbys.py PACKAGES

PACKAGES is the folder with the Debian packages, or a build directory. A program on a fourth machine writes throughout
and must see no error: while one metaserver becomes three, while the primary is cut off in one or both directions, and
while a lost machine is replaced.
"""
import json
import pathlib
import sys
import time
from collections.abc import Callable

from cluster import await_well, commands, set_up, step
from hosts import Host, Network, inside_namespaces
from junit import reported
from support.wait import await_that

TAKE_OVER = 5 + 3  # seconds: the documented takeover time, plus slack for a busy machine
TOO_SLOW = f"[timing] the writer waited for {TAKE_OVER} s or more"


def typed(machines: str) -> list[str]:
    """Returns the commands that docs/admin/standbys.md gives for `machines`, changed so that apt does not prompt."""
    return [line.replace("apt install", "apt install --yes") for line in commands("admin/standbys.md", machines)]


class Writer:
    """Creates and syncs directories in a loop, and records when each was done. This needs no chunkserver."""

    def __init__(self, client: Host) -> None:
        self.client, self.times = client, client.root / "root/times"
        self.times.write_text("")
        self.process = client.start("cd /mnt/shoal; for ((i = 0; ; ++i)); do test -e /root/stop && exit; "
                                    "mkdir d$i && sync d$i || exit 1; echo $EPOCHREALTIME >>/root/times; sleep 0.05; done")

    def done(self) -> list[float]:
        assert self.process.poll() in (None, 0), self.process.communicate()[0]
        return [float(line) for line in self.times.read_text().split("\n")[:-1]]

    def longest_wait(self, during: Callable[[], object]) -> float:
        await_that("the writer writes", lambda: len(self.done()) > 0, 30)
        first = len(self.done()) - 1
        during()
        after = time.time()
        await_that("the writer goes on", lambda: sum(at > after for at in self.done()) > 5, 60)
        times = self.done()[first:]
        longest = max(b - a for a, b in zip(times, times[1:], strict=False))
        print(f"the longest wait was {longest:.1f} s", flush=True)
        return longest

    def stop(self) -> int:
        self.client.run("touch stop")
        assert self.process.wait(30) == 0
        return len(self.done())


def primary_of(network: Network, client: Host) -> Host:
    return network.hosts[json.loads(client.run("shoal meta standby status --json"))["primary"]]


def await_three(client: Host) -> None:
    def complete() -> bool:
        status = client.run("shoal meta standby status; true")
        return "any one may fail" in status and status.count("  in sync  ") == 2

    await_that("any one may fail, and both standbys are in sync", complete, 90)


def make_three(servers: list[Host], client: Host) -> None:
    print(servers[0].run(typed("m1")[0]))
    for host in servers[1:]:
        host.run(typed("m2 and m3")[0])
    await_three(client)


def check_private(network: Network, servers: list[Host], client: Host) -> None:
    with network.overheard() as wire:
        client.run("mkdir /mnt/shoal/private-name && shoal meta switch-to m2")
    assert len(wire) > 10_000
    for secret in (b"private-name", b"shoal/metaservers", b"/raft", b"HTTP/1"):
        assert secret not in wire, f"{secret!r} can be read on the wire"
    for host in servers:
        assert "etcd" not in host.run("ss -tuanp")
        assert not host.succeeds("setpriv --reuid nobody --clear-groups --regid nogroup ls /var/lib/shoal/etcd")
    await_three(client)


def check_cuts(network: Network, client: Host, writer: Writer) -> None:
    def pull(host: Host, pulled: bool) -> None:
        host.cable(not pulled)

    def deafen(host: Host, on: bool) -> None:
        host.lose(100 * on, "input")

    def mute(host: Host, on: bool) -> None:
        host.lose(100 * on, "output")

    for cut in (pull, deafen, mute):
        primary = primary_of(network, client)
        step(f"{cut.__name__}: {primary.name}")
        assert writer.longest_wait(lambda: cut(primary, True)) < TAKE_OVER, TOO_SLOW  # noqa: B023 (called at once)
        assert primary_of(network, client) is not primary
        cut(primary, False)
        await_three(client)


def replace(network: Network, lost: Host, client: Host) -> None:
    client.run(f"shoal meta switch-to {lost.name}")
    await_three(client)
    lost.cable(False)
    new = network.add("m4", "10.0.0.5")
    for package in (client.root / "root").glob("*.deb"):
        (new.root / "root" / package.name).write_bytes(package.read_bytes())
    for line in typed("m4"):
        new.run(line)
    await_three(client)
    assert "m4 is the primary" in client.run("shoal meta switch-to m4")


def main() -> None:
    network, servers, client = set_up(pathlib.Path(sys.argv[1]).resolve())
    await_well(client)
    writer = Writer(client)  # the client's mount knows only the address of m1
    step("from one to three")
    assert writer.longest_wait(lambda: make_three(servers, client)) < TAKE_OVER, TOO_SLOW
    for host in (*servers, client):
        host.run(typed("every machine")[0])
    step("the wire")
    check_private(network, servers, client)
    check_cuts(network, client, writer)
    step("a machine is replaced")
    assert writer.longest_wait(lambda: replace(network, servers[2], client)) < TAKE_OVER, TOO_SLOW
    made = writer.stop()
    assert int(network.hosts["m4"].run("shoal ls 'shoal:/' | grep -c '^d'")) == made
    client.run("shoal meta check")
    step("done")


if __name__ == "__main__":
    inside_namespaces()
    with reported("standbys"):
        main()
