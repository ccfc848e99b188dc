"""What users and administrators of home directories do: find old versions, restore them, keep to quotas and purge."""

import json
import os
import pathlib
import re
import time
from collections.abc import Iterator

import pytest

from support.cluster_site import MIB
from support.user_site import UserSite, home
from support.users import ANN, BOB, ROOT
from support.wait import await_that

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
LONG_AGO = 1_000_000_000


class Homes(UserSite):
    """A cluster with a mount for users, whose plain client key manages nothing, and one with the cluster key."""

    def __enter__(self) -> "Homes":
        self.users, self.admin = self.new_mount(), self.new_mount("--key", self.key_file("cluster"))
        return self

    def make(self, name: str, *limits: str) -> pathlib.Path:
        (folder := self.admin / name).mkdir()
        folder.chmod(0o777)
        if limits:
            self.run("quota", "set", folder, *limits)
        return self.users / name


@pytest.fixture(scope="module")  # type: ignore[untyped-decorator]
def site() -> Iterator[Homes]:
    with Homes(key="client") as made:
        yield made
        made.run("meta", "check")


def test_a_user_lists_the_versions_of_a_path_whose_directory_was_made_again(site: Homes) -> None:
    results = home(site.users) / "results"
    for day, content in ("monday", "a"), ("tuesday", "bb"):
        site.do(ANN, f"rm -rf {results}; mkdir {results}; printf {content} > {results}/table")
        site.run("snapshot", "create", "shoal:/home", day)
    site.do(ANN, f"rm -r {results}; mkdir {results}")
    for path, sizes in (results / "table", [1, 2]), (results, [None, None]):
        listed = json.loads(site.do(ANN, f"shoal snapshot list {path} --json"))["snapshots"]
        assert [(one["name"], one.get("size"), one["held_bytes"]) for one in listed] == [
            ("monday", sizes[0], None), ("tuesday", sizes[1], None)]
    advice = site.do(ANN, f"shoal snapshot list {results}/table").rpartition("To go back to one: ")[2]
    assert site.do(ANN, f"{advice.strip()} > /dev/null; cat {results}/table") == "bb"
    assert site.shell(BOB, f"shoal snapshot list {results}/table").returncode != 0


@pytest.mark.parametrize("trash", [False, True])  # type: ignore[untyped-decorator]
@pytest.mark.parametrize("owner", [ANN, BOB])  # type: ignore[untyped-decorator]
def test_a_user_restores_a_file_that_she_may_write(site: Homes, owner: int, trash: bool) -> None:
    folder = site.make(f"restored-{owner}-{trash}")
    if trash:
        site.run("trash", "on", site.admin / folder.name)
    site.do(owner, f"echo good > {folder}/f; chmod 666 {folder}/f")
    site.run("snapshot", "create", site.admin / folder.name, "monday")
    site.do(ANN, f"echo mistaken > {folder}/f; shoal sync {folder}; shoal restore {folder}/f --from monday --dry-run")
    assert os.listdir(folder) == ["f"] and (folder / "f").read_text() == "mistaken\n"
    said = site.do(ANN, f"shoal restore {folder}/f --from monday").strip()
    assert (folder / "f").read_text() == "good\n" and (folder / "f").stat().st_uid == owner
    if trash:
        assert os.listdir(folder) == ["f"]
        site.do(ANN, said.rpartition("To get it: ")[2])
    assert site.do(ANN, f"cat {said.split()[-1]}") == "mistaken\n"
    assert len(site.ask("snapshot", "list", site.admin / folder.name)["snapshots"]) == 1


def test_a_dry_run_refuses_what_a_restore_would(site: Homes) -> None:
    folder = site.make("refused", "--size", "1MiB")
    site.do(BOB, f"echo good > {folder}/closed; head -c 600k /dev/zero > {folder}/large; chmod 666 {folder}/large")
    site.run("snapshot", "create", site.admin / "refused", "monday")
    site.do(BOB, f"echo bad | tee -a {folder}/closed >> {folder}/large; shoal sync {folder}")
    for path, why in (folder, "snapshot"), (folder / "closed", "ermission"), (folder / "large", "quota"):
        for flag in "--dry-run", "":
            done = site.shell(ANN, f"shoal restore {path} --from monday {flag}")
            assert done.returncode != 0 and why in done.stdout, done.stdout
    assert sorted(os.listdir(folder)) == ["closed", "large"]


