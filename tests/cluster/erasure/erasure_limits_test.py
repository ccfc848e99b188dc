"""Coded files on a full cluster, and for clients with keys of their own."""

import contextlib
import errno
import itertools
import os
import pathlib
import unittest

from erasure_site import MIB, Site, await_that, content, main, write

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
            with open(file, "r+b", buffering=0) as opened:  # the call itself fails, not a later close
                for offset in (0, len(data)):
                    self.assertRaisesRegex(OSError, "No space", os.pwrite, opened.fileno(), b"new", offset)
                self.assertRaisesRegex(OSError, "No space", opened.truncate, len(data) - 5)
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


if __name__ == "__main__":
    main()
