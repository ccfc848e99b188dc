"""Creates SQLite databases for benchmarks. Each uses a growing write-ahead log, a reused one, or a rollback journal.

A write-ahead log grows for its first 1,000 pages, and is then overwritten, which is cheaper to sync. The phase is fixed
here, because a timed run would otherwise measure the first phase on a slow file system, and the second on a fast one.
"""
import os
import sqlite3

LOGS = ("wal_growing", "wal_reused", "journal")
VALUE = os.urandom(200)


def open_database(file: str, log: str) -> sqlite3.Connection:
    """Creates and opens a database. `log` is one of LOGS, and selects the journal mode and the phase of the log."""
    database = sqlite3.connect(file, isolation_level=None)
    mode = "delete" if log == "journal" else "wal"
    database.executescript(f"PRAGMA journal_mode={mode}; PRAGMA synchronous=FULL; CREATE TABLE t(v)")
    if log == "wal_growing":
        database.execute("PRAGMA wal_autocheckpoint=0")
    if log == "wal_reused":
        database.execute("INSERT INTO t VALUES(zeroblob(1100 * 4096))")
    insert(database)
    return database


def insert(database: sqlite3.Connection) -> None:
    """Inserts one row, as a transaction of its own."""
    database.execute("INSERT INTO t VALUES(?)", (VALUE,))
