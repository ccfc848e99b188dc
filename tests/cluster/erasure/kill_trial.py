"""Kills a server at a fault point while a chunk is converted between replicas and erasure-coded parts, or a part is
rebuilt or moved. An AssertionError names the guarantee that was broken."""

import contextlib
import itertools
import pathlib
import random
import re
import struct
import subprocess
from collections.abc import Callable
from typing import Any, NamedTuple

from power import Power
from support.cluster_site import MIB, Site, write
from support.environment import SEED
from support.mutation import mutated
from support.wait import await_that

# The operations that a trial can interrupt. Those on the first line run in the background. Those on the second (write,
# truncate, write to a cloned file) make a client wait while the chunk is turned into replicas.
CODE, RECODE, UNCODE, REBUILD, MOVE = "code", "recode", "uncode", "rebuild", "move"
WRITE, CUT, UNSHARE = "write", "cut", "unshare"
# The chunk's code after each operation. After UNCODE, WRITE, CUT and UNSHARE it has replicas.
SHAPES = {CODE: "4+2", RECODE: "3+3", REBUILD: "4+2"}


class Point(NamedTuple):
    name: str
    role: str
    ways: tuple[str, ...]  # the operations that reach this fault point


class KillTrial:
    """Runs interrupted operations on a cluster, and checks the results. Except for move(), use exactly six
    chunkservers: then a 4+2 chunk has no spare server, and no repair can hide a missing part."""

    def __init__(self, site: Site, power: Power | None = None) -> None:
        self.site, self.power, self.chance = site, power, random.Random(SEED)
        self.mount = site.new_mount()
        self.files: dict[str, bytes] = {}
        # Magic of the file header (replica or part), by chunk and version.
        self.forms: dict[tuple[int, int], bytes] = {}

    def chunk(self, name: str) -> dict[str, Any]:
        return self.site.chunks(f"shoal:/{name}")[0]

    def new_file(self, coded: bool, mib: int = 1) -> str:
        name = f"file-{len(self.files)}"
        self.files[name] = self.chance.randbytes(mib * MIB + self.chance.randrange(100_000, 300_000))
        write(self.mount / name, self.files[name])
        if coded:
            self.site.code(f"shoal:/{name}")
        return name

    def arm(self, victim: str, point: str, leave_out: str) -> None:
        site = self.site
        site.restart(victim, SHOAL_TEST_KILL_AT=point, **mutated(site.programs, leave_out))
        site.await_well()
        if site.etcds and victim in site.metaservers and site.standbys()["primary"] != victim:
            site.run("meta", "switch-to", victim)
            site.await_well()

    def provoke(self, way: str, name: str, victim: str) -> subprocess.Popen[bytes]:
        """Starts the operation `way` on the file `name`, and returns its process. The test must not open the file
        itself: starting a server would close the inherited descriptor, which can block."""
        site, path, old = self.site, f"shoal:/{name}", self.files[name]
        command: list[str | pathlib.Path] = [site.programs / "shoal"]
        if way == UNSHARE:
            site.run("clone", path, f"{path}-clone")
            self.files[f"{name}-clone"] = old
        if way in (WRITE, UNSHARE):
            (site.top / "patch").write_bytes(patch := self.chance.randbytes(5000))
            self.files[name] = patch + old[len(patch) :]
            command = ["dd", f"if={site.top}/patch", f"of={self.mount / name}", "conv=notrunc,fsync", "status=none"]
        elif way == CUT:
            self.files[name] = old[: MIB + 777]
            command = ["truncate", "-s", str(MIB + 777), self.mount / name]
        elif way == REBUILD:
            site.damage(path, next((part for part, server in site.parts(path).items() if server == victim), 1))
            command += ["scrub", path]
        elif way == CODE:
            site.run("policy", "set", path, "--code=4+2", "--after=1d")
            command += ["policy", "apply", path]
        else:
            command += ["policy", "set", path, "--code", SHAPES.get(way, "none")]
        process = subprocess.Popen(command, env=site.environment, stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT)
        site.callback(process.kill)
        return process

    def dies_before(self, victim: str, happened: Callable[[], object]) -> bool:
        await_that(f"{victim} dies", lambda: not self.site.pid(victim) or happened())
        return not self.site.pid(victim)

    def strike(self, point: Point, way: str, victim: str, leave_out: str) -> tuple[str, subprocess.Popen[bytes]] | None:
        """Runs `way` on a new file, with `victim` set to die at `point`. Returns the file's name and the operation's
        process, or None if the victim survived because the chunk's new replicas went to other servers."""
        name = self.new_file(coded=way != CODE)
        # Every server gets a part; pick one that also has a replica to lose.
        if (way, point.role) == (CODE, "chunkserver"):
            victim = self.chance.choice(self.chunk(name)["replicas"])["name"]
        self.arm(victim, point.name, leave_out)
        logged = len(self.site.log(victim))
        process = self.provoke(way, name, victim)
        may_miss = point.role == "chunkserver" and way not in SHAPES
        if self.dies_before(victim, lambda: may_miss and self.chunk(name)["replicas"]):
            assert f"killed at the fault point {point.name}" in self.site.log(victim)[logged:]
            return name, process
        assert process.wait(120) == 0
        self.arm(victim, "", leave_out)
        return None

    def run(self, point: Point, way: str, leave_out: str = "") -> None:
        site = self.site
        victims = site.metaservers if point.role == "metaserver" else site.chunkservers
        attempts = (self.strike(point, way, self.chance.choice(victims), leave_out) for _ in range(30))
        name, process = next(filter(None, attempts))
        path = f"shoal:/{name}"
        self.cut_power()
        self.check_forms()
        if not self.power and (site.etcds or point.role == "chunkserver"):
            if (way, point.role) == (CODE, "chunkserver"):
                failed = f"{self.chunk(name)['chunk_hex']} could not be converted"
                await_that("the attempt ends", lambda: failed in site.log("metaserver") or self.chunk(name).get("code"))
                holders = [replica["name"] for replica in self.chunk(name)["replicas"]]
                assert not holders or not all(map(site.pid, holders)), "the dead server's replica was given up"
            self.check_record(name, way)
        site.start(*(server for server in site.servers if not site.pid(server)), seconds=60)
        self.check_record(name, way)
        if process.wait(180) != 0 and way in (WRITE, CUT, UNSHARE):
            self.write_again(name, process)
        assert site.read(path) == self.files[name], "wrong bytes"
        if way == REBUILD:
            site.shoal("scrub", path)
        await_that("the work is taken up again", lambda: site.shapes(path) == [SHAPES.get(way, "")], 120)
        site.await_well()
        self.check_forms()

    def write_again(self, name: str, failed: subprocess.Popen[bytes]) -> None:
        """Repeats a client's failed command, after checking that its error is the only allowed one: the power failed
        between a write and its fsync."""
        assert self.power, "the client got an error"
        unsynced = re.compile(f"FSYNC failed.*/{name}: .*not synced yet")
        await_that("the mount explains the error", lambda: unsynced.search(self.site.log(self.mount.name)), 10)
        subprocess.run(failed.args, check=True, timeout=180)

    def move(self, point: Point, name: str) -> None:
        """Moves a part by draining its server, and kills a server at `point` meanwhile. Needs a seventh chunkserver as
        the target of the move."""
        site, path = self.site, f"shoal:/{name}"
        holders = sorted(site.parts(path).values())
        (spare,) = set(site.chunkservers) - set(holders)
        source, victim = self.chance.choice(holders), spare if point.role == "chunkserver" else "metaserver"
        self.arm(victim, point.name, "")
        site.run("drain", source)
        await_that(f"{victim} dies", lambda: not site.pid(victim))
        self.cut_power()
        site.start(*(server for server in site.servers if not site.pid(server)), seconds=60)
        self.check_record(name, MOVE)
        await_that("the move is taken up again", lambda: source not in site.parts(path).values(), 120)
        site.await_nothing_left_over(path)
        assert site.read(path) == self.files[name], "wrong bytes"
        site.run("undrain", source)

    def cut_power(self) -> None:
        if self.power:
            self.power.cut(self.chance.choice(["none", "none", "random", "prefix"]), self.chance.getrandbits(30))

    def check_record(self, name: str, way: str) -> None:
        """Checks that the chunk has all six parts or all three replicas. Two replicas (min-copies) are enough if a
        client was waiting for the conversion, as with any write."""
        chunk = self.chunk(name)
        pieces = chunk["parts"] if chunk.get("code") else chunk["replicas"]
        may_lack_one = way in (WRITE, CUT, UNSHARE)
        wanted = 6 if chunk.get("code") else 3 - may_lack_one
        there = [piece for piece in pieces if way == REBUILD or self.site.file_of(chunk, piece).exists()]
        assert len(there) >= wanted, f"safety has dipped: {chunk}"

    def check_forms(self) -> None:
        """Checks that no version of a chunk has been seen on disk both as a replica and as a part. Otherwise the
        leftovers of an interrupted conversion could be mistaken for current data, for example after a restore."""
        for file in self.site.folder.glob("chunkserver-*/chunks/*/*"):
            with contextlib.suppress(FileNotFoundError, struct.error), file.open("rb") as reader:
                form, chunk, version = struct.unpack("<8x4s12xQ8xI", reader.read(44))
                assert self.forms.setdefault((chunk, version), form) == form, f"a version has two forms: {file}"

    def change(self, name: str) -> None:
        write(self.mount / name, b"changed")
        self.files[name] = b"changed" + self.files[name][7:]

    def finish(self) -> None:
        site = self.site
        site.await_nothing_left_over(*(f"shoal:/{name}" for name in self.files))
        # The replaced replicas and parts are deleted by now, so a power cut shows whether the new ones were synced.
        if self.power:
            self.power.cut("none", 0)
            site.start(*site.servers, seconds=60)
        site.await_sound()
        for mount, name in itertools.product((self.mount, site.new_mount()), self.files):
            assert (mount / name).read_bytes() == self.files[name], f"{name} has wrong bytes"
