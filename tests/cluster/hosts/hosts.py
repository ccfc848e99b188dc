"""Simulates several machines on this one. Each has its own network stack, processes, host name and file system.

Their file systems are overlays on this system's root, and a bridge joins their network cards. Everything lives in
namespaces of this process, so it disappears however the process ends. Needs root. Usage:

    inside_namespaces()                 # call first: restarts the program in its own namespaces
    network = Network()
    m1 = network.add("m1", "10.0.0.1")
    m1.run("ip address")

On a machine, `ssh OTHER COMMAND` and `systemctl` run stand-ins for the real programs.
"""
import contextlib
import os
import pathlib
import shlex
import shutil
import signal
import socket
import socketserver
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator

from support.wait import await_that

HERE = pathlib.Path(__file__).resolve().parent
SPACE = pathlib.Path("/mnt")  # Network mounts a tmpfs here, visible only in this process's mount namespace
ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root",
               "LC_ALL": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}


def inside_namespaces() -> None:
    if os.environ.get("SHOAL_HOSTS") == "inside":
        return
    if os.geteuid() != 0:
        print("this needs root, for namespaces and mounts", file=sys.stderr)
        sys.exit(77)
    os.environ["SHOAL_HOSTS"] = "inside"
    command = ["unshare", "--mount", "--pid", "--net", "--fork", "--kill-child", "--propagation", "private",
               "--mount-proc"]
    os.execvp(command[0], [*command, sys.executable, *sys.argv])


def outside(*command: str) -> None:
    subprocess.run(command, check=True)


def on_link(address: str) -> str:
    """Returns the arguments of `ip address add` or `del` for `address` on eth0."""
    return f"{address}/64 dev eth0 nodad" if ":" in address else f"{address}/24 dev eth0"


class Failed(Exception):
    """A command on a simulated machine exited with a nonzero status, or timed out."""


