#!/usr/bin/env python3
"""Old copies and damage under metaservers, and what operators are told: metadata_faults.py PROGRAMS [TEST...]

PROGRAMS is the folder with shoal and the servers. The matrix asks only that nothing is lost; these tests also say how
the cluster gets well. They use the etcd that PATH has first, and need no root.
"""
import concurrent.futures
import contextlib
import fcntl
import filecmp
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable, Iterator

from harm import copy

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from dev_cluster import Cluster, etcd_of, holds_within  # noqa: E402

WITHIN = 60  # seconds


class Site(Cluster):
    """A cluster, and a local copy of what was written to it."""

    def put(self, name: str, count: int) -> None:
        local = self.folder.parent / "written" / name
        local.mkdir(parents=True)
        for number in range(count):
            (local / f"file-{number}").write_text(f"{name} {number}")
        self.expect(0, "", "cp", "-r", str(local), f"shoal:/{name}")

    def expect(self, status: int, text: str, *words: str) -> None:
        done = self.shoal(*words)
        assert done.returncode == status and text in done.stdout, f"{words}: exit {done.returncode}: {done.stdout}"

    def expect_all_files(self) -> None:
        for local in (self.folder.parent / "written").iterdir():
            with tempfile.TemporaryDirectory(dir=self.folder.parent) as back:
                self.expect(0, "", "cp", "-r", f"shoal:/{local.name}", f"{back}/copy")
                names = os.listdir(local)
                assert len(filecmp.cmpfiles(local, f"{back}/copy", names, shallow=False)[0]) == len(names)

    def expect_whole(self) -> None:
        assert holds_within(WITHIN, self.is_whole), self.shoal("status").stdout

    def restart(self, server: str) -> None:
        self.stop(server)
        self.start(server)
        self.expect_whole()

    def snapshot(self, server: str) -> pathlib.Path:
        with self.frozen(server):
            copy(self.folder / server, self.folder.parent / server)
        return self.folder.parent / server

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


@contextlib.contextmanager
def site_of(programs: pathlib.Path, metaservers: int) -> Iterator[Site]:
    with tempfile.TemporaryDirectory(prefix="shoal-") as folder:
        site = Site(programs, pathlib.Path(folder, "cluster"), metaservers, 1)
        try:
            site.create()
            yield site
        except AssertionError:
            for name in site.metaservers:
                print(f"--- {name}", *site.log(name).splitlines()[-25:], sep="\n")
            raise
        finally:
            site.stop(*site.servers, how=signal.SIGKILL)


def the_last_to_stop_has_no_etcd(site: Site) -> None:
    last = site.metaservers[2]
    site.put("first", 10)
    site.stop_in_turn(last)
    site.stop(*site.etcds)
    shutil.rmtree(site.folder / etcd_of(last))
    site.start(*(name for name in site.etcds + site.metaservers if name != etcd_of(last)))
    assert holds_within(WITHIN, lambda: site.standbys().get("primary")), "nobody serves"
    site.expect_all_files()


def a_standby_finds_damage_before_it_takes_over(site: Site) -> None:
    victim = site.metaservers[1]
    site.put("first", 100)
    site.restart(victim)  # LevelDB writes a table
    site.stop(victim)
    site.flip_bits(victim)
    site.start(victim)
    site.expect_whole()
    assert "is damaged" in site.log(victim), "it is said to be in sync, with a damaged table"
    site.restart(victim)
    logged = len(site.log(victim))
    site.flip_bits(victim)
    assert holds_within(WITHIN, lambda: "the metadata is copied" in site.log(victim)[logged:]), "the damage stays"
    site.expect_whole()
    site.expect(0, "", "meta", "switch-to", victim)
    site.expect_all_files()


