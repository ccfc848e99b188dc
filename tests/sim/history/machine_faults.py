"""Faults of processes, power, clocks and the network."""

import contextlib
import shutil
import signal
import time
from collections.abc import Iterator

import world
from support.dev_cluster import etcd_of
from support.wait import holds_within
from history import verdict
from history.fault_points import PASSED_BY_NEW_MEMBERS, PASSED_IN_TAKE_OVERS
from history.kinds import BRIEF, LONG
from history.plan import CHUNKSERVER
from history.rack import OTHER_PORT
from history.strike import REPORTED_WITHIN, Strike
from sim_cluster import PORTS, kind_of

LONGEST_DRIFT = 500  # parts per million: the most that NTP corrects


def _maybe_crash_again(strike: Strike) -> None:
    """Half of the time, kills the server again right after its restart, so that others may never notice that run."""
    if strike.chance.random() < 0.5:
        time.sleep(strike.chance.uniform(0, 0.05))
        with strike.rack.stopped(strike.name, how=signal.SIGKILL):
            verdict.say(f"{strike.name} has crashed again")


def kill(strike: Strike) -> None:
    strike.reached(strike.rack.pid(strike.name))
    with strike.rack.stopped(strike.name, how=signal.SIGKILL):
        strike.wait()
    _maybe_crash_again(strike)


def outage(strike: Strike) -> None:
    strike.reached()
    with strike.rack.stopped(strike.name):
        strike.wait()


def crash_loop(strike: Strike) -> None:
    rack, begin, up, down = strike.rack, world.now(), strike.chance.uniform(2, 4), strike.chance.uniform(0, 1)
    strike.reached()
    while world.now() < begin + strike.fault.lasts:
        with rack.stopped(strike.name, how=signal.SIGKILL):
            time.sleep(down)
        time.sleep(up)
    promise = strike.checker.promise
    alone = world.now() > promise.last_change + REPORTED_WITHIN and len(promise.active) == 1
    if alone and (strike.fault.role == CHUNKSERVER or rack.metaservers == [strike.name]):
        verdict.expect(not rack.is_well(), "unreported fault", f"all is said to be well between crashes: {strike.fault}")


def freeze(strike: Strike) -> None:
    strike.reached(strike.rack.pid(strike.name))
    with strike.rack.held_down(strike.name), strike.rack.frozen(strike.name):
        strike.wait()


def stalled_thread(strike: Strike) -> None:
    if pid := strike.rack.pid(strike.name):
        strike.reached()
        world.stall_thread(pid, strike.chance.randrange(1000), strike.fault.lasts)
        strike.wait()


def slow_server(strike: Strike) -> None:
    """Slows down the server's processors, its disk or its outgoing network links, chosen at random."""
    machine, disk, delay = strike.machine, strike.disk, strike.chance.choice([0.05, 0.3, 1])

    def delay_links(seconds: float) -> None:
        for other in strike.others():
            world.set_link(machine, other, delay=seconds)

    slow_down = strike.chance.choice([machine.set_slowness, disk.set_delay, delay_links])
    verdict.say(f"{slow_down.__name__}({delay})")
    strike.reached()
    with strike.rack.condition(lambda: slow_down(delay), lambda: slow_down(0)):
        strike.wait()


@contextlib.contextmanager
def _killed_at_point(strike: Strike) -> Iterator[bool]:
    """Restarts the server so that it kills itself at the fault's FAULT_POINT. Yields whether it has done so.

    Either way, the server is down during the block.
    """
    rack, name = strike.rack, strike.name
    point = strike.fault.point.partition("*")[0]
    rack.next_environment[name] = {"SHOAL_TEST_KILL_AT": strike.fault.point}
    with rack.stopped(name):
        if point in PASSED_BY_NEW_MEMBERS:
            shutil.rmtree(strike.disk.path / "db")
    with rack.held_down(name):
        if point in PASSED_IN_TAKE_OVERS:
            holds_within(BRIEF, lambda: not rack.pid(name) or rack.operate("meta", "switch-to", name))
        holds_within(LONG, lambda: not rack.pid(name))
        rack.next_environment.pop(name, None)
        died = f"killed at the fault point {point}\n" in rack.log(name)
        if died:
            verdict.count("fault points", point)
        with rack.stopped(name):
            yield died


def fault_point(strike: Strike) -> None:
    with _killed_at_point(strike) as died:
        strike.reached(died)
        time.sleep(strike.chance.uniform(0, 2))
    _maybe_crash_again(strike)


