"""Starts a cluster on three machines with simulated disks, and a client, without packages. m1 also runs the
metaserver."""
import contextlib
import json
import pathlib
import re
import sys
from collections.abc import Callable, Iterator
from typing import Any

from cluster import await_well, step
from hosts import HERE, SPACE, Host, Network

sys.path.append(str(HERE.parents[1] / "bench"))
import slow_disk as slow_disk  # noqa: E402  # re-exported for the tests that import this module

MIB = 1 << 20
PORTS = {"hdd": 7610, "ssd": 7612}
METRICS = "import sys, urllib.request as u; print(u.urlopen('http://127.0.0.1:' + sys.argv[1] + '/metrics').read().decode())"


class Trio:
    """Each machine runs the chunkserver NAME-hdd on a simulated disk and, if `ssd_mib` is not 0, NAME-ssd on a
    tmpfs."""

    def __init__(self, network: Network, programs: pathlib.Path, disks: list[pathlib.Path], ssd_mib: int) -> None:
        self.servers = [network.add(f"m{n}", f"10.0.0.{n}") for n in (1, 2, 3)]
        self.meta, self.client = self.servers[0], network.add("client", "10.0.0.4")
        for host in network.hosts.values():
            host.share(programs, "/usr/local/sbin")
            host.run("rm -rf /etc/shoal; mkdir -p /etc/shoal /tmp/meta /tmp/ssd /tmp/mnt")
        self.meta.run(f"shoal key create --meta {self.meta.address}")
        for host in (self.client, *self.servers[1:]):
            host.run("ssh m1 cat /etc/shoal/cluster.key | shoal key install")
        self.start_metaserver()
        for host, disk in zip(self.servers, disks, strict=True):
            host.share(disk, "/tmp/hdd")
            self.start(host, "hdd", "")
            if ssd_mib:
                self.start(host, "ssd", f"--capacity {ssd_mib}MiB")
        await_well(self.client)

    def start(self, host: Host, kind: str, options: str) -> None:
        host.run(f"shoal-chunkserver --daemon --data /tmp/{kind} --name {host.name}-{kind} --class {kind} --scrub-rate 0 "
                 f"--listen [::]:{PORTS[kind]} --log-file /tmp/{kind}.log --pid-file /tmp/{kind}.pid {options}")

    def start_metaserver(self, environment: str = "") -> None:
        """Starts the metaserver with the variables in `environment`. If one is running, stops it first."""
        self.meta.run("if [ -s /tmp/meta.pid ]; then pid=$(cat /tmp/meta.pid); kill $pid; "
                      "while [ -e /proc/$pid/exe ]; do sleep 0.05; done; fi")
        # Turn off metadata backups to the chunkservers, which would add to the I/O that the tests count.
        self.meta.run(f"{environment} shoal-metaserver --daemon --data /tmp/meta --cluster-backup-every 0 "
                      "--log-file /tmp/meta.log --pid-file /tmp/meta.pid")

    def mount(self, host: Host) -> None:
        """Mounts the cluster at /tmp/mnt on `host`. An existing mount is unmounted first, so that nothing is cached."""
        host.run("! mountpoint -q /tmp/mnt || shoal umount /tmp/mnt; shoal mount /tmp/mnt --log-file /tmp/mount.log")

    def ask(self, command: str) -> Any:
        return json.loads(self.client.run(f"shoal {command} --json 2> /dev/null || true"))

    def counts(self, kind: str, *names: str) -> list[float]:
        """Returns, for each machine, the sum of the metrics `names` of its chunkserver of class `kind`."""
        pattern = rf"^shoal_chunkserver_(?:{'|'.join(names)})(?:{{.*}})? (\S+)$"
        pages = [host.run(f'python3 -Sc "{METRICS}" {PORTS[kind] + 1}') for host in self.servers]
        found = [re.findall(pattern, page, re.MULTILINE) for page in pages]
        assert all(len(values) == len(names) for values in found), names
        return [sum(map(float, values)) for values in found]

    def go_through(self, *parts: Callable[["Trio"], None]) -> None:
        try:
            for part in parts:
                step(part.__name__.replace("_", " "))
                part(self)
        except Exception:
            print(self.meta.run("shoal health; shoal servers; shoal policy show; shoal events --all | tail -n 30; true"))
            raise
        step("done")


@contextlib.contextmanager
def three_machines(programs: pathlib.Path, disk: slow_disk.Model, disk_mib: int, ssd_mib: int = 0) -> Iterator[Trio]:
    network = Network()
    program = slow_disk.compile_into(SPACE)
    with contextlib.ExitStack() as undo:
        disks = [undo.enter_context(slow_disk.mounted(program, disk, SPACE / f"disk{n}", disk_mib)) for n in (1, 2, 3)]

        @undo.callback
        def destroy_hosts() -> None:
            for host in list(network.hosts.values()):  # the machines keep the disks busy, so they must go first
                host.destroy()

        yield Trio(network, programs, disks, ssd_mib)
