"""Compares 4+2 erasure coding with three copies, on six chunkservers. Each round has a new cluster without rate limits.

Reads use a new mount, after the servers' files were dropped from the page cache.

  space          growth of the chunkservers' directories, by du, for each byte of the file
  seq_read       one reader of 1 MiB at a time
  rand_read_4k   four readers, with O_DIRECT
  degraded_read  seq_read with one server dead, compared with copies while all servers are alive
  coding         MiB of the file coded per second, from the start of the command, compared with making a fourth copy
  rebuilding     MiB of a dead server's parts rebuilt per second on a new server, compared with making a fourth copy
  first_write    writing and syncing 4 KiB in a coded chunk, compared with the time to copy one chunk

With --seaweedfs (needs root), SeaweedFS is measured too, on six volume servers. It supports only the code 10+4.
"""
import argparse
import json
import os
import signal
import statistics
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from bench_cluster import BenchCluster, Build, builds_of, declare_builds, running, set_line
from bench_parts import Failed, call, fio_jobs, forget, in_turn, need_root, positive, save_json, scratch, wait_for
from peer_clusters import SeaweedFS

MIB, CHUNK_MIB, SERVERS, PASSES = 1 << 20, 64, 6, 4
ROWS = {"space": "x", "seq_read": "MiB/s", "rand_read_4k": "io/s", "degraded_read": "MiB/s", "coding": "MiB/s",
        "rebuilding": "MiB/s", "first_write": "ms"}
Figures = dict[str, float]  # the result of each measurement, by its name in ROWS


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--quick", action="store_true", help="files of 12 chunks instead of 36")
    parser.add_argument("--chunks", type=positive, help="size of the files, in chunks of 64 MiB")
    parser.add_argument("--rounds", type=positive, default=2)
    parser.add_argument("--seaweedfs", metavar="DIR", help="where weed is")
    parser.add_argument("--json", metavar="FILE")


def fill(folder: Path, mib: int) -> None:
    folder.mkdir()
    fio_jobs(folder, 1, mib, "--filename=file", "--rw=write", "--bs=1M", "--refill_buffers", "--end_fsync=1",
             "--fallocate=none")


def used_mib(paths: Iterable[Path]) -> float:
    return int(call("du", "-sck", *paths).split()[-2]) / 1024


def read_rate(row: str, folder: Path, mib: int) -> float:
    if row == "rand_read_4k":
        return fio_jobs(folder, 4, mib, "--filename=file", "--rw=randread", "--bs=4k", "--direct=1", "--runtime=2")[1]
    return fio_jobs(folder, 1, mib, "--filename=file", "--rw=read", "--bs=1M")[0]


