"""Tests the gateway's listings against a sorted in-memory model of the keys."""

import concurrent.futures
import contextlib
import http.client
import os
import random
import re
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

from support.dev_cluster import free_address
from support.wait import await_that
from s3_fixtures import Shared
from s3_site import LONG, SEED, Bucket, Gateway, refused

LETTERS = "aab-.0 +é\U0001f41f"  # characters that sort before and after "/"
MARKERS = {"list_objects": "Marker", "list_objects_v2": "StartAfter", "list_object_versions": "KeyMarker"}


class Tree:
    def __init__(self, bucket: Bucket, folder: Path) -> None:
        self.bucket, self.folder, self.random = bucket, folder, random.Random(SEED)
        self.keys: set[str] = set()
        self.dirs = [""]
        for _ in range(80):
            self.change()

    def word(self, letters: str = LETTERS) -> str:
        return "".join(self.random.choices(letters, k=self.random.randint(1, 2)))

    def change(self) -> None:
        key = self.random.choice(self.dirs) + self.word()
        if key in self.keys:
            (self.folder / key).unlink()
            self.keys.remove(key)
        elif (self.folder / key).exists():
            return
        elif self.random.random() < 0.75:
            (self.folder / key).touch()
            self.keys.add(key)
        else:
            (self.folder / key).mkdir()
            self.dirs.append(key + "/")
            if self.random.random() < 0.3:
                self.bucket.put(key + "/")
                self.keys.add(key + "/")

    def place(self) -> str:
        key = self.random.choice(sorted(self.keys) + self.dirs)
        return self.random.choice(["", "", key, key[: self.random.randint(0, len(key))], self.word(LETTERS + "/")])

    def expect(self, prefix: str, delimiter: str, after: str) -> list[tuple[str, bool]]:
        entries = set()
        for key in self.keys | (set(self.dirs) - {prefix} if delimiter == "/" else set()):
            if key.startswith(prefix):
                at = key.find(delimiter, len(prefix)) if delimiter else -1
                entries.add((key, False) if at < 0 else (key[: at + len(delimiter)], True))
        return sorted(entry for entry in entries if entry[0] > after)


@contextlib.contextmanager
def repeating(step: Callable[[], None]) -> Iterator[None]:
    done = threading.Event()

    def repeat() -> None:
        while not done.is_set():
            step()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
        running.result()


def test_random_listings(bucket: Bucket, folder: Path) -> None:
    tree = Tree(bucket, folder)
    for turn in range(2000 if LONG else 200):
        if turn % 3 == 0:
            tree.change()
        call, size = tree.random.choice(list(MARKERS)), tree.random.choice([1, 3, 7, 20, 1000])
        prefix, after = tree.place(), tree.place()
        delimiter = tree.random.choice(["", "/", "/", "a/", "/a", tree.word()])
        found = []
        for page in bucket.pages(call, Prefix=prefix, Delimiter=delimiter, MaxKeys=size, **{MARKERS[call]: after}):
            keys = [(one["Key"], False) for one in page.get("Contents", page.get("Versions", []))]
            prefixes = [(one["Prefix"], True) for one in page.get("CommonPrefixes", [])]
            assert keys == sorted(keys) and prefixes == sorted(prefixes)
            assert len(keys + prefixes) == size if page["IsTruncated"] else len(keys + prefixes) <= size
            found += sorted(keys + prefixes)
        assert found == tree.expect(prefix, delimiter, after), (SEED, call, prefix, delimiter, after, size)


def test_listings_while_a_mount_changes_the_tree(bucket: Bucket, folder: Path) -> None:
    tree = Tree(bucket, folder)
    files = sorted(key for key in tree.keys if not key.endswith("/"))

    def churn() -> None:
        for passing in folder / tree.random.choice(tree.dirs) / "aX", folder.parent / "passing":
            passing.mkdir()
            (passing / "f").touch()
            (passing / "f").rename(folder / tree.random.choice(files))
            passing.rmdir()

    with repeating(churn):
        for _ in range(200 if LONG else 15):
            assert [key for key in bucket.keys(MaxKeys=9) if "X" not in key] == sorted(tree.keys)
            assert bucket.name in [one["Name"] for one in bucket.s3.list_buckets()["Buckets"]]


def test_a_large_directory_is_read_once_for_a_listing(bucket: Bucket, other: Bucket, folder: Path) -> None:
    for name in *(f"{n:05}" for n in range(10_000)), os.fsdecode(b"no UTF-8 \xff"):
        os.mknod(folder / name)
    token = bucket.list_objects_v2(StartAfter="09996", MaxKeys=1)["NextContinuationToken"]
    (folder / "09998").rename(folder / "late")
    assert bucket.keys(ContinuationToken=token) == ["09999"]
    assert other.keys(ContinuationToken=token) == bucket.keys(StartAfter="09997") == ["09999", "late"]
    with refused("InvalidArgument"):
        bucket.keys(ContinuationToken="made up")


def test_what_a_listing_costs(shared: Shared, bucket: Bucket, folder: Path) -> None:
    count, cluster, at, address = 600, shared.site.cluster, Path(tempfile.mkdtemp()), free_address()
    for number in range(count):  # the creating mount keeps exclusive leases on these files
        (folder / f"{number:03}").touch()
        os.setxattr(folder / f"{number:03}", "user.shoal.s3", b"type=text")
    shared.site.shoal("mount", at, "-o", f"nosharecache,nosymfollow,noatime,http={address}")
    stranded = next(shared.mount.glob(".*/transit")) / "old"
    stranded.touch()
    os.utime(stranded, (0, 0))
    gateway = Gateway(shared.site, "--dir", at / "buckets")
    await_that("the first sweep has read the settings of all buckets", lambda: not stranded.exists())
    fresh = Bucket(gateway.s3, bucket.name)

    def cost() -> tuple[float, ...]:
        with contextlib.closing(http.client.HTTPConnection(address)) as connection:
            connection.request("GET", "/metrics")
            found = re.search(r'seconds_count{op="GETXATTR"} (\d+)', connection.getresponse().read().decode())
        asked = (
            cluster.metric("metaserver", f'shoal_metaserver_calls_total{{method="{one}"}}')
            for one in ("LOOKUP", "GET_ATTR", "GET_XATTR")
        )
        return sum(asked), int(found[1]) if found else 0

    before = cost()
    assert len(fresh.keys(MaxKeys=200)) == count
    cold = cost()
    assert len(fresh.keys(MaxKeys=200)) == count
    warm = cost()
    assert warm[0] - before[0] < count / 4, "requests to the metaserver"
    assert cold[1] - before[1] < 1.5 * count and warm[1] - cold[1] < count / 2, "requests to the mount"

    fresh.list_objects_v2(MaxKeys=200)  # makes the gateway prefetch the next page
    etag = bucket.put("300", b"new", StorageClass="STANDARD_IA")
    (folder / "301").write_bytes(b"longer")
    listed = fresh.list_objects_v2(StartAfter="199", MaxKeys=200)["Contents"]
    assert (listed[100]["ETag"], listed[101]["Size"]) == (etag, 6)
    assert fresh.list_objects_v2(Prefix="300")["Contents"] == [listed[100]]
    os.removexattr(folder / "300", "user.shoal.s3")
    assert fresh.list_objects_v2(Prefix="300")["Contents"][0]["ETag"] == bucket.etag("300") != etag
    gateway.stop()
    subprocess.check_call(["umount", at])
