#!/usr/bin/env -S PYTHONPATH=tests python3
"""Runs the commands of docs/admin/RECIPE.md on one machine that has a whole cluster: recipes.py BIN RECIPE

RECIPE is compression, encryption or samba. The servers run under their packaged units, and disks are loop devices.
"""
import contextlib
import json
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

from cluster import DOCS, blocks, step
from hosts import SPACE, Host, Network, inside_namespaces
from support.wait import await_that

MIB = 1 << 20
SECRET = "These words stand in a file."
# Shell functions that let the manual's commands run unattended: apt only checks that the packages are installed, and
# passwords are piped in.
TYPIST = """set -e
apt() { shift; dpkg -s "$@" > /dev/null; }
smbpasswd() { printf 'secret\\nsecret\\n' | command smbpasswd -s "$@"; }
gocryptfs() { echo secret | command gocryptfs -scryptn 10 -nosyslog "$@" > /tmp/gocryptfs.log 2>&1; }
"""


def install(programs: pathlib.Path) -> Host:
    """Sets a machine up as the packages would, starts a cluster on it, and mounts that at /mnt/shoal."""
    host = Network().add("m1", "10.0.0.1")
    host.share(programs, "/usr/local/sbin")
    host.share(DOCS.parent / "tools/packaging/systemd", "/run/units")
    host.run("""set -e
        rm -rf /etc/shoal /var/lib/shoal /etc/fscrypt.conf /.fscrypt
        systemd-sysusers /run/units/sysusers.conf
        install -d -o shoal /var/lib/shoal-marks
        mkdir -p /etc/shoal /mnt/shoal
        for server in metaserver chunkserver; do
            sed 's/@[A-Z]*@//' /run/units/shoal-$server.service* > /usr/lib/systemd/system/shoal-$server.service
            echo "data = /var/lib/shoal/$server" > /etc/shoal/$server.conf
        done
        echo 'replicas = 1' >> /etc/shoal/metaserver.conf
        shoal key create
        systemctl start shoal-metaserver shoal-chunkserver
        shoal mount /mnt/shoal --log-file /var/log/shoal-mount.log""")
    await_that("all is well", lambda: host.succeeds("shoal status"))
    return host


def paste(host: Host, page: str, machines: str, instead: dict[str, str] | None = None) -> None:
    (commands,) = blocks(f"admin/{page}.md", machines)
    for word, other in (instead or {}).items():
        commands = commands.replace(word, other)
    host.run(TYPIST + commands)


@contextlib.contextmanager
def new_disk(name: str, size: int) -> Iterator[str]:
    """Yields a loop device on the new file SPACE/`name`. After the block, the device lasts only while it is mounted."""
    with open(SPACE / name, "wb") as image:
        image.truncate(size)
    device = subprocess.check_output(["losetup", "--find", "--show", SPACE / name], text=True).strip()
    with open(device, "rb"):
        subprocess.run(["losetup", "--detach", device], check=True)  # takes effect after the last close
        yield device


def ask(host: Host, command: str) -> Any:
    return json.loads(host.run(f"shoal {command} --json"))


def log(host: Host, server: str) -> str:
    return host.run(f"cat /var/log/shoal-{server}.log")


def quoted_message(page: str, word: str) -> str:
    """Returns the line that contains `word` and forms a code block by itself in docs/admin/`page`.md."""
    return str(re.findall(rf"^```\n(.*{word}.*)\n```$", (DOCS / f"admin/{page}.md").read_text(), re.MULTILINE)[0])


