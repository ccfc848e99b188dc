"""Tests how copying, moving and restoring directories affects buckets and their settings."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import random
import shutil
import subprocess
import uuid
from typing import Any

import botocore.exceptions
import pytest
from s3_fixtures import Shared, make_bucket
from s3_lifecycle_test import put_rules, rule, sweeping
from s3_site import SEED, Bucket, Upload, refused
from support.wait import await_that

SETTINGS = ("acl", "policy", "lifecycle_configuration", "cors", "tagging", "ownership_controls")
COPIERS = (
    "cp -a {0}/. {1}/",
    "rsync -aX {0}/ {1}/",
    "tar --xattrs -C {0} -c . | tar --xattrs -C {1} -x",
    "rm -rf {2} && cp -a {0} {2} && cp -a {2}/. {1}/",
)


def settings_of(bucket: Bucket) -> list[Any]:
    def read(setting: str) -> Any:
        try:
            return getattr(bucket, f"get_bucket_{setting}")() | {"ResponseMetadata": None}
        except botocore.exceptions.ClientError as error:
            return error.response["Error"]["Code"]

    return [read(setting) for setting in SETTINGS]


def configure(bucket: Bucket) -> None:
    """Makes the bucket public, and adds a lifecycle rule that expires keys beginning with the bucket's name."""
    label = uuid.uuid4().hex
    public = {"Sid": label, "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
    bucket.put_bucket_policy(Policy=json.dumps({"Statement": [public | {"Resource": f"arn:aws:s3:::{bucket.name}/*"}]}))
    put_rules(bucket, rule(label, {"Prefix": bucket.name}))
    bucket.put_bucket_tagging(Tagging={"TagSet": [{"Key": "k", "Value": label}]})
    bucket.put_bucket_cors(CORSConfiguration={"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": [label]}]})


def test_random_copies_change_no_settings(shared: Shared, tmp_path: pathlib.Path) -> None:
    chance, shoal = random.Random(SEED), shared.site.shoal
    (shared.mount / "a-bare-one").mkdir()
    buckets = [Bucket(shared.plain.s3, "a-bare-one"), *(make_bucket(shared) for _ in range(3))]
    ruled = sorted(buckets[2:], key=lambda one: one.name)
    for bucket in buckets:
        for one in ruled:
            bucket.put(f"{one.name}/old")
        shoal("snapshot", "create", shared.mount / bucket.name, "first")
    for bucket in ruled:
        configure(bucket)
    wanted = [settings_of(bucket) for bucket in buckets]
    for step in range(80):
        source, target = (shared.mount / one.name for one in chance.sample(buckets, 2))
        match way := chance.choice([*COPIERS, "copytree", "shoal cp", "clone", "move", "restore"]):
            case "copytree":
                shutil.copytree(source, target, dirs_exist_ok=True)
            case "shoal cp":
                shoal("cp", "-r", f"shoal:/buckets/{source.name}/.", f"shoal:/buckets/{target.name}")
            case "clone":
                shoal("clone", source, shared.mount / "a-clone")
                assert settings_of(Bucket(shared.plain.s3, "a-clone")) == wanted[0]
                shutil.rmtree(shared.mount / "a-clone")
            case "move":
                source.rename(target / "inside").rename(source)
            case "restore":
                shoal("restore", target, "--from", "first")
            case _:
                subprocess.run(way.format(source, target, tmp_path / "copy"), shell=True, check=True)
        assert [settings_of(bucket) for bucket in buckets] == wanted, (step, way)
    with sweeping(shared):
        await_that("the rules have applied", lambda: all(not one.keys(Prefix=one.name) for one in ruled))
    for bucket in buckets:
        assert bucket.keys() == [f"{one.name}/old" for one in ruled if one != bucket]


def test_a_whole_bucket_keeps_its_settings(shared: Shared, bucket: Bucket, folder: pathlib.Path, tmp_path: pathlib.Path) -> None:
    shoal, away = shared.site.shoal, shared.mount.parent / "away"
    configure(bucket)
    bucket.put("f")
    wanted = settings_of(bucket)
    away.mkdir()
    shoal("trash", "on", away)
    parked = folder.rename(away / "parked")
    shoal("snapshot", "create", away, "parked")
    shutil.rmtree(parked)
    for back in ("undelete", parked), ("restore", parked, "--from", "parked"):
        shoal(*back)
        parked.rename(folder)
        assert settings_of(bucket) == wanted, back
        subprocess.run(["tar", "--xattrs", "-cf", tmp_path / "tar", folder.name], cwd=shared.mount, check=True)
        shutil.rmtree(folder)
    subprocess.run(["tar", "--xattrs", "-xf", tmp_path / "tar"], cwd=shared.mount, check=True)
    assert settings_of(bucket) == wanted
    for _ in range(2):
        shoal("mirror", f"shoal:/buckets/{bucket.name}", "shoal:/buckets/a-mirror")
        assert settings_of(Bucket(shared.plain.s3, "a-mirror")) == settings_of(bucket)
        configure(bucket)


