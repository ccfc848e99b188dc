"""Tests a mount that several users share.

Covers the keys that the mount lends to its users' `shoal` commands, --root-squash, and what the operator is shown about
users and keys.
"""

import os
import subprocess
from collections.abc import Iterator

import pytest
from users import SharedMachine

from support.users import ANN, BOB
from support.wait import await_that


@pytest.fixture(scope="module")  # type: ignore[untyped-decorator]
def machine() -> Iterator[SharedMachine]:
    with SharedMachine() as made:
        yield made


def test_a_mount_of_a_directory_lends_no_more(machine: SharedMachine) -> None:
    home = machine.make_home("whole")
    machine.do(ANN, f"cd {home}; mkdir -p part/d/e; echo 1 > part/d/e/f; sync part/d/e/f; rm -r part/d")
    part, read_only = (machine.new_mount("-o", how, source="/whole/part") for how in ("rw", "ro"))
    assert "gone" not in machine.do(ANN, f"shoal trash list {read_only}")
    assert "read-only" in machine.shell(ANN, f"shoal undelete {read_only}/d").stdout.lower()
    assert "same mount" in machine.shell(ANN, f"shoal clone {home}/f {part}/f").stdout
    machine.do(ANN, f"cd {part}; shoal undelete d; shoal clone d c; shoal snapshot create c s; echo 2 > c/e/f")
    assert machine.do(ANN, f"cd {part}; shoal restore c/e/f --from s > /dev/null; cat c/e/f") == "1\n"
    assert "1.0 GiB" in machine.do(ANN, f"cd {home}; shoal quota show")
    assert "not shown" in machine.do(ANN, f"cd {part}; shoal snapshot create . top; shoal quota show")


def test_a_mount_that_users_may_only_search(machine: SharedMachine) -> None:
    machine.make_home("homes/ann").parent.chmod(0o711)
    machine.do(ANN, f"shoal undelete {machine.new_mount(source='/homes')}/ann/gone")


def test_a_sandbox_gets_no_key(machine: SharedMachine) -> None:
    home = machine.make_home("sandbox")
    assert "sandbox" in machine.shell(ANN, f"cd {home}; setpriv --no-new-privs shoal undelete gone").stdout
    machine.do(ANN, f"mkdir {home}/hidden")
    as_ann = f"setpriv --reuid {ANN} --regid {ANN} --clear-groups shoal undelete {home}/gone"
    assert "hide" in machine.shell(0, f"unshare -m sh -c 'mount -t tmpfs none {home}/hidden; {as_ann}'").stdout


def test_a_user_has_few_snapshots(machine: SharedMachine) -> None:
    home = machine.make_home("few")
    os.chown(home, BOB, BOB)
    assert "10 snapshots" in machine.shell(BOB, f"for n in $(seq 11); do shoal snapshot create {home} s$n; done").stdout
    assert len(os.listdir(home / ".snapshots")) == 11
    assert f"as user {BOB}" in machine.run("events")


