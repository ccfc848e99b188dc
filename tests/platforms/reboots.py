#!/usr/bin/env python3
"""Reboots emulated machines on which Shoal is installed as the manual says: reboots.py WORK PROGRAMS [MACHINE...]

WORK is the folder that boot.sh has prepared. PROGRAMS has the servers that run
outside of the `client` machine. Each MACHINE is `client`, `server` or `upgraded`; by default all three run.
"""

import contextlib
import hashlib
import pathlib
import re
import shutil
import subprocess
import sys
from collections.abc import Callable

from guest import Guest, make_link, step, typed
from support.wait import await_that

SERVICE = """[Unit]
{order}
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'echo started >> {file}'
ExecStop=sh -c 'sleep 5; echo stopped >> {file}'
[Install]
WantedBy=multi-user.target
"""


def slow(device: str) -> str:
    return f"tc qdisc add dev {device} root tbf rate 10mbit burst 128k latency 200ms"


def prepare(guest: Guest, packages: pathlib.Path) -> str:
    """Boots the guest, copies the packages to it, and writes 29 MB to /root/data. Returns that file's SHA-256."""
    guest.boot()
    guest.receive(packages)
    guest.write("/etc/apt/apt.conf.d/yes", 'APT::Get::Assume-Yes "true";')
    return guest.run("head -c 29000000 /dev/urandom > data; sync; sha256sum < data").split()[0]


def expect_orderly(console: str) -> None:
    trouble = re.findall(r"^.*(?:FAILED|ordering cycle|I/O error|Timed out).*$", console, re.MULTILINE)
    assert not trouble, "\n".join(trouble)


def start_service(guest: Guest, name: str, order: str, file: str) -> None:
    guest.write(f"/etc/systemd/system/{name}.service", SERVICE.format(order=order, file=file))
    guest.run(f"systemctl start {name}")


def expect_files(guest: Guest, digest: str, *names: str) -> None:
    for name in names:
        assert guest.run(f"sha256sum < /mnt/shoal/{name}").split()[0] == digest, f"{name} is not whole"


def check_control_groups(guest: Guest) -> None:
    step("a mount outlives the service and the login that made it")
    guest.run("umount /mnt/shoal; mkdir -p /mnt/job /mnt/hand")
    guest.run("systemd-run --unit job -p Type=oneshot -r shoal mount /mnt/job; mount /mnt/shoal")
    guest.run("test $(stat -c %d /mnt/job) = $(stat -c %d /mnt/shoal); systemctl stop job; touch /mnt/shoal/alive")
    guest.run("umount /mnt/job; shoal mount -o nosharecache /mnt/hand")
    session = guest.run("echo $XDG_SESSION_ID").strip()
    guest.log_out()
    guest.run(f"loginctl terminate-session {session} || true; touch /mnt/hand/alive")

    step("a service that supervises a mount keeps it")
    guest.run("systemd-run --unit forks -p Type=forking shoal mount -o nosharecache /mnt/job; touch /mnt/job/alive")
    guest.run("systemctl stop forks; ! mountpoint -q /mnt/job || exit 1; touch /mnt/shoal/alive")

    step("one that would stay active without it does not")
    guest.run("systemd-run --unit stays -p Type=forking -r shoal mount /mnt/job; systemctl stop stays; umount /mnt/job")

    step("a pid file is free when shoal umount returns")
    again = "shoal mount -o nosharecache,pid_file=/run/job.pid /mnt/job; shoal umount /mnt/job; test ! -e /run/job.pid"
    guest.run(f"for i in 1 2 3; do {again}; done")


def check_gateway(guest: Guest) -> None:
    step("the S3 gateway after a restore")
    secret = re.findall(r"\b[A-Z0-9]{40}\b", guest.run(typed("use/s3.md", "the gateway's machine")))[0]
    request = f"curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 -u alice:{secret} -H x-amz-content-sha256:UNSIGNED-PAYLOAD"
    guest.run(f"{request} -X PUT http://127.0.0.1:7070/kept; mkdir /backup; shoal meta backup /backup/shoal")
    guest.run("\n".join(typed("admin/backup.md", "the metaserver's machine").splitlines()[:3]))
    restarted = "test $(systemctl show -P NRestarts shoal-s3) -gt 0"
    await_that("the gateway restarts", lambda: guest.succeeds(restarted), 120)
    await_that("it serves", lambda: guest.succeeds(f"{request} http://127.0.0.1:7070/ | grep kept"), 120)


