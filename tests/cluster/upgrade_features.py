"""Part of upgrade.py: checks what old programs do in a cluster that uses features which they lack.

run() is for old versions without trash, quotas, clones and snapshots. run_owners() is for versions that have these, but
no quotas by owner and no daily snapshots.
"""

import errno
import json
import os
import pathlib
import signal
import subprocess
from collections.abc import Callable
from typing import Any

from support.dev_cluster import Cluster
from support.historian import CHUNK, Historian
from support.owners import LAB, USERS, as_member, fill, found_in
from support.wait import await_that, holds_within

SHARING = ["clone shoal:/file shoal:/clone", "snapshot create shoal:/ first"]
FIRST_USES = ["trash on shoal:/", "quota set shoal:/ --size 1TB", *SHARING]


def expect(done: subprocess.CompletedProcess[str], *refusals: str) -> str:
    """Asserts that a command has succeeded or, given `refusals`, has failed with one of them. Returns its output."""
    good = done.returncode > 0 and any(text in done.stdout for text in refusals) if refusals else done.returncode == 0
    assert good, f"{done.args}: exit status {done.returncode}, expected {refusals or 'success'}\n{done.stdout}"
    return done.stdout


def is_first_release(programs: pathlib.Path) -> bool:
    """Returns whether `programs` are of Shoal's first release.

    That release has no standby metaservers, and refuses a data directory in which small replicas share a file (a pack).
    """
    return b"meta standby" not in subprocess.run([programs / "shoal", "--help"], capture_output=True).stdout


class Mixed:
    """One development cluster that the programs of two versions can run, through `old` and `new`.

    It starts with the old servers, and has one file, shoal:/file.
    """

    def __init__(self, folder: pathlib.Path, versions: dict[str, pathlib.Path], *shape: int) -> None:
        self.folder = folder
        self.old, self.new = (Cluster(versions[name], folder / "cluster", *shape) for name in ("old", "new"))
        self.versions = self.old, self.new
        self.mounts: list[pathlib.Path] = []

    def __enter__(self) -> "Mixed":
        self.old.create()
        expect(self.new.shoal("cp", __file__, "shoal:/file"))
        return self

    def __exit__(self, *unused: object) -> None:
        for at in self.mounts:
            self.new.shoal("umount", "--force", str(at))
        self.new.stop(*self.new.servers, how=signal.SIGKILL)

    def change(self, version: Cluster, *servers: str) -> None:
        for server in servers:
            version.stop(server)
            expect(version.try_start(server))
            await_that(f"all is well with {server}", self.new.is_whole)

    def mount(self, version: Cluster, shared: bool = False) -> pathlib.Path:
        """Mounts the cluster with the programs of `version`, and returns the mount point.

        A mount of the new version gets a process of its own unless `shared` is set.
        """
        at = self.folder / f"mount-{len(self.mounts)}"
        at.mkdir()
        own = ["-o", "nosharecache"] if version is self.new and not shared else []
        expect(version.shoal("mount", str(at), "--log-file", f"{at}.log", *own))
        self.mounts.append(at)
        return at

    def expect_file(self, version: Cluster, path: str) -> None:
        assert expect(version.shoal("cat", f"shoal:/{path}")) == pathlib.Path(__file__).read_text()


def old_chunkservers(mixed: Mixed) -> None:
    old, new = mixed.old, mixed.new
    mixed.change(new, "metaserver", "chunkserver-1")
    for command in SHARING:
        expect(new.shoal(*command.split()), "too old")
    expect(new.shoal("cp", "shoal:/file", "shoal:/copy"))
    print("  sharing waits for the chunkservers", flush=True)
    if not is_first_release(old.programs):
        mixed.change(old, "metaserver", "chunkserver-1")
        mixed.expect_file(old, "copy")
        expect(old.shoal("meta", "check"))
        print("  an unused cluster can be downgraded", flush=True)
    mixed.change(new, "metaserver", "chunkserver-1", "chunkserver-2")


def old_mount(mixed: Mixed, make_work: Callable[[pathlib.Path], Any]) -> None:
    """Checks that an old mount changes no snapshot or clone, and obeys quotas. One chunkserver is still old, too."""
    new = mixed.new
    old_root, new_root = mixed.mount(mixed.old), mixed.mount(new)
    work = make_work(old_root / "work")
    work.process.start()
    work.go_on()
    historian = Historian(new.programs / "shoal", new.folder / "shoal.conf", new_root, 1, whole=True)
    historian.begin()
    for number in range(3):
        historian.round()
        work.go_on()
        historian.keep_clone("work/large", f"large-{number}")
        work.go_on()
    work.end()
    historian.mount = mixed.mount(new)
    work.verify(historian.mount)
    historian.check()
    print("  an old mount changes no snapshot or clone, and loses nothing", flush=True)
    old_mount_under_quota(new, old_root / "limited")


