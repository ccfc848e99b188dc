"""The subcommands shoal, peers and moosefs of tools/bench. They start clusters, and run the workloads of `run` in them.
"""
import argparse
import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import barriers
from bench_cluster import builds_of, declare_builds, running
from bench_parts import USER, Failed, call, need_root, scratch
from folders_bench import alone, by_turns, declare_rows, empty_folder
from peer_clusters import MooseFS, SeaweedFS
from peer_systems import start_systems
from row_timing import Action, Side


def declare_shoal(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--dir", help="keep the cluster here (default: a temporary directory)")
    parser.add_argument("--private", action="store_true",
                        help="compare encrypted connections with plain ones; with several --bin, encrypt all")
    parser.add_argument("--client-key", action="store_true", help="compare a client key with the cluster's own")
    parser.add_argument("--with", dest="feature", choices=("snapshots", "trash", "policy", "no-expiry"),
                        help="compare a quota and hourly snapshots, trash, a storage policy or an older kernel with a plain cluster")
    parser.add_argument("--snapshot-each-row", action="store_true", help="also take a snapshot before each row")
    declare_rows(parser)


def declare_peers(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--moosefs", metavar="DIR[:DIR]", help="where the programs of MooseFS 4 are (default: PATH)")
    parser.add_argument("--seaweedfs", metavar="DIR", help="where weed is (default: PATH)")
    parser.add_argument("--no-peers", action="store_true", help="only the builds of --bin")
    parser.add_argument("--unsynced", action="store_true",
                        help="a row ends when the servers have its data, not their disks")
    parser.add_argument("--real", action="store_true",
                        help="as an ordinary user behind a link that adds 0.6 ms; Shoal encrypted, with standbys, as on Linux 6.1")
    parser.add_argument("--also", action="append", default=[], metavar="NAME=DIR",
                        help="an empty directory of another file system, which takes its turns too")
    declare_rows(parser)


def declare_moosefs(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--script", default=os.environ.get("MOOSEFS_SCRIPT"))
    declare_rows(parser)


def with_client_key(shoal: str, cluster: Path, options: argparse.Namespace) -> int:
    """Compares a new mount that uses a client key with the cluster's existing mount, which uses the cluster key."""
    own = tempfile.mkdtemp(prefix="shoal-bench-key-")
    key, mount = os.path.join(own, "client.key"), os.path.join(own, "mnt")
    config = ["--config", os.path.join(cluster, "shoal.conf")]
    with open(os.open(key, os.O_WRONLY | os.O_CREAT, 0o600), "w") as f:
        subprocess.run([shoal, "key", "client", os.path.basename(own), *config], check=True, stdout=f)
    os.mkdir(mount)
    subprocess.run([shoal, "mount", "-onosharecache", *config, "--key", key, mount], check=True)
    try:
        folders = {"client key": os.path.join(mount, "client-key"), "own key": os.path.join(cluster, "mnt", "bench")}
        os.mkdir(folders["client key"])
        return by_turns([Side(name, folder, f"'{shoal}' sync '{folder}'") for name, folder in folders.items()], options)
    finally:
        subprocess.run([shoal, "umount", mount], check=True)
        os.rmdir(mount)  # not rmtree, which would delete the cluster's files if it were still mounted
        shutil.rmtree(own)


def bench_folder(mount: Path) -> str:
    (mount / "bench").mkdir(parents=True, exist_ok=True)
    return str(mount / "bench")


def use_feature(shoal: str, cluster: Path, options: argparse.Namespace) -> Action:
    """Turns on the feature that --with names. Returns a function to call before each workload."""
    def command(noun: str, verb: str, *words: object) -> None:
        call(shoal, noun, verb, "shoal:/bench", *words, "--config", cluster / "shoal.conf")

    if options.feature.startswith("no-"):
        call(shoal, "umount", cluster / "mnt")
        subprocess.run([shoal, "dev", "start", "--dir", cluster], check=True, stdout=subprocess.DEVNULL,
                       env={**os.environ, "SHOAL_TEST_LEAVE_OUT": options.feature.replace("no-", "mount:")})
    elif options.feature == "trash":
        command("trash", "on")
    elif options.feature == "policy":
        command("policy", "set", "--code", "4+2", "--after", "1d")
    else:
        command("quota", "set", "--size", "5TB", "--files", 100_000_000)
        command("snapshot", "schedule", "--every", "1h", "--keep", "30d")
        command("snapshot", "create")
    return lambda row: command("snapshot", "create") if options.snapshot_each_row else None


def run_shoal(options: argparse.Namespace) -> int:
    builds = builds_of(options.bin)
    if options.feature and (options.client_key or options.private or len(builds) > 1):
        raise Failed("--with compares two clusters of one build: give one --bin, and no --private or --client-key")
    if options.snapshot_each_row and options.feature != "snapshots":
        raise Failed("--snapshot-each-row needs --with snapshots")
    if options.client_key and len(builds) > 1:
        raise Failed("--client-key compares two mounts of one cluster: give one --bin")
    clusters = {build.name: (build, options.private) for build in builds}
    if options.private and len(builds) == 1:
        clusters = {"encrypted": (builds[0], True), "plain": (builds[0], False)}
    if options.feature:
        clusters = dict.fromkeys((options.feature, "plain"), (builds[0], False))
    with contextlib.ExitStack() as stack:
        own = Path(options.dir).absolute() if options.dir else stack.enter_context(scratch())
        servers = 6 if options.feature == "policy" else 3
        sides = []
        for name, (build, encrypted) in clusters.items():
            where = own / name if len(clusters) > 1 else own
            folder = bench_folder(stack.enter_context(running(build, where, servers=servers, encrypted=encrypted)).mnt)
            sides.append(Side(name, folder, options.barrier or barriers.of_shoal(folder)))
        if options.feature:
            return by_turns(sides, options, use_feature(builds[0].shoal, own / options.feature, options))
        if len(sides) > 1:
            return by_turns(sides, options)
        if options.client_key:
            return with_client_key(builds[0].shoal, own, options)
        return alone(sides[0], options)


def run_peers(options: argparse.Namespace) -> int:
    builds = builds_of(options.bin)
    others = [Side(name or folder, empty_folder(folder))
              for name, _, folder in (a.rpartition("=") for a in options.also)]
    if options.real and others:
        raise Failed("--real can't put the directory of --also behind a link: give one of the two")
    need_root("makes network namespaces")
    with scratch() as own, contextlib.ExitStack() as stack:
        systems = start_systems(builds, options, own, stack, [MooseFS, SeaweedFS])
        sides = []
        for system in systems:
            folder = bench_folder(system.mount)
            if system in systems[:len(builds)]:
                barrier = options.barrier or barriers.of_shoal(folder, not options.unsynced)
            else:
                barrier = None if options.unsynced else barriers.of_disk(system.folder)
            sides.append(Side(system.name, folder, barrier, system.make_cold))
            if options.real:
                os.chown(folder, USER, USER)

        def before_turn(folder: str) -> None:
            for system in systems:
                system.set_idle(not Path(folder).is_relative_to(system.mount))
            barriers.of_disk(own)()  # so that no system is timed syncing what another one wrote

        return by_turns(sides + others, options, before_turn=before_turn)


def run_moosefs(options: argparse.Namespace) -> int:
    if not shutil.which("mfsmaster") or not shutil.which("mfsmount"):
        sys.exit("bench: MooseFS is not installed (Debian: moosefs-master moosefs-chunkserver moosefs-client moosefs-cli)")
    if not options.script or not os.path.exists(options.script):
        sys.exit("bench: --script FILE: a script that starts a MooseFS cluster of 3 chunk servers with goal 3 and mounts\n"
                 "it at $BASE/mnt ('start'), and removes it again ('wipe')")
    base = tempfile.mkdtemp(prefix="moosefs-bench-")
    environment = dict(os.environ, BASE=base, GOAL="3")
    try:
        subprocess.run([options.script, "start"], check=True, env=environment)
        return alone(Side("MooseFS", bench_folder(Path(base, "mnt")), options.barrier), options)
    finally:
        subprocess.run([options.script, "wipe"], env=environment)
