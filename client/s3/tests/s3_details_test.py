"""Tests details of S3 responses that the random comparison with MinIO can't check, or rarely reaches."""

import json
import os
import urllib.parse
from pathlib import Path

import urllib3
from s3_fixtures import Shared
from s3_site import MIB, Bucket, Upload, refused


def test_a_copy_onto_itself_is_a_new_object(bucket: Bucket, other: Bucket, folder: Path) -> None:
    (folder / "f").write_bytes(b"x")
    os.utime(folder / "f", (1e9, 1e9))
    copy = bucket.copy_object(Key="f", CopySource=f"{bucket.name}/f", MetadataDirective="REPLACE")["CopyObjectResult"]
    dates = other.head_object(Key="f")["LastModified"], other.list_objects_v2()["Contents"][0]["LastModified"]
    assert dates == (copy["LastModified"],) * 2 and dates[0].timestamp() > 1e9
    os.utime(folder / "f", (5e8, 5e8))
    assert other.head_object(Key="f")["LastModified"].timestamp() == 5e8


def test_policies_see_the_key_of_a_versioned_source(shared: Shared, bucket: Bucket) -> None:
    copier = Bucket(shared.plain.client(shared.site.add_user("copier")), bucket.name)
    arn = f"arn:aws:s3:::{bucket.name}"
    allow = {"Effect": "Allow", "Principal": "copier", "Action": "s3:*", "Resource": f"{arn}/*"}
    deny = {"Effect": "Deny", "Principal": "copier", "Action": "s3:GetObject", "Resource": f"{arn}/secret"}
    bucket.put_bucket_policy(Policy=json.dumps({"Statement": [allow, deny]}))
    for key in "secret", "open", "secret?versionId=null":
        bucket.put(key, key.encode())
    for key in "open", "secret?versionId=null":
        for version in {}, {"VersionId": "null"}:
            copier.copy_object(Key="copy", CopySource={"Bucket": bucket.name, "Key": key, **version})
            assert copier.get("copy") == key.encode()
    for name, code in ("null", "AccessDenied"), ("1", "InvalidArgument"), ("null?versionId=null", "InvalidArgument"):
        with refused(code):
            copier.copy_object(Key="copy", CopySource={"Bucket": bucket.name, "Key": "secret", "VersionId": name})


def test_the_parts_of_an_object(bucket: Bucket) -> None:
    upload = Upload(bucket, "f")
    upload.add(1, bytes(5 * MIB))
    upload.add(2, b"x")
    upload.complete()
    for number, size in (1, 5 * MIB), (2, 1):
        got = bucket.get_object_attributes(
            Key="f", ObjectAttributes=["ObjectParts"], MaxParts=1, PartNumberMarker=number - 1
        )
        page = got["ObjectParts"]
        assert page["Parts"] == [{"PartNumber": number, "Size": size}]
        assert (page["TotalPartsCount"], page["IsTruncated"], page["NextPartNumberMarker"]) == (2, number == 1, number)
        assert got["ResponseMetadata"]["HTTPHeaders"]["last-modified"].endswith(" GMT")


def test_limits(bucket: Bucket) -> None:
    bucket.put("0", Tagging=urllib.parse.urlencode({"é" * 128: "é" * 256}))
    with refused("BadRequest"):
        bucket.put("0", Tagging=urllib.parse.urlencode({str(number): "" for number in range(11)}))
    for keys in [], range(1001), ["0", "\x01"]:
        with refused("MalformedXML"):
            bucket.delete_objects(Delete={"Objects": [{"Key": str(key)} for key in keys]})
    with refused("InvalidBucketName"):
        bucket.s3.create_bucket(Bucket="a..b")
    assert bucket.get_object_tagging(Key="0")["TagSet"] == [{"Key": "é" * 128, "Value": "é" * 256}]


def test_tags_are_sorted_by_key(bucket: Bucket) -> None:
    tags = [{"Key": key, "Value": f"{key} +é"} for key in "19ABZabcxé"]
    bucket.put("f")
    bucket.put_object_tagging(Key="f", Tagging={"TagSet": tags[::-1]})
    bucket.put_bucket_tagging(Tagging={"TagSet": tags[::-1]})
    assert bucket.get_object_tagging(Key="f")["TagSet"] == bucket.get_bucket_tagging()["TagSet"] == tags


def test_escaped_listings(bucket: Bucket) -> None:
    Upload(bucket, "%+\x01")
    listed = bucket.list_multipart_uploads(Prefix="%+", EncodingType="url")
    assert (listed["EncodingType"], listed["Prefix"], listed["Uploads"][0]["Key"]) == ("url", "%25%2B", "%25%2B%01")
    assert bucket.list_objects(Prefix="%+ é\x01", EncodingType="url")["Prefix"] == "%25%2B é%01"
    with refused("InvalidArgument"):
        bucket.list_objects_v2(EncodingType="other")


def test_not_modified_tells_caches_how_long(bucket: Bucket) -> None:
    etag = bucket.put("f", CacheControl="max-age=60")
    url = bucket.s3.generate_presigned_url("get_object", {"Bucket": bucket.name, "Key": "f"})
    answer = urllib3.request("GET", url, headers={"If-None-Match": etag})
    assert (answer.status, answer.headers["Cache-Control"]) == (304, "max-age=60") and answer.headers["Last-Modified"]
