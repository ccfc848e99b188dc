"""Runs a dev_cluster.Cluster inside the simulator.

Each server has its own simulated machine and disk. Each etcd runs on the machine of its metaserver.
"""

import collections
import contextlib
import os
import pathlib
import signal
import subprocess
import time
from collections.abc import Iterator, Mapping

import etcd_stand_in
import world
from support.dev_cluster import Cluster, etcd_of
from support.wait import await_that, holds_within

PORTS = {"metaserver": 7600, "chunkserver": 7610}
READY = b" is listening on port "


def kind_of(server: str) -> str:
    return server.partition("-")[0]


class SimCluster(Cluster):
    """A cluster on simulated machines. Set `settings`, `key_lines`, `ext4` and `two_disks` before calling create().

    Host names are derived from the folder's name, so two clusters need folders with different names.
    """

    def __init__(self, programs: pathlib.Path, folder: pathlib.Path, metaservers: int, chunkservers: int) -> None:
        super().__init__(programs, folder, metaservers, chunkservers)
        self.config = folder / "shoal.conf"
        self.settings: dict[str, dict[str, str]] = {"metaserver": {"grace": "10s"}, "chunkserver": {}}
        self.own_settings: dict[str, dict[str, str]] = collections.defaultdict(dict)  # by server
        self.key_lines = ["plain = 10.0.0.0/24"]
        self.ext4 = True
        self.two_disks = False  # whether each chunkserver has a second disk
        # By server: the programs of an older release, to run instead.
        self.previous_programs: dict[str, pathlib.Path] = {}
        self.second_disks: dict[str, world.Disk] = {}
        self.machines = {name: world.Machine(f"{name}.{folder.name}") for name in self.metaservers + self.chunkservers}
        self.disks: dict[str, world.Disk] = {}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}  # by server: the process that spawn() started last
        self.etcd = etcd_stand_in.Etcd(self._relays)
        self._frozen: list[int] = []
        for etcd, metaserver in zip(self.etcds, self.metaservers, strict=False):
            self.machines[etcd] = self.machines[metaserver]
            etcd_stand_in.Member(self.etcd, etcd, folder / etcd)

    def address(self, server: str) -> str:
        return f"{self.machines[server].address}:{PORTS[kind_of(server)]}"

    def create(self, *flags: str, replicas: int = 0) -> None:
        assert not flags, "a simulated cluster takes `settings`, not the flags of `shoal dev start`"
        self.settings["metaserver"]["replicas"] = str(replicas or len(self.chunkservers))
        for part in ("etc", "log", "run"):
            (self.folder / part).mkdir(parents=True)
        key = self.folder / "cluster.key"
        key.touch(0o600)
        key.write_text("\n".join([os.urandom(32).hex(), *self.key_lines, ""]))
        meta = ", ".join(map(self.address, self.metaservers))
        self.config.write_text(f"meta = {meta}\nkey = {key}\n")
        for server in self.metaservers + self.chunkservers:
            self._install(server)
        self.start(*self.etcds, "metaserver")
        self.start(*self.chunkservers)
        if self.etcds:
            enabled = self.shoal("meta", "standby", "enable")
            assert enabled.returncode == 0, enabled.stdout
            self.start(*self.metaservers[1:], environment={"SHOAL_METASERVER_JOIN": self.address("metaserver")})
            time.sleep(2)  # lets the standbys catch up; simulated waiting is cheaper than polling
        await_that("the new cluster is well", self.is_whole)

    def _install(self, server: str) -> None:
        self.disks[server] = world.Disk(self.machines[server], self.folder / server, ext4=self.ext4)
        if self.two_disks and server in self.chunkservers:
            self.second_disks[server] = world.Disk(self.machines[server], self.folder / f"{server}b", ext4=self.ext4)
        self.configure(server)

    def add_chunkserver(self) -> str:
        """Adds a chunkserver and starts it, without waiting until it is ready. Returns its name."""
        with world.time_stopped():
            name = f"chunkserver-{len(self.chunkservers) + 1}"
            self.machines[name] = world.Machine(f"{name}.{self.folder.name}")
            self.chunkservers.append(name)
            self._install(name)
        self.spawn(name)
        self.servers.append(name)
        return name

    def configure(self, server: str) -> None:
        """Writes the server's configuration file from the current settings."""
        key, meta = self.folder / "cluster.key", ", ".join(map(self.address, self.metaservers))
        settings = {
            "name": server,
            "data": self.folder / server,
            "listen": self.address(server),
            "http": "none",
            "key": key,
            "log-file": self.folder / f"log/{server}.log",
            "pid-file": self.folder / f"run/{server}.pid",
        }
        if server in self.chunkservers:
            settings |= {"meta": meta, "host": server}
        elif self.etcds:
            settings["etcd-data"] = self.folder / etcd_of(server)
        settings |= self.settings[kind_of(server)] | self.own_settings[server]
        lines = [f"{name} = {value}\n" for name, value in settings.items()]
        if server in self.second_disks:
            lines.append(f"data = {self.folder / server}b\n")
        (self.folder / f"etc/{server}.conf").write_text("".join(lines))

    def _relays(self, *etcds: str) -> bool:
        """Returns whether two etcds can talk. Their metaservers relay for them, so both must run and be connected."""
        one, other = (self.machines[etcd] for etcd in etcds)
        pids = [self.pid(etcd.replace("etcd", "metaserver")) for etcd in etcds]
        port = PORTS["metaserver"]
        running = all(pid and pid not in self._frozen for pid in pids)
        return running and world.reaches(one, other, port) and world.reaches(other, one, port)

    def mount(self, timeout: str) -> pathlib.Path | None:
        raise NotImplementedError("the simulator has no kernel: use shoal.FileSystem(config=cluster.config)")

    def pid(self, server: str) -> int:
        """Returns the server's process id, or 0 if it doesn't run. An etcd is a thread of this process."""
        if server in self.etcds:
            return os.getpid() if self.etcd.members[server].running else 0
        if server in self.processes:
            pid = self.processes[server].pid
            return pid if world.is_running(pid) else 0
        with contextlib.suppress(OSError, ValueError):
            pid = int((self.folder / f"run/{server}.pid").read_text())
            return pid if world.is_running(pid) else 0
        return 0

    def begin_start(self, server: str, environment: Mapping[str, str] | None = None) -> subprocess.Popen[bytes]:
        self.processes.pop(server, None)
        with self.machines[server].enter():
            return super().begin_start(server, environment)

    def try_start(self, server: str, *words: object) -> subprocess.CompletedProcess[str]:
        self.processes.pop(server, None)
        with self.machines[server].enter():
            return super().try_start(server, *words)

    def spawn(self, server: str, environment: Mapping[str, str] | None = None) -> None:
        """Starts the server unless it runs, without waiting. It stays our child, so we can read its exit status."""
        if server in self.etcds:
            self.etcd.members[server].start()
        elif not self.pid(server):
            programs = self.previous_programs.get(server, self.programs)
            with open(self.folder / f"log/{server}.log", "ab") as log, self.machines[server].enter():
                self.processes[server] = subprocess.Popen(
                    [programs / f"shoal-{kind_of(server)}", f"--config={self.folder}/etc/{server}.conf"],
                    stdout=log,
                    stderr=log,
                    env={**os.environ, **(environment or {})},
                )

    def _starts(self, server: str) -> int:
        log = self.folder / f"log/{server}.log"
        return log.read_bytes().count(READY) if log.exists() else 0

    def start(self, *servers: str, seconds: float = 15, environment: Mapping[str, str] | None = None) -> None:
        before = {name: self._starts(name) for name in servers if name not in self.etcds and not self.pid(name)}
        for server in servers:
            self.spawn(server, environment)
        holds_within(seconds, lambda: all(not self.pid(name) or self._starts(name) > before[name] for name in before))

    def send(self, server: str, how: signal.Signals) -> None:
        """Sends the server a signal that ends it, without waiting for its exit. An etcd is simply stopped."""
        if server in self.etcds:
            self.etcd.members[server].stop()
        elif pid := self.pid(server):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, how)

    def stop(self, *servers: str, how: signal.Signals = signal.SIGTERM) -> None:
        for server in servers:
            self.send(server, how)
        await_that(f"{how.name} ends {', '.join(servers)}", lambda: not any(map(self.pid, servers)))

    @contextlib.contextmanager
    def frozen(self, server: str) -> Iterator[None]:
        pid = 0 if server in self.etcds else self.pid(server)
        self._frozen.append(pid)
        if pid:
            os.kill(pid, signal.SIGSTOP)
        try:
            yield
        finally:
            self._frozen.remove(pid)
            if pid and pid not in self._frozen and world.is_running(pid):
                os.kill(pid, signal.SIGCONT)
