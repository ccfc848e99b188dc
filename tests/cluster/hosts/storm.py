#!/usr/bin/env -S PYTHONPATH=tests python3
"""Runs the storm test of tests/fault on four machines: storm.py BUILD [--seconds N] [--seed N] [--faults KIND,KIND...]

BUILD is a build directory, from which packages are made. Three machines run the cluster, and the storm's workloads run
on the fourth. These network faults are injected:
  cable         no packet passes to or from a machine
  away          a server's cable is pulled for more than a minute
  deaf, mute    nothing reaches a machine, or nothing leaves it
  loss          a tenth of a machine's packets are lost
  slow          a machine's link is limited to 10 Mbit/s
  moved         a machine gets another address
  apart         two servers can't reach each other, but both reach everybody else
  far           the workloads' round trip takes 50 ms
Servers are also killed and frozen. No call may fail, and no data may be missing at the end.
"""
import functools
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable

from cluster import await_well, set_up, step
from hosts import SPACE, Failed, Host, Network, inside_namespaces


class Faults:
    """Injects and undoes the faults that the storm program asks for with `ssh faults ...`. CommandFaults in
    tests/fault/faults.h describes the protocol."""

    def __init__(self, servers: list[Host], client: Host, seed: int) -> None:
        self.servers, self.client, self.random = servers, client, random.Random(seed)
        self.heal: list[Callable[[], object]] = []
        self.milliseconds = 0  # how long the current fault is to last
        self.kinds: dict[str, Callable[[], str]] = {
            "cable": lambda: self.pull(self.any()),
            "away": lambda: self.pull(self.random.choice(servers[1:]), 70_000),
            "deaf": lambda: self.lose(self.any(), 100, ["input"]),
            "mute": lambda: self.lose(self.any(), 100, ["output"]),
            "loss": lambda: self.lose(self.any(), 10, ["input", "output"]),
            "slow": lambda: self.slow(self.any()),
            "moved": lambda: self.move(self.random.choice([*servers[1:], client])),
            "apart": lambda: self.part(*self.random.sample(servers, 2)),
            "far": lambda: self.take_away(client),
            "kill-chunkserver": lambda: self.kill(self.random.choice(servers), "shoal-chunkserver"),
            "freeze-chunkserver": lambda: self.freeze(self.random.choice(servers), "shoal-chunkserver"),
            "kill-metaserver": lambda: self.kill(servers[0], "shoal-metaserver"),
        }

    def answer(self, command: str) -> tuple[int, str]:
        verb, _, kind = command.partition(" ")
        try:
            if verb == "kinds":
                return 0, "\n".join(self.kinds)
            if verb == "strike":
                self.milliseconds = self.random.randint(1000, 8000)
                victim = self.kinds[kind]()
                return 0, f"{victim} {self.milliseconds}"
            self.undo()
            return 0, ""
        except (Failed, subprocess.CalledProcessError) as why:
            self.undo()
            return 1, str(why)

    def undo(self) -> None:
        while self.heal:
            self.heal.pop()()

    def any(self) -> Host:
        return self.random.choice([*self.servers, self.client])

    def pull(self, host: Host, milliseconds: int = 0) -> str:
        self.milliseconds = milliseconds or self.milliseconds
        host.cable(False)
        self.heal.append(lambda: host.cable(True))
        return host.name

    def lose(self, host: Host, percent: int, directions: list[str]) -> str:
        for direction in directions:
            host.lose(percent, direction)
            self.heal.append(functools.partial(host.lose, 0, direction))
        return host.name

    def slow(self, host: Host) -> str:
        host.slow(10)
        self.heal.append(lambda: host.slow(0))
        return host.name

    def move(self, host: Host) -> str:
        """Switches the machine between its two addresses. Healing does not undo this; the next move does."""
        home, other = f"10.0.0.{host.address[-1]}", f"10.0.0.{host.address[-1] * 2}"
        host.move(other if host.address == home else home)
        return f"{host.name} to {host.address}"

    def part(self, one: Host, other: Host) -> str:
        one.run("nft add table inet apart; nft 'add chain inet apart c { type filter hook input priority 0; }'; "
                f"nft add rule inet apart c ip saddr {other.address} drop")
        self.heal.append(lambda: one.run("nft delete table inet apart"))
        return f"{one.name} and {other.name}"

    def take_away(self, host: Host) -> str:
        host.delay(25)
        self.heal.append(lambda: host.delay(0))
        return host.name

    def kill(self, host: Host, unit: str) -> str:
        host.run(f"systemctl kill {unit}")
        self.heal.append(lambda: host.run(f"systemctl start {unit}"))
        return f"{unit} of {host.name}"

    def freeze(self, host: Host, unit: str) -> str:
        host.run(f"kill -STOP $(cat /run/{unit}.pid)")
        self.heal.append(lambda: host.run(f"kill -CONT $(cat /run/{unit}.pid)"))
        return f"{unit} of {host.name}"


def rage(build: pathlib.Path, network: Network, servers: list[Host], client: Host, options: list[str]) -> None:
    seed = int(options[options.index("--seed") + 1] if "--seed" in options
               else os.environ.get("SHOAL_SEED", random.randrange(1 << 32)))
    if "--seed" not in options:
        options = [*options, "--seed", str(seed)]
    network.answers["faults"] = Faults(servers, client, seed).answer
    shutil.copy(build / "bin/tests/storm", client.root / "root/storm")
    storm = client.start(f"SHOAL_BIN=/usr/bin ./storm --mount /mnt/shoal --by 'ssh faults' {' '.join(options)}")
    assert storm.stdout
    for line in storm.stdout:
        print("   " + line, end="", flush=True)
    try:
        assert storm.wait() == 0, f"the storm has ended with status {storm.returncode}; its seed was {seed}"
        check_servers(servers)
    except (AssertionError, Failed):
        print(f"the logs of all machines are in {keep_logs(network)}", flush=True)
        raise


def check_servers(servers: list[Host]) -> None:
    """Checks that every server process still runs, and that its log shows no crash."""
    for host in servers:
        for unit in ["shoal-chunkserver", *(["shoal-metaserver"] if host is servers[0] else [])]:
            host.run(f"test -e /proc/$(cat /run/{unit}.pid)/exe && "
                     f"! grep -aE 'CHECK failed|terminate called|Sanitizer' /var/log/{unit}.log")


def keep_logs(network: Network) -> pathlib.Path:
    """Copies the machines' logs, which would vanish with the machines, to a new temporary folder and returns it."""
    kept = pathlib.Path(tempfile.mkdtemp(prefix="shoal-storm-"))
    for host in network.hosts.values():
        logs = SPACE / host.name / "changes/var/log"  # the overlay's upper layer, without the real system's logs
        for path in [*logs.glob("shoal-*.log"), *logs.glob("shoal/*.log")]:
            shutil.copy(path, kept / f"{host.name}-{path.name}")
    return kept


def main() -> None:
    build = pathlib.Path(sys.argv[1]).resolve()
    network, servers, client = set_up(build)
    await_well(client)
    step("the storm")
    rage(build, network, servers, client, sys.argv[2:])
    step("done")


if __name__ == "__main__":
    inside_namespaces()
    main()
