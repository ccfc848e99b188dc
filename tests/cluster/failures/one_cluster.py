"""Checks that a metaserver which starts with an empty, foreign or outdated data directory does not create a second file
system or serve the wrong one, and that clients stay with their own cluster."""
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
import unittest
import urllib.request
from typing import Any

from support.dev_cluster import Cluster, free_address
from support.environment import PROGRAMS
from support.relay import Relay
from support.wait import await_that

PATIENCE = 60
WAYS_OUT = ("mount it", "shoal meta restore", "shoal meta init --dir")
Ended = subprocess.CompletedProcess[str]


def run(program: str, *words: object) -> Ended:
    return subprocess.run([str(PROGRAMS / program), *map(str, words)], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, timeout=2 * PATIENCE, check=False)


class Case(unittest.TestCase):
    """Starts a cluster with `shoal dev start` and stores one file, /kept. The tests then stop and start its servers."""
    metaservers = 1

    def setUp(self) -> None:
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.dir = self.top / "dev"
        self.dev = Cluster(PROGRAMS, self.dir, self.metaservers, 1)
        self.data, self.key = self.dir / "metaserver", self.dir / "cluster.key"
        self.addCleanup(run, "shoal", "dev", "wipe", "--force", "--dir", self.dir)
        self.start_all("--metaservers", self.metaservers, "--chunkservers", 1)
        self.says(self.shoal("cp", __file__, "shoal:/kept"), 0)
        self.says(self.shoal("sync"), 0)
        self.cluster = self.json("status")["cluster"]

    def says(self, ended: Ended, code: int, *parts: str) -> str:
        self.assertEqual(ended.returncode, code, ended.stdout)
        for part in parts:
            self.assertIn(part, ended.stdout)
        return ended.stdout

    def shoal(self, *words: object) -> Ended:
        return run("shoal", *words, "--config", self.dir / "shoal.conf")

    def json(self, *words: object) -> Any:
        return json.loads(self.shoal(*words, "--json").stdout)

    def type_in(self, said: str, verb: str) -> None:
        """Runs the `shoal meta VERB --dir ...` command that the message `said` suggests, and expects it to succeed."""
        found = re.search(rf"shoal meta {verb} --dir [^\s,)]+", said)
        assert found, said
        self.says(run(*shlex.split(found[0])), 0)

    def start_all(self, *words: object) -> None:
        self.says(run("shoal", "dev", "start", "--no-mount", "--dir", self.dir, *words), 0)

    def config(self, name: str) -> pathlib.Path:
        return self.dir / f"etc/{name}.conf"

    def address(self, name: str = "metaserver") -> str:
        return self.dev.setting(name, "listen")

    def start(self, name: str = "metaserver", *words: object) -> Ended:
        return self.dev.try_start(name, *words)

    def take_disk(self) -> None:
        self.dev.stop("metaserver")
        self.data.rename(self.top / "disk")

    def put_disk_back(self) -> None:
        self.dev.stop("metaserver")
        shutil.rmtree(self.data, ignore_errors=True)
        (self.top / "disk").rename(self.data)

    def lose_marks(self) -> None:
        for mark in self.dir.glob("*.mark"):
            mark.unlink()

    def start_twin(self, address: str, *words: object) -> str:
        """Starts the metaserver of a second cluster that has the same key, at `address`. Returns that cluster's
        UUID."""
        home = pathlib.Path(tempfile.mkdtemp(dir=self.top))
        key = shutil.copy(self.key, home)
        run("shoal", "meta", "init", "--dir", home / "data")
        self.addCleanup(self.dev.stop, "twin")
        self.says(run("shoal-metaserver", "--daemon", "--data", home / "data", "--key", key, "--listen", address,
                      "--http", "none", "--pid-file", self.dir / "run/twin.pid", "--log-file",
                      self.dir / "log/twin.log", *words), 0)
        return str(self.json("status", "--meta", address)["cluster"])

    def expect_kept(self) -> None:
        self.assertEqual(self.json("status")["cluster"], self.cluster)
        self.assertEqual(self.shoal("cat", "shoal:/kept").stdout, pathlib.Path(__file__).read_text())


