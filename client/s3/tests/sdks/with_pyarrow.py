"""Tests pyarrow, also with a partitioned table. check_sdk in ../other_clients.py passes ENDPOINT BUCKET."""

import sys

import pyarrow
import pyarrow.fs
import pyarrow.parquet

endpoint, bucket = sys.argv[1:]
s3 = pyarrow.fs.S3FileSystem(endpoint_override=endpoint, region="us-east-1")
for info in s3.get_file_info(pyarrow.fs.FileSelector(f"{bucket}/in", recursive=True)):
    if info.is_file:
        data, target = s3.open_input_file(info.path).read(), info.path.replace("/in/", "/out/")
        with s3.open_output_stream(target) as output:
            output.write(data)
        assert s3.open_input_file(target).read() == data

table = pyarrow.table({"n": range(100_000), "group": [n % 3 for n in range(100_000)]})
pyarrow.parquet.write_to_dataset(table, f"{bucket}/table", ["group"], filesystem=s3)
assert pyarrow.parquet.read_table(f"{bucket}/table", filesystem=s3).sort_by("n")["n"] == table["n"]
s3.delete_dir(f"{bucket}/table")
assert s3.get_file_info(f"{bucket}/table").type == pyarrow.fs.FileType.NotFound
