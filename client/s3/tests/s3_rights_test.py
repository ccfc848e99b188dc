"""Tests bucket policies, ACLs, and the bucket settings that the gateway does not support."""

import json
import os
from pathlib import Path
from typing import Any

import botocore.exceptions
import urllib3
from s3_fixtures import Shared
from s3_site import Bucket, Upload, refused

EVERYBODY = "http://acs.amazonaws.com/groups/global/AllUsers"


def works(call: Any, **arguments: object) -> bool:
    try:
        call(**arguments)
    except botocore.exceptions.ClientError as error:
        assert error.response["Error"]["Code"] == "AccessDenied", error
        return False
    return True


def reading(bucket: Bucket, **changes: object) -> dict[str, object]:
    """Returns a policy statement that allows public reads, with `changes` applied. None removes an element."""
    usual = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket.name}/*"}
    return {name: value for name, value in {**usual, **changes}.items() if value is not None}


def set_policy(bucket: Bucket, statements: object, version: str = "2012-10-17") -> None:
    text = json.dumps({"Version": version, "Id": "pasted", "Statement": statements}, indent=2)
    bucket.put_bucket_policy(Policy=text)
    assert bucket.get_bucket_policy()["Policy"] == text


def test_policies_are_enforced(shared: Shared, bucket: Bucket, folder: Path) -> None:
    amy, bob = (Bucket(shared.plain.client(shared.site.add_user(name)), bucket.name) for name in ("amy", "bob"))
    bucket.put("f")
    arn, iam, everybody = f"arn:aws:s3:::{bucket.name}", "arn:aws:iam::123456789012", reading(bucket)
    cases: list[tuple[dict[str, object], str]] = [
        ({"Principal": {"AWS": f"{iam}:user/amy"}}, "amy"),
        ({"Principal": {"AWS": ["arn:aws:iam:::user/amy", f"{iam}:user/staff/bob"]}}, "amy bob"),
        ({"Principal": {"AWS": "arn:aws:iam::bob:root"}}, "bob"),
        ({"Principal": {"CanonicalUser": "bob", "AWS": "amy"}}, "amy bob"),
        ({"Principal": {"AWS": f"{iam}:root"}}, ""),
        ({"Principal": {"AWS": ["*", "amy"]}, "Sid": ""}, "amy bob anybody"),
        ({"Principal": "amy", "Action": "*"}, "amy"),
        ({"Principal": "amy", "Action": ["s3:Get*", "s3:List*"]}, "amy"),
        ({"Principal": "amy", "Action": ["S3:getobject", "s3:GetObjectVersionAcl"], "Resource": f"{arn}*"}, "amy"),
        ({"Principal": "amy", "Resource": "arn:aws:s3:::*"}, "amy"),
        ({"Action": "s3:ReplicateObject"}, ""),
        ({"Principal": "amy", "Action": None, "NotAction": "s3:Delete*"}, "amy"),
        ({"Action": None, "NotAction": "s3:Get*"}, ""),
        ({"Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}}, ""),
        ({"Effect": "Deny", "Principal": {"AWS": f"{iam}:user/amy"}}, "bob anybody"),
        ({"Effect": "Deny", "Principal": {"AWS": f"{iam}:root"}}, ""),
        ({"Effect": "Deny", "Action": None, "NotAction": "s3:PutObject"}, ""),
        ({"Effect": "Deny", "Condition": {"Bool": {"aws:SecureTransport": False}}}, ""),
    ]
    for changes, readers in cases:
        statement = reading(bucket, **changes)
        set_policy(bucket, [everybody, statement] if "Effect" in changes else statement, "2008-10-17")
        answer = urllib3.request("GET", f"{shared.plain.url}/{bucket.name}/f", headers={"X-Forwarded-Proto": "https"})
        found = {"amy": works(amy.get, key="f"), "bob": works(bob.get, key="f"), "anybody": answer.status == 200}
        assert [name for name in found if found[name]] == readers.split(), changes

    set_policy(bucket, reading(bucket, Principal={"AWS": f"{iam}:user/amy"}))
    stored = json.loads(os.getxattr(folder, "user.shoal.s3.policy"))
    assert stored["Statement"][0]["Principal"] == ["amy"], "as older gateways need it"
    assert not bucket.get_bucket_policy_status()["PolicyStatus"]["IsPublic"]
    for call in amy.get_bucket_policy, amy.get_bucket_logging, amy.delete_bucket_encryption:
        assert not works(call)
    assert not works(amy.put_bucket_policy, Policy=json.dumps({"Statement": everybody}))
    assert not works(amy.put_bucket_acl, ACL="private") and not works(amy.get_object_acl, Key="f")

    listing = reading(bucket, Action="s3:ListBucket", Resource=arn)
    top = {"s3:prefix": ["", "home/"]}
    for statements in (
        [{**listing, "Condition": {"StringEquals": top}}],
        [listing, {**listing, "Effect": "Deny", "Condition": {"StringNotLike": top}}],
    ):
        set_policy(bucket, statements)
        assert [works(amy.keys, Prefix=prefix) for prefix in ("", "home/", "h")] == [True, True, False]
        assert bucket.get_bucket_policy_status()["PolicyStatus"]["IsPublic"]
    anything = reading(bucket, Action="s3:*", Resource=[arn, f"{arn}/*"])
    for statements in (
        [{**anything, "Condition": {"StringEquals": top}}],
        [anything, {**anything, "Effect": "Deny", "Condition": {"StringNotLike": top}}],
    ):
        set_policy(bucket, statements)
        for path, status in {"": 200, "?prefix=home/": 200, "/f": 403, "/f?prefix=home/": 403}.items():
            assert urllib3.request("GET", f"{shared.plain.url}/{bucket.name}{path}").status == status, path


def test_policies_that_would_not_be_enforced(bucket: Bucket) -> None:
    arn = f"arn:aws:s3:::{bucket.name}"
    cases: list[dict[str, object]] = [
        {"Principal": None, "NotPrincipal": {"AWS": "admin"}},
        {"Principal": None},
        {"Principal": {"AWS": "arn:aws:iam::123456789012:user/stranger"}},
        {"Principal": {"AWS": "arn:aws:iam::123456789012:role/admin"}},
        {"Principal": {"AWS": "admin", "Service": "cloudfront.amazonaws.com"}},
        {"NotResource": f"{arn}/open/*"},
        {"Resource": None},
        {"Resource": f"{arn}-other/*"},
        {"Resource": arn},
        {"Resource": arn + "/${aws:username}/*"},
        {"Action": None},
        {"Action": "s3:GetObjects"},
        {"Conditions": {"Bool": {"aws:SecureTransport": "true"}}},
        {"Condition": {"StringEquals": {"aws:username": "admin"}}},
        {"Condition": {"StringEquals": {"aws:SourceVpc": "vpc-1"}}},
        {"Condition": {"StringAlike": {"aws:Referer": "x"}}},
        {"Effect": "allow"},
    ]
    texts = [json.dumps({"Version": "2012-10-17", "Statement": [reading(bucket, **changes)]}) for changes in cases]
    twice = json.dumps({"Statement": [reading(bucket)]}).replace('"Effect"', '"Effect": "Deny", "Effect"')
    for text in *texts, twice, "{}", "[]", "{", '{"Statement": [null]}':
        with refused("MalformedPolicy"):
            bucket.put_bucket_policy(Policy=text)
    with refused("NoSuchBucketPolicy"):
        bucket.get_bucket_policy()


def test_acls(shared: Shared, bucket: Bucket) -> None:
    bucket.put("f", b"data", ACL="private")
    acl = bucket.get_object_acl(Key="f")
    owner = {"ID": "admin", "DisplayName": "admin"}
    grant = {"Grantee": {**owner, "Type": "CanonicalUser"}, "Permission": "FULL_CONTROL"}
    assert (acl["Owner"], acl["Grants"]) == (owner, [grant])
    private: list[dict[str, object]] = [{"ACL": "bucket-owner-full-control"}, {"GrantFullControl": 'id="admin"'}]
    more: list[dict[str, object]] = [{"ACL": "private"}, {"AccessControlPolicy": {"Owner": owner, "Grants": [grant]}}]
    for wanted in private + more:
        bucket.put_object_acl(Key="f", **wanted)
        bucket.put_bucket_acl(**wanted)
    for wanted in private:
        bucket.put("f", b"data", **wanted)
        bucket.s3.create_bucket(Bucket=f"{bucket.name}-{len(str(wanted))}", **wanted)
    wider: list[dict[str, object]] = [
        {"ACL": "public-read"},
        {"ACL": "authenticated-read"},
        {"GrantRead": f"uri={EVERYBODY}"},
        {"GrantFullControl": "id=admin, id=other"},
    ]
    for wanted in wider:
        for call in bucket.put_object_acl, bucket.put_object, bucket.create_multipart_upload:
            with refused("NotImplemented"):
                call(Key="f", **wanted)
        with refused("NotImplemented"):
            bucket.copy_object(Key="g", CopySource=f"{bucket.name}/f", **wanted)
    public = {"Owner": owner, "Grants": [grant, {"Grantee": {"Type": "Group", "URI": EVERYBODY}, "Permission": "READ"}]}
    with refused("NotImplemented"):
        bucket.put_object_acl(Key="f", AccessControlPolicy=public)
    with refused("AccessControlListNotSupported"):
        bucket.put_bucket_acl(AccessControlPolicy=public)
    for call in bucket.get_object_acl, lambda **key: bucket.put_object_acl(ACL="private", **key):
        with refused("NoSuchKey"):
            call(Key="missing")
    assert bucket.get("f") == b"data" and bucket.keys() == ["f"]

    bucket.delete_bucket_ownership_controls()
    with refused("InvalidArgument"):
        bucket.put_bucket_acl(GrantRead="id=stranger")
    reader = Bucket(shared.plain.client(shared.site.add_user("grantee")), bucket.name)
    bucket.put_bucket_acl(GrantRead='id="grantee"')
    assert reader.keys() == ["f"]
    for canned, status in ("public-read", 200), ("private", 403):
        bucket.put_bucket_acl(ACL=canned)
        assert urllib3.request("GET", f"{shared.plain.url}/{bucket.name}").status == status

    set_policy(bucket, reading(bucket, Resource=f"arn:aws:s3:::{bucket.name}/static/*"))
    bucket.put("static/f", ACL="public-read")
    Upload(bucket, "static/g", ACL="public-read")
    with refused("NotImplemented"):
        bucket.put("f", ACL="public-read")


def test_settings_that_are_not_set(shared: Shared, bucket: Bucket) -> None:
    for setting, code in {
        "bucket_encryption": "ServerSideEncryptionConfigurationNotFoundError",
        "bucket_replication": "ReplicationConfigurationNotFoundError",
        "bucket_website": "NoSuchWebsiteConfiguration",
        "bucket_cors": "NoSuchCORSConfiguration",
        "bucket_tagging": "NoSuchTagSet",
        "bucket_policy": "NoSuchBucketPolicy",
        "public_access_block": "NoSuchPublicAccessBlockConfiguration",
    }.items():
        getattr(bucket, f"delete_{setting}")()
        with refused(code):
            getattr(bucket, f"get_{setting}")()
    for setting in "analytics", "intelligent_tiering", "inventory", "metrics":
        assert getattr(bucket, f"list_bucket_{setting}_configurations")()["IsTruncated"] is False
        getattr(bucket, f"delete_bucket_{setting}_configuration")(Id="x")
        with refused("NoSuchConfiguration"):
            getattr(bucket, f"get_bucket_{setting}_configuration")(Id="x")
    for setting in "accelerate_configuration", "logging", "notification_configuration", "versioning":
        assert list(getattr(bucket, f"get_bucket_{setting}")()) == ["ResponseMetadata"]
    assert bucket.get_bucket_request_payment()["Payer"] == "BucketOwner"
    bucket.put_bucket_logging(BucketLoggingStatus={})
    bucket.put_bucket_notification_configuration(NotificationConfiguration={})
    bucket.put_bucket_request_payment(RequestPaymentConfiguration={"Payer": "BucketOwner"})
    with refused("NotImplemented"):
        bucket.put_bucket_logging(BucketLoggingStatus={"LoggingEnabled": {"TargetBucket": "b", "TargetPrefix": ""}})
    with refused("NotImplemented"):
        bucket.put_public_access_block(PublicAccessBlockConfiguration={"BlockPublicPolicy": True})
    with refused("ObjectLockConfigurationNotFoundError"):
        bucket.get_object_lock_configuration()
    bucket.put("f")
    for call in bucket.get_object_retention, bucket.get_object_legal_hold:
        with refused("InvalidRequest"):
            call(Key="f")
    with refused("NoSuchBucket"):
        Bucket(bucket.s3, "no-such-bucket").get_bucket_logging()
    assert urllib3.request("GET", f"{shared.plain.url}/{bucket.name}?logging").status == 403


def test_an_acl_for_writing_does_not_let_anybody_set_a_policy(shared: Shared, bucket: Bucket) -> None:
    guest = Bucket(shared.plain.client(shared.site.add_user("depositor")), bucket.name)
    bucket.put_bucket_ownership_controls(OwnershipControls={"Rules": [{"ObjectOwnership": "ObjectWriter"}]})
    bucket.put_bucket_acl(GrantWrite="id=depositor")
    guest.put("f")
    allow = {"Effect": "Allow", "Principal": "depositor", "Action": "s3:*", "Resource": "arn:aws:s3:::*"}
    with refused("AccessDenied"):
        guest.put_bucket_policy(Policy=json.dumps({"Statement": [allow]}))