class Clients(Case):
    def mount_meets_twin(self, *words: object) -> None:
        mount = self.top / "mnt"
        mount.mkdir()
        self.says(self.shoal("mount", "--log-file", self.dir / "log/own.log", mount), 0)
        self.addCleanup(run, "shoal", "umount", "--force", mount)
        # Stop the chunkserver, or it would make a second metaserver with the same cluster UUID refuse all clients.
        self.dev.stop("chunkserver-1")
        self.dev.stop("metaserver")
        self.start_twin(self.address(), *words)
        writer = subprocess.Popen(["sh", "-c", f"echo new >{mount}/new && sync {mount}/new"])
        self.addCleanup(writer.kill)
        await_that("the mount meets the twin",
                   lambda: "is not used" in self.dev.log("own") or self.shoal("ls", "shoal:/").stdout)
        self.assertEqual(self.shoal("ls", "shoal:/").stdout, "")
        self.dev.stop("twin")
        self.start_all()
        self.assertEqual(writer.wait(PATIENCE), 0)
        self.assertEqual(self.shoal("cat", "shoal:/new").stdout, "new\n")
        self.expect_kept()

    def test_a_mount_waits_for_its_own_cluster(self) -> None:
        self.mount_meets_twin()

    def test_a_mount_refuses_a_new_file_system_with_its_uuid(self) -> None:
        self.mount_meets_twin("--cluster", self.cluster)

    def test_a_command_that_connects_again_keeps_its_cluster(self) -> None:
        url = start_web(self)
        self.dev.stop("metaserver")
        self.start_twin(self.address())
        for page in ("api/events", "api/status"):
            with self.assertRaisesRegex(OSError, "503"):
                fetch(url + page)
        await_that("health names the chunkserver", lambda: "OTHER_CLUSTER" in self.shoal("health").stdout)

    def test_two_clusters_with_one_key_are_refused_and_named(self) -> None:
        other = free_address()
        twin = self.start_twin(other)
        (self.top / "mnt").mkdir()
        self.addCleanup(run, "shoal", "umount", "--force", self.top / "mnt")
        for words in (["status"], ["mkdir", "shoal:/d"], ["meta", "standby", "status"], ["mount", self.top / "mnt"]):
            for meta in (f"{other},{self.address()}", f"{self.address()},{other}"):
                ended = self.shoal(*words, "--meta", meta)
                self.assertNotEqual(ended.returncode, 0, (words, ended.stdout))
                self.says(ended, ended.returncode, twin, self.cluster, other, self.address())
        self.says(self.shoal("ls", "shoal:/", "--meta", f"{free_address()},{self.address()}"), 0, "kept")


