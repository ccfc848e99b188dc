"""Measures what small replicas and many disks cost real servers, at two sizes a factor of ten apart. Needs root.

replicas  four chunkservers with files of 4 KiB: memory, reads at startup, a metaserver's restart, and repair
disks     chunkservers with 12 disks, each a tmpfs: statfs, and the share of the writes that a new disk gets
With --moosefs, the repair of as many files is also measured on MooseFS 4. Like Shoal, it is set to sync each copy.
"""
import argparse
import json
import multiprocessing
import os
import signal
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from bench_cluster import BenchCluster, Build, builds_of, declare_builds, running, set_line
from bench_parts import Failed, call, chosen, need_root, positive, scratch, unmount, wait_for
from peer_clusters import MooseFS
from processor_time import ProcessMeter, memory_of

PAGE = os.urandom(4096)
PER_DIRECTORY, DISKS_PER_SERVER, DISK_MIB = 1000, 12, 4096
STARTED_AT_ONCE = 64  # the largest --chunkservers that 'shoal dev start' accepts
HEAL_SECONDS = 120  # stop measuring a repair after this long, and report the rate so far
Rows = dict[str, float]


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--files", type=positive, default=200_000, help="of the larger size")
    parser.add_argument("--servers", type=positive, default=100, help="of the larger size, for 'disks'")
    parser.add_argument("--only", help="replicas or disks")
    parser.add_argument("--moosefs", metavar="DIR", help="its programs")
    parser.add_argument("--json")


def fill_directory(folder: Path, files: int = PER_DIRECTORY) -> None:
    folder.mkdir()
    for number in range(files):
        (folder / str(number)).write_bytes(PAGE)


