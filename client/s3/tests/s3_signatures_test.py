"""Tests signature versions 2 and 4, signatures for any region, and unsigned requests."""

import contextlib
import datetime
import hashlib
import hmac
import json
import unittest.mock
from collections.abc import Iterator, Mapping
from typing import Any

import boto3
import botocore.auth
import botocore.awsrequest
import botocore.config
import botocore.credentials
import urllib3
from s3_fixtures import Shared
from s3_site import Bucket, Gateway, Upload, refused

ODD_KEYS = ["plain", "a b+c", "100%/%41", "é/日本?x=1&acl#", "~!*'()[]:@,;=$"]
SESSION = boto3.Session()


def client(gateway: Gateway, region: str = "us-east-1", secret: str = "", **config: Any) -> Any:
    """Returns a boto3 client. Unless `config` says otherwise, its presigned URLs use signature version 2."""
    return SESSION.client(
        "s3",
        endpoint_url=gateway.url,
        region_name=region,
        aws_access_key_id="admin",
        aws_secret_access_key=secret or gateway.site.admin["secret_key"],
        verify=str(gateway.site.authority),
        config=botocore.config.Config(retries={"total_max_attempts": 1}, **config),
    )


def link(bucket: Bucket, call: str, seconds: int = 60, **arguments: object) -> str:
    return str(bucket.s3.generate_presigned_url(call, {"Bucket": bucket.name, **arguments}, seconds))


def outcome(method: str, url: str, body: bytes | None = None, headers: Mapping[str, str] | None = None) -> str:
    answer = urllib3.request(method, url, body=body, headers=headers)
    return "ok" if answer.status < 300 else answer.data.decode().partition("<Code>")[2].partition("<")[0]


@contextlib.contextmanager
def signed_ago(**age: float) -> Iterator[None]:
    then = datetime.datetime.now(datetime.UTC).replace(tzinfo=None) - datetime.timedelta(**age)
    with unittest.mock.patch("botocore.auth.get_current_datetime", return_value=then):
        with unittest.mock.patch("botocore.signers.get_current_datetime", return_value=then):
            yield


def test_links_of_version_2(shared: Shared, bucket: Bucket) -> None:
    old = Bucket(client(shared.plain), bucket.name)
    for key in ODD_KEYS:
        assert "AWSAccessKeyId=" in link(old, "put_object", Key=key)
        assert outcome("PUT", link(old, "put_object", Key=key), key.encode()) == "ok"
        name = 'attachment; filename="a&b=c +%.txt"'
        url = link(old, "get_object", Key=key, ResponseContentDisposition=name, ResponseContentType="a/b")
        answer = urllib3.request("GET", url + "&past=caches")
        assert (answer.data, answer.headers["Content-Disposition"]) == (key.encode(), name)
    assert bucket.keys() == sorted(ODD_KEYS)
    assert outcome("GET", link(old, "list_objects")) == "ok"
    url = link(old, "put_object", Key="f", ContentType="a/b", Metadata={"m": "1 2"}, Tagging="k=v", ACL="private")
    for headers in {}, {"Content-Type": "a/b", "x-amz-meta-m": "1 2"}:
        assert outcome("PUT", url, b"x", headers) == "ok"
        found = bucket.get_object(Key="f")
        assert (found["ContentType"], found["Metadata"], found["TagCount"]) == ("a/b", {"m": "1 2"}, 1)
        assert outcome("DELETE", link(old, "delete_object", Key="f")) == "ok"
    upload = Upload(bucket, "parts")
    answer = urllib3.request("PUT", link(old, "upload_part", **upload.names, PartNumber=1), body=b"part")
    upload.etags[1] = answer.headers["ETag"]
    upload.complete()
    assert outcome("PUT", link(old, "copy_object", Key="copy", CopySource=f"{bucket.name}/parts")) == "ok"
    assert bucket.get("copy") == b"part"