def test_root_squash(machine: SharedMachine) -> None:
    machine.make_home("nfs/ann")
    machine.do(0, f"cd {machine.at}/nfs; chmod 1777 .; echo secret > roots; chmod 660 roots")
    at = machine.new_mount("--key", machine.make_key("nfs", "--root-squash", user=0)) / "nfs"
    machine.do(ANN, f"cd {at}/ann; umask 77; seq 500000 > own; echo 1 >> own; sync own; cat own f; flock own ls -l")
    machine.do(ANN, f"cd {at}/ann; echo 1 > f; chmod 4700 f; echo 2 >> f; truncate -s 1 f; shoal undelete gone")
    for script in "cat roots", "echo >> roots", "rm roots", "cat ann/own", "ls ann", "touch ann/new", "chown 0 ann":
        assert machine.shell(0, f"cd {at}; {script}").returncode != 0, script
    made = machine.do(0, f"cd {at}; mkdir d; echo 1 > d/f; stat -c %u:%g d/f; sync d/f d; stat -c %u:%g {machine.at}/nfs/d/f")
    assert made.split() == ["65534:65534"] * 2
    for number, script in enumerate(["echo 2 >> h/d/f", "echo 2 > h/d/new", "unlink h/d/f"]):
        machine.do(ANN, f"mkdir -m 755 {at}/{number}; cd {at}/{number}; mkdir -m 700 h; umask 0; mkdir h/d; echo 1 > h/d/f; ls -l h/d")
        # The kernel lets root pass through Ann's private directory h, so Shoal itself must refuse the squashed root.
        assert machine.shell(0, f"cd {at}/{number}; {script}").returncode != 0, script
    holding = f"cd {at}/0; exec 3>>h/d/f 4<h/d; flock 3; flock 4; echo; read x; echo 3 >&3; sync h/d/f"
    with subprocess.Popen(["sh", "-c", holding], user=ANN, group=ANN, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as ann:
        assert ann.stdout and ann.stdout.readline()
        for script in "cat h/d/f", "perl -e 'truncate q(h/d/f), 0 or die'", "mkdir h/d/new", "unlink h/d/f":
            assert machine.shell(0, f"cd {at}/0; {script}").returncode != 0, f"while another user has it open: {script}"
    assert (machine.at / "nfs/0/h/d/f").read_text() == "1\n3\n"
    machine.do(0, f"cd {machine.at}/nfs; echo 1 > su; chmod 4777 su; echo 2 >> {at}/su; sync {at}/su; test ! -u su")
    assert "predicted" not in machine.log(at.parent.name)
    machine.do(ANN, f"cd {at}/ann; touch -a -d @1 own; dd if=own of=/dev/null bs=4k count=1 iflag=direct")
    await_that("the access time is set", lambda: (machine.at / "nfs/ann/own").stat().st_atime > 1)


def test_health_has_notes(machine: SharedMachine) -> None:
    def notes() -> set[str]:
        return {note["code"] for note in machine.ask("health")["notes"]} & {"KEY_EXPIRES", "TEST_HOOKS"}

    key = machine.make_key("soon", "--until", "3d")
    assert notes() == set()
    mount = machine.new_mount("--key", key, SHOAL_TEST_LEAVE_OUT="mount:drop")
    assert notes() == {"KEY_EXPIRES", "TEST_HOOKS"} and "'soon'" in machine.run("health")
    assert "only for tests" in machine.log(mount.name)
    for text in "1", "2":
        (machine.at / "still-coherent").write_text(text)
        assert (mount / "still-coherent").read_text() == text


def test_top_names_who_writes(machine: SharedMachine) -> None:
    home = machine.make_home("busy")

    def is_named() -> bool:
        machine.do(ANN, f"dd if=/dev/zero of={home}/f bs=1M count=2 conv=fsync,notrunc")
        users = machine.ask("top", "--once")["users"]
        return any(one["id"] == ANN and one["written_bytes_per_second"] > 0 for one in users)

    await_that("top names the user", is_named)


def test_names_stay_on_their_line(machine: SharedMachine) -> None:
    odd = machine.at / "odd\nname\x1b"
    odd.mkdir()
    commands = "stat", "why", "cache show", "df", "fsck", "scrub", "leases", "locks", "replicas show", "policy show"
    for command in *commands, "placement check", "replicas set 1", "trash on", "quota show", "snapshot list", "undelete":
        for path in odd, odd / "missing":
            done = machine.shoal(*command.split(), str(path))
            assert "odd\n" not in done.stdout and "\x1b" not in done.stdout, (command, done.stdout)
    assert "\x1b" not in machine.shoal(odd.name).stdout
    key = machine.at / "my key"
    machine.do(0, f"shoal key create '{key}'; chmod 644 '{key}'")
    assert f"chmod 600 '{key}'" in machine.shoal("status", "--key", str(key)).stdout
