"""The workload's calls for user and group quotas: they change owners, count usage and write up to the limits."""

import contextlib
import errno

import shoal
from history import stamps, verdict
from history.file_calls import Turn
from history.plan import CLIENTS
from history.rack import Rack

# The only directory in which owners' limits can be reached. Root never changes an owner there, since that may exceed a
# limit.
OWNED = "/owned"
USERS, GROUP = (1001, 1002, 1003), 2000
USER_CELLS, USER_FILES, GROUP_CELLS = 24, 6, 16


def set_limits(fs: shoal.FileSystem, rack: Rack) -> None:
    fs.mkdir(OWNED)
    fs.chmod(OWNED, 0o777)
    for flags in (
        f"--each-user --size {USER_CELLS * stamps.CELL} --files {USER_FILES}",
        f"--group {GROUP} --size {GROUP_CELLS * stamps.CELL}",
    ):
        assert rack.operate("quota", "set", f"shoal:{OWNED}", *flags.split())


def count_owners(turn: Turn) -> None:
    """Turns on counting by user or by group in a directory whose files other clients are changing.

    Sometimes it sets a limit too, which nobody reaches. That makes clients get their shares of free quota per owner.
    """
    top, whose = turn.chance.choice(["/", "/a", "/b"]), turn.chance.choice(["--each-user", "--each-group"])
    rack = turn.checker.rack
    done = rack.operate("quota", "set", f"shoal:{top}", whose, "--size", turn.chance.choice(["unlimited", "1TB"]))
    verdict.expect(done or not turn.checker.promise.masks_faults, "failed call", f"counting the owners in {top}")
    if top == "/b" and turn.chance.random() < 0.5:
        rack.operate("quota", "remove", f"shoal:{top}")


def chown(turn: Turn) -> None:
    with turn.claim(turn.file):
        turn.fs.chown(turn.file.path(), turn.chance.choice(USERS), turn.chance.choice([*USERS, GROUP]))


def _write_until_refused(turn: Turn, opened: shoal.RawFile) -> None:
    for _ in range(turn.chance.randint(1, USER_CELLS)):
        try:
            opened.write(stamps.encode(turn.model.new_stamp()))
        except OSError as error:
            if error.errno != errno.EDQUOT:
                raise
            verdict.count("calls", "write refused by an owner's limit")
            return


def fill(turn: Turn) -> None:
    """Writes a new file as an ordinary user, perhaps until a quota refuses.

    A write that was accepted must not be refused at the sync, so EDQUOT from the sync is reported as a wrong error.
    """
    rack, chance, path = turn.checker.rack, turn.chance, f"{OWNED}/{turn.number}"
    user = USERS[turn.model.files.index(turn.file) % len(USERS)]
    with rack.connect(rack.clients[turn.number % CLIENTS], uid=user, gid=user, groups=[GROUP]) as fs:
        try:
            opened = fs.open(path, "xb", buffering=0)
        except OSError as error:
            if error.errno != errno.EDQUOT:
                raise
            return
        with opened:
            _write_until_refused(turn, opened)
            if chance.random() < 0.5:
                try:
                    fs.chown(path, user, GROUP)
                except OSError as error:
                    if error.errno != errno.EDQUOT:
                        raise
                _write_until_refused(turn, opened)
            opened.sync()
        if chance.random() < 0.3:
            with contextlib.suppress(FileNotFoundError):  # a restore of the metadata may have undone its creation
                fs.remove(path)


def expect_limits_kept(rack: Rack) -> None:
    """Checks that no user or group is over its limit. `shoal meta check` verifies elsewhere that the sums are true."""
    shown = rack.ask("quota", "show", f"shoal:{OWNED}", "--users", "--groups")
    verdict.expect("owners" in shown, "failed call", f"the owners can't be listed: {shown}")
    # A client still stores what it had accepted when its session timed out, although others may have used that room. Its
    # writes are unbuffered, so that is at most one write for each such session.
    timeouts = sum(rack.log(server).count("the client stopped responding") for server in rack.metaservers)
    for owner in shown["owners"]:
        for used, limit, excess in ("used_bytes", "max_bytes", timeouts * stamps.CELL), ("files", "max_files", 0):
            verdict.expect(owner[limit] is None or owner[used] <= owner[limit] + excess, "quota exceeded", str(owner))
