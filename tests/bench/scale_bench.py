#!/usr/bin/env -S PYTHONPATH=tests:tests/cluster/hosts python3
"""Measures how a cluster's throughput grows with the number of servers: scale_bench.py BUILD [options]

Every server and client is a simulated machine (network namespaces, tests/cluster/hosts). Chunkservers and clients have
slow links, so that the links are the limit and not the shared processors; the table shows how busy those are. There are
as many clients as chunkservers. Each client writes files with several jobs (synced, three copies), and then reads what
the others have written. Prints a table; with --svg it also draws a chart.

Needs root. "A server's share" is 1.00 if each added server contributes as much as a server of the first cluster size.
"""
import argparse
import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import threading
import time

Row = dict[str, float]


# ---- the workload, which runs on each client ----

def write_files(mine: str, job: int, _: int, size: int, spans: list[tuple[float, int]], end: float) -> None:
    bytes_ = os.urandom(size)
    number = 0
    while time.monotonic() < end:
        file = os.open(f"{mine}/{job}-{number}", os.O_WRONLY | os.O_CREAT, 0o644)
        os.write(file, bytes_)
        os.fsync(file)
        os.close(file)
        spans.append((time.monotonic(), size))
        number += 1


def read_files(mine: str, job: int, jobs: int, size: int, spans: list[tuple[float, int]], end: float) -> None:
    top = pathlib.Path(mine).parent
    theirs = sorted(str(path) for folder in top.iterdir() if str(folder) != mine for path in folder.iterdir())
    random.Random(mine).shuffle(theirs)
    theirs = theirs[job::jobs]  # each job reads different files: concurrent reads of one file would share a transfer
    while time.monotonic() < end:
        for path in theirs:
            file = os.open(path, os.O_RDONLY)
            os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
            got = len(os.read(file, size))
            os.close(file)
            spans.append((time.monotonic(), got))
            if time.monotonic() >= end:
                break


