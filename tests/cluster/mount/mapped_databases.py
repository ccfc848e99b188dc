"""LMDB and Berkeley DB keep mutexes in shared mappings. A mount must refuse the uses that would corrupt them."""

import pathlib
import signal
import subprocess
import unittest

from support import lmdb_calls
from support.program import Program
from support.user_site import UserSite, home
from support.users import ANN, run_by
from support.wait import await_that


class TwoMounts(unittest.TestCase):
    def setUp(self) -> None:
        self.site = self.enterContext(UserSite())
        self.a, self.b = self.site.new_mount(), self.site.new_mount()
        self.site.do(ANN, f"mkdir {home(self.a)}/db")

    def restart_and_hand_over(self) -> None:
        self.site.stop("metaserver", how=signal.SIGKILL)
        self.site.start("metaserver", seconds=60)
        for mount in self.a, self.b:
            self.site.run("mount", "--upgrade", mount)

    def assert_logged(self, mount: pathlib.Path, words: str) -> None:
        log = self.site.folder / "log" / f"{mount.name}.log"
        await_that("the mount logs the refusal", lambda: words in log.read_text())


class Lmdb(TwoMounts):
    def program(self, mount: pathlib.Path, line: str = "pass") -> Program:
        program = self.site.program(home(mount))
        program.do(f"exec({pathlib.Path(lmdb_calls.__file__).read_text()!r})")
        program.do(line)
        return program

    def test_a_writer_keeps_other_mounts_out_until_it_closes(self) -> None:
        first, second, late = self.program(self.a), self.program(self.a), self.program(self.b)
        for path, flags in ("db", "0"), ("db", "WRITEMAP"), ("one", "NOSUBDIR"), ("two", "NOSUBDIR | WRITEMAP"):
            with self.subTest(flags):
                first.do(f"db = Lmdb({path!r}, {flags}); db.put('first {flags}')")
                self.assertEqual(late.run(f"Lmdb({path!r}, {flags})"), "EBUSY")
                second.do(f"db = Lmdb({path!r}, {flags}); db.put('second {flags}')")
                first.do("db.close()")
                self.assertEqual(late.run(f"Lmdb({path!r}, {flags} | RDONLY)"), "EBUSY")
                second.do("db.close()")
                late.do(f"db = Lmdb({path!r}, {flags}); db.put('late')")
                self.assertEqual(late.run(f"value = db.has('first {flags}') and db.has('second {flags}')"), "True")
                late.do("db.close()")
        self.assert_logged(self.b, "db/lock.mdb: refused to open this LMDB database")

    def test_two_mounts_read_and_neither_writes(self) -> None:
        here = self.program(self.a, "db = Lmdb('db'); db.put('old'); db.close(); db = Lmdb('db')")
        there = self.program(self.b, "db = Lmdb('db')")
        reader = self.program(self.b, "db = Lmdb('db', RDONLY)")
        self.assertEqual(self.program(self.a).run("Lmdb('db', WRITEMAP)"), "EBUSY")
        self.restart_and_hand_over()
        for program in here, there:
            self.assertEqual(program.run("db.put('new')"), "EBUSY")
        for program in here, there, reader:
            self.assertEqual(program.run("value = db.has('old'), db.has('new')"), "(True, False)")
        self.assert_logged(self.a, "refused to write this LMDB database")
        there.do("db.close()")
        reader.end()
        here.do("db.put('new')")

    def test_of_two_writers_one_succeeds_if_the_other_gives_up(self) -> None:
        self.program(self.a, "Lmdb('db').close()")
        writers = [self.program(mount, "db = Lmdb('db')") for mount in (self.a, self.b)]
        for writer in writers:
            writer.begin("with __import__('contextlib').closing(db): db.put('key')")
        self.assertCountEqual([writer.answer() for writer in writers], ["ok", "EBUSY"])

    def test_other_files_beside_a_shared_database_can_be_written(self) -> None:
        self.program(self.a, "db = Lmdb('shared', NOSUBDIR); db.put('key'); db.close()")
        for mount in self.a, self.b:
            program = self.program(mount, "db = Lmdb('shared', NOSUBDIR | RDONLY)")
            program.do(f"os.write(opened('notes-{mount.name}'), b'text')")
            program.do(f"own = Lmdb('own-{mount.name}', NOSUBDIR); own.put('key')")
            self.assertEqual(program.run("value = db.has('key')"), "True")

    def test_a_transaction_that_has_not_written_yet_keeps_other_mounts_out(self) -> None:
        writer = self.program(self.a, "db = Lmdb('db'); db.begin()")
        self.assertEqual(self.program(self.b).run("db = Lmdb('db'); db.put('late')"), "EBUSY")
        writer.do("db.commit('key')")

    def test_readers_return_once_the_writer_has_closed(self) -> None:
        writer = self.program(self.a, "db = Lmdb('db'); db.put('key')")
        self.program(self.a, "db = Lmdb('db', RDONLY)")
        self.restart_and_hand_over()
        late = self.program(self.b)
        self.assertEqual(late.run("Lmdb('db', RDONLY)"), "EBUSY")
        writer.end()
        self.assertEqual(late.run("value = Lmdb('db', RDONLY).has('key')"), "True")


class BerkeleyDb(TwoMounts):
    LOAD = "db_load -h db -T -t btree table"

    def shell(self, mount: pathlib.Path, script: str) -> subprocess.CompletedProcess[str]:
        return self.site.shell(ANN, f"cd {home(mount)}; {script}")

    def load(self, mount: pathlib.Path, key: str) -> subprocess.CompletedProcess[str]:
        return self.shell(mount, f"printf '{key}\\nvalue\\n' | {self.LOAD}")

    def test_one_mount_at_a_time_uses_an_environment(self) -> None:
        self.site.do(ANN, f"db_recover -e -h {home(self.a)}/db")
        self.assertEqual(self.load(self.b, "first").stdout, "")
        command = self.LOAD.replace("table", "other").split()
        holder = self.enterContext(subprocess.Popen(command, cwd=home(self.a), stdin=subprocess.PIPE, **run_by(ANN)))
        await_that("it has joined", lambda: self.shell(self.a, "test -e db/other").returncode == 0)
        self.assertEqual(self.load(self.a, "second").stdout, "")
        self.assertIn("busy", self.load(self.b, "refused").stdout)
        self.restart_and_hand_over()
        self.assertIn("busy", self.shell(self.b, "db_recover -e -h db").stdout)
        self.assert_logged(self.b, "refused to use this Berkeley DB environment")
        holder.communicate(b"key\nvalue\n")
        self.assertEqual(holder.returncode, 0)
        self.assertEqual(self.load(self.b, "third").stdout, "")
        keys = [line for line in self.shell(self.a, "db_dump -p -h db table").stdout.splitlines() if line[0] == " "]
        self.assertEqual(keys[::2], [" first", " second", " third"])
