"""Uses the cluster of $SHOAL_CONFIG through the Python binding, as ordinary programs do. Prints "done" on success."""
from __future__ import annotations

import fcntl
import io
import json
import multiprocessing
import os
import pickle
import shutil
import threading
import time
import zipfile
from typing import Any

import shoal


def fails(kind: type[Exception], function: Any, *arguments: Any) -> str:
    try:
        function(*arguments)
    except kind as error:
        return str(error)
    raise AssertionError(f"{function} does not fail")


def read(fs: shoal.FileSystem, path: str) -> bytes:
    with fs.open(path, "rb") as file:
        return bytes(file.read())


def files(fs: shoal.FileSystem) -> None:
    data = os.urandom(5_000_000)
    with fs.open("/py/data", "xb") as file:
        assert file.write(data) == len(data)
    assert read(fs, "/py/data") == data
    with fs.open("/py/data", "r+b") as both:
        both.seek(-3, io.SEEK_END)
        both.write(b"end")
        both.seek(10)
        assert both.read(5) == data[10:15] and both.tell() == 15
        both.truncate(100)
    assert fs.stat("/py/data").st_size == 100
    with fs.open("/py/text", "w", encoding="utf-8") as text:
        print("eins\nzwölf", file=text)
    with fs.open("/py/text", "a", encoding="utf-8") as text:
        text.write("drei\n")
    with fs.open("/py/text", encoding="utf-8") as text:
        assert text.name == "/py/text" and list(text) == ["eins\n", "zwölf\n", "drei\n"]
    with fs.open("/py/log", "ab", buffering=0) as log:
        assert log.append(b"one") == 0 and log.write(b"two") == 3 and log.tell() == 6
        assert log.append(memoryview(b"three")) == 6
    assert read(fs, "/py/log") == b"onetwothree"
    raw = fs.open("/py/text", "rb", buffering=0)
    target = bytearray(4)
    assert raw.readinto(target) == 4 and target == b"eins" and not raw.writable()
    fails(io.UnsupportedOperation, raw.write, b"x")
    raw.close()
    assert raw.closed
    fails(ValueError, raw.readinto, target)
    # read() first tries one read of 64 KiB, and stops there if that reaches the end. So try sizes around that limit.
    for size in (0, 1, (64 << 10) - 1, 64 << 10, (64 << 10) + 1, 3_000_000):
        with fs.open("/py/sized", "wb", buffering=0) as raw:
            assert raw.mode == "wb" and raw.write(memoryview(data)[:size]) == size
        assert read(fs, "/py/sized") == data[:size], size
    # Standard library modules must be able to use these file objects.
    with fs.open("/py/zip", "wb") as file, zipfile.ZipFile(file, "w") as archive:
        archive.writestr("a", "b" * 1000)
    with fs.open("/py/zip", "rb") as zipped, zipfile.ZipFile(zipped) as archive:
        assert archive.read("a") == b"b" * 1000
    with fs.open("/py/json", "w") as text:
        json.dump({"a": [1, 2]}, text)
    with fs.open("/py/json") as text, fs.open("/py/copy", "w") as copy:
        shutil.copyfileobj(text, copy)
    assert json.loads(read(fs, "/py/copy")) == {"a": [1, 2]}


def pickled(fs: shoal.FileSystem) -> None:
    """A file that is open for reading can be pickled with its position. Unpickling must fail if it was replaced."""
    with fs.open("/py/text", "rb") as file:
        assert file.readline() == b"eins\n"
        with pickle.loads(pickle.dumps(file)) as again:
            assert again.read() == file.read() == "zwölf\ndrei\n".encode()
        saved = pickle.dumps(file)
    fs.rename("/py/text", "/py/moved")
    fs.open("/py/text", "w").close()
    assert "another file" in fails(OSError, pickle.loads, saved)
    fs.rename("/py/moved", "/py/text")


