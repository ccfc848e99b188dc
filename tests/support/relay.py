"""A TCP proxy in front of a server, with which a test can delay or interrupt its connections."""

import contextlib
import socket
import threading
import time
from collections.abc import Iterator


class Relay:
    """Forwards connections to `port` on this machine.

    While `port` is 0 or nothing listens there, it closes new connections, and counts them in `refused`.
    """

    def __init__(self, port: int = 0, delay: float = 0) -> None:
        self.delay = delay  # seconds, in each direction
        self.port, self.passing, self.refused = port, threading.Event(), 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.passing.set()
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                caller = self.listener.accept()[0]
                server = socket.socket()
                if not self.port or server.connect_ex(("127.0.0.1", self.port)):
                    caller.close()
                    server.close()
                    self.refused += 1
                    continue
                ends = caller, server
                for end in ends:
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                for pair in (ends, ends[::-1]):
                    threading.Thread(target=self._pass, args=pair, daemon=True).start()

    def _pass(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while (data := source.recv(1 << 20)) and self.passing.wait():
                time.sleep(self.delay)
                sink.sendall(data)
        self.passing.wait()
        # Closing would not tell the peers, since a forked process may have copies of both sockets.
        for end in source, sink:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
        source.close()

    @contextlib.contextmanager
    def cut(self) -> Iterator[None]:
        self.passing.clear()
        try:
            yield
        finally:
            self.passing.set()
