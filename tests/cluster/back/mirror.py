"""Tests `shoal mirror` between two clusters: wrong arguments, resuming after a kill, and the lag metric in outages."""

import contextlib
import json
import math
import os
import subprocess
import time
import unittest
import urllib.request

from support.cluster_site import Site
from support.dev_cluster import free_address
from support.environment import PROGRAMS
from support.wait import await_that


class Mirror(unittest.TestCase):
    def setUp(self) -> None:
        self.source, self.target = (self.enterContext(Site(1)) for _ in range(2))
        self.dir = self.source.top
        lines = (self.target.folder / "shoal.conf").read_text().splitlines()
        address = next(line.partition("=")[2].strip() for line in lines if line.startswith("meta"))
        key = str(self.target.folder / "cluster.key")
        self.command = ["mirror", "shoal:/data", f"shoal://{address}/copy", "--target-key", key]
        self.http = free_address()
        self.says(0, "mkdir", "shoal:/data")

    def says(self, status: int, *words: str) -> str:
        done = self.source.shoal(*words)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def start(self) -> subprocess.Popen[bytes]:
        more = ["--config", str(self.source.folder / "shoal.conf"), "--every", "1s", "--http", self.http]
        process = self.enterContext(subprocess.Popen([str(PROGRAMS / "shoal"), *self.command, *more]))
        self.addCleanup(process.kill)
        return process

    def start_target(self) -> None:
        """Starts the target's metaserver with a short session timeout.

        A session that was never closed blocks locks and snapshots until it expires.
        """
        self.assertEqual(self.target.try_start("metaserver", "--session-timeout", "5s").returncode, 0)

    def metrics(self) -> list[str]:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with contextlib.suppress(OSError), opener.open(f"http://{self.http}/metrics", timeout=30) as page:
            return str(page.read().decode()).splitlines()
        return []

    def metric(self, name: str) -> float:
        lines = (line for line in self.metrics() if line.startswith(f"shoal_mirror_{name}{{"))
        return next((float(line.split()[-1]) for line in lines), math.nan)

    def test_wrong_input_changes_nothing(self) -> None:
        self.assertIn("--target-key", self.says(3, *self.command[:3]))
        self.assertIn("--every", self.says(2, *self.command, "--every", "0"))
        self.assertIn("--overwrite", self.says(2, *self.command, "--every", "1m", "--overwrite"))
        self.assertIn("shoal:/typo", self.says(1, "mirror", "shoal:/typo", *self.command[2:], "--every", "1m"))
        self.assertIn("is part of", self.says(2, "mirror", "shoal:/data", "shoal:/data/copy"))
        self.assertEqual(self.says(0, "ls", "shoal:/data") + self.target.shoal("ls", "shoal:/").stdout, "")

    def test_it_closes_its_sessions(self) -> None:
        for _ in range(10):
            self.says(0, *self.command)
        for cluster in (self.source, self.target):
            self.assertNotIn("its process exited", (cluster.folder / "log" / "metaserver.log").read_text())

    def test_it_resumes_after_a_kill(self) -> None:
        self.target.stop("metaserver")
        self.start_target()
        data = os.urandom(1_000_003) * 320
        self.source.put("shoal:/data/large", data)
        process = self.start()
        deadline = time.monotonic() + 120
        while not self.metric("sent_bytes_total") > len(data) * 0.6:
            self.assertLess(time.monotonic(), deadline)
        process.kill()
        answer = json.loads(self.says(0, *self.command, "--json"))
        self.assertEqual(answer["schema"], "shoal.mirror/1")
        self.assertLess(answer["sent_bytes"], len(data) * 0.85)
        self.target.shoal("cp", f"shoal:/copy/.snapshots/{answer['snapshot']}/large", str(self.dir / "out"))
        self.assertTrue((self.dir / "out").read_bytes() == data)

    def test_the_lag_rises_through_outages_and_restarts(self) -> None:
        self.says(0, *self.command)
        copied = time.time()
        self.source.stop("metaserver")
        process = self.start()
        await_that("a round fails", lambda: self.metric("failures_total") > 0)
        self.assertTrue(time.time() - copied <= self.metric("lag_seconds") < math.inf)
        self.source.start("metaserver")
        await_that("a round ends", lambda: self.metric("rounds_total") > 0)
        self.assertNotRegex("".join(self.metrics()), "/data|/copy", "anybody may read the metrics")
        self.assertLess(self.metric("lag_seconds"), time.time() - copied)

        self.target.stop("metaserver")
        self.source.put("shoal:/data/late", b"late")
        await_that("the lag rises", lambda: self.metric("lag_seconds") > 3)
        self.start_target()
        await_that("the file arrives", lambda: self.target.shoal("cat", "shoal:/copy/late").stdout == "late", 120)
        process.terminate()
        self.assertEqual(process.wait(60), 0)
