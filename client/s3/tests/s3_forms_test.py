"""Uploads through HTML forms."""

import base64
import datetime
import hashlib
import http.client
import json
import os
import socket
import unittest.mock
import urllib.parse
import zlib
from collections.abc import Mapping
from typing import Any

import boto3
import botocore.config
import urllib3
from s3_fixtures import Shared
from s3_site import MIB, Bucket

KIND = {"Content-Type": "multipart/form-data; boundary=edge"}
END = b"--edge--\r\n"


def part(name: str, value: str | bytes, file_name: str | None = None) -> bytes:
    head = f'--edge\r\nContent-Disposition: form-data; name="{name}"'
    head += "" if file_name is None else f'; filename="{file_name}"'
    return f"{head}\r\n\r\n".encode() + (value.encode() if isinstance(value, str) else value) + b"\r\n"


class Form:
    """A signed upload form whose policy allows any values for the given fields."""

    def __init__(self, bucket: Bucket, key: str, fields: Mapping[str, str] | None = None, *conditions: object) -> None:
        allowed = [["starts-with", f"${name}", ""] for name in fields or {}]
        made = bucket.generate_presigned_post(Key=key, Fields=dict(fields or {}), Conditions=[*allowed, *conditions])
        self.url, self.fields = made["url"], made["fields"]

    def body(self, data: bytes, file_name: str = "f", after: bytes = END) -> bytes:
        return b"".join(part(*field) for field in self.fields.items()) + part("file", data, file_name) + after

    def send(self, body: Any) -> Any:
        return urllib3.request("POST", self.url, body=body, headers=KIND, redirect=False, retries=False)

    def post(self, data: bytes, file_name: str = "f", after: bytes = END) -> Any:
        return self.send(self.body(data, file_name, after))


def code_of(answer: Any) -> str:
    return str(answer.data.decode().partition("<Code>")[2].partition("<")[0])


def test_a_form_stores_exactly_its_file(bucket: Bucket) -> None:
    form = Form(bucket, "f")
    for data in b"", b"\r\n", b"--edg\r\n--edgeX\r\nx--edge--\r\n\r\n--", os.urandom(MIB + 1):
        for after in END, b"--edge--", END + b"epilogue", part("submit", "Send") + part("key", "other") + END:
            assert form.post(data, after=after).status == 204
            assert bucket.get("f") == data and bucket.etag("f") == f'"{hashlib.md5(data).hexdigest()}"'
    assert form.send(iter([form.body(b"chunked")[:100], form.body(b"chunked")[100:]])).status == 204
    assert bucket.get("f") == b"chunked"
    for with_names in True, False:  # the requests library gives each field in files= a file name
        fields = (part(name.upper(), value, name if with_names else None) for name, value in form.fields.items())
        assert form.send(b"".join(fields) + part("File", str(with_names)) + END).status == 204
        assert bucket.get("f") == str(with_names).encode()
    assert bucket.keys() == ["f"]


def test_a_broken_form_stores_nothing(shared: Shared, bucket: Bucket) -> None:
    form = Form(bucket, "f")
    whole = form.body(b"d" * 20000, after=part("submit", "Send") + END)
    for body, code in (
        (whole[:-1000], "MalformedPOSTRequest"),
        (part("key", "${filename}" * 100) + part("file", "", "n" * 1000) + END, "MaxPostPreDataLengthExceeded"),
        (whole[: -len(END)], "MalformedPOSTRequest"),
        (form.body(b"a\r\n--edge and more"), "MalformedPOSTRequest"),
        (form.body(b"a", after=part("file", "b", "g") + END), "InvalidArgument"),
        (part("key", "f") + END, "InvalidArgument"),
        (part("x-ignore-me", "x" * 70000) + whole, "MaxPostPreDataLengthExceeded"),
        (part("bucket", "other") + whole, "InvalidArgument"),
        (part("x-amz-meta-unsigned", "x") + whole, "AccessDenied"),
        (whole.replace(form.fields["x-amz-signature"].encode(), b"0" * 64), "SignatureDoesNotMatch"),
        (part("key", "f") + part("file", "anonymous") + END, "AccessDenied"),
    ):
        assert code_of(form.send(body)) == code
    for lost in 2, len(END), 1000:
        connection = http.client.HTTPConnection(shared.plain.address)
        connection.request("POST", f"/{bucket.name}", whole[:-lost], {**KIND, "Content-Length": str(len(whole))})
        connection.sock.shutdown(socket.SHUT_WR)
        assert connection.getresponse().status == 400
        connection.close()
    assert bucket.keys() == []


