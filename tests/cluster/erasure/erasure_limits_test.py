"""Tests erasure-coded files on a full cluster, and with client keys that have restricted rights."""

import contextlib
import errno
import itertools
import os
import pathlib
import unittest

from support.cluster_site import MIB, Site, content, write
from support.wait import await_that

DATA = content(6 * MIB + 123)


def key_mount(site: Site, name: str, *flags: str) -> pathlib.Path:
    key = site.top / f"{name}.key"
    key.touch(0o600)
    key.write_text(site.run("key", "client", name, *flags))
    return site.new_mount("--key", key)


class Limits(unittest.TestCase):
    def test_a_thaw_without_room_changes_nothing(self) -> None:
        with Site(4, capacity="96MiB") as site:
            data, mount = content(24 * MIB), site.new_mount()
            file = mount / "file"
            site.put("shoal:/file", data)
            site.code(file, "2+2")
            site.await_nothing_left_over(file)
            with self.assertRaisesRegex(OSError, os.strerror(errno.ENOSPC)):
                for number in itertools.count():
                    write(mount / f"ballast-{number}", DATA)
            before = site.chunks(file)
            with open(file, "r+b", buffering=0) as opened:  # pwrite itself must fail, not a later close
                for offset in (0, len(data)):
                    self.assertRaisesRegex(OSError, "No space", os.pwrite, opened.fileno(), b"new", offset)
            self.assertEqual(site.chunks(file), before)
            self.assertTrue(file.read_bytes() == site.read("shoal:/file") == data)

            def is_written() -> bool:
                with contextlib.suppress(OSError):
                    write(file, b"new")
                    return True
                return False

            for ballast in mount.glob("ballast-*"):
                ballast.unlink()
            await_that("there is room again", is_written)
            self.assertTrue(site.read("shoal:/file") == b"new" + data[3:])
            site.await_nothing_left_over(file)

    def test_files_are_shortened_without_room(self) -> None:
        with Site(4, capacity="96MiB") as site:
            data, mount = content(16 * MIB), site.new_mount()
            growths = {"written": 20 * MIB, "far": 65 * MIB, "appended": None, "truncated": 0}
            site.put("shoal:/original", data)
            site.run("clone", "shoal:/original", "shoal:/cloned")
            for name in growths:
                site.put(f"shoal:/{name}", data)
                site.code(f"shoal:/{name}", "2+2")
                # The old replicas of all these files would not fit at once.
                site.await_nothing_left_over(*mount.iterdir())
            growths["cloned"] = 20 * MIB
            with self.assertRaisesRegex(OSError, os.strerror(errno.ENOSPC)):
                for number in itertools.count():
                    write(mount / f"ballast-{number}", DATA)
            files = {name: site.enter_context(open(mount / name, "r+b", buffering=0)) for name in growths}
            for name, file in files.items():
                file.truncate(MIB + 5)
                self.assertTrue(file.read() == site.read(f"shoal:/{name}") == data[: MIB + 5])
            for ballast in mount.glob("ballast-*"):
                ballast.unlink()
            for name, offset in growths.items():  # grow each file again: the bytes that were cut off must read as zeros

                def has_grown(file: int = files[name].fileno(), offset: int | None = offset) -> bool:
                    with contextlib.suppress(OSError):
                        if offset != 0:
                            os.pwrite(file, b"\0", offset or MIB + 5)
                        os.ftruncate(file, max(offset or 0, len(data)))
                        return True
                    return False

                await_that("there is room again", has_grown)
                wanted = data[: MIB + 5].ljust(max(offset or 0, len(data)), b"\0")
                self.assertTrue((mount / name).read_bytes() == site.read(f"shoal:/{name}") == wanted, name)
                files[name].close()
                (mount / name).unlink()
            self.assertTrue(site.read("shoal:/original") == data)

    def test_client_keys_read_decode_and_thaw(self) -> None:
        with Site() as site:
            site.run("mkdir", "shoal:/home")
            for name in ("whole", "damaged", "degraded"):
                site.put(f"shoal:/home/{name}", DATA)
            site.code("shoal:/home")
            reader, writer = key_mount(site, "reader", "--read-only"), key_mount(site, "writer", "--root", "/home")
            for words in (["set", "shoal:/", "--code=none", "--recursive"], ["apply", "shoal:/"], ["pause"]):
                self.assertNotEqual(site.shoal("policy", *words, f"--key={site.top}/writer.key").returncode, 0)
            site.damage("shoal:/home/damaged", 2)
            for name in ("whole", "damaged"):
                self.assertTrue((reader / "home" / name).read_bytes() == DATA)
            self.assertRaises(OSError, write, reader / "home/whole", b"new")
            self.assertEqual(site.shapes("shoal:/home/whole"), ["4+2"])
            parts = site.parts("shoal:/home/degraded")
            site.kill(parts[1], parts[3])
            self.assertTrue((reader / "home/degraded").read_bytes() == DATA)
            write(writer / "degraded", b"new")
            self.assertTrue((reader / "home/degraded").read_bytes() == b"new" + DATA[3:])
            site.run("key", "revoke", "writer")
            self.assertNotEqual(site.shoal("cat", "shoal:/whole", f"--key={site.top}/writer.key").returncode, 0)
