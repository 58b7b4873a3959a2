"""Each embedded store as a durable map of strings, with the safest settings that its manual offers.

The stores are imported late, because only the one under test is installed.
"""

import os
from importlib import import_module
from pathlib import Path


class SqlStore:
    checkpoint_statement = "PRAGMA wal_checkpoint(TRUNCATE)"

    def __init__(self):
        self.connection = self.connect()
        self.query("CREATE TABLE IF NOT EXISTS entries (name TEXT PRIMARY KEY, content TEXT)")

    def connect(self):
        raise NotImplementedError

    def query(self, statement, *parameters):
        return self.connection.execute(statement, parameters).fetchall()

    def read(self, key):
        found = self.query("SELECT content FROM entries WHERE name = ?", key)
        return next((content for (content,) in found), None)

    def write(self, key, value):
        self.query("INSERT INTO entries VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET content = ?", key, value, value)

    def delete(self, key):
        self.query("DELETE FROM entries WHERE name = ?", key)

    def checkpoint(self):
        self.query(self.checkpoint_statement)

    def close(self):
        self.connection.close()


def sync_existing_files():
    """After a kill, SQLite trusts the page cache, which may hold a commit whose sync has failed or never began."""
    for path in (*sorted(Path().glob("store*")), Path()):
        descriptor = os.open(path, os.O_RDONLY)
        os.fsync(descriptor)
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        os.close(descriptor)


class SqliteWal(SqlStore):
    journal_mode = "WAL"

    def connect(self):
        sync_existing_files()
        connection = import_module("sqlite3").connect("store", isolation_level=None)
        connection.execute("PRAGMA synchronous = EXTRA")
        connection.execute(f"PRAGMA journal_mode = {self.journal_mode}").fetchall()
        return connection


class Sqlite(SqliteWal):
    """It has a finding: after a failed sync of the directory, a commit can be read until a power cut takes it back."""

    journal_mode = "DELETE"
    checkpoint_statement = "VACUUM"


class SqliteNoJournal(Sqlite):
    """Unsafe on purpose. It syncs each commit, so only a fault in the middle of one can corrupt the database."""

    journal_mode = "MEMORY"


class Turso(SqlStore):
    def connect(self):
        return import_module("turso").connect("store", isolation_level=None)  # it syncs each commit by default


class DuckDb(SqlStore):
    checkpoint_statement = "CHECKPOINT"

    def connect(self):
        return import_module("duckdb").connect("store")


class RocksDb:
    def __init__(self):
        rocksdict = import_module("rocksdict")
        try:
            self.database = rocksdict.Rdict("store", rocksdict.Options())
        except Exception as error:
            if "existing comparator" not in str(error):  # see benchmarks/hunt/rocksdict-torn-config
                raise
            self.database = rocksdict.Rdict("store", rocksdict.Options())
        self.durably = rocksdict.WriteOptions()
        self.durably.sync = True

    def read(self, key):
        return self.database.get(key)

    def write(self, key, value):
        self.database.put(key, value, self.durably)

    def delete(self, key):
        self.database.delete(key, self.durably)

    def checkpoint(self):
        self.database.flush()

    def close(self):
        self.database.close()


class Lmdb:
    def __init__(self):
        self.environment = import_module("lmdb").open("store", map_size=1 << 28, sync=True, metasync=True)

    def read(self, key):
        with self.environment.begin() as transaction:
            value = transaction.get(key.encode())
        return None if value is None else value.decode()

    def write(self, key, value):
        with self.environment.begin(write=True) as transaction:
            transaction.put(key.encode(), value.encode())

    def delete(self, key):
        with self.environment.begin(write=True) as transaction:
            transaction.delete(key.encode())

    def checkpoint(self):
        self.environment.sync(True)

    def close(self):
        self.environment.close()


ENGINES = {
    "sqlite": Sqlite,
    "sqlite_wal": SqliteWal,
    "sqlite_no_journal": SqliteNoJournal,
    "lmdb": Lmdb,
    "rocksdict": RocksDb,
    "duckdb": DuckDb,
    "pyturso": Turso,
}
