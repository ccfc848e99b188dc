"""Compares Shoal's S3 gateway with its mount and with SeaweedFS's gateway. The client is curl, over plain HTTP.

  put_large, get_large   one object; for the mount, fio with fsync
  put_4k, get_4k         16 at a time
  list                   all keys of one directory, 1,000 at a time; they are made through the mount
  complete               the last request of a multipart upload, whose 16 MiB parts were sent four at a time

Both systems keep three copies. Shoal syncs them before it answers; SeaweedFS does not. --seaweedfs needs root.
"""
import argparse
import json
import os
import re
import statistics
import time
import urllib.parse
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from bench_cluster import builds_of, declare_builds, running
from bench_parts import Failed, call, fio_jobs, in_turn, need_root, positive, scratch, wait_for
from peer_clusters import SeaweedFS
from slow_link import ADDRESS

MIB, LARGE_MIB, PART_MIB, SMALL_OBJECTS = 1 << 20, 512, 16, 1500
UNITS = {"put_large": "MiB/s", "get_large": "MiB/s", "put_4k": "1/s", "get_4k": "1/s", "list": "keys/s", "complete": "ms"}


def declare(parser: argparse.ArgumentParser) -> None:
    declare_builds(parser)
    parser.add_argument("--keys", type=positive, default=100_000, help="in the listed directory")
    parser.add_argument("--upload", type=positive, default=4096, metavar="MIB", help="size of the multipart upload")
    parser.add_argument("--rounds", type=positive, default=2)
    parser.add_argument("--rows", nargs="+", choices=list(UNITS), default=list(UNITS), help="a get needs its put")
    parser.add_argument("--seaweedfs", metavar="DIR", help="where weed is")


def texts_of(tag: str, xml: str) -> list[str]:
    return re.findall(f"<{tag}>([^<]+)</{tag}>", xml)