class Round:
    def __init__(self, cluster: BenchCluster, chunks: int) -> None:
        self.cluster, self.chunks, self.mib = cluster, chunks, chunks * CHUNK_MIB
        self.coded: Figures = {}
        self.copies: Figures = {}

    def shoal(self, *words: object) -> str:
        return call(self.cluster.build.shoal, *words, "--config", self.cluster.folder / "shoal.conf")

    def files(self) -> list[Path]:
        return list(self.cluster.folder.glob("chunkserver-*/chunks/*/*"))

    def await_files(self, per_chunk: int) -> None:
        wait_for("old replicas to be deleted", lambda: len(self.files()) == per_chunk * self.chunks, 120)

    def has(self, name: str, count: int, kind: str) -> bool:
        chunks = json.loads(self.shoal("stat", f"shoal:/{name}/file", "--json"))["chunks"]
        return all(sum(piece["live"] for piece in chunk.get(kind, [])) == count for chunk in chunks)

    def busy(self, command: list[object], done: Callable[[], bool]) -> tuple[float, float]:
        """Runs `command` and waits until done(). Returns the seconds from its start until an unfinished file was first
        seen, and last seen, in a chunkserver's tmp directory.

        It watches those directories because polling the metaserver with done() would cost processor time.
        """
        folders = list(self.cluster.folder.glob("chunkserver-*/tmp"))
        os.sync()
        begin, seen = time.monotonic(), []
        asked = 0.0
        self.shoal(*command)
        while (now := time.monotonic() - begin) < 900:
            if any(name != "probe" for folder in folders for name in os.listdir(folder)):
                seen.append(asked := now)
            elif now - asked > 0.5:
                asked = now
                if not done():
                    continue
                if len(seen) < 2:
                    raise Failed(f"'{command[0]}' was too quick to be measured: give more --chunks")
                return seen[0], seen[-1]
            time.sleep(0.005)
        raise Failed(f"'{command[0]}' did not finish:\n{self.shoal('policy', 'show')}")

    def read(self, row: str, name: str) -> float:
        forget(self.files())
        with self.cluster.another_mount(self.cluster.folder.parent / "reader") as mount:
            return read_rate(row, mount / name, self.mib)

    def code(self) -> None:
        folder = self.cluster.folder
        empty = used_mib(folder.glob("chunkserver-*"))
        fill(self.cluster.mnt / "coded", self.mib)
        self.shoal("sync", self.cluster.mnt)
        self.copies["space"] = (used_mib(folder.glob("chunkserver-*")) - empty) / self.mib
        self.shoal("policy", "set", "shoal:/coded", "--code", "4+2", "--after", "1d", "--recursive", "--wait")
        forget(self.files())
        _, last = self.busy(["policy", "apply", "shoal:/coded"], lambda: self.has("coded", SERVERS, "parts"))
        self.coded["coding"] = self.mib / last
        self.await_files(SERVERS)
        self.coded["space"] = (used_mib(folder.glob("chunkserver-*")) - empty) / self.mib

    def compare_with_copies(self) -> None:
        fill(self.cluster.mnt / "copies", self.mib)
        for row in ("seq_read", "rand_read_4k"):
            # Take the median of several passes, since a single pass can be off by half.
            turns = [{name: self.read(row, name) for name in in_turn(["coded", "copies"], i)} for i in range(PASSES)]
            self.coded[row] = statistics.median(turn["coded"] for turn in turns)
            self.copies[row] = statistics.median(turn["copies"] for turn in turns)
        forget(self.files())
        first, last = self.busy(["replicas", "set", 4, "shoal:/copies/file"], lambda: self.has("copies", 4, "replicas"))
        rate = self.mib / (last - first)
        self.copies.update(coding=rate, rebuilding=rate, first_write=1000 * CHUNK_MIB / rate,
                           degraded_read=self.copies["seq_read"])
        self.shoal("rm", "shoal:/copies/file")
        self.await_files(SERVERS)

    def lose_server(self) -> None:
        """Kills a chunkserver, and measures degraded reads and rebuilding.

        It picks a server with an average number of data parts, since losing parity parts does not slow readers.
        """
        chunks = json.loads(self.shoal("stat", "shoal:/coded/file", "--json"))["chunks"]
        holders = [part["name"] for chunk in chunks for part in chunk["parts"] if part["part"] <= 4]
        victim = min(holders, key=lambda name: abs(holders.count(name) - len(holders) / SERVERS))
        self.cluster.dev("add-chunkserver")
        os.kill(self.cluster.parts()[victim]["pid"], signal.SIGKILL)
        wait_for("the server's death", lambda: self.has("coded", SERVERS - 1, "parts"))
        self.coded["degraded_read"] = statistics.median(self.read("seq_read", "coded") for _ in range(PASSES))
        forget(self.files())
        first, last = self.busy(["remove", victim, "--force"], lambda: self.has("coded", SERVERS, "parts"))
        self.coded["rebuilding"] = self.mib / 4 / (last - first)

    def thaw(self) -> None:
        forget(self.files())
        times = []
        with open(self.cluster.mnt / "coded/file", "r+b", buffering=0) as file:
            for chunk in range(min(5, self.chunks)):
                begin = time.monotonic()
                os.pwrite(file.fileno(), os.urandom(4096), chunk * CHUNK_MIB * MIB)
                os.fsync(file)
                times.append(time.monotonic() - begin)
        self.coded["first_write"] = 1000 * statistics.median(times)


def shoal_round(build: Build, chunks: int) -> dict[str, Figures]:
    with scratch() as own, running(build, own / "cluster", servers=SERVERS) as cluster:
        cluster.dev("stop")
        for setting in ("copy-rate=0", "grace=1h"):
            set_line(cluster.folder / "etc/metaserver.conf", setting)
        cluster.dev("start")
        one = Round(cluster, chunks)
        one.shoal("rebalance", "set", "--rate", "100GiB/s", "--threshold", 50)
        one.code()
        one.compare_with_copies()
        one.lose_server()
        one.thaw()
        return {"4+2": one.coded, "3 copies": one.copies}


