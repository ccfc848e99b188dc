"""Tests that S3 objects and the files seen through a mount are the same thing."""

import base64
import hashlib
import os
import stat
from pathlib import Path

import urllib3
from support.wait import await_that
from s3_fixtures import Shared
from s3_site import MIB, Bucket, Upload, refused


def test_objects_are_files(bucket: Bucket, other: Bucket, folder: Path) -> None:
    for writer, reader in (bucket, other), (other, bucket):
        for key, size in ("empty", 0), ("a/b/ü +%41?&\x01", 1), ("n" * 255, MIB), ("large", 3 * MIB + 1):
            data = os.urandom(size)
            assert writer.put(key, data) == f'"{hashlib.md5(data).hexdigest()}"' == reader.etag(key)
            assert reader.get(key) == (folder / key).read_bytes() == data
    assert bucket.get("large", Range="bytes=5-9") == data[5:10]
    assert sorted(os.listdir(folder)) == ["a", "empty", "large", "n" * 255]


def test_a_download_counts_as_access(bucket: Bucket, folder: Path) -> None:
    for key in "looked-at", "read":
        (folder / key).write_bytes(b"x")
        os.utime(folder / key, (1, 1))
    bucket.etag("looked-at")
    assert bucket.get("read") == b"x"
    await_that("the access time changes", lambda: (folder / "read").stat().st_atime > 1)
    assert (folder / "looked-at").stat().st_atime == 1


def test_headers_and_tags_follow_the_file(bucket: Bucket, other: Bucket, folder: Path) -> None:
    given = {"ContentType": "a/b", "ContentEncoding": "br", "CacheControl": "private", "Metadata": {"k": "v=&"}}
    etag = other.put("old", b"x", Tagging="t=1", **given)
    (folder / "old").rename(folder / "new")
    assert bucket.get_object_tagging(Key="new")["TagSet"] == [{"Key": "t", "Value": "1"}]
    bucket.delete_object_tagging(Key="new")
    assert other.get_object_tagging(Key="new")["TagSet"] == []
    head = bucket.head_object(Key="new")
    assert {name: head[name] for name in given} == given and head["ETag"] == etag
    assert bucket.get("new", IfUnmodifiedSince=head["LastModified"]) == b"x"
    with refused("304"):
        bucket.get("new", IfModifiedSince=head["LastModified"])


def test_a_change_through_a_mount_changes_the_etag(bucket: Bucket, other: Bucket, folder: Path) -> None:
    seen = {bucket.put("f", b"first")}
    for mode, now in ("r+b", b"XYrst"), ("ab", b"XYrstXY"), ("wb", b"XY"):
        with open(folder / "f", mode) as file:
            file.write(b"XY")
        etag = bucket.etag("f")
        assert bucket.get("f") == now and etag.endswith('-1"') and etag not in seen
        assert other.list_objects_v2()["Contents"][0]["ETag"] == etag
        seen.add(etag)


def test_conditions_see_files_of_mounts(bucket: Bucket, folder: Path) -> None:
    (folder / "f").write_bytes(b"mine")
    bucket.put("source")
    upload = Upload(bucket, "f")
    upload.add(1, b"x")
    for condition in {"IfNoneMatch": "*"}, {"IfMatch": '"0"'}:
        with refused("PreconditionFailed"):
            bucket.put("f", b"x", **condition)
        with refused("PreconditionFailed"):
            upload.complete(**condition)
        with refused("PreconditionFailed"):
            bucket.copy_object(Key="f", CopySource=f"{bucket.name}/source", **condition)
    with refused("PreconditionFailed"):
        bucket.delete_object(Key="f", IfMatch='"0"')
    assert bucket.get("f") == b"mine"
    upload.complete(IfMatch=bucket.etag("f"))
    assert bucket.get("f") == b"x"


def test_a_file_made_during_a_conditional_put_stays(shared: Shared, bucket: Bucket, folder: Path) -> None:
    put = shared.plain.begin_put(bucket.name, "f", 2 * MIB, If_None_Match="*")
    put.send(bytes(MIB))
    await_that("the request runs", shared.plain.in_flight)
    (folder / "f").write_bytes(b"mine")
    put.send(bytes(MIB))
    assert put.getresponse().status == 412 and bucket.get("f") == b"mine"