def test_a_link_of_version_2_allows_nothing_else(shared: Shared, bucket: Bucket) -> None:
    old, forged = (Bucket(client(shared.plain, secret=secret), bucket.name) for secret in ("", "wrong"))
    bucket.put("f", b"kept")
    get, put = link(old, "get_object", Key="f"), link(old, "put_object", Key="f", Metadata={"m": "1"})
    part = link(old, "upload_part", Key="f", UploadId="u", PartNumber=1)
    cases: list[tuple[str, str, dict[str, str]]] = [
        ("GET", link(forged, "get_object", Key="f"), {}),
        ("GET", get.replace("/f?", "/g?"), {}),
        ("GET", get.replace("Expires=", "Expires=1"), {}),
        *[("GET", f"{get}&{more}", {}) for more in ("acl", "%61cl=", "attributes", "response-content-type=a")],
        ("PUT", get, {}),
        ("DELETE", get, {}),
        ("PUT", put + "&tagging", {}),
        ("PUT", put + f"&X-Amz-Copy-Source={bucket.name}/g", {}),
        ("PUT", put, {"x-amz-copy-source": f"{bucket.name}/g"}),
        ("PUT", put, {"x-amz-meta-m": "2"}),
        ("PUT", put, {"Content-Type": "text/html"}),
        ("PUT", put.replace("x-amz-meta-m=1", "m=1"), {}),
        ("PUT", part.replace("partNumber=1", "partNumber=2"), {}),
        ("PUT", part.replace("partNumber=", "a=").replace("uploadId=", "b="), {}),
        ("GET", link(old, "list_objects") + "&ownershipControls", {}),
    ]
    for method, url, headers in cases:
        assert outcome(method, url, None, headers) == "SignatureDoesNotMatch", (method, url, headers)
    both = link(old, "put_object", Key="f", Metadata={"a": "1", "b": "2"})
    assert outcome("PUT", both.replace("=1&x-amz-meta-b=", "=1%0Ax-amz-meta-b:")) == "InvalidArgument"
    assert outcome("GET", link(old, "get_object", -5, Key="f")) == "AccessDenied"
    assert outcome("GET", get.replace("Signature=", "s=")) == "AccessDenied"
    assert outcome("GET", get.replace("=admin", "=nobody")) == "InvalidAccessKeyId"
    assert bucket.get("f") == b"kept"


def test_headers_of_version_2(shared: Shared, bucket: Bucket) -> None:
    old = Bucket(client(shared.secure, signature_version="s3"), bucket.name)
    for key in ODD_KEYS:
        old.put(key, b"x", Metadata={"b": "2", "a": "1"}, ContentType="a/b")
        assert old.get(key) == b"x"
    assert old.keys() == sorted(ODD_KEYS) and old.s3.list_buckets()["Buckets"]
    assert old.get_bucket_ownership_controls()
    with refused("SignatureDoesNotMatch"):
        Bucket(client(shared.plain, secret="wrong", signature_version="s3"), bucket.name).get("plain")
    signer = botocore.auth.HmacV1Auth(botocore.credentials.Credentials("admin", shared.site.admin["secret_key"]))
    for query in "", "?tagging":
        url = f"{shared.plain.url}/{bucket.name}/plain{query}"
        request = botocore.awsrequest.AWSRequest("PUT", url, {"x-amz-content-sha256": hashlib.sha256().hexdigest()})
        signer.add_auth(request)
        assert outcome("PUT", url, b"other", dict(request.headers)) == "XAmzContentSHA256Mismatch"
    with unittest.mock.patch("botocore.auth.formatdate", return_value="Tue, 27 Mar 2007 19:36:42 +0000"):
        with refused("RequestTimeTooSkewed"):
            old.get("plain")


def test_any_region(shared: Shared, bucket: Bucket) -> None:
    for region in "auto", "eu-west-1", "US", "us-east-1":
        there = Bucket(client(shared.secure, region), f"{bucket.name}-{region.lower()}")
        there.create_bucket(CreateBucketConfiguration={"LocationConstraint": region})
        there.put("f", b"in chunks, with a trailer")
        assert there.get("f") == b"in chunks, with a trailer"
        assert there.get_bucket_location()["LocationConstraint"] is None
        assert there.head_bucket()["BucketRegion"] == "us-east-1"
    linked = Bucket(client(shared.plain, "auto", signature_version="s3v4"), there.name)
    for days, expected in (6.9, "ok"), (7.1, "AccessDenied"):
        with signed_ago(days=days):
            assert outcome("GET", link(linked, "get_object", 7 * 86400, Key="f")) == expected
    assert outcome("GET", link(linked, "get_object", Key="f").replace("auto", "other")) == "SignatureDoesNotMatch"
    with refused("SignatureDoesNotMatch"):
        Bucket(client(shared.plain, "auto", "wrong"), there.name).get("f")


