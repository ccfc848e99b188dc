"""A call that begins after another mount has changed a file must see the new size and bytes, even while other programs
use that file."""

import contextlib
import fcntl
import mmap
import multiprocessing
import os
import pathlib
import stat
import time
import unittest
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from support.counted_mount import CountedMount
from support.user_site import UserSite, home
from support.users import ANN, ROOT, acting_as
from support.wait import await_that

RECORD = 1001
FORK = multiprocessing.get_context("fork")
Step = Callable[[], object]


def record(number: int, size: int = RECORD) -> bytes:
    return bytes([1 + number % 255]) * size


def overwriting(fd: int) -> Step:
    return lambda: os.pwrite(fd, b"x", 0)


def touching(fd: int) -> Step:
    return lambda: os.utime(fd)


def storing(fd: int) -> Step:
    mapping = mmap.mmap(fd, 1)
    return lambda: mapping.__setitem__(0, 1)


def syncing_stores(fd: int) -> Step:
    mapping = mmap.mmap(fd, 1)

    def step() -> None:
        mapping[0] = mapping[0] % 255 + 1
        mapping.flush()

    return step


def reading(fd: int) -> Step:
    return lambda: os.pread(fd, 1 << 16, 0)


def following(fd: int) -> Step:
    def step() -> None:
        size = os.fstat(fd).st_size
        assert 0 not in os.pread(fd, min(size, 300), max(size - 300, 0))

    return step


@contextlib.contextmanager
def meanwhile(path: pathlib.Path, work: Callable[[int], Step]) -> Iterator[None]:
    """During the `with` block, another process opens `path`, and keeps calling the step that `work` returns for it."""
    began, over = FORK.Event(), FORK.RawValue("b", 0)

    def run() -> None:
        step = work(os.open(path, os.O_RDWR))
        step()
        began.set()
        while not over.value:
            step()

    process = FORK.Process(target=run)
    process.start()
    try:
        assert began.wait(60)
        yield
    finally:
        over.value = 1
        process.join(60)
        process.kill()
    assert process.exitcode == 0


