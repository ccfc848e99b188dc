#!/usr/bin/env -S PYTHONPATH=tests python3
"""Tests chunkservers that send heartbeats, but do not work: half_broken.py BIN [--older BIN] [SCENARIO...]

Each scenario gets its own cluster. By default only the main scenarios run. With SHOAL_LONG set, all do.
"""
import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import subprocess
import sys
from collections.abc import Callable

from hosts import HERE, Host, inside_namespaces
from junit import report_failure
from rack import Rack, filtered, slow_calls, slow_link

WRITE_SECONDS, READ_SECONDS = 15, 2
WAIT_SECONDS = 4  # a write that takes longer counts as having waited for the broken server
CLOSED, LARGE = "tcp dport 7610 drop", "meta length > 1400 drop"
Fault = Callable[[Host], contextlib.AbstractContextManager[None]]


def timed(rack: Rack, verb: str, seed: int, names: str) -> list[float]:
    output = rack.client.run(f"cd /tmp/mnt; python3 /root/timed_io.py {verb} {seed} {names}", 60)
    seconds = [round(float(line), 1) for line in output.split()]
    print(verb, names, seconds, flush=True)
    return seconds


def fill(rack: Rack) -> None:
    rack.client.run("mkdir /tmp/mnt/coded")
    timed(rack, "write", 0, "kept{1..6} changed{1..8} coded/{kept,changed}{1,2}")
    rack.meta.run("shoal policy set shoal:/coded --code 4+2 --after 1d --recursive")
    rack.meta.run("shoal policy apply shoal:/coded --wait")