def power_cut(strike: Strike) -> None:
    """Cuts the machine's power, at once or when the server reaches the fault's FAULT_POINT.

    Sometimes a chunkserver is killed instead, and only its disks lose power and are mounted anew, without a reboot.
    """
    rack, name = strike.rack, strike.name
    survival = strike.chance.choice([None, *[world.stream(f"power {strike.fault.number} {name}")] * 2])
    strike.reached()
    if strike.chance.random() < 0.3 and name in rack.chunkservers and not strike.fault.point:
        with rack.stopped(name, how=signal.SIGKILL):
            with world.time_stopped():
                for disk in filter(None, [strike.disk, rack.second_disks.get(name)]):
                    disk.lose_unsynced(survival)
                    disk.remount()
            return strike.wait()
    with _killed_at_point(strike) if strike.fault.point else rack.held_down(name):
        with rack.starting:
            rack.unpowered[name] += 1
            if rack.unpowered[name] == 1:
                strike.machine.cut_power(survival, strike.chance.choice([512, 4096]))
        strike.wait()
        rack.unpowered[name] -= 1
        if not rack.unpowered[name]:
            strike.machine.boot()


def suspension(strike: Strike) -> None:
    strike.reached()
    with strike.rack.held_down(strike.name):
        strike.machine.suspend(strike.fault.lasts)
        strike.wait()


def wrong_clock(strike: Strike) -> None:
    jump = strike.chance.choice([-1, 1]) * strike.chance.choice([2, 90, 3600])
    verdict.say(f"the clock jumps by {jump} s")
    strike.reached()
    strike.machine.set_drift(strike.chance.randint(-LONGEST_DRIFT, LONGEST_DRIFT))
    strike.machine.jump_wall_clock(jump)
    strike.wait()
    strike.machine.jump_wall_clock(-jump)


def partition(strike: Strike) -> None:
    strike.reached()
    others = [*strike.others(), world.control()]
    with strike.rack.condition(lambda: world.partition([strike.machine], others), world.heal_network):
        strike.wait()


def cut_link(strike: Strike) -> None:
    """Cuts the network in one direction only, between the struck machine and each of one or two others."""
    peers = strike.chance.sample(strike.others(), strike.chance.randint(1, 2))
    links = [strike.chance.sample([strike.machine, peer], 2) for peer in peers]
    verdict.say(", ".join(f"{source.name} can't send to {target.name}" for source, target in links))

    def cut() -> None:
        for source, target in links:
            world.set_link(source, target, cut=True)

    strike.reached()
    with strike.rack.condition(cut, world.heal_network):
        strike.wait()


def closed_port(strike: Strike) -> None:
    """Makes a firewall drop or refuse packets to the server's port. Sometimes the server is restarted meanwhile."""
    machine, port = strike.machine, PORTS[kind_of(strike.name)]
    state = strike.chance.choice([world.Port.DROP, world.Port.DROP, world.Port.REFUSE])

    def close() -> None:
        machine.set_port(port, state)
        machine.set_port(OTHER_PORT, state)

    strike.reached()
    with strike.rack.condition(close, world.heal_network):
        if strike.chance.random() < 0.3:
            strike.rack.restart(strike.name)
        strike.wait()


def small_mtu(strike: Strike) -> None:
    inbound, outbound = strike.chance.choice([(1500, 1500), (1500, None), (None, 1500)])
    verdict.say(f"the largest packets are {inbound} inbound and {outbound} outbound")

    def limit() -> None:
        for other in strike.others():
            world.set_link(other, strike.machine, largest_packet=inbound)
            world.set_link(strike.machine, other, largest_packet=outbound)

    strike.reached()
    with strike.rack.condition(limit, world.heal_network):
        strike.wait()


def stalled_transfers(strike: Strike) -> None:
    """Makes each connection to or from the machine get stuck after it has carried a certain number of bytes."""
    limit = strike.chance.choice([300_000, 2_000_000])

    def impose() -> None:
        for other in strike.others():
            world.set_link(other, strike.machine, stall_after=limit)
            world.set_link(strike.machine, other, stall_after=limit)

    strike.reached()
    with strike.rack.condition(impose, world.heal_network):
        strike.wait()


def resets(strike: Strike) -> None:
    strike.reached()
    end = world.now() + strike.fault.lasts
    while world.now() < end:
        strike.machine.reset_connections()
        time.sleep(strike.chance.uniform(0, 3))


def etcd_trouble(strike: Strike) -> None:
    """Stops the etcd on the struck metaserver's machine for a while, or makes its answers get lost."""
    member = strike.rack.etcd.members[etcd_of(strike.name)]

    def lose_answers(lost: bool) -> None:
        member.loses_answers = lost

    strike.reached()
    losing = strike.rack.condition(lambda: lose_answers(True), lambda: lose_answers(False))
    with strike.chance.choice([losing, strike.rack.stopped(member.name)]):
        strike.wait()
