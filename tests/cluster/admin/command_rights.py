"""Checks which commands are allowed with each kind of key, and for two users without a key who share root's mount."""

import json
import re
import socket
from collections.abc import Iterator

import pytest
from users import SharedMachine

from support.users import ANN, BOB

# The flags of `shoal key client` for each kind of key. The user Ann uses them, except that root uses "squashed-root".
KEYS = {
    "client": [],
    "squash": ["--squash", str(ANN)],
    "read-only": ["--read-only"],
    "tenant": ["--root", "/tenant"],
    "manager": ["--root", "/manager", "--manage"],
    "monitor": ["--monitor"],
    "root-squash": ["--root-squash"],
    "squashed-root": ["--root-squash"],
}
ADMINS = {"cluster"}
WATCHERS = ADMINS | {"monitor"}
MANAGERS = ADMINS | {"manager"}
WRITERS = MANAGERS | {"client", "squash", "tenant", "root-squash"}
READERS = WRITERS | {"read-only"}
OWNER = {"ann"}  # "ann" and "bob" have no key, and name paths in root's mount; Ann owns the directory
ALL = {"cluster", "ann", "bob", *KEYS}
OUTSIDERS = {"squashed-root", "bob"}  # these can see Ann's private directory, but nothing in it

# Each row is (who is allowed, commands). The commands run in this order. {S} is Ann's directory as a shoal:/ path. {D}
# is the same, except that users without a key get its path in the mount. A command may end with a marker:
#   !  it must log an event that names its author
#   ?  it may fail, but not for lack of rights
#   &  it runs until it is killed
ROWS = [
    (READERS, "ls {S}; cat {S}/f; du {S}; find {S}; tail {S}/f"),
    (WRITERS, "cp {S}/f {S}/g; mkdir {S}/d; mv {S}/f {S}/f2; mv {S}/f2 {S}/f; rm {S}/g"),
    (READERS | OWNER | OUTSIDERS, "quota show {D}; changes show {D}; trash list {D}"),
    (READERS | {"squashed-root"}, "df; sync"),
    (READERS | OWNER | {"squashed-root"}, "sync {D}"),
    (READERS | OWNER, "snapshot list {D}; snapshot diff {D} daily; held {D}"),
    (WRITERS | OWNER, "undelete {D}/gone; clone {D}/f {D}/clone; trash empty {D} !"),
    (WRITERS | OWNER, "restore {D}/f --from daily"),
    (MANAGERS | OWNER, "changes list {D}; watch {D} &; restore {D} --from daily"),
    (MANAGERS | OWNER, f"undo {{D}} --user {ANN} --since 0s; snapshot create {{D}} own !"),
    (MANAGERS | OWNER, "snapshot rename {D} own mine !; snapshot delete {D} mine !"),
    (MANAGERS, "snapshot delete {D} daily !; snapshot schedule {D} --every 1d --keep 7d !"),
    (MANAGERS, "quota set {D} --size 2GiB !; quota remove {D} !; trash off {D} !; trash on {D} !"),
    (MANAGERS, "changes off {D} !; changes on {D} !"),
    (WATCHERS, "status; health; top --once; events; servers; clients; web --port 0 &; monitor --notify /bin/true &"),
    (ADMINS, "df {D}; why {D}; stat {D}; leases; locks; fsck {D}; scrub {D} --accept-old !; placement check; safe-to-stop 1 ?"),
    (ADMINS, "maintenance 1 --for 1m !; maintenance 1 --end !; rack 1 r !; class 1 c !; remove 1 ?; drain none ?"),
    (ADMINS, "undrain 1 !; replicas set 1 {D} !; replicas show; policy set {D} --copies 1 !; policy show"),
    (ADMINS, "policy apply {D} ?; policy pause !; policy resume !; rebalance status; rebalance plan; rebalance stop !"),
    (ADMINS, "rebalance start !; rebalance set --rate 10MB !; mode read-only !; mode normal !; mirror {S} shoal:/mirror"),
    (ADMINS, "meta backup {T}/backup; meta check; meta unknown; meta standby status; meta switch-to none ?"),
    (ADMINS, "meta standby remove none ?; meta standby readdress {META} ?; meta standby force none ?"),
    (ADMINS, "meta standby disable ?; key client one !; key list; key revoke one !; key add !; key use !; key drop ?"),
    (ADMINS, "evict mount:{MOUNT} !; meta standby enable ?"),
]
# These commands act on local files and mounts, so local permissions govern them. Only their --help is run here; other
# tests run the commands.
LOCAL = (
    "dev start; dev status; dev stop; dev add-chunkserver; dev wipe; mount; umount; cache warm; cache show; cache drop; "
    "bench; meta restore; meta repair; meta init; meta adopt; meta set-aside; setup; key create; key install; version"
)
ROWS.append((ALL, LOCAL.replace(";", " --help;")))
LINES = [(allowed, line) for allowed, lines in ROWS for line in lines.split("; ")]
REFUSAL = re.compile("ACCESS_DENIED|NOT_PERMITTED|READ_ONLY|no cluster is configured|Permission denied|only for monitoring")


