"""Checks that the simulator's fake etcd answers as a real etcd does, in the fields that EtcdClient reads."""

import base64
import contextlib
import json
import random
import socket
import subprocess
import tempfile
import unittest
from typing import Any

from etcd_stand_in import Json, Register
from support.wait import await_that

CLIENT, PEER, LEARNER = "unix://client:0", "unix://peer:0", "unix://learner:0"  # Unix sockets in etcd's directory
FIELDS = {
    "succeeded",
    "responses",
    "response_range",
    "kvs",
    "value",
    "mod_revision",
    "members",
    "peerURLs",
    "isLearner",
}


def essentials(answer: Any) -> Any:
    if isinstance(answer, list):
        return sorted(filter(None, map(essentials, answer)), key=str)
    if isinstance(answer, dict):
        return {name: kept for name in sorted(FIELDS & answer.keys()) if (kept := essentials(answer[name]))}
    return answer


class StandIn(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        flags = [f"--{name}-urls={CLIENT}" for name in ("listen-client", "advertise-client")]
        flags += [f"--{name}-urls={PEER}" for name in ("listen-peer", "initial-advertise-peer")]
        command = ["env", "ETCD_UNSUPPORTED_ARCH=arm64", "etcd", f"--initial-cluster=default={PEER}", *flags]
        etcd = self.enterContext(subprocess.Popen(command, cwd=self.folder, stderr=subprocess.DEVNULL))
        self.addCleanup(etcd.kill)
        await_that("etcd answers", self.is_ready)
        self.register = Register()
        self.register.add(PEER, learner=False)

    def is_ready(self) -> bool:
        with contextlib.suppress(OSError, ValueError):
            return "header" in self.ask("kv/range", {"key": "AAAA"})
        return False

    def ask(self, method: str, request: Json) -> Json:
        body = json.dumps(request)
        with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as answer:
            connection.connect(f"{self.folder}/client:0")
            connection.sendall(f"POST /v3/{method} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            return dict(json.loads(answer.read().partition(b"\r\n\r\n")[2]))

    def expect_same(self, method: str, request: Json, to_stand_in: Json | None = None) -> Json:
        real = self.ask(method, request)
        self.assertIn("header", real)
        simulated = self.register.execute(method.rpartition("/")[2], to_stand_in or request)
        self.assertEqual(essentials(simulated), essentials(real))
        return real

    def test_reads_and_swaps(self) -> None:
        chance = random.Random(1)
        for _ in range(40):
            key = {"key": chance.choice(["a2V5", "S0VZ"])}
            revision = int(self.expect_same("kv/range", key).get("kvs", [{}])[0].get("mod_revision", 0))
            compared = str(chance.choice([0, revision, revision + 1]))
            swap = {
                "compare": [{**key, "target": "MOD", "result": "EQUAL", "mod_revision": compared}],
                "success": [{"request_put": {**key, "value": base64.b64encode(chance.randbytes(9)).decode()}}],
                "failure": [{"request_range": key}],
            }
            self.assertEqual(int(self.expect_same("kv/txn", swap)["header"]["revision"]), self.register.revision)

    def test_members(self) -> None:
        added = self.expect_same("cluster/member/add", {"peerURLs": [LEARNER], "isLearner": True})
        self.expect_same("cluster/member/list", {})
        self.expect_same("cluster/member/remove", {"ID": added["member"]["ID"]}, {"ID": str(self.register.last_id)})
