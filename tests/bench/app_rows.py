"""The workloads of `tools/bench apps`. Each is one row of the result table."""
import contextlib
import glob
import json
import os
import re
import shutil
import sqlite3
import subprocess
import tempfile
import time

from bench_parts import Failed
from row_timing import Workload
from sqlite_logs import insert, open_database


class AppRows(Workload):
    """Workloads that run real programs: PostgreSQL, SQLite, npm, and copies of a Python package."""
    UNITS = {"initdb": "runs/min", "pgbench": "transactions/s", "sqlite_wal_growing": "transactions/s",
             "sqlite_wal_reused": "transactions/s", "sqlite_journal": "transactions/s", "npm_install": "runs/min",
             "python_trees": "trees/s"}
    PACKAGES = {"express": "4.21.2", "react": "18.3.1", "react-dom": "18.3.1", "webpack": "5.97.1", "eslint": "8.57.1"}
    fetched = False

    def postgres(self, program: str, *arguments: str) -> str:
        """Runs a PostgreSQL program and returns its output. PostgreSQL refuses root, so root runs it as nobody."""
        found = sorted(glob.glob("/usr/lib/postgresql/*/bin/" + program))
        if not found:
            raise Failed("PostgreSQL is not installed")
        user = "nobody" if os.geteuid() == 0 else None
        done = subprocess.run([found[-1], *arguments], capture_output=True, text=True, cwd="/", timeout=900, user=user)
        if done.returncode:
            raise Failed("%s: %s" % (program, done.stderr.strip()[-200:]))
        return done.stdout

    def row_initdb(self) -> float:
        os.mkdir(self.path("postgres"), 0o700)
        if os.geteuid() == 0:
            shutil.chown(self.path("postgres"), "nobody")
        with self.clock() as watch:
            self.postgres("initdb", "-D", self.path("postgres"), "-A", "trust", "--locale=C")
        return 60 / watch.seconds

    def row_pgbench(self) -> float:
        data = self.path("postgres")
        if not os.path.exists(data):
            self.row_initdb()
        with tempfile.TemporaryDirectory() as sockets:
            os.chmod(sockets, 0o777)
            self.postgres("pg_ctl", "start", "-D", data, "-l", sockets + "/log", "-o", "-c listen_addresses= -k " + sockets)
            try:
                self.postgres("pgbench", "-h", sockets, "-q", "-i", "postgres")
                with self.clock():
                    said = self.postgres("pgbench", "-h", sockets, "-T", str(self.seconds), "postgres")
            finally:
                self.postgres("pg_ctl", "stop", "-D", data, "-m", "immediate")
        return float(re.findall(r"tps = ([0-9.]+)", said)[0])

    def sqlite(self, log: str) -> float:
        try:
            with contextlib.closing(open_database(self.path("%s-%d.db" % (log, time.monotonic_ns())), log)) as database:
                count, end = 0, time.monotonic() + self.seconds / 2
                with self.clock() as watch:
                    while time.monotonic() < end:
                        insert(database)
                        count += 1
            return count / watch.seconds
        except sqlite3.Error as error:
            raise Failed("SQLite: %s" % error) from error

    def row_sqlite_wal_growing(self) -> float:
        return self.sqlite("wal_growing")

    def row_sqlite_wal_reused(self) -> float:
        return self.sqlite("wal_reused")

    def row_sqlite_journal(self) -> float:
        return self.sqlite("journal")

    def npm(self, folder: str) -> None:
        os.mkdir(folder)
        with open(folder + "/package.json", "w") as f:
            json.dump({"dependencies": self.PACKAGES}, f)
        subprocess.run(["npm", "install", "--prefer-offline", "--no-audit", "--no-fund", "--no-bin-links", "--ignore-scripts",
                        "--silent"], check=True, cwd=folder, timeout=900)

    def row_npm_install(self) -> float:
        if not AppRows.fetched:
            with tempfile.TemporaryDirectory() as local:
                self.npm(local + "/web")
            AppRows.fetched = True
        with self.clock() as watch:
            self.npm(self.path("web"))
            self.settle()
        return 60 / watch.seconds

    def row_python_trees(self) -> float:
        count = self.count // 10
        with self.clock() as watch:
            for number in range(count):
                shutil.copytree(os.path.dirname(json.__file__), self.path("python", str(number)))
            self.settle()
        return count / watch.seconds

    def again_initdb(self) -> None:
        self.set_aside("postgres")

    def again_npm_install(self) -> None:
        self.set_aside("web")

    def again_python_trees(self) -> None:
        self.set_aside("python")
