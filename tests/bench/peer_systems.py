"""Starts the file systems that `tools/bench peers` and `tools/bench together` compare, all on this machine."""
import argparse
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from bench_cluster import Build
from peer_clusters import Peer
from shoal_peer import Shoal

LINK_DELAY = 0.0006  # seconds added to each round trip; the kernel adds about 0.1 ms more


def start_systems(builds: list[Build], options: argparse.Namespace, own: Path, stack: ExitStack,
                  kinds: Sequence[type[Peer]]) -> list[Peer]:
    """Starts and mounts each Shoal build and, unless --no-peers, a peer of each of `kinds`, until `stack` is closed."""
    real = options.real
    own.chmod(0o755)
    shoals = [Shoal(build, own / f"shoal{i}", stack, real) for i, build in enumerate(builds)]
    peers = [kind(getattr(options, kind.name.lower()), own / kind.name.lower(), stack, real)
             for kind in ([] if options.no_peers else kinds)]
    for peer in peers:
        print(f"-- starting {peer.name} {peer.version()}", flush=True)
    with ThreadPoolExecutor(len(shoals) + len(peers)) as pool:  # in parallel, since most of the time is spent waiting
        starts = [pool.submit(shoal.start, standbys=real, encrypted=real) for shoal in shoals]
        starts += [pool.submit(peer.start_for_comparison) for peer in peers]
    for start in starts:
        start.result()
    for shoal in shoals:
        shoal.start_mount()
    systems: list[Peer] = [*shoals, *peers]
    for system in systems:
        if system.link:
            system.link.set_round_trip(LINK_DELAY)
            print(f"-- the link of {system.name} has a round trip of {system.link.round_trip(200) * 1000:.2f} ms")
    return systems
