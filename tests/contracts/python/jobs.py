"""Writes and reads partitioned Parquet tables with pandas, pyarrow and dask, and kills chunkservers: jobs.py ROWS.

$SHOAL_CONFIG names the cluster's configuration file, and $SHOAL_DIR its directory.
"""
from __future__ import annotations

import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable

import dask.dataframe
import fsspec
import numpy
import pandas
import pyarrow.dataset

import servers
import shoal

FOLDER = "/jobs"


def make(rows: int) -> pandas.DataFrame:
    """Returns a table of mostly random numbers, which Parquet can hardly compress."""
    random = numpy.random.default_rng(1)
    columns = {name: random.random(rows) for name in ("heat", "wind", "rain")}
    return pandas.DataFrame({"id": numpy.arange(rows), **columns, "year": 2001 + numpy.arange(rows) % 5})


def write_pandas(table: pandas.DataFrame, folder: str) -> None:
    table.to_parquet(f"shoal://{folder}", partition_cols=["year"])


def write_pyarrow(table: pandas.DataFrame, folder: str) -> None:
    pyarrow.dataset.write_dataset(pyarrow.Table.from_pandas(table), folder, format="parquet", partitioning=["year"],
                                  partitioning_flavor="hive", filesystem=fsspec.filesystem("shoal"))


def write_dask(table: pandas.DataFrame, folder: str) -> None:
    frames: Any = dask.dataframe
    frames.from_pandas(table, npartitions=8).to_parquet(f"shoal://{folder}", partition_on=["year"],
                                                        compute_kwargs={"scheduler": "processes", "num_workers": 2})


def read_pandas(folder: str) -> Any:
    return pandas.read_parquet(f"shoal://{folder}")


def read_pyarrow(folder: str) -> Any:
    files = pyarrow.dataset.dataset(folder, partitioning="hive", filesystem=fsspec.filesystem("shoal"))
    return files.to_table().to_pandas()


def read_dask(folder: str) -> Any:
    frames: Any = dask.dataframe
    return frames.read_parquet(f"shoal://{folder}").compute(scheduler="processes", num_workers=2)


JOBS: dict[str, tuple[Callable[[pandas.DataFrame, str], None], Callable[[str], Any]]] = {
    "pandas": (write_pandas, read_pandas), "pyarrow": (write_pyarrow, read_pyarrow), "dask": (write_dask, read_dask)}


def written(fs: shoal.FileSystem, folder: str) -> int:
    try:
        return sum(fs.stat(f"{top}/{name}").st_size for top, _, files in fs.walk(folder) for name in files)
    except FileNotFoundError:
        return 0  # the writer has not created the folder yet


def main() -> None:
    table, fs = make(int(sys.argv[1])), shoal.FileSystem()
    enough = len(table) * 4  # bytes to wait for before the kill: about an eighth of the table, at 32 bytes a row
    for number, (name, (write, _)) in enumerate(JOBS.items(), 1):
        with ThreadPoolExecutor(1) as pool:
            writing = pool.submit(write, table, f"{FOLDER}/{name}")
            while not writing.done() and written(fs, f"{FOLDER}/{name}") < enough:
                time.sleep(0.005)
            assert not writing.done(), f"{name} was done before a server could be killed: {writing.exception()}"
            servers.kill(number)
            writing.result()
        servers.start()
    servers.kill(1)
    for name, (_, read) in JOBS.items():
        found = read(f"{FOLDER}/{name}").astype({"year": "int64"}).sort_values("id", ignore_index=True)
        pandas.testing.assert_frame_equal(found[table.columns], table)
    servers.start()
    fs.rmtree(FOLDER)
    print(f"pandas, pyarrow and dask: {len(table)} rows each, written and read while servers died")


if __name__ == "__main__":  # dask's worker processes import this file, and must not run main()
    main()
