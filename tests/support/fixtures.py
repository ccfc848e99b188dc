"""A plugin of pytest, which ctest always loads. A module that needs it says so in `pytest_plugins`."""

from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor

import pytest


@pytest.fixture(scope="class", autouse=True)  # type: ignore[untyped-decorator]  # mypy runs without pytest
def class_cleanups(request: pytest.FixtureRequest) -> Iterator[None]:
    """pytest 7 ignores a class cleanup that fails, such as that of a shared Site in which a server has crashed."""
    yield
    for _, error, _ in getattr(request.cls, "tearDown_exceptions", []):
        raise error


@pytest.fixture(scope="module")  # type: ignore[untyped-decorator]
def outcomes(request: pytest.FixtureRequest) -> Iterator[dict[object, Future[None]]]:
    """For cases that mostly wait: calls the module's run_case(case) for each selected `case`, three at a time."""
    cases = [item.callspec.params["case"] for item in request.session.items if item.module is request.module]
    with ThreadPoolExecutor(3) as pool:
        yield {case: pool.submit(request.module.run_case, case) for case in cases}
        pool.shutdown(cancel_futures=True)
