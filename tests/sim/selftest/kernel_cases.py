"""Checks that simulated sockets, epoll, threads and processes behave as on Linux: these cases must pass on both."""

import errno
import fcntl
import os
import queue
import random
import select
import signal
import socket
import struct
import subprocess
import tempfile
import threading
import time
import unittest
from select import EPOLLERR, EPOLLET, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP

PATIENCE = 60  # seconds


def events(end: socket.socket, awaited: int) -> int:
    """Waits until the socket has the poll event `awaited`, and returns all events that it then has."""
    poller = select.poll()
    poller.register(end, awaited)
    assert poller.poll(PATIENCE * 1000)
    poller.modify(end, EPOLLIN | EPOLLOUT | EPOLLRDHUP)
    return poller.poll(0)[0][1]


class Tcp(unittest.TestCase):
    def setUp(self) -> None:
        self.listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.client = self.enterContext(socket.create_connection(self.listener.getsockname()))
        self.server = self.enterContext(self.listener.accept()[0])
        self.epoll = self.enterContext(select.epoll())

    def test_addresses(self) -> None:
        self.assertEqual(self.client.getsockname(), self.server.getpeername())
        self.assertEqual(self.client.getpeername(), self.listener.getsockname())
        with self.assertRaises(OSError) as raised:
            socket.create_server(self.listener.getsockname())
        self.assertEqual(raised.exception.errno, errno.EADDRINUSE)

    def test_a_long_stream_arrives_in_order(self) -> None:
        data = random.Random(1).randbytes(5_000_001)
        threading.Thread(target=self.client.sendall, args=[data]).start()
        with self.server.makefile("rb") as stream:
            self.assertTrue(stream.read(len(data)) == data)

    def test_scatter_gather_and_peek(self) -> None:
        self.client.sendmsg([b"ab", b"", b"cde"])
        self.assertEqual(self.server.recv(3, socket.MSG_PEEK), b"abc")
        pieces = [bytearray(1), bytearray(4)]
        self.server.recvmsg_into(pieces)
        self.assertEqual(pieces, [b"a", b"bcde"])
        self.assertRaises(BlockingIOError, self.server.recv, 1, socket.MSG_DONTWAIT)

    def test_half_close(self) -> None:
        self.client.shutdown(socket.SHUT_WR)
        self.assertEqual(events(self.server, EPOLLRDHUP), EPOLLIN | EPOLLOUT | EPOLLRDHUP)
        self.assertEqual(self.server.recv(1), b"")
        self.assertRaises(BrokenPipeError, self.client.send, b"x")
        self.server.send(b"y")
        self.server.close()
        self.assertEqual(events(self.client, EPOLLHUP), EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLHUP)
        self.assertEqual([self.client.recv(9), self.client.recv(9)], [b"y", b""])

    def test_the_second_send_to_a_closed_peer_fails(self) -> None:
        self.server.close()
        self.assertEqual(self.client.recv(1), b"")
        self.client.send(b"x")
        self.assertTrue(events(self.client, EPOLLERR) & EPOLLHUP)
        self.assertRaises(BrokenPipeError, self.client.send, b"x")

    def test_closing_with_unread_data_resets(self) -> None:
        self.client.send(b"x")
        events(self.server, EPOLLIN)
        self.server.close()
        self.assertRaises(ConnectionResetError, self.client.recv, 1)
        self.assertEqual(self.client.recv(1), b"")

    def test_data_before_a_reset_stays_readable(self) -> None:
        self.server.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.server.send(b"x")
        self.server.close()
        events(self.client, EPOLLERR)
        self.assertEqual(self.client.recv(9), b"x")
        self.assertRaises(ConnectionResetError, self.client.recv, 1)

    def test_a_closed_listener_resets_its_queue(self) -> None:
        with socket.create_connection(self.listener.getsockname()) as waiting:
            events(self.listener, EPOLLIN)
            self.listener.close()
            self.assertRaises(ConnectionResetError, waiting.recv, 1)

    def test_refusal(self) -> None:
        with socket.socket() as deaf, socket.socket() as end:
            deaf.bind(("127.0.0.1", 0))
            end.setblocking(False)
            self.assertEqual(end.connect_ex(deaf.getsockname()), errno.EINPROGRESS)
            self.assertTrue(events(end, EPOLLOUT) & EPOLLERR)
            for error in (errno.ECONNREFUSED, 0):
                self.assertEqual(end.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR), error)

    def test_a_duplicate_keeps_the_connection(self) -> None:
        with self.client.dup() as copy:
            self.client.close()
            copy.send(b"x")
        self.assertEqual([self.server.recv(9), self.server.recv(9)], [b"x", b""])

    def test_a_window_that_stays_closed_times_out(self) -> None:
        self.client.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 300)
        self.assertRaises(TimeoutError, self.client.sendall, bytes(100 << 20))

    def test_edges_and_levels(self) -> None:
        ready = [(self.server.fileno(), EPOLLIN)]
        self.epoll.register(self.server, EPOLLIN | EPOLLET)
        self.assertRaises(FileExistsError, self.epoll.register, self.server)
        for _ in range(2):
            self.client.send(b"x")
            self.assertEqual([self.epoll.poll(PATIENCE), self.epoll.poll(0)], [ready, []])
        self.epoll.modify(self.server, EPOLLIN | EPOLLET)
        self.assertEqual([self.epoll.poll(0), self.epoll.poll(0)], [ready, []])
        self.epoll.modify(self.server, EPOLLIN)
        self.assertEqual([self.epoll.poll(0), self.epoll.poll(0)], [ready, ready])
        self.server.close()
        self.assertEqual(self.epoll.poll(0), [])

    def test_room_in_a_full_buffer_is_an_edge(self) -> None:
        self.epoll.register(self.client, EPOLLOUT | EPOLLET)
        self.epoll.poll(0)
        sent = 0
        with self.assertRaises(BlockingIOError):
            while True:
                sent += self.client.send(bytes(1 << 20), socket.MSG_DONTWAIT)
        while sent:
            sent -= len(self.server.recv(sent))
        self.assertEqual(self.epoll.poll(PATIENCE), [(self.client.fileno(), EPOLLOUT)])


