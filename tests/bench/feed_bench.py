"""Measures the cost, latency and throughput of a change feed (the log of changes below a directory).

create: the create workload of 'tools/bench cores', alternately on a cluster with a feed and on one without.

delivery: the time from the return of mkdir, or of the close of a written file, until 'shoal watch' prints the change.

list: the rate of 'shoal changes list' over all those creates. Then its rate over a chmod of each file after a restart
of the metaserver, which then has to find the files' names.
"""
import argparse
import os
import random
import statistics
import subprocess
import time
from contextlib import ExitStack

import cores_bench
from bench_cluster import BenchCluster, builds_of, declare_builds, running
from bench_parts import Failed, in_turn, positive, scratch

DELIVERIES = 100


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--clients", type=positive, default=16, help="(default: 16)")
    parser.add_argument("--files", type=positive, default=2000, help="of each client (default: 2000)")
    parser.add_argument("--rounds", type=positive, default=4, help="of creates, each on new clusters (default: 4)")


def deliveries(cluster: BenchCluster) -> None:
    line = [cluster.build.shoal, "watch", str(cluster.mnt)]
    with subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as watch:
        assert watch.stdout
        watch.stdout.readline()
        for change in ("created", "closed"):
            times = []
            for number in range(DELIVERIES):
                # Pause at random. The feed delivers a change once it is synced, so the next change would otherwise
                # always come just after a sync.
                time.sleep(random.uniform(0, 0.1))
                path = cluster.mnt / f"{change}-{number}"
                if change == "created":
                    path.mkdir()
                else:
                    path.write_text("text")
                began = time.monotonic()
                if not any(f" {change} " in said for said in watch.stdout):
                    raise Failed("shoal watch has ended")
                times.append((time.monotonic() - began) * 1000)
            print(f"delivery of '{change}': median {statistics.median(times):.0f} ms, longest {max(times):.0f} ms")
        watch.terminate()


def listing(cluster: BenchCluster, what: str, *flags: str) -> None:
    began = time.monotonic()
    count = cluster.run("changes", "list", "shoal:/", *flags).count("\n")
    print(f"list of {count} {what}: {count / (time.monotonic() - began):.0f} a second")


def reads(cluster: BenchCluster) -> None:
    listing(cluster, "creates")
    since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 1))
    deliveries(cluster)
    for file in cluster.mnt.glob("client*/*"):
        os.chmod(file, 0o600)
    cluster.stop("metaserver")
    cluster.start("metaserver")
    listing(cluster, "changes of old files", "--since", since)


def run(options: argparse.Namespace) -> int:
    for build in builds_of(options.bin):
        costs: list[list[float]] = [[], []]
        for number in range(options.rounds):
            with scratch() as own, ExitStack() as stack:
                clusters = [stack.enter_context(running(build, own / name, single=True, encrypted=True))
                            for name in ("plain", "feed")]
                clusters[1].run("changes", "on", "shoal:/")
                for cluster in in_turn(clusters, number):
                    cost = cores_bench.names(cluster, "create", options)["create"]["thread_us"]
                    costs[clusters.index(cluster)].append(cost)
                if number == options.rounds - 1:
                    reads(clusters[1])
        ratio = statistics.median(feed / plain for plain, feed in zip(*costs, strict=True))
        plain_us, feed_us = map(statistics.median, costs)
        print(f"{build.name}: a create takes {plain_us:.1f} us of the namespace thread, and {feed_us:.1f} us with a feed; "
              f"the median ratio is {ratio:.2f}")
    return 0
