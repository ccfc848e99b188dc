"""Checks that calls succeed while enough servers work, and that Shoal's reports about faulty servers are true."""

import contextlib
import itertools
import os
import signal
import threading
import time

import world
from support.wait import await_that
from history import verdict
from sim_cluster import PORTS
from stage import FILE, Stage, main


def test_a_rack_behind_a_wrong_mtu_is_left_out_and_stays_out() -> None:
    stage = Stage(27)
    names = [server["name"] for server in sorted(stage.ask("servers")["servers"], key=lambda server: server["id"])]
    rack = set(names[9:18])
    for inside, outside in itertools.product(rack, set(names) - rack):
        world.set_link(stage.machines[inside], stage.machines[outside], largest_packet=1500)
        world.set_link(stage.machines[outside], stage.machines[inside], largest_packet=1500)
    time.sleep(15)
    for _ in range(6):
        assert {server["name"] for server in stage.ask("servers")["servers"] if server.get("impairment")} == rack
        time.sleep(4)


def test_a_slow_link_is_left_out_while_its_server_has_much_to_report() -> None:
    stage, slow = Stage(5), "chunkserver-1"
    with stage.client() as fs:
        files = [fs.open(f"/{number}", "xb", buffering=0) for number in range(20)]
        for file in files:
            file.write(bytes(200_000))
            file.close()
        image = stage.image_of(slow)
        for number in range(len(files)):
            fs.remove(f"/{number}")
    time.sleep(30)
    with stage.stopped(slow), stage.unplugged(slow):
        # The image has replicas of deleted files that may lack writes. No recovery will check them, so the server keeps
        # reporting them.
        stage.disks[slow] = image
    time.sleep(2)
    for name, other in stage.machines.items():
        if name != slow:
            world.set_link(stage.machines[slow], other, delay=1.6)
    time.sleep(25)
    assert [server["name"] for server in stage.ask("servers")["servers"] if server.get("impairment")] == [slow]


def test_a_server_that_advertises_the_address_of_another_does_not_cut_it_off_race() -> None:
    stage = Stage(5)
    with stage.stopped("chunkserver-5"), open(stage.folder / "etc/chunkserver-5.conf", "a") as config:
        config.write(f"advertise = {stage.address('chunkserver-1')}\n")
        time.sleep(15)
    time.sleep(20)
    assert not stage.operate("health", "SERVER_IMPAIRED")
    for number in range(8):
        stage.write(f"/{number}")


def test_a_first_holder_that_resets_connections_does_not_push_out_the_others() -> None:
    stage = Stage(5)
    stage.write()
    first, *others = stage.holders()
    stage.machines[first].set_port(PORTS["chunkserver"], world.Port.REFUSE)
    stage.write()
    assert first not in stage.holders() and {*others} <= {*stage.holders()}


def test_a_clone_does_not_wait_for_the_disk_of_another_file() -> None:
    stage = Stage(2, replicas=1, disk_timeout="0")
    with stage.client() as fs:
        paths = [f"/{number}" for number in range(8)]
        files = [fs.open(path, "xb", buffering=0) for path in paths]
        for file in files:
            file.write(b"unsynced")
            file.flush()
        slow = stage.holders("/0")[0]
        source = next(path for path in paths if stage.holders(path) != [slow])
        stage.disks[slow].hang(world.Calls.SYNC)
        began = world.now()
        stage.must("clone", f"shoal:{source}", "shoal:/clone")
        assert world.now() - began < 5
        stage.disks[slow].heal()


def test_a_clone_waits_for_a_file_that_is_renamed_inside_it() -> None:
    os.environ.pop("SHOAL_TEST_CAPS")
    stage = Stage(2, replicas=1, disk_timeout="0")
    stage.must("mkdir", "-p", "shoal:/tree/deep")
    with stage.client() as fs:
        paths = [f"/{number}" for number in range(8)]
        for path in paths:
            with fs.open(path, "xb", buffering=0) as file:
                file.write(b"unsynced")
    with stage.client() as fs:  # a new client: the writer is gone, so the clone need not lock it out
        on_server = {stage.holders(path)[0]: path for path in paths}
        for server, name in zip(stage.chunkservers, ("first", "deep/second"), strict=True):
            fs.rename(on_server[server], f"/tree/{name}")
            stage.disks[server].hang(world.Calls.SYNC)

        def rename_behind_the_walk() -> None:
            time.sleep(3)
            fs.rename("/clone/deep/second", "/clone/second")
            stage.disks["chunkserver-1"].heal()
            stage.stop("chunkserver-2", how=signal.SIGKILL)

        verdict.start_thread(rename_behind_the_walk)
        assert "/clone/second: its data can't be synced" in stage.shoal("clone", "shoal:/tree", "shoal:/clone").stdout