def compression(host: Host) -> None:
    def used() -> int:
        return int(host.run("sync -f /disk1; df -B1 --output=used /disk1").split()[-1])

    def is_compressed(name: str) -> bool:
        before = used()
        host.run(f"yes {SECRET} | dd of=/mnt/shoal/{name} bs=4M count=8 iflag=fullblock conv=fsync")
        return used() - before < 8 * MIB

    def restart(change: str) -> str:
        """Stops the chunkserver, runs the shell command `change`, starts the server, and returns its new log."""
        host.run(f"set -e; systemctl stop shoal-chunkserver; : > /var/log/shoal-chunkserver.log; {change}")
        host.run("systemctl start shoal-chunkserver")
        return log(host, "chunkserver")

    with new_disk("sdb", 512 * MIB) as device:
        paste(host, "compression", "the chunkserver's machine", {"/dev/sdb": device})
    notice = quoted_message("compression", "is compressed")
    assert notice in log(host, "chunkserver")
    restart("sed -i /var.lib/d /etc/shoal/chunkserver.conf")
    assert is_compressed("text")

    step("space is counted as df counts it")

    def counts_compressed() -> bool:
        status, (server,) = ask(host, "status"), ask(host, "servers")["servers"]
        figures = [one[field] for one in (status, server) for field in ("used_bytes", "filled_bytes")]
        figures.append(ask(host, "df")["used_bytes"])
        return status["file_bytes"] == 32 * MIB and all(0 < figure < 16 * MIB for figure in figures)

    await_that("the reports count compressed bytes", counts_compressed)

    step("what prevents it")
    assert "because buffered-io is false" in restart("echo 'buffered-io = false' >> /etc/shoal/chunkserver.conf")
    host.run("sed -i /buffered-io/d /etc/shoal/chunkserver.conf")
    assert "attribute C" in restart("chattr +C /disk1/shoal/chunks/*")
    assert "compress" not in restart("chattr -C /disk1/shoal/chunks/*; mount -o remount,compress=no /disk1")
    assert "subdirectories lack" in restart("btrfs property set /disk1/shoal compression zstd")

    step("a property in place of the mount option")
    assert notice in restart("mv /disk1/shoal /disk1/old; install -d -o shoal /disk1/shoal;"
                             "btrfs property set /disk1/shoal compression zstd; cp -a /disk1/old/. /disk1/shoal")
    assert is_compressed("more")


def encryption(host: Host) -> None:
    disks = {"metaserver": "disk2", "chunkserver": "disk1"}
    text = f"yes {SECRET} | head -c 100K"  # too large for a pack, so each replica is a new file on the disk
    write = f"{text} > /mnt/shoal/$name && sync /mnt/shoal/$name"
    host.run(f"name=private-before; {write}; mkdir -p /media/key")
    paste(host, "encryption", "each machine, once", {"setup": "setup --time=1ms"})
    for server, disk in disks.items():
        with new_disk(disk, 256 * MIB) as device:
            for machines in "for each disk", "for each server", "one after the other":
                paste(host, "encryption", f"each machine, {machines}",
                      {"/dev/sdb": device, "disk1": disk, "chunkserver": server})
        assert "policy_version:2" in host.run(f"fscrypt status /{disk}/shoal")
    host.run(f"name=private-after; {write}; rm -r /var/lib/shoal/*")

    step("without the key")
    host.run("shoal umount /mnt/shoal && systemctl stop shoal-chunkserver shoal-metaserver && mv /media/key /media/away")
    # Give the chunkserver a second, usable directory: one locked directory must still keep it from starting. Further
    # down, a path below a locked directory must be reported as locked, not as missing.
    host.run("install -d -o shoal /var/lib/shoal/spare")
    host.run("echo 'data = /var/lib/shoal/spare' >> /etc/shoal/chunkserver.conf")
    refusal = quoted_message("encryption", "and locked")
    for server, disk in disks.items():
        host.run(f"fscrypt lock /{disk}/shoal && sync -f /{disk}")
        host.run(f"fsfreeze --freeze /{disk}")  # tar fails if the kernel writes to the image meanwhile
        try:
            raw = subprocess.check_output(["tar", "--sparse", "-cf", "-", disk], cwd=SPACE)
        finally:
            host.run(f"fsfreeze --unfreeze /{disk}")
        assert b"lost+found" in raw and SECRET.encode() not in raw and b"private-" not in raw
        assert refusal.replace("disk1", disk) in host.run(f"! systemctl start shoal-{server} 2>&1")
    host.run("sed -i /spare/d /etc/shoal/chunkserver.conf")
    for command in "shoal-metaserver --data {}/below", "shoal meta check --dir {}", "shoal meta init --dir {}":
        assert "fscrypt unlock /disk2/shoal --key" in host.run(f"! {command.format('/disk2/shoal')} 2>&1")

    step("unlocked beside a mount that does not answer")
    host.run("""set -e
        mv /media/away /media/key
        exec 3<> /dev/fuse
        mount -i -t fuse -o subtype=shoal,fd=3,rootmode=40000,user_id=0,group_id=0 silent /mnt/shoal
        systemctl start shoal-metaserver shoal-chunkserver 3<&-
        umount -cli /mnt/shoal""")
    host.run("shoal mount /mnt/shoal --log-file /var/log/shoal-mount.log")

    step("locked under a writer")
    writer = host.start(f"until test -e enough; do name=$((++n)); {write} || exit; sleep 0.05; done")
    for server, disk in disks.items():
        written = host.run("ls /mnt/shoal")
        await_that("the writer goes on", lambda: host.run("ls /mnt/shoal") != written)  # noqa: B023
        host.run(f"fscrypt lock /{disk}/shoal || true")  # fails because files are still open
        host.run(f"while test -e /proc/$(cat /run/shoal-{server}.pid)/exe; do sleep 0.05; done")
        assert f"/{disk}/shoal was locked" in log(host, server).splitlines()[-1], log(host, server)
        host.run(f"systemctl start shoal-{server}")
    host.run("touch enough")
    assert writer.wait(60) == 0, writer.communicate()[0]
    await_that("all is well", lambda: host.succeeds("shoal status"))
    host.run(f"set -e; for name in $(ls /mnt/shoal); do cmp <(shoal cat shoal:/$name) <({text}); done")
    host.run("shoal fsck && shoal scrub && shoal meta check")
    for server in disks:
        assert not re.search("has failed|damaged|missing", log(host, server)), log(host, server)

    step("gocryptfs")
    paste(host, "encryption", "a client")
    host.run(f"echo {SECRET} > /mnt/vault/private && grep -q words /mnt/vault/private")
    assert "private" not in host.run("ls /mnt/shoal/vault") and not host.succeeds("grep -r words /mnt/shoal/vault")


