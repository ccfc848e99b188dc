"""A cluster that `shoal dev start` makes, whose servers are then started and stopped one by one, as systemd would."""

import contextlib
import fcntl
import json
import os
import pathlib
import random
import re
import signal
import socket
import subprocess
import urllib.request
import weakref
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any

from support.wait import holds_within

# Candidate ports. They must not depend on the test seed, since tests that run in parallel share it.
PORTS = random.SystemRandom().sample(range(10_000, 32_000), 2000)


def free_address() -> str:
    """Returns a free loopback address. Its port is below the ephemeral range, so no outgoing connection can take it."""
    while True:
        port = PORTS.pop()
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))  # no SO_REUSEADDR: it would accept a port reserved for a stopped server
            return f"127.0.0.1:{port}"


def environment_with(more: Mapping[str, str]) -> dict[str, str]:
    """Returns this process's environment plus `more`.

    It is safe on a background thread, even if pytest deletes a variable between two tests while this reads them.
    """
    return {**{name: value for name in os.environ if (value := os.environ.get(name)) is not None}, **more}


def state_of(pid: int) -> str:
    """Returns the process's state letter as ps(1) shows it, or "Z" if the process is gone."""
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0].replace("X", "Z")
    except OSError:
        return "Z"


def has_ended(pid: int) -> bool:
    """Returns whether all threads of the process have exited.

    The zombie state alone doesn't prove that: other threads may still run, and hold the process's locks and ports.
    """
    try:
        return state_of(pid) == "Z" and len(os.listdir(f"/proc/{pid}/task")) <= 1  # 0 tasks while it is being reaped
    except OSError:
        return True


