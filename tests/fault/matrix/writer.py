"""The workload of the fault matrix: a process that writes files in a mount, and a model of its acknowledged writes."""

import dataclasses
import errno
import multiprocessing
import pathlib
import random
from typing import Any

from support.mounted import fsync
from support.wait import holds_within

BLOCK = 4096
STEPS = 40  # file operations in each stage of the workload
SIZES = (100, 5000, 70_000, 300_000)  # in bytes; a chunkserver stores the small ones together in pack files


@dataclasses.dataclass
class Model:
    files: dict[str, bytes] = dataclasses.field(default_factory=dict)  # each file's acknowledged content
    unsynced: set[str] = dataclasses.field(default_factory=set)  # written and closed, without fsync
    # For each file whose last change failed: the content that it would have if that change had succeeded.
    failed: dict[str, bytes] = dataclasses.field(
        default_factory=dict
    )
    errors: list[str] = dataclasses.field(default_factory=list)

    def allows(self, name: str, found: bytes) -> bool:
        old = self.files[name]
        new = self.failed.get(name, old)
        return len(old) <= len(found) <= len(new) and all(
            found[at : at + BLOCK] == old[at : at + BLOCK] or new.startswith(found[at : at + BLOCK], at)
            for at in range(0, len(found), BLOCK)
        )

    def check(self, mount: pathlib.Path, may_fail: bool = False) -> bool:
        """Reads the files through `mount`, and returns whether all were readable.

        Read errors are tolerated only if `may_fail`. A missing file or wrong content always raises AssertionError.
        """
        errors = 0
        for name in self.files:
            try:
                found = (mount / name).read_bytes()
            except OSError as error:
                assert error.errno != errno.ENOENT, f"{name} was acknowledged, and is gone"
                assert may_fail, f"{name} can't be read: {error}"
                errors += 1
                if errors == 3:  # give up, since each failing read may take the mount's whole timeout
                    break
                continue
            assert self.allows(name, found), (
                f"{name} has wrong bytes: {len(found)} for {len(self.files[name])} acknowledged"
            )
        return errors == 0


class Writer:
    """Creates and changes files in a mount, in a process of its own.

    If the test's process had files open in the mount, starting a server would close them in the child process, and that
    close could wait for the very server that is being started.
    """

    def __init__(self, mount: pathlib.Path, seed: int, context: Any = None) -> None:
        """Starts the writer's process. With `context` set to multiprocessing.dummy, starts a thread instead."""
        self.mount, self.chance, self.model = mount, random.Random(seed), Model()
        context = context or multiprocessing.get_context("fork")
        self.steps, self.allowed, self.ending = context.Value("L", 0), context.Semaphore(0), context.Event()
        self.given = 0
        self.told, self.tell = context.Pipe(False)
        self.process = context.Process(target=self._work)
        self.process.daemon = True
        self.process.start()

    def begin_stage(self) -> None:
        """Lets the writer do STEPS more operations. It then waits, so a fast machine writes no more than a slow one."""
        self.given += STEPS
        for _ in range(STEPS):
            self.allowed.release()

    def wait(self) -> None:
        assert holds_within(90, lambda: self.steps.value == self.given or self.told.poll()), "the writer hangs"

    def end(self) -> Model:
        self.ending.set()
        self.allowed.release()
        model: Model = self.told.recv()
        self.process.join()
        return model

    def _work(self) -> None:
        while self.allowed.acquire() and not self.ending.is_set() and not self.model.errors:
            self._step()
            self.steps.value += 1
        self.tell.send(self.model)

    def _step(self) -> None:
        model, chance = self.model, self.chance
        kind = (
            chance.choice(["create", "close", "overwrite", "overwrite", "append"])
            if len(model.files) >= 30
            else "create"
        )
        creates = kind in ("create", "close")
        # Each stage changes a later window of 12 files. So some files differ from an older copy of a server's
        # directory, and are not written again after that copy is put back.
        first = self.steps.value // STEPS * 4
        name = f"file-{self.steps.value}" if creates else chance.choice(list(model.files)[first : first + 12])
        old = model.files.get(name, b"")
        at = 0 if kind == "overwrite" else len(old)
        data = chance.randbytes(
            min(len(old), 2 * BLOCK) if kind == "overwrite" else chance.choice(SIZES if creates else SIZES[:2])
        )
        new = old[:at] + data + old[at + len(data) :]
        try:
            with (self.mount / name).open("xb" if creates else "r+b") as file:
                file.seek(at)
                file.write(data)
                if kind != "close":
                    fsync(file)
        except OSError as error:
            model.errors.append(f"{kind} {name}: {error}")
            model.failed[name] = new
            return
        model.files[name] = new
        if kind == "close":
            model.unsynced.add(name)