def the_last_to_stop_comes_back_older(site: Site) -> None:
    last = site.metaservers[2]
    older = site.snapshot(last)
    site.put("first", 100)
    site.stop_in_turn(last)
    site.put_back(older)
    site.start(*site.metaservers)
    site.expect_whole()
    site.expect_all_files()
    site.put("second", 20)
    site.stop_in_turn(last)
    for log in [*(site.folder / last).glob("standby/log.*"), *(site.folder / last).glob("db/*.log")]:
        os.truncate(log, log.stat().st_size // 2)
    site.start(*site.metaservers)
    site.expect_whole()
    site.expect_all_files()


def the_only_one_in_sync_comes_back_older(site: Site) -> None:
    last = site.standbys()["primary"]
    first, second = (name for name in site.metaservers if name != last)
    older = site.snapshot(last)
    site.put("files", 20)
    site.stop(*site.chunkservers)
    # Of two members one may leave, so that the record names the other alone.
    site.expect(0, "Removed", "meta", "standby", "remove", first)
    assert holds_within(WITHIN, lambda: site.standbys().get("etcd_problem") == "" and not site.pid(first))
    site.stop(second)
    site.stop(last)
    site.put_back(older)
    site.start(last, second, *site.chunkservers)
    site.expect_all_files()


def a_standby_and_its_etcd_come_back_two_restarts_older(site: Site) -> None:
    standby = next(name for name in site.metaservers if name != site.standbys()["primary"])
    older = [site.snapshot(standby), site.snapshot(etcd_of(standby))]
    for name in ("first", "second"):
        site.put(name, 10)
        site.restart(standby)
    site.stop(standby, etcd_of(standby))
    for snapshot in older:
        site.put_back(snapshot)
    site.start(etcd_of(standby), standby)
    site.expect_whole()
    site.expect(0, "is the primary", "meta", "switch-to", standby)
    site.expect_all_files()


def an_etcd_that_was_copied_with_its_sockets_is_replaced(site: Site) -> None:
    etcd = site.folder / "etcd-2"
    site.stop("etcd-2")
    with site.frozen("metaserver-2"):  # else it finds its sockets missing, and makes them anew
        before = etcd.rename(site.folder.parent / "etcd-before")
        copy(before, etcd)
        shutil.rmtree(etcd / "data")
    assert holds_within(WITHIN, lambda: not site.is_well())
    site.start("etcd-2")
    site.expect_whole()


def a_damaged_primary_hands_over_and_copies_anew(site: Site) -> None:
    victim = site.metaservers[1]
    site.put("files", 400)
    site.restart(victim)  # LevelDB writes a table
    site.expect(0, "is the primary", "meta", "switch-to", victim)
    site.expect_whole()
    site.flip_bits(victim)
    site.expect_all_files()
    assert holds_within(WITHIN, lambda: f"the metadata of {victim} is damaged" in site.shoal("events").stdout)
    site.expect_whole()
    site.expect(0, "is the primary", "meta", "switch-to", victim)
    site.expect_all_files()
    site.expect(0, "", "meta", "check")


def a_learner_has_no_vote(site: Site) -> None:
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


def strand_in_take_over(site: Site) -> str:
    """Returns a new primary whose first transaction waits for a standby that is gone. No etcd runs to leave it out."""
    primary = site.standbys()["primary"]
    standbys = [name for name in site.metaservers if name != primary]
    with contextlib.ExitStack() as stack:
        # A new primary reads its events before that transaction, and open(2) waits while the file is leased.
        files = {name: stack.enter_context(open(site.folder / name / "events.old", "wb")) for name in standbys}
        for file in files.values():
            fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)  # ignored, whereas SIGIO would end this process
            fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)

        def waiting() -> list[str]:
            return [name for name, file in files.items() if fcntl.fcntl(file, fcntl.F_GETLEASE) != fcntl.F_WRLCK]

        site.stop(primary)
        assert holds_within(WITHIN, waiting), "nobody takes over"
        successor = waiting()[0]
        site.stop(*site.etcds)
        site.stop(*(name for name in standbys if name != successor), how=signal.SIGKILL)
    return successor


def a_primary_that_is_stranded_in_its_take_over_stops(site: Site) -> None:
    site.put("files", 3)
    stranded = strand_in_take_over(site)
    site.stop(stranded)
    assert "shoal-metaserver stopped" in site.log(stranded)
    site.start(*site.etcds, *site.metaservers)
    site.expect_whole()
    site.expect_all_files()


