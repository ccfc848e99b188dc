"""Most tests share a cluster, two gateways and a mount, and have a bucket of their own."""

import dataclasses
import pathlib
import uuid

import pytest
from s3_site import Bucket, Gateway, Site


@dataclasses.dataclass
class Shared:
    site: Site
    plain: Gateway
    secure: Gateway
    mount: pathlib.Path


def make_shared() -> Shared:
    site = Site()
    return Shared(site, Gateway(site), Gateway(site, tls=True), site.mount())


def make_bucket(shared: Shared) -> Bucket:
    made = Bucket(shared.plain.s3, f"b{uuid.uuid4().hex[:12]}")
    made.create_bucket()
    return made


def through_other_gateway(shared: Shared, bucket: Bucket) -> Bucket:
    return Bucket(shared.secure.s3, bucket.name)


def through_mount(shared: Shared, bucket: Bucket) -> pathlib.Path:
    return pathlib.Path(shared.mount, bucket.name)


# pytest.fixture is called directly, because mypy rejects it as an untyped decorator where pytest is not installed.
shared = pytest.fixture(make_shared, name="shared", scope="session")
bucket = pytest.fixture(make_bucket, name="bucket")
other = pytest.fixture(through_other_gateway, name="other")
folder = pytest.fixture(through_mount, name="folder")
