"""The stores for benchmarks/stores/server.py, with the safest settings that their manuals offer."""

import ctypes
from ctypes import byref, c_char_p, c_size_t, c_void_p
from importlib import import_module


class Kuzu:
    def __init__(self):
        kuzu = import_module("kuzu")
        self.database = kuzu.Database("store", buffer_pool_size=1 << 28, max_db_size=1 << 30, max_num_threads=1)
        self.connection = kuzu.Connection(self.database)
        self.query("CREATE NODE TABLE IF NOT EXISTS Entry (name STRING, content STRING, PRIMARY KEY (name))")

    def query(self, statement, **parameters):
        """Return the first value of the result, or None. Each statement is a transaction."""
        with self.connection.execute(statement, parameters) as result:
            return result.get_next()[0] if result.has_next() else None

    def read(self, key):
        return self.query("MATCH (entry:Entry {name: $name}) RETURN entry.content", name=key)

    def write(self, key, value):
        self.query("MERGE (entry:Entry {name: $name}) SET entry.content = $content", name=key, content=value)

    def delete(self, key):
        self.query("MATCH (entry:Entry {name: $name}) DELETE entry", name=key)

    def checkpoint(self):
        self.query("CHECKPOINT")

    def close(self):
        self.connection.close()
        self.database.close()


def with_length(text):
    data = text.encode()
    return data, c_size_t(len(data))


class LevelDb:
    """Uses the C interface, which is the same in both releases."""

    def __init__(self):
        self.library = ctypes.CDLL("libleveldb.so")
        self.reading = self.options("readoptions", "verify_checksums")
        self.writing = self.options("writeoptions", "sync")
        opening = self.options("options", "create_if_missing", "paranoid_checks")
        self.database = self.checked_call("open", opening, b"store")

    def call(self, name, *arguments):
        function = getattr(self.library, f"leveldb_{name}")
        function.restype = c_void_p
        return c_void_p(function(*arguments))

    def checked_call(self, name, *arguments):
        error = c_char_p()
        result = self.call(name, *arguments, byref(error))
        if error.value is None:
            return result
        message = error.value.decode(errors="replace")
        self.call("free", error)
        raise RuntimeError(message)

    def options(self, kind, *enabled):
        options = self.call(f"{kind}_create")
        for name in enabled:
            self.call(f"{kind}_set_{name}", options, 1)
        return options

    def read(self, key):
        length = c_size_t()
        found = self.checked_call("get", self.database, self.reading, *with_length(key), byref(length))
        if not found:
            return None
        value = ctypes.string_at(found, length.value)
        self.call("free", found)
        return value.decode()

    def write(self, key, value):
        self.checked_call("put", self.database, self.writing, *with_length(key), *with_length(value))

    def delete(self, key):
        self.checked_call("delete", self.database, self.writing, *with_length(key))

    def checkpoint(self):
        unbounded = (None, c_size_t(0))
        self.call("compact_range", self.database, *unbounded, *unbounded)

    def close(self):
        self.call("close", self.database)


class PersistQueue:
    def __init__(self):
        self.queue = import_module("persistqueue").Queue("store", tempdir=".")  # it must be on the same disk

    def enqueue(self, value):
        self.queue.put(value)

    def dequeue(self):
        if not self.queue.qsize():
            return None
        value = self.queue.get()
        self.queue.task_done()
        return value

    def close(self):
        """The library has no such call."""


ENGINES = {"kuzu": Kuzu, "leveldb": LevelDb, "persist_queue": PersistQueue}