def test_a_mirror_waits_for_servers_as_a_read_does() -> None:
    stage = Stage(3)
    stage.must("mkdir", "shoal:/d")
    stage.write("/d/file", 300_000)
    sides = [stage.machines[stage.clients[0]]], [stage.machines[server] for server in stage.chunkservers]
    world.partition(*sides)
    threading.Timer(15, world.partition, (*sides, False)).start()
    with stage.client(timeout=30) as fs:
        fs.mirror("/d", fs, "/copy")
    stage.contents["/copy/file"] = stage.contents["/d/file"]
    assert stage.is_readable("/copy/file")


def test_a_long_count_is_renewed_unasked() -> None:
    stage = Stage(4, grace="60s")
    for number in range(60):
        stage.write(f"{FILE}-{number}", 10)
    stage.stop("chunkserver-1")
    stage.machines["metaserver"].set_slowness(0.2)
    await_that("the chunks are counted", lambda: (status := stage.ask("status"))["complete"] and status["chunks_short"])
    stage.machines["metaserver"].set_slowness(0)
    time.sleep(500)
    assert stage.ask("status")["chunks_short"] == 0


def test_stat_and_why_tell_of_servers_that_have_not_reported() -> None:
    stage = Stage(3)
    for number in range(50):
        stage.write(f"/{number}")
    stage.stop("chunkserver-1")
    # Without its index, the server must read the header of every replica before it can report them.
    (stage.disks["chunkserver-1"].path / "index").unlink(missing_ok=True)
    stage.disks["chunkserver-1"].set_delay(0.2)
    stage.start("chunkserver-1")
    time.sleep(2)
    for command in ("stat", "why"):
        assert "has not reported all its replicas" in stage.shoal(command, "shoal:/0").stdout


def test_why_tells_what_a_missing_copy_waits_for() -> None:
    stage = Stage(3, grace="120s")
    stage.write(FILE)
    stage.stop("chunkserver-1")

    def why() -> str:
        return stage.shoal("why", f"shoal:{FILE}").stdout

    await_that("the grace is named", lambda: "chunkserver-1 may come back within the grace period" in why())
    await_that("the lack of a target is named", lambda: "found no chunkserver to copy from or to" in why(), 200)


def test_why_has_a_reason_for_chunks_that_no_queue_has_room_for() -> None:
    stage, paths = Stage(4, grace="10s", copy_rate="4KiB/s"), [f"/{number}" for number in range(40)]
    for path in paths:
        stage.write(path, 1_000_000)
    short = [path for path in paths if "chunkserver-1" in stage.holders(path)]
    stage.stop("chunkserver-1")
    time.sleep(30)
    answers = [stage.shoal("why", f"shoal:{path}").stdout for path in short]
    assert all(": its repair " in answer or ": its new copy " in answer for answer in answers), answers
    assert any("other chunks of chunkserver-1 go first" in answer for answer in answers), answers


def test_a_rack_whose_disks_are_drained_makes_no_chunk_misplaced() -> None:
    stage = Stage(3, replicas=2)
    for server, rack in zip(stage.chunkservers, "aab", strict=True):
        stage.must("rack", server, rack)
    stage.write()
    stage.must("drain", f"chunkserver-3:{stage.disks['chunkserver-3'].path}", "--wait")
    stage.must("fsck")


def test_a_copy_on_a_drained_disk_does_not_make_a_stop_safe() -> None:
    stage = Stage(3)
    stage.write()
    stage.must("safe-to-stop", "chunkserver-2")
    stage.must("drain", f"chunkserver-1:{stage.disks['chunkserver-1'].path}")
    assert stage.shoal("safe-to-stop", "chunkserver-2").returncode == 1


def test_why_has_a_reason_for_each_chunk_of_a_slow_drain() -> None:
    stage, paths = Stage(4), [f"/{number}" for number in range(40)]
    for path in paths:
        stage.write(path, 1_000_000)
    stage.must("rebalance", "set", "--rate", "4KiB/s")
    stage.must("drain", "chunkserver-1")
    time.sleep(10)
    answers = [stage.shoal("why", f"shoal:{path}").stdout for path in paths if "chunkserver-1" in stage.holders(path)]
    assert len(answers) > 10 and all(": its move " in answer for answer in answers), answers


