"""Tests Shoal's fsspec file system in cases that fsspec's own tests lack.

These tests must also pass with the oldest supported version of fsspec.
"""
from __future__ import annotations

import errno
import gzip
import os
import pathlib
import pickle
import shutil
import struct
from typing import Any

import fsspec
import pytest

import shoal
import shoal.spec


def make(fs: Any, top: str, *names: str) -> None:
    """Creates the files `names` under `top`, each with its own name as its content."""
    for name in names:
        fs.pipe_file(f"{top}/{name}", name.encode())


def there(fs: Any, top: str) -> dict[str, str]:
    return {path[len(top) + 1:]: fs.cat_file(path).decode() for path in fs.find(top)}


def test_a_name_that_exists_is_no_pattern(fs: Any, top: str) -> None:
    make(fs, top, "t[1]", "t1", "r[1]/f", "r1/f", "r1/g", "s/*", "s/x")
    assert fs.cat(f"{top}/t[1]") == b"t[1]" and fs.glob(f"{top}/r[1]/*") == [f"{top}/r[1]/f"]
    assert fs.get_mapper(top)["t[1]"] == b"t[1]" and fs.glob(f"{top}/t[[]1]") == [f"{top}/t[1]"]
    pytest.raises(FileNotFoundError, fs.rm, f"{top}/r[1]/g")
    fs.copy(f"{top}/r[1]", f"{top}/c[1]", recursive=True)
    fs.mv(f"{top}/c[1]/*", f"{top}/m")
    fs.rm([f"{top}/t[1]", f"{top}/r[1]/*", f"{top}/s/*"])
    assert there(fs, top) == {"t1": "t1", "r1/f": "r1/f", "r1/g": "r1/g", "s/x": "s/x", "m/f": "r[1]/f"}


def test_get_and_put_take_names_as_they_are(fs: Any, top: str, tmp_path: pathlib.Path) -> None:
    make(fs, top, "d[1]/t[1]", "d[1]/sub/t1", "d1/other")
    (tmp_path / "l1").mkdir()
    fs.get(f"{top}/d[1]", tmp_path / "l[1]", recursive=True)
    fs.put(tmp_path / "l[1]", f"{top}/back", recursive=True, callback=(callback := fsspec.callbacks.Callback()))
    assert there(fs, f"{top}/back") == there(fs, f"{top}/d[1]") and callback.value == callback.size == 4


def test_put_of_the_working_directory(fs: Any, top: str, tmp_path: pathlib.Path, monkeypatch: Any) -> None:
    (tmp_path / "f").write_text("f")
    monkeypatch.chdir(tmp_path)
    fs.put(".", top, recursive=True)
    assert there(fs, top) == {"f": "f"}


def test_pipe_and_cat_compress(fs: Any, top: str) -> None:
    fs.pipe(f"{top}/f.gz", b"bytes", compression="infer")
    assert gzip.decompress(fs.cat(f"{top}/f.gz")) == fs.cat(f"{top}/f.gz", compression="gzip") == b"bytes"


def test_mv_of_lists_and_patterns(fs: Any, top: str) -> None:
    make(fs, top, "a", "b", "c", "d.csv", "e.csv", "x/f", "y/f")
    fs.mv([f"{top}/a", f"{top}/b"], f"{top}/new/")
    fs.mv(f"{top}/c", f"{top}/single/")
    fs.mv(f"{top}/*.csv", f"{top}/tables")
    fs.mv(f"{top}/?/f", f"{top}/deep")
    fs.mv(f"{top}/deep/**", f"{top}/all")
    assert there(fs, top) == {"new/a": "a", "new/b": "b", "single/c": "c", "tables/d.csv": "d.csv",
                              "tables/e.csv": "e.csv", "all/x/f": "x/f", "all/y/f": "y/f"}


