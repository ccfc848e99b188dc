#!/usr/bin/env -S PYTHONPATH=tests python3
"""Tests a cluster of three machines and a client, set up as docs/start/install.md says: three_machines.py PACKAGES

PACKAGES is the folder with the Debian packages, or a build directory. Checks that the cluster works, that its traffic
is encrypted, and that programs keep working while a firewall blocks a port or a cable is pulled.
"""
import json
import pathlib
import re
import shlex
import sys
import time

from cluster import await_well, set_up, step
from hosts import Host, Network, inside_namespaces
from junit import reported
from support.wait import await_that

SECRET = "These words stand in a file. "


def check_wire(network: Network, servers: list[Host], client: Host) -> None:
    """Checks that files written on one machine can be read on another, and that neither their content, their names nor
    the key can be read on the network."""
    key = (servers[0].root / "etc/shoal/cluster.key").read_text()[:64]
    with network.overheard() as wire:
        client.run("echo not private > /dev/udp/10.0.0.1/9")
        client.run(f"cd /mnt/shoal && yes '{SECRET}' | head -c 3M > private-name && cp -r /usr/include/linux . && "
                   "shoal sync .")
        servers[1].run("mkdir -p /mnt/shoal && shoal mount /mnt/shoal && "
                       "diff -r /usr/include/linux /mnt/shoal/linux && "
                       f"cmp /mnt/shoal/private-name <(yes '{SECRET}' | head -c 3M)")
    assert len(wire) > 10 << 20, f"only {len(wire)} bytes passed the bridge"
    assert b"not private" in wire
    for secret in (SECRET.encode(), b"private-name", b"fuse.h", key.encode(), bytes.fromhex(key)):
        assert secret not in wire, f"{secret!r} can be read on the wire"


def check_firewall(servers: list[Host], client: Host) -> None:
    """Checks that `shoal health` reports a chunkserver's blocked port, with a command that opens it."""
    closed = servers[2]
    closed.run("nft -f /etc/nftables.conf && nft insert rule inet filter input tcp dport 7610 drop")
    closed.run("systemctl restart shoal-chunkserver")
    said = ""

    def is_named() -> bool:
        nonlocal said
        said = client.run("shoal health || true")
        return "UNREACHABLE" in said

    await_that("shoal health names the closed port", is_named, 30)
    assert re.search(r"the metaserver \(10\.0\.0\.1\).* m3 at 10\.0\.0\.3:7610: no answer in time", said), said
    client.run("echo goes on > /mnt/shoal/while-closed && sync /mnt/shoal/while-closed")
    opening = re.search(r"on m3: (nft .*?) \(", said)
    assert opening, said
    closed.run("truncate -s -1 /etc/nftables.conf")  # an editor may leave the last line without its end
    closed.run(opening.group(1))
    assert "tcp dport 7610 accept" in closed.run("nft -f /etc/nftables.conf && nft list ruleset"), "as after a boot"
    await_well(client)


def check_refusal(servers: list[Host], client: Host) -> None:
    """Checks that a client to which the metaserver's port is blocked prints a command that opens it."""
    servers[0].run("nft -f /etc/nftables.conf && "
                   f"nft insert rule inet filter input ip saddr {client.address} tcp dport 7600 drop")
    said = client.run("shoal status 2>&1; test $? = 3")
    opening = re.search(r"no answer in time\n  next: check that 10\.0\.0\.1 is running, and open the port there: "
                        r"(nft .*?) \(", said)
    assert opening, said
    servers[0].run(opening.group(1))
    client.run("shoal df")


def get(host: Host, url: str) -> tuple[int, str]:
    """Fetches `url` from the machine `host`, and returns the HTTP status and body."""
    program = ("import sys, urllib.request, urllib.error\n"
               "try: answer = urllib.request.urlopen(sys.argv[1])\n"
               "except urllib.error.HTTPError as error: answer = error\n"
               "print(answer.status, answer.read().decode())")
    status, _, body = host.run(f"python3 -c {shlex.quote(program)} {url}").partition(" ")
    return int(status), body


def check_http(servers: list[Host], client: Host) -> None:
    """Checks that the `http` setting lets other machines get a server's metrics and /healthz, but not its status page.
    They get the cluster's status through `shoal web`."""
    m3 = servers[2]
    m3.run("echo 'http = [::]:7611' >> /etc/shoal/chunkserver.conf && systemctl restart shoal-chunkserver")
    await_that("m3 is back", lambda: m3.succeeds("python3 -c 'import socket; "
                                                 "socket.create_connection((\"127.0.0.1\", 7611))'"), 30)
    assert "shoal_chunkserver_" in get(client, "http://m3:7611/metrics")[1]
    await_that("m3 serves", lambda: get(client, "http://10.0.0.3:7611/healthz")[0] == 200, 30)
    status, body = get(client, "http://m3:7611/status")
    assert status == 403 and "only for the machine" in body, body
    assert get(m3, "http://127.0.0.1:7611/status")[0] == 200
    page = client.start("echo $$ > web.pid; exec shoal web --port 7601")
    await_that("the page is there", lambda: client.succeeds("python3 -c 'import socket; "
                                                            "socket.create_connection((\"127.0.0.1\", 7601))'"), 30)
    status, body = get(client, "http://127.0.0.1:7601/api/status")
    assert status == 200 and "m3" in [server["name"] for server in json.loads(body)["servers"]], body
    client.run("kill -INT $(cat web.pid)")
    assert "http://127.0.0.1:7601/" in page.communicate(timeout=10)[0]
    assert page.returncode == 0


