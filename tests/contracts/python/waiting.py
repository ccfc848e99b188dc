"""Checks that a signal interrupts a wait for a server or a lock, and that a warning says why connecting is slow."""
from __future__ import annotations

import fcntl
import signal
import socket
import subprocess
import sys
import threading

import shoal


def connecting() -> None:
    with socket.socket() as nobody:
        nobody.bind(("127.0.0.1", 0))  # reserves a port without listening, so connections are refused
        address = f"127.0.0.1:{nobody.getsockname()[1]}"
        program = f"import shoal; shoal.FileSystem(meta='{address}', timeout=60)"
        with subprocess.Popen([sys.executable, "-c", program], stderr=subprocess.PIPE, text=True) as child:
            assert child.stderr
            warning = child.stderr.readline()
            assert address in warning and "refused" in warning, warning
            child.send_signal(signal.SIGINT)
            _, rest = child.communicate(timeout=20)  # well before the child's own timeout of 60 s
    assert child.returncode == -signal.SIGINT and rest.endswith("KeyboardInterrupt\n"), rest
    assert "still connecting" not in rest, "it warns more than once"


class Alarm(Exception):
    pass


def locking() -> None:
    """A signal handler's exception must interrupt a blocked flock, twice in a row, and must leave no lock behind."""
    with shoal.FileSystem() as fs:
        fs.open("/waiting", "w").close()

        def ring(*_: object) -> None:
            fs.stat("/waiting")  # a signal handler may use the FileSystem whose call it has interrupted
            raise Alarm

        signal.signal(signal.SIGALRM, ring)
        with fs.open("/waiting", "rb", buffering=0) as holder, fs.open("/waiting", "rb", buffering=0) as other:
            holder.flock(fcntl.LOCK_EX)
            end = threading.Timer(20, holder.flock, [fcntl.LOCK_UN])
            end.start()
            for _ in range(2):
                signal.setitimer(signal.ITIMER_REAL, 0.3)
                try:
                    other.flock(fcntl.LOCK_EX)
                except Alarm:
                    continue
                raise AssertionError("two have the lock")
            assert end.is_alive(), "the alarm was heard only when the lock was free"
            end.cancel()
            holder.flock(fcntl.LOCK_UN)
            holder.flock(fcntl.LOCK_EX | fcntl.LOCK_NB)
        fs.remove("/waiting")


connecting()
locking()
print("signals end the waiting")
