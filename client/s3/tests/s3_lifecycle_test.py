"""Tests lifecycle rules. A gateway applies them when it starts, and with --lifecycle-day=1s every second."""

import contextlib
import datetime
import email.utils
import fcntl
import http.client
import json
import os
import time
import urllib.parse
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from support.wait import await_that
from s3_fixtures import Shared
from s3_site import Bucket, Gateway, Upload, refused

PAST = {"Date": datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC)}
TAG = {"Key": "k", "Value": "v"}
STORED, DAY = "user.shoal.s3.lifecycle", 86400


def rule(name: str, where: dict[str, Any], **actions: Any) -> dict[str, Any]:
    return {"ID": name, "Status": "Enabled", "Filter": where, **(actions or {"Expiration": PAST})}


def put_rules(bucket: Bucket, *rules: dict[str, Any]) -> None:
    bucket.put_bucket_lifecycle_configuration(LifecycleConfiguration={"Rules": rules})


def metric(gateway: Gateway, name: str) -> int:
    return next(
        int(line.split()[1]) for line in gateway.page("/metrics")[1].splitlines() if line.startswith(f"shoal_s3_{name}")
    )


@contextlib.contextmanager
def sweeping(shared: Shared, *flags: str) -> Iterator[Gateway]:
    gateway = Gateway(shared.site, *shared.site.location, *flags)
    try:
        yield gateway
    finally:
        gateway.stop()


