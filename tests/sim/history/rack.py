"""The cluster of a simulated run, with methods that keep its servers and disks down. Faults may overlap in any way."""

import collections
import contextlib
import json
import pathlib
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import shoal
import world
from support.dev_cluster import etcd_of
from support.wait import holds_within
from history import verdict
from history.pieces import Piece, pieces_in
from history.plan import CLIENTS, Shape
from sim_cluster import SimCluster, kind_of

TIMEOUT = 45  # seconds for which a client waits for servers
RESTART_EVERY = 8  # seconds between two checks for servers that have exited, which are then restarted
STOP_TIMEOUT = 10  # seconds until SIGKILL follows SIGTERM, as another fault may keep a server from exiting
ENDS_WITHIN = 60  # seconds after SIGTERM by which a server must have exited, unless a fault prevents it
ORDERLY_ENDS = (0, 1, 2, -signal.SIGKILL, -signal.SIGTERM)
OTHER_PORT = 7620  # the port to which the fault `readdressed` moves a server


class BufferingClient(shoal.FileSystem):
    """A client whose raw files leave writes in the library's buffer, as a mount does, so that faults strike them there."""

    def open(self, *arguments: Any, **keywords: Any) -> Any:
        file = super().open(*arguments, **keywords)
        if isinstance(file, shoal.RawFile):
            file._waits = False
        return file