def work(what: str, mine: str, jobs: int, size: int, begin: float, end: float) -> None:
    """Runs `jobs` writing or reading threads, and prints the bytes that they completed between `begin` and `end`."""
    os.makedirs(mine, exist_ok=True)
    spans: list[tuple[float, int]] = []
    run = write_files if what == "write" else read_files
    threads = [threading.Thread(target=run, args=(mine, job, jobs, size, spans, end)) for job in range(jobs)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    print(sum(size for at, size in spans if begin <= at < end))


# ---- setting up and measuring the cluster ----

class Load:
    """Measures the busy share of the machine's processors: in all, and for the cluster's and clients' processes."""

    def __init__(self) -> None:
        self.all, self.idle, self.ours = self.now()

    @staticmethod
    def now() -> tuple[int, int, int]:
        ticks = [int(word) for word in pathlib.Path("/proc/stat").read_text().splitlines()[0].split()[1:9]]
        ours = 0
        for stat in pathlib.Path("/proc").glob("[0-9]*/stat"):
            try:
                fields = stat.read_text().rpartition(")")[2].split()
            except OSError:
                continue  # the process has exited
            ours += int(fields[11]) + int(fields[12])
        return sum(ticks), ticks[3] + ticks[4], ours

    def since(self) -> tuple[float, float]:
        all_, idle, ours = self.now()
        passed = all_ - self.all
        return 1 - (idle - self.idle) / passed, (ours - self.ours) / passed


def carried(names: list[str]) -> list[int]:
    """Returns the bytes sent so far to each of these machines, followed by the bytes received from each."""
    links = json.loads(subprocess.run(["ip", "-json", "-statistics", "link"], check=True, capture_output=True).stdout)
    by_name = {link["ifname"]: link["stats64"] for link in links}
    return [by_name[name][way]["bytes"] for way in ("tx", "rx") for name in names]


def measure(options: argparse.Namespace, servers: int) -> Row:
    from hosts import Host, Network
    from support.wait import await_that

    network = Network()
    meta = network.add("meta", "10.0.0.1")
    stores = [network.add(f"s{n}", f"10.0.0.{10 + n}") for n in range(servers)]
    clients = [network.add(f"c{n}", f"10.0.0.{100 + n}") for n in range(servers)]
    made = pathlib.Path("/mnt/cluster.key")
    program = options.build / "bin"
    subprocess.run([program / "shoal", "key", "create", made, "--meta", meta.address], check=True,
                   stdout=subprocess.DEVNULL)

    def prepare(host: Host) -> None:
        host.share(program, "/opt/shoal")
        (host.root / "etc/shoal").mkdir(exist_ok=True)
        shutil.copy(made, host.root / "etc/shoal/cluster.key")

    for host in network.hosts.values():
        prepare(host)
    common = "--config /dev/null --data /srv/shoal --log-file /root/log --pid-file /run/pid --daemon"
    meta.run(f"mkdir -p /srv/shoal && /opt/shoal/shoal-metaserver {common}")
    for host in stores:
        host.run(f"mkdir -p /srv/shoal && /opt/shoal/shoal-chunkserver {common} --capacity 16GiB --scrub-rate 0")
        host.slow(options.megabits)
    for host in clients:
        host.run("mkdir -p /mnt/shoal && /opt/shoal/shoal mount /mnt/shoal --config /dev/null")
        host.slow(4 * options.megabits)
        shutil.copy(__file__, host.root / "root/scale_bench.py")
    await_that("all is well", lambda: clients[0].succeeds("/opt/shoal/shoal status --config /dev/null"), 30)

    row: Row = {"servers": servers}
    for what in ("write", "read"):
        begin = time.monotonic() + options.warm_up
        end = begin + options.seconds
        running = [host.start(f"python3 scale_bench.py --work {what} /mnt/shoal/{host.name} {options.jobs} "
                              f"{options.kib << 10} {begin} {end}") for host in clients]
        time.sleep(max(0.0, begin - time.monotonic()))
        load, before = Load(), carried([host.name for host in stores])
        time.sleep(max(0.0, end - time.monotonic()))
        row[what + "_busy"], row[what + "_ours"] = load.since()
        full = options.megabits / 8 * 1e6 * options.seconds
        links = [(now - then) / full for now, then in zip(carried([host.name for host in stores]), before, strict=True)]
        print(what, "to:", *(f"{use:.2f}" for use in links[:servers]), "from:",
              *(f"{use:.2f}" for use in links[servers:]), file=sys.stderr)
        total = 0
        for process in running:
            output = process.communicate(timeout=300)[0]
            if process.returncode != 0:
                raise AssertionError(output)
            total += int(output.splitlines()[-1])
        row[what] = total / options.seconds / 1e6
    return row


# ---- the table and the chart ----

def share(rows: list[Row], what: str, row: Row) -> float:
    """Returns the throughput per server added since the first row, divided by the first row's throughput per server."""
    first = rows[0]
    if row is first:
        return 1.0
    added = (row[what] - first[what]) / (row["servers"] - first["servers"])
    return added / (first[what] / first["servers"])


def table(rows: list[Row]) -> str:
    lines = ["| chunkservers, clients | written | a server's share | read | a server's share | "
             "processors busy writing, reading |",
             "|---:|---:|---:|---:|---:|---:|"]
    for row in rows:
        lines.append(f"| {row['servers']:.0f} | {row['write']:.1f} MB/s | {share(rows, 'write', row):.2f} | "
                     f"{row['read']:.1f} MB/s | {share(rows, 'read', row):.2f} | "
                     f"{row['write_busy']:.0%}, {row['read_busy']:.0%} |")
    return "\n".join(lines)


def draw(rows: list[Row], megabits: int) -> str:
    """Returns an SVG chart of the throughput. Dashed lines show linear scaling from the first cluster size."""
    width, height, left, bottom, top = 640, 360, 60, 50, 30
    most_servers = max(row["servers"] for row in rows)
    most = max(rows[0]["read"], rows[0]["write"]) * most_servers / rows[0]["servers"] * 1.05

    def at(servers: float, rate: float) -> str:
        x = left + (width - left - 120) * servers / most_servers
        return f"{x:.1f},{height - bottom - (height - bottom - top) * rate / most:.1f}"

    def text(place: str, what: str, anchor: str = "middle") -> str:
        x, y = place.split(",")
        return f'<text x="{x}" y="{y}" text-anchor="{anchor}">{what}</text>'

    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" font-family="sans-serif" '
             'font-size="13"><rect width="100%" height="100%" fill="white"/>',
             f'<path d="M{at(0, most)} L{at(0, 0)} L{at(most_servers, 0)}" fill="none" stroke="#444"/>',
             text(f"{left},{top - 10}", "MB/s"),
             text(f"{(width - 60) / 2},{height - 10}", f"chunkservers, and as many clients; {megabits} Mbit/s a server")]
    for row in rows:
        x, y = at(row["servers"], 0).split(",")
        parts.append(text(f"{x},{float(y) + 18}", f"{row['servers']:.0f}"))
    for what, name, colour in (("read", "reading", "#1f6fb4"), ("write", "writing", "#c0562f")):
        ideal = rows[0][what] / rows[0]["servers"] * most_servers
        parts.append(f'<path d="M{at(0, 0)} L{at(most_servers, ideal)}" stroke="{colour}" stroke-dasharray="4 4" '
                     'opacity="0.5"/>')
        points = [at(row["servers"], row[what]) for row in rows]
        parts.append(f'<polyline points="{" ".join(points)}" fill="none" stroke="{colour}" stroke-width="2"/>')
        for row, point in zip(rows, points, strict=True):
            x, y = point.split(",")
            parts.append(f'<circle cx="{x}" cy="{y}" r="3.5" fill="{colour}"/>')
            parts.append(text(f"{float(x) - 6},{float(y) - 8}", f"{row[what]:.0f}", "end"))
        x, y = points[-1].split(",")
        parts.append(text(f"{float(x) + 10},{float(y) + 4}", name, "start"))
    return "\n".join([*parts, "</svg>"]) + "\n"