def test_a_form_takes_the_name_of_its_file(bucket: Bucket) -> None:
    form = Form(bucket, "up/${filename}", {"x-amz-meta-name": "<${filename}>"})
    for sent, name in (
        ("a.txt", "a.txt"),
        ("ü 猫+%22;&.txt", "ü 猫+%22;&.txt"),
        (r"C:\Users\me\b.txt", "b.txt"),
        ("../../c", "c"),
        ("${filename}", "${filename}"),
    ):
        answer = form.post(sent.encode(), sent)
        assert urllib.parse.unquote(answer.headers["Location"]) == f"{form.url}/up/{name}"
        assert bucket.get(f"up/{name}") == sent.encode()
    assert bucket.head_object(Key="up/c")["Metadata"] == {"name": "<c>"}
    assert form.post(b"x", "..").status == 400
    only = Form(bucket, "up/${filename}", {}, ["eq", "$key", "up/one"])
    assert [only.post(b"x", name).status for name in ("one", "two")] == [204, 403]


def test_the_length_of_a_form_is_that_of_its_file(bucket: Bucket) -> None:
    form = Form(bucket, "${filename}", {}, ["content-length-range", 5, 10])
    for length, code in (0, "EntityTooSmall"), (4, "EntityTooSmall"), (5, ""), (10, ""), (11, "EntityTooLarge"):
        assert code_of(form.post(b"x" * length, str(length), part("submit", "Send") + END)) == code
    assert code_of(form.post(b"x" * 2 * MIB)) == "EntityTooLarge"
    assert bucket.keys() == ["10", "5"]


def test_the_operators_of_a_policy_can_have_any_case(bucket: Bucket) -> None:
    conditions = ["StArTs-WiTh", "$KeY", "A<"], ["EQ", "$x-amz-meta-a", "A<1"], ["Content-Length-Range", 1, 2]
    form = Form(bucket, "${filename}", {"x-amz-meta-a": "${filename}"}, *conditions)
    for data, name, code in (b"x", "A<1", ""), (b"x", "A<2", "AccessDenied"), (b"xxx", "A<1", "EntityTooLarge"):
        assert code_of(form.post(data, name)) == code
    assert code_of(Form(bucket, "${filename}", {}, conditions[0]).post(b"x", "a<")) == "AccessDenied"
    assert code_of(Form(bucket, "f", {}, ["Ends-With", "$key", "f"]).post(b"x")) == "InvalidPolicyDocument"
    assert bucket.keys() == ["A<1"]


