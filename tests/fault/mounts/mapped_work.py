"""Stores into a mapped array, of which each mount has every fourth word. numbers[N]: the value of N that counts."""

import mmap
import time

from actor import MOUNTS, WORD, Actor, Round, Workload, make

WORDS = mmap.PAGESIZE // WORD.size  # of a page


def words_of(owner: int, size: int) -> list[int]:
    """All of its words in the first page, and two in each other one."""
    return [*range(owner, WORDS, MOUNTS), *range(WORDS + owner, size // WORD.size, WORDS // 2)]


def check_words(data: bytes, least: list[int]) -> None:
    words = memoryview(data).cast("q")
    for owner in range(MOUNTS):
        # Only the lowest byte is stored, and it stops before it would wrap.
        old = [word for word in words_of(owner, len(data)) if words[word] < least[owner]]
        assert not old, f"{len(old)} words are old: {old[0]} is {words[old[0]]}, although {least[owner]} was synced"


def store(actor: Actor) -> None:
    def step(_: int) -> None:
        value = min(actor.numbers[actor.number] + 1, 255)
        with actor.open("file") as fd, mmap.mmap(fd, 0) as mapping:
            least = list(actor.numbers[:MOUNTS])
            if actor.sees_all:
                check_words(mapping[:], least)
            for word in words_of(actor.number, len(mapping)):
                mapping[word * WORD.size] = value
            time.sleep(actor.random.random() / 100)  # the others store meanwhile
            mapping.flush()
            actor.numbers[actor.number] = value

    actor.repeat(step)


def verify(round: Round) -> None:
    check_words(round.read("file"), list(round.numbers[:MOUNTS]))


def stores(*pages: int) -> Workload:
    def prepare(round: Round) -> None:
        make("file", bytes(round.chance("pages").choice(pages) * mmap.PAGESIZE))(round)

    return Workload(prepare, store, verify, frees_space=False)


# The wide ones dirty more pages than the kernel sends at once (max_background), or puts into one request (max_pages).
WORKLOADS = {"stores": stores(3), "wide-stores": stores(400, 1000)}