@pytest.fixture(scope="module")  # type: ignore[untyped-decorator]
def machine() -> Iterator[SharedMachine]:
    with SharedMachine() as made:
        (made.top / "tmp").mkdir()
        (made.top / "tmp").chmod(0o1777)
        yield made


def test_every_command_has_a_row(machine: SharedMachine) -> None:
    commands = re.findall(r"^  ([a-z][a-z-]*(?: [a-z][a-z-]*)*)", machine.run("help", "all"), re.M)
    assert len(commands) > 100
    assert [one for one in commands if not any(f"{line} ".startswith(f"{one} ") for _, line in LINES)] == []


def newest_author(machine: SharedMachine) -> tuple[int, dict[str, str]]:
    return max((one["number"], one["by"]) for one in machine.ask("events")["events"] if "by" in one)


@pytest.mark.parametrize("who", [*KEYS, "ann", "bob", "cluster"])  # type: ignore[untyped-decorator]
def test_rights(machine: SharedMachine, who: str) -> None:
    (machine.at / who).mkdir()
    key = machine.make_key(who, *KEYS[who]) if who in KEYS else ""
    home, user = machine.make_home(f"{who}/home"), {"bob": BOB, "cluster": 0, "squashed-root": 0}.get(who, ANN)
    remote = "shoal:/home" if "--root" in KEYS.get(who, []) else f"shoal:/{who}/home"
    config = f"SHOAL_CONFIG={machine.folder}/shoal.conf" if who == "cluster" else ""
    places = {"S": remote, "D": home if who in ("ann", "bob") else remote, "T": machine.top / "tmp", "MOUNT": machine.at}
    places["META"] = machine.setting("metaserver", "listen")
    wrong = []
    for allowed, line in LINES:
        recorded = line.endswith("!") and who == "cluster"
        before = newest_author(machine)[0] if recorded else 0
        form = "" if line.startswith(("cat", "tail")) else "--json"
        limit = f"timeout {2 if line.endswith('&') and who in allowed else 100}"
        done = machine.shell(user, f"{config} {limit} shoal {line.rstrip('!?&').format(**places)} {form}", key)
        assert who not in OUTSIDERS or not line.startswith("trash list") or "gone" not in done.stdout
        refused = done.returncode != 0 and REFUSAL.search(done.stdout)
        if who in allowed:
            right = done.returncode == (124 if line.endswith("&") else 0) or (line.endswith("?") and "unknown flag" not in done.stdout and not refused)
        else:  # must be refused, or miss what an earlier refused command would have created
            right = bool(refused) or ("NOT_FOUND" in done.stdout and bool(re.search(r"own |mine|/g$|/f2 ", line)))
        if not right:
            wrong.append(f"{line}: {done.returncode} {' '.join(done.stdout.split())[:300]}")
        elif recorded:
            number, by = newest_author(machine)
            assert number > before and by["user"] == "root" and socket.gethostname() in by["host"], line
    assert not wrong, json.dumps(wrong, indent=1)
