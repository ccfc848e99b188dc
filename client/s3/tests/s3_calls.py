"""Generates random boto3 calls, valid and invalid, on unusual keys."""

import base64
import dataclasses
import datetime
import hashlib
import random
import re
import urllib.parse
from typing import Any

from s3_site import MIB

NAMES = [
    *["a", "a-", "a.", "a!", "a0", "a~", "ab", "A"],  # characters that sort before and after "/"
    *["a b", " a", "a ", "a+b", "a%20b", "%", "%2F", "a&b=c", "a?b", "a?versionId=null", "#", "a;b", "a,b", "a:b", "*"],
    *['"', "'", "<a>", "&amp;", "a\\b", "${a}", "[a]", "...", ".hidden", "a\tb", "a\nb", "a\rb", "\x01", "\x7f"],
    *["é", "e\u0301", "日本", "\uff5e", "\U0001f41f", "l" * 240, "é" * 120],
]
INVALID_KEYS = ["a//b", "a/../b", "a/./b", "l" * 256, "/".join(["l" * 200] * 6)]
HEADERS: dict[str, list[Any]] = {  # omits Expires, which MinIO drops when it copies an object
    "ContentType": ["text/plain", "text/html; charset=UTF-8", "application/x-www-form-urlencoded", "odd"],
    "ContentEncoding": ["gzip", "deflate, gzip"],
    "ContentDisposition": ['attachment; filename="a b.txt"'],
    "ContentLanguage": ["en, de"],
    "CacheControl": ["max-age=60, public"],
    "Metadata": [{"a": "1"}, {"Mixed-Case": "a  b", "under_score": "x=y&z%20"}, {"a": ""}, {"large": "x" * 3000}],
}
TAGS = [{"k": "v"}, {"a b": "c+d=/", "e": ""}, {"k": "/" * 256}, {"k": "v" * 257}]
TAGS += [{str(number): "v" for number in range(11)}]
RANGES = ["0-0", "0-", "1-3", "5-", "-1", "-4", "-0", "2-9999999", "9999999-", "-9999999", "3-1", "0-1,3-4", "x"]
OTHER_ETAG = '"' + "0" * 32 + '"'
LONG_AGO = datetime.datetime(2001, 1, 1)
# Matches the generated arguments, written as Name=value, that are or may be invalid.
INVALID = re.compile(
    r"Bucket=.*|CopySource=.*'missing'.*|Key=another|UploadId=unknown|.*Directive=OTHER|EncodingType=other|Max.*=-1"
    r"|PartNumber=(0|10001)|Metadata=.*large.*|Tagging=.*(v{257}|10=v|'10').*|ContentMD5=.*|ChecksumCRC32=.*"
)


def is_invalid(argument: str, value: Any) -> bool:
    return bool(INVALID.fullmatch(f"{argument}={value}"))


class Body(bytes):
    def __repr__(self) -> str:
        return f"<{len(self)} bytes>"

    __str__ = __repr__


@dataclasses.dataclass
class DateOf:
    """A placeholder for an object's modification time, which differs between the two servers."""

    key: str


@dataclasses.dataclass
class Call:
    name: str  # a boto3 method, optionally prefixed "presigned_"; or "mount_" plus a file operation on a mount
    arguments: dict[str, Any]


@dataclasses.dataclass
class State:
    """The contents of the gateway's bucket, according to its listings."""

    objects: dict[str, dict[str, Any]] = dataclasses.field(default_factory=dict)
    uploads: dict[str, str] = dataclasses.field(default_factory=dict)  # upload id -> key
    parts: dict[str, dict[int, str]] = dataclasses.field(default_factory=dict)  # upload id -> part number -> ETag
    other_parts: set[str] = dataclasses.field(default_factory=set)  # ETags of objects whose parts differ in MinIO


