"""A removed file must stay readable for as long as a bind mount or an O_PATH descriptor refers to it ("pins" it)."""

import pathlib
import unittest

from support.bind import bound
from support.environment import needs_root
from support.program import Program
from support.user_site import PUBLIC, UserSite, home
from support.users import ANN, BOB, ROOT
from support.wait import await_that

PIN = "pin = os.open('file', os.O_PATH)"
READ = "value = pathlib.Path(f'/proc/self/fd/{pin}').read_text().strip()"
# A script that bind-mounts `file` in a new mount namespace, as a container would. It mounts with the file system uid
# `user`, because the Shoal mount's key squashes root.
CONTAIN = """
import ctypes
libc, NEWNS, BIND, PRIVATE, REC = ctypes.CDLL(None), 0x20000, 0x1000, 0x40000, 0x4000
assert libc.unshare(NEWNS) == 0 and libc.mount(None, b'/', None, ctypes.c_ulong(PRIVATE | REC), None) == 0
libc.setfsuid(user)
assert libc.mount(file.encode(), b'bound', None, ctypes.c_ulong(BIND), None) == 0
"""


class PinnedFiles(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.mounts = self.site.new_mount(), self.site.new_mount()
        self.a, self.b = map(home, self.mounts)
        self.site.do(ANN, f"head -c 1M /dev/zero | tr '\\0' ' ' > {self.a}/file; echo old >> {self.a}/file")
        self.site.do(ANN, f"sync {self.a}/file")

    def holder(self, folder: pathlib.Path, user: int = ANN) -> Program:
        program = self.site.program(folder, user)
        program.do(f"import pathlib; {PIN}")
        return program

    def assert_freed_with(self, program: Program) -> None:
        program.end()
        self.assertTrue(self.site.deletes_until(lambda: not self.site.files_on_disks()), "the space is not freed")

    def test_a_path_descriptor_outlives_a_removal_and_an_upgrade(self) -> None:
        holder = self.holder(self.a)
        self.site.do(ANN, f"rm {self.a}/file")
        self.assertEqual(holder.run(READ), "old")
        self.site.run("mount", "--upgrade", self.mounts[0])
        self.assertEqual(holder.run(READ), "old")
        self.assert_freed_with(holder)

    def test_a_path_descriptor_outlives_changes_by_another_mount(self) -> None:
        holder = self.holder(self.a)
        self.site.do(ANN, f"echo new >> {self.b}/file; rm {self.b}/file")
        self.assertEqual(holder.run(f"{READ}.split()"), "['old', 'new']")
        self.assert_freed_with(holder)

    def test_a_path_descriptor_outlives_the_loss_of_its_lease(self) -> None:
        self.site.configure("metaserver", {"session-timeout": "3s"})
        self.site.restart("metaserver")
        remover, looker = self.site.program(self.b), self.site.program(self.a)
        self.site.do(ANN, f"head -c 1M /dev/zero > {self.a}/other; sync {self.a}/other")
        holder = self.holder(self.a)
        self.site.kill("metaserver")
        await_that("the mount gives its leases up", lambda: looker.blocks("os.stat('other')"))
        stored = self.site.files_on_disks()
        # Queue the removal while the metaserver is down, so that it can arrive before the first mount is back.
        self.assertTrue(remover.blocks("os.unlink('file'); os.unlink('other')"))
        self.site.start("metaserver")
        self.assertEqual(remover.answer(), "ok")
        self.assertTrue(self.site.deletes_until(lambda: self.site.files_on_disks() < stored), "the other file stays")
        self.assertEqual(holder.run(READ), "old")

    def test_a_file_without_a_lease_is_pinned_by_its_cached_name(self) -> None:
        holder = self.site.program(self.a)
        # The second stat, after the name's first timeout, makes the kernel cache the name for longer.
        holder.do("import pathlib, time; os.stat('file'); time.sleep(0.2); os.stat('file')")
        self.site.do(ANN, f"echo new >> {self.b}/file")
        holder.do(PIN)
        self.site.do(ANN, f"rm {self.b}/file")
        self.assertEqual(holder.run(f"{READ}.split()"), "['old', 'new']")

    def test_a_pinned_symbolic_link_keeps_its_target(self) -> None:
        holder = self.site.program(self.a)
        for remover in self.a, self.b:
            holder.do("os.symlink('target', 'link'); pin = os.open('link', os.O_PATH | os.O_NOFOLLOW)")
            self.site.do(ANN, f"rm {remover}/link")
            self.assertEqual(holder.run("value = os.readlink('', dir_fd=pin)"), "target")

    @needs_root
    def test_a_bind_mount_inside_a_private_home(self) -> None:
        self.site.do(ANN, f"cd {self.a}; mkdir -p container/etc; touch container/etc/place")
        self.enterContext(bound(self.a / "file", self.a / "container/etc/place", ANN))
        self.site.do(ANN, f"cd {self.b}; chmod 700 . container container/etc; sed -i s/old/new/ file")
        self.assertEqual(self.site.do(ANN, f"cat {self.a}/container/etc/place").strip(), "old")

    def test_a_program_that_pins_one_file_after_another_loses_none(self) -> None:
        holder = self.holder(self.a)
        for number in range(200):
            holder.do(f"pathlib.Path('next').write_text('{number}'); os.rename('next', 'file'); os.close(pin); {PIN}")
            self.assertEqual(holder.run(f"os.unlink('file'); {READ}"), str(number))

    def test_a_pin_that_no_process_shows_is_kept(self) -> None:
        holder = self.holder(self.a)
        holder.do("import socket; ends = socket.socketpair(); socket.send_fds(ends[0], [b'x'], [pin]); os.close(pin)")
        self.site.do(ANN, f"rm {self.b}/file")
        self.site.restart("metaserver")
        holder.do("os.listdir(); pin, = socket.recv_fds(ends[1], 1, 1)[1]")
        self.assertEqual(holder.run(READ), "old")
        self.assert_freed_with(holder)

    @needs_root
    def test_a_descriptor_gives_no_right_to_read(self) -> None:
        self.site.do(ANN, f"chmod 600 {self.a}/file; mv {self.a}/file {self.mounts[0] / PUBLIC}")
        holders = [self.holder(self.mounts[0] / PUBLIC, user) for user in (BOB, ROOT, ANN)]
        self.site.do(ANN, f"rm {self.mounts[1] / PUBLIC}/file")
        self.assertEqual([holder.run(READ) for holder in holders], ["EACCES", "EACCES", "old"])

    @needs_root
    def test_a_bind_mount_in_another_namespace(self) -> None:
        (self.site.top / "bound").touch()
        container = self.site.program(self.site.top, ROOT)
        container.do(f"user, file = {ANN}, '{self.a}/file'; exec({CONTAIN!r})")
        self.site.do(ANN, f"rm {self.b}/file")
        self.assertEqual(container.run("value = open('bound').read().strip()"), "old")
        self.assert_freed_with(container)
