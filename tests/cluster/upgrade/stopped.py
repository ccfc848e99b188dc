#!/usr/bin/env -S PYTHONPATH=tests:tests/cluster/hosts python3
"""Upgrades a cluster of another wire version by the changelog's step, as typed: stopped.py NEW OLD

NEW and OLD are folders with Debian packages, or NEW is a build directory. Each machine boots a real systemd.
The packages must refuse until the cluster is stopped, all files must be there afterwards, and the old programs must be
told why they are refused.
"""

import pathlib
import shutil
import subprocess
import sys

from cluster import await_well, blocks, packages_of, step
from hosts import Host, Network, inside_namespaces
from support.wait import await_that
from systemd_host import SystemdHost

BACK_UP, UNMOUNT, STOP, INSTALL, START, MOUNT = (
    *blocks("../CHANGELOG.md", "one server")[:1],
    *blocks("../CHANGELOG.md", "every machine")[:5],
)
# The first release has no `shoal setup`, and listens only on the loopback address.
ONE_MACHINE = """apt install ./shoal-*.deb
shoal key create
for n in 2 3; do
  printf '%s\\n' "name = $n" "listen = 127.0.0.1:76${n}0" "http = 127.0.0.1:76${n}1" \\
      "data = /var/lib/shoal/chunkserver-$n" > /etc/shoal/chunkserver-$n.conf
done
echo 'replicas = 1' >> /etc/shoal/metaserver.conf
systemctl enable --now shoal-metaserver shoal-chunkserver shoal-chunkserver@{2,3}
echo '127.0.0.1:/ /mnt/shoal fuse.shoal defaults,_netdev 0 0' >> /etc/fstab
mkdir /mnt/shoal
mount /mnt/shoal"""
FILES = """cp -a /usr/include/linux/netfilter files
cd files
head -c 3M /dev/urandom > large
head -c 1M /dev/urandom | dd of=sparse bs=1M seek=70 iflag=fullblock status=none
ln large ipset/link
ln -s large symlink
chown 1234:5678 large
setfattr -n user.note -v kept large"""
COPY = "rsync -aHXS --numeric-ids files /mnt/shoal"
VERSIONS = "dpkg-query -W -f '${Version} ${Status}\\n' 'shoal-*' | grep -v not-installed | sort -u"


def paste(host: Host, lines: str) -> str:
    return host.run(f"set -e\n{lines}", 300)


class Room:
    """The machines of a cluster of the old release. Each has that release's packages in /root, and the new in new/."""

    def __init__(self, new: pathlib.Path, old: pathlib.Path) -> None:
        self.network = Network()
        self.new, self.old = packages_of(new), list(old.glob("shoal-*.deb"))
        listing = subprocess.check_output(["dpkg-deb", "--contents", *old.glob("shoal-client_*.deb")])
        if b"shoal-setup.1" in listing:
            self.machines = [self.blank(name, n) for n, name in enumerate(("m1", "m2", "m3", "laptop"), 1)]
            places = "the first server", "each further server", "each further server", "each client"
            self.set_up = [blocks("start/install.md", place)[0] for place in places]
        else:
            self.machines, self.set_up = [self.blank("m1", 1)], [ONE_MACHINE]
        self.server, self.client = self.machines[0], self.machines[-1]

    def blank(self, name: str, number: int) -> Host:
        host = self.network.add(name, f"10.0.0.{number}", SystemdHost)
        # Without this system's settings and package lists, apt starts services, and installs only what it is given.
        host.run("rm -rf /usr/sbin/policy-rc.d /var/lib/apt/lists/* /etc/apt/apt.conf.d/*; mkdir /disk1 new")
        host.write("/etc/apt/apt.conf.d/test", 'APT::Get::Assume-Yes "true";\nDpkg::Use-Pty "false";\n')
        for packages, folder in (self.old, "root"), (self.new, "root/new"):
            for package in packages:
                shutil.copy(package, host.root / folder)
        return host

    def install_the_old_release(self) -> None:
        for host, lines in zip(self.machines, self.set_up, strict=True):
            paste(host, lines)
        await_well(self.server, 120)
        paste(self.client, f"({FILES})\n{COPY}")
        print(self.server.run("shoal version; mkdir old; cp /usr/bin/shoal /usr/bin/shoal-chunkserver old"))

    def try_to_install_too_early(self) -> None:
        for host in {self.server, self.client}:
            before = host.run(VERSIONS)
            said = host.run(f"cd new; ! {INSTALL}", 300)
            assert host.run(VERSIONS) == before, said
            for line in "\n".join([BACK_UP, UNMOUNT, STOP, INSTALL, START, MOUNT]).splitlines():
                assert line in said, f"the refusal lacks the changelog's command {line}\n{said}"
        print(said[said.index("Shoal ") : said.index(MOUNT) + len(MOUNT)])
        await_well(self.server, 60)

    def follow_the_changelog(self) -> None:
        paste(self.server, BACK_UP)
        paste(self.client, f"head -c 1M /dev/urandom > files/last\n{COPY}")  # the mount may still buffer it
        for lines in UNMOUNT, STOP, f"cd new\n{INSTALL}", START:
            for host in self.machines:
                paste(host, lines)
        await_well(self.server, 180)
        for host in self.machines:
            paste(host, MOUNT)

    def check_the_files(self) -> None:
        version = subprocess.check_output(["dpkg-deb", "--field", self.new[0], "Version"], text=True).strip()
        for host in self.machines:
            assert host.run(VERSIONS) == f"{version} install ok installed\n"
        assert not self.client.succeeds("test -e /usr/bin/shoal-chunkserver") or self.client is self.server
        differences = f"{COPY} --checksum --delete --dry-run --itemize-changes"
        assert (said := self.client.run(differences, 120)) == "", said
        paste(self.client, f"date >> files/large\n{COPY} --inplace\nshoal sync /mnt/shoal")
        assert (said := self.client.run(differences, 120)) == "", said
        print(paste(self.server, "shoal version\nshoal fsck\nshoal scrub\nshoal meta check\nshoal meta check before-*"))
        await_well(self.server, 60)

    def run_old_programs(self) -> None:
        chunkserver = "shoal-chunkserver --data data --name old --listen 127.0.0.1:7690 --http 127.0.0.1:7691"
        # The first release's mount retries until its timeout, and prints the refusal only then.
        for command in "shoal status", "shoal mount at -o timeout=3":
            said = self.server.run(f"cd old; mkdir -p at; ! ./{command}", 120)
            assert "wire version" in said, said
            print(f"{command}: {said}")
        self.server.run(f"cd old; mkdir data; systemd-run --unit old --same-dir ./{chunkserver}")
        refusal = "journalctl --unit old --output cat | grep -m 1 'wire version'"
        await_that("the old chunkserver is refused", lambda: self.server.succeeds(refusal))
        print("shoal-chunkserver:", self.server.run(refusal))


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    room = Room(pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(sys.argv[2]).resolve())
    try:
        for part in (
            room.install_the_old_release,
            room.try_to_install_too_early,
            room.follow_the_changelog,
            room.check_the_files,
            room.run_old_programs,
        ):
            step(part.__name__.replace("_", " "))
            part()
    except Exception:
        for host in room.machines:
            print(f"--- {host.name}", host.run("journalctl -n 25; true"))
        raise
    step("done")


if __name__ == "__main__":
    inside_namespaces()
    main()
