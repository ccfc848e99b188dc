"""Multipart uploads."""

import base64
import io
import os
import random
import time
import zlib
from pathlib import Path

from support.wait import await_that
from s3_fixtures import Shared
from s3_site import MIB, Bucket, Gateway, Upload, refused

A, B, C = (random.Random(n).randbytes(5 * MIB + n) for n in range(3))


def test_the_transfer_manager(bucket: Bucket, other: Bucket, folder: Path) -> None:
    data, back = A + B + C + A, io.BytesIO()
    other.upload_fileobj(Fileobj=io.BytesIO(data), Key="d/f")
    other.copy(CopySource={"Bucket": bucket.name, "Key": "d/f"}, Key="copy")
    bucket.download_fileobj(Key="copy", Fileobj=back)
    assert back.getvalue() == (folder / "d/f").read_bytes() == data and bucket.etag("d/f").endswith('-3"')
    await_that("the parts are gone", lambda: not os.listdir(folder / ".shoal-s3"))


def test_completion_copies_nothing(bucket: Bucket, other: Bucket, folder: Path) -> None:
    upload = Upload(bucket, "f", ChecksumAlgorithm="CRC32", ChecksumType="FULL_OBJECT", Metadata={"k": "v"})
    for number, data, gateway in (2, B, bucket), (1, A, other), (3, C, bucket):
        upload.bucket = gateway
        upload.add(number, data)
    whole = folder / ".shoal-s3" / upload.id / "whole"
    await_that("the parts are joined", lambda: whole.stat().st_size == len(A + B + C))
    before = whole.stat()
    assert bucket.keys() == []
    assert base64.b64decode(upload.complete()["ChecksumCRC32"]) == zlib.crc32(A + B + C).to_bytes(4, "big")
    after = (folder / "f").stat()
    assert (after.st_ino, after.st_mtime_ns) == (before.st_ino, before.st_mtime_ns)
    assert other.get("f") == A + B + C and other.get("f", PartNumber=2) == B
    (folder / "f").write_bytes(b"new")
    assert other.get("f", PartNumber=1) == b"new" and other.head_object(Key="f")["Metadata"] == {"k": "v"}


def test_other_parts_than_were_joined(bucket: Bucket) -> None:
    for added, chosen in [
        ([(1, A), (2, B), (3, b"end")], [1, 3]),
        ([(1, A), (2, b"end")], [1]),
        ([(1, A), (2, b"end"), (1, A[::-1])], [1, 2]),
        ([(7, A), (10000, b"")], [7, 10000]),
    ]:
        upload = Upload(bucket, "f")
        for number, data in added:
            upload.add(number, data)
        upload.complete(*chosen)
        assert bucket.get("f") == b"".join(dict(added)[number] for number in chosen)


def test_an_interrupted_join(bucket: Bucket, folder: Path) -> None:
    for name, left in ("whole", b"half a part"), ("index", bytes(40)):
        upload = Upload(bucket, "f")
        upload.add(1, A)
        with open(folder / ".shoal-s3" / upload.id / name, "ab") as file:
            file.write(left)
        upload.add(2, b"end")
        upload.complete()
        assert bucket.get("f") == A + b"end"


def test_completion_succeeds_only_with_its_object(bucket: Bucket) -> None:
    upload, aborted = Upload(bucket, "f"), Upload(bucket, "f")
    upload.add(1, b"x")
    upload.add(2, b"y")
    upload.etags[3] = upload.etags[1]
    for code, numbers in ("EntityTooSmall", [1, 2]), ("InvalidPartOrder", [2, 1]), ("InvalidPart", [3]):
        with refused(code):
            upload.complete(*numbers)
    for key, name in ("g", upload.id), ("f", ".."), ("f", f"../.shoal-s3/{upload.id}"):
        with refused("NoSuchUpload"):
            bucket.abort_multipart_upload(Key=key, UploadId=name)
    assert upload.complete(1)["ETag"] == upload.complete(1)["ETag"] == bucket.etag("f")
    aborted.add(1, b"x")
    bucket.abort_multipart_upload(**aborted.names)
    with refused("NoSuchUpload"):
        aborted.complete()


def test_pages_of_uploads_and_parts(bucket: Bucket) -> None:
    uploads = [Upload(bucket, key) for key in ("a", "a", "b/1", "b/2", "c")]
    singly = {"PaginationConfig": {"PageSize": 1}}
    found = bucket.pages("list_multipart_uploads", Delimiter="/", **singly).build_full_result()
    assert [one["UploadId"] for one in found["Uploads"]] == [uploads[n].id for n in (0, 1, 4)]
    assert found["CommonPrefixes"] == [{"Prefix": "b/"}]
    for number in 10, 2, 1:
        uploads[0].add(number, bytes(number))
    assert list(bucket.pages("list_parts", **uploads[0].names, **singly).search("Parts[].Size")) == [1, 2, 10]


def test_idle_uploads_go_and_bypass_the_trash(shared: Shared, bucket: Bucket, folder: Path) -> None:
    shared.site.shoal("trash", "on", folder)
    old, young = Upload(bucket, "old"), Upload(bucket, "young")
    for upload, days in (old, 7.1), (young, 6.9):
        upload.add(1, b"replaced")
        upload.add(1, b"data")
        os.utime(folder / ".shoal-s3" / upload.id, (0, time.time() - days * 86400))
    sweeper = Gateway(shared.site)
    await_that("the old upload is gone", lambda: os.listdir(folder / ".shoal-s3") == [young.id])
    sweeper.stop()
    young.complete()
    await_that("the parts are gone", lambda: not os.listdir(folder / ".shoal-s3"))
    shared.site.shoal("undelete", folder, "--since", "1 hour ago")
    assert {one.stat().st_size for one in folder.glob(".shoal-s3/*/*")} == {0} and bucket.get("young") == b"data"
