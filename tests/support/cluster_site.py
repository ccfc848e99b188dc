"""Site: a cluster for one test. It lives in a temporary folder, and all its processes and mounts end with it."""

import collections
import contextlib
import json
import os
import pathlib
import random
import re
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from typing import Any

from support.dev_cluster import Cluster, environment_with
from support.environment import PROGRAMS
from support.wait import holds_within

MIB = 1 << 20
CHUNK = 64 * MIB
DATA_OFFSET = 256 << 10  # the offset of the data in the file of a replica or part
CRASH = re.compile(r".*(?:CHECK failed|Sanitizer|runtime error:|terminate called|assertion failed|stack smashing).*")


def content(size: int, seed: object = 0) -> bytes:
    return random.Random(str(seed)).randbytes(size)


def write(path: pathlib.Path, data: bytes, offset: int = 0) -> None:
    """Writes `data` at `offset`, then syncs and closes the file. Creates it if necessary, and never truncates it."""
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o644), "wb") as file:
        file.seek(offset)
        file.write(data)
        file.flush()
        os.fsync(file)


class Site(Cluster, contextlib.ExitStack):
    """A running cluster, used as a context manager. Each chunkserver counts as a separate machine.

    `settings` are for the metaservers; their `grace` is 10 s unless given. Files have `replicas` copies, or one on each
    chunkserver if there are fewer. If `mounted`, the file system is mounted at `self.mnt`.

    Leaving the context ends all its processes, and fails if one has crashed. With SHOAL_KEEP set, its folder is kept.
    The methods take a `path` either below a mount or in the form "shoal:/a/b".
    """

    def __init__(
        self,
        chunkservers: int = 6,
        metaservers: int = 1,
        *,
        replicas: int = 3,
        capacity: str = "",
        mounted: bool = False,
        settings: Mapping[str, str] | None = None,
        programs: pathlib.Path = PROGRAMS,
    ) -> None:
        contextlib.ExitStack.__init__(self)
        self.top = pathlib.Path(tempfile.mkdtemp(prefix="shoal-"))
        Cluster.__init__(self, programs, self.top / "cluster", metaservers, chunkservers)
        self.environment = environment_with({"SHOAL_CONFIG": str(self.folder / "shoal.conf")})
        self.push(self.end)
        try:
            flags, replicas = [f"--capacity={capacity}"] if capacity else [], min(replicas, chunkservers)
            if mounted:
                self.callback(self.dev, "stop", "--force")
                self.dev("start", *flags, *self.shape(replicas))
            else:
                self.create(*flags, replicas=replicas)
            if settings:
                for server in self.metaservers:
                    self.configure(server, settings)
                self.restart(*self.metaservers)
                self.await_well()
        except BaseException:
            self.close()
            raise

    def end(self, failure: object, *_: object) -> None:
        self.kill(*self.servers)
        logs = {log.stem: self.log(log.stem) for log in sorted(self.folder.glob("log/*.log"))}
        for name, text in logs.items():
            if failure and name not in self.etcds:
                print(f"--- {name}", *text.splitlines()[-25 if "meta" in name else -4 :], sep="\n", file=sys.stderr)
        if os.environ.get("SHOAL_KEEP"):
            print("kept", self.top, file=sys.stderr)
        else:
            subprocess.run(["rm", "-rf", "--one-file-system", self.top])
        crashes = [(name, line) for name, text in logs.items() for line in text.splitlines() if CRASH.match(line)]
        assert not crashes, crashes

    def run(self, *words: object, seconds: float = 180) -> str:
        """Runs a `shoal` command that must succeed, and returns its output. Use shoal() for one that may fail."""
        done = self.command(words, seconds)
        assert done.returncode == 0, f"{words}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout

    def ask(self, *words: object) -> Any:
        """Runs a `shoal` command with --json, and returns the parsed output, whatever the exit code."""
        return json.loads(self.command((*words, "--json"), 180).stdout)

    def command(self, words: tuple[object, ...], seconds: float) -> subprocess.CompletedProcess[str]:
        line = list(map(str, [self.programs / "shoal", *words]))
        return subprocess.run(line, capture_output=True, errors="replace", env=self.environment, timeout=seconds)

    # ---- processes ----

    def configure(self, server: str, settings: Mapping[str, str]) -> None:
        """Changes these settings in the server's configuration file. They take effect at its next start."""
        file = self.folder / f"etc/{server}.conf"
        kept = [line for line in file.read_text().splitlines() if line.partition(" =")[0] not in settings]
        file.write_text("\n".join([*kept, *(f"{key} = {value}" for key, value in settings.items()), ""]))

    def add_server(self, *flags: str) -> str:
        """Adds a chunkserver by `shoal dev add-chunkserver` with these flags, and returns its name."""
        name = f"chunkserver-{len(self.chunkservers) + 1}"
        self.chunkservers.append(name)
        self.servers.append(name)
        self.dev("add-chunkserver", *flags)
        return name

    def kill(self, *servers: str) -> None:
        self.stop(*servers, how=signal.SIGKILL)

    def restart(self, *servers: str, **environment: str) -> None:
        """Stops those of the servers that run, and then starts all of them with these extra environment variables."""
        self.stop(*servers)
        self.start(*servers, seconds=60, environment=environment)

    def cost_of(self, work: Callable[[], object]) -> collections.Counter[str]:
        """Returns the requests that `work` causes, by method, and under "RECALL" the recalled leases."""
        def counts() -> collections.Counter[str]:
            recalls = self.metric("metaserver", "shoal_metaserver_lease_recalls_total")
            return self.calls() + collections.Counter(RECALL=int(recalls))

        before = counts()
        work()
        return counts() - before

    def await_well(self) -> None:
        assert holds_within(120, self.is_whole), self.shoal("status").stdout

    def new_mount(
        self, *flags: object, programs: pathlib.Path | None = None, source: str = "", **environment: str
    ) -> pathlib.Path:
        """Mounts the file system at a new directory, which it returns. Nothing is cached. See log(mount.name)."""
        self.mounts += 1
        at = self.top / f"mount-{self.mounts}"
        at.mkdir()
        files = [f"--pid-file={self.folder}/run/{at.name}.pid", f"--log-file={self.folder}/log/{at.name}.log"]
        line = [(programs or self.programs) / "shoal", "mount", *([source] if source else []), at, "-onosharecache", *files, *flags]
        subprocess.run(list(map(str, line)), env=self.environment | environment, check=True)
        self.callback(self.kill, at.name)
        self.callback(subprocess.run, ["fusermount3", "-uzq", str(at)])
        return at

    def await_sound(self) -> None:
        """Waits until `shoal fsck` passes, requires `scrub` and `meta check` to pass, and waits until all is well."""
        assert holds_within(120, lambda: self.shoal("fsck").returncode == 0), self.shoal("fsck").stdout
        self.run("scrub")
        self.run("meta", "check")
        self.await_well()

    # ---- files ----

    def put(self, path: str, data: bytes) -> None:
        """Stores `data` as the file `path` with `shoal cp`, so no mount is needed. The file is not synced."""
        (self.top / "put").write_bytes(data)
        self.run("cp", self.top / "put", path)

    def read(self, path: str) -> bytes:
        """Returns the file's content as read by `shoal cat`, which is a new client with nothing cached."""
        line = [str(self.programs / "shoal"), "cat", path]
        return subprocess.run(line, stdout=subprocess.PIPE, env=self.environment, check=True, timeout=180).stdout

    def can_read(self, path: str, seconds: float) -> bool:
        """Returns whether the file can be read within `seconds`. Readers wait for absent servers, hence the limit."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            return self.command(("cat", path), seconds).returncode == 0
        return False

    def code(self, path: object, shape: str = "4+2", *flags: str, after: str = "1d") -> None:
        """Erasure-codes everything below `path` now.

        Chunks that are written later stay replicated until the time `after` has passed, or until apply() is called.
        """
        self.run("policy", "set", path, "--code", shape, "--after", after, "--recursive", *flags)
        self.apply(path)

    def apply(self, path: object) -> None:
        self.run("policy", "apply", path, "--wait")

    def chunks(self, path: object) -> list[dict[str, Any]]:
        return list(json.loads(self.run("stat", path, "--json"))["chunks"])

    def shapes(self, path: object) -> list[str]:
        """Returns the erasure code of each chunk of the file, such as "4+2", or "" for a replicated chunk."""
        return [chunk.get("code") or "" for chunk in self.chunks(path)]

    def parts(self, path: object, chunk: int = 0) -> dict[int, str]:
        """Returns the name of the server that holds each part of an erasure-coded chunk, by part number."""
        return {part["part"]: part["name"] for part in self.chunks(path)[chunk].get("parts", [])}

    def file_of(self, chunk: Mapping[str, Any], piece: Mapping[str, Any]) -> pathlib.Path:
        name = f"{chunk['chunk'] & 255:02x}/{chunk['chunk']:016x}.{piece['instance']:016x}"
        return self.folder / f"{piece['name']}/chunks/{name}"

    def part_file(self, path: object, part: int, chunk: int = 0) -> pathlib.Path:
        record = self.chunks(path)[chunk]
        return next(self.file_of(record, piece) for piece in record["parts"] if piece["part"] == part)

    def damage(self, path: object, part: int, block: int = 0, chunk: int = 0) -> None:
        write(self.part_file(path, part, chunk), b"damaged on purpose", DATA_OFFSET + 4096 * block)

    def files_on_disks(self) -> set[pathlib.Path]:
        """Returns the chunkservers' files of replicas and parts, finished or not. Packed replicas are left out."""
        found = [*self.folder.glob("chunkserver-*/chunks/*/*"), *self.folder.glob("chunkserver-*/tmp/*")]
        # Leave out the files with which the chunkservers test their disks.
        return {file for file in found if file.name not in ("probe", "latency", "pulse")}

    def left_over(self, *paths: object) -> set[pathlib.Path]:
        """Returns the replica and part files on the disks that belong to none of the files `paths`."""
        chunks = [chunk for path in paths for chunk in self.chunks(path)]
        named = {self.file_of(chunk, piece) for chunk in chunks for piece in chunk["replicas"] + chunk.get("parts", [])}
        return self.files_on_disks() - named

    def deletes_until(self, condition: Callable[[], object], seconds: float = 60) -> bool:
        """Waits for `condition`, and returns whether it held in time.

        Meanwhile it keeps backing the metadata up, because the chunks of deleted files are kept until the next backup.
        """

        def holds() -> bool:
            if not (held := bool(condition())):
                self.shoal("meta", "backup", "--to-cluster")
            return held

        return holds_within(seconds, holds)

    def await_nothing_left_over(self, *paths: object) -> None:
        assert self.deletes_until(lambda: not self.left_over(*paths), 90), f"left over: {self.left_over(*paths)}"
