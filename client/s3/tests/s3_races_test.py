"""Tests races between two gateways that change the same keys."""

import concurrent.futures
import functools
import hashlib
import os
from collections.abc import Callable
from pathlib import Path

import botocore.exceptions
from s3_site import LONG, Bucket


def at_once(work: Callable[[int, Bucket], object], buckets: list[Bucket]) -> list[object]:
    with concurrent.futures.ThreadPoolExecutor(len(buckets)) as pool:
        return list(pool.map(work, range(len(buckets)), buckets))


def wins(key: str, number: int, bucket: Bucket, **condition: str) -> bool:
    try:
        bucket.put(key, b"%d" % number, **condition)
    except botocore.exceptions.ClientError as error:
        assert error.response["Error"]["Code"] == "PreconditionFailed"
        return False
    return True


def test_one_creator_wins(bucket: Bucket, other: Bucket) -> None:
    for turn in range(20):
        won = at_once(functools.partial(wins, f"{turn}/f", IfNoneMatch="*"), [bucket, other] * 8)
        assert won.count(True) == 1 and int(bucket.get(f"{turn}/f")) == won.index(True)


def test_a_counter_loses_no_update(bucket: Bucket, other: Bucket) -> None:
    total = 1000 if LONG else 100

    def count(_: int, gateway: Bucket) -> None:
        done = 0
        while done < total // 4:
            got = gateway.get_object(Key="counter")
            value = got["Body"].read()
            assert got["ETag"] == f'"{hashlib.md5(value).hexdigest()}"'
            done += wins("counter", int(value) + 1, gateway, IfMatch=got["ETag"])

    bucket.put("counter", b"0")
    at_once(count, [bucket, other] * 2)
    assert int(bucket.get("counter")) == total


def test_pruning_disturbs_no_writer(bucket: Bucket, other: Bucket, folder: Path) -> None:
    def come_and_go(number: int, gateway: Bucket) -> None:
        for turn in range(500 if LONG else 30):
            key = f"a/b/{number}" + "/" * (turn % 2)
            assert gateway.put(key) == gateway.etag(key)
            gateway.delete_object(Key=key)

    at_once(come_and_go, [bucket, other, bucket])
    assert os.listdir(folder) == []
