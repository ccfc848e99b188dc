"""Runs MooseFS 4 and SeaweedFS on this machine, for comparison with Shoal.

Each has three data servers, three copies and a mount, and mostly default settings. Each runs in its own network
namespace. Its mount may be in a second namespace, behind a slow link.
"""
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path

from bench_parts import Failed, call, forget, mount_points, unmount, wait_for
from slow_link import ADDRESS, Link, Namespace

SERVERS = (1, 2, 3)


def part_of(point: Path) -> str:
    """Returns the name of the process that serves the mount at `point`, and of its subdirectory."""
    return f"mount-{point.name}"


class Peer:
    """A file system to compare, whose processes run in their own network namespace. Needs root.

    Closing `stack` unmounts it, kills its processes and removes the namespace.
    """
    name: str
    source: str  # the packages to install if a program is missing
    data_files: str  # a glob pattern for the files in which its servers keep data

    def __init__(self, programs: str | None, folder: Path, stack: ExitStack, linked: bool = False) -> None:
        self.programs, self.folder, self.stack, self.mount = programs, folder, stack, folder / "mnt"
        self.mount.mkdir(parents=True)
        servers = Namespace(ADDRESS, stack)
        self.link = Link(servers, stack) if linked else None
        self.inside, self.at_client = servers.inside, (self.link.clients if self.link else servers).inside
        stack.callback(unmount, self.mount)
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def program(self, name: str) -> str:
        found = shutil.which(name, path=self.programs)
        if not found:
            raise Failed(f"no {name} in {self.programs or 'PATH'}: install {self.source}, "
                         f"or give --{self.name.lower().replace('shoal', 'bin')} DIR")
        return os.path.abspath(found)

    def tool(self, name: str, *words: object) -> str:
        return call(*self.at_client, self.program(name), *words)

    def spawn(self, part: str, port: int | None, name: str, *words: str, point: Path | None = None) -> None:
        """Starts the program `name` in the subdirectory `part`.

        Waits until it listens on `port`, or until it has mounted at `point`, if one of them is given.
        """
        (self.folder / part).mkdir(exist_ok=True)
        log, where = self.folder / f"{part}.log", self.at_client if point else self.inside
        with log.open("w") as output:
            process = subprocess.Popen([*where, self.program(name), *words], cwd=self.folder / part,
                                       stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True,
                                       env={"PATH": os.environ["PATH"]})
        self.processes[part] = process
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        if not port and not point:
            return
        wait_for(f"{self.name}'s {part}", lambda: process.poll() is not None or (
            call(*self.inside, "ss", "-Hltn", f"sport = :{port}") if port else point in mount_points()))
        if process.poll() is not None:
            raise Failed(f"{self.name}'s {part} has ended: {log.read_text()[-600:]}")

    def end(self, part: str) -> None:
        self.processes[part].kill()
        self.processes[part].wait()

    def set_idle(self, idle: bool) -> None:
        """Sets this system's processes to nice 19 if `idle`, so that they don't slow the one being measured, else 0."""
        for process in self.processes.values():
            with suppress(OSError):  # the process has exited, or the kernel has no autogroup scheduling
                os.setpriority(os.PRIO_PGRP, process.pid, 19 * idle)
                Path(f"/proc/{process.pid}/autogroup").write_text(str(19 * idle))

    def version(self) -> str:
        raise NotImplementedError

    def start_for_comparison(self) -> None:
        """Starts three data servers and a mount, set up for a long run."""
        raise NotImplementedError

    def mount_at(self, point: Path) -> None:
        """Mounts the file system at `point`, with a mount process of its own."""
        raise NotImplementedError

    def unmount_at(self, point: Path) -> None:
        unmount(point)
        self.end(part_of(point))
        shutil.rmtree(self.folder / part_of(point))

    def start_mount(self) -> None:
        self.mount_at(self.mount)

    def end_mount(self) -> None:
        self.unmount_at(self.mount)

    def remount(self) -> None:
        """Unmounts and mounts again, which empties the client's caches."""
        self.end_mount()
        self.start_mount()

    def make_cold(self) -> None:
        """Empties the caches, so that the next reads come from the servers' disks. Their metadata stays in memory."""
        self.remount()
        forget(self.folder.glob(self.data_files))


