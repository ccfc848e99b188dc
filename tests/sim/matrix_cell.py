"""The simulator scenario that runs one cell of the fault matrix, and reports its outcome.

Arguments: PROGRAMS CELL [snapshots] [coded]
"""

import errno
import multiprocessing.dummy
import os
import pathlib
import sys
import time
import traceback
from typing import cast

import shoal
import world
from cells import WHOLE, Cell
from client_path import ClientPath
from harm import NoSuchFile, copy, files_in
from sim_cluster import SimCluster
from trial import Trial
from writer import Writer


class MatrixCluster(SimCluster):
    def is_whole(self) -> bool:
        """Slows down callers that poll this: its command takes as much CPU time as simulating two seconds."""
        if not (whole := super().is_whole()):
            time.sleep(2)
        return whole

    def mount(self, timeout: str) -> pathlib.Path | None:
        try:
            return ClientPath.root_of(shoal.FileSystem(config=self.config, timeout=int(timeout.removesuffix("s"))))
        except OSError as error:
            print("can't connect:", error)
            return None


class SimTrial(Trial):
    cluster: MatrixCluster

    def new_cluster(self, programs: pathlib.Path, name: str) -> MatrixCluster:
        return MatrixCluster(programs, self.folder / name, *self.shape)

    def new_writer(self, mount: pathlib.Path) -> Writer:
        return Writer(mount, self.chance.getrandbits(32), multiprocessing.dummy)

    def prepare_disk(self) -> None:
        copy(self.data, self.folder / "older")

    def harm(self, source: pathlib.Path | None) -> pathlib.Path:
        """Applies the cell's fault. Simulates the missing, full and read-only disks that need ext4 in real runs."""
        disk, fault, whole = self.cluster.disks[self.victim], self.cell.fault, self.cell.target == WHOLE
        if fault == "missing" and whole:
            disk.detach()
            self.data.rmdir()
        elif fault == "no-bytes":
            disk.fill()
        elif fault == "no-inodes":
            disk.fail(world.Calls.CREATE, errno.ENOSPC)
        elif fault == "read-only" and whole:
            disk.make_read_only()
        elif fault == "read-only":
            if not (files := files_in(self.data, self.cell)):
                raise NoSuchFile
            file: pathlib.Path = self.chance.choice(files)
            disk.fail(world.Calls.CHANGE, errno.EPERM, file=file)
            return file
        else:
            return super().harm(source)
        return self.data

    def sync(self, mount: pathlib.Path) -> bool:
        try:
            cast(ClientPath, mount).client.sync()
        except OSError as error:
            print("sync:", error)
            return False
        return True


def main(programs: str, name: str, *variant: str) -> int:
    cell = Cell(*name.split("/"))
    trial = SimTrial(pathlib.Path(programs), world.ROOT, cell, world.seed(), "snapshots" in variant, "coded" in variant)
    try:
        world.report(trial.run())
    except Exception:
        print(traceback.format_exc(limit=-3))
        print("--- shoal health", trial.cluster.shoal("health").stdout, sep="\n")
        return 1
    return 0


if __name__ == "__main__":
    # Exit without cleaning up, since closing the clients would wait for servers that are stopped.
    os._exit(main(*sys.argv[1:]))
