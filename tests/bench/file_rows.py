"""The workloads of `tools/bench run`, each a row of the result table: large files, many files, and a source tree."""
import math
import os
import subprocess
import tarfile
import tempfile
import time

from bench_parts import make_empty
from row_timing import Action, Workload

TREE = "/usr/include/c++"
RANDOM_PAGE = os.urandom(4096)
CACHED_ROW = "stat_warm_4proc"  # if the file system lets the kernel cache attributes, this measures only the kernel


def add_r(path: str) -> None:
    os.rename(path, path + "r")


def write_page(path: str) -> None:
    fd = os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644)
    os.write(fd, RANDOM_PAGE)
    os.close(fd)


def read_page(path: str) -> None:
    fd = os.open(path, os.O_RDONLY)
    if os.read(fd, 8192) != RANDOM_PAGE:
        raise OSError("%s does not hold what was written" % path)
    os.close(fd)


class FileRows(Workload):
    """The file workloads, one for each row_* method. Later ones use the files that earlier ones have created."""
    UNITS = {"seq_write": "MiB/s", "seq_rewrite": "MiB/s", "seq_read": "MiB/s", "seq_read_4jobs": "MiB/s",
             "rand_read_4k": "io/s", "rand_write_4k": "io/s", "fdatasync_4k": "io/s", "create_1proc": "files/s",
             "create_4proc": "files/s", "stat_cold_4proc": "files/s", "stat_warm_4proc": "files/s",
             "ls_l_cold": "files/s", "rename_4proc": "files/s", "rename_own": "files/s", "unlink_4proc": "files/s",
             "unlink_own": "files/s", "smallfile_write_4k": "files/s", "smallfile_read_4k": "files/s",
             "untar": "files/s", "grep_r": "files/s", "cp_r": "files/s", "diff_r": "files/s", "rm_rf": "files/s"}
    archive, entries = "", 0  # the path of the source tree's tar file, and its number of entries; set by pack_tree

    # ---- rows: large files ----

    def write_big(self, **settings: int) -> float:
        size = "%dM" % self.big_mib
        return self.fio(self.path("big"), rw="write", bs="1M", size=size, end_fsync=self.synced, **settings)[0]

    def random_4k(self, **settings: str | int) -> float:
        return self.fio(self.path("random"), bs="4k", size=self.random_size, time_based=1, runtime=self.seconds,
                        **settings)[1]

    def row_seq_write(self) -> float:
        return self.write_big()

    def row_seq_rewrite(self) -> float:
        return self.write_big(overwrite=0)

    def row_seq_read(self) -> float:
        self.forget_data()
        return self.fio(self.path("big"), rw="read", bs="1M", size="%dM" % self.big_mib)[0]

    def row_seq_read_4jobs(self) -> float:
        self.forget_data()
        part = self.big_mib // 4
        return self.fio(self.path("big"), rw="read", bs="1M", size="%dM" % part, numjobs=4, offset_increment="%dM" % part)[0]

    def row_rand_read_4k(self) -> float:
        self.fio(self.path("random"), rw="write", bs="1M", size=self.random_size, end_fsync=1)
        self.reset_clock()
        self.forget_data()
        return self.random_4k(rw="randread", numjobs=4, direct=1)

    def row_rand_write_4k(self) -> float:
        return self.random_4k(rw="randwrite", numjobs=4, direct=1)

    def row_fdatasync_4k(self) -> float:
        return self.random_4k(rw="randwrite", fdatasync=1)

    # ---- rows: many files ----

    def row_create_1proc(self) -> float:
        return self.writing(1, make_empty, self.names("e1", self.count // 2))

    def row_create_4proc(self) -> float:
        return self.writing(4, make_empty, self.names("e4", self.count))

    def row_stat_cold_4proc(self) -> float:
        files = self.names("e4", self.count)
        self.forget_names()
        return len(files) / self.spread(4, os.stat, files)

    def row_stat_warm_4proc(self) -> float:
        files = self.names("e4", self.count)
        self.spread(4, os.stat, files)  # warm the caches again: another benchmark may have dropped them
        # One pass over the files takes milliseconds, much of it for ending the worker processes. So lengthen the list
        # until one run takes long enough, instead of repeating short runs.
        least = self.least_seconds or 0.2
        while True:
            seconds = self.spread(4, os.stat, files)
            if seconds >= least:
                return len(files) / seconds
            files *= math.ceil(1.2 * least / seconds)

    def row_ls_l_cold(self) -> float:
        def list_all(folder: str) -> None:
            seen = sum(1 for entry in os.scandir(folder) if entry.stat(follow_symlinks=False).st_mode)
            if seen != self.count:
                raise OSError("a listing of %d files showed %d" % (self.count, seen))

        self.forget_names()
        return self.count / self.spread(1, list_all, [self.path("e4")])

    def on_new_files(self, function: Action, old: bool) -> float:
        """Creates files, and returns the rate of `function` on them.

        If `old`, caches are dropped first, so that the mount no longer has the leases that it got by creating the
        files.
        """
        files = self.names("n%d" % time.monotonic_ns(), self.count)
        self.writing(4, make_empty, files)
        if old:
            self.forget_names()
        self.reset_clock()
        return self.writing(4, function, files)

    def row_rename_4proc(self) -> float:
        return self.on_new_files(add_r, old=True)

    def row_rename_own(self) -> float:
        return self.on_new_files(add_r, old=False)

    def row_unlink_4proc(self) -> float:
        return self.on_new_files(os.unlink, old=True)

    def row_unlink_own(self) -> float:
        return self.on_new_files(os.unlink, old=False)

    def row_smallfile_write_4k(self) -> float:
        return self.writing(4, write_page, self.names("s4", self.count))

    def row_smallfile_read_4k(self) -> float:
        files = self.names("s4", self.count)
        self.forget_names()
        return len(files) / self.spread(4, read_page, files)

    # ---- rows: a source tree ----

    def pack_tree(self) -> None:
        if not self.archive:
            handle, self.archive = tempfile.mkstemp(prefix="shoal-bench-", suffix=".tar")
            os.close(handle)
            with tarfile.open(self.archive, "w") as tar:
                tar.add(TREE, "tree", filter=lambda entry: entry if len(tar.getmembers()) < self.most_entries else None)
            with tarfile.open(self.archive) as tar:
                self.entries = len(tar.getnames())

    def tree_row(self, command: str, times: int = 1, writes: bool = False, cold: bool = False) -> float:
        self.pack_tree()
        if cold:
            self.forget_names()
        with self.clock() as watch:
            subprocess.run(command, shell=True, check=True, cwd=self.folder, stdout=subprocess.DEVNULL)
            if writes:
                self.settle()
        return times * self.entries / watch.seconds

    def close(self) -> None:
        if self.archive:
            os.unlink(self.archive)

    def row_untar(self) -> float:
        self.pack_tree()
        return self.tree_row("tar xf " + self.archive, writes=True)

    def row_grep_r(self) -> float:
        return self.tree_row("grep -rc nosuchword tree | wc -l", cold=True)

    def row_cp_r(self) -> float:
        return self.tree_row("cp -r tree tree2", writes=True)

    def row_diff_r(self) -> float:
        return self.tree_row("diff -r tree tree2")

    def row_rm_rf(self) -> float:
        return self.tree_row("rm -rf tree tree2", times=2, writes=True, cold=True)

    # ---- again_NAME prepares for another pass of row_NAME ----

    def again_seq_write(self) -> None:
        os.unlink(self.path("big"))

    def again_create_1proc(self) -> None:
        self.set_aside("e1")

    def again_create_4proc(self) -> None:
        self.set_aside("e4")

    def again_smallfile_write_4k(self) -> None:
        self.set_aside("s4")

    def again_untar(self) -> None:
        self.set_aside("tree")

    def again_cp_r(self) -> None:
        self.set_aside("tree2")

    def again_diff_r(self) -> None:
        self.again_cp_r()  # make a new copy, since the first pass also read a new one
        self.row_cp_r()

    def again_rm_rf(self) -> None:
        self.row_untar()
        self.row_cp_r()
