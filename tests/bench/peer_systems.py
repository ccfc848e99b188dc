"""Starts the file systems that `tools/bench peers` compares, all on this machine."""
import argparse
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from bench_cluster import Build
from peer_clusters import MooseFS, Peer, SeaweedFS
from shoal_peer import Shoal

LINK_DELAY = 0.0006  # seconds added to each round trip; the kernel adds about 0.1 ms more


def start_systems(builds: list[Build], options: argparse.Namespace, own: Path, stack: ExitStack) -> list[Peer]:
    """Starts and mounts each Shoal build and, unless --no-peers, MooseFS and SeaweedFS, until `stack` is closed."""
    real = options.real
    own.chmod(0o755)
    shoals = [Shoal(build, own / f"shoal{i}", stack, real) for i, build in enumerate(builds)]
    moosefs = MooseFS(options.moosefs, own / "moosefs", stack, real)
    seaweedfs = SeaweedFS(options.seaweedfs, own / "seaweedfs", stack, real)
    if not options.no_peers:
        print(f"-- starting MooseFS {moosefs.version()} and SeaweedFS {seaweedfs.version()}", flush=True)
    with ThreadPoolExecutor(len(shoals) + 2) as pool:  # start in parallel, since most of the time is spent waiting
        starts = [pool.submit(shoal.start, standbys=real, encrypted=real) for shoal in shoals]
        # 30,000 MiB is SeaweedFS's default volume size. With it, SeaweedFS needs no new volumes during the run.
        if not options.no_peers:
            starts += [pool.submit(moosefs.start), pool.submit(seaweedfs.start, volume_mib=30_000)]
    for start in starts:
        start.result()
    for shoal in shoals:
        shoal.start_mount()
    systems: list[Peer] = [*shoals] if options.no_peers else [*shoals, moosefs, seaweedfs]
    for system in systems:
        if system.link:
            system.link.set_round_trip(LINK_DELAY)
            print(f"-- the link of {system.name} has a round trip of {system.link.round_trip(200) * 1000:.2f} ms")
    return systems
