"""Where the gateway and MinIO may differ. Most reasons quote docs/use/s3.md, or say how MinIO differs from AWS."""

import re
from collections.abc import Callable
from typing import Any

from s3_answers import Answer
from s3_calls import INVALID_KEYS, Call, State, is_invalid

WRITES = "put_object", "presigned_put_object", "copy_object", "create_multipart_upload", "complete_multipart_upload"


class Case:
    """An S3 call, with the bucket's contents before the call."""

    def __init__(self, call: Call, state: State) -> None:
        self.name, self.arguments, self.objects, self.uploads = call.name, call.arguments, state.objects, state.uploads
        self.key, self.source = self.get("Key"), call.arguments.get("CopySource", {}).get("Key", "")
        self.parts = [part["PartNumber"] for part in call.arguments.get("MultipartUpload", {}).get("Parts", [])]
        self.writes = call.name in WRITES

    def get(self, argument: str) -> Any:
        return self.arguments.get(argument, "")

    def size(self, key: str) -> int | None:
        return self.objects.get(key, {}).get("Size")

    def has_data(self) -> bool:
        return bool(self.get("Body") or self.size(self.source) or "upload" in self.name)

    def collides(self) -> bool:
        return any(other.startswith(self.key + "/") or self.key.startswith(other + "/") for other in self.objects)

    def grounds_for_refusal(self) -> int:
        """Counts the possible reasons to refuse the call. If there are several, servers may report different ones."""
        needed = self.source or ("" if self.writes or self.get("UploadId") else self.key)
        grounds = [needed and needed not in self.objects, self.get("MultipartUpload")]
        grounds += [self.name.endswith("_object") and self.get("PartNumber")]
        grounds += [re.search("If|Range$", name) or is_invalid(name, value) for name, value in self.arguments.items()]
        return sum(map(bool, grounds))


Rule = Callable[[Case], Any]

# The gateway must refuse these calls, so they are not sent to MinIO. Each key gives the reason.
REFUSED: dict[str, Rule] = {
    "a client puts a key that is not a valid path": lambda c: c.key in INVALID_KEYS or c.source in INVALID_KEYS,
    "a client puts `a` while `a/b` exists, or the reverse": lambda c: c.writes and c.collides(),
    "A key that ends in `/` stands for a directory": lambda c: c.writes and c.key.endswith("/") and c.has_data(),
    "MinIO ignores If-Match if the key is missing": lambda c: c.get("IfMatch") and c.writes and c.size(c.key) is None,
    "MinIO accepts a part twice": lambda c: len(set(c.parts)) < len(c.parts),
    "MinIO aborts unknown uploads": lambda c: c.name.startswith("abort") and c.uploads.get(c.get("UploadId")) != c.key,
    "MinIO copies an object onto itself for less": (
        lambda c: c.name == "copy_object" and c.key == c.source and c.get("MetadataDirective") != "REPLACE"
    ),
    "MinIO has tags for missing buckets": lambda c: c.name.endswith("bucket_tagging") and c.get("Bucket"),
}

# Arguments that are removed before a call goes to MinIO, which mishandles them. AWS would answer the same either way.
DROPPED: dict[str, tuple[str, Rule]] = {
    "MinIO refuses a range that ends before it begins": ("Range", lambda c: c.get("Range") == "bytes=3-1"),
    "MinIO gives 206 for the end of an empty object": (
        ("Range", lambda c: re.match("bytes=-[1-9]", c.get("Range")) and not c.size(c.key))
    ),
    "MinIO gives 206 for an empty object's part": (
        ("PartNumber", lambda c: c.name.endswith("_object") and c.get("PartNumber") == 1 and not c.size(c.key))
    ),
    "MinIO takes a copy's tags without being told to": (
        ("Tagging", lambda c: c.name == "copy_object" and c.get("TaggingDirective") != "REPLACE")
    ),
    "MinIO's pages can repeat without end": ("MaxKeys", lambda c: c.get("MaxKeys") != -1),  # all pages are joined
}

