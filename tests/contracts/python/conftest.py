"""Pytest fixtures: connections to the cluster of $SHOAL_CONFIG, and a new directory there for each test."""
from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any

import fsspec
import pytest

import shoal


@pytest.fixture(scope="session")  # type: ignore[untyped-decorator]  # mypy may run without pytest installed
def files() -> Iterator[shoal.FileSystem]:
    with shoal.FileSystem(timeout=60) as connection:
        yield connection


@pytest.fixture  # type: ignore[untyped-decorator]
def fs() -> Any:
    return fsspec.filesystem("shoal")


@pytest.fixture  # type: ignore[untyped-decorator]
def top(files: shoal.FileSystem) -> Iterator[str]:
    path = f"/test-{os.urandom(6).hex()}"
    files.mkdir(path)
    yield path
    for snapshot in files.list_snapshots(path):
        files.delete_snapshot(path, snapshot.name)
    files.rmtree(path)
