"""Makes a call on one server, and gives the answer in a form that can be compared with another server's."""

import datetime
import hashlib
import re
import urllib.parse
from collections.abc import Callable
from typing import Any

import botocore.exceptions
import urllib3
from s3_calls import LONG_AGO, Call, DateOf

Answer = dict[str, Any]  # "status", "code", the headers in lower case, and the members of the body

HTTP_DATE = re.compile(r"\w{3}, \d\d \w{3} \d{4} \d\d:\d\d:\d\d GMT")
OBJECT_HEADERS = re.compile(
    r"etag|last-modified|expires|cache-control|content-(range|encoding|disposition|language)"
    r"|x-amz-(?!request-id|id-2).*"
)
# For each kind of listing, the arguments that ask for the next page, and the members that have their values.
CONTINUATIONS = {
    "list_objects": {"Marker": "NextMarker"},
    "list_objects_v2": {"ContinuationToken": "NextContinuationToken"},
    "list_object_versions": {"KeyMarker": "NextKeyMarker", "VersionIdMarker": "NextVersionIdMarker"},
    "list_multipart_uploads": {"KeyMarker": "NextKeyMarker", "UploadIdMarker": "NextUploadIdMarker"},
    "list_parts": {"PartNumberMarker": "NextPartNumberMarker"},
}
ENTRIES = "Contents", "Versions", "CommonPrefixes", "Uploads", "Parts"
ESCAPED = "Key", "Prefix", "Delimiter", "Marker", "NextMarker", "KeyMarker", "NextKeyMarker", "StartAfter"


def each_value(tree: Any, change: Callable[[Any], Any]) -> Any:
    if isinstance(tree, dict):
        return {name: each_value(value, change) for name, value in tree.items()}
    return [each_value(value, change) for value in tree] if isinstance(tree, list) else change(tree)


class Server:
    def __init__(self, s3: Any, bucket: str) -> None:
        self.s3, self.bucket = s3, bucket

    def ask(self, call: Call) -> Answer:
        arguments = {"Bucket": self.bucket, **each_value(call.arguments, self.own_date)}
        if call.name.startswith("presigned_"):
            answer = self.presigned(call.name.removeprefix("presigned_"), arguments)
        else:
            answer = self.all_pages(call.name, arguments)
        if HTTP_DATE.fullmatch(answer.get("last-modified", "")):
            answer["last-modified"] = "a date"
        answer.get("TagSet", []).sort(key=str)
        return dict(each_value(answer, lambda value: "a date" if isinstance(value, datetime.datetime) else value))

    def own_date(self, value: Any) -> Any:
        if not isinstance(value, DateOf):
            return value
        try:
            return self.s3.head_object(Bucket=self.bucket, Key=value.key)["LastModified"]
        except botocore.exceptions.ClientError:
            return LONG_AGO

    def all_pages(self, name: str, arguments: dict[str, Any]) -> Answer:
        """Returns a listing's first page with the entries of all pages, since page markers differ between servers."""
        answer = page = self.signed(name, arguments)
        markers = CONTINUATIONS.get(name, {})
        while markers and page.get("IsTruncated"):
            following = {argument: page[member] for argument, member in markers.items() if member in page}
            assert not following.items() <= arguments.items(), f"the listing makes no progress: {page}"
            arguments |= following
            page = self.signed(name, arguments)
            for entries in set(ENTRIES) & set(page):
                answer[entries] = answer.get(entries, []) + page[entries]
        return {member: value for member, value in answer.items() if member not in markers.values()}

    def signed(self, name: str, arguments: dict[str, Any]) -> Answer:
        try:
            result = getattr(self.s3, name)(**arguments)
        except botocore.exceptions.ClientError as error:
            result = error.response
        http = result.pop("ResponseMetadata")
        if "Error" in result:
            return described(name, http["HTTPStatusCode"], http["HTTPHeaders"]) | {"code": result["Error"]["Code"]}
        answer = described(name, http["HTTPStatusCode"], http["HTTPHeaders"])
        if "Body" in result:
            answer["body"] = hashlib.md5(result.pop("Body").read()).hexdigest()
        shape = self.s3.meta.service_model.operation_model(self.s3.meta.method_to_api_mapping[name]).output_shape
        for member, value in result.items():
            if member in shape.members and "location" not in shape.members[member].serialization:
                answer[member] = value
        limit = arguments.get("MaxKeys", arguments.get("MaxUploads", arguments.get("MaxParts", 1000)))
        entries = [entry for kind in ENTRIES for entry in answer.get(kind, [])]
        assert len(entries) <= limit and answer.get("KeyCount", len(entries)) == len(entries), answer
        for one in [answer, *entries] if "EncodingType" in arguments else []:  # boto3 won't decode these keys
            one |= {member: urllib.parse.unquote_plus(one[member]) for member in ESCAPED if member in one}
        if name == "list_objects" and "EncodingType" not in arguments:  # boto3 never decodes this Prefix
            answer["Prefix"] = urllib.parse.unquote_plus(answer["Prefix"])
        return answer

    def presigned(self, name: str, arguments: dict[str, Any]) -> Answer:
        body, method = arguments.pop("Body", None), name.removesuffix("_object").upper()
        url = urllib3.util.parse_url(self.s3.meta.endpoint_url)
        target = self.s3.generate_presigned_url(name, arguments).removeprefix(url.url)
        with urllib3.HTTPConnectionPool(url.host, url.port) as pool:  # this client keeps ".." in the path
            got = pool.urlopen(method, target, body, retries=False, decode_content=False)
        answer = described(name, got.status, {header.lower(): value for header, value in got.headers.items()})
        if got.status < 300:
            return answer | {"body": hashlib.md5(got.data).hexdigest()}
        code = re.search(rb"<Code>(.*)</Code>", got.data)
        return answer | {"code": code[1].decode() if code else str(got.status)}


def described(name: str, status: int, headers: dict[str, str]) -> Answer:
    answer: Answer = {"status": status}
    if status < 400:
        answer |= {header: value for header, value in headers.items() if OBJECT_HEADERS.fullmatch(header)}
    if status < 300 and name in ("get_object", "head_object"):
        answer |= {header: headers.get(header) for header in ("content-type", "content-length", "accept-ranges")}
    return answer