def test_no_file_of_a_call_replaces_another(fs: Any, top: str) -> None:
    make(fs, top, "a/f", "b/f", "x", "y")
    a, b, x, y, z = (f"{top}/{name}" for name in ("a/f", "b/f", "x", "y", "z"))
    fs.symlink(x, f"{top}/link")
    pytest.raises(shutil.SameFileError, fs.mv, f"{top}/link", x)
    pytest.raises(shutil.SameFileError, fs.copy, f"{top}/link", x)
    fs.rm(f"{top}/link")
    pytest.raises(FileExistsError, fs.copy, [a, b], f"{top}/c/")
    pytest.raises(FileExistsError, fs.mv, [a, b], f"{top}/d/")
    pytest.raises(ValueError, fs.mv, [x, y], [z])
    pytest.raises(FileExistsError, fs.mv, [x, y], [y, z])
    pytest.raises(FileExistsError, fs.mv, [x, y], [z, z])
    pytest.raises(TypeError, fs.pipe_file, y, "no bytes")
    assert there(fs, top) == {"d/f": "a/f", "b/f": "b/f", "z": "x", "y": "y"}


def test_rm_of_what_overlaps(fs: Any, top: str) -> None:
    make(fs, top, "d/e/f", "g/h", "kept/f")
    fs.symlink(f"{top}/kept", f"{top}/g/link")
    pytest.raises(ValueError, fs.rm, f"{top}/d")
    fs.rm([f"{top}/d", f"{top}/d/e/f", f"{top}/d/"], recursive=True)
    fs.rm(f"{top}/g", recursive=True, maxdepth=1)
    fs.rm([])
    assert fs.ls(top, detail=False) == [f"{top}/kept"] and there(fs, top) == {"kept/f": "kept/f"}
    fs.rm(f"{top}/kept/**", recursive=True)
    assert fs.ls(top) == []


def test_copy_takes_the_bytes_behind_links(fs: Any, top: str) -> None:
    make(fs, top, "f", "g")
    fs.symlink(f"{top}/f", f"{top}/to-f")
    fs.symlink(f"{top}/g", f"{top}/to-g")
    fs.copy(f"{top}/to-f", f"{top}/copy")
    fs.copy(f"{top}/f", f"{top}/to-g")
    assert not fs.islink(f"{top}/copy") and fs.islink(f"{top}/to-g")
    assert fs.cat(f"{top}/copy") == fs.cat(f"{top}/g") == b"f"


def test_a_pattern_with_a_slash_takes_only_directories(fs: Any, top: str) -> None:
    make(fs, top, "x/f", "x/d/g", "y/f", "y/d/g")
    fs.rm(f"{top}/x/*/", recursive=True)
    fs.mv(f"{top}/y/*/", f"{top}/n/")
    fs.mv(f"{top}/y/**/", f"{top}/n/")
    pytest.raises(FileNotFoundError, fs.rm, [f"{top}/x/*/"], recursive=True)
    pytest.raises(FileNotFoundError, fs.mv, [f"{top}/y/*/"], f"{top}/n/")
    assert there(fs, top) == {"x/f": "x/f", "y/f": "y/f", "n/d/g": "y/d/g"}


def test_a_match_moves_with_the_matches_in_it(fs: Any, top: str) -> None:
    make(fs, top, "d/x/f", "d/x/x/f")
    fs.mv(f"{top}/d/**/x", f"{top}/n")
    assert there(fs, top) == {"n/x/f": "d/x/f", "n/x/x/f": "d/x/x/f"}


def test_no_copy_replaces_another(fs: Any, top: str, tmp_path: pathlib.Path) -> None:
    make(fs, top, "a", "b")
    fs.symlink(top, f"{top}/here")
    fs.symlink(f"{top}/c", f"{top}/to-c")
    both = [f"{top}/a", f"{top}/b"]
    fs.get(both, [tmp_path / "a", tmp_path / "b"])
    for targets in ([f"{top}/c"] * 2, [f"{top}/new/c"] * 2, [f"{top}/to-c", f"{top}/here/c"]):
        pytest.raises(FileExistsError, fs.copy, both, targets)
        pytest.raises(FileExistsError, fs.copy, f"{top}/?", targets)
        pytest.raises(FileExistsError, fs.put, [tmp_path / "a", tmp_path / "b"], targets)
    pytest.raises(FileExistsError, fs.get, both, [tmp_path / "c"] * 2)
    assert not fs.exists(f"{top}/c") and not fs.exists(f"{top}/new") and not (tmp_path / "c").exists()
    fs.copy([f"{top}/a"] * 2, [f"{top}/c"] * 2)
    assert fs.cat(f"{top}/c") == b"a"