def is_locked(pid_file: pathlib.Path) -> bool:
    with open(pid_file, "rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def worker_of(keeper: int) -> int:
    """Returns the pid of the child that serves a mount, given the pid of the mount's supervising process.

    While there is no such child, `keeper` itself is returned.
    """
    found = subprocess.run(["pgrep", "--newest", "--exact", "shoal", "--parent", str(keeper)], stdout=subprocess.PIPE)
    return int(found.stdout or keeper)


def etcd_of(metaserver: str) -> str:
    return metaserver.replace("metaserver", "etcd")


class Cluster:
    def __init__(self, programs: pathlib.Path, folder: pathlib.Path, metaservers: int, chunkservers: int) -> None:
        self.programs, self.folder = programs, folder
        self.metaservers = ["metaserver", *(f"metaserver-{n}" for n in range(2, metaservers + 1))]
        self.etcds = [etcd_of(name) for name in self.metaservers] if metaservers > 1 else []
        self.chunkservers = [f"chunkserver-{n}" for n in range(1, chunkservers + 1)]
        self.servers = self.etcds + self.metaservers + self.chunkservers
        self.mnt = folder / "mnt"  # where `shoal dev start` mounts the file system
        self.mounts = 0
        self.held_ports: set[int] = set()

    def shape(self, replicas: int = 0) -> list[str]:
        """Returns the flags for `shoal dev start`. By default, every chunkserver has a copy of each file."""
        return [
            f"--chunkservers={len(self.chunkservers)}",
            f"--replicas={replicas or len(self.chunkservers)}",
            *([f"--metaservers={len(self.metaservers)}"] if self.etcds else []),
        ]

    def create(self, *flags: str, replicas: int = 0) -> None:
        """Creates the cluster and starts its servers, without mounting it."""
        self.dev("start", "--no-mount", *flags, *self.shape(replicas))

    def dev(self, *words: object) -> str:
        """Runs a `shoal dev` command on this cluster, which must succeed, and returns its output."""
        done = self.shoal("dev", *map(str, words), "--dir", str(self.folder))
        assert done.returncode == 0, done.stdout
        return done.stdout

    def setting(self, server: str, name: str) -> str:
        return str(re.findall(rf"^{name} = (.*)", (self.folder / f"etc/{server}.conf").read_text(), re.M)[0])

    def shoal(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [self.programs / "shoal", *words],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            env=environment_with({"SHOAL_CONFIG": str(self.folder / "shoal.conf")}),
        )

    def mount(self, timeout: str) -> pathlib.Path | None:
        """Mounts the file system at a new directory, with nothing cached. Returns that, or None if mounting fails."""
        self.mounts += 1
        at = self.folder.parent / f"mount-{self.mounts}"
        at.mkdir()
        log = self.folder / f"log/mount-{self.mounts}.log"
        return (
            at
            if self.shoal("mount", str(at), "-o", f"nosharecache,timeout={timeout},log={log}").returncode == 0
            else None
        )

    def metrics(self, server: str) -> str:
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://{self.setting(server, 'http')}/metrics") as page:
            return str(page.read().decode())

    def metric(self, server: str, name: str) -> float:
        """Returns the sum of all the server's Prometheus series whose names begin with `name`."""
        return sum(float(line.split()[-1]) for line in self.metrics(server).splitlines() if line.startswith(name))

    def calls(self) -> Counter[str]:
        """Returns the number of requests that the metaserver has received, by method."""
        found = re.findall(r'^shoal_metaserver_calls_total\{method="(\w+)"\} (\S+)', self.metrics("metaserver"), re.M)
        return Counter({method: int(float(count)) for method, count in found})

    def is_well(self) -> bool:
        return self.shoal("status").returncode == 0

    def standbys(self) -> dict[str, Any]:
        return dict(json.loads(self.shoal("meta", "standby", "status", "--json").stdout))

    def is_whole(self) -> bool:
        """Returns whether all is well and all standbys are in sync. One that is catching up causes no warning."""
        return self.is_well() and (not self.etcds or self.is_in_sync())

    def is_in_sync(self) -> bool:
        return [one["state"] for one in self.standbys().get("members", [])].count("in_sync") == len(self.metaservers) - 1

    def pid(self, server: str) -> int:
        """Returns the server's process id, or 0 if it doesn't run."""
        with contextlib.suppress(OSError, ValueError):
            file = self.folder / f"run/{server}.pid"
            pid = int(file.read_text())
            # Check the lock too, since another process may have got the pid of a killed server.
            return pid if state_of(pid) != "Z" and is_locked(file) else 0
        return 0

    def begin_start(self, server: str, environment: Mapping[str, str] | None = None) -> subprocess.Popen[bytes]:
        """Starts the server as a daemon, with its output going to its log.

        The returned process exits once the server is ready or has refused to start.
        """
        kind, log = server.partition("-")[0], self.folder / f"log/{server}.log"
        settings = [f"--config={self.folder}/etc/{server}.conf"]
        if kind == "etcd":
            settings = [
                f"--data={self.folder}/{server}",
                f"--log-file={log}",
                f"--pid-file={self.folder}/run/{server}.pid",
            ]
        with open(log, "ab") as output:
            return subprocess.Popen(
                [self.programs / f"shoal-{kind}", "--daemon", *settings],
                stdout=output,
                stderr=output,
                env=environment_with(environment or {}),
            )

    def try_start(self, server: str, *words: object) -> subprocess.CompletedProcess[str]:
        """Starts a metaserver or chunkserver, and waits until it is ready or has refused. The result has its output."""
        program, config = self.programs / f"shoal-{server.partition('-')[0]}", self.folder / f"etc/{server}.conf"
        return subprocess.run(
            [program, "--daemon", "--config", config, *map(str, words)],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=120,
        )

    def start(self, *servers: str, seconds: float = 15, environment: Mapping[str, str] | None = None) -> None:
        """Starts the servers, and waits up to `seconds` for them. It is no error if one refuses or never gets ready."""
        starting = [self.begin_start(server, environment) for server in servers]
        holds_within(seconds, lambda: all(one.poll() is not None for one in starting))

    def stop(self, *servers: str, how: signal.Signals = signal.SIGTERM) -> None:
        pids = {server: pid for server in servers if (pid := self.pid(server))}
        for pid in pids.values():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, how)
        holds_within(60, lambda: all(map(has_ended, pids.values())))
        left = [
            "\n".join([f"--- {server} (process {pid}, state {state_of(pid)})", *self.log(server).splitlines()[-10:]])
            for server, pid in pids.items()
            if not has_ended(pid)
        ]
        assert not left, "\n".join([f"not ended within 60 s of {how.name}:", *left])
        for server in pids:
            self.hold_ports(server)

    def hold_ports(self, server: str) -> None:
        """Reserves a stopped server's ports, so that another test's new cluster can't take them.

        The server can still listen on them when it restarts, as held_port.h explains.
        """
        for name in ("listen", "http"):
            with contextlib.suppress(OSError, IndexError, ValueError):  # mounts and etcds don't have these settings
                port = int(self.setting(server, name).rpartition(":")[2])
                if port not in self.held_ports:
                    holder = socket.socket()
                    weakref.finalize(self, holder.close)
                    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    holder.bind(("127.0.0.1", port))
                    self.held_ports.add(port)

    @contextlib.contextmanager
    def frozen(self, server: str) -> Iterator[None]:
        """Stops the server or mount with SIGSTOP for the block, so that a copy of its directory is of one instant."""
        pid = self.pid(server)
        if pid and server not in self.servers:
            pid = worker_of(pid)
        if pid:
            os.kill(pid, signal.SIGSTOP)
            holds_within(5, lambda: state_of(pid) == "T")
        try:
            yield
        finally:
            if pid:
                with contextlib.suppress(ProcessLookupError):  # the block may have killed it
                    os.kill(pid, signal.SIGCONT)

    def log(self, server: str) -> str:
        return (self.folder / f"log/{server}.log").read_text(errors="replace")
