"""Counts round trips per file or operation: measures the time over a link with a long delay, and divides by the delay.

The servers' disks are in memory, and each figure comes from a new mount. Processor time counts too, so everything runs
with real-time priority, and a longer --delay makes a figure more exact. Needs root.

  untar, untar_acl, rsync   write directories of 20 files of 4 KiB, then 'shoal sync'; untar_acl below a default ACL
  ls_l, read_*              list or read a tree that another mount wrote; _xattr: each file has an extended attribute;
                            _shuffled: in random order, after the tree has been listed
  append_*, overwrite_*     write 4 KiB and sync it
  replace                   create, write, fsync, and rename over the old file
  sqlite_*                  a transaction with a write-ahead log that still grows, or is reused, or with a journal
  read_back                 not round trips, but the requests to read back 2 MB that were written in pieces of 1,000 bytes

Variants, which + combines, as in user+quota:

  plain     as root, with the cluster's key
  user      as an ordinary user
  tenant    with a client key that is confined to a subdirectory
  setgid    in a set-group-id directory
  quota     under a quota
  owners    under per-user and per-group quotas; root is exempt from them, so use user+owners
  listed    while a second mount lists the same directories again and again
  written   the mount that has just written the row's files stays mounted
"""
import argparse
import os
import sqlite3
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, chdir, contextmanager, suppress
from pathlib import Path

from bench_cluster import builds_of, declare_builds
from bench_parts import GROUP, USER, Failed, acting_as, call, chosen, need_root, positive, save_json, scratch
from rounds_rows import PAGE, ROWS, Row, make_sources
from shoal_peer import Shoal

TRAITS = ("plain", "user", "tenant", "setgid", "quota", "owners", "listed", "written")
ALL_VARIANTS = "plain,user,tenant,user+setgid,quota,user+owners,listed,written"


def variants(text: str) -> list[str]:
    names = (ALL_VARIANTS if text == "all" else text).split(",")
    if unknown := {trait for name in names for trait in name.split("+")} - set(TRAITS):
        raise argparse.ArgumentTypeError(f"no such variant: {', '.join(unknown)} (variants: {', '.join(TRAITS)})")
    return names


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--only", metavar="ROW,...")
    parser.add_argument("--variants", type=variants, default=["plain"], metavar="all|VARIANT,...")
    parser.add_argument("--delay", type=float, default=40, metavar="MS",
                        help="of a round trip (default: 40); below 2 a mount prefetches as in a local network")
    parser.add_argument("--limit", type=positive, default=75, help="round trips after which a row ends early (default: 75)")
    parser.add_argument("--requests", action="store_true", help="also show the requests for each file or operation")
    parser.add_argument("--json", metavar="FILE")


@contextmanager
def mounted(shoal: Shoal, name: str, traits: list[str]) -> Iterator[Path]:
    """Makes a new mount, and yields the path of the cluster's directory /top in it."""
    point = shoal.folder / name
    shoal.mount_at(point, shoal.folder / "tenant.key" if "tenant" in traits else None)
    try:
        yield point if "tenant" in traits else point / "top"
    finally:
        shoal.unmount_at(point)


