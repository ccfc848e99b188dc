"""Shared code of the random tests that make the same calls on a local directory and on the same path in the cluster."""
from __future__ import annotations

import errno
import os
import random
import shutil
import stat as modes
import sys
import tempfile
import zlib
from typing import Any, Callable, Optional

import hypothesis
from hypothesis import stateful, strategies

import shoal

LONG = os.environ.get("SHOAL_LONG") == "1"
SEED = int(os.environ.get("SHOAL_SEED") or random.randrange(1 << 32))

NAMES = ["a", "b", "t1", "t[1]", ".env", "a b", "new\nline", "caf\udce9", "語" * 85, "...", "a?", "-r"]
names = strategies.sampled_from(NAMES)
contents = strategies.binary(max_size=20)


def rule(**arguments: Any) -> Callable[[Callable[..., None]], Any]:
    """Like Hypothesis's stateful.rule, but the method also gets `data`, with which it can draw from existing paths."""
    decorator: Callable[[Callable[..., None]], Any] = stateful.rule(data=strategies.data(), **arguments)
    return decorator


def run(machine: type, examples: int) -> None:
    print(f"SHOAL_SEED={SEED}")
    settings = hypothesis.settings(max_examples=examples * (60 if LONG else 1), stateful_step_count=40, deadline=None,
                                   database=None, derandomize=False, report_multiple_bugs=False,
                                   suppress_health_check=list(hypothesis.HealthCheck))
    as_test: Any = stateful.run_state_machine_as_test
    as_test(hypothesis.seed(SEED)(machine), settings=settings)


def tree(files: Any, top: str) -> dict[str, Any]:
    """Describes the tree at `top`, read through `files`, which is the module os or a shoal.FileSystem.

    Maps each path to its mode, its content, and the first path found for the same inode, which reveals hard links.
    """
    found: dict[str, Any] = {}
    first: dict[int, str] = {}
    todo = [""]
    while todo:
        path = todo.pop()
        stat = files.lstat(top + path)
        if modes.S_ISDIR(stat.st_mode):
            todo += [f"{path}/{name}" for name in sorted(files.listdir(top + path))]
            content = None
        elif modes.S_ISLNK(stat.st_mode):
            content = files.readlink(top + path)
        else:
            with (open if files is os else files.open)(top + path, "rb") as file:
                content = brief(file.read())
        found[path] = (modes.filemode(stat.st_mode), content, first.setdefault(stat.st_ino, path))
    return found


def same_trees(expected: dict[str, Any], actual: dict[str, Any]) -> None:
    wrong = {path: (expected.get(path), actual.get(path)) for path in {*expected, *actual}
             if expected.get(path) != actual.get(path)}
    assert not wrong, f"what there should be, and what there is: {wrong!r}"


def brief(value: Any) -> Any:
    if isinstance(value, str) and len(value) > 4000:
        value = value.encode(errors="surrogateescape")
    return (len(value), zlib.crc32(value)) if isinstance(value, bytes) and len(value) > 100 else value


def outcome(function: Callable[[], Any]) -> Any:
    try:
        return brief(function())
    except (OSError, ValueError, TypeError, OverflowError, LookupError) as error:
        return error


def same_error(expected: BaseException, actual: BaseException) -> bool:
    number = getattr(expected, "errno", None)
    return isinstance(actual, type(expected)) and number in (None, getattr(actual, "errno", None))


def both_missing(expected: BaseException, actual: BaseException) -> bool:
    """Like same_error, but where the local call raises only FileNotFoundError, Shoal may give a more specific errno."""
    return same_error(expected, actual) or (isinstance(expected, FileNotFoundError) and isinstance(actual, OSError) and
                                            actual.errno in (errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG))


def both_refuse(expected: BaseException, actual: BaseException) -> bool:
    """Accepts any two OSErrors as equal, since shutil tries several ways and raises the error of the last one."""
    return same_error(expected, actual) or (isinstance(expected, OSError) and isinstance(actual, OSError))


class Twins(stateful.RuleBasedStateMachine):  # type: ignore[misc]  # mypy may run without Hypothesis installed
    """A state machine that makes the same calls in a local directory and in the cluster, and compares the results.

    The directory has the same path, `top`, in both, so that absolute links and returned paths are equal too.
    """
    connection: Optional[shoal.FileSystem] = None

    def __init__(self) -> None:
        super().__init__()
        self.files = Twins.connection = Twins.connection or shoal.FileSystem(timeout=60)
        self.outer = os.path.realpath(tempfile.mkdtemp(prefix="shoal-"))
        self.watched, self.top = f"{self.outer}/watched", f"{self.outer}/watched/above/top"
        files: Any
        for files in (os, self.files):  # start both trees with directories, files, symbolic links and a hard link
            files.makedirs(f"{self.top}/a/t1")
            for path in ("a/b", "a/t1/b", "a/t[1]", "t1"):
                with (open if files is os else files.open)(f"{self.top}/{path}", "wb") as file:
                    file.seek(70_000 if path == "a/b" else 0)
                    file.write(path.encode())
            files.symlink("a", f"{self.top}/-r")
            files.symlink("../t1", f"{self.top}/a/.env")
            files.link(f"{self.top}/t1", f"{self.top}/a/a b")

    def teardown(self) -> None:
        try:
            if sys.exc_info()[1] is None:
                same_trees(tree(os, self.watched), tree(self.files, self.watched))
        finally:
            shutil.rmtree(self.outer)
            self.files.rmtree(self.outer)

    def existing(self) -> list[str]:
        return sorted(f"{here}/{name}" for here, folders, others in os.walk(self.top) for name in folders + others)

    def is_inside(self, path: str) -> bool:
        """Returns whether `path` stays inside `top` at every step, in spite of ".." and symbolic links."""
        parts = path[len(self.top):].replace("\0", "").split("/")
        steps = [os.path.realpath(self.top + "/".join(parts[:count + 1])) for count in range(1, len(parts))]
        return all(f"{step}/".startswith(f"{self.top}/") for step in steps)

    def path(self, data: Any, ends: tuple[str, ...]) -> str:
        """Draws an existing path, or a name below one. Sometimes appends one of the suffixes `ends`."""
        there = self.existing()
        folders = [self.top] + [path for path in there if os.path.isdir(path)]
        kind = data.draw(strategies.sampled_from(["old"] * 5 + ["new"] * 4 + ["below"]))
        path = data.draw(strategies.sampled_from(there if there and kind != "new" else folders))
        if kind != "old" or not there:
            path += f"/{data.draw(names)}"
        path += data.draw(strategies.sampled_from(("",) * 3 * len(ends) + ends))
        return str(path) if self.is_inside(path) else f"{self.top}/outside"

    def compare(self, what: object, model: Callable[[], Any], ours: Callable[[], Any],
                alike: Callable[[BaseException, BaseException], bool] = same_error) -> Any:
        expected, actual = outcome(model), outcome(ours)
        hypothesis.note(f"{what!r}: {expected!r}".replace(self.top, ""))
        if isinstance(expected, BaseException) and isinstance(actual, BaseException):
            assert alike(expected, actual), f"{what!r} raises {actual!r}, and not {expected!r}"
        else:
            assert actual == expected, f"{what!r} gives {actual!r}, and not {expected!r}"
        return expected
