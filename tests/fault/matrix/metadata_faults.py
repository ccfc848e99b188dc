"""Tests metaservers whose data is damaged or replaced by an old copy, and what Shoal then tells the operator.

The fault matrix (matrix.py) only requires that no data is lost; these tests also check how the cluster recovers. They
use the first etcd in PATH, and do not need root.
"""
import contextlib
import fcntl
import filecmp
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable
from concurrent.futures import Future

import pytest
from harm import copy
from support.cluster_site import Site
from support.dev_cluster import etcd_of
from support.wait import holds_within

pytest_plugins = ["support.fixtures"]

WITHIN = 60  # seconds


class CheckedSite(Site):
    """A test cluster that keeps a local copy of the files written to it, so that they can be verified later."""

    def put_files(self, name: str, count: int) -> None:
        local = self.top / "written" / name
        local.mkdir(parents=True)
        for number in range(count):
            (local / f"file-{number}").write_text(f"{name} {number}")
        self.expect(0, "", "cp", "-r", str(local), f"shoal:/{name}")

    def expect(self, status: int, text: str, *words: str) -> None:
        done = self.shoal(*words)
        assert done.returncode == status and text in done.stdout, f"{words}: exit {done.returncode}: {done.stdout}"

    def expect_all_files(self) -> None:
        for local in (self.top / "written").iterdir():
            with tempfile.TemporaryDirectory(dir=self.top) as back:
                self.expect(0, "", "cp", "-r", f"shoal:/{local.name}", f"{back}/copy")
                names = os.listdir(local)
                assert len(filecmp.cmpfiles(local, f"{back}/copy", names, shallow=False)[0]) == len(names)

    def expect_whole(self) -> None:
        assert holds_within(WITHIN, self.is_whole), self.shoal("status").stdout

    def restart_until_whole(self, server: str) -> None:
        self.stop(server)
        self.start(server)
        self.expect_whole()

    def snapshot(self, server: str) -> pathlib.Path:
        with self.frozen(server):
            copy(self.folder / server, self.top / server)
        return self.top / server

    def put_back(self, snapshot: pathlib.Path) -> None:
        shutil.rmtree(self.folder / snapshot.name)
        copy(snapshot, self.folder / snapshot.name)

    def stop_in_turn(self, last: str) -> None:
        for server in sorted(self.metaservers, key=lambda name: name == last):
            self.stop(server)

    def flip_bits(self, metaserver: str) -> None:
        table = max((self.folder / metaserver / "db").glob("*.ldb"), key=lambda path: path.stat().st_size)
        with open(table, "r+b", buffering=0) as file:
            for tenth in (3, 5):
                at = table.stat().st_size * tenth // 10
                os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, at)[0] ^ 1]), at)


def the_last_to_stop_has_no_etcd(site: CheckedSite) -> None:
    last = site.metaservers[2]
    site.put_files("first", 10)
    site.stop_in_turn(last)
    site.stop(*site.etcds)
    shutil.rmtree(site.folder / etcd_of(last))
    site.start(*(name for name in site.etcds + site.metaservers if name != etcd_of(last)))
    assert holds_within(WITHIN, lambda: site.standbys().get("primary")), "nobody serves"
    site.expect_all_files()


def a_standby_finds_damage_before_it_takes_over(site: CheckedSite) -> None:
    victim = site.metaservers[1]
    site.put_files("first", 100)
    site.restart_until_whole(victim)  # a restart makes LevelDB write a table file, which flip_bits needs
    site.stop(victim)
    site.flip_bits(victim)
    site.start(victim)
    site.expect_whole()
    assert "is damaged" in site.log(victim), "it is said to be in sync, with a damaged table"
    site.restart_until_whole(victim)
    logged = len(site.log(victim))
    site.flip_bits(victim)
    assert holds_within(WITHIN, lambda: "the metadata is copied" in site.log(victim)[logged:]), "the damage stays"
    site.expect_whole()
    site.expect(0, "", "meta", "switch-to", victim)
    site.expect_all_files()