def test_a_bad_body_replaces_nothing(shared: Shared, bucket: Bucket, other: Bucket) -> None:
    bucket.put("f", b"old")
    put = shared.plain.begin_put(bucket.name, "f", 2 * MIB)
    put.send(bytes(MIB))
    await_that("the request runs", shared.plain.in_flight)
    put.close()
    await_that("the request ends", lambda: not shared.plain.in_flight())
    for writer in bucket, other:
        for wrong in {"ChecksumCRC32": "AAAAAA=="}, {"ContentMD5": base64.b64encode(bytes(16)).decode()}:
            with refused("BadDigest"):
                writer.put("f", bytes(MIB), **wrong)
        assert writer.get("f") == b"old"


def test_a_browser_form(bucket: Bucket) -> None:
    form = bucket.generate_presigned_post(Key="f")
    assert urllib3.request("POST", form["url"], fields={**form["fields"], "file": ("f", b"x" * MIB)}).status == 204
    assert bucket.get("f") == b"x" * MIB
    bucket.put("f", b"no form", ContentType="multipart/form-data; boundary=x")
    assert bucket.get("f") == b"no form"


def test_new_files_inherit_from_their_directory(bucket: Bucket, folder: Path) -> None:
    (folder / "team").mkdir()
    os.chown(folder / "team", 0, 4321)
    (folder / "team").chmod(0o2775)
    bucket.put("team/d/put")
    upload = Upload(bucket, "team/d/uploaded")
    upload.add(1, b"x")
    upload.complete()
    assert [(one.stat().st_gid, one.stat().st_mode & 0o777) for one in folder.glob("team/d/*")] == [(4321, 0o644)] * 2


