#!/usr/bin/env -S PYTHONPATH=tests python3
"""Injects network faults while a program writes and reads files: faults.py PACKAGES [FAULT...]

PACKAGES is the folder with the Debian packages, or a build directory. m2 and m3 are servers, and the program runs on
the laptop. Without a FAULT, all are tried in turn:
  cable   m2's cable is pulled for 3, 20 and 70 s
  deaf    nothing reaches m2 for 20 s, though it can send
  mute    nothing that m2 sends arrives for 20 s
  loss    a tenth of m2's packets are lost, then a tenth of the laptop's
  apart   m2 and m3 can't reach each other
  moved   m3 gets another address
  slow    the laptop's link is limited to 10 Mbit/s, then m2's
  far     the laptop's round trip takes 50 ms
No call of the program may fail, and afterwards another machine must read everything that it has written.
"""
import dataclasses
import json
import pathlib
import shutil
import sys
import time
from collections.abc import Callable

from cluster import await_well, set_up, step
from hosts import HERE, Host, inside_namespaces


@dataclasses.dataclass
class Fault:
    """A fault to inject. `happen` starts it and, if it is temporary, ends it. Each step of the workload must take less
    than `longest` seconds."""

    name: str
    happen: Callable[[], None]
    longest: float = 15
    size: int = 200_000  # bytes in each file that the workload writes


class Work:
    """Runs worker.py on the client during one fault. end() stops it, and checks its files from another machine."""

    def __init__(self, client: Host, fault: Fault) -> None:
        self.client, self.name, self.size, self.longest = client, fault.name, fault.size, fault.longest
        shutil.copy(HERE / "worker.py", client.root / "root/worker.py")
        self.process = client.start(f"rm -f stop && python3 worker.py /mnt/shoal/{self.name} stop {self.size}")

    def end(self, reader: Host) -> None:
        self.client.run("touch stop")
        output = self.process.communicate(timeout=300)[0]
        assert self.process.returncode == 0, f"{self.name}: {output}"
        result = json.loads(output.splitlines()[-1])
        print(f"   {self.name}: {result}", flush=True)
        assert result["longest_seconds"] < self.longest, f"{result['longest']} took more than {self.longest} s"
        check = (f"import sys; sys.argv = ['', '', '', '{self.size}']; from worker import content\n"
                 f"for n in range({result['files']}):\n"
                 f"    assert open(f'/mnt/shoal/{self.name}/{{n}}', 'rb').read() == content(n, {self.size}), n\n")
        shutil.copy(HERE / "worker.py", reader.root / "root/worker.py")
        (reader.root / "root/check.py").write_text(check)
        reader.run("python3 check.py", seconds=300)


def main() -> None:
    chosen = sys.argv[2:]
    _, servers, client = set_up(pathlib.Path(sys.argv[1]).resolve())
    await_well(client)
    m1, m2, m3 = servers
    m1.run("mkdir -p /mnt/shoal && shoal mount /mnt/shoal")

    def cable(seconds: float) -> Callable[[], None]:
        def fault() -> None:
            m2.cable(False)
            time.sleep(seconds)
            m2.cable(True)
        return fault

    def lose(host: Host, percent: int, directions: tuple[str, ...], seconds: float = 20) -> Callable[[], None]:
        def fault() -> None:
            for direction in directions:
                host.lose(percent, direction)
            time.sleep(seconds)
            for direction in directions:
                host.lose(0, direction)
        return fault

    def apart() -> None:
        m2.run("nft add table inet apart; nft 'add chain inet apart c { type filter hook input priority 0; }'; "
               f"nft add rule inet apart c ip saddr {m3.address} drop")
        time.sleep(30)
        m2.run("nft delete table inet apart")

    def moved() -> None:
        m3.move("10.0.0.33")
        time.sleep(15)

    def slow(host: Host, seconds: float) -> Callable[[], None]:
        def fault() -> None:
            host.slow(10)
            time.sleep(seconds)
            host.slow(0)
        return fault

    faults = {
        "cable": [Fault(f"cable-{seconds}", cable(seconds)) for seconds in (3, 20, 70)],
        "deaf": [Fault("deaf", lose(m2, 100, ("input",)))],
        "mute": [Fault("mute", lose(m2, 100, ("output",)))],
        "loss": [Fault(f"loss-{host.name}", lose(host, 10, ("input", "output"))) for host in (m2, client)],
        "apart": [Fault("apart", apart, longest=25)],
        "moved": [Fault("moved", moved)],
        "slow": [Fault(f"slow-{host.name}", slow(host, 60), longest=60, size=20 << 20) for host in (client, m2)],
        "far": [Fault("far", lambda: client.delay(25))],
    }
    for kind in chosen or faults:
        for fault in faults[kind]:
            step(fault.name)
            work = Work(client, fault)
            time.sleep(1)
            fault.happen()
            time.sleep(2)
            work.end(m1)
            await_well(client, seconds=60)
    step("done")


if __name__ == "__main__":
    inside_namespaces()
    main()