def seaweedfs_round(programs: str, mib: int) -> dict[str, Figures]:
    with scratch() as own, ExitStack() as stack:
        peer = SeaweedFS(programs, own, stack)
        peer.start(range(1, SERVERS + 1))

        def shards(server: str = "volume?") -> list[Path]:
            return list(own.glob(f"{server}/*.ec[0-9][0-9]"))

        def seconds_of(command: str) -> float:
            """Runs a `weed shell` command, and returns the seconds from its first new shard until all is synced.

            The time before that shard is left out, as the shell may wait long for its lock. The sync is included
            because Shoal syncs too.
            """
            before = shards()
            forget([*own.glob("volume?/*.dat"), *before])
            with ThreadPoolExecutor() as pool:
                shell = pool.submit(peer.shell, command)
                while len(shards()) == len(before) and not shell.done():
                    time.sleep(0.005)
                begin = time.monotonic()
                shell.result()
            os.sync()
            return time.monotonic() - begin

        def read(row: str) -> float:
            peer.remount()
            forget(shards())
            return read_rate(row, peer.mount / "coded", mib)

        fill(peer.mount / "coded", mib)
        time.sleep(7)  # wait until SeaweedFS's master knows the volumes' sizes, which it learns every five seconds
        figures = {"coding": mib / seconds_of("ec.encode -fullPercent=0.001 -quietFor=1s")}
        if any(file.stat().st_size > MIB for file in own.glob("volume?/*.dat")):
            raise Failed("SeaweedFS has not coded all volumes")
        figures["space"] = used_mib(own.glob("volume?/*.ec*")) / mib
        figures |= {row: read(row) for row in ("seq_read", "rand_read_4k")}
        victim = sorted((f"volume{i + 1}" for i in range(SERVERS)), key=lambda name: len(shards(name)))[SERVERS // 2]
        wanted = len(shards()) + len(shards(victim))
        peer.end(victim)
        try:
            figures["degraded_read"] = read("seq_read")
            seconds = seconds_of("ec.rebuild -apply")
            if len(shards()) < wanted:
                raise Failed("not all shards were rebuilt")
            figures["rebuilding"] = used_mib(shards(victim)) / seconds
        except Failed as error:
            print(f"SeaweedFS with a server dead: {error}")
        return {"SeaweedFS": figures}


def report(rounds: list[dict[str, Figures]]) -> None:
    others = sorted(set(rounds[0]) - {"4+2"})
    print(f"{'-- medians':22}{'4+2':>11}" + "".join(f"{name:>11}{'ratio':>7}" for name in others))
    for row, unit in ROWS.items():
        digits = 3 if row == "space" else 1
        line = f"{row:15}{unit:7}{statistics.median(one['4+2'][row] for one in rounds):11.{digits}f}"
        for name in others:
            if both := [one for one in rounds if row in one[name]]:
                line += f"{statistics.median(one[name][row] for one in both):11.{digits}f}"
                line += f"{statistics.median(one['4+2'][row] / one[name][row] for one in both):7.2f}"
        print(line)


def run(options: argparse.Namespace) -> int:
    build, *more = builds_of(options.bin)
    if more:
        raise Failed("this compares two ways of storing in one build: give one --bin")
    chunks = options.chunks or (12 if options.quick else 36)
    sides: list[Callable[[], dict[str, Figures]]] = [lambda: shoal_round(build, chunks)]
    if options.seaweedfs:
        need_root("makes a network namespace for SeaweedFS")
        sides.append(lambda: seaweedfs_round(options.seaweedfs, chunks * CHUNK_MIB))
    rounds = []
    for number in range(options.rounds):
        print(f"-- round {number + 1} of {options.rounds}, files of {chunks * CHUNK_MIB} MiB", flush=True)
        rounds.append({name: figures for side in in_turn(sides, number) for name, figures in side().items()})
    report(rounds)
    save_json(options.json, rounds)
    return 0
