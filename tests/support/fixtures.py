"""A pytest plugin with shared fixtures. ctest always loads it; a module that needs it lists it in `pytest_plugins`."""

from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor

import pytest


@pytest.fixture(scope="class", autouse=True)  # type: ignore[untyped-decorator]  # mypy runs without pytest
def class_cleanups(request: pytest.FixtureRequest) -> Iterator[None]:
    """Raises the error of a failed class cleanup, which pytest 7 ignores.

    The cleanup of a cluster that a class shares fails in this way if one of its servers has crashed.
    """
    yield
    for _, error, _ in getattr(request.cls, "tearDown_exceptions", []):
        raise error


@pytest.fixture(scope="module")  # type: ignore[untyped-decorator]
def outcomes(request: pytest.FixtureRequest) -> Iterator[dict[object, Future[None]]]:
    """Runs the module's run_case(case) for each selected `case`, three at a time, and yields their futures by case.

    This speeds up modules whose cases mostly wait.
    """
    cases = [item.callspec.params["case"] for item in request.session.items if item.module is request.module]
    with ThreadPoolExecutor(3) as pool:
        yield {case: pool.submit(request.module.run_case, case) for case in cases}
        pool.shutdown(cancel_futures=True)