class Calls:
    def __init__(self, seed: int, bucket: str, state: State) -> None:
        self.random, self.bucket, self.state = random.Random(seed), bucket, state
        self.names = self.random.sample(NAMES[:8], 3) + self.random.sample(NAMES[8:], 5)

    def next(self) -> Call:
        kinds = {self.put: 5, self.read: 5, self.copy: 2, self.delete: 1, self.delete_many: 0.5, self.tags: 1}
        kinds |= {self.listing: 4, self.multipart: 5, self.presigned: 1.5, self.on_bucket: 0.5, self.mount: 1.5}
        return self.random.choices(list(kinds), list(kinds.values()))[0]()

    def pick(self, *choices: Any) -> Any:
        return self.random.choice(choices)

    def some(self, chance: float, **choices: list[Any]) -> dict[str, Any]:
        return {name: self.pick(*values) for name, values in choices.items() if self.random.random() < chance}

    def key(self, existing: float = 0.85) -> str:
        if self.state.objects and self.random.random() < existing:
            return str(self.pick(*self.state.objects))
        if self.random.random() < 0.03:
            return str(self.pick(*INVALID_KEYS))
        path = [self.pick(*self.names[::2]) for _ in range(self.pick(0, 0, 1, 1, 2))] + [self.pick(*self.names)]
        return "/".join(path) + ("/" if self.random.random() < 0.08 else "")

    def place(self) -> str:
        key = self.key()
        place = str(self.pick(key, key[: self.random.randint(0, len(key))], key[: key.find("/") + 1]))
        return "" if "//" in place or {".", ".."} & set(place.split("/")) else place  # MinIO refuses these

    def body(self, *sizes: int) -> Body:
        return Body(self.random.randbytes(self.pick(*sizes or (0, 1, 5, 10, 1000, 70_000))))

    def etags(self, key: str) -> list[str]:
        etag = self.state.objects.get(key, {}).get("ETag", OTHER_ETAG)
        return [etag, etag, etag.strip('"'), OTHER_ETAG, "*"]

    def conditions(self, key: str, prefix: str = "") -> dict[str, Any]:
        etags, dates = self.etags(key), [LONG_AGO, DateOf(key)]
        chosen = self.some(0.12, IfMatch=etags, IfNoneMatch=etags, IfModifiedSince=dates, IfUnmodifiedSince=dates)
        return {prefix + name: chosen[name] for name in list(chosen)[:1]}  # only one: MinIO's precedence differs

    def description(self) -> dict[str, Any]:
        return self.some(0.15, **HEADERS, Tagging=[urllib.parse.urlencode(tags) for tags in TAGS])

    def source(self) -> dict[str, Any]:
        key = self.key(0.95)
        source = {"Bucket": self.bucket, "Key": key, **self.some(0.1, VersionId=["null"])}
        return {"CopySource": source | self.some(0.03, Bucket=["missing"]), **self.conditions(key, "CopySource")}

    def put(self) -> Call:
        key = self.key(0.2)
        body = self.body(0, 0, 0, 1) if key.endswith("/") else self.body()
        sums = [base64.b64encode(hashlib.md5(data).digest()).decode() for data in (body, body, b"other")]
        more = self.some(0.06, IfMatch=self.etags(key), IfNoneMatch=["*"], ContentMD5=[*sums, "x"])
        more |= self.some(0.1, ChecksumAlgorithm=["SHA1", "SHA256"]) or self.some(0.03, ChecksumCRC32=["AAAAAQ=="])
        return Call("put_object", {"Key": key, "Body": body, **self.description(), **more})

    def read(self) -> Call:
        key = self.key()
        if self.random.random() < 0.1:
            wanted = self.random.sample(["ETag", "ObjectSize", "StorageClass"], 2)
            return Call("get_object_attributes", {"Key": key, "ObjectAttributes": wanted})
        more = self.some(0.3, Range=[f"bytes={one}" for one in RANGES]) or self.some(0.15, PartNumber=[1, 1, 2, 3, 0])
        if self.etags(key)[0] in self.state.other_parts:
            more.pop("PartNumber", None)
        more |= self.some(0.05, VersionId=["null"], ResponseContentType=["a/b"], ResponseContentDisposition=["a; b=+"])
        return Call(self.pick("get_object", "head_object"), {"Key": key, **self.conditions(key), **more})

    def copy(self) -> Call:
        source, directives = self.source(), ["COPY", "REPLACE", "REPLACE", "REPLACE", "OTHER"]
        key = self.pick(self.key(0.2), self.key(0.2), source["CopySource"]["Key"])
        more = self.some(0.4, MetadataDirective=directives, TaggingDirective=directives)
        return Call("copy_object", {"Key": key, **source, **self.description(), **more})

    def delete(self) -> Call:
        return Call("delete_object", {"Key": self.key(), **self.some(0.1, VersionId=["null"])})

    def delete_many(self) -> Call:
        keys = self.pick(*[{self.key(0.6): 0 for _ in range(count)} for count in (0, 1, 2, 3, 4)], range(1001))
        objects = [{"Key": str(key)} for key in keys]
        return Call("delete_objects", {"Delete": {"Objects": objects, **self.some(0.4, Quiet=[True, False])}})

    def tagging(self) -> dict[str, Any]:
        return {"Tagging": {"TagSet": [{"Key": key, "Value": value} for key, value in self.pick(*TAGS).items()]}}

    def tags(self) -> Call:
        verb = self.pick("get", "get", "put", "put", "delete")
        return Call(f"{verb}_object_tagging", {"Key": self.key(), **(self.tagging() if verb == "put" else {})})

    def listing(self) -> Call:
        name, marker = self.pick(
            ("list_objects", "Marker"), ("list_objects_v2", "StartAfter"), ("list_object_versions", "KeyMarker")
        )
        more = self.some(0.5, Prefix=[self.place()], Delimiter=["/", "/", "/", "a", "+", " ", "a/", "é"])
        after = self.place()
        after = after if after.startswith(more.get("Prefix", "")) else more["Prefix"] + after  # or MinIO refuses it
        more |= self.some(0.3, **{marker: [after]}, MaxKeys=[1, 1, 2, 2, 3, 7, -1, 5000])
        return Call(name, more | self.some(0.15, EncodingType=["url", "url", "url", "other"]))

    def multipart(self) -> Call:
        if self.random.random() < (0.08 if self.state.uploads else 0.9):
            return Call("create_multipart_upload", {"Key": self.key(0.2), **self.description()})
        upload, key = self.pick(*list(self.state.uploads.items()) * 20, ("unknown", "a"))
        names = {"Key": key, "UploadId": upload} | self.some(0.03, Key=["another"])
        number = {"PartNumber": self.pick(*[1, 2] * 6, 3, 10_000, 0, 10_001)}
        parts = [{"PartNumber": n, "ETag": etag} for n, etag in sorted(self.state.parts.get(upload, {}).items())]
        wrong = [parts[::-1], parts + parts[-1:], [{"PartNumber": 1, "ETag": OTHER_ETAG}], []]
        chosen = {"MultipartUpload": {"Parts": self.pick(*[parts] * 6, parts[:1], parts[-1:], *wrong)}}
        ranges = self.some(0.5, CopySourceRange=["bytes=0-0", "bytes=1-3", "bytes=0-9999999", "bytes=3-1", "0-1"])
        source = self.source()
        copies = 0 if source["CopySource"]["Key"].endswith("/") else 2  # MinIO can't copy a part from a folder
        kind = self.random.choices(range(6), [6, copies, 1 + 2 * len(parts), 0.5, 2, 1.5])[0]
        if kind == 0:
            sizes = [5 * MIB, 5 * MIB + 1, 10] if number["PartNumber"] == 1 else []
            return Call("upload_part", names | number | {"Body": self.body(*sizes)})
        return [
            Call("upload_part_copy", names | number | source | ranges),
            Call("complete_multipart_upload", names | chosen | self.some(0.1, IfNoneMatch=["*"])),
            Call("abort_multipart_upload", names),
            Call("list_parts", names | self.some(0.5, MaxParts=[1, 2, -1])),  # MinIO crashes on some markers
            Call("list_multipart_uploads", self.some(0.5, Prefix=[key, key[:1]], MaxUploads=[1], EncodingType=["url"])),
        ][kind - 1]

    def presigned(self) -> Call:
        name = self.pick("get_object", "get_object", "head_object", "put_object", "delete_object")
        if name == "put_object":
            return Call(f"presigned_{name}", {"Key": self.key(0.2), "Body": self.body()})
        more = self.some(0.3, ResponseContentDisposition=['inline; filename="a+b c"']) if name == "get_object" else {}
        return Call(f"presigned_{name}", {"Key": self.key(), **more})

    def on_bucket(self) -> Call:
        reads = ["head_bucket", "list_objects_v2", "get_bucket_location", "get_bucket_versioning", "get_bucket_policy"]
        name = self.pick(*reads, "get_bucket_tagging", "put_bucket_tagging", "delete_bucket_tagging", "create_bucket")
        if name == "create_bucket":
            return Call(name, self.some(0.5, Bucket=["ab", "Upper", "a..b", "192.168.0.1", "-ab"]))
        if self.state.objects and self.random.random() < 0.1:
            name = "delete_bucket"
        return Call(name, self.some(0.2, Bucket=["missing"]) | (self.tagging() if name.startswith("put") else {}))

    def mount(self) -> Call:
        return Call(
            *self.pick(
                ("mount_write", {"Key": self.key(0.3), "Body": self.body()}),
                ("mount_append", {"Key": self.key(1), "Body": self.body(1, 1000)}),
                ("mount_rename", {"Key": self.key(0.3), "From": self.key(1)}),
                ("mount_remove", {"Key": self.key(1)}),
            )
        )