def test_no_copy_replaces_a_later_source(fs: Any, top: str) -> None:
    make(fs, top, "a/b/f", "a/b/b/f", "x", "y")
    x, y, z = (f"{top}/{name}" for name in "xyz")
    fs.link(y, f"{top}/also-y")
    before = there(fs, top)
    pytest.raises(FileExistsError, fs.copy, f"{top}/a/b/", f"{top}/a", recursive=True)
    pytest.raises(FileExistsError, fs.copy, [x, y], [y, x])
    pytest.raises(FileExistsError, fs.copy, [x, y], [f"{top}/also-y", z])
    assert there(fs, top) == before
    fs.copy([y, x], [z, y])
    assert there(fs, top) == {**before, "z": "y", "y": "x", "also-y": "x"}


def test_keys_are_no_patterns(fs: Any, top: str) -> None:
    make(fs, top, "r1/a1")
    root = f"{top}/r1"
    for mapper in (fs.get_mapper(root), fsspec.get_mapper(f"shoal://{root}"),
                   pickle.loads(pickle.dumps(fs.get_mapper(root)))):
        mapper["a[1]"] = b"2"
        assert mapper.getitems(["a[1]"]) == {"a[1]": b"2"}
        del mapper["a[1]"]
        for call in (mapper.__delitem__, mapper.__getitem__):
            pytest.raises(KeyError, call, "a[1]")
        pytest.raises(FileNotFoundError, mapper.delitems, ["*"])
        pytest.raises(KeyError, mapper.getitems, ["a1", "a?"])
        assert mapper.getitems(["a1", "a?"], on_error="omit") == {"a1": b"r1/a1"}
    fs.get_mapper(f"{top}/r[1]").clear()
    assert there(fs, top) == {"r1/a1": "r1/a1"}


def test_a_copy_of_a_private_file_is_private(fs: Any, top: str) -> None:
    make(fs, top, "private", "public", "old", "linked", "shared")
    fs.link(f"{top}/linked", f"{top}/other-name")
    fs.chmod(f"{top}/private", 0o600)
    entries = ((1, 6, -1), (2, 4, 54321), (4, 0, -1), (16, 4, -1), (32, 0, -1))  # u::rw,u:54321:r,g::-,m::r,o::-
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    fs.files.setxattr(f"{top}/shared", "system.posix_acl_access", acl)
    for source, target in (("private", "new"), ("private", "old"), ("private", "linked"), ("public", "new"),
                           ("shared", "unshared")):
        fs.copy(f"{top}/{source}", f"{top}/{target}")
        assert fs.info(f"{top}/{target}")["mode"] & 0o777 == 0o600 and fs.cat(f"{top}/{target}") == source.encode()
    assert fs.cat(f"{top}/other-name") == b"private"


def test_a_copy_is_for_no_other_group(top: str) -> None:
    fs = fsspec.filesystem("shoal", uid=0, gid=0)
    make(fs, top, "f", "old", "below/other")
    fs.chmod(f"{top}/f", 0o640)
    fs.files.chown(f"{top}/f", 0, 54321)
    entries = ((1, 6, -1), (2, 4, 54322), (4, 4, -1), (16, 4, -1), (32, 0, -1))
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    fs.files.setxattr(f"{top}/below", "system.posix_acl_default", acl)
    for target, wanted in (("new", (0o640, 54321)), ("below/new", (0o640, 54321)), ("old", (0o600, 0))):
        fs.copy(f"{top}/f", f"{top}/{target}")
        stat = fs.files.stat(f"{top}/{target}")
        assert (stat.st_mode & 0o777, stat.st_gid) == wanted and not fs.files.listxattr(f"{top}/{target}")
    fs.rm(f"{top}/below", recursive=True)


