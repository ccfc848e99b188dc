"""Runs fsspec's own test suite for file systems on the cluster of $SHOAL_CONFIG."""
from __future__ import annotations

from typing import Any

import pytest
from fsspec.tests import abstract

from shoal.spec import ShoalFileSystem


class Fixtures(abstract.AbstractFixtures):  # type: ignore[misc]  # fsspec has no type annotations
    @pytest.fixture(scope="class")  # type: ignore[untyped-decorator]  # mypy may run without pytest installed
    def fs(self) -> ShoalFileSystem:
        return ShoalFileSystem()

    @pytest.fixture  # type: ignore[untyped-decorator]
    def fs_path(self, request: Any) -> str:
        return f"/fsspec/{request.node.originalname}"


class TestCopy(abstract.AbstractCopyTests, Fixtures):  # type: ignore[misc]
    pass


class TestGet(abstract.AbstractGetTests, Fixtures):  # type: ignore[misc]
    pass


class TestPut(abstract.AbstractPutTests, Fixtures):  # type: ignore[misc]
    pass


class TestPipe(abstract.AbstractPipeTests, Fixtures):  # type: ignore[misc]
    pass


class TestOpen(abstract.AbstractOpenTests, Fixtures):  # type: ignore[misc]
    pass
