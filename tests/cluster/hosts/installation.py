#!/usr/bin/env -S PYTHONPATH=tests python3
"""Tests that a cluster made by `shoal setup` survives the loss of any machine: installation.py PACKAGES [--systemd]

Runs the manual's commands for installation, notifications and a restore, and those of docs/admin/site.md. PACKAGES is
the folder with the Debian packages, or a build directory. With --systemd, each machine boots a real systemd.
"""
import json
import pathlib
import re
import shutil
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from cluster import await_well, blocks, packages_of, step
from hosts import Host, Network, inside_namespaces
from junit import reported
from support.wait import await_that
from systemd_host import SystemdHost

FIRST, FURTHER, CLIENT = (blocks("start/install.md", on)[0] for on in ("the first server", "each further server", "each client"))
WEBHOOK = """import http.server as h
class Hook(h.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])).decode(), file=open("hook", "a"), flush=True)
        self.send_response(400 if "refuses" in self.path else 200)
        self.end_headers()
        self.wfile.write(b"Unknown Webhook" * ("refuses" in self.path) + b"Message delivery failed" * ("drops" in self.path))
server = h.HTTPServer(("127.0.0.1", 80), Hook)
open("hook", "w")
server.serve_forever()
"""


def paste(host: Host, lines: str) -> str:
    """Runs commands from the manual on `host`. `apt install` is replaced by `dpkg -i`, so dependencies such as
    etcd-server must be installed already."""
    return host.run('set -e; apt() { shift; dpkg -i ${@%etcd-server} > /dev/null; }\n' + lines, 180)


def refused(host: Host, command: str, why: str) -> None:
    look = "find /etc/shoal /etc/fstab /disk1 -maxdepth 1 -not -name '*.metaservers' -printf '%p %u\n'; cat /etc/shoal/*.conf"
    before = host.run(look)
    said = host.run(f"! ({command})")
    assert why in said and host.run(look) == before, said


