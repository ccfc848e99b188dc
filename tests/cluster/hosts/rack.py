"""Starts a metaserver, chunkservers and a client, each on its own machine, with default settings and without
packages."""
import contextlib
import json
import pathlib
from collections.abc import Iterator
from typing import Any

from hosts import Host, Network
from support.wait import await_that


class Rack:
    """A running cluster, which the client has mounted at /tmp/mnt."""

    def __init__(self, programs: pathlib.Path, chunkservers: int, older: pathlib.Path | None = None) -> None:
        """Starts the cluster. If `older` is given, the client and every second chunkserver run the programs in it."""
        network = Network()
        self.meta, self.client = network.add("meta", "10.0.0.100"), network.add("client", "10.0.0.101")
        self.servers = [network.add(f"s{n}", f"10.0.0.{n}") for n in range(1, chunkservers + 1)]
        for host in network.hosts.values():
            host.share(older if older and host in (self.client, *self.servers[::2]) else programs, "/usr/local/sbin")
            host.run("rm -rf /etc/shoal; mkdir -p /etc/shoal /tmp/data /tmp/mnt")
        self.meta.run(f"shoal key create --meta {self.meta.address}")
        for host in (self.client, *self.servers):
            key = host.root / "etc/shoal/cluster.key"
            key.touch(0o600)
            key.write_bytes((self.meta.root / "etc/shoal/cluster.key").read_bytes())
        self.start(self.meta)
        for host in self.servers:
            self.start(host)
        self.await_well()
        self.client.run("shoal mount /tmp/mnt --log-file /tmp/log")

    def start(self, host: Host) -> None:
        program = "shoal-metaserver" if host is self.meta else "shoal-chunkserver"
        host.run(f"{program} --daemon --data /tmp/data --http none --log-file /tmp/log --pid-file /tmp/pid")

    def stop(self, host: Host) -> None:
        host.run("kill $(cat /tmp/pid)")
        await_that(f"{host.name} is down", lambda: self.server(host)["state"] == "dead", 30)
        await_that("it has ended", lambda: not host.succeeds("ps -L -o stat= -C shoal-chunkserver | grep -v Z"), 30)

    def ask(self, command: str) -> Any:
        return json.loads(self.meta.run(f"shoal {command} --json || true"))

    def server(self, host: Host) -> Any:
        return next(one for one in self.ask("servers")["servers"] if one["name"] == host.name)

    def health(self) -> str:
        return self.meta.run("shoal health || true")

    def await_well(self) -> None:
        self.await_output("shoal health && echo is-well", "is-well")

    def await_output(self, command: str, pattern: str) -> None:
        self.meta.run(f"until ({command}) | grep -E '{pattern}'; do sleep 0.5; done", 60)

    def logs(self) -> str:
        return self.health() + self.meta.run("tail -n 60 /tmp/log") + self.client.run("tail -n 20 /tmp/log")


@contextlib.contextmanager
def filtered(host: Host, hook: str, rule: str) -> Iterator[None]:
    """During the `with` block, applies the nftables `rule` to the machine's packets. `hook` is "input" or "output"."""
    host.run(f"nft 'table inet fault {{ chain c {{ type filter hook {hook} priority 0; {rule}; }}; }}'")
    yield
    host.run("nft delete table inet fault")


@contextlib.contextmanager
def slow_link(host: Host, megabits: int) -> Iterator[None]:
    host.slow(megabits)
    yield
    host.slow(0)


@contextlib.contextmanager
def slow_calls(host: Host, calls: str, seconds: int) -> Iterator[None]:
    """During the `with` block, delays each of the system calls `calls` of the machine's chunkserver by `seconds`."""
    tracer = host.start(f"echo $$ > /tmp/tracer; exec strace -f -o /dev/null -p $(cat /tmp/pid) -e trace={calls} "
                        f"-e inject={calls}:delay_enter={seconds}s")
    assert tracer.stdout and "attached" in tracer.stdout.readline()
    yield
    host.run("kill -KILL $(cat /tmp/tracer)")
    tracer.communicate()
