"""A workload in which four mounts write to one memory-mapped array; every fourth word belongs to the same mount.

Shared numbers[N] is the last value that actor N has synced. numbers[4 + N] counts how often it has been ready to sync.
"""

import mmap

from actor import MOUNTS, WORD, Actor, Round, Workload, make
from support.environment import SLOWNESS

WORDS = mmap.PAGESIZE // WORD.size  # of a page


def words_of(owner: int, size: int) -> list[int]:
    """Returns the indexes of the words that `owner` writes: every fourth in the first page, then one per two pages.

    The clean pages in between keep the kernel from merging the dirty ones into one write request.
    """
    return [*range(owner, WORDS, MOUNTS), *range(2 * WORDS + owner, size // WORD.size, 2 * WORDS)]


def check_words(data: bytes, least: list[int]) -> None:
    words = memoryview(data).cast("q")
    for owner in range(MOUNTS):
        # Actors write only a word's lowest byte, and stop counting at 255, so a word's value never decreases.
        old = [word for word in words_of(owner, len(data)) if words[word] < least[owner]]
        assert not old, f"{len(old)} words are old: {old[0]} is {words[old[0]]}, although {least[owner]} was synced"


def await_others(actor: Actor) -> None:
    """Waits for the other actors, so that all sync at once, as the ranks of a parallel job do.

    Gives up after a short time, since a fault may hold one of them up.
    """
    actor.numbers[MOUNTS + actor.number] = turn = actor.numbers[MOUNTS + actor.number] + 1
    actor.round.holds_soon(lambda: min(actor.numbers[MOUNTS : 2 * MOUNTS]) >= turn, SLOWNESS**2 / 4)


def store(actor: Actor) -> None:
    def step(_: int) -> None:
        value = min(actor.numbers[actor.number] + 1, 255)
        with actor.open("file") as fd, mmap.mmap(fd, 0) as mapping:
            least = list(actor.numbers[:MOUNTS])
            if actor.sees_all:
                check_words(mapping[:], least)
            for word in words_of(actor.number, len(mapping)):
                mapping[word * WORD.size] = value
            await_others(actor)
            mapping.flush()
            actor.numbers[actor.number] = value

    actor.repeat(step)


def verify(round: Round) -> None:
    check_words(round.read("file"), list(round.numbers[:MOUNTS]))


def stores(pages: int) -> Workload:
    return Workload(make("file", bytes(pages * mmap.PAGESIZE)), store, verify, frees_space=False)


# "wide-stores" dirties more pages than the kernel can have write requests in flight (FUSE's max_background).
WORKLOADS = {"stores": stores(3), "wide-stores": stores(800)}
