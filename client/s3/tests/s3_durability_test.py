"""Tests that acknowledged writes survive crashes and power cuts, and that partial objects are never visible."""

import concurrent.futures
import contextlib
import functools
import os
import pathlib
import random
import shutil
import signal
import subprocess
from collections.abc import Iterator

import botocore.exceptions
from support.dev_cluster import has_ended, worker_of
from support.wait import await_that
from s3_fixtures import Shared
from s3_site import LONG, MIB, PROGRAMS, SEED, Bucket, Gateway, Site, Upload, await_changes


class Writer:
    """Writes keys, and tracks their allowed values: old or new while a request is unanswered. None means no key."""

    def __init__(self, number: int) -> None:
        self.random, self.prefix, self.answers = random.Random(SEED + number), f"{number}/", 0
        self.allowed: dict[str, list[bytes | None]] = {f"{number}/{n}/f": [None] for n in range(4)}

    def step(self, bucket: Bucket) -> None:
        key, source = self.random.sample(list(self.allowed), 2)
        data = self.random.randbytes(self.random.choice([10, 5000, 300_000]))
        kind, allowed = self.random.choice(["put", "copy", "upload", "delete"]), self.allowed[key]
        if kind == "delete":
            allowed.append(None)
            bucket.delete_object(Key=key)
        elif kind == "copy" and self.allowed[source][0]:
            allowed.append(self.allowed[source][0])
            bucket.copy_object(Key=key, CopySource=f"{bucket.name}/{source}")
        elif kind == "upload":
            upload = Upload(bucket, key)
            upload.add(1, data)
            allowed.append(data)
            upload.complete()
        else:
            allowed.append(data)
            bucket.put(key, data)
        del allowed[0]
        self.answers += 1

    def run(self, bucket: Bucket) -> None:
        with contextlib.suppress(botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError):
            while True:
                self.step(bucket)

    def check(self, bucket: Bucket) -> None:
        found = {key: bucket.get(key) for key in bucket.keys(Prefix=self.prefix)}
        for key, allowed in self.allowed.items():
            is_allowed = found.get(key) in allowed
            assert is_allowed, f"{key} with seed {SEED}"
            allowed[:] = [found.pop(key, None)]
        assert not found


def kill_mount(gateway: Gateway) -> None:
    keeper = gateway.mount_pid()
    for pid in keeper, worker_of(keeper):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


class LossySite(Site):
    """A test cluster whose servers' disks lose unsynced data in a simulated power cut."""

    def __init__(self) -> None:
        super().__init__()
        self.cluster.stop(*self.cluster.servers)
        with open(self.cluster.folder / "etc/metaserver.conf", "a") as settings:
            settings.write("session-timeout = 5s\n")  # so that a killed mount's session expires soon
        for server in self.cluster.servers:
            self.move_to_lossy_disk(server)
        self.cluster.start(*self.cluster.servers)

    def move_to_lossy_disk(self, server: str) -> None:
        disk = self.cluster.folder / server
        before = disk.rename(self.folder / server)
        disk.mkdir()
        subprocess.Popen([PROGRAMS / "tests/lossyfs", disk, self.folder / f"{server}.sock"])
        await_that("lossyfs serves", lambda: disk.is_mount() and self.tell(server, "sync"))
        shutil.copytree(before, disk, dirs_exist_ok=True)
        assert self.tell(server, "sync")

    def tell(self, server: str, *words: str) -> bool:
        return subprocess.call([PROGRAMS / "tests/lossyfs", "do", self.folder / f"{server}.sock", *words]) == 0

    def cut_power(self, gateway: Gateway, how: str = "none") -> Gateway:
        """Simulates a power cut. Kills the gateway's mount too, or it would replay what the metaserver has lost."""
        self.cluster.stop(*self.cluster.servers, how=signal.SIGKILL)
        kill_mount(gateway)
        gateway.process.kill()
        assert all(self.tell(server, "cut", how, str(SEED)) for server in self.cluster.servers)
        self.cluster.start(*self.cluster.servers)
        return Gateway(self)


@contextlib.contextmanager
def under_load(writers: list[Writer], gateway: Gateway, name: str) -> Iterator[None]:
    """Runs the writers in the background during the `with` body, and then kills the gateway to stop them."""
    goals = {writer: writer.answers + 8 for writer in writers}
    with concurrent.futures.ThreadPoolExecutor(len(writers)) as pool:
        running = [pool.submit(writer.run, Bucket(gateway.s3, name)) for writer in writers]
        try:
            await_that("all writers get answers", lambda: all(one.answers >= goal for one, goal in goals.items()))
            yield
        finally:
            gateway.process.kill()
        for one in running:
            one.result()


def test_power_cuts() -> None:
    site, writers = LossySite(), [Writer(n) for n in range(3)]
    gateway = Gateway(site)
    bucket = Bucket(gateway.s3, "cut")
    bucket.create_bucket()
    upload, part = Upload(bucket, "resumed"), os.urandom(5 * MIB)
    upload.add(1, part)
    bucket.put("last", b"no later request syncs this")
    gateway = site.cut_power(gateway)
    bucket.s3 = gateway.s3
    assert bucket.get("last") == b"no later request syncs this"
    upload.add(2, b"end")
    etag = upload.complete()["ETag"]
    for how in ["none", "random", "prefix"] * 4 if LONG else ["random"]:
        with under_load(writers, gateway, bucket.name):
            gateway = site.cut_power(gateway, how)
        bucket.s3 = gateway.s3
        for writer in writers:
            writer.check(bucket)
    assert bucket.get("resumed") == part + b"end" and bucket.etag("resumed") == etag
    gateway = cut_power_while_parts_move(site, gateway) if LONG else gateway
    gateway.stop()
    site.cluster.stop(*site.cluster.servers)


def cut_power_while_parts_move(site: LossySite, gateway: Gateway) -> Gateway:
    bucket, parts = Bucket(gateway.s3, "full"), [os.urandom(5 * MIB), os.urandom(5 * MIB), b"end"]
    bucket.create_bucket()
    site.shoal("quota", "set", "shoal:/buckets/full", "--size", "12MiB")
    upload = Upload(bucket, "f")
    for number, data in enumerate(parts, 1):
        upload.add(number, data)
    for turn, how in enumerate(["none", "random", "prefix"] * 2):
        folder = pathlib.Path(f"/proc/{gateway.process.pid}/cwd/full/.shoal-s3/{upload.id}")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            running = pool.submit(upload.complete, *[(1, 2, 3), (2, 3)][turn % 2], IfMatch='"other"')
            await_changes(folder, random.Random(SEED + turn).randint(1, 20), running)
            gateway = site.cut_power(gateway, how)
        bucket.s3 = gateway.s3
    upload.complete()
    assert bucket.get("f") == b"".join(parts)
    return gateway


def test_a_killed_gateway_or_mount(shared: Shared, bucket: Bucket) -> None:
    writers = [Writer(n) for n in range(3)]
    for victim in ["gateway", "mount"] * (5 if LONG else 1):
        gateway = Gateway(shared.site)
        keeper = gateway.mount_pid()
        with under_load(writers, gateway, bucket.name):
            if victim == "mount":
                kill_mount(gateway)
                assert gateway.process.wait(30) == 1
        await_that("the mount ends", functools.partial(has_ended, keeper))
        for writer in writers:
            writer.check(bucket)
