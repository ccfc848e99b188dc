"""Workloads about access to a file: locks whose holders exit or are killed, and modes that the owner changes."""

import fcntl
import os
import signal
import struct
from collections.abc import Callable

from actor import MOUNTS, Actor, Harm, Round, Workload, make
from support.users import ANN, BOB, acting_as

# ---- processes that end without unlocking. Shared numbers[N]: how many processes hold lock N ----

WHOLE_FILE = struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0)
LOCKS: list[Callable[[int], object]] = [
    lambda fd: fcntl.flock(fd, fcntl.LOCK_EX),
    lambda fd: fcntl.lockf(fd, fcntl.LOCK_EX),
    lambda fd: fcntl.fcntl(fd, fcntl.F_OFD_SETLKW, WHOLE_FILE),
]
NOT_ALONE = 255  # a holder's exit status if another process had the lock too; no errno has this value


def hold(actor: Actor, lock: int, flags: int, is_killed: bool) -> int:
    """Runs in a child process: takes a lock, checks that nobody else has it, and never unlocks.

    Kills itself if `is_killed`. Otherwise returns the exit status: 0, an errno, or NOT_ALONE.
    """
    try:
        LOCKS[lock](actor.open(f"lock{lock}", flags))
    except OSError as error:
        return int(error.errno or 0)
    actor.numbers[lock] += 1
    os.sched_yield()
    is_alone = actor.numbers[lock] == 1 or actor.round.harm >= Harm.SESSION
    actor.numbers[lock] -= 1
    if is_alone and is_killed:
        os.kill(os.getpid(), signal.SIGKILL)
    return 0 if is_alone else NOT_ALONE


def start_holders(actor: Actor) -> None:
    def step(_: int) -> None:
        lock, is_killed = actor.random.randrange(len(LOCKS)), actor.random.random() < 0.5
        # An exclusive fcntl lock needs a descriptor that is open for writing; flock (lock 0) does not.
        flags = actor.random.choice((os.O_RDWR, os.O_WRONLY if lock else os.O_RDONLY))
        if not (holder := os.fork()):
            os._exit(hold(actor, lock, flags, is_killed))
        status = os.waitstatus_to_exitcode(os.waitpid(holder, 0)[1])
        assert status != NOT_ALONE, f"lock {lock} has two holders"
        if status > 0:
            raise OSError(status, os.strerror(status))

    actor.repeat(step)


# ---- a log whose owner keeps granting and revoking read access, while another user reads it on another mount ----


def switch_modes(actor: Actor) -> None:
    """Checks that a chmod applies at once on another mount. One process acts as both users, so no time passes."""
    owner, other, name = actor.round.user, ANN + BOB - actor.round.user, f"log{actor.number}"
    there = Actor(actor.round, actor.number, (actor.mount + actor.random.randrange(1, MOUNTS)) % MOUNTS)
    if actor.harm or there.harm:
        return
    with acting_as(owner):
        log = actor.open(name, os.O_WRONLY | os.O_APPEND)
    with acting_as(other):
        followed = there.open(name, os.O_RDONLY)

    def step(count: int) -> None:
        mode = 0o644 if count % 2 else 0o600
        with acting_as(other):
            os.read(followed, 100)
        with acting_as(owner):
            os.write(log, b"line\n")
            os.fchmod(log, mode)
        with acting_as(other):
            may_read = os.access(there.folder / name, os.R_OK, effective_ids=True)
        assert may_read == (mode == 0o644), f"after chmod {mode:o}, the user on mount {there.mount} meets the old mode"

    with log, followed:
        actor.repeat(step)


def verify_modes(round: Round) -> None:
    for name in os.listdir(round.folders[0]):
        modes = [oct((folder / name).stat().st_mode) for folder in round.folders]
        assert len(set(modes)) == 1, f"the mounts disagree about the mode of {name}: {modes}"


WORKLOADS = {"holders": Workload(make("lock", count=len(LOCKS)), start_holders, fears=("kill", "crash", "upgrade"))}
if ANN != BOB:
    WORKLOADS["modes"] = Workload(
        make("log", count=MOUNTS), switch_modes, verify_modes, is_public=True, begins_as_root=True
    )
