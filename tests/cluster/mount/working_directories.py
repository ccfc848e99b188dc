"""Checks that a process's working directory and /proc/PID/exe stay right when other mounts move or add names."""

import os
import pathlib
import shutil
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor

from support.bind import bound
from support.environment import needs_root
from support.user_site import PUBLIC, UserSite, home
from support.users import ANN, BOB, ROOT, acting_as, run_by
from support.wait import holds_within

WATCH = """
def watch():
    while not over:
        try: seen.add(os.getcwd())
        except OSError as error: seen.add(errno.errorcode[error.errno])
        seen.add(os.readlink(f"/proc/{running}/exe"))
        os.stat(here + "/program")
"""


class WorkingDirectories(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.a, self.b = home(self.site.new_mount()), home(self.site.new_mount())

    def test_the_parent_of_a_moved_directory_is_the_new_one(self) -> None:
        self.site.do(ANN, f"cd {self.a}; mkdir -p old/work new; touch old/notes new/notes old/work/file")
        shell = self.site.program(self.a / "old/work")
        shell.do("os.stat('../notes')")
        self.site.do(ANN, f"cd {self.b}; mv old/work new")
        holds_within(20, lambda: shell.run("value = os.getcwd()") == str(self.a / "new/work"))
        shell.do("os.unlink('../notes')")
        self.assertEqual(self.site.do(ANN, f"cd {self.b}; echo */notes"), "old/notes\n")
        self.assertEqual(shell.run("value = os.getcwd()"), str(self.a / "new/work"))
        self.site.assert_root_is_kept_out(self.a / "new/work", "file")

    def test_a_directory_that_is_entered_just_after_a_recall(self) -> None:
        """getcwd must follow the move of a directory that a process enters just after the parent's lease was recalled.

        That happens when a slow chdir(2) has already looked up the parent. The test imitates it with fchdir.
        """
        self.site.do(ANN, f"cd {self.a}; mkdir -p old/work old/other new")
        shell, mover = self.site.program(self.site.top), self.site.program(self.b)
        shell.do(f"place = os.open('{self.a}/old/work', os.O_PATH)")
        mover.do("os.rename('old/other', 'new/other'); os.rename('old/work', 'new/work')")
        shell.do("os.fchdir(place)")
        shell.await_answer("value = os.getcwd()", f"{self.a}/new/work", seconds=20)

    def test_a_move_into_a_directory_that_cannot_be_listed(self) -> None:
        self.site.do(ANN, f"cd {self.a}; mkdir work; mkdir -m 300 drop")
        shell = self.site.program(self.a / "work")
        shell.do("pass")  # wait until the program has started in its directory
        self.site.do(ANN, f"cd {self.b}; mv work drop")
        shell.await_answer("value = os.getcwd()", f"{self.a}/drop/work", seconds=20)

    @needs_root
    def test_a_move_out_of_the_reach_of_its_user(self) -> None:
        public = self.a.parents[1] / PUBLIC
        self.site.do(ANN, f"mkdir -m 777 {public}/work {self.a}/new")
        shell = self.site.program(public / "work", BOB)
        shell.do("pass")  # wait until the program has started in its directory
        self.site.do(ANN, f"mv {self.b.parents[1] / PUBLIC}/work {self.b}/new/renamed")
        shell.await_answer("value = os.getcwd()", f"{self.a}/new/renamed", seconds=20)

    @needs_root
    def test_a_refusal_of_root_detaches_nothing(self) -> None:
        """If the mount's key denies root a directory, root's lookups there must not detach programs or bind mounts.

        Linux 6.1 invalidates a name whose lookup fails, and root causes such lookups just by running `df`.
        """
        self.site.do(ANN, f"cd {self.a}; cp {shutil.which('cat')} program; echo bound > source; touch place")
        running = self.enterContext(subprocess.Popen([self.a / "program"], stdin=subprocess.PIPE, **run_by(ANN)))
        self.enterContext(bound(self.a / "source", self.a / "place", ANN))
        # These changes through mount b make mount a forget the names that it has cached.
        self.site.do(ANN, f"cd {self.b}; chmod 700 .; touch 1 2 3 4 5 unused")
        found = self.site.shell(ROOT, f"cd {self.a}; stat -c %n program place unused unused 2>/dev/null").stdout
        self.assertEqual(os.readlink(f"/proc/{running.pid}/exe"), str(self.a / "program"))
        self.assertEqual(self.site.do(ANN, f"cat {self.a}/place"), "bound\n")
        self.assertEqual(found, "program\nplace\n")
        self.site.assert_root_is_kept_out(self.a, "program")

    @needs_root
    def test_nor_in_a_directory_of_root_that_a_group_may_enter(self) -> None:
        here, there = (top.parents[1] / "project" for top in (self.a, self.b))
        admin = self.site.new_mount("--key", self.site.key_file("cluster")) / "project"
        self.site.do(ROOT, f"install -d -m 770 -g {ANN} {admin}")
        self.site.do(ANN, f"cd {here}; echo bound > source; touch place")
        self.enterContext(bound(here / "source", here / "place", ANN))
        # These changes through the second mount make the first forget the names that it has cached.
        self.site.do(ANN, f"cd {there}; touch 1 2 3 4 5 unused")
        found = self.site.shell(ROOT, f"cd {here}; stat -c %n place unused 2>/dev/null").stdout
        self.assertEqual((found, self.site.do(ANN, f"cat {here}/place")), ("place\n", "bound\n"))

    def test_each_of_many_moves_is_followed(self) -> None:
        """getcwd must follow a move by another mount. The lookups needed for that depend on timing, so try 30 times."""
        shell = self.site.program(self.a)
        for name in map(str, range(30)):
            self.site.do(ANN, f"cd {self.b}; mkdir -p {name}/old/shell/work {name}/new")
            shell.do(f"os.chdir('{self.a}/{name}/old/shell/work')")
            self.site.do(ANN, f"cd {self.b}/{name}; mv old/shell new")
            shell.await_answer("value = os.getcwd()", f"{self.a}/{name}/new/shell/work", seconds=20)

    def test_collisions_elsewhere_leave_them_alone(self) -> None:
        def create(directory: pathlib.Path, prefix: str) -> None:
            for number in range(10):
                (directory / f"{prefix}{number}").touch()

        quiet = self.a / "far/quiet"
        self.site.do(ANN, f"mkdir -p {quiet}; cp {shutil.which('cat')} {quiet}/program")
        running = self.enterContext(subprocess.Popen([quiet / "program"], stdin=subprocess.PIPE, **run_by(ANN)))
        watcher = self.site.program(quiet)
        watcher.do(f"here, running, over, seen = {str(quiet)!r}, {running.pid}, False, set(); exec({WATCH!r})")
        watcher.do("thread = threading.Thread(target=watch); thread.start()")
        with acting_as(ANN), ThreadPoolExecutor(2) as pool:
            for name in map(str, range(25)):
                (self.a / name).mkdir()
                (self.a / name / "cached").touch()
                for mount in self.b, self.a:
                    os.stat(mount / name / "cached")
                list(pool.map(create, (self.a / name, self.b / name), "ab"))
        seen = watcher.run("over = True; thread.join(); value = sorted(seen)")
        self.assertEqual(seen, str([str(quiet), str(quiet / "program")]))
