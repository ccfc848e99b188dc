"""A MinIO server on loopback, to compare the gateway with."""

import os
import pathlib
import shutil
import subprocess
import tempfile
import time

import pytest
import urllib3
from s3_site import PROGRAMS, connect
from support.dev_cluster import free_address

PACKAGE = "minio-server=2025.01.20.14.49.07"  # s3_differences.py lists the faults of this version
ACCOUNT = {"access_key": "dummy", "secret_key": "dummy-secret"}


def install() -> pathlib.Path:
    prefix = PROGRAMS.parent / "contracts" / PACKAGE.replace("=", "-")
    if not (prefix / "bin/minio").exists():
        if not shutil.which("micromamba"):
            pytest.skip("needs micromamba, to install MinIO from conda-forge")
        command = ["micromamba", "create", "--yes", "--quiet", "--override-channels", "--channel=conda-forge"]
        subprocess.check_call([*command, f"--prefix={prefix}", PACKAGE])
    return prefix / "bin/minio"


class Minio:
    def __init__(self) -> None:
        folder, address = tempfile.mkdtemp(), free_address()
        environment = {
            "HOME": folder,
            "PATH": os.environ["PATH"],
            "MINIO_ROOT_USER": ACCOUNT["access_key"],
            "MINIO_ROOT_PASSWORD": ACCOUNT["secret_key"],
            "MINIO_UPDATE": "off",
            "MINIO_BROWSER": "off",
        }
        command = [str(install()), "server", "--quiet", "--address", address, f"{folder}/data"]
        self.process = subprocess.Popen(command, env=environment)
        self.s3 = connect(f"http://{address}", ACCOUNT)
        deadline = time.monotonic() + 120
        while not self.is_ready():
            assert self.process.poll() is None and time.monotonic() < deadline, "MinIO did not start"
            time.sleep(0.05)

    def is_ready(self) -> bool:
        try:
            return bool(urllib3.request("GET", f"{self.s3.meta.endpoint_url}/minio/health/cluster").status == 200)
        except urllib3.exceptions.HTTPError:
            return False

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()