def test_held_names_the_users_and_files_whose_old_data_takes_space(site: Homes) -> None:
    folder, elsewhere = site.make("held"), site.make("elsewhere")
    site.run("trash", "on", site.admin / "held")
    site.do(ANN, f"cd {folder}; mkdir d; for f in same renamed moved d/removed; do head -c 1M /dev/urandom > $f; done")
    for day in "monday", "tuesday":
        site.do(BOB, f"head -c 3M /dev/urandom > {folder}/rewritten")
        site.run("snapshot", "create", site.admin / "held", day)
    site.do(BOB, f": > {folder}/rewritten")
    site.do(ANN, f"cd {folder}; mv renamed other; mv moved {elsewhere}; rm -r d; head -c 2M /dev/zero > new; sync new; rm new")

    def held(*flags: object) -> list[tuple[str, int, int]]:
        files = site.ask("held", "shoal:/held", *flags)["files"]
        return [(one["path"], one["snapshot_bytes"] // MIB, one["trash_bytes"] // MIB) for one in files]

    assert held() == [("rewritten", 6, 0), ("d/removed", 1, 1), ("new", 0, 2)]
    assert held("--user", ANN, "--top", 1) == [("d/removed", 1, 1)]
    assert re.search(rf"6\.0 MiB +0 B +{BOB}", site.run("held", "shoal:/held"))


def test_quota_show_begins_with_the_callers_own_limit(site: Homes) -> None:
    folder = site.make("own", "--each-user", "--size", "200MB")
    site.run("quota", "set", site.admin / "own", "--user", ANN, "--size", "3MB")
    site.shell(ANN, f"dd if=/dev/zero of={folder}/f bs=1M count=5 conv=fsync")
    first = site.do(ANN, f"shoal quota show {folder}").splitlines()[0]
    assert first == f"You have 3.0 MiB of 3.0 MiB, 1 file in {folder}: the limit is reached."
    (notifier := site.top / "notifier").write_text('#!/bin/sh\n{ echo "$2"; cat; } > "$0.out"\n')
    notifier.chmod(0o755)

    def told(*flags: str) -> str:
        site.run("monitor", "--test", "--notify", notifier, *flags)
        return notifier.with_suffix(".out").read_text()

    await_that("the report names the user", lambda: f"user {ANN} has 3.0 MiB of 3.0 MiB" in told())
    assert "All is well" in told().splitlines()[0]
    assert "QUOTA_NEAR" in told("--notify-quotas").splitlines()[0]


def test_a_file_that_comes_to_count_in_a_quota_keeps_to_it(site: Homes) -> None:
    outside, linked, left = site.make("outside"), site.make("linked", "--size", "1MiB"), site.make("left")
    ann = site.program(outside)
    ann.do(f"os.close(opened('old')); os.link('old', '{left}/f')")
    site.run("quota", "set", site.admin / "left", "--size", "1MiB")
    ann.do("proc = os.open('/proc/self/fd', os.O_RDONLY); old = opened('old'); os.write(old, b'x')")
    ann.do("small, large = (os.open('.', os.O_TMPFILE | os.O_WRONLY) for _ in range(2))")
    ann.do("os.write(small, b'x'); os.write(large, bytes(2 << 20))")
    assert ann.run(f"os.link(str(large), '{linked}/large', src_dir_fd=proc)") == "EDQUOT"
    ann.do(f"os.link(str(small), '{linked}/small', src_dir_fd=proc); os.unlink('old')")
    for file in "small", "old":
        assert ann.run(f"[os.write({file}, bytes(100000)) for _ in range(20)]") == "EDQUOT"


def test_usage_beyond_eight_exbibytes_still_fills_a_quota(site: Homes) -> None:
    folder = site.make("sparse")
    ann = site.program(folder)
    ann.do("for n in range(2100): fd = opened(str(n)); os.ftruncate(fd, 1 << 52); os.close(fd)")
    site.run("quota", "set", site.admin / "sparse", "--size", "1MiB")
    assert ann.run("os.write(opened('more'), b'x')") == "EDQUOT"
    site.run("rm", "-r", *(f"shoal:/sparse/{first}*" for first in range(10)))
    await_that("the quota has room", lambda: ann.run("os.write(opened('more'), b'x')") == "ok")


def test_a_sleeper_holds_no_credit(site: Homes) -> None:
    folder, laptop = site.make("team", "--size", "40MiB"), site.new_mount()
    site.do(ANN, f"mkdir {folder}/ann {folder}/bob; touch {folder}/bob/data")
    bob = site.program(folder / "bob")
    bob.do("fd = opened('data')")
    site.do(ANN, f"echo note > {laptop}/team/ann/note")
    time.sleep(5)  # the metaserver takes credit back after three idle seconds
    with site.frozen(laptop.name):
        bob.begin("[os.write(fd, bytes(1 << 20)) for _ in range(39)]")
        assert bob.answers_within(15) and bob.answer() == "ok"


def test_an_absent_reader_holds_no_credit_after_a_restart() -> None:
    with Homes(key="client") as site:
        reader = site.new_mount("--key", site.make_key("reader", "--read-only", user=ROOT))
        ann = site.program(site.make("small", "--each-user", "--size", "40MiB"))
        with site.frozen(reader.name):
            site.restart("metaserver")
            ann.begin("os.write(opened('note'), b'text')")
            assert ann.answers_within(20) and ann.answer() == "ok"


def test_a_purge_spares_what_was_read_with_a_read_only_key(site: Homes) -> None:
    folder, key = site.make("scratch"), site.make_key("viewer", "--read-only", user=ROOT)
    for name, user in ("by-mount", ANN), ("by-command", ANN), ("unread", ANN), ("bobs", BOB):
        site.do(user, f"echo x > {folder}/{name}; touch -a -d @{LONG_AGO} {folder}/{name}")
    (site.new_mount("--key", key, "-o", "ro") / "scratch/by-mount").read_bytes()
    site.run("cat", "shoal:/scratch/by-command", "--key", key)

    def found(*tests: object) -> list[str]:
        return sorted(path.rpartition("/")[2] for path in site.run("find", "shoal:/scratch", "-type", "f", *tests).split())

    await_that("the reads count", lambda: found("-atime", "+30") == ["bobs", "unread"])
    assert found("-amin", "+5", "-user", ANN) == ["unread"] and found("-group", BOB, "-ctime", "-1") == ["bobs"]
    assert found("-cmin", "+5") == []
    assert "read-only" in site.command(("rm", "shoal:/scratch/bobs", "--key", key), 60).stderr
