"""Tests that the gateway and MinIO answer random sequences of calls alike, except as listed in s3_differences.py.

SHOAL_SEED is the first seed, and SHOAL_SEEDS is the number of seeds to run.
"""

import contextlib
import os
import pprint
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from s3_answers import Answer, Server, each_value
from s3_calls import Call, Calls, State
from s3_differences import Case, arguments_for_minio, as_xml, comparable, must_refuse
from s3_fixtures import Shared
from s3_minio import Minio
from s3_site import LONG, SEED

SEEDS = int(os.environ.get("SHOAL_SEEDS", "50" if LONG else "0"))
CALLS = 200
KEPT_BY_A_FILE = "ContentType", "ContentEncoding", "ContentDisposition", "ContentLanguage", "CacheControl"


class Comparison:
    def __init__(self, shared: Shared, minio: Minio, bucket: str) -> None:
        self.shoal, self.minio = Server(shared.plain.s3, bucket), Server(minio.s3, bucket)
        self.folder, self.state = shared.mount / bucket, State()
        self.aliases: dict[str, str] = {}  # the gateway's upload ids and mount-written ETags -> MinIO's
        self.mount_directories: set[Path] = set()
        self.history: list[str] = []

    def for_minio(self, tree: Any) -> Any:
        return each_value(tree, lambda value: self.aliases.get(value, value) if isinstance(value, str) else value)

    def compare(self, call: Call) -> Answer:
        case, ours = Case(call, self.state), self.shoal.ask(call)
        self.history.append(f"{call.name} {call.arguments!r:.2000} -> {ours['status']}")
        if must_refuse(case):
            self.check(call, {"refused": 400 <= ours["status"] < 500}, {"refused": True})
            return ours
        if call.name == "list_multipart_uploads":  # MinIO takes the prefix for a key, and mixes up buckets
            listed = [(one["Key"], one["UploadId"]) for one in ours.get("Uploads", [])]
            begun = sorted((key, id) for id, key in self.state.uploads.items() if key.startswith(case.get("Prefix")))
            if not case.get("EncodingType"):
                begun = [(as_xml(key), id) for key, id in begun]
            self.check(call, {"uploads": listed}, {"uploads": begun})
            return ours
        theirs = self.minio.ask(Call(call.name, self.for_minio(arguments_for_minio(case))))
        if call.name == "create_multipart_upload" and ours["status"] == theirs["status"] == 200:
            self.aliases[ours["UploadId"]] = theirs["UploadId"]
        self.check(call, *comparable(case, self.for_minio(ours), theirs))
        return ours

    def check(self, call: Call, ours: Answer, theirs: Answer) -> None:
        differing = sorted(name for name in ours | theirs if ours.get(name) != theirs.get(name))
        shown = {name: {"Shoal": ours.get(name), "expected": theirs.get(name)} for name in differing}
        assert not differing, pprint.pformat(shown, width=120)

    def step(self, call: Call) -> None:
        if call.name.startswith("mount_"):
            self.through_mount(call)
        else:
            answer = self.compare(call)
            if any(word in call.name for word in ("get_", "head_", "list_")):
                return
            if answer["status"] < 300:
                self.note_upload(call, answer)
        self.remove_empty_directories()
        listed = self.compare(Call("list_objects_v2", {})).get("Contents", [])
        self.state.objects = {one["Key"]: one for one in listed}
        if call.arguments.get("Key") in self.state.objects:
            self.compare(Call("get_object", {"Key": call.arguments["Key"]}))

    def note_upload(self, call: Call, answer: Answer) -> None:
        upload = call.arguments.get("UploadId", "")
        if call.name == "create_multipart_upload":
            self.state.uploads[answer["UploadId"]] = call.arguments["Key"]
        elif call.name.startswith("upload_part"):
            etag = answer.get("etag") or answer["CopyPartResult"]["ETag"]
            self.state.parts.setdefault(upload, {})[call.arguments["PartNumber"]] = etag
        elif upload:
            self.state.uploads.pop(upload, None)
            parts = call.arguments.get("MultipartUpload", {}).get("Parts")
            if parts and parts[-1]["PartNumber"] != len(parts):  # AWS renumbers parts to close gaps
                self.state.other_parts.add(answer["ETag"])

    def through_mount(self, call: Call) -> None:
        """Changes a file through the Shoal mount, and makes the same change in MinIO."""
        key = call.arguments["Key"]
        old = call.arguments.get("From", key)
        if key.endswith("/") or old.endswith("/") or must_refuse(Case(Call("put_object", {"Key": key}), self.state)):
            return
        if call.name != "mount_write" and old not in self.state.objects or call.arguments.get("From") == key:
            return
        self.history.append(f"{call.name} {call.arguments}")
        s3, bucket, file = self.minio.s3, self.minio.bucket, self.folder / key
        self.mount_directories |= {self.folder / up for name in (key, old) for up in Path(name).parents[:-1]}
        file.parent.mkdir(parents=True, exist_ok=True)
        if call.name == "mount_remove":
            file.unlink()
            s3.delete_object(Bucket=bucket, Key=key)
            return
        if call.name == "mount_write":
            file.unlink(missing_ok=True)
            file.write_bytes(call.arguments["Body"])
            s3.put_object(Bucket=bucket, **call.arguments)
        elif call.name == "mount_rename":
            (self.folder / old).rename(file)
            s3.copy_object(Bucket=bucket, Key=key, CopySource={"Bucket": bucket, "Key": old})
            s3.delete_object(Bucket=bucket, Key=old)
        else:
            with file.open("ab") as opened:
                opened.write(call.arguments["Body"])
            got, tags = s3.get_object(Bucket=bucket, Key=key), s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"]
            kept = {name: got[name] for name in (*KEPT_BY_A_FILE, "Metadata") if name in got}
            s3.put_object(Bucket=bucket, Key=key, Body=got["Body"].read() + call.arguments["Body"], **kept)
            if tags:
                s3.put_object_tagging(Bucket=bucket, Key=key, Tagging={"TagSet": tags})
        ours, theirs = (side.s3.head_object(Bucket=bucket, Key=key)["ETag"] for side in (self.shoal, self.minio))
        if "-" in ours:
            self.state.other_parts.add(ours)
            self.aliases |= {ours: theirs, ours.strip('"'): theirs.strip('"')}

    def remove_empty_directories(self) -> None:
        """Removes the empty directories that changes through the mount left, which only the gateway would list."""
        for directory in sorted(self.mount_directories, reverse=True):
            with contextlib.suppress(OSError):
                if "user.shoal.s3" not in os.listxattr(directory):
                    directory.rmdir()


def start_minio() -> Iterator[Minio]:
    server = Minio()
    yield server
    server.stop()


def test_same_answers(shared: Shared, minio: Minio, seed: int) -> None:
    bucket = f"seed-{seed}"
    comparison = Comparison(shared, minio, bucket)
    calls = Calls(seed, bucket, comparison.state)
    try:
        comparison.compare(Call("create_bucket", {}))
        for _ in range(CALLS):
            comparison.step(calls.next())
        for key in list(comparison.state.objects):
            comparison.compare(Call("delete_object", {"Key": key}))
        comparison.remove_empty_directories()
        comparison.compare(Call("delete_bucket", {}))
    except Exception:
        print(*comparison.history, f"To repeat these calls: SHOAL_SEED={seed} SHOAL_SEEDS=1", sep="\n")
        raise


def pytest_generate_tests(metafunc: Any) -> None:
    metafunc.parametrize("seed", range(SEED, SEED + SEEDS) if SEEDS else [1])


minio = pytest.fixture(start_minio, name="minio", scope="module")
