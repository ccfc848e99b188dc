"""Tests that third-party S3 clients, most of them over TLS, read what a mount wrote, and the reverse.

Not in CI: run `client/s3/tests/run BUILD other_clients.py` with rclone, restic, java, mvn and npm in PATH.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from s3_fixtures import Shared
from s3_site import MIB

SDKS = Path(__file__).parent / "sdks"
FILES = {"empty": 0, "a b/ü+%41": 1000, "a b/c/large": 40 * MIB + 1}


def run(shared: Shared, *words: object) -> None:
    environment = {
        "AWS_ACCESS_KEY_ID": shared.site.admin["access_key"],
        "AWS_SECRET_ACCESS_KEY": shared.site.admin["secret_key"],
        "AWS_ENDPOINT_URL": shared.secure.url,
        "SSL_CERT_FILE": str(shared.site.authority),
        "RESTIC_PASSWORD": "dummy",
    }
    subprocess.check_call(list(map(str, words)), env={**os.environ, **environment})


def fill(folder: Path) -> None:
    for name, size in FILES.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(os.urandom(size))


def compare(one: Path, another: Path) -> None:
    subprocess.check_call(["diff", "-r", one, another])


def check_sdk(shared: Shared, folder: Path, *command: object) -> None:
    """Runs `command`, which must copy each object from in/ to out/ through S3, and compares the two folders."""
    fill(folder / "in")
    run(shared, *command, shared.secure.url, folder.name)
    compare(folder / "in", folder / "out")


def test_rclone(shared: Shared, folder: Path, tmp_path: Path) -> None:
    rclone = ["rclone", "--config=/dev/null", "--s3-provider=Other", "--s3-env-auth", "--s3-region=us-east-1"]
    rclone += [f"--s3-endpoint={shared.secure.url}"]
    fill(folder / "in")
    (folder / "in/multipart").write_bytes(os.urandom(MIB + 1) * 201)
    run(shared, *rclone, "sync", f":s3:{folder.name}/in", tmp_path)
    for command in "sync", "check":
        run(shared, *rclone, command, tmp_path, f":s3:{folder.name}/out")
    run(shared, *rclone, "move", f":s3:{folder.name}/out", f":s3:{folder.name}/moved")
    compare(folder / "in", folder / "moved")
    assert not (folder / "out").exists()


def test_restic(shared: Shared, folder: Path, tmp_path: Path) -> None:
    restic, repository = ["restic", "--no-cache", "--repo"], f"s3:{shared.secure.url}/{folder.name}"
    fill(tmp_path / "in")
    for command in ["init"], ["backup", f"{tmp_path}/in"], ["prune"], ["check", "--read-data"]:
        run(shared, *restic, repository, *command)
    for name, source in ("by-s3", repository), ("by-mount", folder):
        run(shared, *restic, source, "restore", "latest", "--target", tmp_path / name)
        compare(tmp_path / "in", Path(f"{tmp_path}/{name}/{tmp_path}/in"))


def test_pyarrow(shared: Shared, folder: Path) -> None:
    subprocess.check_call([sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", "pyarrow"])
    check_sdk(shared, folder, sys.executable, SDKS / "with_pyarrow.py")


def test_go(shared: Shared, folder: Path, tmp_path: Path) -> None:
    build = ["go", "build", "-C", str(SDKS), "-buildvcs=false", "-o", f"{tmp_path}/client"]
    subprocess.check_call(build, env={**os.environ, "CGO_ENABLED": "0"})
    check_sdk(shared, folder, tmp_path / "client")


def test_java(shared: Shared, folder: Path, tmp_path: Path) -> None:
    (tmp_path / "pom.xml").write_text(
        "<project><modelVersion>4.0.0</modelVersion><groupId>x</groupId><artifactId>x</artifactId><version>1</version>"
        "<dependencies><dependency><groupId>software.amazon.awssdk</groupId><artifactId>s3</artifactId>"
        "<version>2.35.0</version></dependency></dependencies></project>"
    )
    subprocess.check_call(["mvn", "--quiet", "dependency:copy-dependencies"], cwd=tmp_path)
    keytool = ["keytool", "-importcert", "-noprompt", "-keystore", f"{tmp_path}/trust", "-storepass", "public"]
    subprocess.check_call([*keytool, "-file", str(shared.site.authority)])
    trust = [f"-Djavax.net.ssl.trustStore={tmp_path}/trust", "-Djavax.net.ssl.trustStorePassword=public"]
    check_sdk(shared, folder, "java", *trust, "-cp", tmp_path / "target/dependency/*", SDKS / "WithJava.java")


def test_javascript_links(shared: Shared, folder: Path, tmp_path: Path) -> None:
    packages = [f"@aws-sdk/{name}" for name in ("client-s3", "s3-presigned-post", "s3-request-presigner")]
    subprocess.check_call(["npm", "install", "--silent", "--ignore-scripts", "--prefix", str(tmp_path), *packages])
    script = shutil.copy(SDKS / "with_links.mjs", tmp_path)
    run(shared, "env", f"NODE_EXTRA_CA_CERTS={shared.site.authority}", "node", script, shared.secure.url, folder.name)
    stored = {file.name: file.read_bytes() for file in folder.iterdir() if file.is_file()}
    assert stored == dict.fromkeys(["a ü+", "sha", "copy", "parts", "form"], b"data")


def test_python_clients(shared: Shared, folder: Path, tmp_path: Path) -> None:
    packages = Path(os.environ["SHOAL_BUILD"], "contracts/s3-clients")
    if not packages.exists():
        names = ["awscli", "boto", "django", "django-storages", "minio", "s3cmd"]
        subprocess.check_call([sys.executable, "-m", "pip", "install", "--quiet", "--target", packages, *names])
    python, bucket = ["env", f"PYTHONPATH={packages}", "BOTO_CONFIG=/dev/null", sys.executable], f"s3://{folder.name}"
    run(shared, *python, SDKS / "with_python_clients.py", shared.plain.url, folder.name)

    fill(tmp_path / "in")
    s3cmd = [*python, packages / "bin/s3cmd", "--config=/dev/null", "--no-ssl", "--quiet"]
    s3cmd += [f"--host={shared.plain.address}", f"--host-bucket={shared.plain.address}"]
    run(shared, *s3cmd, "--signature-v2", "sync", f"{tmp_path}/in/", f"{bucket}/in/")
    run(shared, *s3cmd, "--signature-v2", "info", bucket, f"{bucket}/in/empty")
    run(shared, *s3cmd, "mb", f"{bucket}-s3cmd")
    run(shared, *s3cmd, "cp", "--recursive", f"{bucket}/in/", f"{bucket}-s3cmd/")
    run(shared, *s3cmd, "setacl", "--acl-private", f"{bucket}-s3cmd/empty")
    aws = [*python, packages / "bin/aws", "--region=auto", f"--endpoint-url={shared.plain.url}", "s3"]
    aws += ["cp", "--quiet", "--recursive", "--acl=bucket-owner-full-control"]
    run(shared, *aws, f"{bucket}-s3cmd", f"{bucket}/out")
    compare(tmp_path / "in", folder / "out")
