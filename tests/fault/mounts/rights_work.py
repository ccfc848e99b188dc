"""A workload about access to a file whose owner changes its mode."""

import os

from actor import MOUNTS, Actor, Round, Workload, make
from support.users import ANN, BOB, acting_as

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


WORKLOADS: dict[str, Workload] = {}
if ANN != BOB:
    WORKLOADS["modes"] = Workload(
        make("log", count=MOUNTS), switch_modes, verify_modes, is_public=True, begins_as_root=True
    )