class Gateway:
    def __init__(self, name: str, endpoint: str, user: str, mount: Path, inside: Sequence[str] = ()) -> None:
        self.name, self.url, self.folder = name, f"{endpoint}/bench", mount / "buckets/bench"
        self.command = [*inside, "curl", "--no-progress-meter", "--fail", "--fail-early", "--noproxy", "*", "--user", user,
                        "--aws-sigv4", "aws:amz:us-east-1:s3", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]

    def curl(self, path: str, *words: object) -> str:
        """Sends a signed request and returns curl's output. Sort the query's parameters: curl 7 signs them as given."""
        return call(*self.command, *words, self.url + path)

    def seconds(self, path: str, *words: object) -> float:
        begin = time.monotonic()
        self.curl(path, "-o", os.devnull, *words)
        return time.monotonic() - begin

    def prepare(self, keys: int) -> None:
        self.curl("", "-X", "PUT")
        wait_for("the bucket", self.folder.exists)
        (self.folder / "many").mkdir()
        for number in range(keys):
            os.close(os.open(self.folder / f"many/{number}", os.O_CREAT | os.O_WRONLY))
            if self.name == "Shoal":  # add the gateway's metadata attribute; files without it would list unfairly fast
                os.setxattr(self.folder / f"many/{number}", "user.shoal.s3", b"type=text")

    def listing_rate(self, keys: int) -> float:
        begin, found, after = time.monotonic(), 0, ""
        while True:
            page = self.curl(f"?{after}list-type=2&prefix=many%2F")
            found += sum(key != "many/" for key in texts_of("Key", page))
            if not (tokens := texts_of("NextContinuationToken", page)):
                break
            after = f"continuation-token={urllib.parse.quote(tokens[0], safe='')}&"
        if found != keys:
            raise Failed(f"{self.name} has listed {found} of {keys} keys")
        return keys / (time.monotonic() - begin)

    def completion_time(self, part: Path, count: int) -> float:
        upload = "uploadId=" + texts_of("UploadId", self.curl("/parts?uploads=", "-X", "POST"))[0]
        etag = self.curl(f"/parts?partNumber=[1-{count}]&{upload}", "-T", part, "-Z", "--parallel-max", 4,
                         "-w", "%header{etag}\n").split()[0]
        parts = "".join(f"<Part><PartNumber>{n + 1}</PartNumber><ETag>{etag}</ETag></Part>" for n in range(count))
        seconds = self.seconds(f"/parts?{upload}", "-H", "Content-Type: application/xml", "--data-binary",
                               f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>")
        if int(self.curl("/parts", "-I", "-o", os.devnull, "-w", "%header{content-length}")) != count * PART_MIB * MIB:
            raise Failed(f"{self.name} has completed the upload with a wrong size")
        return seconds

    def measure(self, row: str, files: Path, options: argparse.Namespace, turn: int) -> float:
        os.sync()
        if row == "list":
            return self.listing_rate(options.keys)
        if row == "complete":
            return 1000 * self.completion_time(files / "part", max(1, options.upload // PART_MIB))
        verb, size = row.split("_")
        words = ["-T", str(files / size)] if verb == "put" else []
        if size == "large":
            return LARGE_MIB / self.seconds("/large", *words)
        return SMALL_OBJECTS / self.seconds(f"/small{turn}/[1-{SMALL_OBJECTS}]", *words, "-Z", "--parallel-max", 16)


def start_seaweedfs(programs: str, folder: Path, stack: ExitStack) -> Gateway:
    need_root("makes a network namespace for SeaweedFS")
    peer = SeaweedFS(programs, folder, stack)
    peer.start()
    account = {"name": "bench", "credentials": [{"accessKey": "bench", "secretKey": "dummy"}], "actions": ["Admin"]}
    (folder / "s3.json").write_text(json.dumps({"identities": [account]}))
    peer.spawn("s3", 8333, "weed", "-logdir=.", "s3", f"-filer={ADDRESS}:8888", f"-ip.bind={ADDRESS}",
               f"-config={folder}/s3.json", f"-localSocket={folder}/s3.sock")
    return Gateway(peer.name, f"http://{ADDRESS}:8333", "bench:dummy", peer.mount, peer.inside)


def report(row: str, figures: dict[str, list[float]]) -> None:
    ours = figures.pop("Shoal")
    line = f"{row:10}{statistics.median(ours):10.1f} {UNITS[row]:7}"
    for name, theirs in sorted(figures.items()):
        ratio = statistics.median(a / b for a, b in zip(ours, theirs, strict=True))
        line += f"{name:>11}{statistics.median(theirs):10.1f}, ratio {ratio:.2f}"
    print(line, flush=True)


def run(options: argparse.Namespace) -> int:
    with scratch() as own, running(builds_of(options.bin)[0], own / "cluster") as cluster, ExitStack() as stack:
        for name, size in (("4k", 4096), ("part", PART_MIB * MIB), ("large", LARGE_MIB * MIB)):
            (own / name).write_bytes(os.urandom(size))
        s3 = json.loads(cluster.dev("start", "--s3", "--json"))["s3"]
        gateways = [Gateway("Shoal", s3["endpoint"], f"{s3['access_key']}:{s3['secret_key']}", cluster.mnt)]
        if options.seaweedfs:
            gateways.append(start_seaweedfs(options.seaweedfs, own / "peer", stack))
        for gateway in gateways:
            gateway.prepare(options.keys)
        for row in options.rows:
            figures: dict[str, list[float]] = {}
            for turn in range(1 if row == "complete" else options.rounds):
                for gateway in in_turn(gateways, turn):
                    figures.setdefault(gateway.name, []).append(gateway.measure(row, own, options, turn))
                if row.endswith("large"):
                    how = ["--rw=write", "--end_fsync=1"] if row == "put_large" else ["--rw=read"]
                    figures.setdefault("the mount", []).append(fio_jobs(cluster.mnt, 1, LARGE_MIB, "--bs=1M", *how)[0])
            report(row, figures)
    return 0