class Host:
    """One simulated machine. Create it with Network.add."""

    STAND_INS: tuple[str, ...] = ("ssh", "systemctl")

    def __init__(self, network: "Network", name: str, address: str) -> None:
        self.network, self.name, self.address = network, name, address
        self.root = SPACE / name / "root"
        for folder in ("changes", "work", "root"):
            (SPACE / name / folder).mkdir(parents=True, exist_ok=True)  # a subclass may have filled "changes"
        outside("mount", "-t", "overlay", "overlay", "-o",
                f"lowerdir=/,upperdir={SPACE}/{name}/changes,workdir={SPACE}/{name}/work", str(self.root))
        self.write("/etc/hostname", name + "\n")
        self.write("/etc/dpkg/dpkg.cfg.d/in-memory", "force-unsafe-io\n")
        (self.root / "var/lib/man-db/auto-update").unlink(missing_ok=True)  # or man-db would slow down every dpkg run
        for stand_in in self.STAND_INS:
            self.write(f"/usr/local/bin/{stand_in}", (HERE / stand_in).read_text())
            (self.root / "usr/local/bin" / stand_in).chmod(0o755)
        self.boot()

    def boot(self) -> None:
        name = self.name
        # Start the machine's PID 1. Killing it kills all other processes in its PID namespace.
        self.anchor = subprocess.Popen(["unshare", "--mount", "--pid", "--uts", "--ipc", "--net", "--fork",
                                        "--kill-child", "sleep", "infinity"], stderr=subprocess.DEVNULL)
        self.pid = 0
        await_that("the first process runs", self._find_first, 30)
        self.plug()
        boot = SPACE / name / "boot_id"
        boot.write_text(f"00000000-0000-4000-8000-{int.from_bytes(name.encode(), 'big'):012x}\n")
        self._enter(f"""set -e
            hostname {name}
            cd {self.root}
            mount -t proc proc proc
            mount --bind {boot} proc/sys/kernel/random/boot_id
            mount --rbind /dev dev
            mount -t tmpfs run run
            mount -t tmpfs tmp tmp
            mkdir run/wire
            mount --bind {SPACE}/wire run/wire
            ip link set lo up""")

    def cut_power(self) -> None:
        """Disconnects the machine and kills all its processes. Unlike in a real power cut, unsynced data survives."""
        outside("ip", "link", "delete", self.name)
        os.kill(self.pid, signal.SIGKILL)
        self.anchor.wait()

    def destroy(self) -> None:
        """Switches the machine off and deletes its files, so that a new machine can use its name."""
        self.cut_power()
        outside("umount", "--lazy", str(self.root))
        shutil.rmtree(SPACE / self.name)
        del self.network.hosts[self.name]

    def _find_first(self) -> bool:
        children = pathlib.Path(f"/proc/{self.anchor.pid}/task/{self.anchor.pid}/children").read_text().split()
        self.pid = int(children[0]) if children else 0
        return self.pid != 0 and pathlib.Path(f"/proc/{self.pid}/comm").read_text() == "sleep\n"

    def _enter(self, script: str) -> None:
        outside("nsenter", "-t", str(self.pid), "-m", "-p", "-u", "-i", "-n", "sh", "-c", script)

    def command(self, command: str) -> list[str]:
        return ["nsenter", "-t", str(self.pid), "-m", "-p", "-u", "-i", "-n", "chroot", str(self.root), "bash", "-c",
                "cd /root; " + command]

    def start(self, command: str) -> "subprocess.Popen[str]":
        return subprocess.Popen(self.command(command), env=ENVIRONMENT, text=True, stdin=subprocess.DEVNULL,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def run(self, command: str, seconds: float = 60) -> str:
        process = self.start(command)
        try:
            output = process.communicate(timeout=seconds)[0]
        except subprocess.TimeoutExpired:
            process.kill()
            raise Failed(f"{self.name}# {command}\nstill runs after {seconds} s") from None
        if process.returncode != 0:
            raise Failed(f"{self.name}# {command}\n{output}exit status {process.returncode}")
        return output

    def succeeds(self, command: str) -> bool:
        with contextlib.suppress(Failed):
            self.run(command)
            return True
        return False

    def write(self, path: str, text: str) -> None:
        (self.root / path[1:]).write_text(text)

    def share(self, folder: pathlib.Path, at: str) -> None:
        """Bind-mounts a folder of the real machine at `at`. Needed for folders outside the real root file system, which
        the overlay does not show."""
        self._enter(f"mkdir -p {self.root}{at} && mount --bind {shlex.quote(str(folder))} {self.root}{at}")

    # ---- its network card ----

    def plug(self) -> None:
        """Creates the machine's network card, connects it to the bridge, and gives it its address."""
        outside("ip", "link", "add", self.name, "type", "veth", "peer", "name", "eth0", "netns", str(self.pid))
        outside("ip", "link", "set", self.name, "master", "bridge", "up")
        self._enter(f"ip address add {on_link(self.address)} && ip link set eth0 up")

    def cable(self, plugged: bool) -> None:
        """Pulls the network cable, or plugs it back in. Peers get no reset, just as when a machine loses power."""
        outside("ip", "link", "set", self.name, "up" if plugged else "down")

    def lose(self, percent: int, direction: str) -> None:
        """Drops `percent` of the incoming ("input") or outgoing ("output") packets on eth0. 0 ends the loss."""
        table = f"lost_{direction}"
        self._enter(f"nft add table inet {table}; nft delete table inet {table}")
        if percent:
            card = "iifname" if direction == "input" else "oifname"
            some = f"numgen random mod 100 < {percent}" if percent < 100 else ""
            self._enter(f"nft add table inet {table}"
                        f" && nft 'add chain inet {table} c {{ type filter hook {direction} priority 0; }}'"
                        f" && nft 'add rule inet {table} c {card} eth0 {some} drop'")

    def move(self, address: str) -> None:
        """Replaces the machine's IP address, without notifying any program or peer."""
        self._enter(f"ip address del {on_link(self.address)} && ip address add {on_link(address)}")
        self.address = address

    def slow(self, megabits: int) -> None:
        """Limits the machine's link to `megabits` per second in each direction. 0 removes the limit."""
        for enter in (outside, lambda *command: self._enter(shlex.join(command))):
            card = self.name if enter is outside else "eth0"
            enter("sh", "-c", f"tc qdisc del dev {card} root 2>/dev/null || true")
            if megabits:
                enter("tc", "qdisc", "add", "dev", card, "root", "tbf", "rate", f"{megabits}mbit", "burst", "64kb",
                      "latency", "100ms")

    def delay(self, milliseconds: int) -> None:
        """Delays each packet on the machine's link by `milliseconds`, in both directions. 0 removes the delay.

        Later calls can only switch the first call's delay off and on. Needs vde-switch and vde-wirefilter.
        """
        wire = SPACE / self.name / "vde"
        if milliseconds and not wire.exists():
            self._make_long_way(milliseconds, wire)
        outside("ip", "link", "set", self.name, "master", f"{self.name}-far" if milliseconds else "bridge")

    def _make_long_way(self, milliseconds: int, wire: pathlib.Path) -> None:
        taps = (f"{self.name}-a", f"{self.name}-b")
        outside("ip", "link", "add", f"{self.name}-far", "type", "bridge", "forward_delay", "0")
        outside("ip", "link", "set", f"{self.name}-far", "up")
        for tap, bridge in zip(taps, (f"{self.name}-far", "bridge"), strict=True):
            outside("ip", "tuntap", "add", tap, "mode", "tap")
            outside("ip", "link", "set", tap, "master", bridge, "up")
        with open(SPACE / self.name / "vde.log", "ab") as log:
            subprocess.run(["vde_switch", "--daemon", "--hub", "--tap", taps[0], "--sock", str(wire)], check=True,
                           stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            subprocess.Popen(["sh", "-c", f"sleep infinity | wirefilter -v {wire}:tap://{taps[1]} -d {milliseconds}"],
                             stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)


class Network:
    """A bridge, and the machines on it."""

    def __init__(self) -> None:
        outside("mount", "-t", "tmpfs", "shoal-hosts", str(SPACE))
        (SPACE / "wire").mkdir()
        outside("ip", "link", "set", "lo", "up")
        outside("ip", "link", "add", "bridge", "type", "bridge", "forward_delay", "0")
        outside("ip", "link", "set", "bridge", "up")
        self.hosts: dict[str, Host] = {}
        # Fake ssh targets. `ssh NAME COMMAND` on a machine calls answers[NAME](COMMAND), which returns the exit status
        # and the output.
        self.answers: dict[str, Callable[[str], tuple[int, str]]] = {}
        self._serve_ssh()

    def add(self, name: str, address: str, kind: type[Host] = Host) -> Host:
        host = self.hosts[name] = kind(self, name, address)
        names = "127.0.0.1 localhost\n" + "".join(f"{h.address} {h.name}\n" for h in self.hosts.values())
        for other in self.hosts.values():
            other.write("/etc/hosts", names)
        return host

    def _serve_ssh(self) -> None:
        network = self

        class Handler(socketserver.StreamRequestHandler):
            """Serves one `ssh HOST COMMAND`. Replies with the output, followed by a line with the exit status."""

            def handle(self) -> None:
                host, _, command = self.rfile.read().decode().partition(" ")
                if host in network.answers:
                    status, output = network.answers[host](command)
                    self.wfile.write(f"{output}\n{status}".encode())
                    return
                done = subprocess.run(network.hosts[host].command(command), env=ENVIRONMENT, capture_output=True)
                self.wfile.write(done.stdout + f"\n{done.returncode}".encode())

        server = socketserver.ThreadingUnixStreamServer(str(SPACE / "wire/ssh"), Handler)
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()

    @contextlib.contextmanager
    def overheard(self) -> Iterator[bytearray]:
        """Captures all packets on the bridge during the `with` block. The yielded buffer is complete after the
        block."""
        everything, stop = bytearray(), threading.Event()
        tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))  # ETH_P_ALL
        tap.setsockopt(socket.SOL_SOCKET, 33, 64 << 20)  # SO_RCVBUFFORCE
        tap.settimeout(0.1)

        def listen() -> None:
            while not stop.is_set():
                with contextlib.suppress(TimeoutError):
                    everything.extend(tap.recv(1 << 16))
            tap.setblocking(False)  # read the packets that are still queued
            with contextlib.suppress(BlockingIOError):
                while True:
                    everything.extend(tap.recv(1 << 16))

        thread = threading.Thread(target=listen, daemon=True)
        thread.start()
        try:
            yield everything
        finally:
            stop.set()
            thread.join()
            tap.close()
