"""Stores into a mapped array, of which each mount has every fourth word. numbers[N]: the value of N that counts.

numbers[4 + N]: the times that N has been ready to sync.
"""

import mmap

from actor import MOUNTS, WORD, Actor, Round, Workload, make
from support.environment import SLOWNESS

WORDS = mmap.PAGESIZE // WORD.size  # of a page


def words_of(owner: int, size: int) -> list[int]:
    """All of its words in the first page, and one in every second page: the kernel can't join those in a request."""
    return [*range(owner, WORDS, MOUNTS), *range(2 * WORDS + owner, size // WORD.size, 2 * WORDS)]


def check_words(data: bytes, least: list[int]) -> None:
    words = memoryview(data).cast("q")
    for owner in range(MOUNTS):
        # Only the lowest byte is stored, and it stops before it would wrap.
        old = [word for word in words_of(owner, len(data)) if words[word] < least[owner]]
        assert not old, f"{len(old)} words are old: {old[0]} is {words[old[0]]}, although {least[owner]} was synced"


def await_others(actor: Actor) -> None:
    """As the ranks of a parallel job do, so that all sync at once. It goes on without one that a fault holds up."""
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


# The wide ones dirty more pages than the kernel sends requests at once (max_background).
WORKLOADS = {"stores": stores(3), "wide-stores": stores(800)}