def try_server(guest: Guest, work: pathlib.Path, _programs: pathlib.Path) -> None:
    digest = prepare(guest, work / "new")
    guest.run(typed("start/install.md", "the only machine"))
    step("updatedb stays out, and a user is sent to a client key")
    guest.run("touch /mnt/shoal/unlisted; updatedb; ! plocate unlisted")
    refusal = guest.run("runuser -u alice -- shoal ls shoal:/ || true")
    assert "shoal key client" in refusal and "chown" not in refusal, refusal
    check_control_groups(guest)

    step("a reboot with buffered writes, and with services that write as they stop")
    start_service(guest, "needs-fstab", "RequiresMountsFor=/mnt/shoal", "/mnt/shoal/fstab.log")
    guest.run("for at in /mnt/{shoal,hand}; do mkdir -p $at/inside; mount -t tmpfs inside $at/inside; done")
    start_service(guest, "needs-hand", "RequiresMountsFor=/mnt/hand", "/mnt/hand/hand.log")
    guest.run("""systemd-run --unit unordered sh -c 'exec >> /mnt/hand/unordered.log; echo started
        trap "sleep 3; echo stopped; exit" TERM; while :; do sleep 1; done'""")
    guest.write("/etc/systemd/system/shoal-metaserver.service.d/slow.conf", "[Service]\nExecStartPre=sleep 110\n")
    expect_orderly(guest.shut_down(f"{slow('lo')}; cp data /mnt/shoal/one; cp data /mnt/hand/two; reboot"))

    step("a boot that is slower than systemd's patience")
    guest.boot()
    await_that("it is mounted", lambda: guest.succeeds("mountpoint -q /mnt/shoal"), 300)
    guest.run("journalctl -b -u mnt-shoal.mount | grep 'timed out'")
    guest.run("rm -r /etc/systemd/system/shoal-metaserver.service.d")
    expect_files(guest, digest, "one", "two")
    for name in ("fstab", "hand", "unordered"):
        assert guest.run(f"cat /mnt/shoal/{name}.log") == "started\nstopped\n", name

    step("sync, and a power cut")
    guest.run("cp data /mnt/shoal/three; sync")
    guest.cut_power()
    guest.boot()
    expect_files(guest, digest, "three")
    if list((work / "new").glob("shoal-s3_*")):
        check_gateway(guest)


def try_upgraded(guest: Guest, work: pathlib.Path, _programs: pathlib.Path) -> None:
    digest = prepare(guest, work / "new")
    guest.run(typed("start/install.md", "the only machine"))
    guest.run("mkdir /mnt/hand; shoal mount -o nosharecache /mnt/hand; echo old > /mnt/hand/old")
    step("an upgrade under running mounts, then a reboot")
    said = guest.run("apt install --reinstall ./shoal-*.deb")
    assert said.count("now runs version") == 2, said
    start_service(guest, "needs-fstab", "RequiresMountsFor=/mnt/shoal", "/mnt/shoal/fstab.log")
    guest.run("mkdir /mnt/more; mount -t fuse.shoal 127.0.0.1:/ /mnt/more")
    guest.run("test $(stat -c %d /mnt/more) = $(stat -c %d /mnt/shoal)")
    expect_orderly(guest.shut_down(f"{slow('lo')}; cp data /mnt/shoal/one; sync; cp data /mnt/hand/two; reboot"))
    guest.boot()
    expect_files(guest, digest, "one", "two")
    assert guest.run("cat /mnt/shoal/old /mnt/shoal/fstab.log") == "old\nstarted\nstopped\n"