def test_the_fields_of_a_form_take_effect(bucket: Bucket) -> None:
    headers = {
        "content-type": "text/plain",
        "cache-control": "no-store",
        "content-disposition": "attachment",
        "content-encoding": "identity",
        "content-language": "de",
        "expires": "Thu, 01 Jan 2037 00:00:00 GMT",
        "x-amz-meta-a": "b",
        "x-amz-storage-class": "STANDARD_IA",
        "x-amz-website-redirect-location": "/there",
        "x-amz-checksum-crc32": base64.b64encode(zlib.crc32(b"data").to_bytes(4, "big")).decode(),
    }
    more = {
        "acl": "private",
        "Content-MD5": base64.b64encode(hashlib.md5(b"data").digest()).decode(),
        "tagging": "<Tagging><TagSet><Tag><Key>k</Key><Value>v w</Value></Tag></TagSet></Tagging>",
        "x-amz-meta-lines": "a\r\nb",
    }
    assert Form(bucket, "f", headers | more).post(b"data").status == 204
    shown = bucket.head_object(Key="f", ChecksumMode="ENABLED")["ResponseMetadata"]["HTTPHeaders"]
    assert {name: shown.get(name) for name in headers} == headers
    assert shown["x-amz-meta-lines"] == "=?UTF-8?b?YQ0KYg==?="
    assert bucket.get_object_tagging(Key="f")["TagSet"] == [{"Key": "k", "Value": "v w"}]
    for name, value, status in (
        ("Content-MD5", more["Content-MD5"], 400),
        ("x-amz-checksum-crc32", headers["x-amz-checksum-crc32"], 400),
        ("x-amz-storage-class", "GLACIER", 400),
        ("x-amz-meta-a b", "c", 400),
        ("Cache-Control", "a\r\nb: c", 400),
        ("acl", "public-read", 501),
    ):
        assert Form(bucket, "f", {name: value}).post(b"other").status == status, name
    assert bucket.get("f") == b"data"


def test_a_form_chooses_its_answer(bucket: Bucket) -> None:
    for wanted, status in ("200", 200), ("201", 201), ("404", 204):
        answer = Form(bucket, "f", {"success_action_status": wanted, "success_action_redirect": ""}).post(b"")
        assert (answer.status, b"<Key>f</Key>" in answer.data) == (status, status == 201)
    for name in "success_action_redirect", "redirect":
        answer = Form(bucket, "a b", {name: "http://127.0.0.1/done?z=1"}).post(b"")
        etag = urllib.parse.quote(bucket.etag("a b"))
        assert answer.status == 303
        assert answer.headers["Location"] == f"http://127.0.0.1/done?z=1&bucket={bucket.name}&key=a%20b&etag={etag}"


def test_a_form_needs_the_rights_of_a_put(shared: Shared, bucket: Bucket) -> None:
    guest = Bucket(shared.plain.client(shared.site.add_user("poster")), bucket.name)
    keys = f"arn:aws:s3:::{bucket.name}/a*"
    allow = {"Effect": "Allow", "Principal": "poster", "Action": "s3:PutObject", "Resource": keys}
    bucket.put_bucket_policy(Policy=json.dumps({"Statement": [allow]}))
    assert [Form(guest, "${filename}").post(b"", name).status for name in "ab"] == [204, 403]
    assert Form(guest, "a", {"tagging": "<Tagging><TagSet/></Tagging>"}).post(b"").status == 403


def test_a_form_is_valid_until_its_policy_expires(shared: Shared, bucket: Bucket) -> None:
    earlier = datetime.datetime.now(datetime.UTC) - datetime.timedelta(hours=2)
    admin = shared.site.admin
    keys = {"aws_access_key_id": admin["access_key"], "aws_secret_access_key": admin["secret_key"]}
    for version, signature in ("s3", "signature"), ("s3v4", "x-amz-signature"):
        config = botocore.config.Config(signature_version=version)
        s3 = boto3.client("s3", endpoint_url=shared.plain.url, region_name="auto", config=config, **keys)
        form = Form(bucket, "f")
        for seconds, status in (3600, 403), (86400, 204):
            with (
                unittest.mock.patch("botocore.auth.get_current_datetime", return_value=earlier),
                unittest.mock.patch("botocore.signers.get_current_datetime", return_value=earlier),
            ):
                form.fields = s3.generate_presigned_post(bucket.name, "f", ExpiresIn=seconds)["fields"]
            assert form.post(version.encode()).status == status
        form.fields[signature] = form.fields[signature][::-1]
        assert code_of(form.post(b"forged")) == "SignatureDoesNotMatch"
        assert bucket.get("f") == version.encode()
