"""Network namespaces for a cluster's servers and for its mounts, joined by a link with adjustable delay (slowlink.c).
"""
import ctypes
import itertools
import os
import socket
import statistics
import subprocess
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from bench_parts import Failed, call

ADDRESS = "10.123.0.1"  # shared by all servers; not 127.x, which MooseFS refuses between its servers
CLIENT_ADDRESS = "10.123.0.2"
NUMBERS = itertools.count()


class Namespace:
    """A new network namespace with only a loopback device, so all its ports are free. Closing `stack` removes it."""

    def __init__(self, address: str, stack: ExitStack) -> None:
        self.name, self.address = f"bench-{os.getpid()}-{next(NUMBERS)}", address
        call("ip", "netns", "add", self.name)
        stack.callback(call, "ip", "netns", "delete", self.name)
        # Prefix a command with this to run it in the namespace.
        self.inside = ["nsenter", f"--net=/run/netns/{self.name}"]
        self.ip("link", "set", "lo", "up")
        self.ip("address", "add", f"{address}/32", "dev", "lo")

    def ip(self, *words: object) -> None:
        call(*self.inside, "ip", *words)

    def udp_socket(self) -> socket.socket:
        setns = ctypes.CDLL(None).setns
        with open("/proc/self/ns/net") as home, open(f"/run/netns/{self.name}") as there:
            if setns(there.fileno(), 0):
                raise Failed(f"cannot enter the network namespace {self.name}")
            try:
                made = socket.socket(type=socket.SOCK_DGRAM)
            finally:
                setns(home.fileno(), 0)
        made.bind((self.address, 0))
        made.settimeout(10)
        return made


class Link:
    """Joins a new namespace, `clients`, to `servers`, at first without delay. It lasts until `stack` is closed."""

    def __init__(self, servers: Namespace, stack: ExitStack) -> None:
        self.servers, self.clients = servers, Namespace(CLIENT_ADDRESS, stack)
        with tempfile.TemporaryDirectory() as folder:
            try:
                call("cc", "-O2", Path(__file__).with_name("slowlink.c"), "-o", f"{folder}/slowlink")
            except (Failed, OSError) as error:
                raise Failed(f"cannot compile the slow link; run 'tools/need build': {error}") from error
            self.process = subprocess.Popen([f"{folder}/slowlink", servers.name, self.clients.name], bufsize=0,
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
        stack.callback(self.process.wait)
        stack.callback(self.process.kill)
        self.set_round_trip(0)
        for side in (servers, self.clients):
            # Use a large MTU, so that forwarding the packets takes little processor time.
            side.ip("link", "set", "slow", "mtu", 65000, "txqueuelen", 10000, "up")
        self.route()

    def route(self, *settings: object) -> None:
        """Sets the routes in both directions. They use CUBIC, Linux's default, whatever this machine is configured for.
        """
        for here, there in itertools.permutations((self.servers, self.clients)):
            here.ip("route", "replace", there.address, "dev", "slow", "src", here.address, "congctl", "cubic", *settings)

    def open_windows(self) -> None:
        """Enlarges TCP's buffers and initial windows, so that new connections spend no round trips on slow start."""
        for side in (self.servers, self.clients):
            for name in ("tcp_rmem", "tcp_wmem"):
                call(*side.inside, "sysctl", f"net.ipv4.{name}=4096 {16 << 20} {16 << 20}")
        self.route("initcwnd", 128, "initrwnd", 128)

    def set_round_trip(self, seconds: float) -> None:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(b"%d\n" % (seconds / 2 * 1e6))
        if not self.process.stdout.read(1):
            raise Failed("the slow link has ended; it needs /dev/net/tun")

    def round_trip(self, samples: int) -> float:
        """Returns the median measured round trip in seconds. The kernel makes it longer than the configured delay."""
        times = []
        with self.clients.udp_socket() as client, self.servers.udp_socket() as server:
            for _ in range(samples):
                begin = time.perf_counter()
                client.sendto(b"x", server.getsockname())
                server.sendto(*server.recvfrom(1))
                client.recv(1)
                times.append(time.perf_counter() - begin)
        return statistics.median(times)