@contextlib.contextmanager
def holding(shared: Shared, lock: str) -> Iterator[None]:
    with open(shared.mount / ".shoal-s3/locks" / lock, "r+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def test_rules_are_kept_and_announced(shared: Shared, bucket: Bucket, other: Bucket) -> None:
    with refused("NoSuchLifecycleConfiguration"):
        bucket.get_bucket_lifecycle_configuration()
    rules = [
        rule(
            "a b", {"Prefix": "<é "}, Expiration={"Days": 2}, AbortIncompleteMultipartUpload={"DaysAfterInitiation": 3}
        ),
        rule("later", {}, Expiration={"Days": 2**31 - 1}) | {"Status": "Disabled"},
        rule("and", {"And": {"Prefix": "x", "Tags": [TAG], "ObjectSizeGreaterThan": 1, "ObjectSizeLessThan": 9}}),
        rule(
            "idle",
            {},
            Expiration={"ExpiredObjectDeleteMarker": True},
            NoncurrentVersionExpiration={"NoncurrentDays": 1},
        ),
    ]
    put_rules(bucket, *rules)
    assert other.get_bucket_lifecycle_configuration()["Rules"] == rules
    today = time.time() // DAY
    headers = [bucket.put_object(Key="<é f")["Expiration"], other.head_object(Key="<é f")["Expiration"]]
    upload = other.create_multipart_upload(Key="<é f")
    days = {today + 3, time.time() // DAY + 3}
    assert set(headers) <= {
        f'expiry-date="{email.utils.formatdate(day * DAY, usegmt=True)}", rule-id="a%20b"' for day in days
    }
    assert upload["AbortDate"].timestamp() / DAY - 1 in days and upload["AbortRuleId"] == "a b"
    assert bucket.list_parts(Key="<é f", UploadId=upload["UploadId"])["AbortDate"] == upload["AbortDate"]
    assert "Expiration" not in bucket.put_object(Key="f")

    stranger = Bucket(shared.plain.client(shared.site.add_user(bucket.name)), bucket.name)
    allow = {"Effect": "Allow", "Principal": bucket.name, "Action": "s3:GetLifecycleConfiguration"}
    with refused("AccessDenied"):
        stranger.get_bucket_lifecycle_configuration()
    bucket.put_bucket_policy(Policy=json.dumps({"Statement": [allow | {"Resource": f"arn:aws:s3:::{bucket.name}"}]}))
    assert stranger.get_bucket_lifecycle_configuration()["Rules"] == rules
    for change in stranger.delete_bucket_lifecycle, lambda: put_rules(stranger, rule("all", {})):
        with refused("AccessDenied"):
            change()

    put_rules(bucket, {"Prefix": "old", "Status": "Enabled", "Expiration": {"Days": 1}})
    assert [(one["Prefix"], bool(one["ID"])) for one in other.get_bucket_lifecycle_configuration()["Rules"]] == [
        ("old", True)
    ]
    for _ in range(2):
        bucket.delete_bucket_lifecycle()
    with refused("NoSuchLifecycleConfiguration"):
        other.get_bucket_lifecycle_configuration()


def test_invalid_rules(shared: Shared, bucket: Bucket) -> None:
    good, abort = rule("r", {}), {"DaysAfterInitiation": 1}
    for code, *rules in [
        ("MalformedXML", good | {"Status": "enabled"}),
        ("MalformedXML", good | {"Prefix": ""}),
        ("MalformedXML", rule("r", {"Prefix": "a", "Tag": TAG})),
        ("MalformedXML", rule("r", {}, Expiration=PAST | {"Days": 1})),
        ("InvalidArgument", good, good),
        ("InvalidArgument", rule("r" * 256, {})),
        ("InvalidArgument", rule("r", {}, Expiration={"Days": 0})),
        ("InvalidArgument", rule("r", {}, Expiration={"Date": "2020-01-01T01:00:00Z"})),
        ("InvalidRequest", {"Status": "Enabled", "Filter": {}}),
        ("InvalidRequest", rule("r", {"Tag": TAG}, AbortIncompleteMultipartUpload=abort)),
        ("InvalidRequest", rule("r", {"And": {"Tags": [TAG, TAG]}})),
        ("InvalidRequest", rule("r", {"And": {"ObjectSizeGreaterThan": 5, "ObjectSizeLessThan": 5}})),
        ("NotImplemented", good | {"Transitions": [{"Days": 30, "StorageClass": "GLACIER"}]}),
    ]:
        with refused(str(code)):
            bucket.put_bucket_lifecycle_configuration(LifecycleConfiguration={"Rules": rules})
    url = urllib.parse.urlsplit(
        bucket.s3.generate_presigned_url("put_bucket_lifecycle_configuration", {"Bucket": bucket.name})
    )
    for where in "<prefix>a</prefix>", "<Prefix>a</Prefix><Prefix/>", "a":  # bad filters must not match all keys
        one = f"<Rule><Status>Enabled</Status><Filter>{where}</Filter><Expiration><Days>1</Days></Expiration></Rule>"
        with contextlib.closing(http.client.HTTPConnection(shared.plain.address)) as connection:
            connection.request(
                "PUT", f"{url.path}?{url.query}", f"<LifecycleConfiguration>{one}</LifecycleConfiguration>"
            )
            assert b"MalformedXML" in connection.getresponse().read()
    with refused("NoSuchLifecycleConfiguration"):
        bucket.get_bucket_lifecycle_configuration()


def test_what_is_due_goes_to_the_trash(shared: Shared, bucket: Bucket, folder: Path) -> None:
    shared.site.shoal("trash", "on", folder)
    due = {"days/": b"", "days/a/b": b"data", "size/2": b"12", "tagged": b""}
    kept = {"daysx": b"", "future": b"", "off": b"", "size/1": b"1", "size/3": b"123"}
    for key, data in (due | kept).items():
        bucket.put(key, data, Tagging="k=v&more=1" if key == "tagged" else "k=other")
    _, long = Upload(bucket, "days/f"), Upload(bucket, "future")
    os.utime(folder / ".shoal-s3" / long.id, (0, 0))
    put_rules(
        bucket,
        rule(
            "days",
            {"Prefix": "days/"},
            Expiration={"Days": 1},
            AbortIncompleteMultipartUpload={"DaysAfterInitiation": 1},
        ),
        rule(
            "future",
            {"Prefix": "f"},
            Expiration={"Days": 9999},
            AbortIncompleteMultipartUpload={"DaysAfterInitiation": 9999},
        ),
        rule("off", {}) | {"Status": "Disabled"},
        rule("size", {"And": {"Prefix": "size/", "ObjectSizeGreaterThan": 1, "ObjectSizeLessThan": 3}}),
        rule("tag", {"Tag": TAG}),
    )
    with sweeping(shared, "--lifecycle-day=1s") as one, sweeping(shared, "--lifecycle-day=1s") as two:
        await_that("all is gone", lambda: sorted(os.listdir(folder)) == [".shoal-s3", "daysx", "future", "off", "size"])
        await_that("the upload is gone", lambda: os.listdir(folder / ".shoal-s3") == [long.id])
        await_that(
            "they are counted", lambda: metric(one, "expired_objects") + metric(two, "expired_objects") == len(due)
        )
    assert bucket.keys() == sorted(kept)
    bucket.delete_bucket_lifecycle()
    before = (folder / "off").stat().st_ctime_ns
    shared.site.shoal("undelete", folder / "days/a/b")
    assert bucket.get("days/a/b") == b"data" and (folder / "days/a/b").stat().st_ctime_ns > before + 10**9


def test_age_counts_from_the_arrival(shared: Shared, bucket: Bucket, folder: Path) -> None:
    def expiry(key: str) -> float:
        return email.utils.parsedate_to_datetime(fast.head_object(Key=key)["Expiration"].split('"')[1]).timestamp()

    put_rules(bucket, rule("in", {"Prefix": "in/"}, Expiration={"Days": 1000}))
    for key in "out/f", "out/d/f", "in/d/f":
        bucket.put(key)
    with sweeping(shared, "--lifecycle-day=1s") as gateway:
        fast = Bucket(gateway.s3, bucket.name)
        first = expiry("in/d/f")
        await_that("a day has passed", lambda: time.time() > first - 1000 + 0.1)
        os.utime(folder / "out/f", (0, 0))
        (folder / "out/f").rename(folder / "in/f")
        (folder / "out/d").rename(folder / "in/moved")
        assert expiry("in/f") > first and expiry("in/moved/f") > first and expiry("in/d/f") == first
        await_that("a scan has seen it", lambda: "user.shoal.s3.arrived" in os.listxattr(folder / "in/moved"))
        noted = expiry("in/moved/f")
        await_that("a day has passed", lambda: time.time() > noted - 1000 + 0.1)
        bucket.put("in/moved/g")
        assert expiry("in/moved/f") == noted


def test_what_changes_after_the_scan_stays(shared: Shared, bucket: Bucket, folder: Path) -> None:
    (folder / "d").mkdir()
    keys = ["d/replaced", "d/retagged", "d/rewritten", "d/unruled"]
    for key in *keys, "d/rest":
        bucket.put(key, b"old", Tagging="k=v")
    rules = [rule("aged", {}, Expiration={"Days": 9999}), rule("r", {"And": {"Prefix": "d/r", "Tags": [TAG]}})]
    put_rules(bucket, *rules)
    fewer = os.getxattr(folder, STORED)
    put_rules(bucket, *rules, rule("u", {"Prefix": "d/u"}))
    damaged = Bucket(bucket.s3, "a-" + bucket.name)
    damaged.create_bucket()
    damaged.put("d/rest", Tagging="k=v")
    os.setxattr(shared.mount / damaged.name, STORED, fewer[:-5] + bytes([fewer[-5] ^ 1]) + fewer[-4:])
    with contextlib.ExitStack() as stack:
        with holding(shared, "rules"):
            gateway = stack.enter_context(sweeping(shared))
            await_that("the scan has seen them", lambda: "user.shoal.s3.arrived" in os.listxattr(folder / "d"))
            bucket.put("d/replaced", b"old", Tagging="k=v")
            bucket.delete_object_tagging(Key="d/retagged")
            (folder / "d/rewritten").write_bytes(b"new")
            os.setxattr(folder, STORED, fewer)
        with holding(shared, "scan"):
            assert bucket.keys() == keys and damaged.keys() == ["d/rest"] and metric(gateway, "sweep_failures") >= 1
    for one in bucket, damaged:
        one.delete_bucket_lifecycle()