def fill(top: Path, files: int) -> None:
    with multiprocessing.Pool(4) as pool:
        pool.map(fill_directory, [top / str(number) for number in range(files // PER_DIRECTORY)], chunksize=1)


def await_quiet(pid: int) -> None:
    def is_quiet() -> bool:
        meter = ProcessMeter(pid)
        time.sleep(2)
        return meter.spent()[0] < 0.1

    wait_for(f"process {pid} to become idle", is_quiet, 600)


def heal_rate(copied: Callable[[], float], lost: float, every: float) -> float:
    """Returns the replicas repaired per second, polling copied() every `every` seconds until it reaches `lost`.

    Timing starts at the first copy, since each system waits a while before it begins to repair.
    """
    deadline = time.monotonic() + 900
    while (first := copied()) <= 0:
        if time.monotonic() > deadline:
            raise Failed("no copy was made in 900 s")
        time.sleep(every)
    if first >= lost:
        raise Failed("all was healed before a rate could be measured: give more --files")
    begin = time.monotonic()
    while (now := copied()) < lost and time.monotonic() < begin + HEAL_SECONDS:
        time.sleep(every)
    return (now - first) / (time.monotonic() - begin)


def loopback_bytes() -> int:
    return int(Path("/sys/class/net/lo/statistics/tx_bytes").read_text())


def measure_heal(cluster: BenchCluster) -> Rows:
    *others, victim = cluster.chunkservers
    lost = cluster.metric(victim, "shoal_chunkserver_replicas")
    copied_before = cluster.metric("metaserver", "shoal_metaserver_replicated_chunks_total")

    def copied() -> float:
        return cluster.metric("metaserver", "shoal_metaserver_replicated_chunks_total") - copied_before

    def syncs() -> float:
        return sum(cluster.metric(server, "shoal_chunkserver_disk_syncs_total") for server in others)

    cluster.stop(victim, how=signal.SIGKILL)
    meter, syncs_before, bytes_before = ProcessMeter(cluster.pid("metaserver")), syncs(), loopback_bytes()
    rate = heal_rate(copied, lost, 0.25)
    return {"healed replicas in a second": rate,
            "a repair: KiB on the network": (loopback_bytes() - bytes_before) / 1024 / copied(),
            "a repair: syncs": (syncs() - syncs_before) / copied(),
            "a repair: µs of the namespace thread": meter.thread("metaserver") * 1e6 / copied()}


def measure_restart(cluster: BenchCluster) -> float:
    """Kills and restarts the metaserver, and returns the processor seconds of its main thread until it is idle again.

    They include serving a writer that creates up to 20 files a second meanwhile.
    """
    done = threading.Event()

    def write() -> None:
        while not done.wait(0.05):
            (cluster.mnt / f"meanwhile-{time.monotonic_ns()}").write_bytes(PAGE)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        cluster.stop("metaserver", how=signal.SIGKILL)
        cluster.start("metaserver")
        wait_for("the cluster to be well", cluster.is_well, 600)
        await_quiet(cluster.pid("metaserver"))
        return ProcessMeter(cluster.pid("metaserver"), from_start=True).thread("metaserver")
    finally:
        done.set()
        writer.join()


def measure_replicas(build: Build, files: int) -> Rows:
    with scratch() as own, running(build, own / "c", servers=4) as cluster:
        server = cluster.chunkservers[0]
        empty = memory_of(cluster.pid(server))
        fill(cluster.mnt, files)
        cluster.run("sync", cluster.mnt)
        await_quiet(cluster.pid(server))
        replicas = cluster.metric(server, "shoal_chunkserver_replicas")
        rows = {"bytes of memory for a written replica": (memory_of(cluster.pid(server)) - empty) / replicas}
        for how, name in ((signal.SIGKILL, "kill -9"), (signal.SIGTERM, "a stop")):
            cluster.stop(server, how=how)
            cluster.start(server)
            wait_for("the cluster to be well", cluster.is_well, 600)
            await_quiet(cluster.pid(server))
            counters = dict(line.split(": ") for line in Path(f"/proc/{cluster.pid(server)}/io").read_text().splitlines())
            rows[f"read calls of a start after {name}"] = int(counters["syscr"])
        rows["bytes of memory for a replica after that"] = (memory_of(cluster.pid(server)) - empty) / replicas
        rows["restart: µs of the namespace thread for a replica"] = measure_restart(cluster) * 1e6 / (3 * files)
        cluster.run("sync", cluster.mnt)
        return rows | measure_heal(cluster)


def measure_moosefs(programs: str, files: int) -> float:
    with scratch() as own, ExitStack() as stack:
        moose = MooseFS(programs, own, stack)
        print(f"-- starting MooseFS {moose.version()}", flush=True)
        moose.start(servers=(1, 2, 3, 4))
        fill(moose.mount, files)
        moose.set_syncs(True)

        def chunks(*disks: int) -> int:
            return sum(len(os.listdir(folder)) for i in disks for folder in own.glob(f"disk{i}/[0-9A-F][0-9A-F]"))

        lost, before = chunks(4), chunks(1, 2, 3)
        moose.processes["chunkserver4"].kill()
        return heal_rate(lambda: chunks(1, 2, 3) - before, lost, 5)


def give_disks(cluster: BenchCluster, server: str, stack: ExitStack) -> list[Path]:
    """Gives a stopped chunkserver 12 tmpfs disks, and returns their mount points.

    Its existing data directory moves to the last disk. Left on a larger file system, it would get most of the writes.
    """
    disks = [cluster.folder / f"{server}-disk-{number}" for number in range(DISKS_PER_SERVER)]
    for disk in disks:
        disk.mkdir()
        call("mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}M", "disk", disk)
        stack.callback(unmount, disk)
    own = Path(cluster.setting(server, "data"))
    call("mv", own, disks[-1] / "shoal")  # unlike shutil.move, it keeps the holes of packs
    own.symlink_to(disks[-1] / "shoal")
    for disk in disks[:-1]:
        (disk / "shoal").mkdir()
    folders = [str(own), *(f"{disk}/shoal" for disk in disks[:-1])]
    set_line(cluster.folder / f"etc/{server}.conf", f"data={', '.join(folders)}")
    return disks


def measure_disks(build: Build, servers: int) -> Rows:
    begun = min(servers, STARTED_AT_ONCE)
    with scratch() as own, ExitStack() as stack, running(build, own / "c", servers=begun) as cluster:
        for number in range(begun + 1, servers + 1):
            cluster.dev("add-chunkserver")
            cluster.chunkservers.append(f"chunkserver-{number}")
        cluster.stop(*cluster.chunkservers)
        first, *_ = [give_disks(cluster, server, stack) for server in cluster.chunkservers]
        # Put a little ballast on all disks except the first, which then is the emptiest, like a new disk. With more
        # ballast, new chunks would go to other servers.
        for disk in first[1:]:
            call("fallocate", "--length=8M", disk / "ballast")
        cluster.start(*cluster.chunkservers, seconds=120)
        wait_for("the cluster to be well", cluster.is_well, 300)
        meter, calls, begin = ProcessMeter(cluster.pid("metaserver")), cluster.calls()["STAT_FS"], time.monotonic()
        while time.monotonic() < begin + 5:
            os.statvfs(cluster.mnt)
        busy = meter.thread("metaserver")
        rows = {"statfs: µs of the namespace thread": busy * 1e6 / (cluster.calls()["STAT_FS"] - calls)}
        meter = ProcessMeter(cluster.pid("metaserver"))
        fill_directory(cluster.mnt / "new", 100 * servers)
        cluster.run("sync", cluster.mnt)
        rows["a new file: µs of the namespace thread"] = meter.thread("metaserver") * 1e6 / (100 * servers)
        server, name = cluster.chunkservers[0], "shoal_chunkserver_replicas"
        rows["% of a server's writes on its emptiest disk of 12"] = (
            100 * cluster.metric(server, f'{name}{{directory="{first[0]}/shoal"}}') / cluster.metric(server, name))
        return rows


def run(options: argparse.Namespace) -> int:
    need_root("mounts a tmpfs for each disk")
    results: dict[str, dict[int, Rows]] = {}
    parts = {"replicas": (measure_replicas, options.files, "files"), "disks": (measure_disks, options.servers, "servers")}
    for part in chosen(options.only, list(parts)):
        measure, larger, unit = parts[part]
        for build in builds_of(options.bin):
            small, large = (measure(build, size) for size in (larger // 10, larger))
            results[f"{build.name}: {part}"] = {larger // 10: small, larger: large}
            print(f"{f'{build.name}, by {unit}':<52}{larger // 10:12}{larger:12}")
            for row, value in large.items():
                print(f"  {row:<50}{small[row]:12.2f}{value:12.2f}", flush=True)
        if part == "replicas" and options.moosefs:
            rate = measure_moosefs(options.moosefs, larger)
            results["MooseFS"] = {larger: {"healed replicas in a second": rate}}
            print(f"MooseFS heals {rate:.0f} replicas in a second; {build.name} {large['healed replicas in a second'] / rate:.1f} "
                  "times as many", flush=True)
    if options.json:
        Path(options.json).write_text(json.dumps(results))
    return 0