class SharedSizes(unittest.TestCase):
    site: UserSite
    mounts: list[pathlib.Path]

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = cls.enterClassContext(UserSite())
        cls.mounts = [home(cls.site.new_mount()) for _ in range(4)]

    def setUp(self) -> None:
        self.enterContext(acting_as(ANN))

    def path(self, mount: int, name: object = "") -> pathlib.Path:
        return self.mounts[mount] / f"{self._testMethodName}-{name}"

    def open(self, mount: int, name: object = "") -> int:
        fd = os.open(self.path(mount, name), os.O_RDWR | os.O_CREAT, 0o644)
        self.addCleanup(os.close, fd)
        return fd

    def test_records_under_range_locks_stay(self) -> None:
        def fill(mount: int, name: int) -> None:
            fd = os.open(self.path(mount, name), os.O_RDWR | os.O_CREAT, 0o644)
            for at in range(0, 40 * RECORD, 4 * RECORD):
                fcntl.lockf(fd, fcntl.LOCK_EX, 4 * RECORD, at)
                row = bytearray(os.pread(fd, 4 * RECORD, at).ljust(4 * RECORD, b"\0"))
                row[mount * RECORD : (mount + 1) * RECORD] = record(mount)
                os.pwrite(fd, row, at)
                fcntl.lockf(fd, fcntl.LOCK_UN, 4 * RECORD, at)
            os.close(fd)

        whole = b"".join(map(record, range(4))) * 10
        with ThreadPoolExecutor(4) as pool:
            for name in range(16):
                list(pool.map(fill, range(4), [name] * 4))
        self.assertEqual([name for name in range(16) if self.path(0, name).read_bytes() != whole], [])

    def test_a_size_that_comes_back_is_given_to_the_kernel_again(self) -> None:
        a, b = self.open(0), self.open(1)
        for _ in range(3):
            os.pwrite(a, record(0, 20_000), 0)
            self.assertEqual(os.pread(b, 30_000, 0), record(0, 20_000))
            os.ftruncate(a, 10)
            self.assertEqual(os.fstat(b).st_size, 10)
            os.pwrite(a, record(1, 20_000), 0)
            # sendfile(2) asks for no size, so it ends at the one that the mount has set.
            with open(os.devnull, "wb") as sink:
                await_that("the kernel has the size", lambda: os.sendfile(sink.fileno(), b, 0, 30_000) == 20_000)

    def check_growth(self, third: int, work: Callable[[int], Step]) -> None:
        a, b = self.open(0), self.open(1)
        os.pwrite(a, record(0), 0)
        wrong = []
        with meanwhile(self.path(third), work):
            for i in range(1, 60):
                os.pwrite(a, record(i), i * RECORD)
                if os.pread(b, 2 * RECORD, i * RECORD) != record(i):
                    wrong.append(i)
        self.assertEqual(wrong, [])

    def test_growth_beside_a_writer(self) -> None:
        self.check_growth(1, overwriting)

    def test_growth_beside_a_change_of_times(self) -> None:
        self.check_growth(1, touching)

    def test_growth_beside_a_mapping(self) -> None:
        self.check_growth(1, storing)

    def test_a_mapping_that_is_synced_leaves_what_grows_in_its_page(self) -> None:
        a = self.open(0)
        os.pwrite(a, b"x", 0)
        with meanwhile(self.path(1), syncing_stores):
            for at in range(1, 400):
                os.pwrite(a, b"x", at)
                time.sleep(0.002)  # pause, so that the lease changes mounts for each write
        self.assertEqual(os.pread(a, 400, 1), b"x" * 399)

    def test_a_mapping_that_is_synced_leaves_direct_writes_of_its_own_mount(self) -> None:
        os.pwrite(self.open(0), record(0), 0)
        direct = os.open(self.path(0), os.O_RDWR | os.O_DIRECT)
        self.addCleanup(os.close, direct)
        with meanwhile(self.path(0), syncing_stores):
            for i in range(3000):
                os.pwrite(direct, record(i, 1), 1 + i % (RECORD - 1))
        wanted = {i % (RECORD - 1): record(i, 1) for i in range(3000)}
        self.assertEqual(os.pread(direct, RECORD, 1), b"".join(wanted[at] for at in range(RECORD - 1)))

    def check_shrinking(self, third: int, work: Callable[[int], Step]) -> None:
        a, b = self.open(0), self.open(1)
        os.pwrite(a, record(0, 61 * RECORD), 0)
        wrong = []
        with meanwhile(self.path(third), work):
            for i in range(60, 1, -1):
                os.ftruncate(a, i * RECORD)
                end = os.lseek(b, 0, os.SEEK_END) if i % 2 else i * RECORD - 10 + len(os.pread(b, 20, i * RECORD - 10))
                if end != i * RECORD:
                    wrong.append(f"round {i}: the file ends at {end}, not at {i * RECORD}")
        self.assertEqual(wrong, [])

    def test_shrinking_beside_a_writer(self) -> None:
        self.check_shrinking(1, overwriting)

    def test_shrinking_beside_a_writer_on_a_third_mount(self) -> None:
        self.check_shrinking(2, overwriting)

    def test_shrinking_beside_a_reader(self) -> None:
        self.check_shrinking(1, reading)

    def test_a_read_gets_no_padding_while_the_kernel_cannot_be_told_of_a_truncation(self) -> None:
        """The mount's own lookup waits for its top directory, which a frozen mount holds. A chmod meanwhile makes the
        kernel ignore the size that a short read implies."""
        with acting_as(ROOT):
            writer, reader, holder = (self.site.new_mount(source="/public") for _ in range(3))
            program = self.site.program(reader)
        file = self.enterContext(open(writer / "cut", "wb", buffering=0))
        file.write(record(0, 20_000))
        program.do("import tempfile; fd = os.open('cut', os.O_RDONLY); os.fstat(fd); copy = tempfile.TemporaryFile()")
        (holder / "takes-the-lease").mkdir()
        with contextlib.ExitStack() as frozen:
            with acting_as(ROOT):
                frozen.enter_context(self.site.frozen(holder.name))
            file.truncate(RECORD)
            program.begin("value = os.sendfile(copy.fileno(), fd, 0, 1 << 16)")
            self.assertFalse(program.answers_within(1), "the read does not wait")
            os.fchmod(file.fileno(), 0o640)
            with acting_as(ROOT):
                frozen.close()
        self.assertIn(program.answer(), (str(RECORD), "EIO"))

    def test_followers_read_no_zeros(self) -> None:
        a = self.open(0)
        with contextlib.ExitStack() as followers:
            for _ in range(4):
                followers.enter_context(meanwhile(self.path(1), following))
            for at in range(0, 40_000, 100):
                os.pwrite(a, record(at, 100), at)
                time.sleep(0.002)  # pause as a logger would, so that the lease changes mounts for each append
        self.assertNotIn(0, self.path(1).read_bytes())

    def test_the_mount_hears_of_each_read_across_the_end_of_a_growing_file(self) -> None:
        """Only then can it wait for a reader that is preempted while it holds the last page (WatchesEnd)."""
        with acting_as(ROOT):
            mount = CountedMount(self.site, "noatime")
        for name, appender in ("elsewhere", self.mounts[0]), ("here", home(mount.top)):
            self.path(0, name).write_bytes(record(0))
            reader = self.enterContext(open(home(mount.top) / self.path(0, name).name, "rb", buffering=0))

            def count_requests(fd: int = reader.fileno()) -> int:
                before = mount.requests()["GETATTR"]
                for _ in range(20):
                    os.pread(fd, 3 * RECORD, 0)
                return mount.requests()["GETATTR"] - before

            self.assertLess(count_requests(), 20, name)
            with open(appender / self.path(0, name).name, "ab", buffering=0) as log:
                log.write(record(1))
            self.assertGreaterEqual(count_requests(), 20, name)

    def test_followers_read_no_zeros_while_their_own_mount_appends_through_to_the_servers(self) -> None:
        self.open(0)
        # Once the cluster has a snapshot, a write for which the mount has no write grant waits until it is stored.
        self.site.run("snapshot", "create", "shoal:/", "shares-chunks")
        writers = [self.enterContext(open(self.path(mount), "ab", buffering=0)) for mount in (0, 1)]
        with meanwhile(self.path(0), following), meanwhile(self.path(1), following):
            for i in range(300):
                writers[i % 2].write(record(i, 100))

    def test_a_new_mode_counts_although_the_file_has_grown(self) -> None:
        a, b = self.open(0), self.open(1)
        for i in range(10):
            os.pwrite(a, record(i), i * RECORD)
            os.fchmod(a, 0o644 | stat.S_IXUSR * (i % 2))
            if i % 4 < 2:
                self.assertEqual(os.lseek(b, 0, os.SEEK_END), (i + 1) * RECORD)
            self.assertEqual(os.access(self.path(1), os.X_OK, effective_ids=True), bool(i % 2), i)
