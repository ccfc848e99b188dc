"""How results come from the library: in memory that it has allocated, or one by one through a callback."""
from __future__ import annotations

import contextlib
import ctypes
import types
from collections.abc import Generator, Iterator
from typing import Any, Callable, Optional, TypeVar

from shoal._library import lib

Struct = TypeVar("Struct", bound=ctypes.Structure)
Value = TypeVar("Value")

# ctypes only prints a callback's exception, and a signal handler can raise before a function has entered its try, so an
# entry could be lost unnoticed. So the callback resumes a generator, which is already inside its try.
_send = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.py_object, ctypes.c_void_p)(types.GeneratorType.send)


def taken(address: int, struct: type[Struct], convert: Callable[[Struct], Value]) -> Value:
    """Reads a result, and frees it."""
    try:
        return convert(struct.from_address(address))
    finally:
        lib.free(address)


@contextlib.contextmanager
def calling(each: Optional[Callable[[Value], object]], struct: type[Struct],
            convert: Callable[[Struct], Value]) -> Iterator[tuple[Any, Any]]:
    """Yields a C callback and its argument, for a library call in the `with` block. The callback passes each result to
    `each`. An exception from `each` cancels the library call, and is raised from the block."""
    if each is None:
        yield None, None
        return
    raised: Optional[BaseException] = None

    def receive() -> Generator[int, int, None]:
        nonlocal raised
        try:
            while True:
                each(convert(struct.from_address((yield 0))))
        except GeneratorExit:
            return
        except BaseException as error:
            raised = error
        while True:
            yield 1

    with contextlib.closing(receive()) as receiver:
        next(receiver)
        try:
            yield _send, receiver
        finally:
            if raised is not None:
                raise raised  # instead of the library's ECANCELED
