"""The clients of a simulated run: they create the files, and make the calls of the plan."""

import contextlib
import functools
import threading
import time
from collections.abc import Callable, Iterator

import shoal
import world
from support.wait import holds_within
from history import area_calls, caches, conduct, feeds, file_calls, owner_calls, team_calls, tree_calls, verdict
from history.checker import Checker
from history.file_calls import COLD, Busy, Turn
from history.model import File
from history.plan import CLIENTS, INNER, WATCHER, Call, Plan
from history.rack import TIMEOUT
from history.stamps import CELLS_PER_CHUNK
from mount_model import MountModel

# The most seconds that a read or write may take under faults that Shoal must hide. It is twice the delay that one bad
# server may cause.
LONGEST_WAIT = 30
CALLS_END_WITHIN = 600  # seconds
PACKED = range(12)  # the 2 KiB cells of a file that is small enough to be stored in a pack
# The 2 KiB cells of a file with data on both sides of two boundaries: 64 KiB, the largest size in a pack, and 256 KiB,
# the size of the regions that a replica flags as being written.
SPARSE = [*range(8), *range(28, 36), *range(124, 132)]
OF_BATCHES = ("batch:", "copy:slot-written")  # prefixes of the fault points in batched repairs
BATCHED_FILES = 16  # extra small files, so that each server gets several copies to make in one batch
TWO_CHUNKS = [*range(4), *range(CELLS_PER_CHUNK, CELLS_PER_CHUNK + 4)]


def _function(kind: str) -> Callable[[Turn], None]:
    functions = vars(team_calls) | vars(tree_calls) | vars(area_calls) | vars(owner_calls) | vars(file_calls)
    function: Callable[[Turn], None] = functions[kind.replace("-", "_")]
    return function