def check_names(servers: list[Host], client: Host) -> None:
    """Checks that a mount can reach the metaserver by host name: it must use whichever of the name's addresses answers,
    and follow the name to a new address."""
    mount = "/mnt/named"
    known = (client.root / "etc/hosts").read_text()
    client.write("/etc/hosts", known + "10.0.0.77 files.test\nfd00::1 files.test\n")
    for host, address in ((servers[0], "fd00::1"), (client, "fd00::4")):
        host.run(f"ip address add {address}/64 dev eth0 nodad")
    client.run(f"mkdir {mount} && shoal mount -o nosharecache files.test {mount} && echo one > {mount}/named")
    assert "[fd00::1]:7600" in client.run("ss -tnH dst '[fd00::1]'")
    servers[0].run("ip address del fd00::1/64 dev eth0 && ip address add 10.0.0.11/24 dev eth0")
    client.write("/etc/hosts", known + "10.0.0.11 files.test\n")
    client.run(f"echo two >> {mount}/named && sync {mount}/named")
    assert "10.0.0.11:7600" in client.run("ss -tnH dst 10.0.0.11")
    client.run(f"test \"$(cat /mnt/shoal/named)\" = $'one\\ntwo' && shoal umount {mount}")


def check_plain(network: Network, servers: list[Host], client: Host) -> None:
    """Checks that traffic is not encrypted within a network that the key files declare as `plain`."""
    for host in (*servers, client):
        host.run("echo 'plain = 10.0.0.0/24' >> /etc/shoal/cluster.key")
    servers[0].run("systemctl restart shoal-metaserver")
    for host in servers:
        host.run("systemctl restart shoal-chunkserver")
    await_well(client)
    with network.overheard() as wire:
        client.run("mkdir /mnt/plain && shoal mount -o nosharecache /mnt/plain && "
                   f"echo '{SECRET}' > /mnt/plain/plain-name && sync /mnt/plain/plain-name")
    for word in (SECRET.encode(), b"plain-name"):
        assert word in wire, f"{word!r} can't be read on the wire"


def check_cables(servers: list[Host], client: Host) -> None:
    """Pulls a chunkserver's cable, as if it had lost power. Writes must go on after less than 12 s."""
    writer = client.start("for i in $(seq 60); do echo $i > /mnt/shoal/n$i && sync /mnt/shoal/n$i || exit 1; "
                          "date +%s.%N; sleep 0.1; done")
    time.sleep(1)
    servers[1].cable(False)
    time.sleep(8)
    servers[1].cable(True)
    times = [float(line) for line in writer.communicate(timeout=60)[0].split()]
    assert writer.returncode == 0 and len(times) == 60, f"{len(times)} of 60 files were written"
    longest = max(b - a for a, b in zip(times, times[1:], strict=False))
    print(f"the longest wait was {longest:.1f} s")
    assert longest < 12, "[timing] a write waited"
    await_well(client)


def check_setup(servers: list[Host]) -> None:
    """Checks that `shoal setup` adds standbys only once it has run on all three machines, even out of order."""
    m1, m2, m3 = servers
    for host in m2, m1:
        assert "run 'shoal setup' on 10.0.0.3" in host.run("shoal setup")
    assert "has no standbys" in m1.run("shoal meta standby status")
    assert "any one machine may fail" in m3.run("shoal setup")
    assert "meta = 10.0.0.3" in m3.run("cat /etc/shoal/cluster.key")


def main() -> None:
    network, servers, client = set_up(pathlib.Path(sys.argv[1]).resolve())
    await_well(client)
    step("the wire")
    check_wire(network, servers, client)
    step("a firewall")
    check_firewall(servers, client)
    step("a closed metaserver")
    check_refusal(servers, client)
    step("metrics and the page")
    check_http(servers, client)
    await_well(client)
    step("names")
    check_names(servers, client)
    step("a machine without power")
    check_cables(servers, client)
    step("a private network")
    check_plain(network, servers, client)
    step("standbys by shoal setup")
    check_setup(servers)
    step("done")


if __name__ == "__main__":
    inside_namespaces()
    with reported("three_machines"):
        main()