def the_last_to_stop_comes_back_older(site: CheckedSite) -> None:
    last = site.metaservers[2]
    older = site.snapshot(last)
    site.put_files("first", 100)
    site.stop_in_turn(last)
    site.put_back(older)
    site.start(*site.metaservers)
    site.expect_whole()
    site.expect_all_files()
    site.put_files("second", 20)
    site.stop_in_turn(last)
    for log in [*(site.folder / last).glob("standby/log.*"), *(site.folder / last).glob("db/*.log")]:
        os.truncate(log, log.stat().st_size // 2)
    site.start(*site.metaservers)
    site.expect_whole()
    site.expect_all_files()


def the_only_one_in_sync_comes_back_older(site: CheckedSite) -> None:
    last = site.standbys()["primary"]
    first, second = (name for name in site.metaservers if name != last)
    older = site.snapshot(last)
    site.put_files("files", 20)
    site.stop(*site.chunkservers)
    # Shrink the cluster to two metaservers. Only then does a stopped one leave the in-sync set even if just one
    # remains, so that etcd's record names `last` as the only metaserver in sync.
    site.expect(0, "Removed", "meta", "standby", "remove", first)
    assert holds_within(WITHIN, lambda: site.standbys().get("etcd_problem") == "" and not site.pid(first))
    site.stop(second)
    site.stop(last)
    site.put_back(older)
    site.start(last, second, *site.chunkservers)
    site.expect_all_files()


def a_standby_and_its_etcd_come_back_two_restarts_older(site: CheckedSite) -> None:
    standby = next(name for name in site.metaservers if name != site.standbys()["primary"])
    older = [site.snapshot(standby), site.snapshot(etcd_of(standby))]
    for name in ("first", "second"):
        site.put_files(name, 10)
        site.restart_until_whole(standby)
    site.stop(standby, etcd_of(standby))
    for snapshot in older:
        site.put_back(snapshot)
    site.start(etcd_of(standby), standby)
    site.expect_whole()
    site.expect(0, "is the primary", "meta", "switch-to", standby)
    site.expect_all_files()


def an_etcd_that_was_copied_with_its_sockets_is_replaced(site: CheckedSite) -> None:
    etcd = site.folder / "etcd-2"
    site.stop("etcd-2")
    # Otherwise the metaserver would notice that its sockets are gone, and recreate them.
    with site.frozen("metaserver-2"):
        before = etcd.rename(site.folder.parent / "etcd-before")
        copy(before, etcd)
        shutil.rmtree(etcd / "data")
    assert holds_within(WITHIN, lambda: not site.is_well())
    site.start("etcd-2")
    site.expect_whole()


def a_damaged_primary_hands_over_and_copies_anew(site: CheckedSite) -> None:
    victim = site.metaservers[1]
    site.put_files("files", 400)
    site.restart_until_whole(victim)  # a restart makes LevelDB write a table file, which flip_bits needs
    site.expect(0, "is the primary", "meta", "switch-to", victim)
    site.expect_whole()
    site.flip_bits(victim)
    site.expect_all_files()
    assert holds_within(WITHIN, lambda: f"the metadata of {victim} is damaged" in site.shoal("events").stdout)
    site.expect_whole()
    site.expect(0, "is the primary", "meta", "switch-to", victim)
    site.expect_all_files()
    site.expect(0, "", "meta", "check")


def a_learner_has_no_vote(site: CheckedSite) -> None:
    primary = site.standbys()["primary"]
    etcd = etcd_of(next(name for name in site.metaservers if name != primary))
    stuck = site.folder.parent / "stuck"
    stuck.write_text("#!/bin/sh\n[ $1 != --version ] || exit\n/bin/mkdir -p data/member/wal\nexec /bin/sleep 600\n")
    stuck.chmod(0o755)
    site.stop(etcd)
    shutil.rmtree(site.folder / etcd / "data")
    files = ["--pid-file", str(site.folder / f"run/{etcd}.pid"), "--log-file", str(site.folder / f"log/{etcd}.log")]
    supervisor = [str(site.programs / "shoal-etcd"), "--daemon", "--data", str(site.folder / etcd)]
    subprocess.run([*supervisor, "--etcd", str(stuck), *files], check=True)
    assert holds_within(WITHIN, lambda: "etcd is a learner" in site.shoal("status").stdout), site.shoal("status").stdout
    site.expect(1, "one more failure can stop the file system", "status")
    site.expect(1, "etcd would have no majority", "safe-to-stop", primary)


def strand_in_take_over(site: CheckedSite) -> str:
    """Makes a standby get stuck while it takes over as primary, and returns its name.

    Its first transaction waits for the other standby, which is dead. It can't remove that standby from the in-sync set,
    since no etcd runs.
    """
    primary = site.standbys()["primary"]
    standbys = [name for name in site.metaservers if name != primary]
    with contextlib.ExitStack() as stack:
        # A new primary opens events.old before its first transaction. Take a Linux file lease on each standby's file,
        # so that this open(2) blocks, and the takeover pauses there.
        files = {name: stack.enter_context(open(site.folder / name / "events.old", "wb")) for name in standbys}
        for file in files.values():
            # SIGURG is ignored, whereas the default SIGIO would kill the test.
            fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)
            fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)

        def waiting() -> list[str]:
            return [name for name, file in files.items() if fcntl.fcntl(file, fcntl.F_GETLEASE) != fcntl.F_WRLCK]

        site.stop(primary)
        assert holds_within(WITHIN, waiting), "nobody takes over"
        successor = waiting()[0]
        site.stop(*site.etcds)
        site.stop(*(name for name in standbys if name != successor), how=signal.SIGKILL)
    return successor