class MooseFS(Peer):
    name, source = "MooseFS", "Debian 13's moosefs-master, moosefs-chunkserver and moosefs-client"
    data_files = "disk?/*/*.mfs"
    syncs = False

    def version(self) -> str:
        found = re.search(r"version: ((\d+)[\d.]+)", self.tool("mfsmaster", "-v"))
        if not found or int(found[2]) < 4:
            raise Failed(f"{self.program('mfsmaster')} is not MooseFS 4: install {self.source}")
        return found[1]

    def configure(self, part: str, **settings: object) -> str:
        file = self.folder / f"{part}.cfg"
        settings.update(WORKING_USER="root", WORKING_GROUP="root", DATA_PATH=self.folder / part)
        file.write_text("".join(f"{name} = {value}\n" for name, value in settings.items()))
        return str(file)

    def configure_chunkserver(self, i: int) -> str:
        return self.configure(f"chunkserver{i}", HDD_CONF_FILENAME=self.folder / f"disk{i}.cfg", BIND_HOST=ADDRESS,
                              MASTER_HOST=ADDRESS, CSSERV_LISTEN_HOST=ADDRESS, CSSERV_LISTEN_PORT=9430 + i,
                              HDD_FSYNC_BEFORE_CLOSE=int(self.syncs))

    def start(self, servers: Sequence[int] = SERVERS) -> None:
        self.servers = servers
        (self.folder / "master").mkdir()
        (self.folder / "master/metadata.mfs").write_text("MFSM NEW")
        (self.folder / "exports.cfg").write_text("* / rw,alldirs,admin,maproot=0:0\n")
        self.spawn("master", 9421, "mfsmaster", "-f", "-c",
                   self.configure("master", EXPORTS_FILENAME=self.folder / "exports.cfg"))
        for i in servers:
            (self.folder / f"disk{i}").mkdir()
            (self.folder / f"disk{i}.cfg").write_text(f"{self.folder}/disk{i}\n")
            self.spawn(f"chunkserver{i}", 9430 + i, "mfschunkserver", "-f", "-c", self.configure_chunkserver(i))
        self.start_mount()
        self.tool("mfssetsclass", "3CP", self.mount)
        self.tool("mfssettrashretention", 0, self.mount)
        probe = self.mount / "ready"
        wait_for("three copies in MooseFS", lambda: probe.write_text("x") and "copy 3:" in self.tool("mfsfileinfo", probe))

    def start_for_comparison(self) -> None:
        self.start()

    def mount_at(self, point: Path) -> None:
        point.mkdir(exist_ok=True)
        self.spawn(part_of(point), None, "mfsmount", str(point), "-f", "-H", ADDRESS, point=point)

    def set_syncs(self, syncs: bool) -> None:
        """Turns MooseFS's HDD_FSYNC_BEFORE_CLOSE on or off.

        It applies to all writes, so leaving it on would be unfair to MooseFS in workloads that don't sync.
        """
        if syncs != self.syncs:
            self.syncs, expected = syncs, self.reloads() + len(self.servers)
            for i in self.servers:
                self.configure_chunkserver(i)
                self.processes[f"chunkserver{i}"].send_signal(signal.SIGHUP)
            wait_for("MooseFS to reload its settings", lambda: self.reloads() >= expected)

    def reloads(self) -> int:
        return sum(log.read_text().count("reloading hdd data") for log in self.folder.glob("chunkserver?.log"))


class SeaweedFS(Peer):
    name, source = "SeaweedFS", "conda-forge's seaweedfs"
    data_files = "volume?/*.dat"

    def version(self) -> str:
        return self.tool("weed", "version").split()[2]

    def weed(self, part: str, port: int, *words: str) -> None:
        self.spawn(part, port, "weed", "-logdir=.", *words, f"-ip={ADDRESS}", f"-port={port}")

    def start(self, servers: Sequence[int] = SERVERS, volume_mib: int = 1024) -> None:
        master = f"{ADDRESS}:9333"
        self.weed("master", 9333, "master", "-mdir=.", "-peers=none", "-telemetry=false", "-defaultReplication=002",
                  f"-volumeSizeLimitMB={volume_mib}")
        for i in servers:
            self.weed(f"volume{i}", 8080 + i, "volume", "-dir=.", "-max=40", f"-mserver={master}")
        self.weed("filer", 8888, "filer", f"-master={master}", "-defaultStoreDir=.",
                  f"-localSocket={self.folder}/filer.sock")
        self.start_mount()
        wait_for("a write to SeaweedFS", lambda: (self.mount / "ready").write_bytes(bytes(100_000)))
        # SeaweedFS creates three volumes (nine files, with copies) after the first write. Wait for them, since it
        # refuses many concurrent writes until they exist.
        wait_for("SeaweedFS's volumes", lambda: len(list(self.folder.glob(self.data_files))) >= 9)

    def start_for_comparison(self) -> None:
        # 30,000 MiB is SeaweedFS's default volume size. With it, SeaweedFS needs no new volumes during the run.
        self.start(volume_mib=30_000)

    def mount_at(self, point: Path) -> None:
        point.mkdir(exist_ok=True)
        own = self.folder / part_of(point)
        self.spawn(own.name, None, "weed", "-logdir=.", "mount", f"-filer={ADDRESS}:8888", f"-dir={point}",
                   f"-cacheDir={own}", f"-localSocket={own}.sock", point=point)

    def shell(self, command: str) -> str:
        done = subprocess.run([*self.inside, self.program("weed"), "shell", f"-master={ADDRESS}:9333"],
                              input=f"lock\n{command}\nunlock\n", capture_output=True, text=True, timeout=900)
        if done.returncode or "error:" in done.stderr:
            raise Failed(f"weed shell: {command}: {done.stderr[-600:]}")
        return done.stdout
