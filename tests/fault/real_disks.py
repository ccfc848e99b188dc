"""Cuts the power of a whole cluster on a real ext4 or XFS image, four seconds after programs have written unsynced files.

Shoal must do no more harm than ext4. The same work on the image itself, outside Shoal, is the control.
"""

import contextlib
import mmap
import os
import pathlib
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator

import pytest

from support.cluster_site import Site, write
from support.wait import await_that

METADATA_IS_DURABLE = 4  # seconds; the chunkservers sync after ten
MKFS = {"ext4": ["mkfs.ext4", "-q", "-N", "9999", "-J", "size=16"], "xfs": ["mkfs.xfs", "-q"]}
OLD, NEW, MORE = b"old\n" * 100_000, b"new\n" * 100_000, b"later\n" * 5000
SAVED = ("saved", "mapped")
LOGS = {"small log": b"synced\n" * 100, "large log": b"synced\n" * 50_000}
FRESH = {f"fresh {size}": b"fresh\n" * size for size in (100, 50_000, 700_000)}
# ext4 itself may fill a log's last block with zeros, and XFS may leave a saved file empty.
OWN_HARM = {"ext4": set(LOGS), "xfs": set(SAVED)}


class Image:
    """A file system on a loop device, mounted at `path`."""

    def __init__(self, top: pathlib.Path, kind: str) -> None:
        self.top, self.path = top, top / "disk"
        self.path.mkdir()
        with open(top / "image", "wb") as image:
            image.truncate(16 << 30)
        subprocess.run([*MKFS[kind], top / "image"], check=True)
        self.options = "loop,nouuid" if kind == "xfs" else "loop"
        self.mount("image")

    def mount(self, name: str) -> None:
        subprocess.run(["mount", "-o", self.options, self.top / name, self.path], check=True)

    @contextlib.contextmanager
    def losing_power(self) -> Iterator[None]:
        """Goes on with what the kernel has sent to the disk by now. The block must end all users of the disk."""
        subprocess.run(["cp", "--sparse=always", self.top / "image", self.top / "cut"], check=True)
        yield
        await_that("the disk is unused", lambda: subprocess.run(["umount", self.path]).returncode == 0)
        self.mount("cut")


def write_unsynced(folder: pathlib.Path) -> None:
    with open(folder / "mapping", "w+b") as file:
        file.truncate(len(NEW))
        with mmap.mmap(file.fileno(), 0) as mapping:
            mapping[:] = NEW
            (folder / "mapping").rename(folder / "mapped")
    (folder / "saving").write_bytes(NEW)
    (folder / "saving").rename(folder / "saved")
    for name in LOGS:
        with open(folder / name, "ab") as log:
            log.write(MORE)
    for name, data in FRESH.items():
        (folder / name).write_bytes(data)


def harm_in(folder: pathlib.Path) -> list[str]:
    found = {path.name: path.read_bytes() for path in folder.iterdir()}
    right = {name: found[name] in (OLD, NEW) for name in SAVED}
    for name, data in LOGS.items():
        right[name] = found[name].startswith(data) and (data + MORE).startswith(found[name])
    for name, data in FRESH.items():
        right[name] = data.startswith(found.get(name, b""))
    return [name for name, fine in right.items() if not fine]


def check_power_cut(kind: str, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Unsynced files must be old, new, short or gone."""
    with contextlib.ExitStack() as stack:
        image = Image(tmp_path, kind)
        stack.callback(lambda: subprocess.run(["umount", "--lazy", image.path]))
        monkeypatch.setattr(tempfile, "tempdir", str(image.path))
        site = stack.enter_context(Site(3))
        mount, local = site.new_mount("-o", "nosharecache"), image.path / "local"
        for folder in (mount / "work", local):
            folder.mkdir()
            for name, data in (dict.fromkeys(SAVED, OLD) | LOGS).items():
                write(folder / name, data)
        subprocess.run(["sync", "--file-system", image.path], check=True)
        for folder in (local, mount / "work"):
            write_unsynced(folder)
        time.sleep(METADATA_IS_DURABLE)
        for server in site.servers:
            os.kill(site.pid(server), signal.SIGSTOP)
        with image.losing_power():
            site.kill(*site.servers, mount.name)
            subprocess.run(["umount", "--no-canonicalize", "--force", "--lazy", mount], check=False)
        site.start(*site.servers)
        assert harm_in(site.new_mount("-o", "nosharecache") / "work") == []
        site.await_sound()
        assert set(harm_in(local)) <= OWN_HARM[kind], "the control"
        assert all((local / name).read_bytes().startswith(data) for name, data in LOGS.items()), "the control"


def test_ext4(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    check_power_cut("ext4", tmp_path, monkeypatch)


def test_xfs(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    check_power_cut("xfs", tmp_path, monkeypatch)
