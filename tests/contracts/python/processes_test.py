"""Checks that written data survives however Python exits, and that the binding is safe with forks and threads."""
from __future__ import annotations

import fcntl
import os
import subprocess
import sys
import textwrap
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

import shoal
from shoal._library import Handle

WRITES = {  # programs that write, and flush any buffer, but never close the file
    "text": "f = files.open(path, 'w'); f.write('bytes'); f.flush()",
    "buffer": "f = files.open(path, 'wb'); f.write(b'bytes'); f.flush()",
    "update": "f = files.open(path, 'a+b'); f.write(b'bytes'); f.flush()",
    "raw": "f = files.open(path, 'wb', 0); f.write(b'bytes')",
    "flushed": "f = shoal.FileSystem(flush_on_close=False).open(path, 'wb', 0); f.write(b'bytes'); f.flush()",
    "lines": "f = files.open(path, 'w', 1); f.write('bytes\\n')",
    "fsspec": "import fsspec; f = fsspec.filesystem('shoal').open(path, 'w'); f.write('bytes'); f.flush()",
}
UNFLUSHED = {
    "raw": "f = shoal.FileSystem(flush_on_close=False).open(path, 'wb', 0); f.write(b'bytes')",
    "closed": "f = shoal.FileSystem(flush_on_close=False); g = f.open(path, 'w'); g.write('bytes'); g.close()",
}
ENDS = {
    "_exit": "work(); os._exit(0)",
    "worker": "worker = multiprocessing.get_context('fork').Process(target=work); worker.start(); worker.join()",
    "daemon": "work(); threading.Thread(target=lambda: time.sleep(100), daemon=True).start()",
}


def run(program: str, path: str) -> None:
    begin = f"import multiprocessing, os, threading, time, shoal\npath = {path!r}\n"
    done = subprocess.run([sys.executable, "-c", begin + textwrap.dedent(program)], timeout=120, text=True,
                          stderr=subprocess.PIPE)
    assert done.returncode == 0 and "Traceback" not in done.stderr, done.stderr


def test_bytes_outlive_the_process(files: shoal.FileSystem, top: str) -> None:
    cases = {f"{name}-_exit": (write, "_exit") for name, write in WRITES.items()}
    for name, write in {"text": WRITES["text"], **UNFLUSHED}.items():
        cases.update({f"{name}-{end}": (write, end) for end in ("worker", "daemon")})

    def what_is_left(name: str) -> str:
        write, end = cases[name]
        run(f"def work():\n global f; files = shoal.FileSystem(); {write}\n{ENDS[end]}", f"{top}/{name}")
        with files.open(f"{top}/{name}") as file:
            return file.read().strip()

    # Run the cases in parallel, since a read may have to wait until the leases of the exited process have expired.
    with ThreadPoolExecutor(len(cases)) as pool:
        left = {name: pool.submit(what_is_left, name) for name in cases}
    assert {name: found.result() for name, found in left.items()} == dict.fromkeys(cases, "bytes")


def test_fork_while_a_thread_connects(top: str) -> None:
    run("""
        import fsspec, shoal.spec, signal
        inside, connect, parent = threading.Event(), shoal.FileSystem._connect, os.getpid()
        def slowly(self):
            if os.getpid() == parent:
                inside.set()
                time.sleep(100)
            return connect(self)
        shoal.FileSystem._connect = slowly
        threading.Thread(target=fsspec.filesystem, args=["shoal"], daemon=True).start()
        inside.wait()
        if os.fork() == 0:
            signal.alarm(30)
            fsspec.filesystem("shoal").files.close()
            os._exit(0)
        assert os.wait()[1] == 0
    """, top)


def test_fork_while_threads_work(top: str) -> None:
    run("""
        import fsspec, signal
        fs, files = fsspec.filesystem("shoal"), shoal.FileSystem()
        shared = files.open(path + "/shared", "wb", 0)
        def work(step):
            while True:
                step()
        for step in (lambda: fs.pipe(path + "/f", b"x"), lambda: shared.write(b"x"),
                     lambda: shoal.FileSystem().close()):
            threading.Thread(target=work, args=[step], daemon=True).start()
        for number in range(300 if os.environ.get("SHOAL_LONG") == "1" else 15):
            if os.fork() == 0:
                signal.alarm(30)
                fs.pipe(f"{path}/{number}", b"x")
                fs.files.close()
                try:
                    shared.write(b"x")
                except OSError:
                    os._exit(0)
                os._exit(1)
            assert os.wait()[1] == 0
    """, top)


def test_close_is_not_put_off_by_a_traceback(files: shoal.FileSystem, top: str) -> None:
    with pytest.raises(OSError) as caught, files.open(f"{top}/f", "wb", 0) as file:
        file.flock(fcntl.LOCK_EX)
        file.truncate(-1)
    with files.open(f"{top}/f", "rb", 0) as other:
        other.flock(fcntl.LOCK_EX | fcntl.LOCK_NB)
    assert caught.value.filename == f"{top}/f"


def test_a_failed_close_raises_and_leaves_the_freed_file_alone() -> None:
    def close(_: Handle) -> None:
        raise TimeoutError

    handle = Handle(1, close)
    ended = handle.ending(lambda _: pytest.fail("the file was used after its close"))
    del handle
    with pytest.raises(TimeoutError):
        ended()


def test_close_writes_out_beside_a_call_of_another_thread(files: shoal.FileSystem, top: str) -> None:
    run("""
        import fcntl, sys
        files = shoal.FileSystem()
        holder, file = files.open(path, "wb", 0), files.open(path, "wb", 0)
        holder.flock(fcntl.LOCK_EX)
        waiting = threading.Thread(target=file.flock, args=[fcntl.LOCK_EX])
        waiting.start()
        while sys._current_frames()[waiting.ident].f_code.co_name != "_call":
            time.sleep(0.001)
        file.write(b"bytes")
        file.close()
        os._exit(0)
    """, f"{top}/f")
    assert files.stat(f"{top}/f").st_size == 5


def test_threads_share_the_position(files: shoal.FileSystem, top: str) -> None:
    records = [b"%07d\n" % number for number in range(1000)]
    with files.open(f"{top}/f", "w+b", 0) as file, ThreadPoolExecutor(4) as pool:
        list(pool.map(file.write, records))
        file.seek(0)
        assert sorted(pool.map(file.read, [8] * len(records))) == records


def test_the_umask_is_read_and_never_set(files: shoal.FileSystem, top: str, monkeypatch: Any) -> None:
    set_umask, real_open = os.umask, os.open
    before = set_umask(0o027)
    try:
        monkeypatch.delattr(os, "umask")
        worker = threading.Thread(target=files.mkdir, args=[f"{top}/d"])
        worker.start()
        worker.join()
        monkeypatch.setattr(os, "open", lambda path, *rest: real_open(path.replace("/proc/", "/no/proc/"), *rest))
        files.open(f"{top}/f", "w").close()
    finally:
        set_umask(before)
    assert [files.stat(f"{top}/{name}").st_mode & 0o777 for name in "df"] == [0o750, 0o640]