@contextmanager
def listing(folder: Path) -> Iterator[None]:
    call("ls", "-lR", folder)
    # The trap makes the shell wait for a running `ls` before it exits. A leftover `ls` would keep the mount busy.
    lister = subprocess.Popen(["sh", "-c", 'trap exit TERM; while sleep 0.1; do ls -lR "$0"; done', folder],
                              cwd="/", stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        yield
    finally:
        lister.terminate()
        lister.wait()


def connect_to_chunkservers(folder: Path) -> None:
    """Writes a few files so that the mount connects to the chunkservers now, and not during the timed workload."""
    folder.mkdir()
    for number in range(8):
        with open(folder / str(number), "wb", buffering=0) as file:
            file.write(PAGE)
            os.fsync(file.fileno())


def run_steps(shoal: Shoal, row: Row, user: int, options: argparse.Namespace) -> tuple[float, dict[str, float]]:
    """Runs a workload. Returns its round trips (or READ requests) and its requests by method, each per operation."""
    assert shoal.link
    steps = row.steps(shoal.folder.parent / "sources")
    try:
        with acting_as(user):
            next(steps)
        call(shoal.build.shoal, "sync", ".")
        before = shoal.requests()
        shoal.link.set_round_trip(0 if row.counts_reads else options.delay / 1000)
        done, begin = 0, time.monotonic()
        with acting_as(user):
            for count in steps:
                done += count
                if time.monotonic() - begin > options.limit * options.delay / 1000:
                    break
        if row.buffers:
            call(shoal.build.shoal, "sync", ".")
        round_trips = (time.monotonic() - begin) * 1000 / options.delay
        requests = {method: count / done for method, count in (shoal.requests() - before).most_common()
                    if method not in ("HEARTBEAT", "KEEP_ALIVE")}
        return requests.get("READ", 0) if row.counts_reads else round_trips / done, requests
    finally:
        shoal.link.set_round_trip(0)
        steps.close()


def measure(shoal: Shoal, name: str, variant: str, options: argparse.Namespace) -> tuple[float, dict[str, float]]:
    traits, place = variant.split("+"), f"{name}-{variant}"
    user = USER if "user" in traits else 0
    with ExitStack() as stack:
        writer = stack.enter_context(ExitStack())
        folder = writer.enter_context(mounted(shoal, "writer", traits)) / place
        folder.mkdir()
        os.chown(folder, user, GROUP if "setgid" in traits else user)
        folder.chmod(0o2775 if "setgid" in traits else 0o755)
        if "quota" in traits:
            shoal.command("quota", "set", f"shoal:/top/{place}", "--size", "1TB", "--files", 1_000_000)
        for whose in ("--each-user", "--each-group") if "owners" in traits else ():
            shoal.command("quota", "set", f"shoal:/top/{place}", whose, "--size", "1TB", "--files", 1_000_000)
        with chdir(folder), acting_as(user):
            ROWS[name].prepare()
        call(shoal.build.shoal, "sync", folder)
        if "written" not in traits:
            writer.close()
        # Set the delay before mounting: a client decides how much to prefetch from its fastest recent round trip.
        assert shoal.link
        shoal.link.set_round_trip(0 if ROWS[name].long_setup else options.delay / 1000)
        top = stack.enter_context(mounted(shoal, "mnt", traits))
        connect_to_chunkservers(top / f"{place}-first")
        if "listed" in traits:
            stack.enter_context(listing(stack.enter_context(mounted(shoal, "lister", traits)) / place))
        stack.enter_context(chdir(top / place))
        return run_steps(shoal, ROWS[name], user, options)


def start(shoal: Shoal, tenant: bool) -> None:
    assert shoal.link
    shoal.link.open_windows()
    shoal.start()
    shoal.command("mkdir", "shoal:/top")
    if tenant:
        key = shoal.folder / "tenant.key"
        key.touch(0o600)
        key.write_text(shoal.command("key", "client", "tenant", "--root", "/top"))


def run(options: argparse.Namespace) -> int:
    builds, rows = builds_of(options.bin), chosen(options.only, list(ROWS))
    need_root("makes network namespaces")
    with suppress(PermissionError):  # most containers forbid real-time priority
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
    result: dict[str, dict[str, dict[str, float]]] = {}
    failed = False
    with scratch("/dev/shm") as own, ExitStack() as stack:
        own.chmod(0o755)
        make_sources(own / "sources")
        clusters = [Shoal(build, own / f"shoal{i}", stack, linked=True) for i, build in enumerate(builds)]
        for shoal in clusters:
            start(shoal, any("tenant" in variant for variant in options.variants))
        print(f"{'row':20}{'variant':14}" + "".join(f"{build.name[-11:]:>12}" for build in builds))
        for name in rows:
            for variant in options.variants:
                line, notes = f"{name:20}{variant:14}", []
                for shoal in clusters:
                    try:
                        figure, requests = measure(shoal, name, variant, options)
                    except (Failed, OSError, sqlite3.Error) as error:
                        line, failed = f"{line}{'FAILED':>12}", True
                        notes.append(f"    {shoal.name}: {error}")
                        continue
                    result.setdefault(name, {}).setdefault(variant, {})[shoal.name] = figure
                    line += f"{figure:12.2f}"
                    if options.requests:
                        notes.append(f"    {shoal.name}: " + ", ".join(f"{m} {n:.2f}" for m, n in requests.items()))
                print(line, *notes, sep="\n", flush=True)
    save_json(options.json, result)
    return int(failed)
