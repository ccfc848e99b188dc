"""Starts a test cluster with gateways and a mount. The script ./run stops any of their processes that remain."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import subprocess
import tempfile
import urllib.parse
from collections.abc import Iterator, Mapping
from typing import Any

import boto3
import botocore.config
import botocore.exceptions
import trustme
from support.dev_cluster import Cluster, free_address
from support.wait import await_that

PROGRAMS = pathlib.Path(os.environ["SHOAL_BUILD"]) / "bin"
LONG = bool(os.environ.get("SHOAL_LONG"))
SEED = int(os.environ.get("SHOAL_SEED", "1"))
MIB = 1 << 20


def shoal_s3(*words: object) -> subprocess.CompletedProcess[str]:
    return subprocess.run([PROGRAMS / "shoal-s3", *map(str, words)], capture_output=True, text=True, timeout=120)


@contextlib.contextmanager
def refused(code: str) -> Iterator[None]:
    try:
        yield
    except botocore.exceptions.ClientError as error:
        assert error.response["Error"]["Code"] == code, error
    else:
        raise AssertionError(f"a success instead of {code}")


def await_changes(folder: pathlib.Path, count: int, running: concurrent.futures.Future[Any]) -> None:
    """Waits until the names in the folder have changed `count` times, or `running` has finished."""
    seen: set[frozenset[str]] = set()

    def has_changed() -> bool:
        seen.add(frozenset(os.listdir(folder)))
        return len(seen) > count or running.done()

    await_that("the names change", has_changed)


class Site:
    def __init__(self) -> None:
        self.folder = pathlib.Path(tempfile.mkdtemp())
        self.folder.chmod(0o755)
        self.cluster = Cluster(PROGRAMS, self.folder / "cluster", 1, 2)
        self.cluster.create()
        self.location = ["--root", "/buckets", "--config", str(self.cluster.folder / "shoal.conf")]
        self.admin = self.add_user("admin", "--admin")
        self.authority, self.certificate = self.folder / "authority.pem", self.folder / "gateway.pem"
        self.issue_certificate()

    def issue_certificate(self) -> None:
        authority = trustme.CA()
        authority.cert_pem.write_to_path(self.authority)
        authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(self.certificate)

    def shoal(self, *words: object) -> str:
        done = self.cluster.shoal(*map(str, words))
        assert done.returncode == 0, done.stdout
        return str(done.stdout)

    def mount(self) -> pathlib.Path:
        at = self.cluster.mount("1m")
        assert at
        return pathlib.Path(at, "buckets")

    def add_user(self, *words: str) -> dict[str, str]:
        done = shoal_s3("user", "add", *words, "--json", *self.location)
        assert done.returncode == 0, done.stderr
        return dict(json.loads(done.stdout))


def connect(url: str, account: Mapping[str, str], authority: pathlib.Path | None = None) -> Any:
    """Returns a boto3 client that never retries, so that no error is hidden."""
    return boto3.client(
        "s3",
        endpoint_url=url,
        region_name="us-east-1",
        aws_access_key_id=account["access_key"],
        aws_secret_access_key=account["secret_key"],
        verify=str(authority) if authority else None,
        config=botocore.config.Config(retries={"total_max_attempts": 1}, signature_version="s3v4"),
    )


class Gateway:
    def __init__(self, site: Site, *location: object, tls: bool = False, **process: Any) -> None:
        self.site, self.address, self.http = site, free_address(), free_address()
        self.url = f"{'https' if tls else 'http'}://{self.address}"
        flags = [*map(str, location or site.location), "--listen", self.address, "--http", self.http]
        flags += [f"--tls-cert={site.certificate}", f"--tls-key={site.certificate}"] if tls else []
        self.process = subprocess.Popen([PROGRAMS / "shoal-s3", *flags], stdout=subprocess.PIPE, text=True, **process)
        assert self.process.stdout and self.process.stdout.readline().startswith("ready")
        self.s3 = self.client(site.admin)

    def client(self, account: Mapping[str, str]) -> Any:
        return connect(self.url, account, self.site.authority)

    def page(self, path: str) -> tuple[int, str]:
        with contextlib.closing(http.client.HTTPConnection(self.http)) as connection:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()

    def in_flight(self) -> int:
        return int(self.page("/metrics")[1].split()[-1])

    def begin_put(self, bucket: str, key: str, length: int, **headers: str) -> http.client.HTTPConnection:
        """Sends the headers of a PUT without a checksum, and returns the connection for sending the body."""
        url = urllib.parse.urlsplit(self.s3.generate_presigned_url("put_object", {"Bucket": bucket, "Key": key}))
        connection = http.client.HTTPConnection(self.address)
        connection.putrequest("PUT", f"{url.path}?{url.query}")
        for name, value in {"Content-Length": str(length), **headers}.items():
            connection.putheader(name.replace("_", "-"), value)
        connection.endheaders()
        return connection

    def mount_pid(self) -> int:
        return int(subprocess.check_output(["pgrep", "--parent", str(self.process.pid)]))

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(60) == 0


class Bucket:
    """Wraps a boto3 client, and adds this bucket's name as `Bucket=` to each call."""

    def __init__(self, s3: Any, name: str) -> None:
        self.s3, self.name = s3, name

    def __getattr__(self, call: str) -> Any:
        return lambda **arguments: getattr(self.s3, call)(Bucket=self.name, **arguments)

    def put(self, key: str, body: bytes = b"", **more: Any) -> str:
        return str(self.put_object(Key=key, Body=body, **more)["ETag"])

    def get(self, key: str, **more: Any) -> bytes:
        return bytes(self.get_object(Key=key, **more)["Body"].read())

    def etag(self, key: str) -> str:
        return str(self.head_object(Key=key)["ETag"])

    def pages(self, call: str, **more: Any) -> Any:
        return self.s3.get_paginator(call).paginate(Bucket=self.name, **more)

    def keys(self, **more: Any) -> list[str]:
        return [one["Key"] for page in self.pages("list_objects_v2", **more) for one in page.get("Contents", [])]


class Upload:
    def __init__(self, bucket: Bucket, key: str, **more: Any) -> None:
        self.bucket, self.id = bucket, bucket.create_multipart_upload(Key=key, **more)["UploadId"]
        self.names = {"Key": key, "UploadId": self.id}
        self.etags: dict[int, str] = {}

    def add(self, number: int, body: bytes, **more: Any) -> None:
        self.etags[number] = self.bucket.upload_part(**self.names, PartNumber=number, Body=body, **more)["ETag"]

    def complete(self, *numbers: int, **more: Any) -> Any:
        parts = [{"PartNumber": number, "ETag": self.etags[number]} for number in numbers or sorted(self.etags)]
        return self.bucket.complete_multipart_upload(**self.names, MultipartUpload={"Parts": parts}, **more)