def samba(host: Host) -> None:
    def smb(commands: str) -> str:
        return host.run(f"TZ=UTC smbclient //127.0.0.1/projects -U ann%secret -c '{commands}' || true")

    host.run("useradd ann; cp /usr/share/samba/smb.conf /etc/samba")
    host.run("ln -sf /usr/share/zoneinfo/Asia/Tokyo /etc/localtime")  # not UTC, which snapshot names use
    paste(host, "samba", "the Samba server")
    host.run("mkdir /mnt/other && shoal mount -o nosharecache /mnt/other --log-file /var/log/shoal-other.log")
    host.run("head -c 3M /dev/urandom > large; echo first > first; echo stream > stream")
    smb("mkdir Plans; put large Plans/Large; put first Plans/notes; put stream Plans/notes:extra")
    assert host.run("cd /mnt/other/projects/Plans && cmp Large ~/large && stat -c %U notes") == "ann\n"
    smb("get PLANS/large large.back; get Plans/notes:extra stream.back")
    host.run("cmp large large.back && cmp stream stream.back")

    step("previous versions")
    host.run("shoal snapshot schedule /mnt/shoal/projects --every 1s --keep 1h --force")
    await_that("a snapshot has it", lambda: host.succeeds("grep -q first /mnt/shoal/projects/.snapshots/*/Plans/notes"))
    host.run("shoal snapshot schedule /mnt/shoal/projects --off && shoal snapshot create /mnt/shoal/projects mine")
    host.run("echo second > /mnt/other/projects/Plans/notes")
    newest = max(host.run("cd /mnt/shoal/projects/.snapshots; ls -d auto-*").split())
    token = "@GMT-{}.{}.{}-{}.{}.{}".format(*re.findall(r"(\d{4})(..)(..)-(..)(..)(..)", newest)[0])
    assert token in smb("allinfo Plans/notes")
    smb(f"get {token}/Plans/notes old; get Plans/notes new")
    assert host.run("cat old new") == "first\nsecond\n"

    step("locks and quotas")
    holder = host.start("python3 -c 'import fcntl, signal; fcntl.lockf(3, fcntl.LOCK_EX); print(flush=True);"
                        "signal.pause()' 3<> /mnt/other/projects/Plans/notes")
    assert holder.stdout and holder.stdout.readline() == "\n"
    assert "NT_STATUS_FILE_LOCK_CONFLICT" in smb("get Plans/notes locked")
    host.run("shoal quota set /mnt/shoal/projects --size 4M")
    assert "NT_STATUS_DISK_FULL" in smb("put large second")


def main() -> None:
    programs, recipe = pathlib.Path(sys.argv[1]).resolve(), sys.argv[2]
    if recipe == "compression" and "btrfs" not in pathlib.Path("/proc/filesystems").read_text():
        print("this kernel has no btrfs")
        sys.exit(77)
    if recipe == "encryption" and not pathlib.Path("/sys/fs/ext4/features/encryption").exists():
        print("this kernel has no fscrypt")
        sys.exit(77)
    host = install(programs)
    step("the page's commands")
    try:
        {"compression": compression, "encryption": encryption, "samba": samba}[recipe](host)
    except BaseException:
        print(host.run("tail -n 20 /var/log/shoal-*.log"))
        raise
    step("done")


if __name__ == "__main__":
    inside_namespaces()
    main()