def old_mount_under_quota(new: Cluster, folder: pathlib.Path) -> None:
    def accepted(most: int, step: Callable[[int], object]) -> int:
        for done in range(most):
            try:
                step(done)
            except OSError as error:
                assert error.errno == errno.ENOSPC, error
                return done
        raise AssertionError("the quota does not stop an old mount")

    def append(_: int) -> None:
        with open(folder / "0", "ab") as file:
            file.write(b"x" * (1 << 20))
            file.flush()
            os.fsync(file.fileno())

    folder.mkdir()
    expect(new.shoal("quota", "set", f"shoal:/{folder.name}", "--size", "8MiB", "--files", "50"))
    assert accepted(51, lambda n: (folder / str(n)).touch()) == 50
    mib = accepted(2 * CHUNK >> 20, append)
    quotas = json.loads(expect(new.shoal("quota", "show", f"shoal:/{folder.name}", "--json")))["quotas"]
    assert mib >= 8 and (50, mib << 20) in [(one["files"], one["used_bytes"]) for one in quotas], (mib, quotas)
    expect(new.shoal("meta", "check"))
    print(f"  it gets ENOSPC under a quota of 8 MiB, after {mib} MiB", flush=True)


def old_metaservers(mixed: Mixed) -> None:
    old, new = mixed.old, mixed.new
    unknown = ("format", "which this version lacks")
    mixed.change(new, *new.chunkservers, "metaserver", "metaserver-2")
    if new.standbys()["primary"] != "metaserver":
        expect(new.shoal("meta", "switch-to", "metaserver"))
    await_that("the standbys are in sync", new.is_whole)
    for command in FIRST_USES:
        expect(new.shoal(*command.split()), "standby metaserver-3")
    mixed.change(new, "metaserver-3")
    new.stop("metaserver-3")
    for command in FIRST_USES:
        expect(new.shoal(*command.split()))
    # The old version still starts, since this standby's copy of the metadata does not use the new features yet.
    old.start("metaserver-3", seconds=3)
    assert not holds_within(5, new.is_whole), "an old standby has rejoined, and could take over"
    mixed.change(new, "metaserver-3")
    new.stop("metaserver-3")
    expect(old.try_start("metaserver-3"), *unknown)
    print("  the first use waits for the standbys, and an old one can't return", flush=True)

    backup, data = str(mixed.folder / "backup"), str(new.folder / "metaserver")
    expect(new.shoal("meta", "backup", backup))
    expect(old.shoal("meta", "restore", backup, "--to", str(mixed.folder / "restored")), *unknown)
    expect(new.shoal("meta", "standby", "disable"))
    new.stop(*new.metaservers)
    expect(old.try_start("metaserver"), *unknown)
    expect(new.shoal("meta", "restore", backup, "--to", data, "--move-aside"))
    expect(old.try_start("metaserver"), *unknown)
    expect(new.try_start("metaserver"))
    for path in ("clone", ".snapshots/first/file"):
        mixed.expect_file(new, path)
    print("  old programs refuse the metadata and its backup, also without standbys and after a restore", flush=True)


def run(folder: pathlib.Path, versions: dict[str, pathlib.Path], make_work: Callable[[pathlib.Path], Any]) -> None:
    with Mixed(folder / "alone", versions, 1, 3) as mixed:
        old_chunkservers(mixed)
        old_mount(mixed, make_work)
    if not is_first_release(versions["old"]):
        with Mixed(folder / "standbys", versions, 3, 1) as mixed:
            old_metaservers(mixed)


# ---- quotas by owner, and daily, weekly and monthly snapshots ----

MIB = 1 << 20
SCHEDULE = "snapshot schedule shoal:/ --every 1h --keep 2d"
LATER_FIRST_USES = {"owners": "quota set shoal:/ --each-user --size 1TB", "snapshot-retention": f"{SCHEDULE} --daily 30"}


def ask(version: Cluster, command: str) -> Any:
    return json.loads(expect(version.shoal(*command.split(), "--json")))


def new_commands_and_old_metaserver(mixed: Mixed) -> None:
    new = mixed.new
    expect(new.shoal(*LATER_FIRST_USES["owners"].split()), "no quotas by owner")
    expect(new.shoal(*LATER_FIRST_USES["snapshot-retention"].split()), "nothing was changed")
    expect(new.shoal("class", "chunkserver-1", "ssd"))
    expect(new.shoal(*"policy set shoal:/ --hot ssd --keep-small 1MiB".split()), "has ignored it")
    assert not ask(new, "quota show")["quotas"] and not ask(new, "snapshot schedule shoal:/")["on"]
    assert not ask(new, "quota show shoal:/ --users")["owners"]
    assert ask(new, SCHEDULE)["on"]
    print("  new commands say what an old metaserver lacks", flush=True)