def threads(fs: shoal.FileSystem) -> None:
    """A call that waits for the cluster must release the GIL. Closing a file while a thread reads it must be safe."""
    stop, lines = threading.Event(), 0

    def use() -> None:
        while not stop.is_set():
            fs.sync()

    waiting = threading.Thread(target=use)
    waiting.start()
    until = time.monotonic() + 0.2
    while time.monotonic() < until:
        lines += 1
    stop.set()
    waiting.join()
    assert lines > 10_000, "the waiting thread kept the lock of the interpreter"
    for _ in range(20):
        raw = fs.open("/py/text", "rb", buffering=0)

        def read_on(file: shoal.RawFile = raw) -> None:
            try:
                while True:
                    file.pread_into(bytearray(10), 0)
            except ValueError:
                pass  # the main thread has closed the file

        reader = threading.Thread(target=read_on)
        reader.start()
        raw.close()
        reader.join()


def names(fs: shoal.FileSystem) -> None:
    assert "/py/none" in fails(FileNotFoundError, fs.open, "/py/none")
    fails(FileExistsError, fs.mkdir, "/py")
    fails(ValueError, fs.mkdir, "/py/a\0b")
    fails(IsADirectoryError, fs.remove, "/py")
    fails(NotADirectoryError, fs.rmdir, "/py/copy")
    fs.makedirs("/py/a/b", exist_ok=True)
    fs.symlink("../text", "/py/a/link")
    fs.rename("/py/copy", "/py/a/b/caf\udce9")  # a name that is not UTF-8
    assert fs.readlink("/py/a/link") == "../text" and fs.isfile("/py/a/link") and not fs.exists("/py/copy")
    walked = [(top, sorted(directories), sorted(found)) for top, directories, found in fs.walk("/py/a")]
    assert walked == [("/py/a", ["b"], ["link"]), ("/py/a/b", [], ["caf\udce9"])], walked
    fs.copy("/py/a", "/py/copied")
    assert fs.listdir("/py/copied/b") == ["caf\udce9"] and fs.readlink("/py/copied/link") == "../text"
    with fs.open("/py/holes", "wb", buffering=0) as raw:
        raw.seek(200 << 20)
        raw.write(b"end")
    (hole, end) = (part for part in fs.locate("/py/holes") if part.offset in (0, 192 << 20))
    assert not hole.hosts and end.hosts and len(end.addresses) == len(end.hosts), (hole, end)
    with fs.open("/py/holes", "rb", buffering=0) as raw, fs.open("/py/holes", "rb", buffering=0) as other:
        assert raw.seek(0, os.SEEK_DATA) > 100 << 20
        raw.flock(fcntl.LOCK_EX)
        fails(BlockingIOError, other.flock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    fs.utime("/py/text", ns=(1, 1_234_567_890_123_456_789))
    fs.chmod("/py/text", 0o600)
    stat = fs.stat("/py/text")
    assert stat.st_mtime_ns == 1_234_567_890_123_456_789 and stat.st_mode == 0o100600 and stat.st_uid == os.geteuid()
    fs.setxattr("/py/text", "user.a", b"b")
    assert fs.listxattr("/py/text") == ["user.a"] and fs.getxattr("/py/text", "user.a") == b"b"
    assert fs.disk_usage().free > 0 and fs.cluster


def main() -> None:
    fs = shoal.FileSystem(timeout=20)
    fs.mkdir("/py")
    files(fs)
    pickled(fs)
    threads(fs)
    names(fs)
    again = pickle.loads(pickle.dumps(fs))
    assert read(again, "/py/json") == b'{"a": [1, 2]}'
    again.close()
    # Forked worker processes must be able to use the FileSystem, by opening connections of their own.
    with multiprocessing.get_context("fork").Pool(2) as pool:
        assert pool.starmap(read, [(fs, "/py/json")] * 4) == [b'{"a": [1, 2]}'] * 4
    fs.rmtree("/py")
    fs.close()
    print("done")


main()