def work(rack: Rack) -> None:
    """Reads and writes files at the same time, so that both meet the fault before the cluster has detected it. Checks
    that no read is slow, and at most one write."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        reads = pool.submit(timed, rack, "read", 0, "coded/kept* kept*")
        writes = timed(rack, "write", 1, "changed* coded/changed* new{1..6}")
    longest_read = max(reads.result())  # raises for wrong bytes, before a timing failure can hide that
    assert max(writes) <= WRITE_SECONDS and sum(one > WAIT_SECONDS for one in writes) <= 1, "[timing] writes waited"
    assert longest_read <= READ_SECONDS, "[timing] a read waited"


def left_out(fault: Fault, text: str) -> Callable[[Rack], None]:
    def scenario(rack: Rack) -> None:
        fill(rack)
        with fault(rack.servers[0]):
            work(rack)
            rack.await_output("shoal health", f"s1 .*{text}.* left out")
            assert "on s1: " in rack.health()
        rack.await_well()
        assert impaired(rack) == ["s1"]
        timed(rack, "read", 1, "changed* coded/changed* new*")

    return scenario


def impaired(rack: Rack) -> list[str]:
    """Returns the names of the servers that the metaserver has ever declared impaired (running, but unusable)."""
    events = rack.ask("events --kind server-impaired")["events"]
    return [one["text"].split()[2].strip("()") for one in events]


def one_bad_link(source: Callable[[Rack], Host], rule: str) -> Callable[[Rack], None]:
    def scenario(rack: Rack) -> None:
        fill(rack)
        with filtered(rack.servers[0], "input", f"ip saddr {source(rack).address} {rule}"):
            work(rack)
            # The client notices its bad link only if a write chain starts at that server, so expect no warning then.
            if source(rack) is not rack.client:
                rack.await_output("shoal health", "use the same MTU on s[12], s[12]")
        rack.await_well()
        assert not impaired(rack)

    return scenario


def all_slow(rack: Rack) -> None:
    with contextlib.ExitStack() as faults:
        for host in rack.servers:
            faults.enter_context(slow_link(host, 10))
            faults.enter_context(slow_calls(host, "fdatasync", 1))
        timed(rack, "write", 0, "new")
    assert not impaired(rack)


def store_only_copy(rack: Rack) -> Host:
    """Creates one/file with a single replica, and returns the machine that has it."""
    rack.client.run("cd /tmp/mnt; mkdir one; shoal replicas set 1 one; echo precious > one/file; sync one/file")
    name = rack.ask("stat shoal:/one/file")["chunks"][0]["replicas"][0]["name"]
    return next(host for host in rack.servers if host.name == name)


def stuck_file(rack: Rack) -> None:
    """Closes the port of the server that has a file's only replica. A writer of that file fills the mount's write
    buffers, and the server stays in service for that file. Writes to other files must still go through."""
    rack.client.run("cd /tmp/mnt; mkdir two; shoal replicas set 2 two")
    timed(rack, "write", 0, "two/{1..8} three{1..6}")
    host = store_only_copy(rack)
    with filtered(host, "input", CLOSED):
        writer = rack.client.start("dd if=/dev/zero of=/tmp/mnt/one/file bs=1M count=64 conv=notrunc,fsync")
        rack.await_output("shoal health", "SERVER_IMPAIRED|UNREACHABLE")
        assert max(timed(rack, "write", 1, "new{1..4}")) <= WRITE_SECONDS, "[timing] writes waited"
        rack.await_output("shoal health", "only where it is needed")
        assert "CHUNKS_UNAVAILABLE" in rack.health()
        assert max(timed(rack, "write", 1, "three* two/*")) <= WRITE_SECONDS, "[timing] writes waited"
    assert writer.wait(60) == 0
    rack.await_well()


def only_copy(rack: Rack) -> None:
    """A server with a very slow link must stay in service for a file whose only replica it has, and delay no other
    file."""
    fill(rack)
    host = store_only_copy(rack)
    with slow_link(host, 1):
        rack.await_output("shoal health", f"{host.name} .*slowly")
        assert rack.meta.run("shoal cat shoal:/one/file", 15) == "precious\n"
        work(rack)
    rack.await_well()


def flapping(rack: Rack) -> None:
    for wait in ("[1-5]", "(1[0-9]|20)"):
        rack.await_well()
        with filtered(rack.servers[0], "input", CLOSED):
            rack.await_output("shoal health", "s1 .* left out")
        rack.await_output("shoal health", f"wait {wait} ?s")


def rolling_reboot(rack: Rack) -> None:
    """Reboots servers in turn, and each comes back with its port closed: the first to everybody, the others to all but
    the metaserver. `safe-to-stop` must refuse the third, since 4+2 chunks would become unreadable."""
    fill(rack)
    with contextlib.ExitStack() as faults:
        for rebooted, host in enumerate(rack.servers):
            if not rack.meta.succeeds(f"shoal safe-to-stop {host.name} --one-copy"):
                assert rebooted == 2, f"stopping was refused after {rebooted} servers"
                break
            assert rebooted < 2, "a third server of 4+2 may be stopped"
            rack.stop(host)
            exempt = f"ip saddr != {rack.meta.address}" if rebooted else ""
            faults.enter_context(filtered(host, "input", f"{exempt} {CLOSED}"))
            rack.start(host)
        timed(rack, "read", 0, "coded/* kept*")
    rack.await_well()
    rack.meta.run("shoal safe-to-stop s3")


MAIN = {
    "port-closed": left_out(lambda host: filtered(host, "input", CLOSED), "does not answer"),
    "large-in": left_out(lambda host: filtered(host, "input", LARGE), "large packets"),
    "rolling-reboot": rolling_reboot,
    "stuck-file": stuck_file,
    "slow-link": left_out(lambda host: slow_link(host, 1), "slowly"),
}
SCENARIOS = MAIN | {
    "large-out": left_out(lambda host: filtered(host, "output", LARGE), "large packets"),
    "refused": left_out(lambda host: filtered(host, "input", "tcp dport 7610 reject with tcp reset"), "not answer"),
    "no-outbound": left_out(lambda host: filtered(host, "output", CLOSED), "connect to other"),
    "slow-disk": left_out(lambda host: slow_calls(host, "fdatasync,fsync", 3), "disk"),
    "hung-disk": left_out(lambda host: slow_calls(host, "pwrite64,pwritev,fdatasync,fsync", 600), "disk"),
    "client-closed": one_bad_link(lambda rack: rack.client, CLOSED),
    "client-large": one_bad_link(lambda rack: rack.client, LARGE),
    "pair-large": one_bad_link(lambda rack: rack.servers[1], LARGE),
    "all-slow": all_slow,
    "only-copy": only_copy,
    "flapping": flapping,
}


def run_alone(name: str, programs: pathlib.Path, older: pathlib.Path | None) -> None:
    inside_namespaces()
    rack = Rack(programs.resolve(), 6, older and older.resolve())
    rack.client.write("/root/timed_io.py", (HERE / "timed_io.py").read_text())
    try:
        SCENARIOS[name](rack)
    except Exception:
        print(rack.logs(), flush=True)
        raise


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=pathlib.Path)
    parser.add_argument("--older", type=pathlib.Path, help="programs for the client and every second chunkserver")
    parser.add_argument("scenarios", nargs="*", help=", ".join(SCENARIOS))
    options = parser.parse_intermixed_args()
    names = options.scenarios or list(SCENARIOS if os.environ.get("SHOAL_LONG") else MAIN)
    if len(names) == 1:
        run_alone(names[0], options.programs, options.older)
        return 0

    def run(name: str) -> int:
        older = ["--older", options.older] if options.older else []
        line = [sys.executable, __file__, options.programs, name, *older]
        done = subprocess.run(line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        print(f"{done.stdout}== {name}: {'FAILED' if done.returncode else 'passed'}", flush=True)
        if done.returncode not in (0, 77):  # the parent reports it, since a killed child can't; 77 means skipped
            report_failure(name, done.stdout.rstrip().rpartition("\n")[2])
        return done.returncode

    with concurrent.futures.ThreadPoolExecutor(3) as pool:  # the scenarios mostly wait, so run three at once
        return max(map(abs, pool.map(run, names)))


if __name__ == "__main__":
    sys.exit(main())
