"""Measures real metaservers against one process that simulates the chunkservers and clients of a large cluster. Needs
etcd, and the targets make_up_files and play_cluster.

Each file has one chunk of 4 KiB. While some clients write, standby metaservers join; then the primary metaserver and a
chunkserver are killed, a disk fails, a rack is drained, and a third of the files are deleted. Each line shows what one
step cost the primary.

The run fails if a live chunkserver is declared dead, a client loses its session or sees an error, one iteration of the
metaserver's main event loop takes over 50 ms of processor time, or a metaserver uses 4 GiB of memory. Each metaserver
needs 400 bytes of disk per file.
"""
import argparse
import json
import re
import shutil
import signal
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from bench_cluster import builds_of, declare_builds
from bench_parts import Failed, chosen, positive, scratch
from played_cluster import COPIES, PER_DIRECTORY, SERVERS_PER_RACK, PlayedCluster, playing
from processor_time import ProcessMeter, memory_of
from support.dev_cluster import etcd_of

LONGEST_TURN, MOST_MEMORY = 0.05, 4 << 30
KILLED, WITH_BAD_DISK, DRAINED = 15, 25, range(SERVERS_PER_RACK)
FAULTS = ["join", "takeover", "server", "disk", "drain", "delete"]
STANDSTILL = 180  # a step fails after this many seconds without progress
LOOK_EVERY = 20  # seconds between two runs of `shoal status`, which imitate an operator who is watching
HEADING = (f"{'step':<24}{'seconds':>8}{'replicas/s':>11}{'thread busy':>12}{'longest turn':>13}{'memory':>10}"
           f"{'stalls':>14}{'compacted':>11}{'longest write':>14}")
Counts = dict[str, Any]


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--files", type=positive, default=30_000_000, help="a multiple of --servers")
    parser.add_argument("--servers", type=positive, default=1000, help="at least 40, in racks of 10")
    parser.add_argument("--disks", type=positive, default=24, help="of each server")
    parser.add_argument("--clients", type=positive, default=10_000)
    parser.add_argument("--writers", type=positive, default=50, help="how many of the clients write")
    parser.add_argument("--rate", type=positive, default=100, help="synced files that they make in a second")
    parser.add_argument("--idle", type=positive, default=20, help="seconds of the steps in which nothing happens")
    parser.add_argument("--only", help="some of: " + ",".join(FAULTS) + "; takeover needs join")
    parser.add_argument("--dir", help="where the metadata goes")
    parser.add_argument("--logs", help="a directory to which the logs are copied")
    parser.add_argument("--json")