def test_why_names_a_bad_copy_that_waits_to_be_mended() -> None:
    stage = Stage(2, replicas=2, grace="10m")
    stage.write()
    stage.stop("chunkserver-2")
    (piece,) = stage.pieces("chunkserver-1")
    stage.disks[piece.server].rot(piece.path, piece.offset, bytes([piece.blocks[0][0] ^ 1]))
    assert not stage.is_readable()
    await_that("it is named", lambda: "its bad copy on chunkserver-1" in stage.shoal("why", f"shoal:{FILE}").stdout)


def test_crowded_parts_are_not_ruled_out_before_they_are_counted() -> None:
    stage = Stage(3, replicas=2)
    stage.must("policy", "set", "shoal:/", "--code", "2+1")
    for number in range(60):
        stage.write(f"{FILE}-{number}", 10)
    stage.restart("metaserver")
    time.sleep(60)
    stage.machines["metaserver"].set_slowness(0.05)
    done = stage.shoal("health", "PARTS_CROWDED")
    assert (done.returncode, "still being counted" in done.stdout) == (4, True), done.stdout
    stage.machines["metaserver"].set_slowness(0)
    await_that("they are counted", lambda: stage.operate("health", "PARTS_CROWDED"))


def test_top_counts_the_bytes_of_every_client() -> None:
    stage = Stage(1, replicas=1)
    with contextlib.ExitStack() as opened:
        clients = [opened.enter_context(stage.connect(f"writer-{number}", 10)) for number in range(5)]
        files = [opened.enter_context(fs.open(f"/{number}", "xb", buffering=0)) for number, fs in enumerate(clients)]
        for _ in range(12):
            for file in files:
                file.write(b"counted")
                file.sync()
            time.sleep(1)
        listed = stage.ask("status")["clients"]
        assert sum(client["activity"]["written_bytes_per_second"] > 0 for client in listed) == len(clients), listed


def test_a_restore_blames_only_the_server_that_is_down() -> None:
    stage, backup = Stage(4, grace="10m"), str(world.ROOT / "backup")
    stage.write()
    stage.must("meta", "backup", backup)
    stage.stop("chunkserver-1", "metaserver")
    stage.restore(backup)
    stage.start("metaserver")
    time.sleep(10)
    # Cut off the notes, since the one about SHOAL_TEST_CAPS names every server.
    said = stage.shoal("health").stdout.partition("Note:")[0]
    assert {server for server in stage.chunkservers if server in said} == {"chunkserver-1"}, said
    assert "NO_SERVERS" not in said, said
    assert stage.shoal("health", "CHUNKS_LOST").returncode == 4
    stage.must("remove", "chunkserver-1", "--force")
    await_that("the restore ends", stage.is_readable)


def _expect_new_key_to_wait(stage: Stage, absent: str) -> None:
    key = f"--key={stage.folder}/cluster.key"
    for step in ("add", "use"):
        done = stage.shoal("key", step, key)
        assert done.returncode == 1 and f"{absent} on" in done.stdout, done.stdout
    time.sleep(600)
    stage.must("key", "use", key)


def test_a_new_key_waits_for_a_chunkserver_that_a_restart_has_not_heard_of() -> None:
    stage = Stage(3)
    with stage.frozen("chunkserver-1"):
        stage.restart("metaserver")
        _expect_new_key_to_wait(stage, "chunkserver-1")


def test_a_new_key_waits_for_a_standby_that_is_away() -> None:
    stage = Stage(1, replicas=1, standbys=2)
    standby = next(name for name in stage.metaservers if name != stage.standbys()["primary"])
    with stage.frozen(standby):
        time.sleep(20)
        _expect_new_key_to_wait(stage, standby)


def test_revoking_a_key_counts_its_client_on_a_slow_disk() -> None:
    stage = Stage(1, replicas=1)
    key = world.ROOT / "alice.key"
    key.touch(0o600)
    key.write_text(stage.ask("key", "client", "alice")["key"])
    with stage.client(key=str(key)) as fs:
        fs.stat("/")
        stage.disks["metaserver"].set_delay(3)
        assert "1 client used it" in (said := stage.shoal("key", "revoke", "alice").stdout), said


