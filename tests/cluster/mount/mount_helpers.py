"""Tests mount(8) and umount(8) with Shoal's helper programs, as root and as an ordinary user."""

import os
import pathlib
import shutil
import subprocess
import unittest

from support.cluster_site import Site
from support.environment import PROGRAMS, needs_root

# Precedes each test script. It overlays /etc and /sbin in a private mount namespace, so that the machine's own helpers,
# users and fstab stay untouched. It also replaces /dev/fuse, which may be accessible only to root.
INSTALL = """
for folder in /etc "$(realpath /sbin)"; do
  mount -t overlay -o "lowerdir=$PWD/${folder##*/}:$folder" installed "$folder"
done
mount -t tmpfs run /run
mknod -m 666 /run/fuse c 10 229
mount --bind /run/fuse /dev/fuse
alice() { setpriv --reuid alice --regid 65534 --clear-groups env HOME="$PWD/home" "$@"; }
trap 'umount --quiet home/at a b* || true' EXIT
"""


@needs_root
class Installed(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(Site(1))
        self.top = self.cluster.top
        self.top.chmod(0o755)
        for folder in ("etc/shoal", "sbin", "home/at", "a", "b"):
            (self.top / folder).mkdir(parents=True)
        for program in (PROGRAMS / "shoal", *PROGRAMS.glob("*mount.fuse*.shoal")):
            shutil.copy(program, self.top / "sbin", follow_symlinks=False)
        shutil.copy(self.cluster.folder / "cluster.key", self.top / "etc/shoal")
        users = pathlib.Path("/etc/passwd").read_text()
        (self.top / "etc/passwd").write_text(f"alice:x:54321:65534::{self.top}/home:/bin/sh\n{users}")
        for folder in ("home", "home/at"):
            os.chown(self.top / folder, 54321, 65534)
        self.source = self.cluster.setting("metaserver", "listen") + ":/"

    def fstab(self, place: str, options: str) -> None:
        (self.top / "etc/fstab").write_text(f"{self.source} {self.top}/{place} fuse.shoal noauto,{options}\n")

    def shell(self, script: str) -> str:
        done = subprocess.run(
            ["unshare", "--mount", "bash", "-ec", INSTALL + script],
            cwd=self.top,
            env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "SOURCE": self.source, "LOG": f"log={self.top}/log"},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def test_a_user_without_a_key_is_sent_to_a_client_key(self) -> None:
        self.assertRegex(self.shell("! alice shoal mount $SOURCE home/at"), "next: .*install a client key")

    def test_a_line_of_fstab_finds_the_key_of_its_user(self) -> None:
        self.fstab("home/at", "user")
        (self.top / "key").write_text(self.cluster.run("key", "client", "alice"))
        self.shell("alice shoal key install < key; alice mount home/at; alice ls home/at; alice umount home/at")

    def test_root_does_not_mount_the_files_of_a_users_mount_a_second_time(self) -> None:
        (self.top / "key").write_text(self.cluster.run("key", "client", "alice"))
        said = self.shell("""
            alice shoal key install < key; alice shoal mount $SOURCE home/at
            ! shoal mount $SOURCE a -o $LOG || false
            umount home/at; shoal mount $SOURCE a -o $LOG""")
        self.assertIn(f"the mount at {self.top}/home/at", said)

    def test_fstab_may_let_users_unmount_what_root_has_mounted(self) -> None:
        self.fstab("a", f"users,log={self.top}/log")
        self.shell("mount a; alice umount a; ! mountpoint a")
        self.fstab("a", f"log={self.top}/log")
        self.shell("mount a; ! alice umount a && mountpoint a")

    def test_mount_a_mounts_once_and_umount_finds_its_helper(self) -> None:
        (self.top / "etc/fstab").write_text(f"{self.source} {self.top}/a fuse.shoal log={self.top}/log\n")
        said = self.shell("""
            mount -a; mount -a; findmnt -nro FSTYPE,SOURCE "$PWD/a"
            mount -o remount,ro "$PWD/a"; ! touch a/file 2>/dev/null || false
            LIBMOUNT_DEBUG=cxt umount a 2>debug; grep -q 'umount.fuseblk.shoal.* found' debug; ! mountpoint -q a""")
        self.assertEqual([line for line in said.splitlines() if "already" not in line], [f"fuseblk.shoal {self.source[:-1]}"])

    def test_umount_f_spares_other_mounts_whatever_the_name(self) -> None:
        self.shell(r"""
            mount -t fuse.shoal -o $LOG $SOURCE a
            for place in $'b\tb' $'b\nb' 'b b' 'b\b'; do
              mkdir "$place"; mount -t fuse.shoal -o $LOG $SOURCE "$place"; umount -f "$place"; touch a/file
            done""")

    def test_umount_f_spares_other_mounts_from_another_namespace(self) -> None:
        self.shell("""
            for place in a b; do mount -t fuse.shoal -o $LOG $SOURCE $place; done
            umount -N $$ -f "$PWD/b"; touch a/file; ! mountpoint b""")

    def test_umount_takes_what_was_moved_onto_a_mount(self) -> None:
        self.shell("""
            mount -t tmpfs older b; mount -t fuse.shoal -o $LOG $SOURCE a; touch a/file; mount --move b a
            umount a; test -e a/file""")

    def test_mount_sees_a_mount_that_was_moved_onto_a_newer_one(self) -> None:
        said = self.shell("""
            mount -t fuse.shoal -o $LOG $SOURCE b; mount -t tmpfs newer a; mount --move b a
            trap 'shoal umount a' EXIT
            mount.fuse.shoal $SOURCE "$PWD/a" -o $LOG""")
        self.assertIn("is mounted at", said)