def test_a_target_keeps_its_owner_and_attributes(fs: Any, top: str) -> None:
    make(fs, top, "f", "open/theirs", "closed/theirs")
    for path, mode in (("", 0o755), ("/f", 0o444), ("/open", 0o777), ("/closed", 0o755)):
        fs.chmod(top + path, mode)
    other = fsspec.filesystem("shoal", uid=54321, gid=54321)
    for _ in range(2):
        other.copy(f"{top}/f", f"{top}/open/own")
    for path in (f"{top}/open/theirs", f"{top}/closed/theirs"):
        fs.chmod(path, 0o644)
        pytest.raises(PermissionError, other.copy, f"{top}/f", path)
        fs.chmod(path, 0o666)
        fs.files.setxattr(path, "user.a", b"1")
        before = fs.files.stat(path)
        for copier in (other, fs):
            copier.copy(f"{top}/f", path)
            after = fs.files.stat(path)
            assert (after.st_mode, after.st_uid, after.st_gid) == (before.st_mode, before.st_uid, before.st_gid)
            assert fs.cat(path) == b"f" and fs.files.getxattr(path, "user.a") == b"1"
    assert sorted(fs.files.listdir(f"{top}/open")) == ["own", "theirs"]


def test_a_failed_copy_leaves_the_target(fs: Any, top: str, monkeypatch: Any) -> None:
    def fail(_: Any, target: Any) -> None:
        target.write(b"half")
        raise OSError(errno.ENOSPC, "no space")

    make(fs, top, "f", "old")
    fs.symlink(f"{top}/old", f"{top}/link")
    monkeypatch.setattr("shoal._spec_copy.copy_bytes", fail)
    for target in ("old", "link", "new"):
        assert pytest.raises(OSError, fs.copy, f"{top}/f", f"{top}/{target}").value.errno == errno.ENOSPC
    assert sorted(fs.files.listdir(top)) == ["f", "link", "old"] and fs.cat(f"{top}/old") == b"old"


def test_copy_passes_over_holes(fs: Any, top: str) -> None:
    with fs.open(f"{top}/f", "wb") as file:
        file.seek(1 << 49)
        file.write(b"middle")
        file.truncate(1 << 50)
    fs.copy(f"{top}/f", f"{top}/g")
    assert fs.size(f"{top}/g") == 1 << 50 and fs.cat_file(f"{top}/g", (1 << 49) - 1, (1 << 49) + 7) == b"\0middle\0"


def test_a_file_is_not_copied_onto_itself_through_a_mount(fs: Any, top: str, monkeypatch: Any) -> None:
    make(fs, top, "f")
    stat = os.stat
    monkeypatch.setattr(os, "stat", lambda path, **options: fs.files.stat(f"{top}/f") if path == "/dev/null"
                        else stat(path, **options))
    pytest.raises(shutil.SameFileError, fs.put_file, "/dev/null", f"{top}/f")
    pytest.raises(shutil.SameFileError, fs.get_file, f"{top}/f", "/dev/null")
    assert there(fs, top) == {"f": "f"}


def test_transactions(fs: Any, top: str) -> None:
    make(fs, top, "old", "kept")
    long = "語" * 80
    with fs.transaction:
        fs.touch(f"{top}/new/empty")
        fs.touch(f"{top}/old")
        fs.touch(f"{top}/kept", truncate=False)
        make(fs, top, long)
        fs.touch(f"{top}/{long}", truncate=False)
        with fs.open(f"{top}/both", "w+b") as file:
            assert file.write(b"both") == 4 and file.seek(0) == 0 and file.read() == b"both"
        pytest.raises(FileExistsError, fs.open, f"{top}/old", "xb")
        assert there(fs, top) == {"old": "old", "kept": "kept"}
    after = {"old": "", "kept": "kept", "new/empty": "", long: long, "both": "both"}
    assert there(fs, top) == after
    with pytest.raises(KeyError), fs.transaction:
        fs.touch(f"{top}/kept")
        make(fs, top, "never")
        raise KeyError
    assert there(fs, top) == after and len(fs.files.listdir(top)) == 5


