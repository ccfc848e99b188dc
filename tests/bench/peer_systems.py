"""The systems that `tools/bench peers` compares, side by side on this machine."""
import argparse
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from bench_cluster import Build
from peer_clusters import MooseFS, Peer, SeaweedFS
from shoal_peer import Shoal

LINK_DELAY = 0.0006  # of a round trip; the kernel adds about 0.1 ms


def start_systems(builds: list[Build], options: argparse.Namespace, own: Path, stack: ExitStack) -> list[Peer]:
    """Shoal of each build, MooseFS and SeaweedFS, mounted until `stack` is closed."""
    real = options.real
    own.chmod(0o755)
    shoals = [Shoal(build, own / f"shoal{i}", stack, real) for i, build in enumerate(builds)]
    moosefs = MooseFS(options.moosefs, own / "moosefs", stack, real)
    seaweedfs = SeaweedFS(options.seaweedfs, own / "seaweedfs", stack, real)
    if not options.no_peers:
        print(f"-- starting MooseFS {moosefs.version()} and SeaweedFS {seaweedfs.version()}", flush=True)
    with ThreadPoolExecutor(len(shoals) + 2) as pool:  # most of a start is waiting
        starts = [pool.submit(shoal.start, standbys=real, encrypted=real) for shoal in shoals]
        # SeaweedFS's default size: it then needs no new volumes during the run.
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