class Workload:
    def __init__(self, plan: Plan, checker: Checker) -> None:
        self.plan, self.checker, self.rack, self.model = plan, checker, checker.rack, checker.model
        self._connections: dict[int, shoal.FileSystem] = {}
        machines = [self.rack.machines[name] for name in self.rack.clients]
        self._caches = [caches.CacheDisk(machine) for machine in machines[: plan.shape.caches]]
        self._mount = MountModel(machines[0], self.rack.config, self._caches[0].of_mount if self._caches else None)
        self._followers: list[feeds.Follower] = []
        self._turns = [threading.Lock() for _ in range(WATCHER + 1 if plan.shape.feeds else CLIENTS)]
        self.claims: set[object] = set()  # the files and other things that the calls in progress are changing
        self._pauses = self._guests = 0
        self._threads: list[threading.Thread] = []

    def _connection(self, client: int) -> shoal.FileSystem:
        if client not in self._connections:
            cached = client < len(self._caches)
            options = {"cache": self._caches[client].of_library, "cache_size": caches.SIZE} if cached else {}
            self._connections[client] = self.rack.connect(self.rack.clients[client % CLIENTS], TIMEOUT, **options)
        return self._connections[client]

    def _disconnect(self, client: int) -> None:
        if client == 0:
            for name, count in self._mount.close().items():
                verdict.count("cache of the mount", name, count)
        if client in self._connections:
            with contextlib.suppress(OSError):
                self._connections.pop(client).close()

    def create_files(self) -> File:
        """Creates the workload's files. Returns the focus file: the faults are aimed at the servers that hold it."""
        if self.plan.shape.distant:
            self.rack.move_clients_away()
        fs, model, code = self._connection(0), self.model, self.plan.shape.code
        for directory in ("/a", "/b", "/cold", "/untouched", area_calls.CLONES, file_calls.SCRATCH):
            fs.mkdir(directory)
        if self.plan.shape.feeds:
            fs.makedirs(INNER)
            self._followers = feeds.turn_on(fs, self.plan, self.checker)
        kinds = {call.kind for call in self.plan.calls}
        if "trash" in kinds:
            conduct.discard(fs, self.rack)
            fs.set_trash(file_calls.SCRATCH, False)
        if "quota" in kinds:
            fs.set_quota(area_calls.LIMITED, max_bytes=area_calls.QUOTA)
        if self.plan.shape.owners:
            owner_calls.set_limits(fs, self.rack)
        model.files = [File("/a", "focus", range(48)), File("/a", "packed", PACKED), File("/a", "long", TWO_CHUNKS)]
        model.files += [File("/b", "packed", PACKED), File("/b", "sparse", SPARSE)]
        model.untouched = [File("/untouched", "packed", PACKED), File("/untouched", "sparse", SPARSE)]
        if any(fault.point.startswith(OF_BATCHES) for fault in self.plan.faults):
            model.untouched[:0] = [File("/untouched", f"small-{number}", range(1)) for number in range(BATCHED_FILES)]
        model.bystanders = [File("/untouched", f"crowd-{number}", range(2)) for number in range(self.plan.shape.crowd)]
        if self.plan.shape.classes:
            small = ["--cold", "hdd", "--keep-small", size] if (size := self.plan.shape.keep_small) else []
            assert self.rack.operate("policy", "set", "shoal:/", "--recursive", "--hot", "ssd", *small)
        if code:
            assert self.rack.operate("policy", "set", "shoal:/", "--code", code, "--after", "10s")
            model.files.append(File("/cold", "coded", COLD))
            model.untouched.append(File("/untouched", "coded", COLD))
        for file in model.all_files():
            verdict.say(f"creating {file.path()}")
            file_calls.create(fs, model, file, file.cells[:6] if file.directory == "/b" else file.cells)
        file_calls.append(self._turn(Call(0, "append", 0, 0, 0)))
        if code:
            assert self.rack.operate("policy", "apply", "shoal:/", "--wait")
        return model.untouched[-1] if code else model.files[0]

    def start(self, origin: float) -> None:
        for client in range(len(self._turns)):
            self._threads.append(verdict.start_thread(functools.partial(self._run, client, origin)))

    def _run(self, client: int, origin: float) -> None:
        for call in sorted((call for call in self.plan.calls if call.client == client), key=lambda call: call.at):
            verdict.sleep_until(origin + call.at)
            with self._turns[client]:
                if not self._pauses and world.now() < origin + call.at + TIMEOUT:
                    self._make(call)

    def _turn(self, call: Call) -> Turn:
        fs, chance = self._connection(call.client), world.stream(f"call {call.number}")
        file = self.model.files[call.file % len(self.model.files)]
        return Turn(fs, file, call.number, chance, self.model, self.checker, self.claims)

    def _make(self, call: Call) -> None:
        begin = world.now()
        try:
            turn = self._turn(call)
            verdict.say(f"{call}, with {turn.file.path()}")
            if call.client == WATCHER:
                self._follow(turn, wait=2 if call.kind == "await-changes" else 0)
            elif call.kind == "harm-cache":
                self._harm_cache(turn, call.client)
            else:
                _function(call.kind)(turn)
            took = world.now() - begin
            if call.client == 0 and self.plan.shape.mount_model:
                self._read_through_caches()
        except Busy:
            return
        except OSError as error:
            verdict.say(f"call {call.number} has failed: {error}")
            verdict.count("calls", "failed")
            verdict.expect(not self.checker.promise.masks_faults, "failed call", f"{call}: {error}")
            conduct.expect_fitting_error(self.checker, error)
            return
        verdict.say(f"call {call.number} is done")
        verdict.count("calls", call.kind)
        if call.kind in ("read", "write", "append", "stream") and self.checker.promise.masks_faults:
            verdict.expect(took <= LONGEST_WAIT, "slow call", f"{call} took {took:.0f} s")

    def _follow(self, turn: Turn, wait: float) -> None:
        for index, follower in enumerate(turn.chance.sample(self._followers, len(self._followers))):
            follower.follow(turn.fs, turn.chance, 0 if index else wait)

    def _harm_cache(self, turn: Turn, client: int) -> None:
        """Damages the client's disk cache between two checked reads of the same data. May restart the client too."""
        cache, chance, cells = self._caches[client], turn.chance, turn.file.cells[:64]
        self.checker.read(turn.fs, turn.file, cells)
        time.sleep(0.01)  # lets the client store the blocks in its disk cache, in the background
        if restarts := chance.random() < 0.4:
            self._disconnect(client)
        if chance.random() < 0.3:
            cache.trouble(chance)
        elif kind := cache.harm(chance):
            verdict.count("cache faults", f"{kind} between runs" if restarts else kind)
        self.checker.read(self._connection(client), turn.file, cells)

    def _read_through_caches(self) -> None:
        """Reads each file through the model of a mount. The ranges never change, so that its caches get hits."""
        for file in list(self.model.files):
            self.checker.read(self._mount, file, file.cells[:64])
        verdict.count("calls", "cached read")

    @contextlib.contextmanager
    def guest(self) -> Iterator[None]:
        """Wraps a block that uses clients of its own. It never runs at the same time as a disconnected() block."""
        holds_within(CALLS_END_WITHIN, lambda: not self._pauses)
        self._guests += 1
        yield
        self._guests -= 1

    def _is_idle(self) -> bool:
        return not self._guests and not any(turn.locked() for turn in self._turns)

    @contextlib.contextmanager
    def disconnected(self) -> Iterator[None]:
        """Waits for running calls to end, and disconnects all clients. Calls due during the block are skipped."""
        self._pauses += 1
        ended = holds_within(CALLS_END_WITHIN, self._is_idle)
        verdict.expect(ended, "endless call", f"a call has not returned for {CALLS_END_WITHIN} s")
        for client in reversed(range(len(self._turns))):
            self._disconnect(client)
        yield
        self._pauses -= 1

    def finish(self) -> None:
        for thread in self._threads:
            thread.join(CALLS_END_WITHIN)
        with self.disconnected():
            verdict.say("the clients have disconnected")

    def judge_feeds(self) -> None:
        for follower in self._followers:
            follower.judge(self._connection(WATCHER))
        self._disconnect(WATCHER)
