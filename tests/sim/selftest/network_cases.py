"""Runs inside the simulator, and checks that its faults of networks, machines and processes do what they should."""

import fcntl
import os
import pathlib
import random
import select
import signal
import socket
import struct
import subprocess
import termios
import threading
import time
import unittest

import world


class Network(unittest.TestCase):
    def setUp(self) -> None:
        world.heal_network()
        self.near, self.far = world.Machine("near"), world.Machine("far")
        with self.far.enter():
            self.listener = self.enterContext(socket.create_server(("0.0.0.0", 80)))
        self.client = self.connect()
        self.server = self.enterContext(self.listener.accept()[0])
        self.client.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 8000)
        self.begin = world.now()

    def connect(self) -> socket.socket:
        with self.near.enter():
            return self.enterContext(socket.create_connection(("far", 80)))

    def expect_elapsed(self, seconds: float) -> None:
        self.assertAlmostEqual(world.now() - self.begin, seconds, delta=0.1)

    def test_each_machine_has_its_own_addresses(self) -> None:
        self.assertEqual(self.server.getpeername()[0], self.near.address)
        self.assertRaises(ConnectionRefusedError, socket.create_connection, ("127.0.0.1", 80))

    def test_delay_and_rate(self) -> None:
        world.set_link(self.near, self.far, delay=2, bytes_per_second=1000)
        self.client.send(bytes(500))
        self.server.recv(500)
        self.expect_elapsed(2.5)

    def test_a_short_partition_only_delays(self) -> None:
        world.partition([self.near], [self.far])
        self.client.send(b"x")
        threading.Timer(2, world.heal_network).start()
        self.assertEqual(self.server.recv(9), b"x")
        self.expect_elapsed(0.2 + 0.4 + 0.8 + 1.6)

    def test_data_arrives_although_acknowledgements_are_lost(self) -> None:
        world.set_link(self.far, self.near, cut=True)
        self.client.send(b"abc")
        self.assertEqual(self.server.recv(9), b"abc")
        self.assertEqual(fcntl.ioctl(self.client, termios.TIOCOUTQ, bytes(4)), struct.pack("i", 3))
        self.assertRaises(TimeoutError, self.client.recv, 1)
        self.expect_elapsed(8)

    def test_lost_large_packets(self) -> None:
        world.set_link(self.near, self.far, largest_packet=1000)
        for size in (1000, 1001, 1):
            self.client.send(bytes(size))
        self.assertRaises(TimeoutError, self.client.recv, 1)
        self.assertEqual(len(self.server.recv(9999)), 1000)

    def test_closed_ports(self) -> None:
        self.far.set_port(80, world.Port.DROP)
        self.assertRaises(TimeoutError, self.connect)
        self.expect_elapsed(127)
        self.assertTrue(world.reaches(self.near, self.far, 81))
        self.far.set_port(80, world.Port.REFUSE)
        self.assertRaises(ConnectionRefusedError, self.connect)
        self.client.send(b"x")
        self.assertRaises(ConnectionResetError, self.client.recv, 1)

    def test_resets(self) -> None:
        self.far.reset_connections()
        for end in (self.client, self.server):
            self.assertRaises(ConnectionResetError, end.recv, 1)

    def test_only_keep_alive_notices_a_power_cut(self) -> None:
        quiet = self.connect()
        self.client.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        self.client.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 10)
        self.client.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 2)
        self.far.cut_power()
        self.assertRaises(TimeoutError, self.client.recv, 1)
        self.expect_elapsed(12)
        self.far.boot()
        self.assertFalse(select.select([quiet], [], [], 100)[0])
        quiet.send(b"x")
        self.assertRaises(ConnectionResetError, quiet.recv, 1)

    def test_short_transfers_lose_nothing(self) -> None:
        world.set_short_transfers(1)
        self.addCleanup(world.set_short_transfers, 0)
        data = random.Random(1).randbytes(100_000)
        sent = self.client.send(data, socket.MSG_DONTWAIT)
        self.assertLess(sent, len(data))
        self.client.sendall(data[sent:])
        self.client.close()
        pieces = list(iter(lambda: self.server.recv(len(data)), b""))
        self.assertTrue(len(pieces) > 2 and b"".join(pieces) == data)


class Machines(unittest.TestCase):
    def setUp(self) -> None:
        self.machine = world.Machine(self.id()[-30:])
        self.begin = world.now()

    def sleeper(self) -> subprocess.Popen[bytes]:
        with self.machine.enter():
            child = subprocess.Popen(["sleep", "10"])
        time.sleep(1)
        return child

    def expect_end(self, child: subprocess.Popen[bytes], seconds: float, status: int = 0) -> None:
        self.assertEqual(child.wait(), status)
        self.assertAlmostEqual(world.now() - self.begin, seconds, delta=0.1)

    def test_drift(self) -> None:
        self.machine.set_drift(250_000)
        self.expect_end(self.sleeper(), 8)

    def test_suspension(self) -> None:
        child = self.sleeper()
        self.machine.suspend(5)
        self.expect_end(child, 15)

    def test_a_stalled_thread(self) -> None:
        child = self.sleeper()
        world.stall_thread(child.pid, 7, 20)
        self.expect_end(child, 21)

    def test_slowness(self) -> None:
        self.machine.set_slowness(1)
        with self.machine.enter():
            for _ in range(100):
                time.sleep(0.001)
        self.assertAlmostEqual(world.now() - self.begin, 50, delta=20)

    def test_a_frozen_process_takes_signals_later(self) -> None:
        child = self.sleeper()
        child.send_signal(signal.SIGSTOP)
        child.terminate()
        threading.Timer(30, child.send_signal, [signal.SIGCONT]).start()
        self.expect_end(child, 31, -signal.SIGTERM)

    def test_a_crash_passes_the_turn_on(self) -> None:
        if (child := os.fork()) == 0:
            os.abort()
        self.assertEqual(os.WTERMSIG(os.waitpid(child, 0)[1]), signal.SIGABRT)

    def test_a_reboot(self) -> None:
        child, boot_id = self.sleeper(), pathlib.Path("/proc/sys/kernel/random/boot_id")
        self.machine.jump_wall_clock(-3600)
        with self.machine.enter():
            before = boot_id.read_text()
            self.machine.cut_power()
            self.machine.boot()
            self.assertNotEqual(boot_id.read_text(), before)
            self.assertAlmostEqual(int(subprocess.check_output(["date", "+%s"])), time.time() - 3600, delta=2)
        self.expect_end(child, 1, -signal.SIGKILL)


if __name__ == "__main__":
    unittest.main()