def test_caches(fs: Any, top: str, tmp_path: pathlib.Path) -> None:
    block = 1 << 19
    data = os.urandom(2 * block)
    fs.pipe_file(f"{top}/f", data)
    for kind in ("blockcache", "filecache", "simplecache"):
        options = {kind: {"cache_storage": str(tmp_path / kind)}}
        with fsspec.open(f"{kind}::shoal://{top}/f", **options) as file:
            file.seek(block)
            assert file.read() == data[block:]
        with fsspec.open(f"{kind}::shoal://{top}/f", **options) as file:
            assert file.read() == data
        with fsspec.open(f"{kind}::shoal://{top}/{kind}", "w", **options) as file:
            file.write(kind)
        assert fs.cat(f"{top}/{kind}") == kind.encode()
    assert data in [path.read_bytes() for path in (tmp_path / "blockcache").iterdir()]


def test_a_cluster_that_is_away_or_refuses_is_not_empty(fs: Any, top: str, monkeypatch: Any) -> None:
    def away(*_: Any, **__: Any) -> None:
        raise OSError(number, "no answer")

    monkeypatch.setattr(shoal.FileSystem, "stat", away)
    monkeypatch.setattr(shoal.FileSystem, "scandir", away)
    for call in (fs.exists, fs.isdir, fs.isfile, fs.find, lambda path: fs.glob(f"{path}/*"),
                 lambda path: list(fs.files.walk(path))):
        for number in (errno.ETIMEDOUT, errno.EACCES, errno.ESTALE):
            assert pytest.raises(OSError, call, top).value.errno == number


def test_a_recursive_copy_leaves_nothing_out_in_silence(fs: Any, top: str) -> None:
    make(fs, top, "d/private/f")
    for path, mode in (("", 0o777), ("/d", 0o755), ("/d/private", 0o700)):
        fs.chmod(top + path, mode)
    other = fsspec.filesystem("shoal", uid=54321, gid=54321)
    assert not other.exists(f"{top}/d/private/f") and other.find(top) == []
    for source in (f"{top}/d", [f"{top}/d/private/f"]):
        pytest.raises(PermissionError, other.copy, source, f"{top}/copy", recursive=True)


def test_a_url_of_another_cluster_hits_nothing_here(fs: Any, top: str, monkeypatch: Any) -> None:
    def connect(options: Any) -> Any:
        host = dict(options).get("meta")
        if host == "directory":
            raise OSError(errno.EINVAL, "no such host")
        return type("Other", (), {"cluster": "other"}) if host == "other" else files

    make(fs, top, "f")
    files = fs.files
    monkeypatch.setattr(shoal.spec, "_connect", connect)
    assert pytest.raises(OSError, fs.rm, f"shoal://other{top}/f").value.errno == errno.EXDEV
    assert "shoalfs://directory" in str(pytest.raises(OSError, fs.rm, f"shoal://directory{top}/f").value)
    assert fs.cat(f"shoal://alias{top}/f") == b"f"


def test_urls_without_a_host(fs: Any, top: str) -> None:
    make(fs, top, "f")
    for url in (f"shoalfs:/{top}/f", f"shoalfs://{top}/f"):
        with fsspec.open(url) as file:
            assert file.read() == b"f" and file.fs.unstrip_protocol(file.path) == f"shoalfs:/{top}/f"
    assert fs.cat(os.fsencode(f"{top}/f")) == b"f"
    pytest.raises(TypeError, fs.touch, None)