# These parts of answers are not compared. Each pattern is matched against "CALL_NAME FIELD_NAME".
IGNORED = {
    "Each server has its own address and accounts": r".* (Location|Owner|Initiator)",
    "MinIO lacks these": r".* (x-amz-(bucket-arn|bucket-region|access-point-alias|checksum-type)|Checksum.*)",
    "MinIO adds these": r"(copy|complete).* etag|.* x-amz-copy-source-version-id",
    "MinIO's pages have other lengths": r"list_.* (MaxKeys|MaxParts|KeyCount|IsTruncated)",
    "An object has a checksum only if the client that wrote it asked for one": r"(?!put_object).* x-amz-checksum-.*",
}

# Where MinIO's result differs from AWS's: (call name, MinIO's status and error code, AWS's status and error code).
OUTCOMES = [
    ("put_bucket_tagging", (200, None), (204, None)),
    ("put_bucket_tagging", (400, "MalformedXML"), (400, "InvalidTag")),
    ("get_object", (400, "XMinioAdminInvalidArgument"), (400, "InvalidArgument")),
    ("put_object", (400, "XAmzContentChecksumMismatch"), (400, "BadDigest")),
    (".*", (404, "NoSuchVersion"), (404, "NoSuchKey")),
    ("upload_part.*", (400, "InvalidPart"), (400, "InvalidArgument")),
    ("upload_part_copy", (416, "InvalidRange"), (400, "InvalidArgument")),
    ("complete_multipart_upload", (400, "InvalidRequest"), (400, "MalformedXML")),
]


def must_refuse(case: Case) -> bool:
    return any(applies(case) for applies in REFUSED.values())


def arguments_for_minio(case: Case) -> dict[str, Any]:
    dropped = [argument for argument, applies in DROPPED.values() if applies(case)]
    return {name: value for name, value in case.arguments.items() if name not in dropped}


def as_xml(key: str) -> str:
    """Returns the key as listed without `encoding-type=url`: control characters that XML forbids become U+FFFD."""
    return re.sub("[\x00-\x08\x0b\x0c\x0e-\x1f]", "\ufffd", key)


def comparable(case: Case, ours: Answer, theirs: Answer) -> tuple[Answer, Answer]:
    def without_ignored(tree: Any) -> Any:
        if isinstance(tree, dict):
            return {name: without_ignored(value) for name, value in tree.items() if value != "" and not ignored(name)}
        return [without_ignored(value) for value in tree] if isinstance(tree, list) else tree

    def ignored(name: str) -> bool:
        return any(re.fullmatch(pattern, f"{case.name} {name}") for pattern in IGNORED.values())

    for name, minio, aws in OUTCOMES:
        if re.fullmatch(name, case.name) and (theirs["status"], theirs.get("code")) == minio:
            theirs = {"status": aws[0], "code": aws[1]}
    if case.grounds_for_refusal() > 1 and all(300 <= answer["status"] < 500 for answer in (ours, theirs)):
        return {}, {}
    if case.name == "delete_objects" and ours["status"] == theirs["status"] == 200:  # only the gateway refuses bad keys
        invalid = {one["Key"] for one in case.get("Delete")["Objects"]} & set(INVALID_KEYS)
        assert invalid <= {one["Key"] for one in ours.get("Errors", [])}
        ours, theirs = (
            {name: [one for one in answer.get(name, []) if one["Key"] not in invalid] for name in ("Deleted", "Errors")}
            if invalid else answer for answer in (ours, theirs)
        )
    marker = case.get("Marker") or case.get("KeyMarker") or case.get("StartAfter")
    if marker:  # MinIO also lists the common prefix that contains the marker, so drop that
        later = [one for one in theirs.get("CommonPrefixes", []) if one["Prefix"] > marker]
        theirs = theirs | {"CommonPrefixes": later or ""}
    if ours.get("ObjectSize") == 0:  # MinIO omits a size of 0
        theirs = {"ObjectSize": 0} | theirs
    return without_ignored(ours), without_ignored(theirs)
