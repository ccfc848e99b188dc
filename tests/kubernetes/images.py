"""Builds the container images that the tests' pods use, as one archive for `ctr images import`: images.py BUILD ARCHIVE
"""

import hashlib
import json
import os
import re
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

CACHE = Path(os.environ["CACHE"])
VALUES = Path(__file__).resolve().parents[2] / "client/csi/chart/values.yaml"


def layer(path: Path, files: dict[str, Path]) -> Path:
    with tarfile.open(path, "w", dereference=True) as archive:
        for name, file in files.items():
            archive.add(file, name)
    return path


def shoal_files(build: Path) -> dict[str, Path]:
    """Returns Shoal's programs and the shared libraries that they need, keyed by their paths in the image.

    This machine's libraries fit, since the base image is of the same Debian release.
    """
    names = ("shoal", "shoal-metaserver", "shoal-chunkserver", "shoal-etcd", "shoal-csi")
    files = {f"usr/bin/{name}": build / "bin" / name for name in names}
    for name, file in re.findall(r"(\S+) => (/\S+)", subprocess.check_output(["ldd", *files.values()], text=True)):
        files[f"usr/lib/{name}"] = Path(file)  # /usr/lib is searched last, so the base image's own libraries win
    return files | {"usr/lib/libshoal.so.0": build / "client/libshoal.so.0", "usr/bin/shoal-s3": build / "bin/shoal-s3"}


def write(archive: tarfile.TarFile, build: Path, scratch: Path) -> None:
    def add(file: Path) -> str:
        with open(file, "rb") as content:
            digest = hashlib.file_digest(content, "sha256").hexdigest()
        archive.add(file, digest)
        return digest

    def as_file(value: object) -> Path:
        (scratch / "json").write_text(json.dumps(value))
        return scratch / "json"

    def image(tags: list[str], layers: list[str], entrypoint: list[str]) -> dict[str, object]:
        config = {
            "os": "linux",
            "architecture": subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip(),
            "config": {"Entrypoint": entrypoint, "Env": ["PATH=/usr/sbin:/usr/bin:/sbin:/bin"]},
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{one}" for one in layers]},
        }
        return {"Config": add(as_file(config)), "RepoTags": tags, "Layers": layers}

    debian = add(CACHE / "debian/layer.tar")
    shoal = add(layer(scratch / "layer", shoal_files(build)))
    images = [
        image(["localhost/pause:1", "docker.io/library/debian:12-slim"], [debian], ["sleep", "infinity"]),
        image(["localhost/shoal:1", "localhost/shoal:2"], [debian, shoal], []),
    ]
    for tag, name in re.findall(r"(\S+/(csi-\w+):\S+)", VALUES.read_text()):
        program = add(layer(scratch / "layer", {name: CACHE / "sidecars/bin" / name}))
        images.append(image([tag], [program], [f"/{name}"]))
    archive.add(as_file(images), "manifest.json")


if __name__ == "__main__":
    with tarfile.open(sys.argv[2], "w") as output, tempfile.TemporaryDirectory() as folder:
        write(output, Path(sys.argv[1]), Path(folder))
