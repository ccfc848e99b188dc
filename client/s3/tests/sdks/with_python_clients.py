"""Tests Django's presigned URLs, MinIO's client and the old boto. Usage: with_python_clients.py URL BUCKET"""

import datetime
import importlib
import io
import json
import os
import sys
import urllib.parse

import urllib3

url, bucket = sys.argv[1:]
access, secret = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
address = urllib.parse.urlsplit(url)
KEY = "a b/ü+%41(1).txt"

importlib.import_module("django.conf").settings.configure()
storage = importlib.import_module("storages.backends.s3").S3Storage(bucket_name=bucket, endpoint_url=url)
name = storage.save(KEY, io.BytesIO(b"django"))
for parameters in {}, {"ResponseContentDisposition": 'attachment; filename="a b.txt"'}:
    link = storage.url(name, parameters)
    assert "AWSAccessKeyId=" in link and urllib3.request("GET", link).data == b"django", link

minio = importlib.import_module("minio").Minio(
    endpoint=address.netloc, access_key=access, secret_key=secret, secure=False, region="eu-west-1"
)
names = {"bucket_name": f"{bucket}-minio", "object_name": KEY}
minio.make_bucket(bucket_name=names["bucket_name"])
minio.put_object(**names, data=io.BytesIO(b"minio"), length=5)
assert urllib3.request("GET", minio.presigned_get_object(**names, expires=datetime.timedelta(days=7))).data == b"minio"
arn = f"arn:aws:s3:::{bucket}-minio"
statements = [
    {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": actions, "Resource": [resource], "Sid": ""}
    for actions, resource in ((["s3:GetBucketLocation", "s3:ListBucket"], arn), (["s3:GetObject"], f"{arn}/*"))
]
minio.set_bucket_policy(bucket_name=names["bucket_name"], policy=json.dumps({"Statement": statements}))
anybody = importlib.import_module("minio").Minio(endpoint=address.netloc, secure=False)
assert anybody.get_object(**names).read() == b"minio"
assert minio.get_bucket_encryption(bucket_name=bucket) is None
assert minio.get_bucket_replication(bucket_name=bucket) is None
assert not minio.get_bucket_notification(bucket_name=bucket).queue_config_list

boto = importlib.import_module("boto.s3.connection")
connection = boto.S3Connection(
    access, secret, False, address.port, host=address.hostname, calling_format=boto.OrdinaryCallingFormat()
)
key = connection.get_bucket(bucket).new_key(KEY)
key.set_contents_from_string(b"boto", policy="private")
assert key.get_acl().owner.id == access and urllib3.request("GET", key.generate_url(60)).data == b"boto"