def way_back(mixed: Mixed, feature: str) -> None:
    old, new = mixed.old, mixed.new
    mixed.change(new, "metaserver")
    for command in "quota set shoal:/ --size 1TB", "quota remove shoal:/ --user 1", f"{SCHEDULE} --daily 0":
        expect(new.shoal(*command.split()))
    mixed.change(old, "metaserver")
    expect(old.shoal("meta", "check"))
    mixed.change(new, "metaserver")
    expect(new.shoal(*LATER_FIRST_USES[feature].split()))
    new.stop("metaserver")
    expect(old.try_start("metaserver"), f"'{feature}', which this version lacks")
    mixed.change(new, "metaserver")
    print(f"  the old metaserver starts until '{feature}' is used", flush=True)


def old_command_keeps_counts(mixed: Mixed) -> None:
    for flags in "--keep 3d", "--off", "--every 2h --keep 1d":
        expect(mixed.old.shoal("snapshot", "schedule", "shoal:/", *flags.split()))
        assert ask(mixed.new, "snapshot schedule shoal:/")["daily"] == 30
    print("  an old command keeps the daily snapshots", flush=True)


def expect_no_borrowed_credit(folder: pathlib.Path) -> None:
    """Checks that a user with a quota of 0 can't write anything while another user writes large files.

    An old mount keeps one pool of quota credit for all its users, so the first user could spend the second one's
    credit.
    """
    streams = "for n in 1 2 3 4; do dd if=/dev/zero of=$n bs=1M count=40 status=none & done; wait; touch done"
    trying = "until [ -e done ]; do echo 1 2>/dev/null || true; done >> refused"
    with subprocess.Popen([*as_member(USERS[1]), "sh", "-c", trying], cwd=folder):
        subprocess.run([*as_member(USERS[0]), "sh", "-c", streams], cwd=folder, check=True)
    assert found_in(folder) == {USERS[0]: (160 * MIB, 5), USERS[1]: (0, 1)}, found_in(folder)


def old_mount_under_owner_limits(mixed: Mixed) -> None:
    new = mixed.new
    mixed.folder.chmod(0o755)
    mixed.folder.parent.chmod(0o755)
    roots = mixed.mount(mixed.old), mixed.mount(new)

    def make(name: str, flags: str, group: int = 0) -> list[pathlib.Path]:
        (folder := roots[0] / name).mkdir()
        os.chown(folder, 0, group)
        folder.chmod(0o2777 if group else 0o777)
        expect(new.shoal("quota", "set", f"shoal:/{name}", *flags.split()))
        return [root / name for root in roots]

    folders = make("users", "--each-user --size 3MiB --files 40")
    assert fill(folders) == 9 * MIB, found_in(folders[1])
    assert found_in(folders[1]) == dict.fromkeys(USERS, (3 * MIB, 40)), found_in(folders[1])
    expect_no_borrowed_credit(make("streams", f"--user {USERS[1]} --size 0")[0])
    folders = make("group", f"--group {LAB} --size 4MiB --files 90", LAB)
    assert fill(folders) == 4 * MIB, found_in(folders[1])
    assert found_in(folders[1], "st_gid") == {LAB: (4 * MIB, 90)}, found_in(folders[1])
    folders = make("chgrp", f"--group {LAB} --size 1MiB")
    script = f"mkdir d; cd d; for name in a b; do head -c 700k /dev/zero > $name; chgrp {LAB} $name; done"
    line = [*as_member(USERS[0]), "sh", "-ec", script]
    expect(subprocess.run(line, cwd=folders[0], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True), "quota exceeded")
    assert found_in(folders[1], "st_gid")[LAB] == (700 << 10, 1)
    for command in "health", "status", "quota show":
        expect(mixed.old.shoal(*command.split()))
    expect(new.shoal("meta", "check"))
    print("  the users of an old mount stop at their limits, and at their group's", flush=True)


def run_owners(folder: pathlib.Path, versions: dict[str, pathlib.Path]) -> None:
    with Mixed(folder / "schedule", versions, 1, 1) as mixed:
        new_commands_and_old_metaserver(mixed)
        way_back(mixed, "snapshot-retention")
        old_command_keeps_counts(mixed)
    with Mixed(folder / "owners", versions, 1, 1) as mixed:
        way_back(mixed, "owners")
        expect(mixed.new.shoal("quota", "remove", "shoal:/"))
        if os.geteuid() == 0:  # only root can act as the users
            old_mount_under_owner_limits(mixed)
