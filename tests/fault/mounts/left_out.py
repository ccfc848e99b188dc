"""What the checker of mounts leaves out, because the kernel hides a fact from the mount and no error is possible.

Each function says whether its case applies to an actor. docs/reference/posix.md tells users of the same cases.
One more case applies to all: sendfile stops at the kernel's size without a request, so meetings.py calls fstat first.
"""

import pathlib

from actor import Actor, Harm, Sight
from support.users import ANN, ROOT

YAMA = pathlib.Path("/proc/sys/kernel/yama/ptrace_scope")
# Whether Yama hides system calls from all mounts: level 1 spares root, and level 3 nobody.
HIDES_CALLS = YAMA.exists() and int(YAMA.read_text()) >= (1 if ROOT == ANN else 3)


def rwf_append(actor: Actor) -> bool:
    """FUSE does not pass RWF_APPEND on, and only /proc/PID/syscall tells such a call from a valid pwrite."""
    return actor.sight != Sight.ALL or HIDES_CALLS


def lost_commit(actor: Actor) -> bool:
    """SQLite ignores a failed unlock, so only a signal can tell it that its last commit is lost.

    A mount can't send one to a process outside its pid namespace.
    """
    return actor.sight == Sight.NOTHING and actor.harm >= Harm.LEASES


def unseen_holders(actor: Actor) -> bool:
    """The kernel sends no request for a working directory, an O_PATH descriptor or a bind mount, nor for getcwd.

    A mount finds those in /proc, which has no process outside its pid namespace.
    """
    return actor.sight == Sight.NOTHING
