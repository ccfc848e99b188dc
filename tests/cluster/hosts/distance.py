#!/usr/bin/env -S PYTHONPATH=tests python3
"""Counts how often programs wait for a distant cluster: distance.py PACKAGES [MILLISECONDS]

PACKAGES is the folder with the Debian packages, or a build directory. Three machines run the cluster, and the client's
round trip to them takes MILLISECONDS (default 50). For each program, prints how many requests to the mount took most of
a round trip or longer, according to the mount's metrics.
"""
import pathlib
import re
import sys
import time

from cluster import await_well, set_up, step
from hosts import Host, inside_namespaces
from support.wait import await_that

TREE = "/usr/include/linux"  # some 800 files in 30 directories
MOUNT = "shoal mount -o log_level=info /mnt/shoal"
PROGRAMS = [
    ("tar x", "a tree of {files} files", "tar xf /root/tree.tar -C {dir}"),
    ("ls -lR", "the same, just made here", "ls -lR {dir} >/dev/null"),
    ("ls -lR", "in a new mount", "ls -lR {dir} >/dev/null"),
    ("git init, add, commit", "the same", "cd {dir} && git init -q . && git add . && git commit -qm all"),
    ("git status", "after that", "cd {dir} && git status --short"),
    ("git status", "in a new mount", "cd {dir} && git status --short"),
    ("cat", "all files of one directory, in a new mount", "cat {dir}/linux/*.h >/dev/null"),
    ("rm -r", "all of it", "rm -r {dir}"),
]


def count_slow(host: Host, seconds: float) -> int:
    """Returns how many requests since the mount started were slower than about `seconds`. The mount's metrics are
    histograms, so the threshold is the largest bucket limit below `seconds`."""
    host.run("kill -USR1 $(pgrep -f 'shoal mount' | head -1)")
    time.sleep(0.5)
    log = host.run("tail -c 300000 /var/log/shoal/mount-mnt-shoal.log | LC_ALL=C tr -cd '[:print:]\\n'")
    calls: dict[str, dict[float, int]] = {}
    for operation, limit, count in re.findall(r'shoal_mount_request_seconds_bucket\{op="(\w+)",le="([^"]+)"\} (\d+)',
                                              log[log.rfind("metrics:"):]):
        calls.setdefault(operation, {})[float(limit)] = int(count)
    return sum(buckets[float("inf")] - max(count for limit, count in buckets.items() if limit < seconds)
               for buckets in calls.values())


def main() -> None:
    far = int(sys.argv[2]) if len(sys.argv) > 2 else 50
    _, _, client = set_up(pathlib.Path(sys.argv[1]).resolve())
    await_well(client)
    client.run(f"shoal umount /mnt/shoal && {MOUNT}")
    client.delay(far // 2)
    await_that("the way is long", lambda: client.succeeds("shoal status"), 30)
    directory = "/mnt/shoal/far"
    client.run(f"tar cf /root/tree.tar -C {pathlib.Path(TREE).parent} {pathlib.Path(TREE).name}; mkdir -p {directory}; "
               "git config --global user.email a@b; git config --global user.name a; "
               "git config --global --add safe.directory '*'")
    files = sum(1 for path in pathlib.Path(TREE).rglob("*") if path.is_file())
    step("far")
    print("\n| program | on | calls that waited |\n|---|---|---:|")
    for name, how, command in PROGRAMS:
        if "new mount" in how:
            client.run(f"shoal umount /mnt/shoal && {MOUNT}")
        before = count_slow(client, far * 0.8 / 1000)
        client.run(command.format(dir=directory), seconds=600)
        waited = count_slow(client, far * 0.8 / 1000) - before
        print(f"| `{name}` | {how.format(files=files)} | {waited} |", flush=True)


if __name__ == "__main__":
    inside_namespaces()
    main()
