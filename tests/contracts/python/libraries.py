"""Tests typical uses of pandas, pyarrow, dask, zarr, xarray, datasets and universal_pathlib on Shoal.

$SHOAL_CONFIG names the cluster.
"""
from __future__ import annotations

import os
import tempfile
import warnings
from typing import Any

import dask.dataframe
import fsspec
import numpy
import pandas
import pyarrow.dataset
import pyarrow.parquet
import upath
import xarray
import zarr

FOLDER = "shoal:///libraries"
TABLE = pandas.DataFrame({"year": [2001, 2002, 2002, 2003] * 5000, "value": numpy.arange(20000) / 7})


def of_pandas() -> None:
    TABLE.to_csv(f"{FOLDER}/table.csv.gz", index=False)
    TABLE.to_parquet(f"{FOLDER}/table.parquet")
    pandas.testing.assert_frame_equal(pandas.read_csv(f"{FOLDER}/table.csv.gz"), TABLE)
    pandas.testing.assert_frame_equal(pandas.read_parquet(f"{FOLDER}/table.parquet"), TABLE)


def of_pyarrow() -> None:
    fs = fsspec.filesystem("shoal")
    table = pyarrow.Table.from_pandas(TABLE)
    pyarrow.dataset.write_dataset(table, "/libraries/by_year", format="parquet", partitioning=["year"], filesystem=fs)
    found = pyarrow.dataset.dataset("/libraries/by_year", partitioning=["year"], filesystem=fs)
    assert len(found.files) == 3 and found.count_rows() == 20000
    assert pyarrow.parquet.read_table("/libraries/table.parquet", filesystem=fs).equals(table)


def of_dask(scheduler: str) -> None:
    frames: Any = dask.dataframe
    frame = frames.from_pandas(TABLE, npartitions=4)
    frame.to_parquet(f"{FOLDER}/dask-{scheduler}", compute_kwargs={"scheduler": scheduler})
    read = frames.read_parquet(f"{FOLDER}/dask-{scheduler}")
    sums = read.groupby("year").value.sum().compute(scheduler=scheduler)
    pandas.testing.assert_series_equal(sums, TABLE.groupby("year").value.sum())


def of_zarr() -> None:
    array = numpy.arange(40000).reshape(200, 200)
    written = zarr.create_array(f"{FOLDER}/array.zarr", shape=array.shape, chunks=(50, 50), dtype=array.dtype)
    written[:] = array
    again: Any = zarr.open_array(f"{FOLDER}/array.zarr", mode="r")
    assert (again[30:120, 7] == array[30:120, 7]).all()
    data = xarray.Dataset({"heat": (("x", "y"), array)}, {"x": range(200), "y": range(200)})
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # silences the warnings about zarr's consolidated metadata
        data.to_zarr(f"{FOLDER}/data.zarr")
        xarray.testing.assert_equal(xarray.open_zarr(f"{FOLDER}/data.zarr").load(), data)


def of_datasets() -> None:
    with tempfile.TemporaryDirectory() as home:
        os.environ.update(HF_HUB_OFFLINE="1", HF_HOME=home)  # datasets reads these variables when it is imported
        import datasets
        TABLE[:3].to_json(f"{FOLDER}/rows/a.jsonl", orient="records", lines=True)
        TABLE[:3].to_csv(f"{FOLDER}/rows/a.csv.gz", index=False)
        TABLE[:3].to_parquet(f"{FOLDER}/rows/a.parquet")
        for kind, name in (("json", "a.jsonl"), ("csv", "*.csv.gz"), ("parquet", "a.parquet"), ("text", "a.jsonl")):
            rows = datasets.load_dataset(kind, data_files=f"shoalfs://libraries/rows/{name}", streaming=True)["train"]
            assert len(list(rows)) == 3, kind


def of_universal_pathlib() -> None:
    folder: Any = upath.UPath(f"{FOLDER}/paths")
    (folder / "a").mkdir(parents=True)
    (folder / "a" / "b.txt").write_text("hello")
    assert [path.name for path in folder.glob("**/*.txt")] == ["b.txt"]
    assert str(folder / "a" / "b.txt") == f"{FOLDER}/paths/a/b.txt" and (folder / "a/b.txt").stat().st_size == 5
    (folder / "a" / "b.txt").rename(folder / "c.txt")
    assert (folder / "c.txt").read_bytes() == b"hello" and sorted(path.name for path in folder.iterdir()) == ["a", "c.txt"]


def main() -> None:
    warnings.simplefilter("error", UserWarning)
    of_pandas()
    of_pyarrow()
    of_dask("threads")
    of_dask("processes")
    of_zarr()
    of_universal_pathlib()
    of_datasets()
    fsspec.filesystem("shoal").rm("/libraries", recursive=True)
    print("done")


if __name__ == "__main__":  # dask's worker processes import this file, and must not run main()
    main()