def main() -> None:
    if sys.argv[1:2] == ["--work"]:
        what, mine, jobs, size, begin, end = sys.argv[2:]
        return work(what, mine, int(jobs), int(size), float(begin), float(end))
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("--servers", type=int, nargs="+", default=[3, 6, 12])
    parser.add_argument("--megabits", type=int, default=40, help="of each server's link; a client's has four times that")
    parser.add_argument("--seconds", type=float, default=20, help="of each measurement")
    parser.add_argument("--warm-up", type=float, default=5, help="seconds before it")
    parser.add_argument("--jobs", type=int, default=8, help="of each client")
    parser.add_argument("--kib", type=int, default=512, help="size of the files")
    parser.add_argument("--svg", type=pathlib.Path)
    # Internal: measure only this number of servers, in new namespaces, and print the result as JSON.
    parser.add_argument("--one", type=int, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.one:
        from hosts import inside_namespaces
        inside_namespaces()
        print(json.dumps(measure(options, options.one)))
        return None
    rows = []
    for servers in options.servers:
        done = subprocess.run([sys.executable, *sys.argv, "--one", str(servers)], stdout=subprocess.PIPE, text=True)
        if done.returncode != 0:
            sys.exit(done.returncode)
        rows.append(json.loads(done.stdout.splitlines()[-1]))
        print(re.sub(r"(\.\d\d)\d+", r"\1", json.dumps(rows[-1])), file=sys.stderr)
    print(table(rows))
    if options.svg:
        options.svg.write_text(draw(rows, options.megabits))
    return None


if __name__ == "__main__":
    main()