def a_primary_that_is_stranded_in_its_take_over_can_be_forced(site: Site) -> None:
    site.put("files", 3)
    stranded = strand_in_take_over(site)
    force = ["meta", "standby", "force", stranded, "--others-are-gone"]
    assert holds_within(WITHIN, lambda: "shoal-etcd is not running" in site.shoal(*force).stdout)
    site.start(etcd_of(stranded))
    site.expect(0, "is the primary", *force)
    site.expect_all_files()


def alone_it_tells_of_damage(site: Site) -> None:
    site.put("files", 400)
    site.restart("metaserver")
    site.flip_bits("metaserver")
    site.expect(1, "", "cp", "-r", "shoal:/files", str(site.folder.parent / "back"))
    site.expect(1, "METADATA_DAMAGED", "health")


def alone_it_misses_its_log(site: Site) -> None:
    site.put("files", 10)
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


def alone_it_comes_back_older(site: Site) -> None:
    older = site.snapshot("metaserver")
    site.put("files", 50)
    durable = (site.folder / "metaserver/check.durable").read_text()
    kept = site.folder / site.chunkservers[0] / "check.durable"
    assert holds_within(WITHIN, lambda: kept.exists() and kept.read_text() >= durable)
    site.stop(*site.servers)
    site.put_back(older)
    for _ in range(3):  # each start raises its transaction numbers
        site.start(*site.servers)
        assert holds_within(WITHIN, lambda: "it is an older copy" in site.shoal("health").stdout)
        site.stop(*site.servers)


def alone_it_catches_up_in_numbers(site: Site) -> None:
    """The copy is started as often as the real metadata was, and does more before a chunkserver comes."""
    site.stop("metaserver")
    older = site.snapshot("metaserver")
    site.start("metaserver")
    site.put("files", 3)
    site.restart(site.chunkservers[0])
    site.stop(*site.servers)
    site.put_back(older)
    site.start("metaserver")
    site.expect(0, "", "mkdir", *(f"shoal:/{number}" for number in range(300)))
    site.start(*site.chunkservers)
    assert holds_within(WITHIN, lambda: "it is an older copy" in site.shoal("health").stdout)


TESTS: list[Callable[[Site], None]] = [
    the_last_to_stop_comes_back_older, the_only_one_in_sync_comes_back_older,
    a_standby_and_its_etcd_come_back_two_restarts_older, a_damaged_primary_hands_over_and_copies_anew,
    an_etcd_that_was_copied_with_its_sockets_is_replaced,
    a_primary_that_is_stranded_in_its_take_over_stops, a_primary_that_is_stranded_in_its_take_over_can_be_forced,
    a_learner_has_no_vote, alone_it_tells_of_damage, alone_it_misses_its_log, alone_it_comes_back_older,
    alone_it_catches_up_in_numbers, the_last_to_stop_has_no_etcd, a_standby_finds_damage_before_it_takes_over]


def passes(programs: pathlib.Path, test: Callable[[Site], None]) -> bool:
    try:
        with site_of(programs, 1 if test.__name__.startswith("alone") else 3) as site:
            test(site)
    except AssertionError:
        print(f"{traceback.format_exc(limit=-2)}{test.__name__}: FAILED", flush=True)
        return False
    print(f"{test.__name__}: ok", flush=True)
    return True


def main() -> int:
    if not shutil.which("etcd"):
        print("this needs the package etcd-server")
        return 1
    programs = pathlib.Path(sys.argv[1]).resolve()
    chosen = [test for test in TESTS if test.__name__ in sys.argv[2:] or not sys.argv[2:]]
    with concurrent.futures.ThreadPoolExecutor(3) as pool:  # they mostly wait
        passed = sum(pool.map(lambda test: passes(programs, test), chosen))
    print(f"{passed} of {len(chosen)} passed")
    return 0 if chosen and passed == len(chosen) else 1


if __name__ == "__main__":
    sys.exit(main())