def test_a_read_only_metaserver_does_not_spin_on_the_lease_of_a_client_that_has_left() -> None:
    stage = Stage(1, replicas=1)
    stage.write()
    with stage.client() as reader:
        with contextlib.suppress(OSError), stage.client() as holder, holder.open(FILE, "r+b", buffering=0) as file:
            file.write(stage.contents[FILE])
            file.sync()
            stage.disks["metaserver"].fail(world.Calls.SYNC)
            assert not stage.operate("snapshot", "create", "shoal:/")
        time.sleep(10)
        with contextlib.suppress(OSError):
            reader.stat(FILE)
    assert 0 < (stage.folder / "log/metaserver.log").read_text().count("is closed: its process exited") < 100


def test_a_metaserver_that_cannot_write_still_reports_and_logs_little() -> None:
    stage = Stage(3)
    stage.write()
    # Stop a chunkserver, so that the chunk lacks a replica and the reports below have to read its record.
    with stage.stopped("chunkserver-1"), stage.client() as fs:
        stage.disks["metaserver"].fail(world.Calls.WRITE)
        with contextlib.suppress(OSError):
            fs.clone(FILE, "/clone")  # changes the chunk's record, but only in memory, as the disk fails
        assert "READ_ONLY" in [check["code"] for check in stage.ask("health")["checks"]]
        for command in (["status"], ["fsck"], ["why", f"shoal:{FILE}"]):
            assert "error" not in stage.ask(*command), command
    time.sleep(120)
    assert (stage.folder / "log/metaserver.log").read_text().count("session") < 40


def test_free_space_does_not_end_what_only_a_restart_ends() -> None:
    stage = Stage(1, replicas=1)
    stage.write()
    with stage.client() as fs, fs.open(FILE, "r+b", buffering=0) as file:
        stage.disks["metaserver"].fill()
        # Make many changes, since the first ones still fit into disk blocks that are already allocated.
        assert not all(stage.operate("snapshot", "create", "shoal:/", f"s{n}") for n in range(50))
        time.sleep(3)
        stage.disks["metaserver"].heal()
        time.sleep(3)
        assert "restart the metaserver" in stage.ask("mode").get("reason", "")
        with contextlib.suppress(OSError):
            file.write(b"accepted, though its size and time can't be stored")
            raise AssertionError("the client was told that it may write")
    stage.restart("metaserver")
    await_that("all is well", stage.is_well)
    stage.write()


def test_a_machine_remembers_the_standbys() -> None:
    stage = Stage(3, standbys=2)
    stage.config.write_text(f"meta = {stage.address('metaserver')}\nkey = {stage.folder}/cluster.key\n")
    (stage.folder / "cluster.key.metaservers").unlink(missing_ok=True)
    stage.write()
    stage.stop("metaserver")
    assert stage.is_readable()
    stage.must("meta", "standby", "status")
    assert not stage.operate("ls", "--meta", "127.0.0.1:7699", "shoal:/")
    stage.stop("metaserver-3")
    time.sleep(10)
    assert "shoal meta standby status" in stage.ask("status")["error"]["next"]


def test_a_machine_remembers_a_standby_that_has_become_the_only_metaserver() -> None:
    stage = Stage(3, standbys=2)
    stage.config.write_text(f"meta = {stage.address('metaserver')}\nkey = {stage.folder}/cluster.key\n")
    stage.write()
    stage.must("meta", "switch-to", "metaserver-2")
    learned = (memory := stage.folder / "cluster.key.metaservers").read_text()
    stage.must("meta", "standby", "disable")
    stage.stop("metaserver", "metaserver-3")
    time.sleep(5)
    # Put the old list of metaservers back, as on a machine that has not seen the standbys being disabled.
    memory.write_text(learned)
    stage.must("ls", "--meta", stage.address("metaserver-2"), "shoal:/")
    # Read twice: neither `ls --meta` nor the first reader may erase the machine's list of known metaservers.
    for _ in range(2):
        assert stage.is_readable()


def test_a_restarted_metaserver_reports_a_closed_port_at_once() -> None:
    stage = Stage(3)
    stage.machines["chunkserver-1"].set_port(PORTS["chunkserver"], world.Port.REFUSE)
    stage.restart("metaserver")
    for _ in range(40):
        assert not stage.is_well()
        time.sleep(0.2)


if __name__ == "__main__":
    main(globals())