class Local(unittest.TestCase):
    def test_a_unix_socket_is_found_by_its_file(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        listener, client, late = (self.enterContext(socket.socket(socket.AF_UNIX)) for _ in range(3))
        listener.bind(f"{folder}/old")
        listener.listen()
        os.rename(f"{folder}/old", f"{folder}/new")
        self.assertRaises(FileNotFoundError, client.connect, f"{folder}/old")
        client.connect(f"{folder}/new")
        listener.accept()[0].close()
        self.assertRaises(BrokenPipeError, client.send, b"x")
        listener.close()
        self.assertRaises(ConnectionRefusedError, late.connect, f"{folder}/new")

    def test_select_over_all_kinds(self) -> None:
        one, other = (self.enterContext(end).fileno() for end in socket.socketpair())
        event = os.eventfd(0)
        writers = dict([(one, other), (event, event), os.pipe()])
        for reader, writer in writers.items():
            threading.Timer(0.01, os.write, [writer, b"12345678"]).start()
            self.assertEqual(select.select(writers, [], [], PATIENCE)[0], [reader])
            self.assertEqual(os.read(reader, 8), b"12345678")

    def test_a_timed_wait_lasts(self) -> None:
        begin = time.monotonic()
        self.assertRaises(queue.Empty, queue.Queue().get, timeout=0.02)
        self.assertGreaterEqual(time.monotonic() - begin, 0.02)

    def test_a_pipeline(self) -> None:
        data = random.Random(1).randbytes(2_500_000)
        done = subprocess.run("cat | cat; exit 3", shell=True, input=data, capture_output=True)
        self.assertEqual((done.returncode, done.stdout == data), (3, True))

    def test_a_missing_program(self) -> None:
        self.assertRaises(FileNotFoundError, subprocess.run, ["/no/such/program"])

    def test_signals_end_a_process_and_free_its_locks(self) -> None:
        for number in (signal.SIGKILL, signal.SIGTERM):
            with tempfile.NamedTemporaryFile() as file:
                with open(file.name) as held:
                    fcntl.flock(held, fcntl.LOCK_EX)
                    child = subprocess.Popen(["sleep", "1000"], stdin=held)
                self.assertRaises(BlockingIOError, fcntl.flock, file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                child.send_signal(number)
                self.assertEqual(child.wait(), -number)
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)


if __name__ == "__main__":
    unittest.main()
