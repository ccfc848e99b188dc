"""Runs one case of the fault matrix on a new cluster. An AssertionError says which guarantee was broken."""

import errno
import pathlib
import random
import re
import signal
import time

from cells import WHOLE, Cell
from cold_files import MACHINES, ColdFiles
from harm import NoSuchFile, copy, harm, put_on_own_disk
from support.dev_cluster import Cluster, etcd_of
from support.historian import Historian
from support.wait import holds_within
from writer import Model, Writer

HEALS_WITHIN = 20  # seconds
# Seconds that a running server may take to notice a fault in its directory or etcd, and to report it.
NOTICED_WITHIN = 5
# Seconds without writes, after which a chunkserver has marked its replicas clean, and trusts them after a crash.
IDLE = 25
CRASH = re.compile(r"CHECK failed|Sanitizer|runtime error: |terminate called")

# The outcomes with which a case of the matrix passes.
HEALS = "heals"  # `shoal status` says that all is well again, and the checks confirm it
REPORTED = "reported"  # `shoal status` says that something is wrong
AT_NEXT_START = "reported at the next start"  # the running server had no reason to read the harmed file
NO_FILE = "no such file"
OUTCOMES = (HEALS, REPORTED, AT_NEXT_START, NO_FILE)


class Trial:
    def __init__(
        self, programs: pathlib.Path, folder: pathlib.Path, cell: Cell, seed: int, snapshots: bool, code: bool
    ) -> None:
        self.cell, self.folder, self.chance = cell, folder, random.Random(f"{seed} {cell}")
        self.alone = cell.role == "lone"
        self.shape = (1, 3) if cell.role == "chunkserver" else (1, 1) if self.alone else (3, 1)
        if code:
            self.shape = (self.shape[0], MACHINES)
        self.cluster = cluster = self.new_cluster(programs, "cluster")
        self.peers = {"chunkserver": cluster.chunkservers, "etcd": cluster.etcds}.get(cell.role, cluster.metaservers)
        self.victim = self.chance.choice(self.peers)
        self.others = [server for server in self.peers if server != self.victim]
        self.data = cluster.folder / self.victim
        self.snapshots = snapshots
        self.historian: Historian | None = None
        self.cold = ColdFiles(cluster, self.chance) if code else None

    # The simulator's version of this class (tests/sim/matrix_cell.py) overrides the next five methods.

    def new_cluster(self, programs: pathlib.Path, name: str) -> Cluster:
        return Cluster(programs, self.folder / name, *self.shape)

    def new_writer(self, mount: pathlib.Path) -> Writer:
        return Writer(mount, self.chance.getrandbits(32))

    def prepare_disk(self) -> None:
        put_on_own_disk(self.data, self.folder / "disk", self.folder / "older")

    def harm(self, source: pathlib.Path | None) -> pathlib.Path:
        return harm(self.cell, self.data, source, self.chance)

    def sync(self, mount: pathlib.Path) -> bool:
        return self.cluster.shoal("sync", str(mount)).returncode == 0

    def run(self) -> str:
        writer = self.prepare()
        source = self.source(writer)
        try:
            self.strike(writer, source)
        except NoSuchFile:
            return NO_FILE
        writer.begin_stage()
        writer.wait()
        model = writer.end()
        if self.cold and not self.alone:
            self.cold.thaw_one(writer.mount)
        if not self.sync(writer.mount):
            model.errors.append("shoal sync failed")
            model.files = {name: data for name, data in model.files.items() if name not in model.unsynced}
        assert self.alone or not model.errors, f"one fault must cost nothing, but: {model.errors}"
        outcome = self.judge(model)
        for log in (self.cluster.folder / "log").iterdir():
            assert not CRASH.search(log.read_text(errors="replace")), f"a crash in {log.name}"
        return outcome

    def prepare(self) -> Writer:
        cluster = self.cluster
        cluster.create()
        mount = cluster.mount("5s" if self.alone else "60s")
        assert mount, "can't mount"
        writer = self.new_writer(mount)
        writer.begin_stage()
        writer.wait()
        if self.cold:
            self.cold.create()
        if self.snapshots:
            seed = self.chance.getrandbits(32)
            # Don't clone the erasure-coded files, which are in "cold". A clone would ask for a replica on every
            # chunkserver, and the 2+2 code survives fewer failures than that, so the shared chunks could not be coded.
            program, config = cluster.programs / "shoal", cluster.folder / "shoal.conf"
            self.historian = Historian(program, config, mount, seed, uncloned="cold")
            self.historian.begin()
            self.historian.round()
        cluster.stop(self.victim)  # the restart also makes a metaserver's LevelDB write a table file that can be harmed
        self.prepare_disk()
        cluster.start(self.victim)
        assert holds_within(60, cluster.is_whole), "not well before the fault"
        if self.cell.role in ("primary", "standby"):
            self.switch_to(self.victim if self.cell.role == "primary" else self.others[0])
        return writer

    def switch_to(self, metaserver: str) -> None:
        if self.cluster.standbys()["primary"] != metaserver:
            done = self.cluster.shoal("meta", "switch-to", metaserver)
            assert done.returncode == 0, f"all is said to be well, but: {done.stdout}"
            assert holds_within(60, self.cluster.is_whole), f"not well after the switch to {metaserver}"

    def source(self, writer: Writer) -> pathlib.Path | None:
        """Returns the directory from which the fault takes an older or foreign copy, or None if it needs none.

        More data is written after the copy is made, so that the copy is out of date.
        """
        source = None
        if self.cell.fault == "other-cluster":
            other = self.new_cluster(self.cluster.programs, "other")
            other.create()
            for size in (100, 300_000):
                (self.folder / "sample").write_bytes(self.chance.randbytes(size))
                other.shoal("cp", str(self.folder / "sample"), f"shoal:/{size}")
            if self.cold:
                ColdFiles(other, self.chance).create()
            other.stop(self.victim)
            other.start(self.victim)
            other.stop(*other.servers)
            source = other.folder / self.victim
        elif self.cell.fault == "older":
            source = self.folder / "older"
        elif self.cell.fault in ("snapshot", "other-server"):
            source, server = self.folder / "copy", self.victim if self.cell.fault == "snapshot" else self.others[0]
            # Write before making the copy. The first write after a restart raises a chunk's version, so an earlier copy
            # would be recognized as old by its versions alone.
            writer.begin_stage()
            writer.wait()
            if self.cell.role == "chunkserver" and self.cell.fault == "snapshot":
                time.sleep(IDLE)
            with self.cluster.frozen(server):
                copy(self.cluster.folder / server, source)
        writer.begin_stage()
        if self.historian:
            self.historian.round()
        if self.cold:
            self.cold.thaw_one(writer.mount)
            self.cold.code()
        writer.wait()
        return source

    def strike(self, writer: Writer, source: pathlib.Path | None) -> None:
        cluster, when = self.cluster, self.cell.time
        rest = [server for server in cluster.servers if server != self.victim]
        writer.begin_stage()
        # Stop the servers one by one, so that each learns which have stopped before it. The etcds record that, so stop
        # them last.
        stopping = {"running": [], "stopped": [self.victim], "all-stopped": [*reversed(rest), self.victim]}[when]
        for server in sorted(stopping, key=lambda name: name in cluster.etcds):
            cluster.stop(server)
        print("harmed:", self.harm(source), flush=True)
        if when != "running":
            cluster.start(self.victim, seconds=1)
        if when == "all-stopped":
            cluster.start(*rest)

    def check(self, model: Model, may_fail: bool = False) -> bool:
        mount = self.cluster.mount("2s" if may_fail else "60s")
        assert mount or may_fail, "can't mount"
        if not mount or not model.check(mount, may_fail):
            return False
        # Snapshots include the erasure-coded files. So if there are any, check the snapshots only in the call that
        # checks those files.
        return bool(self.cold and model is not self.cold.model) or self.check_history(mount, may_fail)

    def check_all(self, model: Model, may_fail: bool = False) -> bool:
        readable = self.check(model, may_fail)
        return (not self.cold or self.check(self.cold.model, may_fail)) and readable

    def check_victim(self, model: Model, may_fail: bool = False) -> None:
        """Checks the files with the other chunkservers stopped, so that reads must use the harmed one.

        Erasure-coded files need two parts, so they are checked while one other chunkserver still runs.
        """
        if self.cold:
            self.cluster.stop(*self.others[1:])
            self.check(self.cold.model, may_fail)
        self.cluster.stop(*self.others)
        self.check(model, may_fail)

    def check_history(self, mount: pathlib.Path, may_fail: bool) -> bool:
        """Checks that snapshots and clones are unchanged. Returns False after a read error that `may_fail` allows."""
        try:
            if self.historian:
                self.historian.verify(mount)
        except OSError as error:
            assert may_fail and error.errno != errno.ENOENT, f"a snapshot or clone can't be read: {error}"
            return False
        return True

    def heals(self) -> bool:
        cluster = self.cluster
        if self.cell.role == "etcd" or self.cell.time == "running":
            time.sleep(NOTICED_WITHIN)
        holds_within(HEALS_WITHIN, lambda: cluster.is_whole() or not cluster.pid(self.victim))
        if cluster.pid(self.victim):
            well = cluster.is_well()
            assert not well or holds_within(HEALS_WITHIN, cluster.is_whole), (
                "all is said to be well, but a standby stays behind"
            )
            return well
        assert holds_within(HEALS_WITHIN, lambda: not cluster.is_well()), (
            f"all is said to be well without {self.victim}"
        )
        assert str(self.data) in "\n".join(cluster.log(self.victim).splitlines()[-20:]), (
            "it has ended without naming its directory"
        )
        return False

    def judge(self, model: Model) -> str:
        cluster = self.cluster
        readable = self.check_all(model, may_fail=self.alone)
        assert readable or not cluster.is_well(), "all is said to be well, but files can't be read"
        if self.cell.role == "chunkserver":
            if self.cell.fault in ("older", "snapshot", "other-server", "other-cluster") and cluster.pid(self.victim):
                self.check_victim(model, may_fail=True)
                cluster.start(*self.others)
            cluster.shoal("scrub", "--wait", "10s")
        outcome = HEALS if self.heals() else REPORTED
        if self.cell.time == "running" and cluster.pid(self.victim):
            cluster.stop(self.victim)
            cluster.start(self.victim, seconds=5)
            if self.cell.role == "chunkserver":
                cluster.shoal("scrub", "--wait", "10s")
            if not self.heals() and outcome == HEALS:
                assert self.cell.target != WHOLE, "all was said to be well until the server was started again"
                outcome = AT_NEXT_START
        if outcome == HEALS and cluster.is_well():
            self.prove(model)
        else:
            self.check_all(model, may_fail=self.alone)
        return outcome

    def prove(self, model: Model) -> None:
        """Verifies a report that all is well, by reading the files while the cluster depends on the harmed server."""
        cluster = self.cluster
        if self.historian:
            self.historian.shoal("meta", "check")
        if self.cell.role == "chunkserver":
            return self.check_victim(model)
        if not self.alone:
            other = self.chance.choice(
                [name for name in cluster.metaservers if self.victim not in (name, etcd_of(name))]
            )
            self.switch_to(other if self.cell.role == "etcd" else self.victim)
            cluster.stop(other, etcd_of(other), how=signal.SIGKILL)
        self.check_all(model)