def test_signed_chunks_for_any_region(shared: Shared, bucket: Bucket) -> None:
    url, secret = f"{shared.plain.url}/{bucket.name}/f", shared.site.admin["secret_key"]
    cases = ("", b"data", "ok"), ("auto", b"data", "ok"), ("auto", b"fake", "SignatureDoesNotMatch")
    for region, sent, expected in cases:
        headers = {"X-Amz-Content-SHA256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD", "X-Amz-Decoded-Content-Length": "4"}
        request = botocore.awsrequest.AWSRequest("PUT", url, headers)
        signer = botocore.auth.SigV4Auth(botocore.credentials.Credentials("admin", secret), "s3", region)
        signer.add_auth(request)
        scope, signature, body = signer.credential_scope(request), request.headers["Authorization"][-64:], b""
        key = f"AWS4{secret}".encode()
        for step in scope.split("/"):
            key = hmac.digest(key, step.encode(), "sha256")
        for chunk in b"data", b"":
            lines = ["AWS4-HMAC-SHA256-PAYLOAD", request.context["timestamp"], scope, signature]
            lines += [hashlib.sha256(data).hexdigest() for data in (b"", chunk)]
            signature = hmac.digest(key, "\n".join(lines).encode(), "sha256").hex()
            body += f"{len(chunk):x};chunk-signature={signature}\r\n".encode() + (chunk and sent) + b"\r\n"
        assert outcome("PUT", url, body, dict(request.headers)) == expected
        assert bucket.get("f") == b"data"


def test_a_form_is_valid_as_long_as_its_policy(shared: Shared, bucket: Bucket) -> None:
    def post(form: Any, **changes: str) -> int:
        fields = {**form["fields"], **changes, "file": ("f", b"data")}
        return int(urllib3.request("POST", form["url"], fields=fields).status)

    for config, signature in ({}, "signature"), ({"signature_version": "s3v4"}, "x-amz-signature"):
        signer = Bucket(client(shared.plain, "eu-west-1", **config), bucket.name)
        for hours, status in (2, 204), (25, 403):
            with signed_ago(hours=hours):
                form = signer.generate_presigned_post(Key=f"{signature}-{hours}", ExpiresIn=86400)
            assert post(form) == status
        form, other = (signer.generate_presigned_post(Key=key) for key in ("f", "g"))
        assert post(form, key="g") == post(form, key="g", policy=other["fields"]["policy"]) == 403
        assert post(form, **{signature: ""}) == post(form, **{"x-amz-meta-unsigned": "1"}) == 403
    assert bucket.keys() == ["signature-2", "x-amz-signature-2"]


def test_version_2_with_the_bucket_in_the_host_name(shared: Shared, bucket: Bucket) -> None:
    gateway = Gateway(shared.site, *shared.site.location, "--domain=example.test", "--region=eu-north-1")
    host = {"Host": f"{bucket.name}.example.test"}
    old = Bucket(client(gateway), bucket.name)  # version 2 signs path- and host-style URLs alike
    for key in ODD_KEYS:
        url = link(old, "put_object", Key=key).replace(f"/{bucket.name}/", "/")
        assert outcome("PUT", url, b"x", host) == "ok"
    assert outcome("PUT", url, b"x", {"Host": "another.example.test"}) == "SignatureDoesNotMatch"
    assert outcome("PUT", link(old, "put_object", Key="f"), b"x", host) == "SignatureDoesNotMatch"
    assert outcome("GET", link(old, "list_objects").replace(f"/{bucket.name}", "/"), None, host) == "ok"
    assert bucket.keys() == sorted(ODD_KEYS)
    assert old.get_bucket_location()["LocationConstraint"] == old.head_bucket()["BucketRegion"] == "eu-north-1"
    gateway.stop()


def test_anonymous_requests(shared: Shared, bucket: Bucket) -> None:
    url, arn = f"{shared.plain.url}/{bucket.name}", f"arn:aws:s3:::{bucket.name}"
    allow = {"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": [arn, f"{arn}/open/*"]}
    bucket.put_bucket_policy(Policy=json.dumps({"Statement": [allow]}))
    headers = {"x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": "20200101T000000Z", "Authorization": ""}
    for query in "", "?Expires=1&x-id=GetObject", "?X-Amz-Content-Sha256=UNSIGNED-PAYLOAD&X-Amz-Date=20200101T000000Z":
        for method, path in ("PUT", "/open/f"), ("GET", "/open/f"), ("HEAD", "/open/f"), ("GET", ""), ("HEAD", ""):
            assert outcome(method, url + path + query, b"x" if method == "PUT" else None, headers) == "ok"
        for method, path in ("PUT", "/closed"), ("GET", "/closed"):
            assert outcome(method, url + path + query, None, headers) == "AccessDenied"
    assert bucket.get("open/f") == b"x" and bucket.keys() == ["open/f"]