class Alone(Case):
    def test_its_mark_keeps_it_from_starting_anew_until_it_is_told_to(self) -> None:
        self.dev.stop("chunkserver-1")
        self.take_disk()
        self.says(self.start("metaserver", "--data", self.top / "typo"), 1, self.cluster, *WAYS_OUT)
        self.type_in(self.says(self.start(), 1, self.cluster, *WAYS_OUT), "init")
        self.says(self.start(), 0)
        self.assertNotEqual(self.json("status")["cluster"], self.cluster)
        self.says(self.start("chunkserver-1"), 1, "belongs to cluster")
        self.says(self.shoal("ls", "shoal:/"), 0)
        # `meta init` allows only one start with an empty directory, so a second one must be refused. The original disk
        # must be refused too, until `meta adopt`, because the metaserver now belongs to the new cluster.
        self.dev.stop("metaserver")
        shutil.rmtree(self.data)
        self.says(self.start(), 1, *WAYS_OUT)
        self.put_disk_back()
        self.type_in(self.says(self.start(), 1, self.cluster, "Mount the right disk"), "adopt")
        self.start_all()
        self.expect_kept()

    def test_a_chunkserver_tells_of_the_file_system_and_a_backup_brings_it_back(self) -> None:
        self.says(self.shoal("meta", "backup", self.top / "backup"), 0)
        self.take_disk()
        self.lose_marks()
        self.says(self.start(), 1, "chunkserver-1", self.cluster, *WAYS_OUT)
        self.dev.stop("chunkserver-1")
        self.says(self.start(), 1, self.cluster, *WAYS_OUT)
        self.says(run("shoal", "meta", "restore", self.top / "backup", "--to", self.data, "--move-aside"), 0)
        self.start_all()
        self.expect_kept()

    def test_it_stops_when_a_chunkserver_comes_late(self) -> None:
        self.dev.stop("chunkserver-1")
        self.take_disk()
        self.lose_marks()
        self.says(self.start(), 0)  # with no trace of the old cluster left, this looks like a first start
        self.start("chunkserver-1")
        await_that("the metaserver ends", lambda: not self.dev.pid("metaserver"))
        self.dev.stop("chunkserver-1")
        self.says(self.start(), 1, "chunkserver-1", self.cluster, "mount it", "shoal meta restore", "shoal meta adopt")
        self.put_disk_back()
        self.start_all()
        self.expect_kept()

    def test_an_init_that_was_forgotten_under_the_disk_counts_for_nothing(self) -> None:
        self.take_disk()
        self.says(run("shoal", "meta", "init", "--dir", self.data), 0)
        self.data.rename(self.top / "mount-point")
        self.put_disk_back()
        self.says(self.start(), 0)
        self.take_disk()
        (self.top / "mount-point").rename(self.data)
        self.says(self.start(), 1, self.cluster, *WAYS_OUT)

    def test_commands_leave_the_files_of_others_alone(self) -> None:
        for name in ("db.sqlite", "events.csv", "checkpoints"):
            folder = pathlib.Path(tempfile.mkdtemp(dir=self.top))
            (folder / name).touch()
            for verb in ("init", "set-aside"):
                self.says(run("shoal", "meta", verb, "--dir", folder), 1, name, "nothing was changed")
            self.assertEqual(os.listdir(folder), [name])

    def test_whom_a_first_start_waits_for(self) -> None:
        self.dev.stop("chunkserver-1")
        self.take_disk()
        self.lose_marks()
        # An address of this machine on which nothing listens. It must not be a loopback address, because a first start
        # does not wait for a metaserver at one of those.
        silent = free_address().replace("127.0.0.1", "0.0.0.0")
        (self.dir / "client.conf").write_text(f"key = {self.key}\nmeta = {silent}\n")
        self.says(self.start(), 1, silent, *WAYS_OUT)
        (self.dir / "client.conf").write_text(f"key = another.key\nmeta = {silent}\n")
        self.says(self.start(), 0)

    def test_remains_tell_of_a_file_system(self) -> None:
        self.dev.stop("chunkserver-1", "metaserver")
        self.lose_marks()
        for path in self.data.rglob("*"):
            if path.is_file() and path.name != "lock":
                path.unlink()
        self.says(self.start(), 1, "is left", *WAYS_OUT)

    def test_it_ends_when_its_directory_goes(self) -> None:
        self.data.rename(self.top / "disk")
        await_that("the metaserver ends", lambda: not self.dev.pid("metaserver"))
        self.assertIn("put it back", self.dev.log("metaserver"))
        self.put_disk_back()
        self.start_all()
        self.expect_kept()

    def test_of_those_that_a_new_key_names_the_first_makes_the_file_system(self) -> None:
        self.dev.stop("chunkserver-1")
        self.take_disk()
        self.key.unlink()
        first, second = self.address(), free_address()
        self.says(run("shoal", "key", "create", self.key), 0)
        with self.key.open("a") as key:
            key.write(f"meta = {first}, {second}\n")
        as_second = ("metaserver", "--listen", second, "--data", self.top / "second", "--http", "none", "--pid-file",
                     self.dir / "run/second.pid")
        self.addCleanup(self.dev.stop, "second")
        self.says(self.start(*as_second), 1, first, *WAYS_OUT)
        self.says(self.start(), 0)
        self.says(self.start(*as_second), 1, "shoal meta standby enable")


