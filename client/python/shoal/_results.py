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

# ctypes only prints what a callback raises, and a signal handler can raise before a function has reached its try: an
# entry would be lost unnoticed. So the callback resumes a generator, which is in its try already.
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
    """A callback and its argument for a call in the block. What `each` raises stops that call, and the block raises it."""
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