class Rack(SimCluster):
    def __init__(self, programs: pathlib.Path, shape: Shape) -> None:
        super().__init__(programs, world.ROOT / "rack", shape.metaservers, shape.chunkservers)
        self.settings["metaserver"] |= {"disk-timeout": "5s", "policy-every": "10s"}
        for kind, settings in shape.settings.items():
            self.settings[kind] |= settings
        self.two_disks, self.ext4 = shape.two_disks, shape.ext4
        self.drawn = shape
        for number, name in enumerate(self.chunkservers):
            if shape.classes:
                self.own_settings[name]["class"] = "ssd" if number < 3 else "hdd"
        if "backup" in self.settings["metaserver"]:
            pathlib.Path(self.settings["metaserver"]["backup"]).mkdir(exist_ok=True)
        if shape.previous:
            self.previous_programs = dict.fromkeys(self.metaservers + self.chunkservers, pathlib.Path(shape.previous))
        if shape.tls:
            self.key_lines = []
        self.clients = [f"client-{number}" for number in range(CLIENTS)]
        self.machines |= {name: world.Machine(name) for name in self.clients}
        self.dead_disks: list[world.Disk] = []
        self.hung_disks: list[world.Disk] = []
        self.unclean_stops = 0  # counts the crashes of chunkservers, and the faults that may tear their writes
        self.held_up: set[str] = set()  # the servers that a fault may keep from exiting on SIGTERM
        self.next_environment: dict[str, dict[str, str]] = {}  # by server: variables for its next start only
        self.starting = threading.RLock()  # while a thread holds this, no other thread restarts a server
        self.rotating_key = threading.Lock()
        # These three count, for each server, the active faults that want it without power, stopped, or without its
        # disk.
        self.unpowered: collections.Counter[str] = collections.Counter()
        self._held_down: collections.Counter[str] = collections.Counter()
        self._unplugged: collections.Counter[str] = collections.Counter()
        self._conditions: list[Callable[[], None]] = []

    def _install(self, server: str) -> None:
        if self.drawn.racks and server in self.chunkservers:
            # Name a rack here, so that chunkservers added later get one too. Otherwise each would count as its own
            # rack.
            self.own_settings[server]["rack"] = f"rack-{self.chunkservers.index(server) % self.drawn.racks}"
        super()._install(server)

    def move_clients_away(self, delay: float = 0.001) -> None:
        """Delays all packets from the clients to the metaservers by `delay` seconds, for the rest of the run."""

        def impose() -> None:
            for client in self.clients:
                for server in self.metaservers:
                    world.set_link(self.machines[client], self.machines[server], delay=delay)

        self._conditions.append(impose)
        impose()

    def connect(self, machine: str, timeout: int = TIMEOUT, **options: object) -> shoal.FileSystem:
        with world.Machine(machine).enter():
            return BufferingClient(config=self.config, name=machine, timeout=timeout, **options)

    def operate(self, *words: str) -> bool:
        """Runs a `shoal` command and logs its output. Returns whether it has succeeded."""
        done = self.shoal(*words)
        verdict.say(f"$ shoal {' '.join(words)}\n{done.stdout}exit status {done.returncode}")
        verdict.expect(done.returncode >= 0, "crash", f"shoal {' '.join(words)}: {done.stdout}")
        return done.returncode == 0

    def operate_within(self, seconds: float, *words: str) -> bool | None:
        """Runs a `shoal` command. Returns whether it has succeeded, or None if it is still running after `seconds`."""
        outcome: list[bool] = []
        verdict.start_thread(lambda: outcome.append(self.operate(*words))).join(seconds)
        return outcome[0] if outcome else None

    def ask(self, *words: str) -> dict[str, Any]:
        """Runs a `shoal` command with --json. Returns the object that it prints, or {} if it prints none."""
        done = self.shoal(*words, "--json")
        verdict.expect(done.returncode >= 0, "crash", f"shoal {' '.join(words)}: {done.stdout}")
        begin = done.stdout.find("{")
        return dict(json.JSONDecoder().raw_decode(done.stdout, begin)[0]) if begin >= 0 else {}

    def pieces(self, *servers: str) -> list[Piece]:
        """Returns the replicas and parts on the disks of these chunkservers, or by default of all.

        Unmounted disks are included, and destroyed ones are not.
        """
        found = []
        with world.time_stopped():
            for server in servers or self.chunkservers:
                for disk in (self.disks[server], self.second_disks.get(server)):
                    if disk and disk not in self.dead_disks:
                        found += pieces_in(server, disk.contents)
        return found

    def prefer_disk_of(self, piece: Piece) -> None:
        """Makes the disk that holds `piece` its server's entry in `disks`, which is the disk that faults strike."""
        name = piece.server
        if not piece.path.startswith(f"{self.disks[name].contents}/"):
            self.disks[name], self.second_disks[name] = self.second_disks[name], self.disks[name]

    def supervise(self) -> None:
        """Restarts servers that have exited, as systemd would, unless a fault keeps them down. Never returns."""
        while True:
            time.sleep(RESTART_EVERY)
            for server in self.servers:
                self._revive(server)

    def expect_no_crash(self, server: str) -> None:
        if server in self.processes and not self.pid(server):
            if (status := self.processes[server].wait()) not in ORDERLY_ENDS:
                verdict.end("crash", f"{server} ended with status {status}:\n{self.log(server)[-600:]}")

    def _revive(self, server: str) -> None:
        with self.starting:
            if not self._held_down[server] and not self.pid(server):
                self.expect_no_crash(server)
                self.unclean_stops += server in self.chunkservers and self.processes[server].returncode != 0
                self.spawn(server, self.next_environment.pop(server, None))

    @contextlib.contextmanager
    def held_down(self, *servers: str) -> Iterator[None]:
        """Keeps these servers from being restarted during the block. Afterwards, starts those that are down."""
        with self.starting:
            self._held_down.update(servers)
        yield
        self._held_down.subtract(servers)
        for server in servers:
            self._revive(server)

    @contextlib.contextmanager
    def stopped(self, *servers: str, how: signal.Signals = signal.SIGTERM) -> Iterator[None]:
        with self.held_down(*servers):
            for server in servers:
                self.send(server, how)
            if not holds_within(STOP_TIMEOUT, lambda: not any(map(self.pid, servers))):
                self.expect_end(*(server for server in servers if server not in self.held_up))
                self.stop(*servers, how=signal.SIGKILL)
            yield

    def expect_end(self, *servers: str) -> None:
        """Waits for servers to exit after SIGTERM. The run fails if one doesn't, unless a fault prevents it."""
        holds_within(ENDS_WITHIN, lambda: not any(map(self.pid, servers)))
        running = [server for server in servers if self.pid(server) and server not in self.held_up]
        verdict.expect(not running, "ignored SIGTERM", ", ".join(running))

    def restart(self, *servers: str) -> None:
        with self.stopped(*servers):
            verdict.say(f"restarting {', '.join(servers)}")

    @contextlib.contextmanager
    def reconfigured(self, server: str, setting: str, value: str) -> Iterator[None]:
        """Restarts the server with this setting for the block, and restarts it without the setting afterwards."""
        with self.stopped(server):
            self.own_settings[server][setting] = value
            self.configure(server)
        yield
        with self.stopped(server):
            self.own_settings[server].pop(setting, None)
            self.configure(server)

    @contextlib.contextmanager
    def unplugged(self, server: str) -> Iterator[None]:
        """Unmounts the server's disk for the block. Then mounts `disks[server]`, which the block may replace."""
        self._unplugged[server] += 1
        self.unclean_stops += bool(self.pid(server))
        if self.disks[server].attached:
            self.disks[server].detach()
        yield
        self._unplugged[server] -= 1
        if not self._unplugged[server]:
            self.disks[server].attach()

    def spare_disk(self, server: str) -> world.Disk:
        """Returns an empty, unmounted disk that can replace the server's."""
        with world.time_stopped():
            disk = world.Disk(self.machines[server], world.ROOT / "spare", ext4=self.ext4)
            disk.detach()
        disk.path = self.disks[server].path
        return disk

    def replace_metaserver(self, server: str, joining: str) -> None:
        """Gives a stopped metaserver an empty disk and an empty etcd, and sets it to join through `joining`."""
        with self.unplugged(server):
            self.disks[server] = self.spare_disk(server)
        (self.folder / etcd_of(server) / "etcd.json").unlink(missing_ok=True)
        self.own_settings[server]["join"] = self.address(joining)
        self.configure(server)

    def restore_from_cluster(self, *words: str) -> dict[str, Any]:
        """Runs `shoal meta restore --from-cluster` on the first metaserver's machine, and returns its JSON output."""
        with self.machines["metaserver"].enter():
            answer = self.ask("meta", "restore", "--from-cluster", "--to", str(self.disks["metaserver"].path), *words)
        verdict.say(f"restore from the cluster: {answer}")
        return answer

    def destroy_metadata(self) -> None:
        """Replaces the disks of all metaservers with empty ones. The metaservers must be stopped."""
        for server in self.metaservers[1:]:
            self.replace_metaserver(server, joining="metaserver")
        with self.unplugged("metaserver"):
            self.disks["metaserver"] = self.spare_disk("metaserver")

    def image_of(self, server: str) -> world.Disk:
        """Returns an unmounted copy of the server's disk as of one instant. The server is frozen while it is made."""
        original, image = self.disks[server], self.spare_disk(server)
        with self.starting, self.frozen(server):
            subprocess.run(["cp", "-aT", "--sparse=always", original.contents, image.contents], check=True)
            image.sync()
        return image

    def start_clone(self, server: str, name: str, image: world.Disk, *words: str) -> subprocess.Popen[bytes]:
        """Starts a second instance of the server from an image of its disk. Its machine and log are called `name`."""
        machine, kind = world.Machine(name), kind_of(server)
        image.attach(machine, self.folder / name)
        flags = {"config": self.config, "data": image.path, "listen": machine.address, "name": server, "http": "none"}
        if server in self.metaservers:
            flags["etcd-data"] = self.folder / f"etcd-of-{name}"
        command = [str(self.programs / f"shoal-{kind}"), *(f"--{flag}={value}" for flag, value in flags.items()), *words]
        with open(self.folder / f"log/{name}.log", "ab") as log, machine.enter():
            return subprocess.Popen(command, stdout=log, stderr=log)

    @contextlib.contextmanager
    def condition(self, impose: Callable[[], None], lift: Callable[[], None]) -> Iterator[None]:
        """Keeps a fault in place during the block: calls `impose` before it, and `lift` after it.

        `lift` may also end other active faults, so those are then imposed again.
        """
        self._conditions.append(impose)
        self._impose_all()
        yield
        self._conditions.remove(impose)
        with world.time_stopped():
            lift()
            self._impose_all()

    def _impose_all(self) -> None:
        for impose in self._conditions:
            impose()
        for disk in self.dead_disks:
            disk.fail(world.Calls.ALL)
