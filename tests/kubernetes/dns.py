"""Replaces CoreDNS in the tests: runs dnsmasq with a record for each ready pod of a headless Service. dns.py ADDRESS

While the file $WORK/swapped contains two pod names, each name resolves to the other pod, to imitate outdated records.
"""

import signal
import subprocess
import sys
import time

from kube import API, WORK, get


def records() -> str:
    try:
        first, second = (WORK / "swapped").read_text().split()
        swapped = {first: second, second: first}
    except (FileNotFoundError, ValueError):
        swapped = {}
    lines = [f"{API} kubernetes.default.svc.cluster.local\n"]
    for found in get("/apis/discovery.k8s.io/v1/endpointslices")["items"]:
        service = f"{found['metadata']['labels']['kubernetes.io/service-name']}.{found['metadata']['namespace']}"
        for one in found.get("endpoints") or []:
            if one["conditions"]["ready"] and "hostname" in one:
                name = swapped.get(one["hostname"], one["hostname"])
                lines.append(f"{one['addresses'][0]} {name}.{service}.svc.cluster.local\n")
    return "".join(lines)


def main() -> None:
    hosts = WORK / "hosts"
    hosts.write_text(records())
    flags = ["--keep-in-foreground", "--conf-file=/dev/null", "--user=root", "--no-resolv", "--no-hosts", "--local=/#/"]
    dnsmasq = subprocess.Popen(["dnsmasq", *flags, f"--addn-hosts={hosts}", f"--listen-address={sys.argv[1]}"])
    while dnsmasq.poll() is None:
        time.sleep(2)
        if (now := records()) != hosts.read_text():
            hosts.write_text(now)
            dnsmasq.send_signal(signal.SIGHUP)


if __name__ == "__main__":
    main()