def test_links_and_special_files_are_no_objects(bucket: Bucket, folder: Path, tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("outside")
    (folder / "file").symlink_to(tmp_path / "secret")
    (folder / "dir").symlink_to(tmp_path)
    (folder / "inside").symlink_to("../.shoal-s3/users/admin")
    (folder.parent / "linked").symlink_to(tmp_path)
    os.mkfifo(folder / "pipe")
    os.mknod(folder / "socket", stat.S_IFSOCK)
    os.mknod(folder / "device", stat.S_IFCHR, os.stat(os.devnull).st_rdev)
    for key in "file", "dir/secret", "dir/", "inside", "pipe", "socket", "device":
        with refused("NoSuchKey"):
            bucket.get(key)
        with refused("NoSuchKey"):
            bucket.copy_object(Key="copy", CopySource=f"{bucket.name}/{key}")
        bucket.delete_object(Key=key)
    for key in "dir/new", "dir/new/", "dir/":
        with refused("ObjectParentIsFile"):
            bucket.put(key)
    with refused("NoSuchBucket"):
        Bucket(bucket.s3, "linked").get("secret")
    assert bucket.keys() == bucket.keys(Prefix="dir/") == bucket.keys(Prefix="../") == []
    bucket.put("file", b"replaces the link")
    assert os.listdir(tmp_path) == ["secret"] and (tmp_path / "secret").read_text() == "outside"


def test_deletion_prunes_only_what_s3_made(bucket: Bucket, other: Bucket, folder: Path) -> None:
    (folder / "mine").mkdir()
    keys = ["mine/a/b/f", "kept/c/f", "d/e/f"]
    for key in *keys, "kept/":
        bucket.put(key)
    assert len(other.delete_objects(Delete={"Objects": [{"Key": key} for key in keys]})["Deleted"]) == 3
    assert sorted(one.name for one in folder.rglob("*")) == ["kept", "mine"] and bucket.keys() == ["kept/"]
    with refused("BucketNotEmpty"):
        bucket.delete_bucket()
    bucket.delete_object(Key="kept/")
    assert bucket.list_objects_v2(Delimiter="/")["CommonPrefixes"] == [{"Prefix": "mine/"}]
    bucket.delete_object(Key="mine/")
    assert "CommonPrefixes" not in bucket.list_objects_v2(Delimiter="/")
    (folder / "empty/too").mkdir(parents=True)
    Upload(bucket, "unfinished").add(1, b"x")
    bucket.delete_bucket()
    assert not folder.exists()


def test_keys_that_no_path_can_be(bucket: Bucket, other: Bucket) -> None:
    bucket.put("a/b")
    codes = {"a": "ExistingObjectIsDirectory", "a/b/c": "ObjectParentIsFile", "a/b/c/d": "ObjectParentIsFile"}
    codes |= dict.fromkeys(["a//b", "/a/b", "a/../x", "./x", "x\0", ".shoal-s3/x", "a/.snapshots/x"], "InvalidArgument")
    codes |= dict.fromkeys(["n" * 256, "n/" * 512 + "n"], "KeyTooLongError")
    for key, code in codes.items():
        with refused(code):
            other.put(key, bytes(MIB))
        with refused(code):
            Upload(bucket, key)
        with refused("NoSuchKey"):
            other.get(key)
    with refused("DirectoryObjectContainsData"):
        bucket.put("d/", b"x")
    assert bucket.delete_objects(Delete={"Objects": [{"Key": f"../{bucket.name}/a/b"}]})["Errors"]
    assert bucket.keys() == ["a/b"]


def test_copies(bucket: Bucket, other: Bucket, folder: Path) -> None:
    data = os.urandom(2 * MIB + 1)
    etag = bucket.put("object", data)
    (folder / "file").write_bytes(data)
    for key in "object", "file":
        source = f"{bucket.name}/{key}"
        other.copy_object(Key="d/copy", CopySource=source)
        assert bucket.get("d/copy") == data and bucket.etag("d/copy") == etag
        for more in {}, {"ChecksumAlgorithm": "SHA256"}:
            other.copy_object(Key=key, CopySource=source, MetadataDirective="REPLACE", Metadata={"k": "v"}, **more)
            assert bucket.get(key) == data and bucket.head_object(Key=key)["Metadata"] == {"k": "v"}


def test_a_full_quota(shared: Shared, bucket: Bucket, other: Bucket, folder: Path) -> None:
    (folder / "q").mkdir()
    shared.site.shoal("quota", "set", folder / "q", "--size", "1MiB", "--files", "3")
    bucket.put("large", bytes(2 * MIB))
    for writer in bucket, other:
        writer.put("q/f", b"fits")
        with refused("QuotaExceeded"):
            writer.put("q/f", bytes(20 * MIB))
    with refused("QuotaExceeded"):
        bucket.copy_object(Key="q/f", CopySource=f"{bucket.name}/large")
    with refused("QuotaExceeded"):
        bucket.put("q/a/b/c/d")
    assert os.listdir(folder / "q") == ["f"]
    upload = Upload(bucket, "q/f")
    upload.add(1, bytes(2 * MIB))
    with refused("QuotaExceeded"):
        upload.complete()
    shared.site.shoal("quota", "set", folder, "--size", "8MiB")
    with refused("QuotaExceeded"):
        upload.add(2, bytes(5 * MIB))
    assert bucket.get("q/f") == b"fits"


def test_replacing_within_a_tenants_root(shared: Shared, bucket: Bucket, folder: Path) -> None:
    shared.site.shoal("key", "client", bucket.name, "--root", f"/buckets/{bucket.name}")
    shared.site.shoal("quota", "set", folder, "--size", "2MiB")
    for turn in range(4):
        bucket.put("f", bytes([turn]) * MIB)
    bucket.put("g", bytes(MIB))
    with refused("QuotaExceeded"):
        bucket.put("h", b"x")


def test_a_copy_reads_only_buckets(bucket: Bucket) -> None:
    for source in ".shoal-s3", ".snapshots/x", "../buckets/.shoal-s3", f"{bucket.name}/../.shoal-s3":
        with refused("InvalidArgument"):
            bucket.copy_object(Key="f", CopySource=f"{source}/users/admin")


def test_what_is_not_supported(bucket: Bucket) -> None:
    calls: list[tuple[str, dict[str, object]]] = [
        ("put_bucket_versioning", {"VersioningConfiguration": {"Status": "Enabled"}}),
        ("put_bucket_encryption", {"ServerSideEncryptionConfiguration": {"Rules": []}}),
        ("put_object_lock_configuration", {}),
        ("put_object_acl", {"Key": "f", "ACL": "public-read"}),
        ("create_bucket", {"ObjectLockEnabledForBucket": True}),
        ("put_object", {"Key": "f", "ServerSideEncryption": "AES256"}),
        ("put_object", {"Key": "f", "ObjectLockLegalHoldStatus": "ON"}),
        ("put_object", {"Key": "f", "WriteOffsetBytes": 1}),
        ("rename_object", {"Key": "f", "RenameSource": "g"}),
    ]
    for call, arguments in calls:
        with refused("NotImplemented"):
            getattr(bucket, call)(**arguments)
    assert bucket.keys() == []