class Trial:
    def __init__(self, cluster: PlayedCluster, options: argparse.Namespace) -> None:
        self.cluster, self.options = cluster, options
        self.faults = chosen(options.only, FAULTS)
        self.rows: dict[str, dict[str, float]] = {}
        self.commands: dict[str, float] = {}
        self.most_memory = self.deleted = 0
        self.longest_write, self.looked = 0.0, time.monotonic()

    def counts(self) -> Counts:
        counts = self.cluster.tell("counts")
        self.longest_write = max(self.longest_write, counts["longest_write_ms"] / 1000)
        running = filter(None, map(self.cluster.pid, self.cluster.metaservers))
        self.most_memory = max([self.most_memory, *(memory_of(pid) for pid in running)])
        return counts

    def surplus(self, counts: Counts) -> int:
        """Returns the number of replicas on the simulated disks minus the number that the files should have."""
        return int(sum(counts["replicas"]) - COPIES * (self.options.files + counts["written"] - self.deleted))

    def count_down(self, what: str, left: Callable[[Counts], float]) -> None:
        least, since = float("inf"), time.monotonic()
        while (now := left(self.counts())) > 0:
            if time.monotonic() > self.looked + LOOK_EVERY:
                self.looked = time.monotonic()
                self.run_timed("status")
            if now < least:
                least, since = now, time.monotonic()
            elif time.monotonic() > since + STANDSTILL:
                raise Failed(f"{now:.0f} {what} for {STANDSTILL} s:\n{self.cluster.shoal('health').stdout}")
            time.sleep(0.5)

    def run_timed(self, command: str) -> None:
        """Runs a `shoal` command, records its longest duration, and appends its output to log/commands.log."""
        begin = time.monotonic()
        done = self.cluster.shoal(*command.split())
        self.commands[command] = max(self.commands.get(command, 0), time.monotonic() - begin)
        with (self.cluster.folder / "log/commands.log").open("a") as log:
            print(f"$ shoal {command}\n{done.stdout[:20_000]}", file=log)
        # For status and health, exit status 1 is only a warning.
        if done.returncode > (command.split()[0] in ("status", "health")):
            raise Failed(f"shoal {command}: {done.stdout[-600:]}")

    def metrics(self) -> dict[str, float]:
        found = re.findall(r"^shoal_metaserver_(\w+) (\S+)$", self.cluster.metrics(self.cluster.primary), re.M)
        return {name: float(value) for name, value in found}

    def step(self, name: str, work: Callable[[], int | None]) -> None:
        """Runs `work`, which returns the number of replicas it handled, and prints one line of figures.

        The figures are those of the metaserver that is primary when the step ends.
        """
        before, primary, self.longest_write = self.metrics(), self.cluster.primary, 0
        meters = {one: ProcessMeter(pid) for one in self.cluster.metaservers if (pid := self.cluster.pid(one))}
        begin = time.monotonic()
        replicas = work()
        seconds = time.monotonic() - begin
        self.counts()
        after = self.metrics()
        grown = {key: value - (before.get(key, 0) if primary == self.cluster.primary else 0) for key, value in after.items()}
        self.rows[name] = row = {
            "seconds": seconds, "replicas_per_second": (replicas or 0) / seconds,
            "busy": meters[self.cluster.primary].thread("metaserver") / seconds,
            "longest_turn": after["longest_turn_seconds"], "memory": self.most_memory,
            "stalls": grown["db_stall_seconds_count"], "stall_seconds": grown["db_stall_seconds_sum"],
            "compacted": grown["db_compaction_bytes_total"], "longest_write": self.longest_write}
        print(f"{name:<24}{seconds:8.1f}{row['replicas_per_second']:11.0f}{row['busy']:12.0%}"
              f"{row['longest_turn'] * 1000:10.0f} ms{row['memory'] / 2**20:6.0f} MiB"
              f"{row['stalls']:6.0f},{row['stall_seconds']:5.1f} s{row['compacted'] / 2**30:7.1f} GiB"
              f"{self.longest_write:12.1f} s", flush=True)

    # ---- the steps ----

    def await_inventories(self) -> int:
        self.count_down("servers have not reported", lambda counts: self.options.servers - counts["compared"])
        return int(sum(self.counts()["replicas"]))

    def open_sessions(self) -> None:
        self.cluster.tell("open")
        self.count_down("clients have no session", lambda counts: self.options.clients - counts["opened"])

    def pause(self) -> None:
        end = time.monotonic() + self.options.idle
        self.count_down("seconds are left", lambda _: end - time.monotonic())

    def write(self) -> None:
        self.cluster.tell("write", self.options.rate)
        self.pause()

    def run_commands(self) -> None:
        """Times some administrative commands. Those that change the root directory are costly, as the metaserver must
        recall its cache lease from nearly all clients.
        """
        for command in ("status", "status --json", "health", "servers", "clients", "df", "mkdir shoal:/quiet",
                        "snapshot create shoal:/quiet first", "snapshot delete shoal:/quiet first"):
            self.run_timed(command)

    def join_standbys(self) -> None:
        self.cluster.run("meta", "standby", "enable")
        for name in self.cluster.metaservers[1:]:
            self.cluster.start(name, etcd_of(name), seconds=1)
        while not (status := self.cluster.standbys()).get("survives_one_failure") or [
                one["state"] for one in status["members"]].count("in_sync") < 2:
            if not all(map(self.cluster.pid, self.cluster.metaservers)):
                raise Failed("a metaserver has ended: run again with --logs")
            self.counts()
            time.sleep(2)

    def kill_primary(self) -> int:
        """Kills the primary metaserver for good, and waits until clients and chunkservers are back at its successor."""
        resumed = self.counts()["resumed"] + self.options.clients
        self.cluster.stop(self.cluster.primary, how=signal.SIGKILL)
        self.looked = time.monotonic()
        self.count_down("clients are not back", lambda counts: resumed - counts["resumed"] - counts["lost_sessions"])
        self.cluster.primary = self.cluster.standbys()["primary"]
        return self.await_inventories()

    def heal(self, *fault: object) -> int:
        lost = -self.surplus(self.cluster.tell(*fault))
        self.count_down("replicas are missing", lambda counts: -self.surplus(counts))
        return lost

    def drain_rack(self) -> int:
        def left(counts: Counts) -> int:
            return sum(counts["replicas"][server] for server in DRAINED)

        moved = left(self.counts())
        for server in DRAINED:
            self.cluster.run("drain", f"played-{server:04}")
        self.count_down("replicas are left in the rack", left)
        return moved

    def delete_a_third(self) -> int:
        directories = range(0, self.options.files - PER_DIRECTORY + 1, 3 * PER_DIRECTORY)
        for start in range(0, len(directories), 20):
            self.cluster.run("rm", "-r", *(f"shoal:/from-{first}" for first in directories[start:start + 20]))
            self.counts()
        self.deleted = len(directories) * PER_DIRECTORY
        self.count_down("replicas are not deleted", self.surplus)
        return COPIES * self.deleted

    def settle(self) -> None:
        """Stops the writers, and waits until the simulated disks hold as many replicas as the files should have."""
        self.cluster.tell("write", 0)
        self.count_down("replicas are missing or left over", lambda counts: abs(self.surplus(counts)))
        self.pause()

    def run(self) -> None:
        print(HEADING)
        self.step("servers register", self.await_inventories)
        self.step("clients connect", self.open_sessions)
        self.step("idle", self.pause)
        self.step("writes begin", self.write)
        self.step("commands", self.run_commands)
        steps: list[tuple[str, Callable[[], int | None]]] = [
            ("two standbys join", self.join_standbys),
            ("the primary is killed", self.kill_primary),
            ("a server is killed", lambda: self.heal("kill", KILLED)),
            ("a disk fails", lambda: self.heal("fail", WITH_BAD_DISK, 0)),
            ("a rack is drained", self.drain_rack),
            ("a third is deleted", self.delete_a_third)]
        for fault, (name, work) in zip(FAULTS, steps, strict=True):
            if fault in self.faults:
                self.step(name, work)
        self.step("writes end", self.settle)
        print("longest times of commands:", ", ".join(f"{command}: {seconds:.2f} s" for command, seconds in self.commands.items()))

    def misses(self) -> list[str]:
        counts = self.counts()
        logs = "".join(log.read_text() for log in self.cluster.folder.glob("log/metaserver*.log"))
        dead = set(re.findall(r"chunkserver \d+ \((\S+)\) is dead", logs))
        killed = {f"played-{KILLED:04}"} if "server" in self.faults else set()
        turn = max(row["longest_turn"] for row in self.rows.values())
        checks = {f"declared dead: {sorted(dead)[:5]}, {len(dead)} in all": dead == killed,
                  f"{counts['lost_sessions']} sessions were lost": counts["lost_sessions"] == 0,
                  f"clients saw {counts['errors']} errors": counts["errors"] == 0,
                  f"a turn took {turn * 1000:.0f} ms": turn <= LONGEST_TURN,
                  f"a metaserver took {self.most_memory >> 20} MiB": self.most_memory < MOST_MEMORY}
        print(f"{counts['written']} files written, {counts['recalls']} recalls, {counts['lost_leases']} clients lost their leases")
        return [miss for miss, good in checks.items() if not good]


def run(options: argparse.Namespace) -> int:
    with scratch(options.dir) as own:
        try:
            with playing(builds_of(options.bin)[0], own / "c", options) as cluster:
                trial = Trial(cluster, options)
                trial.run()
                misses = trial.misses()
        finally:
            if options.logs:
                shutil.copytree(own / "c/log", options.logs, dirs_exist_ok=True)
    if options.json:
        Path(options.json).write_text(json.dumps({"steps": trial.rows, "commands": trial.commands, "misses": misses}))
    print("; ".join(misses) or "all limits are kept")
    return 1 if misses else 0
