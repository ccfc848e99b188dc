"""A replacement for shoal-etcd and etcd in the simulator, which can't run etcd, a Go program.

Each etcd member is a thread of the test's script. It obeys the configuration files that a metaserver puts into its
directory (metaserver/standby/etcd_directory.h), and answers the six calls of EtcdClient. The members of a cluster share
one key-value store in memory, which a member can use only while it can reach a majority.
"""

import contextlib
import dataclasses
import fcntl
import json
import pathlib
import select
import shutil
import socket
import threading
from collections.abc import Callable
from typing import Any

import world

Json = dict[str, Any]
LOOK_EVERY = 0.5  # seconds between two checks of the directory for a new configuration
UNANSWERED_KEPT = 32  # unanswered connections that stay open; the callers of older ones have given up by then


@dataclasses.dataclass
class Register:
    """The state that the members of one etcd cluster share: the list of members, and the keys with their values."""

    members: dict[str, Json] = dataclasses.field(default_factory=dict)  # by ID
    entries: dict[str, Json] = dataclasses.field(default_factory=dict)  # by key
    revision: int = 1
    last_id: int = 0

    def add(self, url: str, learner: bool) -> None:
        self.last_id += 1
        self.members[str(self.last_id)] = {"ID": str(self.last_id), "peerURLs": [url], "isLearner": learner}

    def read(self, key: str) -> Json:
        return {"kvs": [self.entries[key]]} if key in self.entries else {}

    def swap(self, key: str, revision: str, value: str) -> Json:
        if self.entries.get(key, {}).get("mod_revision", "0") != revision:
            return {"responses": [{"response_range": self.read(key)}]}
        self.revision += 1
        self.entries[key] = {"value": value, "mod_revision": str(self.revision)}
        return {"succeeded": True}

    def execute(self, method: str, request: Json) -> Json:
        """Executes one call of etcd's API, and returns the response. Raises KeyError for an unknown member."""
        if method == "range":
            return self.read(request["key"])
        if method == "txn":
            put = request["success"][0]["request_put"]
            return self.swap(put["key"], request["compare"][0]["mod_revision"], put["value"])
        if method == "add":
            self.add(request["peerURLs"][0], learner=True)
        elif method == "promote":
            self.members[request["ID"]]["isLearner"] = False
        elif method == "remove":
            del self.members[request["ID"]]
        return {"members": list(self.members.values())}


@dataclasses.dataclass
class Etcd:
    """All simulated etcd members of one Shoal cluster, one for each metaserver."""

    # Returns whether the two named members can talk to each other. Their traffic passes through their metaservers.
    connected: Callable[[str, str], bool]
    members: dict[str, "Member"] = dataclasses.field(default_factory=dict)
    registers: dict[str, Register] = dataclasses.field(default_factory=dict)  # by cluster token


class Member:
    def __init__(self, etcd: Etcd, name: str, directory: pathlib.Path) -> None:
        self.etcd, self.name, self.directory = etcd, name, directory
        self.running = False
        self.loses_answers = False  # if set, the member executes calls, but does not answer them
        self.register, self.id = Register(), ""
        self._listener: socket.socket | None = None
        self._unanswered: list[socket.socket] = []
        self._thread: threading.Thread | None = None
        etcd.members[name] = self

    def start(self) -> None:
        if self.running:
            return
        self.running = True
        if not self._thread:
            self._thread = threading.Thread(target=self._run, daemon=True)
            self._thread.start()

    def stop(self) -> None:
        """Stops the member. It answers nothing from now on, and unlocks its pid file within LOOK_EVERY seconds."""
        self.running = False

    def _run(self) -> None:
        self.directory.mkdir(exist_ok=True)
        with open(self.directory / "shoal-etcd.pid", "wb", buffering=0) as pid_file:
            pid_file.write(b"1\n")
            while True:
                fcntl.flock(pid_file, fcntl.LOCK_EX if self.running else fcntl.LOCK_UN)
                self._follow_orders()
                end = world.now() + LOOK_EVERY
                while (left := end - world.now()) > 0:
                    for listener in select.select([self._listener] if self._listener else [], [], [], left)[0]:
                        self._serve(listener.accept()[0])

    def _follow_orders(self) -> None:
        order, config = self.directory / "next.json", self.directory / "etcd.json"
        with world.time_stopped():
            if self.running and order.exists():
                self._close()
                shutil.rmtree(self.directory / "data", ignore_errors=True)
                (self.directory / "data/member/wal").mkdir(parents=True)
                self._join(json.loads(order.rename(config).read_text()))
            if not (self.running and config.exists() and self.id in self.register.members):
                self._close()
            elif not self._listener:
                path = self.directory / json.loads(config.read_text())["listen-client-urls"].removeprefix("unix://")
                path.unlink(missing_ok=True)
                self._listener = socket.socket(socket.AF_UNIX)
                self._listener.bind(str(path))
                self._listener.listen()

    def _join(self, config: Json) -> None:
        token, url = config["initial-cluster-token"], config["listen-peer-urls"]
        if config["initial-cluster-state"] == "new":
            self.etcd.registers[token] = Register()
            self.etcd.registers[token].add(url, learner=False)
        self.register = self.etcd.registers[token]
        self.id = next((key for key, one in self.register.members.items() if one["peerURLs"] == [url]), "")

    def _close(self) -> None:
        if self._listener:
            self._listener.close()
        self._listener = None

    def _reached(self) -> set[str]:
        """Returns the IDs of the running members that this member can talk to, including its own."""
        peers = (one for one in self.etcd.members.values() if one.running and one.register is self.register)
        return {one.id for one in peers if one is self or self.etcd.connected(self.name, one.name)}

    def _answer(self, method: str, request: Json) -> tuple[int, Json] | None:
        """Executes a call. Returns the HTTP status and body, or None if etcd would hang for lack of a majority."""
        if method != "list":
            voters = {key for key, one in self.register.members.items() if not one["isLearner"]}
            reached = self._reached()
            if self.id not in voters:
                return 503, {"message": "rpc not supported for learner"}
            if 2 * len(voters & reached) <= len(voters):
                return None
            if method == "promote" and request["ID"] not in reached:
                return 412, {"message": "can only promote a learner member which is in sync with leader"}
        try:
            body = self.register.execute(method, request)
        except KeyError:
            return 404, {"message": "member not found"}
        return 200, {**body, "header": {"member_id": self.id, "revision": str(self.register.revision)}}

    def _serve(self, connection: socket.socket) -> None:
        with contextlib.suppress(OSError):
            connection.settimeout(1)
            method, request = _receive(connection)
            if self.running:
                with world.time_stopped():
                    answer = self._answer(method, request)
                if not answer or self.loses_answers:
                    self._unanswered.append(connection)
                    if len(self._unanswered) > UNANSWERED_KEPT:
                        self._unanswered.pop(0).close()
                    return
                connection.sendall(f"HTTP/1.0 {answer[0]} -\r\n\r\n{json.dumps(answer[1])}".encode())
        connection.close()


def _receive(connection: socket.socket) -> tuple[str, Json]:
    """Reads one HTTP request. Returns the last component of its path, such as "range", and its JSON body."""
    received = b""
    while part := connection.recv(65536):
        received += part
        head, _, body = received.partition(b"\r\n\r\n")
        if body and len(body) == int(head.split()[-1]):
            return head.split()[1].rpartition(b"/")[2].decode(), json.loads(body)
    raise ConnectionResetError