def a_primary_that_is_stranded_in_its_take_over_stops(site: CheckedSite) -> None:
    site.put_files("files", 3)
    stranded = strand_in_take_over(site)
    site.stop(stranded)
    assert "shoal-metaserver stopped" in site.log(stranded)
    site.start(*site.etcds, *site.metaservers)
    site.expect_whole()
    site.expect_all_files()


def a_primary_that_is_stranded_in_its_take_over_can_be_forced(site: CheckedSite) -> None:
    site.put_files("files", 3)
    stranded = strand_in_take_over(site)
    force = ["meta", "standby", "force", stranded, "--others-are-gone"]
    assert holds_within(WITHIN, lambda: "shoal-etcd is not running" in site.shoal(*force).stdout)
    site.start(etcd_of(stranded))
    site.expect(0, "is the primary", *force)
    site.expect_all_files()


def alone_it_tells_of_damage(site: CheckedSite) -> None:
    site.put_files("files", 400)
    site.restart_until_whole("metaserver")
    site.flip_bits("metaserver")
    site.expect(1, "", "cp", "-r", "shoal:/files", str(site.folder.parent / "back"))
    site.expect(1, "METADATA_DAMAGED", "health")


def alone_it_misses_its_log(site: CheckedSite) -> None:
    site.put_files("files", 10)
    site.stop("metaserver")
    whole = site.snapshot("metaserver")
    (log,) = (site.folder / "metaserver/db").glob("*.log")
    os.truncate(log, log.stat().st_size // 2)
    site.start("metaserver")
    assert not site.pid("metaserver") and "cut short" in site.log("metaserver")
    site.put_back(whole)
    site.start("metaserver")
    site.expect_all_files()
    (log,) = (site.folder / "metaserver/db").glob("*.log")
    log.unlink()
    assert holds_within(WITHIN, lambda: "shoal meta backup" in site.shoal("health").stdout and not site.is_well())


def alone_it_comes_back_older(site: CheckedSite) -> None:
    older = site.snapshot("metaserver")
    site.put_files("files", 50)
    durable = (site.folder / "metaserver/check.durable").read_text()
    kept = site.folder / site.chunkservers[0] / "check.durable"
    assert holds_within(WITHIN, lambda: kept.exists() and kept.read_text() >= durable)
    site.stop(*site.servers)
    site.put_back(older)
    for _ in range(3):  # each start raises the old copy's transaction numbers, yet it must still be detected
        site.start(*site.servers)
        assert holds_within(WITHIN, lambda: "it is an older copy" in site.shoal("health").stdout)
        site.stop(*site.servers)


def alone_it_catches_up_in_numbers(site: CheckedSite) -> None:
    """An old copy of the metadata must be detected even if its counters have caught up with the real metadata's.

    The copy is started as often as the real one was, and executes more transactions before a chunkserver connects.
    """
    site.stop("metaserver")
    older = site.snapshot("metaserver")
    site.start("metaserver")
    site.put_files("files", 3)
    site.restart_until_whole(site.chunkservers[0])
    site.stop(*site.servers)
    site.put_back(older)
    site.start("metaserver")
    site.expect(0, "", "mkdir", *(f"shoal:/{number}" for number in range(300)))
    site.start(*site.chunkservers)
    assert holds_within(WITHIN, lambda: "it is an older copy" in site.shoal("health").stdout)


CASES: list[Callable[[CheckedSite], None]] = [
    the_last_to_stop_comes_back_older, the_only_one_in_sync_comes_back_older,
    a_standby_and_its_etcd_come_back_two_restarts_older, a_damaged_primary_hands_over_and_copies_anew,
    an_etcd_that_was_copied_with_its_sockets_is_replaced,
    a_primary_that_is_stranded_in_its_take_over_stops, a_primary_that_is_stranded_in_its_take_over_can_be_forced,
    a_learner_has_no_vote, alone_it_tells_of_damage, alone_it_misses_its_log, alone_it_comes_back_older,
    alone_it_catches_up_in_numbers, the_last_to_stop_has_no_etcd, a_standby_finds_damage_before_it_takes_over]


def run_case(case: Callable[[CheckedSite], None]) -> None:
    with CheckedSite(1, 1 if case.__name__.startswith("alone") else 3) as site:
        case(site)


@pytest.mark.parametrize("case", CASES)  # type: ignore[untyped-decorator]
def test(case: object, outcomes: dict[object, Future[None]]) -> None:
    outcomes[case].result()