def test_an_archive_has_the_last_policy(shared: Shared, bucket: Bucket, folder: pathlib.Path, tmp_path: pathlib.Path) -> None:
    def status_after_restore() -> int:
        shutil.move(shutil.move(folder, tmp_path), shared.mount)
        with contextlib.closing(http.client.HTTPConnection(shared.plain.address)) as anonymous:
            anonymous.request("GET", f"/{bucket.name}/f")
            return anonymous.getresponse().status

    configure(bucket)
    bucket.put("f")
    assert status_after_restore() == 200
    os.removexattr(folder, "user.shoal.s3.policy")  # like an older gateway, which leaves the backup as it is
    assert bucket.keys() == ["f"]
    assert status_after_restore() == 403


def test_a_successor_takes_nothing(shared: Shared, bucket: Bucket, folder: pathlib.Path, tmp_path: pathlib.Path) -> None:
    configure(bucket)
    former = folder.rename(f"{folder}-former")
    folder.mkdir()
    bare = settings_of(bucket)
    shutil.copytree(former, folder, dirs_exist_ok=True)
    assert settings_of(bucket) == bare
    renamed = Bucket(shared.plain.s3, former.name)
    wanted = settings_of(renamed)
    shutil.move(shutil.move(former, tmp_path), shared.mount)
    assert settings_of(renamed) == wanted != bare


def is_marked(folder: pathlib.Path) -> bool:
    with contextlib.suppress(OSError):
        return bool(os.getxattr(folder, "user.shoal.s3.acl"))
    return False


def test_a_bucket_without_requests_takes_nothing(shared: Shared, bucket: Bucket, folder: pathlib.Path) -> None:
    configure(bucket)
    former = folder.rename(shared.mount.parent / bucket.name)
    folder.mkdir()
    with sweeping(shared, "--lifecycle-day=1s"):
        await_that("a day has passed", lambda: is_marked(folder))
    shutil.copytree(former, folder, dirs_exist_ok=True)
    with refused("NoSuchBucketPolicy"):
        bucket.get_bucket_policy()


def test_a_mirror_spares_an_empty_bucket(shared: Shared, bucket: Bucket) -> None:
    configure(bucket)
    target = make_bucket(shared)
    wanted = settings_of(target)
    with pytest.raises(AssertionError, match="settings of its own"):
        shared.site.shoal("mirror", f"shoal:/buckets/{bucket.name}", f"shoal:/buckets/{target.name}")
    assert settings_of(target) == wanted


def test_a_restore_beside_requests(shared: Shared, bucket: Bucket, folder: pathlib.Path) -> None:
    shoal = shared.site.shoal
    configure(bucket)
    wanted = settings_of(bucket)
    for number in range(300):
        (folder / str(number)).write_text("x")
    shoal("snapshot", "create", shared.mount, bucket.name)
    shutil.rmtree(folder)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        restore = pool.submit(shoal, "restore", folder, "--from", bucket.name)
        while not restore.done():
            with contextlib.suppress(botocore.exceptions.ClientError):
                bucket.head_bucket()
        restore.result()
    assert settings_of(bucket) == wanted

    configure(bucket)
    backup = os.getxattr(folder, "user.shoal.s3.backup")
    assert "Reverted" not in shoal("restore", folder, "--from", bucket.name)
    (folder / "0").unlink()
    folder.chmod(0o711)
    shoal("restore", folder, "--from", bucket.name)
    assert os.getxattr(folder, "user.shoal.s3.backup") == backup
    shoal("snapshot", "delete", shared.mount, bucket.name)


@pytest.mark.parametrize("way", ["rename", "restore"])  # type: ignore[untyped-decorator]
def test_a_folder_that_returns_is_new(shared: Shared, bucket: Bucket, folder: pathlib.Path, way: str) -> None:
    put_rules(bucket, rule("far", {}, Expiration={"Days": 1000}))
    with sweeping(shared, "--lifecycle-day=1s") as gateway:
        seen = Bucket(gateway.s3, bucket.name)
        before = seen.put_object(Key="d/f")["Expiration"]
        shared.site.shoal("snapshot", "create", folder, "before")
        away = (folder / "d").rename(folder / "away")
        await_that("a day has passed", lambda: seen.put_object(Key="new")["Expiration"] != before)
        if way == "rename":
            away.rename(folder / "d")
        else:
            shared.site.shoal("restore", folder, "--from", "before")
        assert seen.head_object(Key="d/f")["Expiration"] != before


def test_an_upload_is_neither_copied_nor_in_a_feed(shared: Shared, bucket: Bucket, folder: pathlib.Path) -> None:
    def paths() -> set[str]:
        lines = shared.site.shoal("changes", "list", folder, "--since", "1h", "--json").splitlines()
        return {one["path"] for one in (json.loads(line) for line in lines if line.startswith("{")) if "path" in one}

    shared.site.shoal("changes", "on", folder)
    upload, second = Upload(bucket, "large"), make_bucket(shared)
    upload.add(1, b"x")
    assert paths() == set()
    subprocess.run(["cp", "-a", f"{folder}/.", shared.mount / second.name], check=True)
    assert "Uploads" not in second.list_multipart_uploads()
    upload.complete()
    assert [pathlib.Path(path).name for path in paths()] == ["large"]