class Room:
    def __init__(self, packages: pathlib.Path, kind: type[Host]) -> None:
        self.network, self.kind = Network(), kind
        self.packages = packages_of(packages)
        self.servers = [self.blank(f"m{n}", f"10.0.0.{n}") for n in (1, 2, 3)]
        self.client = self.blank("laptop", "10.0.0.4")

    def blank(self, name: str, address: str) -> Host:
        host = self.network.add(name, address, self.kind)
        (host.root / "disk1").mkdir()
        for package in self.packages:
            shutil.copy(package, host.root / "root")
        return host

    def go_through(self, *parts: Callable[[], None]) -> None:
        """Runs the parts of a test in order. If one fails, prints the logs of the running machines."""
        try:
            for part in parts:
                step(part.__name__.replace("_", " "))
                part()
        except Exception:
            for host in self.network.hosts.values():
                if host.anchor.poll() is None:
                    print(f"--- {host.name}", host.run("tail -n 12 /var/log/shoal-*server.log || journalctl -n 20; true"))
            raise
        step("done")

    def expect_files(self) -> None:
        """Remounts the cluster on the client, and checks that /home in it equals the local reference copy, /mnt/nfs."""
        self.client.run("shoal umount --force /mnt/shoal; mount /mnt/shoal && diff -r /mnt/nfs /mnt/shoal/home")

    def await_message(self, host: Host, file: str, text: str) -> None:
        await_that(f"{file} has '{text}'", lambda: text in (host.root / "root" / file).read_text(), 60)

    def install(self) -> None:
        m1, m2, m3 = self.servers
        typed = [(m1, FIRST), (m2, FURTHER), (m3, FURTHER), (self.client, CLIENT)]
        notify = blocks("start/install.md", "two of the servers")[0]
        assert sum(len(lines.splitlines()) for lines in [*dict(typed).values(), notify, notify, "shoal health"]) <= 12
        for host, lines in typed:
            print(said := paste(host, lines))
            assert ("on the system disk" in said) == (host in self.servers)
            assert ("any one may fail" in m1.run("shoal meta standby status")) == (host not in (m1, m2))
        await_well(m1)
        print(m1.run("shoal status"))
        assert not self.client.succeeds(f"grep -r {m1.run('head -c 64 /etc/shoal/cluster.key')} /etc/shoal")
        for host, lines in typed:
            before = host.run(files := "cat /etc/shoal/*.conf /etc/shoal/*.key /etc/fstab")
            paste(host, lines.splitlines()[1])
            assert host.run(files) == before

    def make_mistakes(self) -> None:
        host, key = self.blank("m4", "10.0.0.5"), "ssh m1 cat /etc/shoal/cluster.key |"
        paste(host, FIRST.splitlines()[0])
        refused(host, "false | shoal setup /disk1/shoal", "no key came")
        refused(host, "shoal setup --new 10.0.0.1 /disk1/shoal", "not an address of this machine")
        refused(host, "echo 127.0.1.1 debian >> /etc/hosts; shoal setup --new debian /disk1/shoal", "loopback")
        refused(host, f"mkdir old; touch old/identity; {key} shoal setup old", "chown -R")
        refused(host, f"{key} shoal setup /disk2/shoal", "mount its disk")
        refused(host, f"{key} shoal setup /root", "has other files")
        refused(host, f"{key} shoal setup /dev/null", "not a directory")
        refused(host, f"{key} shoal setup /disk1 /disk1/shoal", "can't use both")
        refused(host, f"{key} shoal setup --mount /mnt/shoal", "only servers should have")
        refused(host, "ssh laptop cat /etc/shoal/cluster.key | shoal setup /disk1/shoal", "a client key")
        refused(host, f"{key} unshare --uts sh -c 'hostname m2; shoal setup /disk1/shoal'", "a name of its own")
        refused(host, f"{key} shoal setup --dry-run /disk1/shoal && false", "add 'data = /disk1/shoal'")
        refused(self.servers[1], "shoal setup --new 10.0.0.2", "did not begin here")
        refused(self.servers[1], "shoal key create other && shoal setup < other", "another cluster")
        host.run(f"mkdir broken; ln -s /bin/false broken/systemctl; ! {key} PATH=broken:$PATH shoal setup '/disk1/a #b'")
        assert "shoal-metaserver" not in host.run(f"{key} shoal setup '/disk1/a #b'")
        refused(host, "shoal meta restore --from-cluster", "the metadata is not lost")
        host.run("systemctl stop shoal-chunkserver && shoal remove m4")
        host.destroy()

    def move_in(self) -> None:
        self.client.run("cp -a /usr/include/linux/netfilter /mnt/nfs; cd /mnt/nfs; head -c 3M /dev/urandom > big; ln big link")
        copy, verify = blocks("admin/site.md", "the machine that copies")
        paste(self.client, f"{copy}\nrm -r /mnt/nfs/ipset; chown 1234 /mnt/nfs/big\n{copy}\n{verify} > differences")
        assert self.client.run("cat differences") == ""

    def use_a_silent_name_server(self) -> None:
        """Host names must work even if the first DNS server never answers. /etc/hosts stands in for the second one."""
        before = self.client.run("cat /etc/nsswitch.conf")
        self.client.run("rm -f /etc/resolv.conf; printf 'nameserver 127.0.0.1\noptions attempts:1\n' > /etc/resolv.conf")
        self.client.run("python3 -c 'import os, socket, time; s = socket.socket(type=socket.SOCK_DGRAM);"
                        "s.bind((\"127.0.0.1\", 53)); os.fork() or time.sleep(600)' &> /dev/null")
        self.client.write("/etc/nsswitch.conf", "hosts: dns files\n")
        self.client.run("mkdir named; shoal mount -o nosharecache m1 named & shoal ls --meta m1 shoal:/home && wait $!"
                        " && ls named/home && shoal umount named")
        self.client.write("/etc/nsswitch.conf", before)

    def lose(self, number: int) -> None:
        lost, other = self.servers[number], self.servers[number - 1]
        lost.destroy()
        self.expect_files()
        self.client.run(f"date | tee /mnt/nfs/{lost.name} > /mnt/shoal/home/{lost.name} && shoal sync /mnt/shoal")
        await_that("its loss is known", lambda: re.search("is down.*CHUNKS_SHORT", other.run("shoal status; true"), re.S), 60)
        print(said := other.run("! shoal status && ! shoal health"))
        assert said.count("warning") == 2 and not re.search(r"elsewhere in|starts in|dead .*0 B", said)
        for code in "SERVER_AWAY", "FEW_SERVERS", "CHUNKS_SHORT", "METASERVER_AWAY", "NO_TAKE_OVER":
            assert f'"{code}"' in other.run("! shoal status --json") and not other.succeeds(f"shoal health {code}")
        new = self.servers[number] = self.blank(lost.name, lost.address)
        new.run(re.findall(r"shoal remove \d+", paste(new, FURTHER.replace("m1", other.name)))[0])
        await_well(other, 90)

    def lose_each_machine(self) -> None:
        # Leave only the first metaserver in the client's key file, as in one that was made before there were standbys.
        self.client.run("sed -i '/^meta/c meta = 10.0.0.1' /etc/shoal/cluster.key")
        self.expect_files()
        for number in range(3):
            self.lose(number)

    def call_other_webhooks(self, host: Host) -> None:
        def posted_to(path: str) -> Any:
            host.run(f"rm /etc/shoal/notify; shoal setup --notify 'http://127.0.0.1{path}'")
            return json.loads(host.run("grep Test: hook | tail -n 1"))

        host.run("rm /etc/shoal/notify")
        assert "Unknown Webhook" in host.run("! shoal setup --notify http://127.0.0.1/refuses 2>&1")
        host.run("rm -f /etc/shoal/notify")
        assert "delivery failed" in host.run("! shoal setup --notify http://127.0.0.1/webhookb2/drops 2>&1")
        for path in "/api/webhooks/1/token", "/api/v10/webhooks/1/token":
            assert "All is well" in posted_to(path)["content"]
        card = posted_to("/workflows/1/triggers/manual/paths/invoke?api-version=1&sig=%2F")["attachments"][0]["content"]
        assert card["type"] == "AdaptiveCard" and "All is well" in card["body"][0]["text"]

    def set_notifications_up(self) -> None:
        _, m2, m3 = self.servers
        m2.run("echo '#!/bin/sh\n(echo \"$2\"; cat) >> /root/mail' | install /dev/stdin /usr/local/bin/mail")
        m3.write("/root/hook.py", WEBHOOK)
        m3.run("python3 hook.py &> /dev/null &")
        await_that("the webhook listens", (m3.root / "root/hook").exists)
        for host, way, file in (m2, "sends mail", "mail"), (m3, "calls a webhook", "hook"):
            host.run("echo 'notify-after = 2s' >> /etc/shoal/client.conf")
            line = blocks("admin/monitoring.md", f"a server that {way}")[0].replace("https://chat.example.com", "http://127.0.0.1")
            paste(host, f"{line}\n{line}")
            self.await_message(host, file, "Shoal: Test: All is well")
            refused(host, f"{line}-other", "sends its messages elsewhere")
        refused(m2, "shoal setup --notify mailto:-oX", "is no address")
        summary = r'a "name" with \x0a, $(false) and @'
        m3.run(f"test $(stat -c %a /etc/shoal/notify) = 700 && /etc/shoal/notify ok '{summary}'")
        assert json.loads(m3.run("tail -n 1 hook")) == {"text": f"Shoal: {summary}"}
        self.call_other_webhooks(m3)
        m3.run("systemctl stop shoal-chunkserver")
        self.await_message(m2, "mail", "Shoal: SERVER_AWAY: m3")
        m3.run("systemctl start shoal-chunkserver")
        self.await_message(m2, "mail", "Shoal: All is well")

    def lose_all_metadata(self) -> None:
        m1, m2, m3 = self.servers
        for host in self.servers:
            host.run("systemctl stop shoal-metaserver shoal-etcd; rm -r /var/lib/shoal/{metaserver,etcd}")
        self.await_message(m3, "hook", "No metaserver answers")
        *restore, setup = blocks("admin/backup.md", "the machine that restores")[0].splitlines()
        assert "Type 'yes'" in m1.run(f"! echo no | script -ec '{restore[-1]}' /dev/null && ! test -e /var/lib/shoal/*/db")
        print(paste(m1, "\n".join(restore)))
        with ThreadPoolExecutor() as pool:  # keep starting the other metaservers, as systemd would
            for host in m2, m3:
                pool.submit(host.run, "until systemctl start shoal-etcd shoal-metaserver; do sleep 1; done", 120)
            paste(m1, setup)
        self.expect_files()
        await_well(m1)
        assert "any one may fail" in m1.run("shoal meta standby status")
        assert json.loads(m1.run("shoal status --json"))["incarnation"] == 2

    def power_down(self) -> None:
        paste(self.client, blocks("admin/site.md", "each client")[0])
        for host in self.servers:
            paste(host, blocks("admin/site.md", "each server with a metaserver")[0])
        for host in self.client, *self.servers:
            if isinstance(host, SystemdHost):
                host.power_off()
            else:
                host.run("systemctl stop shoal-chunkserver shoal-etcd")
        for host in self.client, *reversed(self.servers):
            if isinstance(host, SystemdHost):
                host.boot()
            elif host in self.servers:
                host.run("systemctl start shoal-etcd shoal-metaserver shoal-chunkserver")
        await_well(self.servers[0], 60)
        if self.kind is SystemdHost:
            await_that("the client has mounted", lambda: self.client.succeeds("mountpoint /mnt/shoal"), 60)
        self.expect_files()

    def change_addresses(self) -> None:
        m1 = self.servers[0]
        self.client.run("umount /mnt/shoal")
        for number, host in enumerate(self.servers, 11):
            host.move(f"10.0.0.{number}")
        await_that("the cause is named", lambda: "standby readdress" in m1.run("shoal meta standby status; true"), 60)
        for host in self.client, *self.servers:
            paste(host, blocks("admin/site.md", "every machine")[0])
        print(m1.run("! shoal meta standby status"), paste(m1, blocks("admin/site.md", "one server")[0]))
        for host in self.servers:
            host.run("systemctl restart shoal-metaserver shoal-chunkserver")
        await_well(m1, 60)
        self.expect_files()

    def rescue_a_disk(self) -> None:
        self.client.run("umount /mnt/shoal")
        for host in self.servers:
            host.cut_power()
        host = self.blank("rescue", "10.0.0.9")
        shutil.copytree(self.servers[2].root / "disk1/shoal", host.root / "disk1/shoal")
        shutil.copytree(self.client.root / "mnt/nfs", host.root / "root/nfs")
        print(paste(host, FIRST.splitlines()[0] + "\n" + blocks("admin/site.md", "the rescue machine")[0]))
        host.run("diff -r nfs rescued")


def main() -> None:
    room = Room(pathlib.Path(sys.argv[1]).resolve(), SystemdHost if "--systemd" in sys.argv else Host)
    room.go_through(room.install, room.make_mistakes, room.move_in, room.use_a_silent_name_server, room.lose_each_machine,
                    room.set_notifications_up, room.lose_all_metadata, room.power_down, room.change_addresses,
                    room.rescue_a_disk)


if __name__ == "__main__":
    inside_namespaces()
    with reported("installation"):
        main()
