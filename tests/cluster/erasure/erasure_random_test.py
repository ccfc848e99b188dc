"""Makes the same random changes through two mounts and on a local file system, and compares the results. Meanwhile
chunks are erasure-coded as soon as possible, and servers are killed and restarted."""

import collections
import ctypes
import json
import multiprocessing
import os
import pathlib
import random
import shutil
import subprocess
import time
import unittest

from support.cluster_site import CHUNK, MIB, Site
from support.environment import LONG, SEED
from support.wait import holds_within

STEPS = int(os.environ.get("SHOAL_CHANGES", 1500 if LONG else 40))
SPAN = 3 * MIB  # length of the range of each file in which changes are made
BASES = {"a": 0, "b": 0, "c": 0, "d": 0, "across": CHUNK - SPAN // 2}  # offset of the changed range in each file
PUNCH_HOLE_KEEP_SIZE = 3
LIBC = ctypes.CDLL(None, use_errno=True)


def span_of(path: pathlib.Path) -> tuple[int, bytes]:
    """Returns the file's size, and its bytes from its offset in BASES to the end. Everything before that is a hole."""
    with open(path, "rb", buffering=0) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        file.seek(BASES[path.name])
        return os.fstat(file.fileno()).st_size, file.readall()


def change(path: pathlib.Path, kind: str, at: int, data: bytes, sync: bool) -> None:
    with open(path, "ab" if kind == "append" else "r+b", buffering=0) as file:
        if kind == "append":
            assert file.write(data) == len(data)
        elif kind == "write":
            assert os.pwrite(file.fileno(), data, at) == len(data)
        elif kind == "cut":
            file.truncate(at)
        elif kind == "hole":
            failed = LIBC.fallocate(file.fileno(), PUNCH_HOLE_KEEP_SIZE, ctypes.c_int64(at), ctypes.c_int64(len(data)))
            assert not failed, os.strerror(ctypes.get_errno())
        else:
            with open(path.with_name("b" if path.name == "a" else "a"), "rb") as source:
                left = len(data)
                while left and (done := os.copy_file_range(source.fileno(), file.fileno(), left, None, at)):
                    left, at = left - done, at + done
        if sync:
            os.fsync(file)


class Changes:
    """Applies random changes to the cluster and to a local directory that mirrors it, including its .snapshots."""

    def __init__(self, site: Site) -> None:
        self.site, self.chance, self.local = site, random.Random(SEED), site.top / "local"
        self.mounts = [site.new_mount(), site.new_mount()]
        self.snapshots: list[str] = []
        self.on_coded: collections.Counter[str] = collections.Counter()
        self.local.mkdir()
        for name, base in BASES.items():
            data = self.chance.randbytes(SPAN)
            for root in (self.local, self.mounts[0]):
                (root / name).touch()
                change(root / name, "write", base, data, True)

    def compare(self, mount: pathlib.Path, name: str | pathlib.Path) -> None:
        assert span_of(mount / name) == span_of(self.local / name), f"{mount / name} differs"

    def is_coded(self, name: str) -> bool:
        done = self.site.command(("stat", f"shoal:/{name}", "--json"), 180)
        return done.returncode == 0 and any(chunk.get("code") for chunk in json.loads(done.stdout)["chunks"])

    def insist(self, done: pathlib.Path, *words: str) -> None:
        """Repeats a shoal command until it succeeds or the path `done` exists. A command may fail while the metaserver
        is down, and still have taken effect."""
        assert holds_within(120, lambda: self.site.shoal(*words).returncode == 0 or done.exists()), words

    def snapshot(self, name: str) -> None:
        self.insist(self.mounts[0] / ".snapshots" / name, "snapshot", "create", "shoal:/", name)
        (self.local / ".snapshots" / name).mkdir(parents=True)
        subprocess.run(["cp", *BASES, f".snapshots/{name}"], cwd=self.local, check=True)
        self.snapshots.append(name)
        if len(self.snapshots) > 2:
            oldest = self.snapshots.pop(0)
            self.site.shoal("snapshot", "delete", "shoal:/", oldest)
            shutil.rmtree(self.local / ".snapshots" / oldest)

    def clone(self, source: str, mount: pathlib.Path) -> None:
        target = self.chance.choice([name for name, base in BASES.items() if base == BASES[source]])
        self.insist(mount / "clone", "clone", f"shoal:/{source}", "shoal:/clone")
        subprocess.run(["cp", source, "clone"], cwd=self.local, check=True)
        for root in (self.local, mount):
            (root / "clone").rename(root / target)

    def step(self, number: int) -> None:
        chance = self.chance
        name, mount = chance.choice(list(BASES)), chance.choice(self.mounts)
        kind = chance.choice(["write"] * 4 + ["append", "cut", "hole", "copy"] * 2 + ["clone", "snapshot"])
        at = BASES[name] + chance.randrange(MIB if kind == "cut" else 0, SPAN) & chance.choice([~0, ~4095])
        data = chance.randbytes(1 + chance.randrange(chance.choice([5000, 200_000, MIB if kind == "write" else 9])))
        self.on_coded[kind] += holds_within(chance.choice([0, 0, 0.5]), lambda: self.is_coded(name))
        print(number, kind, mount / name, at, len(data), file=self.diary, flush=True)
        self.compare(chance.choice(self.mounts), name)
        if kind == "snapshot":
            self.snapshot(f"step-{number}")
        elif kind == "clone":
            self.clone(name, mount)
        else:
            change(self.local / name, kind, at, data, False)
            change(mount / name, kind, at, data, chance.random() < 0.3)
        self.compare(chance.choice(self.mounts), name)
        if self.snapshots:
            self.compare(chance.choice(self.mounts), f".snapshots/{chance.choice(self.snapshots)}/{name}")

    def run(self) -> None:
        with open(self.site.folder / "log/changes.log", "w") as self.diary:
            for number in range(STEPS):
                self.step(number)
        print(f"of {STEPS} steps, these met a coded file: {dict(self.on_coded)}", flush=True)
        assert self.on_coded.total() > 0


class Random(unittest.TestCase):
    def test_changes_match_a_local_file_system(self) -> None:
        with Site(7, settings={"policy-every": "500ms", "grace": "3s"}) as site:
            changes, chance = Changes(site), random.Random(SEED)
            site.code("shoal:/", after="0")
            # Make the changes in a separate process. If this one had files open in a mount, starting a server would
            # close the inherited descriptors, which can block until that server is up.
            worker = multiprocessing.get_context("fork").Process(target=changes.run)
            worker.start()
            site.callback(worker.kill)
            deaths, end = 0, time.monotonic() + 300 + 5 * STEPS
            while worker.is_alive():
                self.assertLess(time.monotonic(), end, "the changes hang")
                victims = chance.sample(site.servers, chance.choice([1, 1, 2]))
                site.kill(*victims)
                deaths += len(victims)
                worker.join(chance.choice([0, 1, 5]))
                site.start(*victims, seconds=60)
                worker.join(chance.uniform(1, 5))
            print(f"{deaths} servers died")
            self.assertEqual(worker.exitcode, 0)
            site.await_sound()
            site.apply("shoal:/")
            site.await_well()
            site.kill(*chance.sample(site.chunkservers, 2))
            mount = site.new_mount()
            for file in filter(pathlib.Path.is_file, changes.local.rglob("*")):
                changes.compare(mount, file.relative_to(changes.local))
