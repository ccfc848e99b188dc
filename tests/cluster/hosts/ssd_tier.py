#!/usr/bin/env -S PYTHONPATH=tests python3
"""Tests storage tiers on three machines, each with a small SSD and a spinning disk: ssd_tier.py BIN"""
import collections
import pathlib
import re
import sys

from hosts import inside_namespaces
from junit import reported
from support.wait import await_that
from support.wrong_clock import build_wrong_clock
from trio import MIB, Trio, slow_disk, three_machines

SSD_MIB, LARGE_MIB = 160, 16
LARGE = [f"large{number}" for number in range(5 * SSD_MIB // LARGE_MIB)]
SMALL = {f"small/{number}": "1M" if number < 4 else "5000" for number in range(40)}


def content(name: str, size: str) -> str:
    """Returns a shell command that prints the content of the test file `name`."""
    return f"(echo {name}; cat /tmp/random) | head -c {size}"


def write(trio: Trio, files: dict[str, str]) -> None:
    trio.client.run(" && ".join(f"{content(name, size)} | dd of=/tmp/mnt/{name} bs=1M iflag=fullblock conv=fsync"
                                for name, size in files.items()))


def classes_of(trio: Trio, name: str) -> set[str]:
    """Returns the classes ("ssd", "hdd") of the servers with the file's replicas. A coded file has no replicas."""
    return {one["name"][-3:] for chunk in trio.ask(f"stat shoal:/{name}")["chunks"] for one in chunk["replicas"]}


def fullest_ssd(trio: Trio) -> float:
    """Returns the used fraction of the fullest SSD, as last reported to the metaserver."""
    disks = [one["disks"][0] for one in trio.ask("servers")["servers"] if one["class"] == "ssd"]
    return 1 - min(int(disk["free_bytes"]) for disk in disks) / (SSD_MIB * MIB)


def says_full(trio: Trio) -> bool:
    return "CLASS_FULL" in trio.client.run("shoal health; true")


def chunks_to_move(trio: Trio) -> int | None:
    """Returns how many chunks the policies still have to move, or None if the metaserver has not counted them yet."""
    counts = trio.ask("policy show shoal:/").get("policies", {})
    return counts["left_chunks"] if counts.get("counted_time") else None


def await_rest(trio: Trio) -> None:
    """Waits until no chunk is left to move or repair, according to a count that is newer than this call."""
    earlier = trio.ask("policy show shoal:/")["policies"]["counted_time"]

    def rests() -> bool:
        health, counts = trio.client.run("shoal health; true"), trio.ask("policy show shoal:/")["policies"]
        assert "CLASS_FULL" not in health
        return counts["counted_time"] != earlier and counts["left_chunks"] == 0 and "CHUNKS_SHORT" not in health

    await_that("all replicas are where they belong", rests, 90)


def keep_the_spinning_disks_idle(trio: Trio) -> None:
    trio.client.run("head -c 64M /dev/urandom > /tmp/random")
    trio.mount(trio.client)
    trio.client.run("shoal policy set shoal:/ --hot ssd --cold hdd --keep-small 1MiB --after 30d")
    trio.client.run("cd /tmp/mnt; mkdir small coded; shoal policy set coded --code 2+1 --less-safe")
    write(trio, SMALL)
    trio.client.run("dd if=/tmp/random of=/tmp/mnt/coded/synced bs=256k count=80 oflag=dsync")
    trio.mount(trio.client)
    trio.client.run("cmp -n 20M /tmp/random /tmp/mnt/coded/synced && cat /tmp/mnt/small/* > /dev/null")
    assert trio.counts("hdd", "reads_total", "writes_total", "syncs_total") == [0, 0, 0]
    assert min(trio.counts("ssd", "writes_total")) >= len(SMALL) + 80


def fill_the_ssds_in_the_middle_of_a_chunk(trio: Trio) -> None:
    write(trio, {"first": "64M", "second": "24M", "overflows": "64M"})
    assert "reports the chain (NO_SPACE)" in trio.meta.run("cat /tmp/meta.log")
    await_rest(trio)
    assert classes_of(trio, "first") == {"ssd"} and classes_of(trio, "overflows") == {"hdd"}


def write_five_times_the_ssds(trio: Trio) -> None:
    before = sum(trio.counts("hdd", "copied_bytes_total") + trio.counts("ssd", "copied_bytes_total"))
    for name in LARGE:
        write(trio, {name: f"{LARGE_MIB}M"})
        assert not says_full(trio)
    await_rest(trio)
    copied = sum(trio.counts("hdd", "copied_bytes_total") + trio.counts("ssd", "copied_bytes_total")) - before
    print(f"{copied / MIB:.0f} MiB were copied for {3 * len(LARGE) * LARGE_MIB} MiB of replicas")
    assert copied <= 0.15 * 3 * len(LARGE) * LARGE_MIB * MIB, "chunks keep beginning on SSDs that can't hold them"


def change_a_snapshotted_file(trio: Trio) -> None:
    """A write to a file in a snapshot copies its chunk. The SSDs have no room, so the copy must go to spinning
    disks."""
    trio.client.run("shoal snapshot create /tmp/mnt before")
    trio.client.run("printf f | dd of=/tmp/mnt/first conv=notrunc,fsync")
    await_rest(trio)
    assert classes_of(trio, "first") == {"hdd"}


def remember_what_is_evicted(trio: Trio) -> None:
    """Checks that a restarted metaserver remembers which chunks it has decided to evict from the full SSDs. On a slow
    machine, some chunks have been evicted already, so the SSDs are filled again first."""
    await_that("the moves are over", lambda: trio.ask("rebalance status")["state"] in ("balanced", "uneven"), 60)
    trio.client.run("shoal rebalance stop")
    if refill := {f"refill{number}": "4M" for number in range(int((0.87 - fullest_ssd(trio)) * SSD_MIB / 4))}:
        write(trio, refill)
    await_that("the SSDs are too full", lambda: fullest_ssd(trio) > 0.8)
    build_wrong_clock(trio.meta.root / "root/tomorrow.so", 1)
    trio.start_metaserver(tomorrow := "LD_PRELOAD=/root/tomorrow.so ASAN_OPTIONS=verify_asan_link_order=0")
    await_that("chunks are evicted", lambda: chunks_to_move(trio))
    trio.client.run("shoal policy pause")  # so that the restarted metaserver can't decide the evictions anew
    trio.client.run("shoal rebalance set --threshold 3")
    trio.start_metaserver(tomorrow)
    await_that("the chunks are counted", lambda: chunks_to_move(trio) is not None)
    assert chunks_to_move(trio)


def empty_the_ssds(trio: Trio) -> None:
    trio.client.run("shoal policy resume && shoal rebalance start")
    await_rest(trio)
    await_that("the SSDs have room", lambda: not says_full(trio) and fullest_ssd(trio) < 0.8)
    assert all(classes_of(trio, name) == {"ssd"} for name in SMALL)
    assert classes_of(trio, "coded/synced") == {"hdd"}, "it is evicted, but not coded before its time"


def move_nothing_back(trio: Trio) -> None:
    """Checks that no evicted chunk moves back to the SSDs, although they have room now, and although a write to a file
    in a snapshot makes a new copy of its chunk."""
    trio.client.run("printf s | dd of=/tmp/mnt/coded/synced bs=1 seek=20M conv=notrunc,fsync")
    await_rest(trio)
    assert classes_of(trio, "coded/synced") == {"hdd"}
    texts = [one["text"] for one in trio.ask("events --kind moved --since 1h")["events"]]
    moves = [re.findall(r"chunk (\w+) moved from (\S+) to (\S+)", text)[0] for text in texts]
    print(len(moves), "replicas were moved")
    assert moves and all(source.endswith("ssd") and target.endswith("hdd") for _, source, target in moves), moves
    assert max(collections.Counter(chunk for chunk, _, _ in moves).values()) <= 3, moves


def replace_an_ssd(trio: Trio) -> None:
    """Replaces a dead SSD. Repairs put its replicas on a spinning disk, and only those of small files may move back."""
    m3 = trio.servers[2]
    await_that("the evicted replicas are deleted", lambda: fullest_ssd(trio) < 0.5)
    write(trio, {"young": "2M"})
    assert classes_of(trio, "young") == {"ssd"}
    m3.run("kill -KILL $(cat /tmp/ssd.pid)")
    await_that("it is removed", lambda: m3.succeeds("shoal remove m3-ssd --force"))
    await_that("repairs have ended", lambda: "hdd" in classes_of(trio, "young") and m3.succeeds("shoal health CHUNKS_SHORT"))
    m3.run("rm -r /tmp/ssd/*")
    trio.start(m3, "ssd", f"--capacity {SSD_MIB}MiB")
    await_that("small files return", lambda: classes_of(trio, "small/0") == {"ssd"})
    await_rest(trio)
    assert classes_of(trio, "young") == {"hdd"}


def read_everything(trio: Trio) -> None:
    trio.mount(trio.client)
    files = {**SMALL, **dict.fromkeys(LARGE, f"{LARGE_MIB}M"), "first": "64M", "second": "24M", "overflows": "64M"}
    trio.client.run(" && ".join(f"cmp /tmp/mnt/{name} <({content(name, size)})" for name, size in files.items()))


def fill_the_ssds_with_small_files(trio: Trio) -> None:
    write(trio, {f"small/more{number}": "1M" for number in range(SSD_MIB * 9 // 10)})
    await_that("health says so", lambda: says_full(trio))
    trio.client.run("shoal policy set shoal:/ --keep-small 64KiB --recursive")  # follows the advice of `shoal health`
    await_that("health is content", lambda: not says_full(trio))


def main() -> None:
    disk = slow_disk.Model("spinning", 8000, 150)
    with three_machines(pathlib.Path(sys.argv[1]).resolve(), disk, 1600, SSD_MIB) as trio:
        trio.go_through(keep_the_spinning_disks_idle, fill_the_ssds_in_the_middle_of_a_chunk, write_five_times_the_ssds,
                        change_a_snapshotted_file, remember_what_is_evicted, empty_the_ssds, move_nothing_back,
                        replace_an_ssd, read_everything, fill_the_ssds_with_small_files)


if __name__ == "__main__":
    inside_namespaces()
    with reported("ssd_tier"):
        main()
