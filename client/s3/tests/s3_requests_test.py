"""Tests requests that the versitygw library alone would mishandle, as by mistaking them for other operations."""

import json
import os
from pathlib import Path

import urllib3
from s3_fixtures import Shared
from s3_site import Bucket, refused


def test_unknown_operations_change_nothing(bucket: Bucket) -> None:
    with refused("NotImplemented"):
        bucket.delete_bucket_metadata_configuration()
    bucket.put("f", b"data")
    calls: dict[str, dict[str, object]] = {
        "update_object_encryption": {"ObjectEncryption": {"SSEKMS": {"KMSKeyArn": "k" * 20}}},
        "put_object_annotation": {"AnnotationName": "n", "AnnotationPayload": b"note"},
        "get_object_annotation": {"AnnotationName": "n"},
        "delete_object_annotation": {"AnnotationName": "n"},
        "get_object_torrent": {},
    }
    for call, arguments in calls.items():
        with refused("NotImplemented"):
            getattr(bucket, call)(Key="f", **arguments)
    with refused("NoSuchUpload"):
        bucket.abort_multipart_upload(Key="f", UploadId="")
    tags = {"TagSet": [{"Key": "k", "Value": "v"}]}
    bucket.put_object_tagging(Key="f", Tagging=tags)
    bucket.put_bucket_tagging(Tagging=tags)
    bucket.delete_bucket_cors()
    assert bucket.get("f") == b"data"


def test_policies_see_the_key_of_a_form(shared: Shared, bucket: Bucket) -> None:
    guest = Bucket(shared.plain.client(shared.site.add_user("guest")), bucket.name)
    arn = f"arn:aws:s3:::{bucket.name}"
    bucket.put("theirs", b"old")
    for principal in "guest", "*":
        allow = {"Effect": "Allow", "Principal": principal, "Action": "s3:*", "Resource": [arn, f"{arn}/inbox/*"]}
        bucket.put_bucket_policy(Policy=json.dumps({"Statement": [allow]}))
        for key, more, status in (
            ("inbox/f", {}, 204),
            ("theirs", {}, 403),
            ("inbox/f", {"x-amz-server-side-encryption": "AES256"}, 501),
        ):
            form = guest.generate_presigned_post(Key=key, Conditions=[more] if more else [])
            fields = {**(form["fields"] if principal == "guest" else {"key": key}), **more, "file": ("f", b"new")}
            assert urllib3.request("POST", form["url"], fields=fields).status == status, (principal, key)
    assert bucket.get("theirs") == b"old"


def test_a_resumed_download_does_not_mix_objects(bucket: Bucket, folder: Path) -> None:
    (folder / "f").write_bytes(b"first")
    os.utime(folder / "f", (1e9, 1e9))
    url = bucket.s3.generate_presigned_url("get_object", {"Bucket": bucket.name, "Key": "f"})
    seen = urllib3.request("GET", url).headers
    for expected in (206, b"st"), (200, b"second"):
        for name in "ETag", "Last-Modified":
            answer = urllib3.request("GET", url, headers={"Range": "bytes=3-", "If-Range": seen[name]})
            assert (answer.status, answer.data) == expected
        bucket.put("f", b"second")


def test_a_policy_leaves_the_owner_her_bucket(shared: Shared) -> None:
    owner, reader = (Bucket(shared.plain.client(shared.site.add_user(name)), "lent") for name in ("owner", "reader"))
    owner.create_bucket()
    allow = {"Effect": "Allow", "Principal": "reader", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::lent/*"}
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::lent/kept"}
    owner.put_bucket_policy(Policy=json.dumps({"Statement": [allow, deny]}))
    owner.put("kept", b"x", Tagging="k=v")
    form = owner.generate_presigned_post(Key="f")
    assert urllib3.request("POST", form["url"], fields={**form["fields"], "file": ("f", b"x")}).status == 204
    for account, left in (reader, ["f", "kept"]), (owner, ["kept"]):
        account.delete_objects(Delete={"Objects": [{"Key": "f"}, {"Key": "kept"}]})
        assert owner.keys() == left
    assert reader.get("kept") == b"x" and reader.s3.list_buckets()["Buckets"] == []
    for call in reader.keys, reader.delete_bucket_policy, lambda: reader.put("f"):
        with refused("AccessDenied"):
            call()
    owner.delete_bucket_policy()
    with refused("AccessDenied"):
        reader.get("kept")