class Three(Case):
    metaservers = 3
    others = ("metaserver-2", "metaserver-3")

    def await_three(self) -> None:
        def are_whole() -> bool:
            said = self.shoal("meta", "standby", "status").stdout
            # "any one may fail" is printed even with only one standby in sync, so count them too.
            return "any one may fail" in said and said.count(" in sync ") == 2

        await_that("all are in sync", are_whole)

    def test_an_empty_directory_joins_the_others(self) -> None:
        self.take_disk()
        self.says(run("shoal", "meta", "init", "--dir", self.data), 0)  # ignored while the other metaservers run
        self.says(self.start(), 0)  # it finds the others in its .mark file, outside the data directory
        self.await_three()
        self.expect_kept()
        self.dev.stop("metaserver")
        shutil.rmtree(self.data)
        self.lose_marks()
        with self.key.open("a") as key:
            key.write(f"meta = {self.address()}, {', '.join(map(self.address, self.others))}\n")
        self.says(self.start(), 0)  # it finds the other metaservers through the key file
        self.await_three()
        self.expect_kept()

    def test_to_one_and_back_to_three(self) -> None:
        self.says(self.shoal("meta", "standby", "disable"), 0)
        self.dev.stop("metaserver", how=signal.SIGKILL)
        shutil.copytree(self.data, self.top / "disk")
        self.says(self.start("metaserver", "--join", self.address("metaserver-2")), 0)
        self.expect_kept()
        await_that("the standbys end", lambda: not any(map(self.dev.pid, self.others)))
        self.assertFalse((self.dir / "etcd-2/etcd.json").exists())
        for name in self.others:  # exit status 2 keeps systemd from restarting them (RestartPreventExitStatus)
            self.type_in(self.says(run("shoal-metaserver", "--config", self.config(name)), 2), "set-aside")
        self.start_all()
        # A copy of the data directory from when the metaserver had no standbys must be refused. Otherwise it would
        # serve as a second primary.
        self.await_three()
        self.says(self.shoal("meta", "switch-to", "metaserver-2"), 0)
        self.put_disk_back()
        for name in self.others:
            os.kill(self.dev.pid(name), signal.SIGSTOP)
        self.says(self.start(), 1, "from before")
        # An old image of the whole machine also lacks the .mark file, which is kept outside the data directory and
        # would give the copy away. That metaserver may start while the others are stopped, but must exit once they
        # answer.
        self.lose_marks()
        named = ("--meta", ",".join(map(self.address, ("metaserver", *self.others))))
        self.says(self.start("metaserver", *named), 0)
        for name in self.others:
            os.kill(self.dev.pid(name), signal.SIGCONT)
        await_that("the copy gives way", lambda: not self.dev.pid("metaserver"))
        self.says(self.start(), 1, "from before")
        self.lose_marks()
        self.says(self.start("metaserver", *named), 1, "from before", "the primary is at")
        # The outdated metaserver starts, since it has no address of the others. Clients must still find the real
        # primary.
        self.says(self.start(), 0)
        self.says(self.shoal("meta", "switch-to", self.json("meta", "standby", "status")["primary"]), 0)
        self.dev.stop("metaserver")
        self.type_in(self.says(self.start("metaserver", *named), 1), "set-aside")
        self.assertTrue(list(self.data.glob(".before-*/db/CURRENT")))

    def go_back_to_before_the_standbys(self) -> None:
        """Kills the metaservers and the chunkserver. Then gives the first metaserver a copy of its data directory from
        when it had no standbys, and deletes the .mark files, which record the cluster's members and would give the copy
        away."""
        self.says(self.shoal("meta", "standby", "disable"), 0)
        await_that("the standbys end", lambda: not any(map(self.dev.pid, self.others)))
        self.dev.stop("metaserver")
        shutil.copytree(self.data, self.top / "disk")
        for name in self.others:
            self.says(run("shoal", "meta", "set-aside", "--dir", self.dir / name), 0)
        self.start_all()
        self.await_three()
        self.says(self.shoal("meta", "switch-to", "metaserver-2"), 0)
        self.await_three()
        self.dev.stop("chunkserver-1", "metaserver", *self.others, how=signal.SIGKILL)
        self.put_disk_back()
        self.lose_marks()

    def test_an_old_copy_asks_until_a_member_answers(self) -> None:
        self.go_back_to_before_the_standbys()
        way = Relay()
        self.addCleanup(way.listener.close)
        self.says(self.start("metaserver", "--meta", way.address), 0)
        self.dev.start(*self.others)
        # Each of the two other metaservers connects to the outdated one only once. Six more refused connections show
        # that the outdated one keeps asking by itself.
        before = way.refused
        await_that("the copy asks again and again", lambda: way.refused >= before + 6)
        way.port = int(self.address("metaserver-3").rpartition(":")[2])
        await_that("the copy gives way", lambda: not self.dev.pid("metaserver"))

    def test_a_machine_from_before_the_standbys_boots_first(self) -> None:
        self.go_back_to_before_the_standbys()
        # Roll the chunkserver back too: it forgets the last durable metadata transaction.
        (self.dir / "chunkserver-1/check.durable").unlink()
        for _ in range(9):  # each restart skips transaction numbers, until they exceed the real cluster's
            self.dev.stop("metaserver")
            self.says(self.start("metaserver", "--meta", self.address("metaserver-3")), 0)
        self.says(self.start("chunkserver-1"), 0)
        await_that("the chunkserver follows the copy", (self.dir / "chunkserver-1/check.durable").exists)
        self.dev.stop("chunkserver-1")
        self.dev.start(*self.others)
        await_that("the copy gives way", lambda: not self.dev.pid("metaserver"))
        self.says(self.start("chunkserver-1"), 0)
        self.expect_kept()
        self.says(self.shoal("mkdir", "shoal:/writable"), 0)

    def test_the_page_its_events_and_charts_outlast_take_overs(self) -> None:
        url = start_web(self, "--meta", self.address())
        self.says(self.shoal("rack", "chunkserver-1", "before"), 0)
        await_that("there are two samples", lambda: len(fetch(url + "api/history")["samples"]) >= 2)
        events, sample = fetch(url + "api/events")["events"], fetch(url + "api/history")["samples"][0]
        self.assertIn("before", json.dumps(events))

        def expect_all() -> None:
            self.assertEqual(fetch(url + "api/history")["samples"][0], sample)
            self.assertGreaterEqual(fetch(url + "api/history/day")["samples"][0]["window_seconds"], 5)
            self.assertEqual(fetch(url + "api/events")["events"][:len(events)], events)

        self.dev.stop("metaserver", how=signal.SIGKILL)
        await_that("the page tells of the take-over", lambda: fetch(url + "api/events")["events"] != events)
        expect_all()
        self.says(self.start(), 0)
        self.await_three()
        events = fetch(url + "api/events")["events"]
        await_that("the standby has the events",  # a standby may be in sync before it has the events
                   lambda: any(events[-1]["text"].encode() in file.read_bytes() for file in self.data.glob("events")))
        self.says(self.shoal("meta", "switch-to", "metaserver"), 0)
        await_that("the page tells of the switch", lambda: "metaserver has taken over" in
                   json.dumps(fetch(url + "api/events")["events"][len(events):]))
        expect_all()


def start_web(case: Case, *words: str) -> str:
    web = case.enterContext(subprocess.Popen(
        [str(PROGRAMS / "shoal"), "web", "--json", "--port", "0", "--config", str(case.dir / "shoal.conf"), *words],
        stdout=subprocess.PIPE))
    case.addCleanup(web.kill)
    assert web.stdout
    return str(json.loads(web.stdout.readline())["url"])


def fetch(url: str) -> Any:
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=PATIENCE) as answer:
        return json.load(answer)
