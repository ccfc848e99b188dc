"""Multipart uploads in a quota that they nearly fill."""

import concurrent.futures
import random
import stat
from pathlib import Path

import botocore.exceptions
from support.wait import await_that
from s3_fixtures import Shared
from s3_site import LONG, MIB, SEED, Bucket, Gateway, Upload, await_changes, refused

A, B, C = (random.Random(n).randbytes(5 * MIB + n) for n in range(3))


def limit(shared: Shared, folder: Path, mib: int) -> None:
    shared.site.shoal("quota", "set", folder, "--size", f"{mib}MiB")


def sizes_of(upload: Upload, folder: Path) -> dict[str, int]:
    return {one.name: one.stat().st_size for one in (folder / ".shoal-s3" / upload.id).iterdir()}


def joined(shared: Shared, bucket: Bucket, folder: Path, *parts: bytes) -> Upload:
    """Uploads the parts under a tight quota, so that their bytes remain only in the assembled file."""
    limit(shared, folder, 120)
    upload = Upload(bucket, "f")
    for number, data in enumerate(parts, 1):
        upload.add(number, data)
    await_that("the parts are moved", lambda: sizes_of(upload, folder)[str(len(parts))] == 0)
    assert sum(sizes_of(upload, folder).values()) < sum(map(len, parts)) + 1000
    return upload


def test_parts_in_any_order_and_of_any_origin(shared: Shared, bucket: Bucket, other: Bucket, folder: Path) -> None:
    source = Bucket(bucket.s3, bucket.name + "-source")
    source.create_bucket()
    source.put("c", C)
    limit(shared, folder, 18)
    upload = Upload(bucket, "f")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        copied = pool.submit(other.upload_part_copy, **upload.names, PartNumber=7, CopySource=f"{source.name}/c")
        list(pool.map(upload.add, [2, 1], [B, A]))
    upload.etags[7] = copied.result()["CopyPartResult"]["ETag"]
    upload.add(2, B)
    with refused("QuotaExceeded"):
        upload.add(2, B[::-1])
    upload.complete()
    assert other.get("f") == A + B + C


def test_a_failed_completion_keeps_all_parts(shared: Shared, bucket: Bucket, other: Bucket, folder: Path) -> None:
    upload = joined(shared, bucket, folder, A, B, b"end")
    listed = other.list_parts(**upload.names)["Parts"]
    assert [(one["Size"], one["ETag"]) for one in listed] == list(
        zip([len(A), len(B), 3], upload.etags.values(), strict=True)
    )
    limit(shared, folder, 17)
    upload.add(1, A[::-1])
    await_that("the part is in its place", lambda: sizes_of(upload, folder)["1"] == 0)
    with refused("NoSuchKey"):
        upload.complete(1, 3, IfMatch='"other"')
    upload.bucket = other
    upload.complete()
    assert bucket.get("f") == A[::-1] + B + b"end"


def test_a_joined_part_is_replaced_by_a_longer_one(shared: Shared, bucket: Bucket, folder: Path) -> None:
    upload = joined(shared, bucket, folder, A, b"end")
    upload.add(1, B)
    upload.complete()
    assert bucket.get("f") == B + b"end"


def test_older_gateways_cannot_join_moved_parts(shared: Shared, bucket: Bucket, folder: Path) -> None:
    upload = Upload(bucket, "f")
    upload.add(1, A)
    index = folder / ".shoal-s3" / upload.id / "index"
    await_that("the part is joined", lambda: index.stat().st_size)
    assert sizes_of(upload, folder) == {"1": len(A), "whole": len(A), "index": 32}  # the older gateways' layout
    limit(shared, folder, 13)
    upload.add(2, B)
    assert stat.S_ISSOCK(index.stat().st_mode)
    (index.parent / "whole").write_bytes(b"")
    with refused("InvalidPart"):
        upload.complete()


def test_gateways_that_die_while_they_move_parts(shared: Shared, bucket: Bucket, folder: Path) -> None:
    upload, chance = joined(shared, bucket, folder, A, B, b"end"), random.Random(SEED)
    limit(shared, folder, 12)
    for turn in range(20 if LONG else 2):
        gateway = Gateway(shared.site)
        upload.bucket = Bucket(gateway.s3, bucket.name)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            running = pool.submit(upload.complete, *[(2, 3), (1, 2, 3)][turn % 2], IfMatch='"other"')
            await_changes(folder / ".shoal-s3" / upload.id, chance.randint(1, 8), running)
            gateway.process.kill()
        assert isinstance(running.exception(), (botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError))
    upload.bucket = bucket
    upload.complete()
    assert bucket.get("f") == A + B + b"end"