class Servers(contextlib.ExitStack):
    """A metaserver and a chunkserver that run outside of the emulated machine, which reaches them at 10.0.0.1."""

    def __init__(self, programs: pathlib.Path, folder: pathlib.Path) -> None:
        super().__init__()
        shutil.rmtree(folder, ignore_errors=True)
        (folder / "chunkserver").mkdir(parents=True)
        self._programs, self._folder, self.key = programs, folder, folder / "cluster.key"
        create = [str(programs / "shoal"), "key", "create", str(self.key), "--meta", "10.0.0.1"]
        subprocess.run(create, check=True, stdout=subprocess.DEVNULL)

    def start(self) -> None:
        for server, *flags in (("metaserver", "--replicas=1", f"--mark-dir={self._folder}"), ("chunkserver",)):
            flags += [f"--data={self._folder}/{server}", f"--key={self.key}", f"--log-file={self._folder}/{server}.log"]
            process = self.enter_context(subprocess.Popen([self._programs / f"shoal-{server}", *flags]))
            self.callback(process.terminate)
        await_that("all is well", lambda: self.shoal("status").returncode == 0)

    def shoal(self, *words: str) -> subprocess.CompletedProcess[bytes]:
        return subprocess.run([self._programs / "shoal", *words, "--key", self.key], capture_output=True)

    def expect_files(self, digest: str, *names: str) -> None:
        for name in names:
            stored = self.shoal("cat", f"shoal:/{name}").stdout
            assert hashlib.sha256(stored).hexdigest() == digest, f"{name} is not whole"


def try_client(guest: Guest, work: pathlib.Path, programs: pathlib.Path) -> None:
    digest = prepare(guest, work / "new")
    with Servers(programs, work / "cluster") as servers:
        servers.start()
        guest.write("/root/m1.key", servers.key.read_text())
        guest.run("ssh() { cat /root/m1.key; }\n" + typed("start/install.md", "a client"))
        step("sync over a slow link, and a power cut")
        guest.run(f"sync; {slow('eth0')}; cp data /mnt/shoal/one; sync")
        guest.cut_power()
        servers.expect_files(digest, "one")

        step("the example unit, a directory with nofail, and an automount with a client key")
        guest.boot()
        guest.write("/root/client.key", servers.shoal("key", "client", "guest").stdout.decode())
        guest.run(r"""chmod 600 client.key; mkdir /mnt/shoal/part; umount /mnt/shoal; sed -i /fuse.shoal/d /etc/fstab
            example=/usr/share/doc/shoal-client/examples/mnt-shoal.mount
            sed s/127.0.0.1/10.0.0.1/ $example > /etc/systemd/system/mnt-shoal.mount
            echo '10.0.0.1:/part /mnt/part fuse.shoal _netdev,nofail,x-systemd.mount-timeout=infinity' >> /etc/fstab
            echo '10.0.0.1:/ /mnt/auto fuse.shoal _netdev,x-systemd.automount,nosharecache,key=/root/client.key' >> /etc/fstab
            systemctl daemon-reload; systemctl enable --now mnt-shoal.mount
            systemctl start mnt-part.mount mnt-auto.automount""")
        copies = "cp data /mnt/shoal/two; cp data /mnt/part/three; head -c 5M data > /mnt/auto/four"
        expect_orderly(guest.shut_down(f"{slow('eth0')}; {copies}; poweroff"))
        servers.expect_files(digest, "two", "part/three")
        assert len(servers.shoal("cat", "shoal:/four").stdout) == 5 << 20

        step("a flush that fails shows in the exit status, and after the next boot")
        guest.boot()
        await_that("it is mounted", lambda: guest.succeeds("mountpoint -q /mnt/part"))
        guest.run("umount /mnt/part; exec 3> /mnt/shoal/lost; echo first >&3; sync")
        guest.run(f"{slow('eth0')}; cp data /mnt/shoal/lost")
        servers.close()
        said = guest.run("umount /mnt/shoal || echo exit $?")
        assert "exit 32" in said and "has lost data" in said, said
        guest.shut_down("reboot")
        servers.start()
        guest.boot()
        assert "/mnt/shoal ended without storing" in guest.run("shoal status || true")
        guest.run("journalctl -b -1 -p err | grep 'could not be written'")


def main() -> None:
    work, programs = map(pathlib.Path, sys.argv[1:3])
    machines: dict[str, Callable[[Guest, pathlib.Path, pathlib.Path], None]] = {
        "client": try_client,
        "server": try_server,
        "upgraded": try_upgraded,
    }
    make_link()
    chosen = sys.argv[3:] or list(machines)
    for name in chosen:
        step(f"the machine '{name}'")
        guest = Guest(work, name)
        try:
            machines[name](guest, work, programs)
        except AssertionError:
            with contextlib.suppress(AssertionError):
                print(guest.run("journalctl -n 60; tail -n 20 /var/log/shoal/*.log"))
            raise
        finally:
            guest.cut_power()
    print(f"reboots lose nothing on: {' '.join(chosen)}")


if __name__ == "__main__":
    main()
